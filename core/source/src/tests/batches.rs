//! Writing and reading through the context, also when the tree fails.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::{Limits, MemoryBound};
use tidewire_core::random::Random;
use tidewire_core::testing::Seeds;
use tidewire_core::tree::SourceKeys;
use tokio::time::sleep;

use super::*;
use crate::SourceBatch;

fn marks(rig: &SourceRig) -> usize {
    rig.tree().scan(&SourceKeys::new(SourceRig::SOURCE).mark(b""), None, usize::MAX).len()
}

#[tokio::test(start_paused = true)]
async fn each_change_is_applied_once_through_any_crash() {
    for seed in Seeds::fixed("a source applies each change once", 4) {
        let (random, upstream) = (Random::from_seed(seed), MemoryUpstream::new());
        let mut rig = SourceRig::open("here", Limits::tiny(), seed).await;
        for _ in 0..12 {
            rig.start(upstream.clone()).await;
            produce(&upstream, random.below(200));
            sleep(Duration::from_millis(random.below(12))).await;
            rig.crash().await;
            assert_eq!(rig.position(), rig.contents().remove(&b"count"[..]), "seed {seed}");
        }
        produce(&upstream, 1);
        rig.start(upstream.clone()).await;
        wait_for_end(&rig, &upstream).await;
        assert_each_once(&rig, &upstream).await;
    }
}

#[tokio::test(start_paused = true)]
async fn small_transactions_keep_their_own_versions_and_share_syncs() {
    let (mut rig, upstream) = (SourceRig::new().await, MemoryUpstream::new());
    produce(&upstream, 5_000);
    rig.start(upstream.clone()).await;
    assert_each_once(&rig, &upstream).await;
    let groups: usize = rig.log().await.iter().map(|batch| batch.groups().len()).sum();
    assert!(groups < 50, "{groups} syncs for 5,000 transactions");
    let report = rig.report();
    assert_eq!((report.applied, report.batches, report.position.as_deref()), (5_000, 5_000, Some("5000")));
    assert_eq!(
        (rig.contents().len(), rig.tree().view(|view| view.key_count())),
        (1, 1),
        "the position is hidden"
    );
}

#[tokio::test(start_paused = true)]
async fn batches_that_are_written_together_share_a_group_even_in_a_backlog() {
    let mut rig = SourceRig::new().await;
    let reason = run_script(&mut rig, |ctx| {
        Box::pin(async {
            for round in 0..20 {
                let (mut puts, mut deletes) = (SourceBatch::new(), SourceBatch::new());
                // Two whole rounds and the puts of a third would fit into a pipeline.
                for key in (0..1_900).map(|number| format!("{round}/{number}")) {
                    puts.put(key.clone(), "event");
                    deletes.delete(key);
                }
                ctx.write_together(vec![puts, deletes]).await?;
            }
            ctx.flush().await
        })
    });
    assert_eq!(reason.await, "done");
    assert_eq!(rig.history().await.len(), 20 * 2 * 1_900);
    for group in rig.log().await.iter().flat_map(|batch| batch.groups()) {
        let records = group.blocks().iter().flat_map(|framed| framed.block.records().flatten());
        let changes =
            records.map(|record| record.to_mutation()).filter(|it| !SourceKeys::is_reserved(&it.key));
        assert_eq!(changes.count() % (2 * 1_900), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_change_of_a_key_counts_and_replaces_a_counter() {
    let (mut rig, upstream, mut batch) = (SourceRig::new().await, MemoryUpstream::new(), SourceBatch::new());
    rig.tree().transact(|transaction| Ok(transaction.increment(b"a", 5)?)).await.expect("incremented");
    batch.put("a", "1").put("b", "1").put("a", "2").delete("b").delete("c").put("c", "3").mark_partial();
    upstream.commit(batch);
    rig.start(upstream.clone()).await;
    wait_for_end(&rig, &upstream).await;
    assert_eq!(rig.contents(), [("a".into(), "2".into()), ("c".into(), "3".into())].into());
    assert!(rig.report().is_partial);
    produce(&upstream, 1);
    wait_for_end(&rig, &upstream).await;
    assert!(!rig.report().is_partial);
}

#[tokio::test(start_paused = true)]
async fn get_sees_queued_batches_and_knows_the_last_writer_after_a_crash() {
    let mut rig = SourceRig::new().await;
    let write = run_script(&mut rig, |ctx| {
        Box::pin(async {
            let mut batch = SourceBatch::new();
            batch
                .put_tracked("kept", "1")
                .put_tracked("changed", "1")
                .put_tracked("gone", "1")
                .put("plain", "1");
            ctx.write(batch).await?;
            assert_eq!(ctx.get(b"gone").await?.map(|found| found.is_own), Some(true));
            assert_eq!(ctx.get(b"plain").await?.map(|found| found.is_own), Some(false));
            ctx.write(SourceBatch::new().delete("gone").clone()).await?;
            assert_eq!(ctx.get(b"gone").await?, None);
            Ok(())
        })
    });
    assert_eq!(write.await, "done");
    assert_eq!(marks(&rig), 2);
    rig.tree().put("changed", "1").await.expect("written");
    rig.crash().await;
    let read = run_script(&mut rig, |ctx| {
        Box::pin(async {
            for (key, is_own) in [("kept", true), ("changed", false), ("plain", false)] {
                assert_eq!(ctx.get(key.as_bytes()).await?.map(|found| found.is_own), Some(is_own), "{key}");
            }
            Ok(())
        })
    });
    assert_eq!(read.await, "done");
    rig.handle().remove().await.expect("removed");
    assert_eq!((marks(&rig), rig.contents().len()), (0, 3));
}

#[tokio::test(start_paused = true)]
async fn a_prefix_is_deleted_in_steps_with_its_marks() {
    let mut rig = SourceRig::with_limits(Limits { range_delete_keys: 7, ..Limits::default() }).await;
    let reason = run_script(&mut rig, |ctx| {
        Box::pin(async {
            let mut batch = SourceBatch::new();
            (0..30).for_each(|number| _ = batch.put_tracked(format!("t/{number}"), "row"));
            batch.put("t.", "before").put_tracked("t0", "after").set_position("1");
            ctx.write(batch).await?;
            assert_eq!((ctx.delete_prefix(b"t/").await?, ctx.delete_prefix(b"t/").await?), (30, 0));
            assert!(ctx.delete_prefix(b"").await.is_err() && ctx.delete_prefix(&[255]).await.is_err());
            Ok(())
        })
    });
    assert_eq!(reason.await, "done");
    assert_eq!(rig.contents().into_keys().collect::<Vec<_>>(), ["t.", "t0"]);
    assert_eq!(rig.history().await.iter().filter(|(_, value)| value.is_none()).count(), 5);
    assert_eq!((marks(&rig), rig.position(), rig.report().is_partial), (1, Some("1".into()), true));
}

#[tokio::test(start_paused = true)]
async fn a_batch_outside_the_limits_halts_the_source_after_the_earlier_ones() {
    let reserved = SourceKeys::new("other").mark(b"k");
    let (long, large) = (Bytes::from(vec![1; 5_000]), Bytes::from(vec![1; 1 << 20]));
    let cases = [
        (Bytes::new(), Bytes::new(), "at least one byte"),
        (reserved, Bytes::new(), "is reserved"),
        (long, Bytes::new(), "over the limit"),
        ("k".into(), large, "max_record_bytes"),
    ];
    for (key, value, expected) in cases {
        let (mut rig, upstream) = (SourceRig::new().await, MemoryUpstream::new());
        produce(&upstream, 2);
        upstream.put(key, value);
        produce(&upstream, 1);
        rig.start(upstream).await;
        let reason = rig.wait_halted().await;
        assert!(reason.contains(expected), "{reason}");
        assert_eq!((rig.position(), rig.report().problem), (Some("2".into()), Some(reason)));
    }
}

#[tokio::test(start_paused = true)]
async fn the_tree_takes_every_batch_that_the_limits_allow() {
    let mut rig = SourceRig::new().await;
    let reason = run_script(&mut rig, |ctx| {
        Box::pin(async {
            let limits = ctx.limits();
            for value_bytes in [0, 700, limits.record_bytes - 5] {
                let mut batch = SourceBatch::new();
                while limits.has_room(&batch, 5, value_bytes) {
                    batch.put_tracked(format!("{:05}", batch.len()), vec![7; value_bytes]);
                }
                ctx.write(batch.set_position(vec![1; limits.position_bytes]).clone()).await?;
                assert!(ctx.write(batch.put("one more", vec![7; value_bytes]).clone()).await.is_err());
            }
            Ok(())
        })
    });
    assert_eq!(reason.await, "done");
    assert_eq!((rig.contents().len(), rig.report().batches), (10_000, 3));
}

#[tokio::test(start_paused = true)]
async fn a_source_waits_with_a_bounded_queue_while_memory_is_full() {
    static USED: AtomicU64 = AtomicU64::new(0);
    let memory = Arc::new(MemoryBound::new(1 << 30, || Some(USED.load(Ordering::Relaxed))));
    let mut rig = SourceRig::with_limits(Limits { memory: memory.clone(), ..Limits::default() }).await;
    let upstream = MemoryUpstream::new();
    USED.store(2 << 30, Ordering::Relaxed);
    memory.look();
    produce(&upstream, 15_000);
    rig.start(upstream.clone()).await;
    rig.wait_until("the wait is a problem", |rig| rig.report().problem.is_some()).await;
    let report = rig.report();
    assert_eq!((report.state, report.failures, report.lag.entries), (SourceState::Waiting, 0, Some(5_000)));
    assert!(report.problem.is_some_and(|problem| problem.contains("memory is full")));
    USED.store(0, Ordering::Relaxed);
    assert_each_once(&rig, &upstream).await;
    assert_eq!((rig.report().state, rig.report().problem), (SourceState::Running, None));
}

#[tokio::test(start_paused = true)]
async fn a_source_continues_without_a_gap_after_the_disk_was_full() {
    let (mut rig, upstream) = (SourceRig::with_limits(Limits::tiny()).await, MemoryUpstream::new());
    rig.start(upstream.clone()).await;
    for _ in 0..3 {
        wait_for_state(&rig, SourceState::Running).await;
        rig.disk().set_quota(rig.disk().used() + 2_000);
        produce(&upstream, 600);
        wait_for_state(&rig, SourceState::Waiting).await;
        sleep(Duration::from_secs(3)).await;
        rig.disk().set_quota(u64::MAX);
        assert_each_once(&rig, &upstream).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_disconnects_and_waits_while_the_site_refuses_writes() {
    let (mut rig, upstream) = (SourceRig::new().await, MemoryUpstream::new());
    rig.start(upstream.clone()).await;
    wait_for_state(&rig, SourceState::Running).await;
    rig.tree().set_gate(
        tidewire_core::tree::GateReason::Restored,
        Some(Error::new(ErrorKind::Unavailable, "restored")),
    );
    produce(&upstream, 3);
    rig.wait_until("the run ends", |rig| rig.report().lag.entries.is_none()).await;
    assert_eq!(
        (rig.report().state, rig.report().reason),
        (SourceState::Waiting, Some("restored".to_owned()))
    );
    rig.tree().set_gate(tidewire_core::tree::GateReason::Restored, None);
    assert_each_once(&rig, &upstream).await;
}
