//! [`Replay`]: applies the groups of a log to a state. One thread reads ahead while another applies.
//!
//! The reading thread never waits for the other. If it gets too far ahead, it applies a portion itself. A replay
//! therefore completes even without a second thread, and a short replay does not start one.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use tokio_util::sync::CancellationToken;

use super::replay_checks::ReplayChecks;
use super::replay_monitor::ReplayProgress;
use super::replay_saver::ReplaySaver;
use crate::causal::VersionVector;
use crate::clock::HybridClock;
use crate::dead_letters::{Fate, Letter};
use crate::id::{Lsn, OriginTag};
use crate::record::Group;
use crate::tasks::{Tasks, Threads};
use crate::tree::snapshot::group_tag;
use crate::tree::store::State;
use crate::tree::values::ValueMover;
use crate::wal::LogIdentity;

/// The maximum size of one portion of groups passed to the applying thread.
const PORTION_BYTES: u64 = if cfg!(test) { 1_000 } else { 1024 * 1024 };
/// The maximum number of queued portions.
const WAITING: usize = 8;

/// What a replay does with the groups that it receives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplayPhase {
    /// The state comes from a resume point, and nothing is applied until the group that ends `at` has matched its `tag`.
    Verifying {
        at: Lsn,
        tag: u64,
    },
    Applying,
    /// The remaining groups are ignored, because the process is stopping.
    Interrupted,
}

/// The state that groups are applied to.
pub(super) struct Replayed {
    pub(super) state: State,
    pub(super) checks: ReplayChecks,
    pub(super) observed: VersionVector,
    pub(super) own: OriginTag,
    pub(super) known: LogIdentity,
    pub(super) clock: Arc<HybridClock>,
    pub(super) values: Arc<ValueMover>,
    pub(super) phase: ReplayPhase,
    pub(super) progress: ReplayProgress,
    pub(super) saver: ReplaySaver,
    pub(super) interrupt: CancellationToken,
    /// The dead letters that were replayed after the snapshot and are not applied again yet, in the order of [`replayed_at`].
    pub(super) letters: VecDeque<Letter>,
}

/// Returns where the log ended when a dead letter was replayed.
pub(super) fn replayed_at(letter: &Letter) -> Lsn {
    if let Fate::Replayed(at) = letter.fate { at } else { Lsn::ZERO }
}

impl Replayed {
    fn apply(&mut self, group: &Group) {
        // A record that lost against a dead letter must lose again, or readers would receive it after the newer value.
        self.apply_letters_until(group.first_lsn());
        self.checks.examine(&self.state, group);
        let known = &self.known;
        self.state.apply(group, |origin| known.incarnation_of(origin).unwrap_or(known.incarnation));
        self.checks.key_streams.follow(&self.state, group);
        for framed in group.blocks() {
            // Advance the clock and the writer's observed versions past the replayed records.
            self.clock.observe(framed.block.last_hlc());
            if framed.block.origin() == self.own {
                self.clock.observe(framed.frame.closed);
            } else {
                self.observed.raise(framed.block.origin(), framed.block.last_hlc());
            }
        }
    }

    pub(super) fn apply_letters_until(&mut self, at: Lsn) {
        while self.letters.front().is_some_and(|letter| replayed_at(letter) <= at) {
            if let Some(letter) = self.letters.pop_front() {
                self.state.apply_letter(&letter);
            }
        }
    }

    /// Applies groups, reports the progress, and saves it when that is due. `is_last` means that the log has been read to
    /// its end, so that the replay is about to finish.
    fn apply_portion(&mut self, mut groups: &[Arc<Group>], is_last: bool) {
        if let ReplayPhase::Verifying { at, tag } = self.phase {
            // The replay starts one group early, to see that this is the log from which the resume point was made.
            let (covered, rest) = groups.split_at(groups.partition_point(|group| group.next_lsn() <= at));
            if covered.iter().any(|group| group.next_lsn() == at && group_tag(group) == tag) {
                (self.phase, groups) = (ReplayPhase::Applying, rest);
            }
        }
        let Some(last) = groups.last() else { return };
        if self.phase != ReplayPhase::Applying || self.saver.abandoned.is_cancelled() {
            return;
        }
        let before = self.state.next_lsn();
        groups.iter().for_each(|group| self.apply(group));
        self.values.make_room(&mut self.state);
        let bytes = groups.iter().map(|group| group.stored_bytes()).sum();
        self.progress.advance(last.next_lsn().since(before), bytes, last.next_lsn());
        let is_stopping = self.interrupt.is_cancelled();
        if (is_stopping || !is_last) && self.saver.is_due(is_stopping) {
            self.save(group_tag(last));
        }
        if is_stopping {
            self.phase = ReplayPhase::Interrupted;
        }
    }
}

type Portion = Vec<Arc<Group>>;

#[derive(Default)]
struct QueuedGroups {
    portions: VecDeque<Portion>,
    complete: bool,
}

struct ReplayQueue {
    waiting: Mutex<QueuedGroups>,
    came: Condvar,
    /// `None` while a portion is being applied, and permanently if that panicked.
    replayed: Mutex<Option<Replayed>>,
}

impl ReplayQueue {
    /// Applies the next portion. Returns `false` if there was none.
    fn apply_one(&self) -> bool {
        // Hold the lock while taking and applying, so that portions are applied in order.
        let mut place = self.replayed.lock();
        let (portion, is_last) = {
            let mut waiting = self.waiting.lock();
            (waiting.portions.pop_front(), waiting.complete)
        };
        let Some(portion) = portion else { return false };
        if let Some(mut replayed) = place.take() {
            replayed.apply_portion(&portion, is_last);
            *place = Some(replayed);
        }
        true
    }

    /// Applies portions as they come, until there are no more.
    fn follow(&self) {
        loop {
            {
                let mut waiting = self.waiting.lock();
                while waiting.portions.is_empty() && !waiting.complete {
                    self.came.wait(&mut waiting);
                }
                if waiting.portions.is_empty() {
                    return;
                }
            }
            self.apply_one();
        }
    }
}

/// A replay in progress.
pub(super) struct Replay {
    shared: Arc<ReplayQueue>,
    tasks: Tasks,
    portion: Portion,
    bytes: u64,
    portion_bytes: u64,
    helped: bool,
}

impl Replay {
    pub(super) fn new(replayed: Replayed, tasks: Tasks) -> Self {
        let portion_bytes = PORTION_BYTES.min(2 * replayed.saver.limits.read_bytes as u64);
        let shared = ReplayQueue {
            waiting: Mutex::default(),
            came: Condvar::new(),
            replayed: Mutex::new(Some(replayed)),
        };
        Self { shared: Arc::new(shared), tasks, portion: Vec::new(), bytes: 0, portion_bytes, helped: false }
    }

    /// Adds the next group.
    pub(super) fn push(&mut self, group: &Arc<Group>) {
        self.bytes += group.stored_bytes();
        self.portion.push(group.clone());
        if self.bytes >= self.portion_bytes {
            self.hand_over();
        }
    }

    fn hand_over(&mut self) {
        let portion = std::mem::take(&mut self.portion);
        self.bytes = 0;
        let ahead = {
            let mut waiting = self.shared.waiting.lock();
            waiting.portions.push_back(portion);
            waiting.portions.len() > WAITING
        };
        self.shared.came.notify_one();
        if self.tasks.threads() == Threads::Inline {
            self.shared.apply_one();
            return;
        }
        if !self.helped {
            self.helped = true;
            let shared = self.shared.clone();
            // There is no need to wait for the helper, because this thread applies any groups that it leaves.
            drop(self.tasks.begin_blocking(move || shared.follow()));
        }
        if ahead {
            self.shared.apply_one();
        }
    }

    /// Applies the remaining groups. Returns `None` if applying panicked.
    pub(super) fn finish(mut self) -> Option<Replayed> {
        {
            let mut waiting = self.shared.waiting.lock();
            waiting.portions.push_back(std::mem::take(&mut self.portion));
            waiting.complete = true;
        }
        self.shared.came.notify_all();
        while self.shared.apply_one() {}
        self.shared.replayed.lock().take()
    }
}

impl Drop for Replay {
    fn drop(&mut self) {
        // Stop the applying thread, even after a failed read.
        self.shared.waiting.lock().complete = true;
        self.shared.came.notify_all();
    }
}
