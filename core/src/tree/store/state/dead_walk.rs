//! Walks the keys for a scan, jumping over the long stretches of dead keys that earlier scans have found. A key is dead if
//! it is deleted or has expired.

use super::dead_ranges::DeadRanges;
use super::{State, key_of_slot};
use crate::contract::stream_keys::{BEHIND_STREAMS, is_stream_key};
use crate::record::merged::{HiddenKey, NEVER};
use crate::tree::store::entry::Entry;

/// A walk looks for a known range after this many dead keys in a row. A jump costs about as much as they do.
const LOOK_EVERY: usize = 32;
/// A stretch is remembered once a walk has passed this many of its keys.
const WORTH_KEEPING: usize = 256;
/// The number of dead keys that one step of a survey passes: about a millisecond.
const SURVEY_STEP: usize = 8 * 1024;

/// Follows one walk, notes its stretches of dead keys, and tells it where to jump.
struct DeadWalk<'r> {
    ranges: &'r mut DeadRanges,
    now: u64,
    /// The number of dead keys that the walk may still pass.
    budget: usize,
    /// The bounds of the current stretch, and the time at which its last key expired.
    first: Vec<u8>,
    last: Vec<u8>,
    since: u64,
    /// The number of its keys that the walk has not jumped over.
    walked: usize,
    /// The key at which the walk has to begin again.
    jump: Option<Vec<u8>>,
}

impl<'r> DeadWalk<'r> {
    fn new(ranges: &'r mut DeadRanges, now: u64, budget: usize) -> Self {
        let (first, last) = Default::default();
        Self { ranges, now, budget, first, last, since: 0, walked: 0, jump: Some(Vec::new()) }
    }

    /// Passes a key that is visible until `until`. `visit` receives whether it still is. Returns whether the walk
    /// continues with the next key.
    fn pass(&mut self, key: &[u8], until: u64, visit: impl FnOnce(bool) -> bool) -> bool {
        if until > self.now {
            self.end_stretch();
            return visit(true);
        }
        if self.walked == 0 {
            key.clone_into(&mut self.first);
        }
        key.clone_into(&mut self.last);
        (self.since, self.walked) = (self.since.max(until), self.walked + 1);
        self.budget = self.budget.saturating_sub(1);
        if self.is_spent() || !visit(false) {
            return false;
        }
        if self.walked.is_multiple_of(LOOK_EVERY) {
            self.jump = self.ranges.end_of(key, self.now).map(<[u8]>::to_vec);
        }
        self.jump.is_none()
    }

    /// A step ends only in a stretch that is remembered, or the next one would get no further.
    fn is_spent(&self) -> bool {
        self.budget == 0 && self.walked >= WORTH_KEEPING
    }

    fn end_stretch(&mut self) {
        let since = std::mem::take(&mut self.since);
        if std::mem::take(&mut self.walked) >= WORTH_KEEPING {
            self.ranges.add(&self.first, &self.last, since, self.now);
        }
    }

    /// Returns whether the walk has stopped because of its budget.
    fn finish(mut self) -> bool {
        let is_spent = self.is_spent();
        self.end_stretch();
        is_spent
    }
}

/// The part of a page that one of the two walks has not surveyed yet.
#[derive(Clone)]
struct RestOfPage<'a> {
    prefix: &'a [u8],
    after: Option<Vec<u8>>,
    rows: usize,
    bytes: usize,
}

impl RestOfPage<'_> {
    /// Passes a key, with the size of its row if it has one. Returns whether the page continues.
    fn pass(&mut self, key: &[u8], row_bytes: Option<usize>) -> bool {
        if let Some(bytes) = row_bytes {
            (self.rows, self.bytes) = (self.rows.saturating_sub(1), self.bytes.saturating_sub(bytes));
            // The next step begins with the unfinished stretch, which then becomes one range.
            key.clone_into(self.after.get_or_insert_default());
        }
        key.starts_with(self.prefix) && self.rows > 0 && self.bytes > 0
    }
}

/// A search for the dead keys in a page. It takes the plain keys first, and then the merged ones.
pub(crate) struct PageSurvey<'a> {
    plain: Option<RestOfPage<'a>>,
    merged: RestOfPage<'a>,
}

impl<'a> PageSurvey<'a> {
    pub(crate) fn new(prefix: &'a [u8], after: Option<&[u8]>, (rows, bytes): (usize, usize)) -> Self {
        let page = RestOfPage { prefix, after: after.map(<[u8]>::to_vec), rows, bytes };
        Self { plain: Some(page.clone()), merged: page }
    }
}

impl State {
    /// Like [`walk`](Self::walk), but may leave out any key that is dead at `now`.
    pub(super) fn walk_past_dead<'s>(
        &'s self,
        before: impl Fn(&[u8]) -> bool,
        now: u64,
        mut visit: impl FnMut(Entry<'s>) -> bool,
    ) {
        self.walk_plain_step(&before, now, usize::MAX, &mut |entry, _| visit(entry));
    }

    /// Like [`walk_past_dead`](Self::walk_past_dead), but also jumps over the internal keys of streams and consumers.
    pub(super) fn scan_outside_streams<'s>(
        &'s self,
        before: impl Fn(&[u8]) -> bool,
        now: u64,
        mut visit: impl FnMut(Entry<'s>) -> bool,
    ) {
        let mut has_met_streams = false;
        self.walk_past_dead(&before, now, |entry| {
            has_met_streams = is_stream_key(entry.key());
            !has_met_streams && visit(entry)
        });
        if has_met_streams {
            self.walk_past_dead(|key| before(key) || key < &BEHIND_STREAMS[..], now, visit);
        }
    }

    /// Like [`walk_merged_keys`](Self::walk_merged_keys), but may leave out any key that is dead at `now`. It begins
    /// at `prefix`, or after the key `after`.
    pub(super) fn walk_merged_past_dead(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        now: u64,
        mut visit: impl FnMut(&[u8]) -> bool,
    ) {
        self.walk_merged_step(prefix, after, now, usize::MAX, &mut |key, _| visit(key));
    }

    /// Finds some of the stretches of dead keys in a page, so that its scan need not walk them under one lock. Returns
    /// whether there may be more.
    pub(crate) fn survey_some(&self, survey: &mut PageSurvey<'_>, now: u64) -> bool {
        let tombstones = (self.entries.len() as u64).saturating_sub(self.totals.live());
        let dead_merged = self.merged.as_ref().map_or(0, |index| index.dead_keys(now));
        if let Some(page) = &mut survey.plain
            && tombstones + self.totals.expired(now) + dead_merged >= SURVEY_STEP as u64
        {
            let (prefix, after) = (page.prefix, page.after.clone());
            let before = |key: &[u8]| key < prefix || after.as_deref().is_some_and(|after| key <= after);
            let mut visit = |entry: Entry<'_>, is_visible: bool| {
                page.pass(entry.key(), is_visible.then(|| entry.bytes()))
            };
            if self.walk_plain_step(&before, now, SURVEY_STEP, &mut visit) {
                return true;
            }
        }
        survey.plain = None;
        let (prefix, after) = (survey.merged.prefix, survey.merged.after.clone());
        let mut visit =
            |key: &[u8], is_visible: bool| survey.merged.pass(key, is_visible.then_some(key.len()));
        dead_merged >= SURVEY_STEP as u64
            && self.walk_merged_step(prefix, after.as_deref(), now, SURVEY_STEP, &mut visit)
    }

    /// Returns the time until which the key of an entry has to be visited by the walk of the plain keys.
    fn visited_until(&self, entry: &Entry<'_>) -> u64 {
        match entry.is_live() {
            false => 0,
            true if self.is_merged(entry.key()) => self.parts(entry.key()).until(),
            true => entry.deadline_ms().unwrap_or(NEVER),
        }
    }

    /// Returns `true` if the walk has stopped because it has passed about `budget` dead keys.
    fn walk_plain_step<'s>(
        &'s self,
        before: &dyn Fn(&[u8]) -> bool,
        now: u64,
        budget: usize,
        visit: &mut dyn FnMut(Entry<'s>, bool) -> bool,
    ) -> bool {
        // Both walks take the two locks in this order.
        let mut dead = self.entries.dead.lock();
        let (mut index, key) = (self.index.lock(), key_of_slot(&self.entries));
        index.settle(key);
        let mut walk = DeadWalk::new(&mut dead.plain, now, budget);
        while let Some(from) = walk.jump.take() {
            let each = |slot: u32| {
                let entry = self.entries.get(slot as usize);
                let visit = |is_visible| entry.is_gone() || visit(entry, is_visible);
                walk.pass(entry.key(), self.visited_until(&entry), visit)
            };
            index.walk(key, |key| before(key) || key < &from[..], each);
        }
        walk.finish()
    }

    /// The same for the keys of merged values.
    fn walk_merged_step(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        now: u64,
        budget: usize,
        visit: &mut dyn FnMut(&[u8], bool) -> bool,
    ) -> bool {
        let start = HiddenKey::first_of(prefix).max(after.map(HiddenKey::after).unwrap_or_default());
        let mut dead = self.entries.dead.lock();
        let mut walk = DeadWalk::new(&mut dead.merged, now, budget);
        while let Some(from) = walk.jump.take() {
            self.walk_merged_keys(HiddenKey::first_of(&from).max(start.clone()), |key| {
                walk.pass(key, self.parts(key).until(), |is_visible| visit(key, is_visible))
            });
        }
        walk.finish()
    }
}

#[cfg(test)]
mod tests;
