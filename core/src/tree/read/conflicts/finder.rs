//! [`ConflictFinder`]: replays the log without its values, and finds the writes that lost a conflict. Does no I/O.
//!
//! A conflict shows when a write from another site arrives and meets the latest write of its key. The two are
//! concurrent if neither is among the dependencies of the other. The lower version loses, and it can be either one:
//! the write that arrives, or the one that it replaces. This is the rule by which the state counts conflicts.
//!
//! The finder needs the latest write of each key in the log. To bound its memory, it forgets the oldest ones. Most
//! arriving writes have seen those, so they cannot conflict. For the others, the caller reads the older log again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use crate::causal::VersionVector;
use crate::contract::Change;
use crate::id::{Lsn, OriginTag, Version};
use crate::record::Kind;
use crate::tree::store::{RangeDeletion, RangeTombstones};

/// An estimate of the memory that a remembered write takes, in addition to its keys and dependencies.
const WRITE_BYTES: usize = 128;

/// A write in the log.
#[derive(Debug)]
pub(super) struct LoggedWrite {
    pub(super) change: Change,
    /// The writes of other origins that its writer had seen.
    pub(super) deps: Arc<VersionVector>,
    /// Whether the write changed the tree when it arrived.
    pub(super) took_effect: bool,
}

/// A conflict, with the losing write given by its position.
#[derive(Debug)]
pub(super) struct FoundConflict {
    pub(super) key: Bytes,
    pub(super) loser: Lsn,
    pub(super) winner: Version,
    /// The position of the write whose arrival revealed the conflict.
    pub(super) revealed_at: Lsn,
}

/// What the finder remembers of a write.
#[derive(Clone, Debug)]
struct WriteSummary {
    version: Version,
    lsn: Lsn,
    deps: Arc<VersionVector>,
    has_value: bool,
}

impl WriteSummary {
    fn of(LoggedWrite { change, deps, .. }: &LoggedWrite) -> Self {
        Self {
            version: change.version,
            lsn: change.lsn,
            deps: deps.clone(),
            has_value: change.kind == Kind::Set,
        }
    }

    fn has_seen(&self, other: Version) -> bool {
        other.origin == self.version.origin || self.deps.get(other.origin) >= other.hlc
    }

    fn bytes(&self, key_bytes: usize) -> usize {
        WRITE_BYTES + key_bytes + 16 * self.deps.len()
    }
}

#[derive(Debug)]
struct RangeSummary {
    from: Box<[u8]>,
    to: Box<[u8]>,
    write: WriteSummary,
}

impl RangeSummary {
    fn bytes(&self) -> usize {
        // The keys are stored again in the fragments.
        2 * self.write.bytes(self.from.len() + self.to.len())
    }

    fn add_to(&self, fragments: &mut RangeTombstones) {
        fragments.insert(
            &self.from,
            &self.to,
            RangeDeletion { version: self.write.version, lsn: self.write.lsn },
        );
    }
}

/// The keys whose forgotten writes must be read again.
#[derive(Debug, Default)]
pub(super) struct WantedKeys {
    keys: BTreeSet<Bytes>,
    ranges: Vec<(Bytes, Bytes)>,
}

impl WantedKeys {
    fn include(&self, change: &Change) -> bool {
        let key = &change.key;
        match &change.end_key {
            None => self.keys.contains(key) || self.ranges.iter().any(|(from, to)| from <= key && key < to),
            Some(end) => {
                self.keys.range::<Bytes, _>(key..).next().is_some_and(|wanted| wanted < end)
                    || self.ranges.iter().any(|(from, to)| from < end && key < to)
            }
        }
    }
}

/// The latest write of each key in the part of the log that has been replayed.
#[derive(Debug)]
pub(super) struct ConflictFinder {
    own: OriginTag,
    keys: BTreeMap<Box<[u8]>, WriteSummary>,
    ranges: BTreeMap<Lsn, RangeSummary>,
    /// Finds the newest of `ranges` that covers a key.
    fragments: RangeTombstones,
    bytes: usize,
    /// The newest forgotten write of each origin.
    forgotten: VersionVector,
    /// All forgotten writes are before this position.
    forgotten_until: Lsn,
    /// The newest range delete of each origin.
    newest_ranges: VersionVector,
}

impl ConflictFinder {
    pub(super) fn new(own: OriginTag) -> Self {
        Self {
            own,
            keys: BTreeMap::new(),
            ranges: BTreeMap::new(),
            fragments: RangeTombstones::default(),
            bytes: 0,
            forgotten: VersionVector::default(),
            forgotten_until: Lsn::ZERO,
            newest_ranges: VersionVector::default(),
        }
    }

    /// Returns an estimate of the memory in use.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn forgotten_until(&self) -> Lsn {
        self.forgotten_until
    }

    /// Replays the next write of the log, and returns the conflicts that it reveals.
    ///
    /// `unlogged` returns the version that the key had if the log does not contain its write, because that was trimmed
    /// or came with a seed.
    pub(super) fn replay(
        &mut self,
        write: &LoggedWrite,
        unlogged: impl FnOnce() -> Option<Version>,
    ) -> Vec<FoundConflict> {
        // A local write comes after everything before it in the log.
        let found = match &write.change.end_key {
            _ if write.change.version.origin == self.own => Vec::new(),
            None => self.conflict_of_key(write, unlogged).into_iter().collect(),
            Some(end) => self.conflicts_of_range(write, end),
        };
        self.remember(write);
        found
    }

    fn conflict_of_key(
        &self,
        write: &LoggedWrite,
        unlogged: impl FnOnce() -> Option<Version>,
    ) -> Option<FoundConflict> {
        let (arriving, key) = (WriteSummary::of(write), &write.change.key);
        let range = self.fragments.covering(key).and_then(|cut| self.ranges.get(&cut.lsn));
        let candidates = self.keys.get(&key[..]).into_iter().chain(range.map(|range| &range.write));
        let latest = candidates.max_by_key(|latest| latest.version);
        if write.took_effect || latest.is_some_and(|latest| latest.version >= arriving.version) {
            return judge(key, &arriving, latest?);
        }
        let winner = unlogged().filter(|winner| *winner > arriving.version && !arriving.has_seen(*winner))?;
        Some(FoundConflict { key: key.clone(), loser: arriving.lsn, winner, revealed_at: arriving.lsn })
    }

    /// A range delete conflicts with each concurrent value in its range, but not with other deletes.
    fn conflicts_of_range(&self, write: &LoggedWrite, end: &[u8]) -> Vec<FoundConflict> {
        let arriving = WriteSummary::of(write);
        if write.change.key[..] >= *end {
            return Vec::new();
        }
        let within = (Bound::Included(&write.change.key[..]), Bound::Excluded(end));
        let conflicts = self.keys.range::<[u8], _>(within).filter_map(|(key, latest)| {
            let is_deleted = self.fragments.covering(key).is_some_and(|cut| cut.version > latest.version);
            let is_decided = write.took_effect || latest.version > arriving.version;
            (latest.has_value && !is_deleted && is_decided).then(|| judge(key, &arriving, latest)).flatten()
        });
        conflicts.collect()
    }

    fn remember(&mut self, write: &LoggedWrite) {
        if !write.took_effect {
            return;
        }
        let (summary, key) = (WriteSummary::of(write), &write.change.key[..]);
        if let Some(end) = &write.change.end_key {
            let range = RangeSummary { from: key.into(), to: end[..].into(), write: summary };
            range.add_to(&mut self.fragments);
            self.bytes += range.bytes();
            self.bytes -= self.ranges.insert(write.change.lsn, range).map_or(0, |same| same.bytes());
        } else if self.keys.get(key).is_none_or(|latest| latest.version < summary.version) {
            self.bytes += summary.bytes(key.len());
            self.bytes -= self.keys.insert(key.into(), summary).map_or(0, |older| older.bytes(key.len()));
        }
    }

    /// Forgets the oldest writes if more than `limit` bytes are in use. `end` is the position after the last replayed
    /// write.
    pub(super) fn shrink(&mut self, limit: usize, end: Lsn) {
        if self.bytes <= limit {
            return;
        }
        // Freeing half of the limit at once keeps this rare.
        while self.bytes > limit / 2 {
            let positions = self.keys.values().map(|write| write.lsn).chain(self.ranges.keys().copied());
            let Some(oldest) = positions.min() else { break };
            self.forget_before(oldest.advanced(end.since(oldest).div_ceil(4).max(1)));
        }
        self.fragments = RangeTombstones::default();
        self.ranges.values().for_each(|range| range.add_to(&mut self.fragments));
    }

    fn forget_before(&mut self, cutoff: Lsn) {
        let Self { keys, ranges, bytes, forgotten, .. } = self;
        let mut keeps = |write: &WriteSummary, size: usize| {
            if write.lsn < cutoff {
                forgotten.raise(write.version.origin, write.version.hlc);
                *bytes -= size;
            }
            write.lsn >= cutoff
        };
        keys.retain(|key, write| keeps(write, write.bytes(key.len())));
        ranges.retain(|_, range| keeps(&range.write, range.bytes()));
        self.forgotten_until = self.forgotten_until.max(cutoff);
    }

    /// Looks ahead at the next `writes`, and returns the keys for which those at or after `from` need the forgotten
    /// writes, if any. Before replaying them, pass the log up to [`forgotten_until`](Self::forgotten_until) to
    /// [`recall`](Self::recall).
    pub(super) fn wanted(&mut self, writes: &[LoggedWrite], from: Lsn) -> Option<WantedKeys> {
        let mut wanted: Option<WantedKeys> = None;
        for write in writes {
            let Change { version, lsn, kind, .. } = write.change;
            if kind == Kind::DeleteRange {
                self.newest_ranges.raise(version.origin, version.hlc);
            }
            if self.forgotten.is_empty() || lsn < from || version.origin == self.own {
                continue;
            }
            // A concurrent range delete looks like the latest write of a key that survived it and was then forgotten.
            let (arriving, mut rivals) =
                (WriteSummary::of(write), self.forgotten.iter().chain(self.newest_ranges.iter()));
            if rivals.all(|(origin, hlc)| arriving.has_seen(Version { hlc, origin })) {
                continue;
            }
            let (wanted, key) = (wanted.get_or_insert_default(), write.change.key.clone());
            match &write.change.end_key {
                None => _ = wanted.keys.insert(key),
                Some(end) => wanted.ranges.push((key, end.clone())),
            }
        }
        wanted
    }

    /// Remembers a forgotten write again if it is wanted.
    pub(super) fn recall(&mut self, write: &LoggedWrite, wanted: &WantedKeys) {
        if write.change.lsn < self.forgotten_until && wanted.include(&write.change) {
            self.remember(write);
        }
    }
}

/// Returns the conflict between an arriving write and the latest write of `key`, if they are concurrent.
fn judge(key: &[u8], arriving: &WriteSummary, latest: &WriteSummary) -> Option<FoundConflict> {
    // In an eventual tree, a write can arrive after the write that overwrote it, so check both directions.
    if arriving.has_seen(latest.version) || latest.has_seen(arriving.version) {
        return None;
    }
    let (loser, winner) =
        if arriving.version < latest.version { (arriving, latest) } else { (latest, arriving) };
    let key = Bytes::copy_from_slice(key);
    Some(FoundConflict { key, loser: loser.lsn, winner: winner.version, revealed_at: arriving.lsn })
}
