//! Filling ahead: a commit that has to grow its file grows it by whole slices of zeros. The next commits write over blocks that
//! the disk knows, and their syncs take about half as long. Measured alone, on a log that only grows: 1.26 times the puts of
//! 256 writers.
//!
//! The zeros are a part of that commit: they share its sync, and if they fail or hang, so does the commit. The repair goes on
//! in another file, so zeros that land late hit nothing that was acknowledged.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::segments::Segments;
use super::storage::FileStorage;
use crate::tasks::Threads;

/// How many groups count for the average, about.
const AVERAGED: u64 = 16;
/// For how many more groups a fill makes room at least. Two slices for one give 256 writers 1.04 times the puts.
const GROUPS_AHEAD: u64 = 4;

/// What a log remembers to decide whether to fill.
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

    /// Whether so many bytes may be filled now; if so, they count.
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
    /// Where zeros belong in the last segment before a group of so many bytes is written. Asked once for each group.
    pub(super) fn fill_for(&self, segments: &mut Segments, group: u64) -> Option<Range<u64>> {
        let (last, slice) = (segments.list.last()?, self.limits.fill_slice_bytes as u64);
        let (average, end) = (segments.filling.note(group), last.end() + group);
        // The disk would take longer to write long groups twice than to grow a file; and most trees stay small.
        let is_worth_it = average < self.limits.fill_below_bytes as u64 && last.end() >= slice;
        if end <= last.file_bytes || !is_worth_it {
            return None;
        }
        let wanted = (end + GROUPS_AHEAD * average).checked_next_multiple_of(slice)?;
        let zeros = last.file_bytes.max(last.end())..wanted.min(self.segment_bytes(last.header.number));
        // A simulated disk takes no time.
        let mut is_due = || {
            self.tasks.threads() == Threads::Inline
                || segments.filling.admits(zeros.end - zeros.start, self.limits.fill_bytes_per_second)
        };
        (zeros.end > end && is_due()).then_some(zeros)
    }

    /// Whether the disk has room for a segment beside the zeros: the last of it is for groups. Blocks.
    pub(super) fn has_room_for(&self, zeros: &Range<u64>) -> bool {
        let needed = (zeros.end - zeros.start).saturating_add(self.limits.segment_bytes_max);
        self.disk.available(&self.dir).is_ok_and(|free| free.is_none_or(|free| free >= needed))
    }
}
