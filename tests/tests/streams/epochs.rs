//! Which items make up a stream when sites have gone different ways, or one of them lacks an item.

use std::time::Duration;

use tidewire_cluster::{Appended, Bytes, ErrorDetail, Fork, Stream, StreamPosition, StreamStart};
use tidewire_tests::{Items, World, after_faults, stream_items, virtual_time};
use tokio::time::{sleep, timeout};

use super::appending::produced;

const SECOND: Duration = Duration::from_secs(1);
/// An item of this size is a dead letter on `c`.
const LARGE: usize = 3_000;

fn streams(world: &World, path: &str) -> [Stream; 3] {
    [0, 1, 2].map(|at| world.tree(at).stream(path))
}

/// The item behind a position, if it is here.
fn behind(stream: &Stream, position: StreamPosition) -> Result<Option<Bytes>, Option<ErrorDetail>> {
    let item = stream.read(StreamStart::Behind(position)).expect("readable").take();
    item.map(|item| item.map(|item| item.value)).map_err(|error| error.detail())
}

async fn append(stream: &Stream, item: &'static str) -> (StreamPosition, Bytes) {
    (stream.append(item).await.expect("appended"), item.into())
}

/// Ends the cuts; at times so late that sites hear of each other by seeds, at times after a kill.
pub(super) async fn reunite(world: &mut World) {
    let at = usize::try_from(world.random.below(3)).expect("small");
    match world.random.below(3) {
        0 => world.outlast_the_logs(at).await,
        1 => world.kill_and_start(at).await,
        _ => {}
    }
    world.recover().await;
}

fn demand_everywhere(world: &World, path: &str, items: &Items, left_out: &Items) {
    for at in 0..3 {
        let there = stream_items(&world.tree(at), path);
        assert_eq!((&there.0, &there.1), (items, left_out), "{path} on site {at}");
    }
}

#[test]
fn a_position_means_one_item_everywhere() {
    after_faults(async |world, _| {
        let [a, b, c] = streams(world, "s");
        let before = a.existing().expect("there").last;
        world.isolate(2);
        a.move_to(world.sites[1].id()).await.expect("moved");
        sleep(SECOND).await;
        let given = b.existing().expect("there").last;
        let (moved, _) = append(&b, "moved").await;
        let site = |position: StreamPosition| position.to_string()[16..24].to_owned();
        assert_ne!(given.epoch, before.epoch);
        assert_eq!(site(given), site(before), "only the clock of a never gives that reading again");
        append(&b, "next").await;
        assert_eq!(behind(&c, moved), Ok(None), "its epoch is on its way");
        reunite(world).await;

        let [_, b, c] = streams(world, "s");
        world.isolate(1);
        c.take_over().await.expect("taken over");
        let ((lost, _), (kept, _)) = (append(&b, "lost").await, append(&c, "kept").await);
        assert!(lost.number == kept.number && lost != kept, "{lost} and {kept}");
        append(&c, "last").await;
        reunite(world).await;
        for stream in streams(world, "s") {
            for (position, next) in [(before, "moved"), (moved, "next"), (kept, "last")] {
                assert_eq!(behind(&stream, position), Ok(Some(next.into())));
            }
            assert_eq!(behind(&stream, lost), Err(Some(ErrorDetail::FellOff)));
        }
    });
}

async fn limit_records_of_c(world: &mut World, bytes: usize) {
    world.sites[2].limit(|limits| limits.max_record_bytes = bytes);
    world.kill_and_start(2).await;
}

/// Appends an item that `c` parks, between two of a producer. Returns its position.
async fn leave_a_gap(world: &mut World) -> StreamPosition {
    limit_records_of_c(world, LARGE - 1).await;
    let [a, _, c] = streams(world, "s");
    a.write(produced(0, 0)).await.expect("appended");
    world.recover().await;
    let gap = a.append(vec![7; LARGE]).await.expect("appended");
    a.write(produced(0, 1)).await.expect("appended");
    sleep(SECOND).await;
    assert_eq!(c.existing().expect("there").last.number, gap.number + 1, "what is behind it has arrived");
    gap
}

async fn replay(world: &World) {
    for letter in world.tree(2).dead_letters() {
        world.tree(2).replay_letter(letter.dot()).await.expect("there is room now");
    }
}

#[test]
fn a_reader_waits_at_a_gap() {
    after_faults(async |world, _| {
        let gap = leave_a_gap(world).await;
        limit_records_of_c(world, 2 * LARGE).await;
        let mut reader =
            world.tree(2).stream("s").read(StreamStart::After(gap.number - 2)).expect("readable");
        assert_eq!(reader.next().await.expect("read").value, "p0");
        timeout(3 * SECOND, reader.next()).await.expect_err("it waits");
        let (filled, ()) = futures::join!(timeout(3 * SECOND, reader.next()), replay(world));
        assert_eq!(filled.expect("it goes on").expect("read").position, gap);
        assert_eq!(reader.take().expect("read").expect("there").value, "p1");
    });
}

#[test]
fn a_failover_keeps_the_items_it_has() {
    after_faults(async |world, _| {
        let gap = leave_a_gap(world).await;
        let (mut items, _) = stream_items(&world.tree(0), "s");
        let left_out = items.split_off(&gap);
        world.isolate(0);
        let heir = world.tree(2).stream("s");
        heir.take_over().await.expect("taken over");
        assert_eq!(heir.existing().expect("there").last.number, gap.number - 1);
        let again = heir.write(produced(0, 1)).await.expect("answered");
        assert_eq!(again, Appended::Fenced(0), "no repetition: its item is not in the stream");
        let anew = heir.write(produced(1, 0)).await.expect("answered");
        let Appended::Done(position) = anew else { panic!("{anew:?}") };
        items.insert(position, "p0".into());
        limit_records_of_c(world, 2 * LARGE).await;
        replay(world).await;
        reunite(world).await;
        demand_everywhere(world, "s", &items, &left_out);
    });
}

#[test]
fn an_inherited_item_that_has_not_arrived_is_not_taken_for_trimmed() {
    virtual_time(async {
        let mut world = World::of_three(0).await;
        limit_records_of_c(&mut world, LARGE - 1).await;
        let [a, b, c] = streams(&world, "s");
        let (before, _) = append(&a, "before the gap").await;
        a.append(vec![7; LARGE]).await.expect("appended");
        sleep(5 * SECOND).await;
        b.take_over().await.expect("taken over");
        append(&b, "of the heir").await;
        sleep(5 * SECOND).await;
        let info = c.existing().expect("there");
        assert_eq!((info.home.as_str(), info.first, info.last.number), ("b", 1, 3));
        assert_eq!(behind(&c, before), Ok(None), "the reader waits for the dead letter");
    });
}

#[test]
fn no_answered_item_disappears_in_a_failover() {
    after_faults(async |world, _| {
        let (mut items, _) = stream_items(&world.tree(0), "s");
        let [a, b, _] = streams(world, "s");
        world.isolate(0);
        let early = append(&a, "before the failover").await;
        b.take_over().await.expect("taken over");
        let left_out = Items::from([early, append(&a, "after it").await]);
        items.extend([append(&b, "of the heir").await]);
        reunite(world).await;
        demand_everywhere(world, "s", &items, &left_out);
        let [old, heir, _] = streams(world, "s");
        for item in left_out.values() {
            // The old home passes it on, if it has a link both ways.
            let again = match old.append(item.clone()).await {
                Err(_) if world.has_relays() => heir.append(item.clone()).await,
                again => again,
            };
            items.insert(again.expect("appended again"), item.clone());
        }
        world.recover().await;
        demand_everywhere(world, "s", &items, &left_out);
    });
}

#[test]
fn sites_agree_on_the_older_stream_unless_it_was_deleted() {
    after_faults(async |world, _| {
        (0..3).for_each(|at| world.isolate(at));
        let mut expected = Vec::new();
        for path in ["kept", "deleted", "forked"] {
            let mut begun = Vec::new();
            for stream in streams(world, path) {
                begun.push((append(&stream, "first").await, stream));
            }
            begun.sort_by_key(|((position, _), _)| *position);
            if path == "forked" {
                // Then its keys outlive its deletion.
                begun[0].1.fork("fork", Fork::default()).await.expect("forked");
            }
            if path != "kept" {
                begun.remove(0).1.delete().await.expect("deleted");
            }
            expected.push((path, begun[0].0.0.epoch, begun.len()));
        }
        reunite(world).await;
        sleep(20 * SECOND).await;
        for (path, epoch, count) in expected {
            // The items of the streams that have lost follow that of the winner.
            let items = stream_items(&world.tree(0), path).0;
            assert_eq!(
                (items.keys().next().map(|first| first.epoch), items.len()),
                (Some(epoch), count),
                "{path}"
            );
            demand_everywhere(world, path, &items, &Items::new());
        }
    });
}

#[test]
fn sites_agree_on_the_newer_of_two_failovers() {
    after_faults(async |world, _| {
        (0..3).for_each(|at| world.isolate(at));
        let (mut items, mut rivals) = (stream_items(&world.tree(0), "s").0, Items::new());
        for heir in &streams(world, "s")[1..] {
            heir.take_over().await.expect("taken over");
            rivals.extend([append(heir, "of an heir").await]);
        }
        items.extend(rivals.pop_last());
        reunite(world).await;
        demand_everywhere(world, "s", &items, &rivals);
    });
}
