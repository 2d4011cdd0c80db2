//! Everything that still holds tombstones in a tree with a home, and the two cases that the home cannot know of.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_cluster::Batch;
use tidewire_cluster::plugin::SourceSettings;
use tidewire_core::sink::SinkFaults;
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_tests::{SharedSink, World, edit_accepted_links, virtual_time};
use tokio::time::{sleep, timeout};

use super::{demand_clean_return, demand_freed, demand_held, memory_at, short_of_memory};
use crate::homes::{SECOND, put, retire, until};
use crate::sources::Upstream;

#[test]
fn a_site_with_enough_memory_waits_for_a_stopped_one() {
    virtual_time(async {
        let roomy = |world: &mut World| world.sites[0].limit(|limits| limits.memory = memory_at(40));
        let mut world = short_of_memory(0, roomy).await;
        world.sites[1].stop().await;
        demand_held(&world, &[0]).await;
    });
}

#[test]
fn sinks_and_readers_hold_tombstones_until_they_have_the_deletes() {
    virtual_time(async {
        let mut world = short_of_memory(0, |_| {}).await;
        world.sites[1].stop().await;
        world.sites[0].add_sink("out", &SinkFaults::new()).await;
        let mut reader = world.tree(2).changes_as("audit", 3_600 * SECOND).await.expect("opened");
        sleep(SECOND).await;
        world.cluster(0).pause_sink("t", "out").await.expect("paused");
        demand_held(&world, &[0, 2]).await;
        world.cluster(0).resume_sink("t", "out").await.expect("resumed");
        while timeout(SECOND / 10, reader.next()).await.is_ok() {}
        reader.acknowledge().await.expect("stored");
        demand_freed(&world, &[0, 2], 0).await;
    });
}

#[test]
fn a_tree_with_keys_that_any_site_writes_keeps_waiting_even_after_a_restart() {
    for kind in ["stream", "consumer", "saga", "sink", "source"] {
        virtual_time(async {
            let mut world = short_of_memory(0, |_| {}).await;
            let (site, mut settings) = (&world.sites[1], SourceSettings::default());
            settings.owner = Some(site.id().clone());
            match kind {
                "stream" => _ = world.tree(1).stream("s").append("item").await.expect("appended"),
                "consumer" => site.consume("s", std::future::pending).await,
                "saga" => {
                    let (cluster, mut batch) = (world.cluster(0), Batch::new());
                    batch.put("order", "paid");
                    let saga = cluster.saga("open", 600 * SECOND).await.expect("begun");
                    saga.prepare("main", [("t", batch)]).await.expect("prepared");
                }
                "sink" => SharedSink::new("out", "b", 1).add_to(site).await,
                _ => {
                    let cluster = world.cluster(1);
                    cluster.add_source_with("t", "in", Upstream::default(), settings).await.expect("added");
                }
            }
            sleep(5 * SECOND).await;
            world.sites[1].stop().await;
            for at in [0, 2] {
                world.sites[at].crash().await;
            }
            for at in [0, 2] {
                world.start(at).await;
            }
            sleep(2 * SECOND).await;
            assert!(!world.tree(0).home_sets_horizon(), "{kind}");
            demand_held(&world, &[0, 2]).await;
        });
    }
}

/// Makes the reports of `b` look like those of release 0.4, which can arrive through a mailbox.
fn make_reports_older(frame: &mut Frame) {
    let Some(Body::Reports(all)) = &mut frame.body else { return };
    let older = all.reports.iter_mut().filter(|it| it.site == "b");
    for bulletin in older.flat_map(|it| &mut it.attachments).filter(|it| it.name == "home") {
        // The last value of a protobuf field counts, so this clears `leaves_cleanup`.
        bulletin.data = [&bulletin.data[..], &[13 << 3, 0]].concat().into();
    }
}

#[test]
fn a_site_of_an_older_release_is_awaited_until_it_is_upgraded_or_retired() {
    for is_upgraded in [true, false] {
        virtual_time(async {
            let is_older = Arc::new(AtomicBool::new(true));
            let flag = is_older.clone();
            let edit = move |frame: &mut Frame| {
                if flag.load(Ordering::Relaxed) {
                    make_reports_older(frame);
                }
            };
            let mut world = short_of_memory(0, |world| {
                for site in &mut world.sites {
                    let edit = edit.clone();
                    site.wrap_transport(move |inner| edit_accepted_links(inner, edit.clone()));
                }
            })
            .await;
            world.sites[1].stop().await;
            demand_held(&world, &[0, 2]).await;
            if is_upgraded {
                is_older.store(false, Ordering::Relaxed);
                demand_clean_return(&mut world).await;
                world.sites[1].stop().await;
            } else {
                retire(&world, 0, 1, false).await;
            }
            super::leave_garbage(&world.tree(0)).await;
            demand_freed(&world, &[0, 2], 0).await;
        });
    }
}

#[test]
fn a_first_stream_from_a_disconnected_site_is_kept_as_dead_letters() {
    virtual_time(async {
        let world = short_of_memory(0, |_| {}).await;
        world.isolate(1);
        world.tree(1).stream("s").append("item").await.expect("appended");
        sleep(10 * SECOND).await;
        world.network.heal_all();
        until(&world, "the home parks the stream", || !world.tree(0).dead_letters().is_empty()).await;
        demand_held(&world, &[0]).await;
    });
}

#[test]
fn a_restored_home_frees_nothing_until_it_has_its_lost_writes_unlike_one_that_was_copied_by_hand() {
    for is_copied in [false, true] {
        virtual_time(async {
            let mut world = short_of_memory(0, |_| {}).await;
            let (copy, backup) = (world.sites[0].backup(), world.sites[0].take_backup().await);
            sleep(5 * SECOND).await;
            let lost = world.tree(0).put("lost", "v").await.expect("written");
            sleep(SECOND).await;
            world.sites[0].crash().await;
            world.isolate(0);
            if is_copied {
                world.sites[0].restore(copy);
            } else {
                world.sites[0].restore_backup(backup.expect("backed up")).await;
            }
            world.start(0).await;
            sleep(90 * SECOND).await;
            assert_eq!(super::reaped(&world, 0) > lost.hlc, is_copied);
            if !is_copied {
                demand_clean_return(&mut world).await;
                put(&world, 0, "new").await;
                demand_freed(&world, &[0, 1, 2], 2).await;
            }
        });
    }
}
