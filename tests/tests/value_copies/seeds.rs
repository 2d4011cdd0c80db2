//! Seeds between sites with values on disk.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use futures::FutureExt;
use tidewire_cluster::{Error, ErrorKind, MemoryBound, Tree};
use tidewire_core::disk::{DiskOperation, read_whole};
use tidewire_core::record::Interest;
use tidewire_core::tree::{ApplyTarget, LogView, Staging};
use tidewire_tests::{World, stream_items, values, virtual_time};
use tokio::time::sleep;

use super::{
    DIRS, PATIENCE, SECOND, VALUE_BYTES, expected, files_in, fill, filled, flip, key, on_disk, until, value,
};

thread_local! {
    /// The tree whose live data counts as the memory usage of the receiver, and the highest usage that was measured.
    static MEASURED: RefCell<Option<Tree>> = const { RefCell::new(None) };
    static PEAK: Cell<u64> = const { Cell::new(0) };
}

fn usage() -> Option<u64> {
    let used = MEASURED.with_borrow(|tree| tree.as_ref().map(ApplyTarget::live_bytes))?;
    PEAK.set(PEAK.get().max(used));
    Some(used)
}

/// Starts two sites that cannot reach each other, and writes `count` values on the first.
async fn apart(count: u64, configure: impl FnOnce(&mut World)) -> World {
    let mut world = World::with_limits(1, 2, &on_disk());
    configure(&mut world);
    world.start_all().await;
    world.demand_convergence(PATIENCE).await;
    world.isolate(1);
    fill(&world.tree(0), 0..count).await;
    world
}

/// Copies a seed from the first site to the second one, without importing it.
async fn stage(world: &World) -> Result<Box<dyn Staging>, Error> {
    let (from, to) = (world.tree(0), world.tree(1));
    to.enroll(&from.identity().cluster, from.identity().incarnation).await?;
    let (mut reader, mut staging) = (
        LogView::seed(&from, &Interest::all(), None).await?,
        to.stage(&LogView::identity(&from).cluster, &[]).await?,
    );
    while let Some(piece) = reader.next().await? {
        staging.write(piece).await?;
    }
    Ok(staging)
}

#[test]
fn a_range_delete_at_any_step_of_an_import_removes_the_rows_of_the_seed() {
    for (is_on_disk, crashes) in [(false, false), (false, true), (true, false), (true, true)] {
        virtual_time(async {
            let mut world =
                apart(300, |world| world.sites[1].limit(|limits| limits.values_on_disk = is_on_disk)).await;
            // The deletes are newer than the rows, even if the clocks differ.
            sleep(40 * SECOND).await;
            let (mut import, mut left) = (Box::pin(stage(&world).await.unwrap().import()), 300);
            while import.as_mut().now_or_never().transpose().unwrap().is_none() {
                if left > 1 {
                    left -= 1;
                    world.tree(1).delete_range(key(left), key(left + 1)).await.unwrap();
                } else {
                    sleep(SECOND / 100).await;
                }
            }
            assert!(left < 295, "the import took too few steps");
            if crashes {
                world.sites[1].crash().await;
                world.start(1).await;
            }
            assert!(values(&world.tree(1)) == expected(0..left), "on disk: {is_on_disk}, crash: {crashes}");
        });
    }
}

#[test]
fn a_seed_resumes_after_crashes_with_any_mix_of_settings() {
    for settings in [[true, true], [true, false], [false, true]] {
        virtual_time(async {
            let mut world = apart(300, |world| {
                world.network.clone().with_window(4096).set_default(SECOND / 50, SECOND / 50, 0.0);
                for (site, is_on_disk) in world.sites.iter_mut().zip(settings) {
                    site.limit(|limits| limits.values_on_disk = is_on_disk);
                }
            })
            .await;
            world.tree(0).stream("items").append("x".repeat(200)).await.unwrap();
            world.tree(0).spill_values().await.unwrap();
            fill(&world.tree(1), 300..320).await;
            // The links time out, together with the pages that they carry.
            sleep(40 * SECOND).await;
            world.cluster(1).reseed("a", None).await.unwrap();
            world.network.heal_all();
            for (at, bytes) in [(0, 60_000), (1, 150_000)] {
                let is_stored =
                    || world.tree(1).seeds().partial_seed().is_some_and(|seed| seed.point.bytes > bytes);
                until(&world, "a part is stored", is_stored).await;
                world.sites[at].crash().await;
                world.start(at).await;
            }
            world.demand_convergence(PATIENCE).await;
            assert!(world.sites[0].counter("tidewire_seeds_resumed_total") >= 2, "{settings:?}");
            world.sites[1].crash().await;
            world.start(1).await;
            assert!(values(&world.tree(1)) == expected(0..320), "{settings:?}");
            assert_eq!(stream_items(&world.tree(1), "items"), stream_items(&world.tree(0), "items"));
        });
    }
}

#[test]
fn a_seed_that_is_larger_than_memory_arrives_over_a_link_and_through_a_mailbox() {
    const LIMIT: u64 = 128 * 1024;
    const COUNT: u64 = 4 * LIMIT / VALUE_BYTES;
    for by_mailbox in [false, true] {
        virtual_time(async {
            let mut world = World::with_limits(1, 2, &on_disk());
            world.sites[0].limit(|limits| {
                (limits.wal_retention, limits.gc_floor, limits.gc_ceiling) = (2 * SECOND, SECOND, 2 * SECOND);
                (limits.segment_bytes_min, limits.segment_bytes_max) = (LIMIT / 2, LIMIT / 2);
            });
            let _routes = by_mailbox.then(|| world.link_by_mailboxes(0, 1));
            world.sites[1].limit(|limits| limits.memory = Arc::new(MemoryBound::new(LIMIT, usage)));
            world.start_all().await;
            world.cluster(0).pause_peer("b").await.unwrap();
            fill(&world.tree(0), 0..COUNT).await;
            MEASURED.set(world.sites[1].tree());
            for _ in 0..2 {
                world.tree(0).snapshot().await.unwrap();
            }
            until(&world, "the log is trimmed", || world.tree(0).bounds().first.get() > 0).await;
            world.cluster(0).resume_peer("b").await.unwrap();
            world.demand_convergence(PATIENCE).await;
            sleep(5 * SECOND).await;
            MEASURED.set(None);
            assert!((1..=LIMIT).contains(&PEAK.get()), "{} bytes, by mailbox: {by_mailbox}", PEAK.get());
            assert!(values(&world.tree(1)) == expected(0..COUNT));
            // The snapshot that holds the values of the seed is gone.
            let disk = world.sites[1].disk();
            for path in files_in(disk, DIRS[1], "snapshots") {
                assert!((read_whole(disk, &path).unwrap().len() as u64) < LIMIT, "{}", path.display());
            }
        });
    }
}

#[test]
fn a_seed_keeps_the_values_of_its_position_although_no_snapshot_needs_their_files() {
    virtual_time(async {
        let world = apart(60, |_| {}).await;
        let (from, to) = (world.tree(0), world.tree(1));
        to.enroll(&from.identity().cluster, from.identity().incarnation).await.unwrap();
        let mut reader = LogView::seed(&from, &Interest::all(), None).await.unwrap();
        from.delete_range(key(0), key(60)).await.unwrap();
        for _ in 0..2 {
            from.snapshot().await.unwrap();
        }
        sleep(SECOND).await;
        let mut staging = to.stage(&LogView::identity(&from).cluster, &[]).await.unwrap();
        while let Some(piece) = reader.next().await.unwrap() {
            staging.write(piece).await.unwrap();
        }
        staging.import().await.unwrap();
        assert!(values(&to) == expected(0..60));
    });
}

#[test]
fn a_power_failure_during_an_import_leaves_all_of_the_seed_or_none() {
    let mut outcomes = [0; 2];
    for nth in 1..24 {
        virtual_time(async {
            let mut world = apart(60, |_| {}).await;
            fill(&world.tree(1), 60..70).await;
            let (staging, (sender, image)) = (stage(&world).await.unwrap(), std::sync::mpsc::sync_channel(1));
            let disk = world.sites[1].disk().clone();
            world.sites[1]
                .faults
                .before_nth(DiskOperation::SyncDir, nth, move || drop(sender.send(disk.copy().crash(nth))));
            staging.import().await.unwrap();
            sleep(5 * SECOND).await;
            let Ok(image) = image.try_recv() else { return };
            let (_, meta) = world.sites[1].backup();
            world.sites[1].crash().await;
            world.sites[1].restore((image, meta));
            world.start(1).await;
            let found = values(&world.tree(1));
            assert!(found == expected(0..70) || found == expected(60..70), "before sync {nth}");
            outcomes[usize::from(found.len() == 70)] += 1;
        });
    }
    assert!(outcomes.iter().all(|count| *count > 0), "{outcomes:?}");
}

#[test]
fn a_seed_is_refused_until_the_disk_has_room_for_its_values() {
    virtual_time(async {
        let world = apart(200, |_| {}).await;
        let disk = world.sites[1].disk();
        disk.set_quota(disk.used() + on_disk().value_reserve_bytes + 500 * VALUE_BYTES);
        let error = stage(&world).await.unwrap().import().await.unwrap_err();
        assert!(error.to_string().contains("not enough space to merge"), "{error}");
        assert!(values(&world.tree(1)).is_empty());
        disk.set_quota(1 << 40);
        stage(&world).await.unwrap().import().await.unwrap();
        assert!(values(&world.tree(1)) == expected(0..200));
    });
}

#[test]
fn a_damaged_value_fails_an_outgoing_seed_until_it_is_overwritten() {
    virtual_time(async {
        let world = apart(60, |_| {}).await;
        flip(world.sites[0].disk(), DIRS[0], 50);
        assert_eq!(stage(&world).await.err().map(|error| error.kind()), Some(ErrorKind::Corrupt));
        // Once the damage is known, not even the first piece is sent.
        let mut reader = LogView::seed(&world.tree(0), &Interest::all(), None).await.unwrap();
        assert_eq!(reader.next().await.unwrap_err().kind(), ErrorKind::Corrupt);
        fill(&world.tree(0), 50..51).await;
        stage(&world).await.unwrap().import().await.unwrap();
        assert!(values(&world.tree(1)) == expected(0..60));
    });
}

#[test]
fn an_incoming_seed_replaces_a_damaged_value() {
    virtual_time(async {
        let mut world = filled(2, 40).await;
        flip(world.sites[1].disk(), DIRS[1], 7);
        world.tree(1).fetch(key(7)).await.unwrap_err();
        world.cluster(1).reseed("a", None).await.unwrap();
        until(&world, "the seed is imported", || world.tree(1).seed_wish().is_none()).await;
        world.sites[1].crash().await;
        world.start(1).await;
        assert!(values(&world.tree(1)) == expected(0..40));
    });
}

#[test]
fn an_older_copy_repeats_its_writes_from_disk_and_never_deletes_an_unreadable_one() {
    // A tree with merged values repeats its writes in transactions.
    for has_merged_values in [false, true] {
        virtual_time(async {
            let mut world = filled(2, 10).await;
            world.tree(0).put(key(25), "earlier").await.unwrap();
            if has_merged_values {
                world.tree(0).increment("counter", 1).await.unwrap();
            }
            world.demand_convergence(PATIENCE).await;
            let older = world.sites[0].backup();
            fill(&world.tree(0), 10..20).await;
            world.demand_convergence(PATIENCE).await;
            world.sites[0].crash().await;
            world.sites[0].restore(older);
            world.isolate(0);
            world.start(0).await;
            let (copy, peer) = (world.tree(0), world.tree(1));
            fill(&copy, 20..30).await;
            flip(world.sites[0].disk(), DIRS[0], 25);
            world.network.heal_all();
            world.cluster(0).reseed("b", None).await.unwrap();
            sleep(30 * SECOND).await;
            assert_eq!(copy.fetch(key(25)).await.unwrap_err().kind(), ErrorKind::Corrupt);
            assert_eq!(peer.get(key(25)).unwrap().value, "earlier");

            copy.put(key(25), value(25)).await.unwrap();
            world.demand_convergence(PATIENCE).await;
            let mut found = values(&peer);
            found.remove(&b"counter"[..]);
            assert!(found == expected(0..30), "with merged values: {has_merged_values}");
        });
    }
}
