//! A failover stands, whatever the former home does afterwards.

use std::time::Duration;

use tidewire_cluster::{
    Append, Appended, Bytes, ErrorDetail, Fork, Stream, StreamInfo, StreamOptions, StreamStart, Tree,
};
use tidewire_tests::{Items, World, enough_seeds, seeds, stream_items, virtual_time};
use tokio::time::sleep;

use super::appending::produced;
use super::epochs::reunite;

const SECOND: Duration = Duration::from_secs(1);

/// Appends `count` items that are named after `name` and occur nowhere else.
pub(super) async fn append(stream: &Stream, name: &str, count: u64) -> Items {
    let mut answered = Items::new();
    for number in 0..count {
        let item = Bytes::from(format!("{name} {number}"));
        answered.insert(stream.append(item.clone()).await.expect("appended"), item);
    }
    answered
}

/// Demands that all sites agree on a stream, that it has no gap, and that it contains `answered`.
fn demand_kept(world: &World, path: &str, answered: &Items, story: &str) -> StreamInfo {
    let on = |at: usize| {
        (world.tree(at).stream(path).info().expect("readable"), stream_items(&world.tree(at), path))
    };
    let (info, (items, left_out)) = on(0);
    let info = info.unwrap_or_else(|| panic!("{path} is gone: {story}"));
    let numbers: Vec<u64> = items.keys().map(|position| position.number).collect();
    assert_eq!(numbers, (info.first..=info.last.number).collect::<Vec<_>>(), "{path} has a gap: {story}");
    for (position, item) in answered {
        assert_eq!(items.get(position), Some(item), "{path} lost an item: {info:?}: {story}");
    }
    for at in 1..world.sites.len() {
        assert_eq!(
            on(at),
            (Some(info.clone()), (items.clone(), left_out.clone())),
            "{path} on {at}: {story}"
        );
    }
    info
}

/// Lets the former home `a` do something to the stream `s`, and returns what it did. Many of these fail, such as an
/// append after a close.
async fn misbehave(world: &mut World, step: u64) -> &'static str {
    let (stream, fork) = (world.tree(0).stream("s"), world.tree(0).stream("fork of a"));
    let (action, outcome) = match world.random.below(11) {
        0..=2 => ("append", stream.append(format!("extra {step}")).await.map(drop)),
        3 => ("trim", stream.trim(world.random.below(16)).await),
        4 => ("delete", stream.delete().await),
        5 => ("close", stream.write(Append { closes: true, ..Append::default() }).await.map(drop)),
        6 => ("move", stream.move_to(world.sites[2].id()).await),
        7 => {
            let from = StreamStart::After(world.random.below(8));
            ("fork", stream.fork("fork of a", Fork { from, ..Fork::default() }).await.map(drop))
        }
        8 => ("delete the fork", fork.delete().await),
        9 => {
            world.sites[0].clock.set_offset(i64::try_from(world.random.below(4_000)).expect("small") - 2_000);
            ("set the clock", Ok(()))
        }
        _ => {
            world.kill_and_start(0).await;
            ("restart", Ok(()))
        }
    };
    if outcome.is_ok() { action } else { "nothing" }
}

/// Writes the stream `s` at `a` in several epochs, and lets `a` return to a copy from a random moment if `restores`.
/// Returns the items that the other sites have. `a` is then cut off.
async fn lose_the_home(world: &mut World, restores: bool) -> Items {
    append(&world.tree(0).stream("other"), "other", 1).await;
    let (mut inherited, mut backups) = (Items::new(), Vec::new());
    for round in 0..3 {
        world.recover().await;
        world.sites[0].stop().await;
        backups.push(world.sites[0].backup());
        world.isolate(0);
        world.start(0).await;
        inherited.extend(append(&world.tree(0).stream("s"), &format!("inherited {round}"), 3).await);
    }
    world.recover().await;
    world.isolate(0);
    if restores {
        world.sites[0].crash().await;
        world.sites[0].restore(backups.swap_remove(usize::try_from(world.random.below(3)).expect("small")));
        world.start(0).await;
    }
    inherited
}

#[test]
fn an_item_that_the_heir_answered_stays() {
    const SEEDS: u64 = 12;
    let (mut shortened, mut rolled_back) = (0, 0);
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let mut world = World::of_three(seed).await;
            let restores = world.random.chance(0.25);
            let inherited = lose_the_home(&mut world, restores).await;
            let (mut heir, mut actions) = (world.tree(1).stream("s"), Vec::new());
            heir.take_over().await.expect("taken over");
            let mut answered = append(&heir, "heir", 1).await;
            heir.fork("fork", Fork::default()).await.expect("forked");
            let mut in_fork = append(&world.tree(1).stream("fork"), "fork", 2).await;
            in_fork.extend(answered.clone());
            let second_failover = world.random.below(20);
            for step in 0..10 {
                actions.push(misbehave(&mut world, step).await);
                if step == second_failover {
                    sleep(SECOND).await;
                    heir = world.tree(2).stream("s");
                    heir.take_over().await.expect("taken over");
                }
                answered.extend(append(&heir, &format!("heir {step}"), 1).await);
            }
            if restores {
                // In a ring, only `c` sends to `a`.
                let giver = if seed % 3 == 1 { "c" } else { "b" };
                world.sites[0].cluster().expect("it runs").reseed(giver, None).await.expect("requested");
            }
            reunite(&mut world).await;

            let story = format!("seed {seed}, restored: {restores}, {actions:?}");
            if !actions.contains(&"trim") && !actions.contains(&"delete") {
                answered.extend(inherited);
            }
            let info = demand_kept(&world, "s", &answered, &story);
            let home = if second_failover < 10 { "c" } else { "b" };
            assert_eq!((info.home.as_str(), info.is_closed), (home, false), "{story}");
            demand_kept(&world, "fork", &in_fork, &story);
            let left_out = stream_items(&world.tree(1), "s").1;
            shortened += u32::from(info.first > 1);
            rolled_back += left_out.len();

            let heir = world.tree(if home == "b" { 1 } else { 2 }).stream("s");
            let positions = heir.append_left_out().await.expect("appended");
            assert_eq!(positions.len(), left_out.len(), "{story}");
            answered.extend(positions.into_iter().zip(left_out.into_values()));
            world.recover().await;
            demand_kept(&world, "s", &answered, &story);
            assert_eq!(world.tree(0).stream("s").left_out(1).expect("readable"), [], "{story}");
        });
    }
    assert!(
        shortened > 1 && rolled_back > 3 || !enough_seeds(SEEDS),
        "{shortened} shortened, {rolled_back} rolled back"
    );
}

/// Starts the sites, replicates nine items of the stream `s` from `a`, and cuts `a` off.
pub(super) async fn with_a_lost_home(mut world: World) -> (World, Items) {
    world.start_all().await;
    sleep(SECOND).await;
    let inherited = append(&world.tree(0).stream("s"), "inherited", 9).await;
    world.recover().await;
    world.isolate(0);
    (world, inherited)
}

#[test]
fn the_first_number_rises_to_the_last_gap_that_the_former_home_left() {
    virtual_time(async {
        let (mut world, inherited) = with_a_lost_home(World::new(1, 2)).await;
        let [old, heir] = [0, 1].map(|at| world.tree(at).stream("s"));
        heir.take_over().await.expect("taken over");
        let answered = append(&heir, "heir", 2).await;
        // The fork keeps items 1 to 3, so the gap is in the middle.
        old.fork("fork", Fork { from: StreamStart::After(3), ..Fork::default() }).await.expect("forked");
        old.trim(7).await.expect("trimmed");
        world.recover().await;
        assert_eq!(demand_kept(&world, "s", &answered, "trimmed").first, 7);
        let fifth = *inherited.keys().nth(4).expect("there");
        let gone =
            heir.read(StreamStart::Behind(fifth)).expect("readable").take().expect_err("it was trimmed");
        assert_eq!(gone.detail(), Some(ErrorDetail::FellOff));
    });
}

#[test]
fn a_fork_of_the_former_home_starts_after_the_items_that_the_heir_removed() {
    for (action, first) in [("nothing", 1), ("trim", 7), ("fork and trim", 7), ("delete", 10)] {
        virtual_time(async {
            let (mut world, inherited) = with_a_lost_home(World::new(6, 2)).await;
            let [old, heir] = [0, 1].map(|at| world.tree(at).stream("s"));
            old.fork("fork", Fork::default()).await.expect("forked");
            let fork = world.tree(0).stream("fork");
            let own = append(&fork, "fork", 2).await;
            fork.fork("fork of the fork", Fork::default()).await.expect("forked");
            heir.take_over().await.expect("taken over");
            if action == "fork and trim" {
                // The heir's fork keeps items 1 to 3, so the gap is in the middle.
                let early = Fork { from: StreamStart::After(3), ..Fork::default() };
                heir.fork("fork of the heir", early).await.expect("forked");
            }
            match action {
                "nothing" => {}
                "delete" => heir.delete().await.expect("deleted"),
                _ => heir.trim(7).await.expect("trimmed"),
            }
            world.recover().await;
            // No reader has met the gap yet.
            assert_eq!(fork.existing().expect("it stays").first, first, "{action}");
            for path in ["fork", "fork of the fork"] {
                assert_eq!(demand_kept(&world, path, &own, action).first, first, "{action}: {path}");
            }
            let fifth = *inherited.keys().nth(4).expect("there");
            let next = fork.read(StreamStart::Behind(fifth)).expect("readable").take();
            let expected = if first == 1 { Ok(Some(6)) } else { Err(Some(ErrorDetail::FellOff)) };
            let next = next.map(|item| item.map(|item| item.position.number));
            assert_eq!(next.map_err(|error| error.detail()), expected, "{action}");

            let mut elsewhere = World::new(7, 1);
            elsewhere.sites[0].clock.set_offset(60_000);
            elsewhere.start_all().await;
            copy_streams(&world.tree(1), &elsewhere.tree(0)).await;
            assert_eq!(demand_kept(&elsewhere, "fork", &own, action).first, first, "{action}: loaded");
        });
    }
}

/// Copies the streams of one tree into another, as `dump` and `load` do.
async fn copy_streams(from: &Tree, to: &Tree) {
    let mut export = from.transfers().export_streams().expect("readable");
    let pages = std::iter::repeat_with(|| export.next_page().expect("exported"));
    let records: Vec<_> = pages.take_while(|page| !page.is_empty()).flatten().collect();
    to.transfers().import_streams(&records).await.expect("imported");
}

#[test]
fn a_stream_survives_its_deletion_by_the_former_home() {
    virtual_time(async {
        let (mut world, _) = with_a_lost_home(World::new(2, 2)).await;
        let [old, heir] = [0, 1].map(|at| world.tree(at).stream("s"));
        world.recover().await;
        let Appended::Done(last) = old.write(produced(0, 0)).await.expect("appended") else {
            panic!("refused")
        };
        world.recover().await;
        world.isolate(0);
        heir.take_over().await.expect("taken over");
        let mut answered = append(&heir, "heir", 2).await;
        old.delete().await.expect("deleted");
        // The second stream at the path is deleted too, but its fork keeps it until after the return.
        append(&old, "again", 1).await;
        old.fork("fork", Fork::default()).await.expect("forked");
        old.delete().await.expect("deleted");
        world.recover().await;
        world.tree(0).stream("fork").delete().await.expect("deleted");
        world.recover().await;

        assert_eq!(demand_kept(&world, "s", &answered, "deleted").first, last.number + 1);
        let next = heir.read(StreamStart::Behind(last)).expect("readable").take().expect("it missed nothing");
        assert_eq!(next.expect("there").value, "heir 0");
        let again = heir.write(produced(0, 0)).await.expect("answered");
        assert!(matches!(again, Appended::Repeated { .. }), "the producer is still known: {again:?}");

        let mut elsewhere = World::new(3, 1);
        sleep(SECOND).await;
        elsewhere.sites[0].clock.set_offset(60_000);
        elsewhere.start_all().await;
        copy_streams(&world.tree(1), &elsewhere.tree(0)).await;
        assert_eq!(demand_kept(&elsewhere, "s", &answered, "loaded").first, last.number + 1);

        answered.extend(append(&old, "forwarded", 1).await);
        demand_kept(&world, "s", &answered, "appended");
        heir.delete().await.expect("deleted");
        world.recover().await;
        assert_eq!([0, 1].map(|at| world.tree(at).size().entries), [0, 0], "nothing is left behind");
    });
}

#[test]
fn a_stream_in_use_survives_its_expiry_at_the_former_home() {
    virtual_time(async {
        let (mut world, _) = with_a_lost_home(World::new(4, 2)).await;
        let [old, heir] = [0, 1].map(|at| world.tree(at).stream("short"));
        let options = StreamOptions { ttl_seconds: Some(40), ..StreamOptions::default() };
        old.create(options, Append { items: vec!["inherited".into()], ..Append::default() })
            .await
            .expect("created");
        world.recover().await;
        world.isolate(0);
        sleep(70 * SECOND).await;
        assert_eq!(old.info().expect("readable"), None);
        heir.take_over().await.expect("taken over");
        assert_eq!(heir.existing().expect("the failover renews it").last.number, 1);
        let answered = append(&heir, "heir", 2).await;
        world.recover().await;
        assert_eq!(demand_kept(&world, "short", &answered, "expired").first, 2);
    });
}

#[test]
fn the_later_of_two_failovers_stands_whatever_the_other_heir_does() {
    for seed in seeds(2) {
        virtual_time(async {
            let (mut world, inherited) = with_a_lost_home(World::new(seed, 3)).await;
            world.isolate(1);
            let [earlier, later] = [1, 2].map(|at| world.tree(at).stream("s"));
            earlier.take_over().await.expect("taken over");
            sleep(SECOND).await;
            later.take_over().await.expect("taken over");
            let mut answered = append(&later, "later", 2).await;
            world.kill_and_start(1).await;
            let earlier = world.tree(1).stream("s");
            let mut left_out = append(&earlier, "earlier", 2).await;
            if seed % 2 == 0 {
                answered.extend(inherited);
            } else {
                earlier.delete().await.expect("deleted");
                left_out.clear();
            }
            world.recover().await;
            assert_eq!(demand_kept(&world, "s", &answered, "two heirs").home, "c");
            assert_eq!(stream_items(&world.tree(0), "s").1, left_out);
        });
    }
}

#[test]
fn a_stream_created_after_a_seal_keeps_its_path() {
    virtual_time(async {
        let (mut world, _) = with_a_lost_home(World::new(5, 2)).await;
        let unknown = append(&world.tree(0).stream("new"), "older", 2).await;
        sleep(20 * SECOND).await;
        let survivor = world.sites[1].cluster().expect("it runs").clone();
        survivor.seal_peer("a").await.expect("sealed");
        let answered = append(&world.tree(1).stream("new"), "newer", 2).await;
        survivor.resume_peer("a").await.expect("readmitted");
        world.recover().await;
        assert_eq!(demand_kept(&world, "new", &answered, "created twice").home, "b");
        assert_eq!(stream_items(&world.tree(0), "new").1, unknown);
    });
}
