//! Tests of destinations that are replaced, emptied, swapped or restored, and of sinks that start over.

use async_trait::async_trait;

use super::tests::{Bench, names};
use super::*;
use crate::contract::{LogView, TreeIdentity};
use crate::error::SinkError;
use crate::feed::Batch;
use crate::id::{Incarnation, Lsn, SinkInstance};
use crate::meta::MetaChange;
use crate::record::Mutation;
use crate::sink::{MemDestination, MemFeed, MemSink, SinkCall, SinkContext, SinkState, StatefulSink};

fn bench() -> Bench {
    let mut bench = Bench::new();
    bench.stateful = true;
    bench
}

async fn seconds(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

/// What is live at the destination.
fn live(destination: &MemDestination) -> Vec<String> {
    let mut live = std::collections::BTreeMap::new();
    for held in destination.held() {
        live.insert(held.key, held.value);
    }
    let live = live.into_iter().filter(|(_, value)| value.is_some());
    live.map(|(key, _)| String::from_utf8_lossy(&key).into_owned()).collect()
}

fn demand_halt(sink: &SinkHandle, why: &str) {
    let status = sink.status();
    let reason = status.reason.unwrap_or_default();
    assert_eq!(status.state, SinkState::Halted, "{reason}");
    assert!(reason.contains(why) && reason.contains("tidewire sinks reset out --to beginning"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn a_position_belongs_to_one_destination() {
    let mut bench = bench();
    bench.put(0, 10);
    let sink = bench.spawn("out").await;
    seconds(3).await;
    assert_eq!((sink.status().state, bench.keys()), (SinkState::CaughtUp, names(0..10)));
    sink.stop().await;
    // Exchanged in the settings. It is noticed though there is nothing to deliver.
    let first = std::mem::replace(&mut bench.destination, MemDestination::new());
    let sink = bench.spawn("out").await;
    for _ in 0..20 {
        assert_ne!(sink.status().state, SinkState::CaughtUp);
        seconds(1).await;
    }
    demand_halt(&sink, "replaced");
    bench.put(10, 12);
    seconds(700).await;
    demand_halt(&sink, "replaced");
    assert_eq!(bench.keys(), names(0..0), "nothing is sent to a foreign destination");
    sink.stop().await;
    // The right one needs no command.
    bench.destination = first;
    let sink = bench.spawn("out").await;
    seconds(3).await;
    assert_eq!((sink.status().state, bench.keys()), (SinkState::CaughtUp, names(0..12)));
    // Replaced during a run, while there is nothing to do.
    bench.destination.replace();
    seconds(3).await;
    demand_halt(&sink, "replaced");
    assert_eq!(bench.keys(), names(0..0));
}

#[tokio::test(start_paused = true)]
async fn a_destination_that_is_replaced_during_a_run_acknowledges_nothing() {
    let bench = bench();
    let sink = bench.spawn("out").await;
    bench.put(0, 10);
    seconds(3).await;
    bench.destination.replace();
    bench.put(10, 20);
    seconds(3).await;
    demand_halt(&sink, "replaced");
    assert_eq!(sink.status().durable.map(|durable| durable.lsn), Some(Lsn::new(10)));
}

#[tokio::test(start_paused = true)]
async fn a_destination_behind_its_sink_state_has_lost_data() {
    let bench = bench();
    bench.put(0, 10);
    let sink = bench.spawn("out").await;
    seconds(3).await;
    sink.stop().await;
    bench.destination.lose(1);
    bench.put(10, 12);
    let sink = bench.spawn("out").await;
    seconds(3).await;
    demand_halt(&sink, "it holds 9 changes, and had 10");
    assert_eq!(bench.keys(), names(0..9), "the last one would be missing in the middle");
}

#[tokio::test(start_paused = true)]
async fn a_resnapshot_removes_stale_keys() {
    for stateful in [true, false] {
        let mut bench = bench();
        bench.stateful = stateful;
        bench.settings.on_position_lost = OnPositionLost::Resnapshot;
        bench.put(0, 10);
        let sink = bench.spawn("out").await;
        seconds(3).await;
        sink.stop().await;
        // The tree was created anew, and holds other keys.
        let identity = TreeIdentity { incarnation: Incarnation::new(6), ..bench.log.identity() };
        bench.log = MemFeed::new(identity);
        bench.put(5, 15);
        bench.log.push(&[Mutation::delete("k7")]);
        let sink = bench.spawn("out").await;
        seconds(10).await;
        assert_eq!(sink.status().state, SinkState::CaughtUp, "{:?}", sink.status());
        let mut wanted = names(5..15);
        wanted.retain(|key| key != "k7");
        wanted.extend(names(0..5).into_iter().filter(|_| !stateful));
        wanted.sort_unstable();
        assert_eq!(live(&bench.destination), wanted, "a destination that cannot list its keys keeps them");
        bench.put(15, 16);
        seconds(3).await;
        assert!(live(&bench.destination).contains(&"k15".to_owned()), "the log goes on behind the rows");
    }
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_fell_off_the_log_halts_or_gets_the_state() {
    for on_position_lost in [OnPositionLost::Stop, OnPositionLost::Resnapshot] {
        let mut bench = bench();
        bench.settings.on_position_lost = on_position_lost;
        bench.put(0, 3);
        let sink = bench.spawn("out").await;
        seconds(3).await;
        sink.stop().await;
        bench.put(3, 9);
        bench.log.trim(Lsn::new(6));
        let sink = bench.spawn("out").await;
        seconds(10).await;
        if on_position_lost == OnPositionLost::Stop {
            demand_halt(&sink, "the log begins at 6");
        } else {
            // What a log in memory has trimmed it does not know any more.
            assert_eq!((sink.status().state, live(&bench.destination)), (SinkState::CaughtUp, names(6..9)));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_resnapshot_begins_again_and_ends_complete() {
    let mut bench = bench();
    bench.settings.on_position_lost = OnPositionLost::Resnapshot;
    bench.put(0, 10);
    let sink = bench.spawn("out").await;
    seconds(3).await;
    sink.stop().await;
    bench.destination.replace();
    bench.faults.order(SinkCall::Sync, 0, crate::sink::SinkFault::Hang);
    let sink = bench.spawn("out").await;
    seconds(5).await;
    let status = sink.status();
    assert_eq!(status.state, SinkState::Running);
    assert!(status.reason.is_some_and(|reason| reason.contains("redelivering all data")));
    sink.stop().await;
    let sink = bench.spawn("out").await;
    seconds(5).await;
    assert_eq!((sink.status().state, live(&bench.destination)), (SinkState::CaughtUp, names(0..10)));
}

#[tokio::test(start_paused = true)]
async fn a_destination_is_asked_only_once_something_was_delivered() {
    let bench = bench();
    let sink = bench.spawn("out").await;
    seconds(60).await;
    assert_eq!((sink.status().state, bench.faults.calls(SinkCall::Resume)), (SinkState::CaughtUp, 0));
    sink.stop().await;
    // The position of a version that did not ask.
    bench.put(0, 5);
    let keys = ["cursor", "destination"].map(|what| format!("{what}/orders/sink out"));
    let old = vec![MetaChange::put(&*keys[0], bench.log.end().to_string()), MetaChange::delete(&*keys[1])];
    bench.meta.commit(old).await.expect("stored");
    let sink = bench.spawn("out").await;
    seconds(3).await;
    assert_eq!((sink.status().state, bench.faults.calls(SinkCall::Resume)), (SinkState::CaughtUp, 1));
    bench.put(5, 6);
    seconds(3).await;
    let stored = bench.meta.get(&keys[1]).await.expect("readable").expect("stored");
    let instance = SinkInstance::new(u64::from_le_bytes(stored[2..10].try_into().expect("eight bytes")));
    assert!(instance > SinkInstance::ZERO && stored.ends_with(b" 1"), "{stored:?}");
}

/// Looks at its destination in `resume` alone.
struct LooksAtStart(MemSink, bool);

#[async_trait]
impl Sink for LooksAtStart {
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.0.resume(ctx).await
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.1 |= batch.records() > 0;
        if batch.records() > 0 { self.0.write(batch).await } else { Ok(()) }
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        if !self.1 {
            std::future::pending::<()>().await;
        }
        self.1 = false;
        self.0.sync().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.1 = false;
        self.0.sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.0.close().await
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        self.0.stateful()
    }
}

#[tokio::test(start_paused = true)]
async fn a_destination_that_is_replaced_while_nothing_comes_is_noticed() {
    let bench = bench();
    bench.put(0, 5);
    let sink = LooksAtStart(bench.destination.stateful_sink(), false);
    let sink = bench.spawn_with("out", Box::new(sink)).await;
    seconds(1).await;
    for minute in 0..20 {
        assert_eq!(sink.status().state, SinkState::CaughtUp, "{:?}", sink.status());
        assert_eq!(bench.destination.closed() > 0, minute > 10, "{minute}");
        seconds(60).await;
    }
    bench.destination.replace();
    seconds(90).await;
    demand_halt(&sink, "replaced");
}

#[tokio::test(start_paused = true)]
async fn a_destination_that_was_deleted_is_filled_anew_after_a_halt() {
    let bench = bench();
    bench.put(0, 10);
    let sink = bench.spawn("out").await;
    seconds(3).await;
    bench.destination.delete();
    bench.put(10, 12);
    seconds(3).await;
    demand_halt(&sink, "deleted");
    seconds(20).await;
    demand_halt(&sink, "deleted");
    assert_eq!(bench.keys(), names(0..0), "there is time to restore it");
    seconds(20).await;
    assert_eq!((sink.status().state, live(&bench.destination).len()), (SinkState::CaughtUp, 12));
}
