//! The additional conformance suite for a [`Sink`] that delivers exactly once. Call it from one of your tests:
//!
//! ```ignore
//! exactly_once(async || Box::new(MyRig::new()) as Box<dyn ExactlyOnceRig>).await;
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::timeout;

use super::conformance::{DeliveredChange, by_key};
use super::mem_feed::MemFeed;
use crate::contract::{ChangeView, LogView};
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::{Batch, Cursor, SnapshotPosition, StateRow};
use crate::id::{Epoch, Hlc, Lsn, SeedNumber, SinkInstance, Version};
use crate::random::Random;
use crate::record::{Kind, Mutation};
use crate::sink::contract::{Sink, SinkContext};
use crate::tasks::{Tasks, Threads};

/// The timeout for each call to the sink.
const PATIENCE: Duration = Duration::from_secs(60);

/// A destination under test that stores the sink's position together with the data.
#[async_trait]
pub trait ExactlyOnceRig: Send + Sync {
    /// Creates a sink for the destination, as a newly started process would. The previous sink may still be alive.
    async fn sink(&self) -> Box<dyn Sink>;

    /// Returns every committed change, including duplicates, in delivery order per key.
    ///
    /// A destination that [keeps no history](Self::keeps_history) returns each existing key with its current value.
    async fn committed(&self) -> Vec<DeliveredChange>;

    /// Returns whether the destination keeps every change.
    ///
    /// Return false if it stores only the current value of each key, as a table does. The suite then cannot detect
    /// duplicates.
    fn keeps_history(&self) -> bool {
        true
    }

    /// Replaces the destination with an empty one of the same name.
    async fn replace(&self);

    /// Restores the destination from a copy taken when the last sink was created. Returns false if this is not
    /// supported.
    async fn fall_back(&self) -> bool {
        false
    }
}

/// Runs the exactly-once suite. `make` must return a new, empty destination on each call.
///
/// # Panics
/// Panics if the sink violates a requirement. The message starts with the name of that requirement.
pub async fn exactly_once(make: impl AsyncFn() -> Box<dyn ExactlyOnceRig>) {
    Trial::new(make().await).the_last_position_is_found().await;
    Trial::new(make().await).a_transaction_ends_between_groups().await;
    Trial::new(make().await).a_fenced_process_changes_nothing().await;
    Trial::new(make().await).each_change_arrives_once().await;
    Trial::new(make().await).each_snapshot_row_arrives_once().await;
    Trial::new(make().await).a_position_belongs_to_one_destination().await;
    Trial::new(make().await).a_destination_behind_its_sink_state_has_lost_data().await;
    Trial::new(make().await).a_resnapshot_removes_stale_keys().await;
}

/// The state that survives a restart.
#[derive(Clone)]
struct Stored {
    checkpoint: Cursor,
    state: Option<Bytes>,
    epoch: Epoch,
}

struct Trial {
    rig: Box<dyn ExactlyOnceRig>,
    log: MemFeed,
    tasks: Tasks,
    random: Random,
    writes: u64,
    stored: Stored,
}

impl Trial {
    fn new(rig: Box<dyn ExactlyOnceRig>) -> Self {
        let (log, random) = (MemFeed::sample(), Random::from_seed(17));
        let checkpoint = Cursor { lsn: Lsn::ZERO, ..log.end() };
        let stored = Stored { checkpoint, state: None, epoch: Epoch::ZERO };
        Self { rig, log, tasks: Tasks::new(Threads::Inline), random, writes: 0, stored }
    }

    /// Commits one group of a few writes, each with a value of its own, and now and then a delete.
    fn commit(&mut self) {
        let write = |writes: u64, key: u64| match writes % 7 {
            0 => Mutation::delete(format!("key-{key}")),
            _ => Mutation::set(format!("key-{key}"), format!("value-{writes}")),
        };
        let first = self.random.below(5);
        let count = 1 + self.random.below(4);
        let writes: Vec<Mutation> = (0..count).map(|at| write(self.writes + at, (first + at) % 5)).collect();
        self.writes += count;
        self.log.push(&writes);
    }

    /// Returns the records from `from` to the end of the log.
    fn rest(&self, from: Cursor) -> Batch {
        self.log.whole().slice(from.lsn, self.log.end().lsn)
    }

    fn context(&self, stored: &Stored) -> SinkContext {
        let log = std::sync::Arc::new(self.log.clone());
        let (tasks, random) = (self.tasks.clone(), self.random.fork());
        let context = SinkContext::new("out", log.clone(), log, stored.checkpoint, tasks, random);
        let (epoch, state) = (stored.epoch, stored.state.clone());
        SinkContext { instance: SinkInstance::new(3), epoch, state, ..context }
    }

    async fn resume(&self, sink: &mut dyn Sink, stored: &Stored) -> Result<Cursor, SinkError> {
        // A sink may ask for a new run, when an earlier process has just ended.
        let mut runs = 0;
        loop {
            match timeout(PATIENCE, sink.resume(&self.context(stored))).await.expect("resume: timed out") {
                Err(error) if error.is_new_run() => {
                    runs += 1;
                    assert!(runs < 5, "resume: the sink keeps requesting a new run");
                    drop(sink.close().await);
                }
                answer => return answer.map(|own| own.unwrap_or(stored.checkpoint)),
            }
        }
    }

    /// Simulates a new process that holds the lease. Returns its sink and the position at which it resumes.
    async fn begin(&mut self) -> (Box<dyn Sink>, Cursor) {
        self.stored.epoch = Epoch::new(self.stored.epoch.get() + 1);
        let mut sink = self.rig.sink().await;
        let from = self.resume(sink.as_mut(), &self.stored).await.expect("resume: unexpected error");
        (sink, from)
    }

    fn store(&mut self, sink: &mut dyn Sink, durable: Cursor) {
        self.stored.checkpoint = durable;
        self.stored.state = sink.stateful().map(|sink| sink.state()).filter(|state| !state.is_empty());
    }

    async fn write(sink: &mut dyn Sink, batch: Batch) -> Result<(), SinkError> {
        timeout(PATIENCE, sink.write(batch)).await.expect("write: timed out")
    }

    async fn sync(sink: &mut dyn Sink) -> Result<Cursor, SinkError> {
        timeout(PATIENCE, sink.sync()).await.expect("sync: timed out")
    }

    /// Writes and commits the rest of the log.
    async fn finish(&mut self, sink: &mut dyn Sink, from: Cursor) {
        Self::write(sink, self.rest(from)).await.expect("write: unexpected error");
        let durable = Self::sync(sink).await.expect("sync: unexpected error");
        assert_eq!(durable, self.log.end(), "sync: not everything is durable");
        self.store(sink, durable);
    }

    /// The destination has every change of the log once, in the order of its key.
    async fn demand(&self, claim: &str) {
        let changes = self.log.try_decode(&self.log.whole(), Lsn::ZERO).expect("readable values").into_iter();
        let changes = changes.map(|change| DeliveredChange {
            value: (change.kind == Kind::Set).then_some(change.value),
            key: change.key,
        });
        let mut expected = by_key(changes.collect());
        if !self.rig.keeps_history() {
            expected.values_mut().for_each(|values| drop(values.drain(..values.len() - 1)));
            expected.retain(|_, values| values.iter().all(Option::is_some));
        }
        let held = by_key(self.rig.committed().await);
        for (key, expected) in &expected {
            let held = held.get(key).map_or(&[][..], Vec::as_slice);
            assert!(
                held == expected,
                "{claim}: the destination has these changes of {key:?}: {held:?}; expected {expected:?}"
            );
        }
        let strange: Vec<&Bytes> = held.keys().filter(|key| !expected.contains_key(*key)).collect();
        assert!(strange.is_empty(), "{claim}: the destination has keys that it should not have: {strange:?}");
    }

    async fn the_last_position_is_found(mut self) {
        for _ in 0..4 {
            let (mut sink, from) = self.begin().await;
            let end = self.log.end();
            assert!(
                from == end,
                "the_last_position_is_found: `resume` returned {from}, but the destination is at {end}"
            );
            self.commit();
            let before = self.stored.clone();
            self.finish(sink.as_mut(), from).await;
            // The process dies before it stores anything.
            self.stored = Stored { epoch: self.stored.epoch, ..before };
        }
    }

    async fn a_transaction_ends_between_groups(mut self) {
        const CLAIM: &str = "a_transaction_ends_between_groups";
        let writes = |from: u64| (from..from + 6).map(|at| Mutation::set(format!("key-{at}"), "value"));
        self.log.push(&writes(0).collect::<Vec<_>>());
        let (mut sink, from) = self.begin().await;
        // As a pump does that looks for a record which the destination refuses.
        let piece = self.rest(from).slice(from.lsn, Lsn::new(3));
        Self::write(sink.as_mut(), piece.clone()).await.expect("write: unexpected error");
        let durable = Self::sync(sink.as_mut()).await.expect("sync: unexpected error");
        assert!(
            durable == from,
            "{CLAIM}: `sync` returned {durable}, inside a group; expected the end of the last whole group, {from}"
        );
        let early = self.rig.committed().await;
        assert!(early.is_empty(), "{CLAIM}: a part of a group is committed: {early:?}");
        self.finish(sink.as_mut(), piece.end()).await;
        self.demand(CLAIM).await;
    }

    async fn a_fenced_process_changes_nothing(mut self) {
        const CLAIM: &str = "a_fenced_process_changes_nothing";
        self.commit();
        let (mut old, from) = self.begin().await;
        self.finish(old.as_mut(), from).await;
        let (former, from) = (self.stored.clone(), self.log.end());
        self.commit();
        Self::write(old.as_mut(), self.rest(from)).await.expect("write: unexpected error");
        // It stands still, and another process takes the lease.
        let written = self.log.end();
        let (mut new, from) = self.begin().await;
        self.commit();
        self.finish(new.as_mut(), from).await;
        let late_commit = async {
            if from == written {
                // The old sink has committed its batch in time, as one that commits in `write` does. It gets another.
                Self::write(old.as_mut(), self.rest(written)).await?;
            }
            Self::sync(old.as_mut()).await
        };
        assert!(late_commit.await.is_err(), "{CLAIM}: the fenced sink committed");
        drop(old.close().await);
        assert!(
            self.resume(old.as_mut(), &former).await.is_err(),
            "{CLAIM}: the sink resumed with an old lease"
        );
        drop(old.close().await);
        self.demand(CLAIM).await;
        let from = self.log.end();
        self.commit();
        self.finish(new.as_mut(), from).await;
        self.demand(CLAIM).await;
    }

    async fn each_change_arrives_once(mut self) {
        for round in 0..10_u64 {
            let (mut sink, mut from) = self.begin().await;
            for _ in 0..4 + round {
                self.commit();
                Self::write(sink.as_mut(), self.rest(from)).await.expect("write: unexpected error");
                from = self.log.end();
                let wait = Duration::from_millis(self.random.below(10));
                if let Ok(durable) = timeout(wait, sink.durable()).await {
                    let durable = durable.expect("durable: unexpected error");
                    // The position is stored now and then.
                    if self.random.below(3) == 0 {
                        self.store(sink.as_mut(), durable);
                    }
                }
            }
            // Dropped where it stands.
        }
        let (mut sink, from) = self.begin().await;
        self.finish(sink.as_mut(), from).await;
        self.demand("each_change_arrives_once").await;
    }

    /// Some rows of the state, and how far they reach.
    fn rows(&self, from: u64, to: u64) -> Batch {
        let version = Version { hlc: Hlc::new(1), origin: self.log.identity().origin() };
        let key = |at: u64| Bytes::from(format!("row-{at:02}"));
        let row = |at| StateRow { key: key(at), value: Some("a value".into()), deadline_ms: None, version };
        let after = (to > from).then(|| key(to - 1));
        let snapshot = SnapshotPosition { seed: SeedNumber::new(1), complete: after.is_none(), after };
        Batch::of_rows((from..to).map(row).collect(), self.stored.checkpoint).up_to(snapshot)
    }

    /// Starts a process after one that has synced `synced` rows and written `written`. Returns its sink, and the number
    /// of rows that it says the destination has.
    async fn begin_within_rows(&mut self, claim: &str, synced: u64, written: u64) -> (Box<dyn Sink>, u64) {
        let (mut sink, _) = self.begin().await;
        let known = sink.stateful().and_then(|sink| sink.snapshot_position());
        let [least, most] =
            [synced, written].map(|rows| self.rows(0, rows).snapshot().filter(|_| rows > 0).cloned());
        assert!(
            known == least || known == most,
            "{claim}: `snapshot_position` returned {known:?}; expected {least:?}, or {most:?} if `write` commits"
        );
        (sink, if known == least { synced } else { written })
    }

    async fn each_snapshot_row_arrives_once(mut self) {
        const CLAIM: &str = "each_snapshot_row_arrives_once";
        let (mut synced, mut written) = (0, 0);
        for _ in 0..3 {
            let (mut sink, at) = self.begin_within_rows(CLAIM, synced, written).await;
            (synced, written) = (at + 10, at + 20);
            Self::write(sink.as_mut(), self.rows(at, synced)).await.expect("write: unexpected error");
            Self::sync(sink.as_mut()).await.expect("sync: unexpected error");
            // These come again, unless the sink commits them without a sync.
            Self::write(sink.as_mut(), self.rows(synced, written)).await.expect("write: unexpected error");
        }
        let (mut sink, rows) = self.begin_within_rows(CLAIM, synced, written).await;
        Self::write(sink.as_mut(), self.rows(rows, rows)).await.expect("write: unexpected error");
        Self::sync(sink.as_mut()).await.expect("sync: unexpected error");
        drop(sink);
        let (mut sink, _) = self.begin().await;
        let known = sink.stateful().and_then(|sink| sink.snapshot_position());
        assert!(known.is_some_and(|known| known.complete), "{CLAIM}: `snapshot_position` is not complete");
        let there = self.rig.committed().await.len() as u64;
        assert!(there == rows, "{CLAIM}: the destination has {there} rows of {rows}");
    }

    async fn a_position_belongs_to_one_destination(mut self) {
        const CLAIM: &str = "a_position_belongs_to_one_destination";
        self.commit();
        let (mut sink, from) = self.begin().await;
        self.finish(sink.as_mut(), from).await;
        drop(sink.close().await);
        self.rig.replace().await;
        self.commit();
        let mut sink = self.rig.sink().await;
        let refused = self.resume(sink.as_mut(), &self.stored).await.err();
        assert!(
            refused.is_some_and(|error| error.is_destination_changed()),
            "{CLAIM}: `resume` accepted a replaced destination; expected SinkError::destination_changed or \
             destination_gone"
        );
        let sent = self.rig.committed().await;
        assert!(sent.is_empty(), "{CLAIM}: changes were sent to the replaced destination: {sent:?}");
    }

    async fn a_destination_behind_its_sink_state_has_lost_data(mut self) {
        for _ in 0..2 {
            let (mut sink, from) = self.begin().await;
            self.commit();
            self.finish(sink.as_mut(), from).await;
            drop(sink.close().await);
        }
        if self.rig.fall_back().await {
            let mut sink = self.rig.sink().await;
            let refused = self.resume(sink.as_mut(), &self.stored).await.err();
            let is_noticed = refused.is_some_and(|error| error.is_destination_changed());
            assert!(
                is_noticed,
                "a_destination_behind_its_sink_state_has_lost_data: `resume` accepted a restored \
                 destination; expected SinkError::destination_changed"
            );
        }
    }

    async fn a_resnapshot_removes_stale_keys(mut self) {
        const CLAIM: &str = "a_resnapshot_removes_stale_keys";
        let (mut sink, from) = self.begin().await;
        (0..20).for_each(|_| self.commit());
        self.finish(sink.as_mut(), from).await;
        let (mut listed, mut after) = (BTreeMap::new(), None);
        loop {
            let destination =
                sink.stateful().expect("a_resnapshot_removes_stale_keys: the sink is not stateful");
            let keys = timeout(PATIENCE, destination.keys(after.take())).await.expect("keys: timed out");
            let keys = match keys {
                // It cannot list them, and says so: the pump goes on with a warning.
                Err(error) if error.kind() == SinkErrorKind::Config && !error.is_destination_changed() => {
                    return;
                }
                keys => keys.expect("keys: unexpected error"),
            };
            let Some((last, _)) = keys.last() else { break };
            after = Some(last.clone());
            listed.extend(keys);
        }
        let held = by_key(self.rig.committed().await);
        let live = held.into_iter().filter(|(_, values)| values.last().is_some_and(Option::is_some));
        let live: Vec<Bytes> = live.map(|(key, _)| key).collect();
        assert!(
            live.iter().all(|key| listed.contains_key(key)),
            "{CLAIM}: the destination has {live:?}, but `keys` returned {listed:?}"
        );
    }
}
