//! [`KeyIndex`]: a lazily sorted index of keys.
//!
//! New keys are appended unsorted, and the next scan sorts them into runs. Runs double in size, as in a log-structured
//! merge tree (O'Neil et al., 1996), so each key is merged a logarithmic number of times. A scan only merges
//! short runs. Long ones are left to a background task, which releases the state between its steps.

use std::cmp::Reverse;
use std::collections::binary_heap::{BinaryHeap, PeekMut};
use std::sync::Arc;

use tokio::sync::Notify;

use super::key_order::{Compared, sort_by_key};

/// New keys that one [`step`](KeyIndex::step) sorts: about a millisecond.
const STEP_SORTED: usize = 8 * 1024;
/// The number of keys that one merge step examines, half from each run. A sweep step examines the same number.
const STEP_MERGED: usize = 16 * 1024;
/// With more runs than this, scans help to merge them. That happens during a replay, which has no background task.
const MAX_RUNS: usize = 32;
/// A scan that helps takes one merge step for this many new keys, which is more than they will ever need.
const KEYS_PER_MERGE_STEP: usize = 512;

/// The slots of all keys, in runs ordered by key.
#[derive(Debug, Default)]
pub(super) struct KeyIndex {
    fresh: Vec<u32>,
    runs: Vec<Run>,
    sweep: Option<Sweep>,
    /// Notified when there are many new keys, or long runs to merge.
    pub(super) work_due: Arc<Notify>,
    /// The most keys that were sorted at once.
    #[cfg(test)]
    pub(super) most_sorted: usize,
}

#[derive(Debug)]
struct Run {
    slots: Vec<u32>,
    /// The unfinished merge with the next run. Both stay readable until it is complete.
    merging: Option<Merging>,
}

impl Run {
    fn new(mut slots: Vec<u32>) -> Self {
        slots.shrink_to_fit();
        Self { slots, merging: None }
    }
}

/// The progress of a sweep, which removes reaped slots from the runs.
#[derive(Debug, Default)]
struct Sweep {
    /// The current run. Earlier runs contain no slot that was reaped before the sweep began.
    run: usize,
    at: usize,
    kept: Vec<u32>,
}

#[derive(Debug)]
struct Merging {
    merged: Vec<u32>,
    left: usize,
    right: usize,
}

impl KeyIndex {
    /// Creates the index for the first `slots` slots, which must already be in key order.
    pub(super) fn sorted(slots: u32) -> Self {
        let runs = if slots == 0 { Vec::new() } else { vec![Run::new((0..slots).collect())] };
        Self { runs, ..Self::default() }
    }

    /// Notes a new key's slot.
    pub(super) fn push(&mut self, slot: u32) {
        self.fresh.push(slot);
        if self.fresh.len() == STEP_SORTED + 1 {
            self.work_due.notify_one();
        }
    }

    /// Whether [`settle`](Self::settle) would take longer than a step.
    pub(super) fn is_unsettled(&self) -> bool {
        self.fresh.len() > STEP_SORTED
    }

    /// Does a small part of the work of [`settle`](Self::settle), for callers that must not hold the lock for long.
    /// Says whether there may be more to do.
    pub(super) fn step<'k>(&mut self, key: impl Fn(u32) -> &'k [u8]) -> bool {
        if self.runs.len() > MAX_RUNS && self.merge_some(&key) {
            return true;
        }
        if self.fresh.is_empty() {
            return false;
        }
        let part = self.fresh.len() - self.fresh.len().min(STEP_SORTED);
        // The last part takes over the buffer, whose capacity is the peak number of new keys.
        let slots = if part == 0 { std::mem::take(&mut self.fresh) } else { self.fresh.split_off(part) };
        self.add_run(slots, &key);
        true
    }

    /// Sorts new keys into a run, and completes the merges that fit into a step.
    fn add_run<'k>(&mut self, mut slots: Vec<u32>, key: &impl Fn(u32) -> &'k [u8]) {
        // Keys are often made in order.
        if !slots.is_sorted_by(|a, b| key(*a) < key(*b)) {
            sort_by_key(&mut slots, key);
        }
        self.runs.push(Run::new(slots));
        while let Some((keys, _)) = self.shortest_merge() {
            if keys > STEP_MERGED {
                self.work_due.notify_one();
                break;
            }
            self.merge_some(key);
        }
    }

    /// Returns the number of keys and the first run of the shortest merge that is due or in progress. Taking that one
    /// first keeps new runs from piling up while a merge of millions of keys goes on.
    fn shortest_merge(&self) -> Option<(usize, usize)> {
        let due = self.runs.windows(2).enumerate().filter_map(|(at, pair)| {
            let (left, right) = (pair[0].slots.len(), pair[1].slots.len());
            let overlaps = pair[1].merging.is_some() || (at > 0 && self.runs[at - 1].merging.is_some());
            (left <= right * 2 && !overlaps).then_some((left + right, at))
        });
        due.min()
    }

    /// Advances a merge by one step. Returns false if none is due.
    pub(super) fn merge_some<'k>(&mut self, key: &impl Fn(u32) -> &'k [u8]) -> bool {
        let Some((_, at)) = self.shortest_merge() else { return false };
        let unfinished = self.runs[at].merging.take();
        let (left, right) = (&self.runs[at].slots, &self.runs[at + 1].slots);
        let mut merging = unfinished.unwrap_or_else(|| Merging::of(left, right));
        if !merging.advance(left, right, key) {
            self.runs[at].merging = Some(merging);
            return true;
        }
        self.runs[at] = Run::new(merging.merged);
        self.runs.remove(at + 1);
        match &mut self.sweep {
            Some(sweep) if sweep.run > at + 1 => sweep.run -= 1,
            // The sweep had not finished both runs, so it starts over on the merged one.
            Some(sweep) if sweep.run >= at => *sweep = Sweep { run: at, ..Sweep::default() },
            _ => {}
        }
        true
    }

    /// Starts a sweep that removes the slots that are reaped at this point.
    pub(super) fn begin_sweep(&mut self, gone: impl Fn(u32) -> bool) {
        self.fresh.retain(|slot| !gone(*slot));
        self.sweep = Some(Sweep::default());
    }

    /// Advances the sweep by one step. Returns false once all slots that were reaped at its start are removed.
    pub(super) fn sweep_some(&mut self, gone: impl Fn(u32) -> bool) -> bool {
        let Some(mut sweep) = self.sweep.take() else { return false };
        let Some(Run { slots, .. }) = self.runs.get(sweep.run) else { return false };
        let end = slots.len().min(sweep.at + STEP_MERGED);
        sweep.kept.extend(slots[sweep.at..end].iter().copied().filter(|slot| !gone(*slot)));
        sweep.at = end;
        if end == slots.len() {
            // The run changes, so a merge with either neighbor must restart.
            self.runs[sweep.run.saturating_sub(1)].merging = None;
            self.runs[sweep.run] = Run::new(std::mem::take(&mut sweep.kept));
            if self.runs[sweep.run].slots.is_empty() {
                self.runs.remove(sweep.run);
            } else {
                sweep.run += 1;
            }
            sweep.at = 0;
        }
        self.sweep = Some(sweep);
        true
    }

    /// Sorts all new keys into the runs. The time depends on their number, and not on the size of the index.
    pub(super) fn settle<'k>(&mut self, key: impl Fn(u32) -> &'k [u8]) {
        if self.fresh.is_empty() {
            return;
        }
        let slots = std::mem::take(&mut self.fresh);
        #[cfg(test)]
        {
            self.most_sorted = self.most_sorted.max(slots.len());
        }
        let steps = slots.len().div_ceil(KEYS_PER_MERGE_STEP);
        self.add_run(slots, &key);
        for _ in 0..steps {
            if self.runs.len() <= MAX_RUNS || !self.merge_some(&key) {
                break;
            }
        }
    }

    /// Visits slots in key order, from the first key for which `before` is false, until `visit` says stop. Call
    /// [`settle`](Self::settle) first.
    pub(super) fn walk<'k>(
        &self,
        key: impl Fn(u32) -> &'k [u8],
        before: impl Fn(&[u8]) -> bool,
        mut visit: impl FnMut(u32) -> bool,
    ) {
        debug_assert!(self.fresh.is_empty(), "settled before it is walked");
        let mut rests: Vec<&[u32]> = self
            .runs
            .iter()
            .map(|run| &run.slots[run.slots.partition_point(|slot| before(key(*slot)))..])
            .filter(|rest| !rest.is_empty())
            .collect();
        let mut heads: BinaryHeap<_> =
            rests.iter().enumerate().map(|(run, rest)| Reverse((key(rest[0]), run))).collect();
        while let Some(mut least) = heads.peek_mut() {
            let Reverse((_, run)) = *least;
            if !visit(rests[run][0]) {
                return;
            }
            rests[run] = &rests[run][1..];
            match rests[run].first() {
                Some(next) => *least = Reverse((key(*next), run)),
                None => _ = PeekMut::pop(least),
            }
        }
    }
}

impl Merging {
    fn of(left: &[u32], right: &[u32]) -> Self {
        Self { merged: Vec::with_capacity(left.len() + right.len()), left: 0, right: 0 }
    }

    /// Advances the merge by one step. Returns whether it is complete.
    fn advance<'k>(&mut self, left: &[u32], right: &[u32], key: &impl Fn(u32) -> &'k [u8]) -> bool {
        let next = |run: &[u32], at: usize| run[at..].len().min(STEP_MERGED / 2) + at;
        let (left_end, right_end) = (next(left, self.left), next(right, self.right));
        let (left_part, right_part) = (&left[self.left..left_end], &right[self.right..right_end]);
        // Keys are often created in order. A part is then copied whole, without reading its keys.
        let precedes = |part: &[u32], other: &[u32]| {
            part.last().is_some_and(|last| other.first().is_none_or(|first| key(*last) < key(*first)))
        };
        let (from_left, from_right) = if precedes(left_part, right_part) {
            self.merged.extend_from_slice(left_part);
            (left_part.len(), 0)
        } else if precedes(right_part, left_part) {
            self.merged.extend_from_slice(right_part);
            (0, right_part.len())
        } else {
            // Keys after the end of one part may sort before the rest of the other part.
            let is_last = (left_end == left.len(), right_end == right.len());
            Compared::of(left_part, right_part, key).merge_into(&mut self.merged, is_last, key)
        };
        (self.left, self.right) = (self.left + from_left, self.right + from_right);
        self.left == left.len() && self.right == right.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    fn walked<'k>(index: &KeyIndex, key: impl Fn(u32) -> &'k [u8]) -> Vec<u32> {
        let mut found = Vec::new();
        index.walk(
            key,
            |_| false,
            |slot| {
                found.push(slot);
                true
            },
        );
        found
    }

    #[test]
    fn a_sweep_leaves_out_what_was_gone_when_it_began_whatever_happens_in_between() {
        for seed in 0..40 {
            let random = Random::from_seed(seed);
            let keys: Vec<Vec<u8>> = (0..40_000).map(|_| random.next_u64().to_be_bytes().to_vec()).collect();
            let key = |slot: u32| &keys[slot as usize][..];
            let (mut index, mut added) = (KeyIndex::default(), 10_000);
            (0..added).for_each(|slot| index.push(slot));
            for _ in 0..random.below(40) {
                index.step(key);
            }
            let gone = |slot: u32| slot < 10_000 && !slot.is_multiple_of(3);
            index.begin_sweep(gone);
            while index.sweep_some(gone) {
                match random.below(4) {
                    0 if added < keys.len() as u32 - 5_000 => {
                        let more = random.below(5_000) as u32;
                        (added..added + more).for_each(|slot| index.push(slot));
                        added += more;
                    }
                    1 if random.chance(0.1) => index.settle(key),
                    2 => _ = index.step(key),
                    _ => _ = index.merge_some(&key),
                }
            }
            index.settle(key);
            let mut wanted: Vec<u32> = (0..added).filter(|slot| !gone(*slot)).collect();
            wanted.sort_by_key(|slot| &keys[*slot as usize]);
            assert!(walked(&index, key) == wanted, "seed {seed}");
        }
    }

    /// Returns distinct keys in no particular order.
    fn scattered(count: u32) -> Vec<[u8; 4]> {
        (0..count).map(|at| at.wrapping_mul(0x9e37_79b9).to_be_bytes()).collect()
    }

    #[test]
    fn a_scan_reads_few_keys_and_finds_few_runs_even_without_background_merges() {
        let (keys, reads) = (scattered(700_000), std::cell::Cell::new(0));
        let key = |slot: u32| {
            reads.set(reads.get() + 1);
            &keys[slot as usize][..]
        };
        let mut index = KeyIndex::default();
        for round in 0..700 {
            (0..1_000).for_each(|at| index.push(round * 1_000 + at));
            index.settle(key);
            assert!(reads.take() < 6 * STEP_MERGED, "round {round}");
            assert!(index.runs.len() < MAX_RUNS + 8, "round {round}");
        }
    }

    #[test]
    fn keys_that_were_created_in_order_are_merged_almost_without_reading_them() {
        let keys: Vec<[u8; 4]> = (0..100_000_u32).map(u32::to_be_bytes).collect();
        let reads = std::cell::Cell::new(0);
        let key = |slot: u32| {
            reads.set(reads.get() + 1);
            &keys[slot as usize][..]
        };
        for (left, right) in [(0..40_000, 40_000..100_000), (60_000..100_000, 0..60_000)] {
            let runs = [left, right].map(|slots| Run::new(slots.collect())).into();
            let mut index = KeyIndex { runs, ..KeyIndex::default() };
            reads.take();
            while index.merge_some(&key) {}
            assert!(reads.get() < 100, "{} keys were read", reads.get());
            assert!(index.runs.len() == 1 && walked(&index, key).into_iter().eq(0..100_000));
        }
    }

    #[test]
    fn a_sweep_misses_nothing_while_several_long_merges_are_in_progress() {
        let keys = scattered(120_000);
        let key = |slot: u32| &keys[slot as usize][..];
        let gone = |slot: u32| slot.is_multiple_of(7);
        let mut wanted: Vec<u32> = (0..120_000).filter(|slot| !gone(*slot)).collect();
        wanted.sort_by_key(|slot| key(*slot));
        for seed in 0..12 {
            let (random, mut index) = (Random::from_seed(seed), KeyIndex::default());
            for slot in 0..120_000 {
                index.push(slot);
                if random.below(12_000) == 0 {
                    index.settle(key);
                    index.merge_some(&key);
                }
            }
            index.begin_sweep(gone);
            while index.sweep_some(gone) {
                while random.chance(0.6) && index.merge_some(&key) {}
            }
            while index.step(key) || index.merge_some(&key) {}
            assert!(walked(&index, key) == wanted, "seed {seed}");
        }
    }

    #[test]
    fn small_steps_between_other_things_give_the_same_order_as_everything_at_once() {
        for seed in 0..40 {
            let random = Random::from_seed(seed);
            let keys: Vec<Vec<u8>> = (0..20_000).map(|_| random.next_u64().to_be_bytes().to_vec()).collect();
            let key = |slot: u32| &keys[slot as usize][..];
            let mut index = KeyIndex::default();
            let mut added = 0;
            while added < keys.len() as u32 || index.step(key) || index.merge_some(&key) {
                match random.below(6) {
                    0 => {
                        let more = random.below(5_000).min(keys.len() as u64 - u64::from(added));
                        (added..added + more as u32).for_each(|slot| index.push(slot));
                        added += more as u32;
                    }
                    1 if random.chance(0.02) => index.settle(key),
                    _ => _ = index.step(key),
                }
            }
            let mut wanted: Vec<u32> = (0..keys.len() as u32).collect();
            wanted.sort_by_key(|slot| &keys[*slot as usize]);
            assert!(walked(&index, key) == wanted, "seed {seed}");
            assert!(
                index.runs.windows(2).all(|pair| pair[0].slots.len() > pair[1].slots.len() * 2),
                "seed {seed}: few runs"
            );
        }
    }
}
