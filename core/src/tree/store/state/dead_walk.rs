//! Walks the entries for a scan, jumping over the long stretches of tombstones that earlier scans have found.

use super::dead_ranges::DeadRanges;
use super::{State, key_of_slot};
use crate::contract::stream_keys::{BEHIND_STREAMS, is_stream_key};
use crate::tree::store::entry::Entry;

/// A walk looks for a known range after this many tombstones in a row. A jump costs about as much as they do.
const LOOK_EVERY: usize = 32;
/// A stretch is remembered once a walk has passed this many of its tombstones.
const WORTH_KEEPING: usize = 256;
/// The number of tombstones that one step of a survey passes: about a millisecond.
const SURVEY_STEP: usize = 8 * 1024;

/// Consecutive entries without a value.
#[derive(Default)]
struct DeadStretch<'s> {
    first: &'s [u8],
    last: &'s [u8],
    /// The number of them that the walk has not jumped over.
    walked: usize,
}

impl<'s> DeadStretch<'s> {
    fn extend(&mut self, key: &'s [u8]) {
        if self.walked == 0 {
            self.first = key;
        }
        (self.last, self.walked) = (key, self.walked + 1);
    }

    fn end(&mut self, ranges: &mut DeadRanges) {
        if std::mem::take(&mut self.walked) >= WORTH_KEEPING {
            ranges.add(self.first, self.last);
        }
    }
}

/// The part of a page in which the tombstones have not been surveyed yet.
pub(crate) struct PageSurvey<'a> {
    prefix: &'a [u8],
    after: Option<Vec<u8>>,
    rows: usize,
    bytes: usize,
}

impl<'a> PageSurvey<'a> {
    pub(crate) fn new(prefix: &'a [u8], after: Option<&[u8]>, (rows, bytes): (usize, usize)) -> Self {
        Self { prefix, after: after.map(<[u8]>::to_vec), rows, bytes }
    }
}

impl State {
    /// Like [`walk`](Self::walk), but may leave out any tombstone.
    pub(super) fn walk_past_dead<'s>(
        &'s self,
        before: impl Fn(&[u8]) -> bool,
        mut visit: impl FnMut(Entry<'s>) -> bool,
    ) {
        self.walk_in_step(&before, &mut visit, usize::MAX);
    }

    /// Like [`walk_past_dead`](Self::walk_past_dead), but also jumps over the internal keys of streams and consumers.
    pub(super) fn scan_outside_streams<'s>(
        &'s self,
        before: impl Fn(&[u8]) -> bool,
        mut visit: impl FnMut(Entry<'s>) -> bool,
    ) {
        let mut has_met_streams = false;
        self.walk_past_dead(&before, |entry| {
            has_met_streams = is_stream_key(entry.key());
            !has_met_streams && visit(entry)
        });
        if has_met_streams {
            self.walk_past_dead(|key| before(key) || key < &BEHIND_STREAMS[..], visit);
        }
    }

    /// Finds some of the stretches of tombstones in a page, so that its scan need not walk them under one lock. Returns
    /// whether there may be more.
    pub(crate) fn survey_some(&self, page: &mut PageSurvey<'_>) -> bool {
        if (self.entries.len() as u64).saturating_sub(self.totals.live()) < SURVEY_STEP as u64 {
            return false;
        }
        let (PageSurvey { prefix, after, rows, bytes }, mut last_row) = (page, None);
        let before = |key: &[u8]| key < *prefix || after.as_deref().is_some_and(|after| key <= after);
        let mut visit = |entry: Entry<'_>| {
            if entry.is_live() {
                (*rows, *bytes) = (rows.saturating_sub(1), bytes.saturating_sub(entry.bytes()));
            }
            entry.key().starts_with(prefix) && *rows > 0 && *bytes > 0
        };
        let mut noting_rows = |entry| {
            last_row = Some(entry).filter(Entry::is_live).or(last_row);
            visit(entry)
        };
        let has_more = self.walk_in_step(&before, &mut noting_rows, SURVEY_STEP);
        // The next step begins with the unfinished stretch, which then becomes one range.
        if let Some(row) = last_row {
            *after = Some(row.key().to_vec());
        }
        has_more
    }

    /// Returns `true` if the walk has stopped because it has passed about `step` tombstones.
    fn walk_in_step<'s>(
        &'s self,
        before: &dyn Fn(&[u8]) -> bool,
        visit: &mut dyn FnMut(Entry<'s>) -> bool,
        step: usize,
    ) -> bool {
        let (mut index, key) = (self.index.lock(), key_of_slot(&self.entries));
        index.settle(key);
        let (mut ranges, mut stretch) = (self.entries.dead.lock(), DeadStretch::default());
        let (mut jump, mut passed, mut has_more) = (Some(Vec::new()), 0, false);
        while let Some(from) = jump.take() {
            let each = |slot: u32| {
                let entry = self.entries.get(slot as usize);
                if entry.is_live() {
                    stretch.end(&mut ranges);
                    return visit(entry);
                }
                stretch.extend(entry.key());
                passed += 1;
                // A step ends only in a stretch that is remembered, or the next one would get no further.
                has_more = passed >= step && stretch.walked >= WORTH_KEEPING;
                if has_more || !entry.is_gone() && !visit(entry) {
                    return false;
                }
                if stretch.walked.is_multiple_of(LOOK_EVERY) {
                    jump = ranges.around(entry.key()).map(|(_, end)| end.to_vec());
                }
                jump.is_none()
            };
            index.walk(key, |key| before(key) || key < &from[..], each);
        }
        stretch.end(&mut ranges);
        has_more
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::id::{Lsn, OriginTag, Version};
    use crate::random::Random;
    use crate::tree::store::SCANNED;
    use crate::tree::store::entry::NewEntry;

    fn key(number: u64) -> Vec<u8> {
        format!("job/{number:09}").into_bytes()
    }

    fn write(state: &mut State, number: u64, is_live: bool) {
        let value = is_live.then_some(&b"v"[..]);
        state.overwrite(&NewEntry::new(&key(number), value, None, Version::default(), Lsn::ZERO));
    }

    /// Returns the keys of a page and the number of steps of its survey.
    fn page(state: &State, after: Option<&[u8]>, rows: usize) -> (Vec<Vec<u8>>, usize) {
        let (limits, mut steps) = ((rows, usize::MAX), 0);
        let mut survey = PageSurvey::new(b"job/", after, limits);
        while state.survey_some(&mut survey) {
            steps += 1;
            assert!(steps < 100);
        }
        (state.scan(b"job/", after, limits, 0).0.into_iter().map(|row| row.key.to_vec()).collect(), steps)
    }

    #[test]
    fn the_head_of_a_queue_is_found_without_walking_the_deleted_keys() {
        let mut state = State::new(OriginTag::new(1), 1);
        (0..60_000).for_each(|number| write(&mut state, number, number >= 50_000));
        assert_eq!(page(&state, None, 1).1, 50_000 / SURVEY_STEP);
        for head in 50_000..52_000 {
            let before = SCANNED.get();
            assert_eq!(page(&state, None, 1), (vec![key(head)], 0));
            assert!(SCANNED.get() - before <= 2 * WORTH_KEEPING as u64, "at {head}");
            write(&mut state, head, false);
        }
    }

    #[test]
    fn no_live_key_is_ever_jumped_over() {
        for seed in 0..10 {
            let (random, mut state, mut live) =
                (Random::from_seed(seed), State::new(OriginTag::new(1), 1), BTreeSet::new());
            for _ in 0..300 {
                let (first, is_live) = (random.below(30_000), random.chance(0.6));
                let (count, stride) = (random.below(if is_live { 20 } else { 3_000 }), 1 + random.below(2));
                for number in (0..count).map(|offset| first + offset * stride) {
                    write(&mut state, number, is_live);
                    _ = if is_live { live.insert(number) } else { live.remove(&number) };
                }
                let (after, rows) = (random.below(30_000), 1 + random.below(200) as usize);
                let expected = Vec::from_iter(live.range(after + 1..).take(rows).map(|number| key(*number)));
                assert_eq!(page(&state, Some(&key(after)), rows).0, expected, "seed {seed}");
            }
            assert!(!state.entries.dead.lock().is_empty(), "seed {seed}");
        }
    }
}
