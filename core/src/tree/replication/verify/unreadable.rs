//! Finds the values that cannot be read from disk, and recognizes intact copies of them.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::Comparisons;
use super::listing::{ListedKey, Listing};
use super::run::MOST_FOUND;
use crate::error::Error;
use crate::record::Interest;
use crate::tree::store::{StoredValue, ValueHandle, value_digest};

/// Stands in a listing for the hash of a value that cannot be read.
pub(super) const UNREADABLE: u64 = u64::MAX;

impl Comparisons<'_> {
    /// Returns the keys within `interest` whose values have failed a read, at most as many as one repair handles.
    pub(in crate::tree) async fn damaged_values(
        self,
        interest: &Interest,
    ) -> Result<Vec<(Bytes, ValueHandle)>, Error> {
        if !self.tree.has_values_on_disk() || self.tree.value_usage().damaged_files.is_empty() {
            return Ok(Vec::new());
        }
        let (applied, interest, most) = (self.applied.clone(), interest.clone(), self.limits.reap_slots);
        let scan = move || {
            let (mut next, mut found) = (Some(0), Vec::new());
            while let Some(from) = next.filter(|_| found.len() < MOST_FOUND) {
                next = applied.read().collect_some(from, most, |entry| {
                    if entry.is_damaged()
                        && interest.contains(entry.key())
                        && let Some(StoredValue::OnDisk(value)) = entry.value()
                    {
                        found.push((Bytes::copy_from_slice(entry.key()), value.handle()));
                    }
                });
            }
            found
        };
        self.tasks.blocking(scan).await
    }

    /// Returns the keys for which a peer's listing has exactly the value that this site has written to disk.
    pub(super) fn intact_copies(self, there: &Listing) -> BTreeSet<Bytes> {
        let state = self.applied.read();
        let is_intact = |row: &&ListedKey| {
            let Some(StoredValue::OnDisk(stored)) = state.find(&row.key).and_then(|entry| entry.value())
            else {
                return false;
            };
            stored.digest() == value_digest(&row.key, row.version, row.deadline_ms, &row.stored_value)
        };
        there.rows.iter().filter(is_intact).map(|row| row.key.clone()).collect()
    }
}
