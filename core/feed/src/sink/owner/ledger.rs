//! [`ProgressLedger`]: translates positions in the owner's log into watermarks. Does no I/O.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::progress::{LeftOut, MAX_LEFT_OUT, MAX_UNSETTLED, SinkProgress, Span};
use crate::causal::VersionVector;
use crate::contract::LogProgress;
use crate::id::{Hlc, Incarnation, Lsn, SeedNumber};

/// Writes that were passed to the sink and are not durable yet.
pub(super) struct Step {
    /// The end of their group in the log.
    pub(super) end: Lsn,
    pub(super) span: Span,
    pub(super) incarnation: Incarnation,
    pub(super) hlc: Hlc,
}

/// A write to a merged value that was delivered with a value that includes writes which too few sites have.
///
/// For example, the owner delivers an increment that two sites have, and the counter already includes a later increment
/// that only the owner has. If the owner is lost now, no later change corrects the destination.
pub(super) struct ProvisionalValue {
    pub(super) span: Span,
    /// The writes that the value includes.
    pub(super) writes: VersionVector,
    /// The end of the log when the value was read. A sink that reaches it has passed all of those writes.
    pub(super) until: Lsn,
}

/// The progress at the durable position, and everything needed to compute it for later positions.
pub(super) struct ProgressLedger {
    durable: Lsn,
    progress: SinkProgress,
    /// Bounded by the pump's window.
    steps: VecDeque<Step>,
    /// The positions of the transactions that are being committed.
    commits: VecDeque<Lsn>,
    /// The end of the log when the run started, or when snapshot rows became due. A sink that reaches it with all its
    /// rows has passed everything that the site had then, including the writes that are not in the log.
    /// [`end_rows`](Self::end_rows) moves the position past the writes that arrived during the snapshot.
    ahead: Option<LogProgress>,
    owes_rows: bool,
    /// The last seed that `ahead` includes.
    seed: SeedNumber,
    /// Range deletes that are incomplete at the destination until the sink reaches a later position, each with the keys
    /// that it left out unless there are too many.
    postponed: BTreeMap<Span, (Lsn, Option<LeftOut>)>,
    /// The last such write for each joined key.
    provisional: BTreeMap<Bytes, ProvisionalValue>,
    /// The `writes` and the greatest `until` of provisional values that were too many to list.
    unlisted: Option<(VersionVector, Lsn)>,
    /// The next expiry mark to report, and the position that the sink must reach first.
    pending_mark: Option<(u64, Lsn)>,
}

impl ProgressLedger {
    pub(super) fn new(durable: Lsn, progress: SinkProgress) -> Self {
        Self {
            durable,
            progress,
            steps: VecDeque::new(),
            commits: VecDeque::new(),
            ahead: None,
            owes_rows: true,
            seed: SeedNumber::ZERO,
            postponed: BTreeMap::new(),
            provisional: BTreeMap::new(),
            unlisted: None,
            pending_mark: None,
        }
    }

    pub(super) fn durable(&self) -> Lsn {
        self.durable
    }

    /// Starts a run, which repeats everything that is not durable.
    pub(super) fn begin_run(&mut self, standing: LogProgress, seed: SeedNumber, owes_rows: bool) {
        self.steps.clear();
        self.commits.clear();
        self.look_ahead(standing, seed, owes_rows);
    }

    /// Continues from the progress that the destination has, if that is later than the known one.
    pub(super) fn resume_from(&mut self, stored: &SinkProgress) {
        if stored.author == self.progress.author && stored.commit > self.progress.commit {
            self.progress = SinkProgress { interest: self.progress.interest, ..stored.clone() };
        }
    }

    /// Raises the watermarks at the durable position, which a scan of stream items does without moving it.
    pub(super) fn raise(&mut self, to: &SinkProgress) {
        if to.author == self.progress.author {
            self.progress.join(to);
            self.progress.commit = to.commit.max(self.progress.commit);
            self.progress.is_incomplete &= to.is_incomplete;
        }
    }

    /// Returns whether the sink has not been reset since it made this progress.
    pub(super) fn continues(&self, stored: &SinkProgress) -> bool {
        self.progress.series == stored.series
    }

    /// Returns the progress if it lacks only the watermarks of the log before the durable position.
    pub(super) fn without_watermarks(&self) -> Option<SinkProgress> {
        let is_unknown = self.progress.is_incomplete && self.progress.origins.is_empty() && !self.owes_rows;
        is_unknown.then(|| self.progress.clone())
    }

    /// Replaces the progress at the durable position.
    pub(super) fn replace(&mut self, progress: SinkProgress) {
        self.progress = progress;
    }

    /// Announces snapshot rows, which may contain any write that the site has at `standing`.
    pub(super) fn begin_rows(&mut self, standing: LogProgress, seed: SeedNumber) {
        let watermarks = standing.progress.watermarks.clone();
        self.look_ahead(standing, seed, true);
        self.progress.pass_all(&watermarks);
        self.progress.is_incomplete = true;
    }

    /// Records that all snapshot rows are durable. `end` is the end of the log after the last row was read.
    ///
    /// A row is skipped if its key was written again, and that write can be lost with this site. The progress therefore
    /// stays incomplete until the sink has reached `end`.
    pub(super) fn end_rows(&mut self, end: Lsn) {
        if let Some(ahead) = self.ahead.as_mut().filter(|_| self.owes_rows) {
            ahead.end.lsn = end;
        }
        self.owes_rows = false;
    }

    /// Returns the expiry mark for a successor, given the pump's `mark` and the `end` of the log, read in that order.
    ///
    /// A scan skips an expired value whose key was written again, and that write can be lost with this site. A mark
    /// therefore counts only once the sink has passed the writes that preceded it.
    pub(super) fn settle_expiry_mark(&mut self, mark: u64, end: Lsn) -> u64 {
        if let Some((passed, _)) = self.pending_mark.take_if(|(_, until)| *until <= self.durable) {
            self.progress.expiry_mark = passed;
        }
        // The mark falls if the clock is set back.
        if end <= self.durable || mark <= self.progress.expiry_mark {
            (self.progress.expiry_mark, self.pending_mark) = (mark, None);
        } else {
            let (pending, _) = self.pending_mark.get_or_insert((mark, end));
            *pending = mark.min(*pending);
        }
        self.progress.expiry_mark
    }

    fn look_ahead(&mut self, standing: LogProgress, seed: SeedNumber, owes_rows: bool) {
        self.progress = self.passed_at(self.durable);
        (self.ahead, self.seed, self.owes_rows) = (Some(standing), seed, owes_rows);
    }

    pub(super) fn push(&mut self, step: Step) {
        self.steps.push_back(step);
    }

    /// Keeps a range delete unsettled until the sink has reached `until`, and adds to the keys that it left out. `None`
    /// stands for more keys than can be listed.
    pub(super) fn postpone(&mut self, span: Span, until: Lsn, keys: Option<LeftOut>) {
        let known = self.postponed.remove(&span).map_or(Some(LeftOut::new()), |(_, known)| known);
        let others: usize =
            self.postponed.values().filter_map(|(_, keys)| keys.as_ref()).map(LeftOut::len).sum();
        let keys = known.zip(keys).map(|(known, keys)| &known | &keys);
        self.postponed.insert(span, (until, keys.filter(|keys| others + keys.len() <= MAX_LEFT_OUT)));
    }

    /// Keeps a write to the merged value `key` unsettled, in place of any earlier one. A successor that has not passed
    /// the later write delivers that, and corrects the value too.
    pub(super) fn add_provisional(&mut self, key: &[u8], value: ProvisionalValue) {
        self.provisional.insert(Bytes::copy_from_slice(key), value);
    }

    /// Returns all writes that the provisional values include.
    pub(super) fn provisional_writes(&self) -> VersionVector {
        let mut writes = self.unlisted.as_ref().map(|(writes, _)| writes.clone()).unwrap_or_default();
        self.provisional.values().for_each(|value| writes.join(&value.writes));
        writes
    }

    /// Settles the provisional values that include only `replicated` writes.
    pub(super) fn confirm(&mut self, replicated: &VersionVector) {
        self.provisional.retain(|_, value| !replicated.covers(&value.writes));
        self.unlisted.take_if(|(writes, _)| replicated.covers(writes));
        if self.provisional.len() > MAX_UNSETTLED {
            // They do not fit into the progress anyway, and a long backlog would make this list grow with it.
            let (writes, until) = self.unlisted.get_or_insert((VersionVector::default(), Lsn::ZERO));
            for value in std::mem::take(&mut self.provisional).into_values() {
                writes.join(&value.writes);
                *until = value.until.max(*until);
            }
        }
    }

    /// Notes a transaction that ends at `position`, and returns the value of `commit` for it.
    pub(super) fn begin_commit(&mut self, position: Lsn) -> u64 {
        if self.commits.back() != Some(&position) {
            self.commits.push_back(position);
        }
        position.next().get()
    }

    /// Records that everything before `position` is durable.
    pub(super) fn advance(&mut self, position: Lsn) {
        self.durable = position;
        while let Some(step) = self.steps.pop_front_if(|step| step.end <= position) {
            self.progress.pass(step.span, step.incarnation, step.hlc);
        }
        while let Some(commit) = self.commits.pop_front_if(|commit| *commit <= position) {
            self.progress.commit = commit.next().get();
        }
        self.postponed.retain(|_, (until, _)| *until > position);
        self.provisional.retain(|_, value| value.until > position);
        self.unlisted.take_if(|(_, until)| *until <= position);
    }

    /// Returns the progress at `position`. `seeded` is the last seed that the tree has imported.
    pub(super) fn at(&self, position: Lsn, seeded: SeedNumber) -> SinkProgress {
        let mut progress = self.passed_at(position);
        progress.is_incomplete |= self.owes_rows || seeded > self.seed;
        progress.is_incomplete |= self.unlisted.as_ref().is_some_and(|(_, until)| *until > position);
        for (span, (_, keys)) in self.postponed.iter().filter(|(_, (until, _))| *until > position) {
            progress.unsettle_range(*span, keys.as_ref());
        }
        for (key, value) in self.provisional.iter().filter(|(_, value)| value.until > position) {
            progress.unsettle_value(value.span, key);
        }
        progress
    }

    /// Returns the timestamp of each origin's last write before `position`.
    pub(super) fn newest_at(&self, position: Lsn) -> VersionVector {
        self.passed_at(position).newest()
    }

    /// Returns the watermarks at `position`, whether or not a seed has arrived since.
    pub(super) fn passed_at(&self, position: Lsn) -> SinkProgress {
        let mut progress = self.progress.clone();
        for step in self.steps.iter().take_while(|step| step.end <= position) {
            progress.pass(step.span, step.incarnation, step.hlc);
        }
        if let Some(ahead) = self.ahead.as_ref().filter(|ahead| ahead.end.lsn <= position && !self.owes_rows)
        {
            progress.pass_all(&ahead.progress.watermarks);
            progress.unsettled.clear();
            progress.left_out.clear();
            progress.is_incomplete = false;
        }
        progress
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiry_mark_is_reported_once_the_writes_before_it_are_delivered() {
        let progress = "1 1 a 0 0 0 false e:100".parse().expect("a valid progress");
        let mut ledger = ProgressLedger::new(Lsn::ZERO, progress);
        // The sink is behind at first, then catches up, and finally its clock is set back.
        for (durable, end, mark, reported) in
            [(0, 2, 200, 100), (1, 3, 300, 100), (2, 4, 400, 200), (4, 4, 500, 500), (4, 5, 50, 50)]
        {
            ledger.advance(Lsn::new(durable));
            assert_eq!(ledger.settle_expiry_mark(mark, Lsn::new(end)), reported);
        }
    }
}
