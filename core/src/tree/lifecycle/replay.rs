//! [`Replay`]: applies the groups of a log to a state. One thread reads ahead while another applies.
//!
//! The reading thread never waits for the other. If it gets too far ahead, it applies a portion itself. A replay
//! therefore completes even without a second thread, and a short replay does not start one.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use tokio::time::Instant;

use super::snapshot::PROGRESS_EVERY;
use crate::causal::VersionVector;
use crate::clock::HybridClock;
use crate::dead_letters::{Fate, Letter};
use crate::id::{Lsn, OriginTag};
use crate::record::Group;
use crate::tasks::{Tasks, Threads};
use crate::tree::store::State;
use crate::wal::LogIdentity;

/// The size of one portion of groups passed to the applying thread.
const PORTION_BYTES: u64 = if cfg!(test) { 1_000 } else { 1024 * 1024 };
/// The maximum number of queued portions.
const WAITING: usize = 8;

/// The state that groups are applied to.
pub(super) struct Replayed {
    pub(super) state: State,
    pub(super) observed: VersionVector,
    pub(super) own: OriginTag,
    pub(super) known: LogIdentity,
    pub(super) clock: Arc<HybridClock>,
    /// The location of the log and the start of the replay, for progress messages.
    pub(super) location: String,
    pub(super) from: Lsn,
    pub(super) told: Instant,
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
        while self.letters.front().is_some_and(|letter| replayed_at(letter) <= group.first_lsn()) {
            if let Some(letter) = self.letters.pop_front() {
                self.state.apply_letter(&letter);
            }
        }
        let known = &self.known;
        self.state.apply(group, |origin| known.incarnation_of(origin).unwrap_or(known.incarnation));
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

    fn tell(&mut self, at: Lsn) {
        if self.told.elapsed() >= PROGRESS_EVERY {
            self.told = Instant::now();
            tracing::info!(log = self.location, from = %self.from, at = %at, "replaying a log");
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
        let Some(portion) = self.waiting.lock().portions.pop_front() else { return false };
        if let Some(mut replayed) = place.take() {
            portion.iter().for_each(|group| replayed.apply(group));
            replayed.tell(portion.last().map_or(Lsn::ZERO, |last| last.next_lsn()));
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
    helped: bool,
}

impl Replay {
    pub(super) fn new(replayed: Replayed, tasks: Tasks) -> Self {
        let shared = ReplayQueue {
            waiting: Mutex::default(),
            came: Condvar::new(),
            replayed: Mutex::new(Some(replayed)),
        };
        Self { shared: Arc::new(shared), tasks, portion: Vec::new(), bytes: 0, helped: false }
    }

    /// Adds the next group.
    pub(super) fn push(&mut self, group: &Arc<Group>) {
        self.bytes += group.stored_bytes();
        self.portion.push(group.clone());
        if self.bytes >= PORTION_BYTES {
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
        self.hand_over();
        self.shared.waiting.lock().complete = true;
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
