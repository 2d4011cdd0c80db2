//! Decides how large segments and spare files are.
//!
//! A log is trimmed by whole segments, so each should be a small part of it. Until its first trim, a log only grows, and
//! its segments double in size. After that, they follow the size of the retained log. On a small disk, they also
//! follow the free space.

use super::format::segment_header::SegmentNumber;
use super::index::SegmentIndex;
use super::segments::Segments;
use super::storage::FileStorage;

/// The number of segments into which a trimmed log is divided.
const SEGMENTS_PER_LOG: u64 = 8;
/// The step by which the size of segments follows the log. Smaller files would save little, and each costs three syncs.
const STEP_BYTES: u64 = 1024 * 1024;

impl FileStorage {
    /// Returns the size that the settings allow for the segment with this number.
    fn doubled_bytes(&self, number: SegmentNumber) -> u64 {
        let doublings = number.0.saturating_sub(1).min(32);
        self.limits.segment_bytes_min().saturating_mul(1 << doublings).min(self.limits.segment_bytes_max())
    }

    /// Returns the size of segment that suits a log of `retained_bytes`.
    fn share_of(&self, retained_bytes: u64) -> u64 {
        whole_steps(retained_bytes / SEGMENTS_PER_LOG).max(STEP_BYTES).max(self.limits.segment_bytes_min())
    }

    /// Returns how large the `last` segment may grow before the next one is started.
    pub(super) fn segment_bytes(&self, segments: &Segments, last: &SegmentIndex) -> u64 {
        let fitting = self.limits.disk.largest_segment().max(self.limits.segment_bytes_min());
        let allowed = self.doubled_bytes(last.header.number).min(fitting);
        if segments.trim.is_none() {
            return allowed;
        }
        // A reused file already takes its space, so it is filled unless it is far too large for the log.
        let share = self.share_of(segments.bounds_from(0).retained_bytes);
        whole_steps(last.file_bytes + STEP_BYTES / 2).clamp(share, share.saturating_mul(4)).min(allowed)
    }

    /// Returns the size of the next segment, once the first `count` segments have been trimmed.
    pub(super) fn next_segment_bytes(&self, segments: &Segments, count: usize) -> u64 {
        let share = self.share_of(segments.bounds_from(count).retained_bytes);
        share.min(self.doubled_bytes(segments.next_number))
    }

    /// Returns the size of the largest spare that the next trim keeps.
    ///
    /// It depends on the size of the log before that trim, which a busy log reaches again. A log that stays small
    /// releases its large files one trim later. A disk that is short of space keeps no spares.
    pub(super) fn largest_spare(&self, segments: &Segments) -> u64 {
        if self.limits.disk.is_tight() {
            return 0;
        }
        self.share_of(segments.bounds_from(0).retained_bytes).saturating_mul(2)
    }
}

fn whole_steps(bytes: u64) -> u64 {
    bytes - bytes % STEP_BYTES
}
