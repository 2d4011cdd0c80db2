//! An exactly-once sink resumes by itself once its site has got back everything that it delivered, and otherwise halts.

use std::collections::BTreeSet;

use tidewire_cluster::Start;
use tidewire_core::limits::Limits;
use tidewire_core::record::Kind;
use tidewire_tests::{SharedSink, World, seeds, virtual_time};

use super::owners::{SINK, TREE, cluster, owned_by_a, put, seconds, state, three_sites};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Delivers {
    KeysAlone,
    KeysAsOwner,
    Items,
}

/// Runs a scenario for each kind of sink on `a`, and for a restore as well as for an older copy of the data directory.
fn each_case(run: impl AsyncFn(&mut World, &SharedSink, Delivers, bool)) {
    for seed in seeds(1) {
        for kind in [Delivers::KeysAlone, Delivers::KeysAsOwner, Delivers::Items] {
            for is_restore in [true, false] {
                virtual_time(async {
                    let (mut world, mut sink) = (three_sites(seed, &Limits::tiny()).await, owned_by_a());
                    sink.destination.check_for_losses();
                    match kind {
                        Delivers::KeysAlone => sink.options.settings.owner = None,
                        Delivers::KeysAsOwner => {}
                        Delivers::Items => sink.options.settings.streams = vec!["out/**".to_owned()],
                    }
                    sink.add_to(&world.sites[0]).await;
                    run(&mut world, &sink, kind, is_restore).await;
                });
            }
        }
    }
}

/// Sets a key and appends an item on a site.
async fn write(world: &World, at: usize, name: &str) {
    put(world, at, &format!("{name}-{at}"), name).await;
    world.tree(at).stream(format!("out/{name}-{at}")).append(name.to_owned()).await.expect("appended");
}

/// Takes a copy of `a`, runs `later`, and starts `a` from that copy.
async fn go_back(world: &mut World, sink: &SharedSink, is_restore: bool, later: impl AsyncFnOnce(&World)) {
    write(world, 0, "saved").await;
    seconds(10).await;
    let copy = world.sites[0].take_backup().await.expect("backed up");
    later(world).await;
    seconds(10).await;
    world.sites[0].crash().await;
    world.network.heal_all();
    if is_restore {
        world.sites[0].restore_backup(copy).await;
    } else {
        world.sites[0].restore(copy);
    }
    world.start(0).await;
    sink.add_to(&world.sites[0]).await;
}

#[test]
fn a_sink_resumes_by_itself_and_repeats_nothing_if_the_peers_return_its_writes() {
    each_case(async |world, sink, kind, is_restore| {
        go_back(world, sink, is_restore, async |world| {
            write(world, 1, "delivered").await;
            seconds(3).await;
            write(world, 0, "delivered").await;
            seconds(3).await;
            cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
            write(world, 0, "pending").await;
        })
        .await;
        write(world, 1, "meanwhile").await;
        for _ in 0..90 {
            seconds(1).await;
            assert_ne!(
                state(sink, world, 0),
                "halted",
                "{kind:?} {is_restore}: {:?}",
                sink.status(&world.sites[0])
            );
        }
        write(world, 0, "later").await;
        seconds(10).await;
        let changes = sink.destination.changes();
        let keys: Vec<_> = changes.iter().map(|change| change.key.clone()).collect();
        let distinct = BTreeSet::from_iter(&keys).len();
        assert_eq!((keys.len(), distinct), (6, 6), "{kind:?} {is_restore}: {keys:?}");
        assert!(changes.iter().all(|change| change.kind == Kind::Set));
        assert_eq!(state(sink, world, 0), "caught_up");
    });
}

#[test]
fn a_sink_halts_if_it_has_delivered_a_write_that_no_site_has() {
    each_case(async |world, sink, kind, is_restore| {
        go_back(world, sink, is_restore, async |world| {
            write(world, 0, "shared").await;
            seconds(10).await;
            world.isolate(0);
            put(world, 0, "lost", "1").await;
            world.tree(0).stream("out/saved-0").append("lost").await.expect("appended");
        })
        .await;
        seconds(90).await;
        // These take the offsets of the lost writes.
        for number in 0..20 {
            put(world, 0, &format!("new-{number}"), "1").await;
        }
        cluster(world, 0).restart_sink(TREE, SINK).expect("restarted");
        seconds(5).await;
        let status = sink.status(&world.sites[0]).expect("the sink");
        assert_eq!(status.state, "halted", "{kind:?} {is_restore}: {status:?}");
        assert!(status.reason.unwrap_or_default().contains("changes that this tree lost"));
        assert_eq!(sink.destination.changes().len(), 3, "{kind:?} {is_restore}");
        if kind != Delivers::Items {
            cluster(world, 0).reset_sink(TREE, SINK, Start::Beginning).await.expect("reset");
            seconds(10).await;
            assert!(sink.equals(&world.tree(0)), "{kind:?} {is_restore}");
        }
    });
}

#[test]
fn a_sink_of_items_that_was_paused_after_the_backup_delivers_the_recovered_ones() {
    each_case(async |world, sink, kind, is_restore| {
        if kind == Delivers::Items && is_restore {
            go_back(world, sink, is_restore, async |world| {
                cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
                write(world, 0, "pending").await;
            })
            .await;
            seconds(90).await;
            assert_eq!((state(sink, world, 0).as_str(), sink.destination.changes().len()), ("caught_up", 2));
        }
    });
}
