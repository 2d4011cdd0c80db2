//! Merges a hidden entry of a merged value with its row in a seed, one contribution at a time. Does no I/O.
//!
//! The two states of a contribution are joined. In addition, the rule for plain keys applies: a side that covers a value
//! and lacks it has removed it, unless that side lists the write as dropped.

use bytes::Bytes;

use super::join::JoinedKey;
use super::record::SeedRecord;
use super::rules::MergeRules;
use crate::id::{Lsn, Version};
use crate::record::merged::{Contribution, FORMAT_VERSION, contributions};
use crate::tree::replication::contribution_pairs::pairs;
use crate::tree::store::EntryImage;

impl JoinedKey {
    /// Returns the values of the local entry and of the row. A missing one is empty.
    pub(super) fn values(&self) -> (&[u8], &[u8]) {
        let [here, row] = [&self.here, &self.row]
            .map(|image| image.as_ref().and_then(EntryImage::resident).unwrap_or_default());
        (here, row)
    }
}

impl MergeRules {
    /// Returns the state of a contribution after the seed, or `None` if it is absent.
    pub(super) fn resolve_contribution<'a>(
        &self,
        key: &[u8],
        here: Option<Contribution<'a>>,
        row: Option<Contribution<'a>>,
    ) -> Option<Contribution<'a>> {
        if let Some(forced) = self.forced_contribution(here, row) {
            return forced;
        }
        let is_only_in = |one: Contribution<'_>, other: Option<Contribution<'_>>| {
            one.is_live() && other.is_none_or(|other| other.hlc < one.hlc)
        };
        if let Some(here) = here
            && is_only_in(here, row)
            && !self.horizons.keeps(here.version(), false)
            && self.was_removed_there(key, here.version())
        {
            // The sender has reaped the removal, so the write that made it is unknown. The value's own version is lower
            // than that of any real removal.
            return Some(here.removed_by(here.version()));
        }
        let row = row.filter(|row| !(is_only_in(*row, here) && self.was_removed_here(key, row.version())));
        match (here, row) {
            (Some(here), Some(row)) => Some(here.joined(row)),
            (here, row) => here.or(row).map(|only| Contribution { increment: None, ..only }),
        }
    }

    pub(super) fn was_removed_there(&self, key: &[u8], version: Version) -> bool {
        self.covers(&self.theirs, key, version) && !self.dropped_there.contains(version, key)
    }

    fn was_removed_here(&self, key: &[u8], version: Version) -> bool {
        SeedRecord::is_whole(self.widening.as_ref(), key)
            && self.covers(&self.mine, key, version)
            && !self.dropped_here.contains(version, key)
    }

    /// Returns the contributions of an entry after the seed and their greatest version, or `None` if they stay as they
    /// are.
    pub(super) fn resolve_entry(&self, key: &[u8], here: &[u8], row: &[u8]) -> Option<(Vec<u8>, Version)> {
        let (mut encoded, mut latest) = (vec![FORMAT_VERSION], None);
        for resolved in pairs(here, row).filter_map(|(here, row)| self.resolve_contribution(key, here, row)) {
            resolved.encode(&mut encoded);
            latest = latest.max(Some(resolved.latest_version()));
        }
        latest.filter(|_| encoded != here).map(|latest| (encoded, latest))
    }

    /// Returns the hidden entry of a key after the seed.
    pub(super) fn resolve_image(&self, pair: &JoinedKey) -> Option<EntryImage> {
        let (here, row) = pair.values();
        let Some((value, version)) = self.resolve_entry(&pair.key, here, row) else {
            return pair.here.clone();
        };
        // Like every row of a seed, the result has no position in this log.
        let (key, value) = (pair.key.clone(), Some(Bytes::from(value).into()));
        Some(EntryImage { key, value, version, lsn: Lsn::ZERO, deadline_ms: None })
    }
}

/// Returns the memory that a hidden entry needs. Like a tombstone, one without live contributions counts as free.
pub(super) fn needed_bytes(entry: Option<&EntryImage>) -> u64 {
    let has_live = |value: &[u8]| contributions(value).live().next().is_some();
    entry.filter(|entry| entry.resident().is_some_and(has_live)).map_or(0, EntryImage::live_bytes)
}
