//! [`Footprint`]: decides whether the snapshots and the log of a tree are out of proportion to its data. Does no I/O.
//!
//! Each kept snapshot forms a complete copy of the tree together with the log after it. A new snapshot is worthwhile when
//! the newer copy is twice as large as the tree, or the older copy four times. For example, a tree of 30 MiB that is
//! steadily overwritten writes one after every 30 MiB of log. If most of its keys are deleted, it writes one to replace
//! the newer copy and another to replace the older one, even if no more writes follow.

use crate::limits::SNAPSHOT_MIN_GAIN_BYTES;

/// The size in bytes by which a new key may be larger in the log than in a snapshot, if it has a commit to itself. This
/// is not counted, so a tree that only grows never seems wasteful.
const COMMIT_BYTES: u64 = 128;

/// A snapshot and the log after it. A snapshot that does not exist counts as an empty one at the start of the log.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredCopy {
    /// The number of entries in the snapshot.
    pub(super) entries: u64,
    pub(super) snapshot_bytes: u64,
    pub(super) log_bytes: u64,
}

/// The size of a tree, and of the files from which it can be recovered.
#[derive(Clone, Copy, Debug)]
pub(super) struct Footprint {
    /// The number of entries in the tree.
    pub(super) entries: u64,
    /// The uncompressed size of those entries, including values on disk.
    pub(super) data_bytes: u64,
    pub(super) newer: StoredCopy,
    pub(super) older: StoredCopy,
}

impl Footprint {
    /// Returns whether snapshots would free enough disk space to be worth writing.
    pub(super) fn is_wasteful(&self) -> bool {
        let allowed = self.data_bytes + self.data_bytes.max(SNAPSHOT_MIN_GAIN_BYTES);
        self.exceeds(self.newer, allowed) || self.exceeds(self.older, 2 * allowed)
    }

    fn exceeds(&self, copy: StoredCopy, allowed: u64) -> bool {
        // A snapshot of an unchanged tree would be just as large, and an idle tree would write one after another.
        let has_changed = copy.log_bytes > 0 || self.entries < copy.entries;
        let added = self.entries.saturating_sub(copy.entries);
        has_changed && copy.snapshot_bytes + copy.log_bytes > allowed + added * COMMIT_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1024 * 1024;

    /// Takes the size of the tree, and those of the snapshot and the log of each copy, in MiB.
    fn is_wasteful(data: u64, newer: (u64, u64), older: (u64, u64)) -> bool {
        let copy = |(snapshot, log)| StoredCopy {
            entries: snapshot * 1_000,
            snapshot_bytes: snapshot * MIB,
            log_bytes: log * MIB,
        };
        let (newer, older) = (copy(newer), copy(older));
        Footprint { entries: data * 1_000, data_bytes: data * MIB, newer, older }.is_wasteful()
    }

    #[test]
    fn overwrites_are_wasteful_once_they_exceed_the_tree_and_the_minimum() {
        assert!(!is_wasteful(30, (30, 30), (30, 60)));
        assert!(is_wasteful(30, (30, 31), (30, 61)));
        assert!(!is_wasteful(1, (1, 4), (1, 8)));
        assert!(is_wasteful(1, (1, 5), (1, 9)));
    }

    #[test]
    fn a_tree_that_has_shrunk_replaces_both_snapshots() {
        assert!(is_wasteful(1, (500, 0), (500, 100)));
        assert!(is_wasteful(1, (1, 0), (500, 0)));
        assert!(!is_wasteful(1, (1, 0), (1, 0)));
    }

    #[test]
    fn tiny_keys_with_a_commit_each_are_not_wasteful() {
        let entries = 1_000_000;
        let log = StoredCopy { entries: 0, snapshot_bytes: 0, log_bytes: entries * (10 + 20 + 108 + 34) };
        assert!(
            !Footprint { entries, data_bytes: entries * (10 + 33), newer: log, older: log }.is_wasteful()
        );
    }

    #[test]
    fn an_unchanged_tree_is_never_wasteful() {
        let copy = StoredCopy { entries: 5, snapshot_bytes: 100 * MIB, log_bytes: 0 };
        assert!(!Footprint { entries: 5, data_bytes: 500, newer: copy, older: copy }.is_wasteful());
    }
}
