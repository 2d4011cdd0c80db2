//! What the answer to an append means, whatever fails right before it or right after.

use std::time::Duration;

use futures::future::{join_all, select_all};
use tidewire_cluster::{Append, Appended, ErrorDetail, StreamProducer};
use tidewire_core::disk::DiskOperation;
use tidewire_tests::{Items, World, after_faults, stream_items};
use tokio::time::{sleep, timeout};

/// Every site comes to read the numbers from 1 to the last, with the answered items among them. Returns what they read.
async fn demand_everywhere(world: &mut World, answered: &Items) -> Items {
    world.recover().await;
    let (items, _) = stream_items(&world.tree(0), "s");
    let last = world.tree(0).stream("s").existing().expect("there").last.number;
    assert!(items.keys().map(|position| position.number).eq(1..=last), "up to {last}: {items:?}");
    for (position, item) in answered {
        assert_eq!(items.get(position), Some(item), "{position}");
    }
    for at in 0..3 {
        assert_eq!(stream_items(&world.tree(at), "s"), (items.clone(), Items::new()), "on site {at}");
    }
    items
}

/// An append of one item by a producer.
pub(crate) fn produced(epoch: u64, sequence: u64) -> Append {
    let producer = Some(StreamProducer { id: "p".into(), epoch, sequence });
    Append { items: vec![format!("p{sequence}").into()], producer, ..Append::default() }
}

#[test]
fn an_answered_append_is_durable() {
    after_faults(async |world, mut answered| {
        for round in 0..4 {
            let stream = world.tree(0).stream("s");
            let items: Vec<_> =
                (0..=world.random.below(4)).map(|writer| format!("{round}/{writer}")).collect();
            let fails = world.random.chance(0.3);
            if fails {
                world.sites[0].faults.fail_nth(DiskOperation::Sync, 1);
            }
            let (first, writer, _) =
                select_all(items.iter().map(|item| Box::pin(stream.append(item.clone())))).await;
            if fails && first.is_err() {
                world.kill_and_start(0).await;
                continue;
            }
            let position = first.expect("appended");
            assert_eq!(answered.insert(position, items[writer].clone().into()), None, "{position}");
            let read = |world: &World| stream_items(&world.tree(0), "s").0.remove(&position);
            assert_eq!(read(world).as_ref(), answered.get(&position), "visible with its answer");
            world.kill_and_start(0).await;
            assert_eq!(read(world).as_ref(), answered.get(&position), "there without the help of a peer");
            sleep(Duration::from_millis(world.random.below(200))).await;
        }
        demand_everywhere(world, &answered).await;
    });
}

#[test]
fn numbers_are_dense() {
    after_faults(async |world, mut answered| {
        let mut undone = Vec::new();
        for round in 0..6 {
            let stream = world.tree(0).stream("s");
            let is_killed = world.random.chance(0.5);
            match world.random.below(4) {
                0 => world.sites[0].faults.fail_nth(DiskOperation::Write, 1),
                1 => world.sites[0].faults.fail_nth(DiskOperation::Sync, 1),
                // The repair fails, too.
                2 => world.sites[0].faults.fail_all(DiskOperation::Sync),
                _ => {}
            }
            let items = [0, 1, 2, 3].map(|writer| format!("{round}/{writer}"));
            let answers = join_all(items.clone().map(|item| stream.append(item))).await;
            for (item, answer) in items.into_iter().zip(answers) {
                match answer {
                    Ok(position) => assert_eq!(answered.insert(position, item.into()), None, "{position}"),
                    Err(error) if error.detail() == Some(ErrorDetail::OutcomeUnknown) => {}
                    Err(_) => undone.push(item),
                }
            }
            if is_killed {
                world.kill_and_start(0).await;
            }
            world.sites[0].faults.heal();
            sleep(Duration::from_millis(world.random.below(700))).await;
        }
        let items = demand_everywhere(world, &answered).await;
        undone.retain(|item| items.values().any(|there| there == item));
        assert!(undone.is_empty(), "their writers heard that they did not happen: {undone:?}");
    });
}

#[test]
fn refusals_rest_on_durable_writes() {
    after_faults(async |world, _| {
        for (path, first, second) in [
            ("repeated", produced(0, 0), produced(0, 0)),
            ("closed", Append { closes: true, ..produced(0, 0) }, produced(0, 1)),
            ("fenced", produced(1, 0), produced(0, 0)),
        ] {
            let stream = world.tree(0).stream(path);
            stream.append("created").await.expect("appended");
            let fails = world.random.chance(0.5);
            if fails {
                world.sites[0].faults.fail_nth(DiskOperation::Sync, 1);
            }
            let refused = async {
                let answer = stream.write(second).await;
                world.kill_and_start(0).await;
                matches!(answer, Ok(Appended::Repeated { .. } | Appended::Closed(_) | Appended::Fenced(_)))
            };
            let (_, is_refused) =
                futures::join!(timeout(Duration::from_secs(1), stream.write(first)), refused);
            assert!(is_refused || fails, "{path}");
            let (items, _) = stream_items(&world.tree(0), path);
            assert!(!is_refused || items.len() == 2, "{path}, by a write that is not there: {items:?}");
        }
    });
}

#[test]
fn a_retry_appends_once() {
    after_faults(async |world, answered| {
        for sequence in 0..4 {
            let patience = Duration::from_millis(world.random.below(8));
            _ = timeout(patience, world.tree(0).stream("s").write(produced(0, sequence))).await;
            world.kill_and_start(0).await;
            let again = world.tree(0).stream("s").write(produced(0, sequence)).await;
            assert!(matches!(again, Ok(Appended::Done(_) | Appended::Repeated { .. })), "{again:?}");
        }
        let items = demand_everywhere(world, &answered).await.into_values();
        assert_eq!(items.filter(|item| item.starts_with(b"p")).collect::<Vec<_>>(), ["p0", "p1", "p2", "p3"]);
    });
}
