//! Prefilling of segment files.
//!
//! A commit that has to grow its file extends it by whole slices of zeros. Later commits overwrite allocated blocks,
//! which roughly halves their sync time. Measured in isolation on a growing log: 1.26 times the put rate with 256
//! writers.
//!
//! The zeros are part of that commit. They share its sync, and if writing them fails or hangs, so does the commit. The
//! repair continues in another file, so late zeros cannot overwrite acknowledged data.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::segments::Segments;
use super::storage::FileStorage;
use crate::tasks::Threads;

/// How many groups count for the average, about.
const AVERAGED: u64 = 16;
/// The minimum number of further groups that a fill makes space for. Two slices instead of one give 1.04 times the put
/// rate with 256 writers.
const GROUPS_AHEAD: u64 = 4;

/// The state that decides whether to prefill.
#[derive(Default)]
pub(super) struct Filling {
    /// How long groups were lately, on average.
    group_bytes: u64,
    /// When the last fill began, and how long the bound on the rate allows no other.
    last: Option<(Instant, Duration)>,
}

impl Filling {
    /// Notes the bytes of a group; returns the average.
    fn note(&mut self, group: u64) -> u64 {
        let before = if self.group_bytes == 0 { group } else { self.group_bytes };
        self.group_bytes = (before * (AVERAGED - 1) + group) / AVERAGED;
        self.group_bytes
    }

    /// Returns `true`, and charges the rate limit, if `bytes` may be filled at this time.
    fn admits(&mut self, bytes: u64, bytes_per_second: u64) -> bool {
        let is_due = self.last.is_none_or(|(began, pause)| began.elapsed() >= pause);
        if is_due {
            let pause = Duration::from_secs_f64(bytes as f64 / bytes_per_second.max(1) as f64);
            self.last = Some((Instant::now(), pause));
        }
        is_due
    }
}

impl FileStorage {
    /// Returns the range of the last segment to fill before a group of `group` bytes is written. Call it once per
    /// group.
    pub(super) fn fill_for(&self, segments: &mut Segments, group: u64) -> Option<Range<u64>> {
        let (last, slice) = (segments.list.last()?, self.limits.fill_slice_bytes as u64);
        let (average, end) = (segments.filling.note(group), last.end() + group);
        // The disk would take longer to write long groups twice than to grow a file; and most trees stay small.
        let is_worth_it = average < self.limits.fill_below_bytes as u64 && last.end() >= slice;
        if end <= last.file_bytes || !is_worth_it {
            return None;
        }
        let wanted = (end + GROUPS_AHEAD * average).checked_next_multiple_of(slice)?;
        let zeros = last.file_bytes.max(last.end())..wanted.min(self.segment_bytes(segments, last));
        // A simulated disk takes no time.
        let mut is_due = || {
            self.tasks.threads() == Threads::Inline
                || segments.filling.admits(zeros.end - zeros.start, self.limits.fill_bytes_per_second)
        };
        (zeros.end > end && is_due()).then_some(zeros)
    }

    /// Returns `true` if the disk has space for the zeros and another segment. The last free space is reserved for
    /// groups. Blocks.
    pub(super) fn has_room_for(&self, zeros: &Range<u64>) -> bool {
        let needed = (zeros.end - zeros.start).saturating_add(self.limits.segment_bytes_max());
        self.disk.available(&self.dir).is_ok_and(|free| free.is_none_or(|free| free >= needed))
    }
}
