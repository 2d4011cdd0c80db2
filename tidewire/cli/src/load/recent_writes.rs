//! [`RecentWrites`]: the versions of the newest plain values and counters that a load has written. Does no I/O.
//!
//! A range delete from one site can arrive after a newer write from another. It spares that write at the source, so the
//! load has to spare it too.

use std::collections::BTreeMap;

use tidewire_core::id::Version;

/// The approximate memory of an entry, in addition to its key.
const ENTRY_BYTES: usize = 96;

#[derive(Clone, Copy)]
pub(super) struct RecentWrite {
    pub(super) version: Version,
    pub(super) deadline_ms: Option<u64>,
}

pub(super) struct RecentWrites {
    writes: BTreeMap<Vec<u8>, RecentWrite>,
    bytes: usize,
    max_bytes: usize,
    /// The highest version that was dropped to stay within `max_bytes`.
    dropped: Option<Version>,
}

impl RecentWrites {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self { writes: BTreeMap::new(), bytes: 0, max_bytes, dropped: None }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<RecentWrite> {
        self.writes.get(key).copied()
    }

    /// Records the last write of a key, or with `None` that it has no plain value with a version.
    pub(super) fn set(&mut self, key: &[u8], write: Option<RecentWrite>) {
        let before = match write {
            Some(write) => self.writes.insert(key.to_vec(), write),
            None => self.writes.remove(key),
        };
        self.bytes += write.map_or(0, |_| key.len() + ENTRY_BYTES);
        self.bytes -= before.map_or(0, |_| key.len() + ENTRY_BYTES);
        if self.bytes > self.max_bytes {
            self.drop_older_half();
        }
    }

    fn drop_older_half(&mut self) {
        let mut versions: Vec<Version> = self.writes.values().map(|write| write.version).collect();
        let middle = versions.len() / 2;
        let median = *versions.select_nth_unstable(middle).1;
        self.writes.retain(|_, write| write.version > median);
        self.bytes = self.writes.keys().map(|key| key.len() + ENTRY_BYTES).sum();
        self.dropped = self.dropped.max(Some(median));
    }

    /// Applies a range delete, and returns the keys that it spares, in order. Without a version, it spares none.
    /// Returns `None` if it is too old to tell.
    pub(super) fn delete_range(
        &mut self,
        from: &[u8],
        to: &[u8],
        version: Option<Version>,
    ) -> Option<Vec<Vec<u8>>> {
        if version.is_some() && self.dropped >= version {
            return None;
        }
        let within = self.writes.range(from.to_vec()..to.to_vec());
        let (spared, deleted): (Vec<_>, Vec<_>) = within
            .map(|(key, write)| (key.clone(), write.version))
            .partition(|(_, written)| version.is_some_and(|version| *written >= version));
        for (key, _) in deleted {
            self.set(&key, None);
        }
        Some(spared.into_iter().map(|(key, _)| key).collect())
    }
}
