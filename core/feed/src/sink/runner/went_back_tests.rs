//! Tests of sinks whose log was restored from an older copy.

use super::tests::{Bench, names};
use super::*;
use crate::contract::{LogView, RestoredTree};
use crate::id::SeedNumber;
use crate::meta::MetaChange;
use crate::sink::{MemFeed, SinkState, TransactionalDestination, restored_sinks};

/// Everything about a sink that a backup of its tree has.
const STORED: [&str; 2] = ["cursor/orders/sink out", "destination/orders/sink out"];

async fn seconds(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

async fn spawn(bench: &Bench, destination: &TransactionalDestination) -> SinkHandle {
    bench.spawn_with("out", Box::new(destination.sink())).await
}

fn keys(destination: &TransactionalDestination) -> Vec<String> {
    let changes = destination.changes();
    changes.iter().map(|change| String::from_utf8_lossy(&change.key).into_owned()).collect()
}

fn demand_halt(sink: &SinkHandle) {
    let status = sink.status();
    let reason = status.reason.unwrap_or_default();
    assert_eq!(status.state, SinkState::Halted, "{reason}");
    for said in ["changes that this tree lost", "sinks reset out --to beginning", "sinks accept out"] {
        assert!(reason.contains(said), "{reason}");
    }
}

/// A sink that has delivered 10 changes, and whose tree is restored with 5 of them, as `tidewire restore` does.
async fn restore(bench: &mut Bench, destination: &TransactionalDestination) {
    bench.put(0, 5);
    let sink = spawn(bench, destination).await;
    seconds(3).await;
    sink.stop().await;
    let mut backup = Vec::new();
    for key in STORED {
        backup.push(MetaChange::put(key, bench.meta.get(key).await.expect("readable").expect("stored")));
    }
    bench.put(5, 10);
    let sink = spawn(bench, destination).await;
    seconds(3).await;
    assert_eq!((sink.status().state, keys(destination)), (SinkState::CaughtUp, names(0..10)));
    sink.stop().await;
    bench.meta.commit(backup).await.expect("stored");
    bench.log = MemFeed::sample();
    bench.put(0, 5);
    let stored = bench.meta.list("").await.expect("readable");
    let restored = RestoredTree { end: bench.log.end().lsn, seeds: (SeedNumber::ZERO, SeedNumber::ZERO) };
    let ends = restored_sinks(&stored, &bench.log.identity().tree, &restored).expect("readable");
    assert_eq!(ends.len(), 1, "{ends:?}");
    bench.meta.commit(ends).await.expect("stored");
}

/// The same, and its status then.
async fn restored(bench: &mut Bench, destination: &TransactionalDestination) -> SinkHandle {
    restore(bench, destination).await;
    let sink = spawn(bench, destination).await;
    seconds(3).await;
    demand_halt(&sink);
    sink
}

#[tokio::test(start_paused = true)]
async fn a_sink_whose_log_went_back_halts_however_long_the_log_has_grown() {
    let (mut bench, destination) = (Bench::new(), TransactionalDestination::new());
    let sink = restored(&mut bench, &destination).await;
    // The log passes the position of the destination with other changes.
    bench.put(20, 40);
    seconds(700).await;
    demand_halt(&sink);
    sink.restart();
    seconds(3).await;
    demand_halt(&sink);
    sink.stop().await;
    let sink = spawn(&bench, &destination).await;
    seconds(3).await;
    demand_halt(&sink);
    assert_eq!(keys(&destination), names(0..10), "nothing comes before an operator decides");
    sink.stop().await;
    // As `sinks accept` does.
    let cursors = Registry::open(bench.meta.clone(), &bench.log.identity().tree).await.expect("readable");
    let accepted = StoredSink { unseen: true, ..StoredSink::begun(&Random::from_seed(9)) };
    cursors.describe_sink("sink out", accepted, None).await.expect("stored");
    let sink = spawn(&bench, &destination).await;
    seconds(3).await;
    assert_eq!(sink.status().state, SinkState::CaughtUp, "{:?}", sink.status());
    assert_eq!(keys(&destination).split_off(10), names(20..40), "all that the tree has and the topic lacks");
}

#[tokio::test(start_paused = true)]
async fn a_process_that_dies_right_after_the_check_has_stored_that_the_log_went_back() {
    let (mut bench, destination) = (Bench::new(), TransactionalDestination::new());
    bench.settings.checkpoint_every = Duration::from_secs(3_600);
    let _halted = restored(&mut bench, &destination).await;
    let stored = Registry::open(bench.meta.clone(), &bench.log.identity().tree).await.expect("readable");
    assert!(stored.sink("sink out").expect("stored").went_back);
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_looks_late_halts_though_the_restored_log_has_passed_its_destination() {
    let (mut bench, destination) = (Bench::new(), TransactionalDestination::new());
    restore(&mut bench, &destination).await;
    // Paused, or its destination away: meanwhile others write.
    bench.put(20, 40);
    let sink = spawn(&bench, &destination).await;
    seconds(3).await;
    demand_halt(&sink);
    assert_eq!(keys(&destination), names(0..10), "nothing comes before an operator decides");
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_has_run_since_the_restore_goes_on_with_the_new_history() {
    let (bench, destination) = (Bench::new(), TransactionalDestination::new());
    bench.put(0, 5);
    let sink = spawn(&bench, &destination).await;
    seconds(3).await;
    sink.stop().await;
    let stored = bench.meta.list("").await.expect("readable");
    let restored = RestoredTree { end: bench.log.end().lsn, seeds: (SeedNumber::ZERO, SeedNumber::ZERO) };
    let ends = restored_sinks(&stored, &bench.log.identity().tree, &restored).expect("readable");
    bench.meta.commit(ends).await.expect("stored");
    for round in 2..4 {
        let sink = spawn(&bench, &destination).await;
        bench.put(round * 10, round * 10 + 10);
        seconds(3).await;
        assert_eq!(sink.status().state, SinkState::CaughtUp, "{:?}", sink.status());
        assert_eq!(bench.meta.list("restored/").await.expect("readable"), [], "it has run");
        assert!(sink.findings().notices().is_empty());
        sink.stop().await;
    }
    assert_eq!(keys(&destination), [names(0..5), names(20..40)].concat());
}

#[tokio::test(start_paused = true)]
async fn a_restored_sink_without_a_position_at_its_destination_keeps_a_notice() {
    let bench = Bench::new();
    bench.put(0, 5);
    let sink = bench.spawn("out").await;
    seconds(3).await;
    assert!(sink.findings().notices().is_empty());
    sink.stop().await;
    let stored = bench.meta.list("").await.expect("readable");
    let restored = RestoredTree { end: bench.log.end().lsn, seeds: (SeedNumber::ZERO, SeedNumber::ZERO) };
    let ends = restored_sinks(&stored, &bench.log.identity().tree, &restored).expect("readable");
    bench.meta.commit(ends).await.expect("stored");
    for is_dismissed in [false, false, true] {
        let sink = bench.spawn("out").await;
        seconds(3).await;
        if is_dismissed {
            sink.findings().dismiss();
        }
        assert_eq!(sink.findings().notices().is_empty(), is_dismissed);
        assert_eq!(sink.findings().gap(), None);
        sink.stop().await;
    }
}
