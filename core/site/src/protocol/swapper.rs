//! The task that makes all of an owner's swaps: renewals of the lease, and changes of the descriptor.

use std::pin::pin;
use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

use super::config::{millis, swap_gap};
use super::descriptor::{CheckpointRef, Descriptor, JournalRange, Moved, Reservation};
use super::evidence::{Evidence, Mark};
use super::fitness::FitnessFields;
use super::lease::expired;
use super::place::{DescriptorVersion, Place, SwapOutcome};
use super::relocation::{Hold, install};
use super::retry::Retry;
use super::term::{Current, Resignation, Term};

/// A change of the descriptor whose caller waits until it is stored.
pub(super) enum Change {
    /// Records the ends of the old journals, and opens the owner's own.
    Seal(Vec<JournalRange>),
    /// Replaces the checkpoint and all slots below `first_slot`.
    Checkpoint { checkpoint: CheckpointRef, first_slot: u64 },
    /// Stores the clock reading that an operator has confirmed.
    Accept(u64),
    /// Removes the owner, and optionally names its successor.
    Release(Option<String>),
    /// Marks the cluster as exported.
    Export,
    /// Fences this store and continues in `target`.
    Move { target: Place, checkpoint: CheckpointRef, hold: Hold },
}

impl Change {
    /// Returns `true` if writes are unavailable until the change is stored. Such changes are rare, so they need not keep
    /// the usual distance from the previous swap.
    fn is_urgent(&self) -> bool {
        !matches!(self, Self::Checkpoint { .. } | Self::Accept(_))
    }

    fn ends_ownership(&self) -> bool {
        matches!(self, Self::Release(_) | Self::Export)
    }
}

/// A change, and the channel that receives the descriptor which it replaced.
pub(super) struct ChangeRequest {
    pub(super) change: Change,
    pub(super) done: oneshot::Sender<Result<Arc<Current>, Error>>,
}

/// The fields that only inform other nodes. No caller waits for them to be stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Announcement {
    pub(super) trees: Vec<String>,
    pub(super) settings: u64,
    pub(super) fitness: FitnessFields,
}

impl Announcement {
    pub(super) fn of(descriptor: &Descriptor, evidence: &Evidence) -> Self {
        Self {
            trees: descriptor.trees.clone(),
            settings: descriptor.settings,
            fitness: evidence.fitness.clone(),
        }
    }
}

struct Swapper {
    term: Arc<Term>,
    place: Place,
    stored: DescriptorVersion,
    requests: mpsc::Receiver<ChangeRequest>,
    last_swap: Instant,
}

/// Renews the lease and stores changes until the ownership ends.
///
/// An owner that cannot reach the store does not learn that it was deposed. It resigns after a while even if it is idle,
/// because it would otherwise keep using the links to peers that its successor needs.
pub(super) async fn run(
    term: Arc<Term>,
    stored: DescriptorVersion,
    requests: mpsc::Receiver<ChangeRequest>,
) -> Resignation {
    let place = term.current().place.clone();
    let limit = term.config.lease() + term.config.deadline();
    let mut swapper = Swapper { term: term.clone(), place, stored, requests, last_swap: Instant::now() };
    loop {
        let request = swapper.next_request().await;
        // This outlives the timeout, because the term must end before a move's hold is dropped.
        let mut serving = pin!(swapper.serve(request));
        let served = timeout(limit, &mut serving).await;
        if let Err(resignation) = served.unwrap_or_else(|_| Err(Resignation::failed(expired(&term)))) {
            term.end(resignation.clone());
            return resignation;
        }
    }
}

impl Swapper {
    /// Waits until the next swap is due, and returns the change that it should include.
    async fn next_request(&mut self) -> Option<ChangeRequest> {
        let latency = self.place.latency();
        let earliest = self.last_swap + swap_gap(latency);
        let renewal = self.last_swap + self.term.config.renewal_interval(latency);
        loop {
            let due = if self.is_outdated() { earliest } else { renewal };
            tokio::select! {
                biased;
                Some(request) = self.requests.recv() => {
                    if !request.change.is_urgent() && earliest > Instant::now() {
                        sleep_until(earliest).await;
                    }
                    return Some(request);
                }
                () = sleep_until(due) => return None,
                () = self.term.wake_swapper.notified() => {}
            }
        }
    }

    /// Returns `true` if the clock is waiting for a ceiling, or the announcement has changed.
    fn is_outdated(&self) -> bool {
        let descriptor = &self.stored.descriptor;
        let requested = self.term.ceiling.lock().requested();
        requested > descriptor.ceiling
            || *self.term.announcement.lock() != Announcement::of(descriptor, &self.stored.evidence)
    }

    async fn serve(&mut self, request: Option<ChangeRequest>) -> Result<(), Resignation> {
        let (mut next, mut evidence) = self.renewal();
        let Some(ChangeRequest { change, done }) = request else {
            return self.store(next, evidence, None).await;
        };
        if let Err(error) = self.apply(&change, &mut next, &mut evidence) {
            let _caller_gone = done.send(Err(error));
            return Ok(());
        }
        let replaced = self.term.current();
        let target = if let Change::Move { target, .. } = &change { Some(target) } else { None };
        if let Err(resignation) = self.store(next, evidence, target).await {
            // The term must end before a move's hold is dropped.
            self.term.end(resignation.clone());
            return Err(resignation);
        }
        match &change {
            Change::Checkpoint { first_slot, .. } => self.term.queue.lock().checkpointed(*first_slot),
            Change::Move { hold, .. } => self.term.queue.lock().checkpointed(hold.next_slot()),
            _ => {}
        }
        let _caller_gone = done.send(Ok(replaced));
        if change.ends_ownership() {
            self.term.end(Resignation::released());
            return Err(Resignation::released());
        }
        Ok(())
    }

    /// Returns the descriptor for a swap that only renews the lease.
    fn renewal(&self) -> (Descriptor, Evidence) {
        let config = &self.term.config;
        let Announcement { trees, settings, fitness } = self.term.announcement.lock().clone();
        let mut next = Descriptor { trees, settings, ..self.stored.descriptor.successor(&config.random) };
        let advance = |(time, set_at): (u64, u64)| {
            time.saturating_add(config.wall.steady_millis().saturating_sub(set_at))
        };
        let time = self.term.time.lock().map_or(0, advance);
        let mut evidence = Evidence { fitness, time, ..self.stored.evidence.clone() };
        // A claim has no clock yet. Raising its ceiling would push the clock ahead with every failed takeover. It has no
        // journal either, so it keeps the end that the former owner recorded.
        if next.names_journal(next.epoch) {
            next.ceiling = self.raised_ceiling();
            evidence.confirmed = self.term.queue.lock().confirmed_end();
        }
        (next, evidence)
    }

    fn raised_ceiling(&self) -> u64 {
        let config = &self.term.config;
        let headroom = millis(2 * config.renewal_interval(self.place.latency()));
        let (wall, steady) = (config.wall.now_millis(), config.wall.steady_millis());
        self.term.ceiling.lock().next(wall, steady, headroom).max(self.stored.descriptor.ceiling)
    }

    fn apply(&self, change: &Change, next: &mut Descriptor, evidence: &mut Evidence) -> Result<(), Error> {
        let config = &self.term.config;
        match change {
            Change::Seal(sealed) => {
                // The first owner records an empty journal of epoch 0, which shows that the history is complete.
                let end =
                    |last: &JournalRange| Mark { epoch: last.epoch, end: last.end.unwrap_or(last.first) };
                evidence.end_journal(sealed.last().map(end).unwrap_or_default());
                evidence.confirmed = 0;
                next.journals =
                    sealed.iter().filter(|range| range.end != Some(range.first)).copied().collect();
                next.journals.push(JournalRange { epoch: next.epoch, first: 0, end: None });
                next.ceiling = self.raised_ceiling();
            }
            Change::Checkpoint { checkpoint, first_slot } => {
                self.check_first_slot(*first_slot)?;
                next.checkpoint = Some(checkpoint.clone());
                next.journals = vec![JournalRange { epoch: next.epoch, first: *first_slot, end: None }];
            }
            Change::Accept(accepted) => next.accepted = *accepted,
            Change::Release(successor) => {
                next.owner = None;
                next.reserved =
                    successor.clone().map(|node| Reservation { node, lease_ms: config.node.lease_ms });
                let wall = config.wall.now_millis();
                next.ceiling = self.term.ceiling.lock().last(self.stored.descriptor.ceiling, wall);
            }
            Change::Export => (next.owner, next.moved) = (None, Some(Moved::Exported)),
            Change::Move { target, checkpoint, hold } => {
                evidence.end_journal(Mark { epoch: next.epoch, end: hold.next_slot() });
                let epoch = next.epoch.saturating_add(1);
                let descriptor = Box::new(Descriptor {
                    place: target.location(),
                    epoch,
                    checkpoint: Some(checkpoint.clone()),
                    journals: vec![JournalRange { epoch, first: hold.next_slot(), end: None }],
                    ..next.successor(&config.random)
                });
                next.moved = Some(Moved::Store { store: target.store_ref(), descriptor });
            }
        }
        Ok(())
    }

    /// Checks that a checkpoint is not older than the current one, and contains no unconfirmed slots.
    fn check_first_slot(&self, first_slot: u64) -> Result<(), Error> {
        let first = self.stored.descriptor.journals.last().map_or(0, |range| range.first);
        let confirmed = self.term.queue.lock().confirmed_end();
        if (first..=confirmed).contains(&first_slot) {
            return Ok(());
        }
        let message = format!(
            "a checkpoint ends at slot {first_slot}, but it must end between {first} and {confirmed}"
        );
        Err(Error::new(ErrorKind::Invalid, message))
    }

    /// Swaps the descriptor for `next`. If that is the fence of a move, also installs the descriptor in `target`.
    async fn store(
        &mut self,
        next: Descriptor,
        evidence: Evidence,
        target: Option<&Place>,
    ) -> Result<(), Resignation> {
        let term = self.term.clone();
        // A standby may start counting as soon as the first copy of the request arrives.
        let sent_at = term.config.wall.steady_millis();
        self.last_swap = Instant::now();
        let outcome =
            self.place.swap(Some(&self.stored), &next, &evidence, swap_retry(&term, &self.place)).await;
        match outcome.map_err(Resignation::failed)? {
            SwapOutcome::Written(tag) => self.stored = DescriptorVersion { descriptor: next, evidence, tag },
            SwapOutcome::Lost(found) => return Err(Resignation::deposed(&self.stored.descriptor, &found)),
        }
        if let (Some(target), Some(Moved::Store { descriptor, .. })) = (target, &self.stored.descriptor.moved)
        {
            let installed =
                install(target, descriptor, &self.stored.evidence, swap_retry(&term, target)).await;
            let installed = installed.map_err(Resignation::failed)?;
            if !installed.descriptor.is_same_version(descriptor) {
                return Err(Resignation::deposed(descriptor, &installed.descriptor));
            }
            (self.place, self.stored) = (target.clone(), installed);
        }
        term.publish(self.place.clone(), &self.stored, sent_at);
        Ok(())
    }
}

fn swap_retry<'a>(term: &'a Term, place: &Place) -> Retry<'a> {
    let retry = Retry::forever(place.latency(), &term.swap_health);
    Retry { patience: retry.patience.min(term.config.renewal_interval(place.latency())), ..retry }
}
