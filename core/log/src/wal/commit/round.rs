//! Rounds, in which conditional writes are decided together at the end of the log.
//!
//! A conditional write waits until every earlier group is applied. Other writes are then held back briefly while it is
//! decided, based on the applied keys and on the records that already have positions. Its own records follow
//! immediately in the same group, so no write can come between a decision and its records. Unapplied values are not
//! retained, so a failure leaves nothing to undo.
//!
//! A round issues the HLCs of its writes while it decides them, so the log makes no promises until it has ended.

use std::cell::Cell;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use foldhash::fast::RandomState;

use super::job::{Decider, JobProgress};
use super::queue::{Outcome, Queued, Write};
use super::state::WriterState;
use super::unapplied::Unapplied;
use super::writer::{DurableGroups, WriterShared};
use crate::clock::HybridClock;
use crate::error::{Error, ErrorKind};
use crate::heap::count_shared_bytes;
use crate::id::{Hlc, Version};
use crate::limits::MAX_GROUP_FRAMES;
use crate::record::merged::is_merged_key;
use crate::record::{Group, Kind, Mutation, RecordBuffer, RecordView};
use crate::wal::provider::completion::Completion;

/// The state of a key as the next write sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The value of the key.
    pub value: Bytes,
    /// The version of the write that set the value, or `None` if that write has not been acknowledged yet.
    pub version: Option<Version>,
}

/// A function that returns the state of a key, or `None` if the key does not exist.
pub type Lookup<'a> = &'a dyn Fn(&[u8]) -> Option<Found>;

/// A function that looks up keys and returns at least one mutation, or an error that rejects the write. It may be
/// called several times, and must have no side effects.
pub type Decide = dyn Fn(Lookup<'_>) -> Result<Vec<Mutation>, Error> + Send + Sync;

/// A write whose mutations depend on the stored data.
#[derive(Clone)]
pub struct Conditional {
    /// The keys that the decision reads.
    pub keys: Arc<[Bytes]>,
    /// The maximum total size of the resulting records in bytes.
    pub bytes: usize,
    /// The memory in bytes that the write occupies while it waits.
    pub held: usize,
    /// The maximum number of resulting records.
    pub records: usize,
    /// The function that decides the mutations.
    pub decide: Arc<Decide>,
}

impl Conditional {
    /// Combines several writes into one atomic write. They must write distinct keys.
    pub fn all(parts: Vec<Self>) -> Self {
        let sum = |of: fn(&Self) -> usize| parts.iter().map(of).sum();
        Self {
            keys: parts.iter().flat_map(|part| part.keys.iter().cloned()).collect(),
            bytes: sum(|part| part.bytes),
            held: sum(|part| part.held),
            records: sum(|part| part.records),
            decide: Arc::new(move |look| {
                let mut mutations = Vec::new();
                for part in &parts {
                    mutations.extend((part.decide)(look)?);
                }
                Ok(mutations)
            }),
        }
    }
}

/// Writes that are being decided, and the records before them that are not applied.
pub(super) struct Round {
    writes: Vec<Queued>,
    unapplied: Unapplied,
    /// The pending records that jobs may read, or `None` if the round has no jobs.
    pending: Option<RecordBuffer>,
    output: Output,
}

/// The records of a round, and the room that is left for more.
#[derive(Default)]
struct Output {
    /// The HLC and the mutations of each decision that writes.
    placed: Vec<(Hlc, Vec<Mutation>)>,
    /// The records that precede the mutations of each of these decisions.
    leading: Vec<LeadingRecords>,
    encoded: RecordBuffer,
    free_bytes: usize,
    free_records: usize,
    /// Whether the group has no records yet, in which case a write of any size fits.
    is_empty: bool,
}

/// The first records of a decision.
struct LeadingRecords {
    /// How many of the round's encoded records belong to the decision.
    encoded: usize,
    /// Writes that the caller still holds, so that they need no copy.
    shared: Option<Arc<[Mutation]>>,
}

/// The result of deciding one write.
enum Verdict {
    Written(Hlc),
    /// A job wrote nothing. The flag is set if it has read records that are not applied.
    Answered(bool),
    /// A conditional write was rejected, with the same flag.
    Refused(Error, bool),
    NoClock(Error),
}

/// A round whose writes are decided.
pub(super) struct DecidedRound {
    verdicts: Vec<(Queued, Verdict)>,
    /// The writes that have to wait for the next round.
    left: Vec<Queued>,
    output: Output,
    refuses_some: bool,
}

/// A round as its jobs see it: a source of HLCs, and a place for records.
pub struct OpenRound<'a> {
    clock: &'a HybridClock,
    wall: u64,
    now: u64,
    applied: Lookup<'a>,
    unapplied: &'a mut Unapplied,
    output: &'a mut Output,
    /// Whether the current write has read a record that is not applied.
    rests: Cell<bool>,
    refuses_some: bool,
}

impl OpenRound<'_> {
    /// Issues the HLC of the next decision.
    pub fn tick(&self) -> Result<Hlc, Error> {
        self.clock.tick_at(self.wall)
    }

    /// Returns the time by which readers judged expiry when the round began.
    pub fn shown_millis(&self) -> u64 {
        self.now
    }

    /// Looks up one of the keys that the write has declared.
    pub fn look(&self, key: &[u8]) -> Option<Found> {
        match self.unapplied.look(key, self.now) {
            Some(found) => {
                self.note_unapplied_read();
                found
            }
            None => (self.applied)(key),
        }
    }

    /// Makes the result of the current write wait until the round's group is durable.
    pub fn note_unapplied_read(&self) {
        self.rests.set(true);
    }

    /// Notes that a decision was rejected, so that its caller can retry before the other writers continue.
    pub fn note_refusal(&mut self) {
        self.refuses_some = true;
    }

    /// Returns whether the group has room for a decision of this size.
    pub fn fits(&self, bytes: usize, records: usize) -> bool {
        self.output.is_empty || (bytes <= self.output.free_bytes && records <= self.output.free_records)
    }

    /// Adds the records of a decision, followed by `shared` and `mutations`. They become one atomic batch.
    pub fn write(
        &mut self,
        hlc: Hlc,
        records: &mut dyn Iterator<Item = RecordView<'_>>,
        shared: Option<Arc<[Mutation]>>,
        mutations: Vec<Mutation>,
    ) {
        let (mut bytes, mut count) = (0, 0);
        for record in records {
            self.unapplied.add_record(&record);
            self.output.encoded.push(&record);
            (bytes, count) = (bytes + record.record_bytes(), count + 1);
        }
        count_shared_bytes(bytes);
        let encoded = count;
        for mutation in shared.as_deref().unwrap_or_default().iter().chain(&mutations) {
            self.unapplied.add(mutation);
            (bytes, count) = (bytes + mutation.record_bytes(), count + 1);
        }
        let output = &mut *self.output;
        output.free_bytes = output.free_bytes.saturating_sub(bytes);
        output.free_records = output.free_records.saturating_sub(count);
        output.is_empty &= bytes == 0;
        output.leading.push(LeadingRecords { encoded, shared });
        output.placed.push((hlc, mutations));
    }

    /// Decides one write. Returns `None` if it has to wait for the next round.
    fn decide(&mut self, write: &mut Write, decider: &mut Option<&mut dyn Decider>) -> Option<Verdict> {
        self.rests.set(false);
        let write = match write {
            Write::Conditional(write) => write,
            Write::Job(job) => {
                let before = self.output.placed.len();
                if decider.as_mut()?.decide(&mut *job.work, self) == JobProgress::Deferred {
                    return None;
                }
                let written = self.output.placed[before..].last();
                return Some(
                    written.map_or(Verdict::Answered(self.rests.get()), |(hlc, _)| Verdict::Written(*hlc)),
                );
            }
        };
        if !self.fits(write.bytes, write.records) {
            return None;
        }
        let decided = (write.decide)(&|key| self.look(key));
        let mutations = match decided {
            Ok(mutations) => mutations,
            Err(error) => {
                self.note_refusal();
                return Some(Verdict::Refused(error, self.rests.get()));
            }
        };
        let hlc = match self.tick() {
            Ok(hlc) => hlc,
            Err(error) => return Some(Verdict::NoClock(error)),
        };
        if let Some(decider) = decider {
            mutations.iter().for_each(|mutation| decider.absorb(&RecordView { hlc, ..mutation.view() }));
        }
        self.write(hlc, &mut std::iter::empty(), None, mutations);
        Some(Verdict::Written(hlc))
    }
}

impl Round {
    /// Decides in the order in which they came; each sees the results of those before it.
    pub(super) fn decide(self, groups: &dyn DurableGroups, clock: &HybridClock) -> DecidedRound {
        let Self { mut writes, mut unapplied, pending, mut output } = self;
        let (wall, now) = (clock.wall_millis(), clock.shown_millis());
        let (mut verdicts, mut refuses_some) = (Vec::with_capacity(writes.len()), false);
        let mut decide_all = |applied: Lookup<'_>, mut decider: Option<&mut dyn Decider>| {
            let (unapplied, output, rests) = (&mut unapplied, &mut output, Cell::new(false));
            let mut round =
                OpenRound { clock, wall, now, applied, unapplied, output, rests, refuses_some: false };
            verdicts
                .extend(writes.iter_mut().map_while(|queued| round.decide(&mut queued.write, &mut decider)));
            refuses_some = round.refuses_some;
        };
        match pending {
            None => groups.show(&mut |applied| decide_all(applied, None)),
            Some(pending) => groups.show_with_decider(&mut |applied, decider| {
                pending.iter().for_each(|record| decider.absorb(&record));
                decide_all(applied, Some(decider));
            }),
        }
        let left = writes.split_off(verdicts.len());
        DecidedRound { verdicts: writes.into_iter().zip(verdicts).collect(), left, output, refuses_some }
    }
}

impl WriterState {
    /// Starts a round with as many writes as fit in the pending group. No other write gets a position until it ends.
    pub(super) fn begin_round(&mut self, shared: &WriterShared) -> Round {
        let limits = &shared.limits;
        let (mut bytes, mut records, mut count) = (0, 0, 0);
        for (more_bytes, more_records) in self.queue.iter().map(Write::size) {
            (bytes, records) = (bytes + more_bytes, records + more_records);
            let is_alone = self.pending.is_empty() && count == 0;
            if !is_alone && !self.fits(bytes, records, limits.pending_records, limits) {
                break;
            }
            count += 1;
        }
        let writes = self.queue.take(count);
        let keys = writes.iter().flat_map(|queued| queued.write.keys().iter().cloned());
        let unapplied = Unapplied::of(&self.pending, keys.collect());
        let output = Output {
            free_bytes: limits.pending_bytes.saturating_sub(self.pending.bytes()),
            free_records: (limits.pending_records.saturating_sub(self.pending.local_records()))
                .min(MAX_GROUP_FRAMES.saturating_sub(self.pending.frames())),
            is_empty: self.pending.is_empty(),
            ..Output::default()
        };
        (self.in_round, self.round_floor, self.round_is_stale) = (true, shared.clock.last(), false);
        Round { pending: self.pending_for_jobs(&writes, &unapplied), writes, unapplied, output }
    }

    /// Copies the pending local records that the jobs among `writes` may read. Returns `None` if there are no jobs.
    fn pending_for_jobs(&self, writes: &[Queued], unapplied: &Unapplied) -> Option<RecordBuffer> {
        let jobs = writes.iter().filter_map(|queued| match &queued.write {
            Write::Job(job) => Some(job.reads_any_key),
            Write::Conditional(_) => None,
        });
        let reads_any_key = jobs.max()?;
        let mut copied = RecordBuffer::default();
        for record in self.pending.local() {
            let is_watched = || record.kind == Kind::DeleteRange || unapplied.watches(record.key);
            if reads_any_key || is_merged_key(record.key) || is_watched() {
                copied.push(&record);
            }
        }
        Some(copied)
    }

    /// Gives the records of a round their places, and sends the group off before anything else can join it.
    pub(super) fn place_round(
        &mut self,
        shared: &Arc<WriterShared>,
        round: DecidedRound,
    ) -> Option<(Arc<Group>, Completion)> {
        self.in_round = false;
        let DecidedRound { verdicts, left, output, refuses_some } = round;
        let (ticket, count) = (self.pending.ticket.clone(), verdicts.len());
        let refusal = self.round_refusal();
        if refusal.is_none() {
            self.push_output(output, &*shared.groups);
        }
        // After a round that has made progress, other writes get their turn. Otherwise a backlog would starve them.
        self.is_held = count == 0;
        self.queue.put_back(left);
        for (write, verdict) in verdicts {
            let group = |rests: bool| (rests && !self.pending.is_empty()).then(|| ticket.clone());
            let outcome = match (&refusal, verdict) {
                (Some(refusal), _) => Outcome::Failed(refusal.clone()),
                (None, Verdict::Answered(rests)) => Outcome::Answered(group(rests)),
                (None, Verdict::Refused(error, rests)) => Outcome::Refused(error, group(rests)),
                (None, Verdict::NoClock(error)) => Outcome::NoClock(error),
                (None, Verdict::Written(hlc)) => {
                    self.pending.add_writer();
                    Outcome::Placed(hlc, ticket.clone(), refuses_some)
                }
            };
            if let Some(waiter) = write.settle(outcome) {
                ticket.wake_also(waiter);
            }
        }
        // The next round waits already, but this one may have nothing to write.
        if self.pending.is_empty() || !self.can_seal(shared) {
            // No sync follows, during which the writers that were held back could get their positions.
            let held_back = shared.waiting_writers.load(Ordering::Relaxed);
            self.company = count + self.queue.len() + usize::try_from(held_back).unwrap_or(0);
            self.closure.end_turn();
            return None;
        }
        Some(self.send_off(shared, false))
    }

    /// Returns the error for all writes of the round if its records must not be placed.
    fn round_refusal(&self) -> Option<Error> {
        let stale = || {
            let message =
                "a reseed is advancing this site's log: the write did not happen; retry in a moment";
            Error::new(ErrorKind::Unavailable, message)
        };
        let failure = self.failure.as_ref().map(|failure| failure.cause.undone.clone());
        failure
            .or_else(|| self.stopping.then(Error::shutting_down))
            .or_else(|| self.round_is_stale.then(stale))
    }

    fn push_output(&mut self, output: Output, groups: &dyn DurableGroups) {
        let Output { mut placed, leading, encoded, .. } = output;
        leave_out_passing(&mut placed, groups);
        let mut encoded = encoded.iter();
        for ((hlc, mutations), leading) in placed.iter().zip(leading) {
            let shared = leading.shared.as_deref().unwrap_or_default();
            let in_batch = leading.encoded + shared.len() + mutations.len() > 1;
            encoded.by_ref().take(leading.encoded).for_each(|record| self.push(&record, *hlc, in_batch));
            shared.iter().chain(mutations).for_each(|mutation| self.push(&mutation.view(), *hlc, in_batch));
        }
    }
}

/// Omits the records of summary keys that a later write of the round overwrites, because no reader would see them.
fn leave_out_passing(placed: &mut [(Hlc, Vec<Mutation>)], groups: &dyn DurableGroups) {
    if placed.len() < 2 {
        return;
    }
    let mut later = HashSet::with_hasher(RandomState::default());
    for (_, mutations) in placed.iter_mut().rev() {
        mutations.retain(|mutation| !groups.is_summary(&mutation.key) || later.insert(mutation.key.clone()));
    }
}
