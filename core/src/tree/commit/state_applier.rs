//! [`StateApplier`]: the step that applies every durable group to the state of its tree.
//!
//! The log calls it once for each group, in order, after the sync and before the group's writes are acknowledged.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::clock::HybridClock;
use crate::id::{Incarnation, Lsn, OriginTag, TreeName};
use crate::metrics::series::{Counter, Histogram};
use crate::record::Group;
use crate::tree::commit::rival_writes::find_rival_writes;
use crate::tree::consumers::Consumers;
use crate::tree::merged::{MergeContext, Overlay, RoundDecider};
use crate::tree::sagas::find_second_outcomes;
use crate::tree::snapshot::uncompressed_bytes;
use crate::tree::store::{GroupOutcome, State};
use crate::tree::streams::{Streams, path_of_state};
use crate::tree::write::applied_state::AppliedState;
use crate::tree::write::known_origins::KnownOrigins;
use crate::tree::write::loss_causes;
use crate::tree::write::loss_notes::LossNotes;
use crate::wal::{Decider, DurableGroups, Lookup, WalStorage};

/// Applies every durable group to the state in log order, after the sync and before the writes are acknowledged.
pub(crate) struct StateApplier {
    pub(crate) tree: TreeName,
    pub(crate) applied: Arc<AppliedState>,
    pub(crate) streams: Arc<Streams>,
    pub(crate) consumers: Arc<Consumers>,
    pub(in crate::tree) merging: Arc<MergeContext>,
    /// Empty between rounds, which reuse its memory.
    pub(in crate::tree) overlay: Mutex<Overlay>,
    pub(crate) mixed_types: Counter,
    pub(crate) observer_time: Histogram,
    pub(crate) clock: Arc<HybridClock>,
    pub(crate) storage: Arc<dyn WalStorage>,
    pub(crate) known: Arc<KnownOrigins>,
    pub(crate) own: (OriginTag, Incarnation),
    pub(crate) conflicts: Counter,
    pub(crate) passed_over: Counter,
    pub(crate) losses: LossNotes,
    /// The log position below which superseded positions have been dropped.
    pub(crate) forgotten: AtomicU64,
}

impl DurableGroups for StateApplier {
    fn apply(&self, group: &Arc<Group>) {
        // Cache the group first, because feeds may read it as soon as it is applied to the state.
        self.applied.log.remember(group);
        let applied = self.apply_locked(&mut self.applied.write(), group);
        self.announce(group, applied);
    }

    fn show(&self, read: &mut dyn FnMut(Lookup<'_>)) {
        self.applied.run_before_round();
        let (state, now) = (self.applied.read(), self.clock.shown_millis());
        read(&|key| state.found(key, now));
    }

    fn show_with_decider(&self, read: &mut dyn FnMut(Lookup<'_>, &mut dyn Decider)) {
        self.applied.run_before_round();
        let (state, now, mut overlay) = (self.applied.read(), self.clock.shown_millis(), self.overlay.lock());
        let features = self.applied.features();
        read(
            &|key| state.found(key, now),
            &mut RoundDecider::new(&state, &mut overlay, &self.merging, features),
        );
        drop(state);
        overlay.clear();
    }

    fn is_summary(&self, key: &[u8]) -> bool {
        path_of_state(key).is_some()
    }

    fn is_followed(&self) -> bool {
        self.applied.moved.is_awaited()
            || !self.applied.observers.is_empty()
            || self.merging.watchers.is_used()
    }
}

impl StateApplier {
    /// Applies a group to the locked state. Returns the outcome, the size of the streams and that of a snapshot.
    pub(super) fn apply_locked(&self, state: &mut State, group: &Group) -> (GroupOutcome, u64, u64) {
        self.streams.find_overwrites(state, group, &self.losses);
        self.streams.find_early_expiries(state, group, &self.losses);
        find_second_outcomes(state, group, &self.losses);
        find_rival_writes(state, group, &self.losses);
        let known = self.known.get();
        let outcome = state.apply(group, |origin| known.incarnation_of(origin).unwrap_or(self.own.1));
        if let Some(key) = self.merging.unmerged_deadline.lock().take() {
            self.losses.note_key(loss_causes::UNMERGED_DEADLINE.id, &key);
        }
        (outcome, state.stream_bytes(), uncompressed_bytes(state))
    }

    /// Tells observers, streams, consumers and feeds of a group that was applied. The state must not be locked.
    pub(super) fn announce(
        &self,
        group: &Arc<Group>,
        (outcome, kept, snapshot_bytes): (GroupOutcome, u64, u64),
    ) {
        self.merging.disk.note_commit(group.stored_bytes(), snapshot_bytes);
        if outcome.lost {
            self.forget_trimmed();
        }
        if !self.applied.observers.is_empty() {
            let started = Instant::now();
            let part = group.first_lsn()..group.next_lsn();
            let lost = self.applied.read().superseded_records().within(part);
            self.applied.observers.show((&self.tree, self.own.0), (&self.applied, &self.clock), group, &lost);
            self.observer_time.observe(started.elapsed().as_secs_f64());
        }
        let key_streams = self.streams.show(group, kept);
        self.consumers.show(group, &key_streams);
        self.merging.watchers.show(group);
        self.mixed_types.inc_by(outcome.mixed);
        self.passed_over.inc_by(outcome.unheld);
        if outcome.conflicts > 0 {
            self.conflicts.inc_by(outcome.conflicts);
        }
        self.applied.moved.modify(|moved| *moved = (group.next_lsn(), moved.1 + 1));
    }

    /// Forgets superseded positions that were trimmed. Called when a new one is added: the set grows nowhere else.
    fn forget_trimmed(&self) {
        let first = self.storage.bounds().first.get();
        if self.forgotten.swap(first, Ordering::Relaxed) < first {
            self.applied.write().forget_superseded(Lsn::new(first));
        }
    }
}
