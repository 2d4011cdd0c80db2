//! The conformance suite for [`Sink`] implementations. Call it from one of your tests:
//!
//! ```ignore
//! conformance(async || Box::new(MyRig::new()) as Box<dyn SinkRig>).await;
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use tokio::time::timeout;

use super::mem_feed::MemFeed;
use crate::contract::{ChangeView, LogView};
use crate::feed::{Batch, Cursor, FeedSource, StateRow};
use crate::id::{Hlc, Lsn, Version};
use crate::random::Random;
use crate::record::{Kind, Mutation};
use crate::sink::contract::{Sink, SinkContext};
use crate::tasks::{Tasks, Threads};

/// The timeout for each call to the sink.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long an idle sink is watched.
const QUIET: Duration = Duration::from_millis(50);

/// A change as read back from a destination.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeliveredChange {
    /// The key.
    pub key: Bytes,
    /// The value, or `None` if the key was deleted.
    pub value: Option<Bytes>,
}

/// A destination under test.
#[async_trait]
pub trait SinkRig: Send + Sync {
    /// Creates a sink for the destination, as a newly started process would. The previous sink is gone, but may not
    /// have been closed.
    async fn sink(&self) -> Box<dyn Sink>;

    /// Returns every change that would survive a crash at this moment, including duplicates, in delivery order per key.
    ///
    /// A destination that [keeps no history](Self::keeps_history) returns each existing key with its current value.
    async fn held(&self) -> Vec<DeliveredChange>;

    /// Returns whether the destination keeps every change.
    ///
    /// Return false if it stores only the current value of each key, as a table does. The suite then checks that each
    /// key is at least as new as the reported position, and cannot check intermediate values.
    fn keeps_history(&self) -> bool {
        true
    }
}

/// Runs the conformance suite for sinks. `make` must return a new, empty destination on each call.
///
/// # Panics
/// Panics if the sink violates a requirement. The message starts with that requirement.
pub async fn conformance(make: impl AsyncFn() -> Box<dyn SinkRig>) {
    SinkTrial::new(make().await).an_answer_is_never_ahead_of_the_destination().await;
    SinkTrial::new(make().await).a_sync_makes_everything_durable_that_was_taken_over().await;
    SinkTrial::new(make().await).what_was_answered_once_is_not_answered_again().await;
    SinkTrial::new(make().await).a_wait_that_is_dropped_loses_nothing().await;
    SinkTrial::new(make().await).progress_without_records_moves_the_cursor().await;
    SinkTrial::new(make().await).rows_of_the_state_are_durable_after_a_sync().await;
    SinkTrial::new(make().await).the_changes_of_a_key_keep_their_order_and_deletes_are_deletes().await;
    SinkTrial::new(make().await).a_crash_loses_nothing_behind_the_last_answer().await;
    SinkTrial::new(make().await).a_second_run_claims_nothing_of_the_first().await;
    SinkTrial::new(make().await).closing_is_harmless_at_any_time().await;
}

/// Checks that a sink applies range deletes, which the basic suite does not send. `make` must return a new, empty
/// destination on each call.
///
/// If the destination records a range as one entry, [`SinkRig::held`] must report a delete for each key that it removed.
///
/// # Panics
/// Panics if the sink violates a requirement. The message starts with that requirement.
pub async fn range_deletes(make: impl AsyncFn() -> Box<dyn SinkRig>) {
    let set = |key: &str| Mutation::set(key.to_owned(), "old");
    let range = || Mutation::delete_range("b", "d");
    let few = || ["a", "b", "b-1", "c", "d", "d-1"].map(set).to_vec();
    // More than a sink usually asks of `ChangeView::removed` at once.
    let many = (0..2_500).map(|number| set(&format!("c-{number}"))).collect();
    let mixed = vec![set("c-1"), range(), Mutation::set("c", "new")];
    let cases = [
        (
            "a range delete removes the keys from its start up to, but not including, its end",
            few(),
            vec![range()],
        ),
        ("a range delete keeps its place among the changes of a batch", few(), mixed),
        ("a range delete without keys changes nothing", vec![set("a"), set("d")], vec![range()]),
        ("a range delete removes any number of keys", many, vec![range()]),
    ];
    for (claim, earlier, later) in cases {
        SinkTrial::new(make().await).demand_state_after([earlier, later], claim).await;
    }
}

struct SinkTrial {
    rig: Box<dyn SinkRig>,
    log: MemFeed,
    tasks: Tasks,
    random: Random,
    writes: u64,
}

impl SinkTrial {
    fn new(rig: Box<dyn SinkRig>) -> Self {
        let (log, random) = (MemFeed::sample(), Random::from_seed(11));
        Self { rig, log, tasks: Tasks::new(Threads::Inline), random, writes: 0 }
    }

    /// Commits a few writes of a few keys, each with a value of its own, and now and then a delete.
    fn commit(&mut self) {
        let count = 1 + self.random.below(4);
        let writes: Vec<Mutation> = (0..count)
            .map(|_| {
                self.writes += 1;
                let key = format!("key-{}", self.random.below(5));
                match self.writes % 7 {
                    0 => Mutation::delete(key),
                    _ => Mutation::set(key, format!("value-{}", self.writes)),
                }
            })
            .collect();
        self.log.push(&writes);
    }

    fn start(&self) -> Cursor {
        Cursor { lsn: Lsn::ZERO, ..self.log.end() }
    }

    /// Returns the records between two positions.
    fn between(&self, from: Cursor, to: Cursor) -> Batch {
        self.log.whole().slice(from.lsn, to.lsn)
    }

    /// Commits, and hands it over.
    async fn write(&mut self, sink: &mut dyn Sink) -> Cursor {
        let from = self.log.end();
        self.commit();
        let end = self.log.end();
        let written = timeout(PATIENCE, sink.write(self.between(from, end))).await;
        written.expect("write: timed out").expect("write: unexpected error");
        end
    }

    async fn resume(&self, sink: &mut dyn Sink, checkpoint: Cursor) -> Cursor {
        let log = std::sync::Arc::new(self.log.clone());
        let (tasks, random) = (self.tasks.clone(), self.random.fork());
        let context = SinkContext::new("out", log.clone(), log, checkpoint, tasks, random);
        let resumed = timeout(PATIENCE, sink.resume(&context)).await;
        let own = resumed.expect("resume: timed out").expect("resume: unexpected error");
        if let Some(own) = own {
            self.demand(own, "resume: the destination claims what it does not hold").await;
        }
        own.unwrap_or(checkpoint)
    }

    async fn durable(&self, sink: &mut dyn Sink) -> Cursor {
        let answer = timeout(PATIENCE, sink.durable()).await;
        answer.expect("durable: timed out although a batch was written").expect("durable: unexpected error")
    }

    async fn sync(&self, sink: &mut dyn Sink) -> Cursor {
        let answer = timeout(PATIENCE, sink.sync()).await;
        answer.expect("sync: timed out").expect("sync: unexpected error")
    }

    /// Every change below a position, in the order of the log.
    fn expected(&self, below: Cursor) -> Vec<DeliveredChange> {
        let changes =
            self.log.try_decode(&self.between(self.start(), below), Lsn::ZERO).expect("readable values");
        changes
            .into_iter()
            .map(|change| DeliveredChange {
                value: (change.kind == Kind::Set).then_some(change.value),
                key: change.key,
            })
            .collect()
    }

    /// The destination holds every change below a position.
    async fn demand(&self, below: Cursor, claim: &str) {
        if !self.rig.keeps_history() {
            return self.demand_values(below, claim).await;
        }
        let mut held: BTreeMap<DeliveredChange, u64> = BTreeMap::new();
        for change in self.rig.held().await {
            *held.entry(change).or_default() += 1;
        }
        for change in self.expected(below) {
            let left = held.get_mut(&change).filter(|left| **left > 0);
            assert!(left.is_some(), "{claim}: {change:?} is below {below} and not in the destination");
            if let Some(left) = left {
                *left -= 1;
            }
        }
    }

    /// Like `demand`, for a destination without history: each key has its value at the position, or a later one.
    async fn demand_values(&self, below: Cursor, claim: &str) {
        let held = by_key(self.rig.held().await);
        let all = by_key(self.expected(self.log.end()));
        for (key, before) in by_key(self.expected(below)) {
            let value = held.get(&key).and_then(|values| values.last().cloned()).flatten();
            let since = &all[&key][before.len() - 1..];
            assert!(
                since.contains(&value),
                "{claim}: {key:?} is {value:?} in the destination, and was {:?} at {below}",
                since[0]
            );
        }
    }

    /// Delivers each batch through a new sink, which cannot remember the earlier keys, and checks the resulting values.
    async fn demand_state_after(self, batches: [Vec<Mutation>; 2], claim: &str) {
        let mut expected = BTreeMap::new();
        for mutations in batches {
            let mut sink = self.rig.sink().await;
            let from = self.resume(sink.as_mut(), self.log.end()).await;
            self.log.push(&mutations);
            let written = timeout(PATIENCE, sink.write(self.between(from, self.log.end()))).await;
            written.expect("write: timed out").expect("write: unexpected error");
            assert_eq!(self.sync(sink.as_mut()).await, self.log.end(), "{claim}");
            for Mutation { key, end_key, value, .. } in mutations {
                match end_key {
                    Some(end) => expected.range_mut(key..end).for_each(|(_, value)| *value = None),
                    None => _ = expected.insert(key, Some(value)),
                }
            }
            let held = by_key(self.rig.held().await);
            for (key, value) in &expected {
                let found = held.get(key).and_then(|values| values.last().cloned()).flatten();
                assert!(
                    found == *value,
                    "{claim}: {key:?} is {found:?} in the destination, but should be {value:?}"
                );
            }
        }
    }

    async fn an_answer_is_never_ahead_of_the_destination(mut self) {
        const CLAIM: &str = "an answer is never ahead of the destination";
        let mut sink = self.rig.sink().await;
        let mut last = self.resume(sink.as_mut(), self.start()).await;
        for _ in 0..20 {
            let written = self.write(sink.as_mut()).await;
            while last.lsn < written.lsn {
                let answer = self.durable(sink.as_mut()).await;
                assert_eq!(
                    answer.incarnation, written.incarnation,
                    "{CLAIM}: the cursor belongs to another log"
                );
                assert!(
                    answer.lsn <= written.lsn,
                    "{CLAIM}: returned {answer}, but only {written} was written"
                );
                assert!(answer.lsn > last.lsn, "{CLAIM}: the cursor did not advance from {last} to {answer}");
                self.demand(answer, CLAIM).await;
                last = answer;
            }
        }
    }

    async fn a_sync_makes_everything_durable_that_was_taken_over(mut self) {
        const CLAIM: &str = "sync makes all written batches durable";
        let mut sink = self.rig.sink().await;
        self.resume(sink.as_mut(), self.start()).await;
        for round in 0..5 {
            let mut written = self.write(sink.as_mut()).await;
            for _ in 0..round {
                written = self.write(sink.as_mut()).await;
            }
            assert_eq!(self.sync(sink.as_mut()).await, written, "{CLAIM}");
            self.demand(written, CLAIM).await;
            assert_eq!(self.sync(sink.as_mut()).await, written, "{CLAIM}: second sync");
        }
    }

    async fn what_was_answered_once_is_not_answered_again(mut self) {
        const CLAIM: &str = "durable returns each position only once";
        let mut sink = self.rig.sink().await;
        self.resume(sink.as_mut(), self.start()).await;
        let early = timeout(QUIET, sink.durable()).await;
        assert!(early.is_err(), "{CLAIM}: {early:?} before any batch was written");
        let written = self.write(sink.as_mut()).await;
        while self.durable(sink.as_mut()).await != written {}
        let again = timeout(QUIET, sink.durable()).await;
        assert!(again.is_err(), "{CLAIM}: {again:?}");
        self.write(sink.as_mut()).await;
        self.sync(sink.as_mut()).await;
        let again = timeout(QUIET, sink.durable()).await;
        assert!(again.is_err(), "{CLAIM}: {again:?} after sync had returned that position");
    }

    async fn a_wait_that_is_dropped_loses_nothing(mut self) {
        const CLAIM: &str = "cancelling durable loses nothing";
        let mut sink = self.rig.sink().await;
        self.resume(sink.as_mut(), self.start()).await;
        for round in 0..30_u64 {
            let written = self.write(sink.as_mut()).await;
            for _ in 0..round % 4 {
                // Polled once, or for a while, then dropped where it stands.
                drop(sink.durable().now_or_never());
                drop(timeout(Duration::from_micros(round * 100), sink.durable()).await);
            }
            if round % 3 == 2 {
                assert_eq!(self.sync(sink.as_mut()).await, written, "{CLAIM}");
                self.demand(written, CLAIM).await;
            }
        }
    }

    async fn progress_without_records_moves_the_cursor(mut self) {
        const CLAIM: &str = "progress without records moves the cursor";
        let mut sink = self.rig.sink().await;
        self.resume(sink.as_mut(), self.start()).await;
        let written = self.write(sink.as_mut()).await;
        if let Some(idle) = self.log.feed(written).idle().await.expect("a log in memory is readable") {
            timeout(PATIENCE, sink.write(idle))
                .await
                .expect("write: timed out")
                .expect("write: a batch without records must be accepted");
        }
        // As after a stretch that a filter left out.
        let further = Cursor { lsn: written.lsn.advanced(100), ..written };
        let progress = Batch::progress(written, further);
        timeout(PATIENCE, sink.write(progress))
            .await
            .expect("write: timed out")
            .expect("write: a batch without records must be accepted");
        assert_eq!(self.sync(sink.as_mut()).await, further, "{CLAIM}");
        self.demand(written, CLAIM).await;
    }

    async fn rows_of_the_state_are_durable_after_a_sync(mut self) {
        const CLAIM: &str = "snapshot rows are durable after a sync, although they do not move the cursor";
        let mut sink = self.rig.sink().await;
        let mut at = self.resume(sink.as_mut(), self.start()).await;
        for round in 0..3_u64 {
            let version = Version { hlc: Hlc::new(round), origin: self.log.identity().origin() };
            let row = |key: String, value: Option<Bytes>| StateRow {
                key: key.into(),
                value,
                deadline_ms: None,
                version,
            };
            let rows = vec![row(format!("row-{round}"), Some("a value".into())), row("gone".into(), None)];
            let wanted =
                rows.iter().map(|row| DeliveredChange { key: row.key.clone(), value: row.value.clone() });
            let wanted: Vec<DeliveredChange> = wanted.collect();
            let written = timeout(PATIENCE, sink.write(Batch::of_rows(rows, at))).await;
            written.expect("write: timed out").expect("write: unexpected error");
            assert_eq!(self.sync(sink.as_mut()).await, at, "{CLAIM}");
            let held = self.rig.held().await;
            for row in wanted {
                let is_gone = row.value.is_none() && !self.rig.keeps_history();
                let is_there =
                    if is_gone { held.iter().all(|one| one.key != row.key) } else { held.contains(&row) };
                assert!(is_there, "{CLAIM}: {row:?} is not in the destination");
            }
            at = self.write(sink.as_mut()).await;
            assert_eq!(self.sync(sink.as_mut()).await, at, "{CLAIM}: log records after the rows");
        }
    }

    async fn the_changes_of_a_key_keep_their_order_and_deletes_are_deletes(mut self) {
        let mut sink = self.rig.sink().await;
        self.resume(sink.as_mut(), self.start()).await;
        let mut written = self.start();
        for _ in 0..40 {
            written = self.write(sink.as_mut()).await;
        }
        self.sync(sink.as_mut()).await;
        self.demand_order(written).await;
    }

    /// Checks that, ignoring duplicates, each key's changes are in log order and end with the latest one.
    async fn demand_order(&self, below: Cursor) {
        const CLAIM: &str = "the changes of a key keep their order";
        if !self.rig.keeps_history() {
            return self.demand_values(below, CLAIM).await;
        }
        let (held, expected) = (by_key(self.rig.held().await), by_key(self.expected(below)));
        for (key, expected) in expected {
            let held = held.get(&key).cloned().unwrap_or_default();
            let (mut first_times, mut seen) = (Vec::new(), std::collections::BTreeSet::new());
            for value in held.iter().flatten() {
                if seen.insert(value.clone()) {
                    first_times.push(value.clone());
                }
            }
            let sets: Vec<Bytes> = expected.iter().flatten().cloned().collect();
            assert_eq!(first_times, sets, "{CLAIM}: {key:?}");
            assert_eq!(held.last(), expected.last(), "{CLAIM}: the last change of {key:?}");
        }
    }

    async fn a_crash_loses_nothing_behind_the_last_answer(mut self) {
        const CLAIM: &str = "a crash loses nothing that was reported as durable";
        let mut checkpoint = self.start();
        for round in 0..12_u64 {
            let mut sink = self.rig.sink().await;
            let mut from = self.resume(sink.as_mut(), checkpoint).await;
            for step in 0..4 + round {
                // Redeliver the records after the start position before committing new ones.
                if from.lsn < self.log.end().lsn {
                    let again = self.between(from, self.log.end());
                    from = again.end();
                    let written = timeout(PATIENCE, sink.write(again)).await;
                    written.expect("write: timed out").expect("write: unexpected error");
                } else {
                    from = self.write(sink.as_mut()).await;
                }
                if (step + round) % 3 == 0 {
                    checkpoint = self.durable(sink.as_mut()).await;
                    self.demand(checkpoint, CLAIM).await;
                }
            }
            // Simulate a crash by dropping the sink without closing it.
        }
        let mut sink = self.rig.sink().await;
        let from = self.resume(sink.as_mut(), checkpoint).await;
        let end = self.log.end();
        let rest = self.between(from, end);
        timeout(PATIENCE, sink.write(rest))
            .await
            .expect("write: timed out")
            .expect("write: unexpected error");
        self.sync(sink.as_mut()).await;
        self.demand(end, CLAIM).await;
        self.demand_order(end).await;
    }

    async fn a_second_run_claims_nothing_of_the_first(mut self) {
        const CLAIM: &str = "a new run does not report batches of the previous run";
        let mut sink = self.rig.sink().await;
        let start = self.resume(sink.as_mut(), self.start()).await;
        for _ in 0..3 {
            self.write(sink.as_mut()).await;
        }
        sink.close().await.expect("close: unexpected error");
        let from = self.resume(sink.as_mut(), start).await;
        let early = timeout(QUIET, sink.durable()).await;
        assert!(early.is_err(), "{CLAIM}: {early:?} before any batch was written");
        // One group: a transaction does not end within one.
        let first = self.between(from, self.between(from, self.log.end()).cursor_after(1));
        if first.records() > 0 {
            timeout(PATIENCE, sink.write(first.clone())).await.expect("write: timed out").expect("write");
            assert_eq!(self.sync(sink.as_mut()).await, first.end(), "{CLAIM}");
        }
        let end = self.log.end();
        let rest = self.between(first.end(), end);
        timeout(PATIENCE, sink.write(rest))
            .await
            .expect("write: timed out")
            .expect("write: unexpected error");
        assert_eq!(self.sync(sink.as_mut()).await, end, "{CLAIM}");
        self.demand(end, CLAIM).await;
    }

    async fn closing_is_harmless_at_any_time(mut self) {
        const CLAIM: &str = "closing is harmless at any time";
        let mut sink = self.rig.sink().await;
        sink.close().await.expect("close before the first run");
        self.resume(sink.as_mut(), self.start()).await;
        let written = self.write(sink.as_mut()).await;
        self.sync(sink.as_mut()).await;
        for _ in 0..2 {
            let closed = timeout(PATIENCE, sink.close()).await;
            closed.expect("close: timed out").expect("close: unexpected error");
            self.demand(written, CLAIM).await;
        }
    }
}

/// The values of each key, in their order.
pub(super) fn by_key(changes: Vec<DeliveredChange>) -> BTreeMap<Bytes, Vec<Option<Bytes>>> {
    let mut keys: BTreeMap<Bytes, Vec<Option<Bytes>>> = BTreeMap::new();
    for DeliveredChange { key, value } in changes {
        keys.entry(key).or_default().push(value);
    }
    keys
}
