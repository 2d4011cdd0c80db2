//! [`Listing`]: the entries of some key ranges or of individual keys, and the site's progress before they were read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3;

use super::Comparisons;
use super::contributions::hashed;
use super::unreadable::UNREADABLE;
use crate::causal::VersionVector;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Version};
use crate::record::merged::{FORMAT_VERSION, discards, is_merged_key};
use crate::tree::store::SumTerms;
use crate::tree::store::{Entry, ReapGuard, State, StoredValue, ValueHandle};

/// The maximum size of a listing. The last ranges are omitted to stay within it.
const LIST_BYTES: usize = 1024 * 1024;
/// The size of a listed entry without its key.
const ROW_BYTES: usize = 40;
/// The size of the values at which a listing of individual keys ends. It always has at least one key.
const VALUE_BYTES: usize = 1024 * 1024;
/// How many bytes of values on disk count as one byte of a listing. This limits how much a listing reads, and how often.
const READ_BYTES_PER_BYTE: usize = 256;

/// The progress of a site before the first entry of a listing was read.
///
/// The listed entries may be newer than this, but never older.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// The HLC up to which each origin was applied, ignoring dead letters.
    pub frontier: VersionVector,
    /// Like `frontier`, but ending before the first dead letter.
    pub claimed: VersionVector,
    /// The HLC up to which tombstones may have been removed. It does not advance while the entries are read.
    pub reaped: Hlc,
    /// The time on the site's clock, in milliseconds since the Unix epoch.
    pub clock_ms: u64,
    /// The writes that the site has dropped, encoded as in a seed (see `docs/internals/format.md`).
    pub dropped: Bytes,
}

/// An entry in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedKey {
    /// The key.
    pub key: Bytes,
    /// The version of the write that set or deleted the key.
    pub version: Version,
    /// The hash of the value and its expiry time, or `None` for a deleted key.
    pub value: Option<u64>,
    /// The expiry time in milliseconds since the Unix epoch, if there is one.
    pub deadline_ms: Option<u64>,
    /// For an entry of a merged value, its encoded contributions with hashes in place of their values. For a
    /// tombstone that has the version of its value, the discard that wrote it. Otherwise empty.
    pub contributions: Bytes,
    /// The value, in a listing of individual keys. Otherwise empty.
    pub stored_value: Bytes,
}

fn hash_of(value: &[u8], deadline_ms: Option<u64>) -> u64 {
    let mut hasher = Xxh3::new();
    hasher.update(&deadline_ms.unwrap_or_default().to_le_bytes());
    hasher.update(value);
    hasher.digest()
}

impl ListedKey {
    /// Lists an entry. A value on disk counts as unreadable until [`PendingRow::finish`] has read it.
    fn of(entry: Entry<'_>) -> Self {
        let deadline_ms = entry.deadline_ms();
        let hash =
            |value: StoredValue<'_>| value.resident().map_or(UNREADABLE, |value| hash_of(value, deadline_ms));
        Self {
            key: Bytes::copy_from_slice(entry.key()),
            version: entry.version,
            value: entry.value().map(hash),
            deadline_ms,
            contributions: entry
                .value()
                .filter(|_| is_merged_key(entry.key()))
                .and_then(|value| value.resident().map(hashed))
                .unwrap_or_default(),
            stored_value: Bytes::new(),
        }
    }

    /// Like [`of`](Self::of), but adds the discard to a tombstone that has one.
    fn in_state(state: &State, entry: Entry<'_>) -> Self {
        let mut row = Self::of(entry);
        if !entry.is_live()
            && let Some(discard) = state.discard_of(entry.key(), entry.version)
        {
            let mut encoded = vec![FORMAT_VERSION];
            discard.encode(&mut encoded);
            row.contributions = encoded.into();
        }
        row
    }

    /// Returns the write that discarded the value with this row's version, if the row is such a tombstone.
    pub(super) fn discarded_by(&self) -> Option<Version> {
        discards(&self.contributions).next().map(|discard| discard.latest_version())
    }
}

/// A row that was copied under the lock. Its value may still have to be read from disk.
#[derive(Debug)]
struct PendingRow {
    row: ListedKey,
    on_disk: Option<ValueHandle>,
}

impl PendingRow {
    fn of(state: &State, entry: Entry<'_>, with_value: bool) -> Self {
        let (mut row, mut on_disk) = (ListedKey::in_state(state, entry), None);
        match entry.value() {
            Some(StoredValue::OnDisk(value)) => on_disk = Some(value.handle()),
            Some(StoredValue::Resident(value)) if with_value => {
                row.stored_value = Bytes::copy_from_slice(value)
            }
            _ => {}
        }
        Self { row, on_disk }
    }

    fn bytes(&self) -> usize {
        let to_read = self.on_disk.as_ref().map_or(0, ValueHandle::len);
        self.row.key.len() + self.row.contributions.len() + ROW_BYTES + to_read / READ_BYTES_PER_BYTE
    }

    /// Reads the value if it is on disk. Blocks.
    fn finish(self, with_value: bool) -> ListedKey {
        let Some(Ok(value)) = self.on_disk.as_ref().map(ValueHandle::read) else { return self.row };
        let hash = hash_of(&value, self.row.deadline_ms);
        ListedKey {
            value: Some(hash),
            stored_value: if with_value { value } else { Bytes::new() },
            ..self.row
        }
    }
}

/// A range of keys that was deleted by one write. It also applies to keys that have no entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedRange {
    /// The start of the range, inclusive.
    pub from: Bytes,
    /// The end of the range, exclusive.
    pub to: Bytes,
    /// The version of the delete.
    pub version: Version,
}

/// The entries that a site has in some key ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The ranges that are listed completely.
    pub ranges: BTreeSet<u32>,
    /// The progress of the site before the entries were read.
    pub reach: Reach,
    /// The deleted ranges.
    pub deleted: Vec<DeletedRange>,
    /// The entries, including tombstones.
    pub rows: Vec<ListedKey>,
    /// In a listing of individual keys, how many of the requested keys it covers. Otherwise zero.
    pub answered_keys: usize,
}

/// A listing under construction, limited in size.
#[derive(Debug)]
struct Collected {
    terms: SumTerms,
    wanted: Vec<bool>,
    rows: BTreeMap<u32, Vec<PendingRow>>,
    bytes: usize,
}

impl Collected {
    fn new(terms: SumTerms, ranges: &BTreeSet<u32>) -> Self {
        let mut wanted = vec![false; terms.ranges.count()];
        for range in ranges {
            if let Some(wanted) = wanted.get_mut(*range as usize) {
                *wanted = true;
            }
        }
        Self { terms, wanted, rows: BTreeMap::new(), bytes: 0 }
    }

    /// Adds an entry if it is in a wanted range and within the interest.
    fn take(&mut self, state: &State, entry: Entry<'_>) {
        let range = self.terms.ranges.of(entry.key());
        if !self.wanted[range as usize] || !self.terms.interest.contains(entry.key()) {
            return;
        }
        let row = PendingRow::of(state, entry, false);
        self.bytes += row.bytes();
        self.rows.entry(range).or_default().push(row);
        while self.bytes > LIST_BYTES && self.rows.len() > 1 {
            let Some((last, rows)) = self.rows.pop_last() else { return };
            // Drop this range and all later ones, including those that have no entries yet.
            self.wanted[last as usize..].fill(false);
            self.bytes -= rows.iter().map(PendingRow::bytes).sum::<usize>();
        }
    }
}

impl<'a> Comparisons<'a> {
    /// Lists the entries of the given ranges. Omits the last ranges if the listing would exceed its size limit.
    ///
    /// # Errors
    /// Fails for the same reasons as [`range_sums`](Self::range_sums).
    pub async fn list_ranges(self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<Listing, Error> {
        self.list_ranges_boxed(terms, ranges).await
    }

    #[inline(never)]
    fn list_ranges_boxed(
        self,
        terms: &'a SumTerms,
        ranges: &'a BTreeSet<u32>,
    ) -> BoxFuture<'a, Result<Listing, Error>> {
        Box::pin(async move {
            let mut turn = self.state.pace.turn(true).await?;
            let (tree, terms, ranges) = (self.tree.clone(), terms.clone(), ranges.clone());
            let listing = async move {
                let (listing, took, bytes) = tree.comparisons().list(&terms, &ranges).await?;
                turn.listed(took, bytes);
                Ok(listing)
            };
            self.tasks.finish(format!("list ranges of {}", self.identity.tree), listing).await
        })
    }

    /// Returns the listing, the time spent on it, and its size in bytes.
    async fn list(self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<(Listing, Duration, u64), Error> {
        let era = self.era()?;
        let (reach, deleted, _reading) = self.reach(terms).await;
        let mut collected = Collected::new(terms.clone(), ranges);
        let (mut at, mut took) = (Some(0), Duration::ZERO);
        while let Some(from) = at {
            let (applied, most) = (self.applied.clone(), self.limits.reap_slots);
            let step = self.tasks.blocking(move || {
                let began = Instant::now();
                let state = applied.read();
                let next = state.collect_some(from, most, |entry| collected.take(&state, entry));
                (next, collected, began.elapsed())
            });
            let more;
            (at, collected, more) = step.await?;
            took += more;
            tokio::task::yield_now().await;
        }
        self.check_era(&era)?;
        let Collected { wanted, rows, bytes, .. } = collected;
        let whole = ranges.iter().copied();
        let whole = whole.filter(|range| wanted.get(*range as usize).is_some_and(|wanted| *wanted));
        let rows = self.finish_rows(rows.into_values().flatten().collect(), false).await?;
        Ok((Listing { ranges: whole.collect(), reach, deleted, rows, answered_keys: 0 }, took, bytes as u64))
    }

    async fn finish_rows(self, rows: Vec<PendingRow>, with_values: bool) -> Result<Vec<ListedKey>, Error> {
        let reads = rows.iter().any(|row| row.on_disk.is_some());
        let finish = move || rows.into_iter().map(|row| row.finish(with_values)).collect();
        if reads { self.tasks.blocking(finish).await } else { Ok(finish()) }
    }

    /// Captures the progress of this site. No more tombstones are removed until the guard is dropped.
    pub(super) async fn reach(self, terms: &SumTerms) -> (Reach, Vec<DeletedRange>, ReapGuard) {
        // Get the promise before reading the state. Any later write has a higher HLC.
        let closed = self.tree.local_closed().await;
        let (own, clock_ms) = (self.identity.origin(), self.tree.0.clock.shown_millis());
        let state = self.applied.read();
        let mut frontier = state.progress().frontier.clone();
        let marks = state.progress().watermarks.origin(own);
        let last = marks.and_then(|marks| marks.iter().map(|(_, mark)| mark.hlc).max());
        frontier.raise(own, closed.max(last.unwrap_or(Hlc::ZERO)));
        let deleted = state.range_tombstones().iter().filter_map(|(from, to, cut)| {
            terms.interest.clip(from, to).map(|(from, to)| DeletedRange { from, to, version: cut.version })
        });
        let deleted = deleted.collect();
        let reach = Reach {
            claimed: state.parked().claimed(&frontier),
            frontier,
            reaped: state.progress().reaped,
            clock_ms,
            dropped: self.tree.letters().dropped_for(&state, &terms.interest).encode(),
        };
        (reach, deleted, state.begin_reading())
    }

    /// Lists the entries of the leading `keys` with their values. [`Listing::answered_keys`] says how many fit.
    ///
    /// This looks up only the given keys, so it is not paced like a scan.
    ///
    /// # Errors
    /// Returns `Unavailable` while the tree is being seeded, and `Conflict` if a key is outside the interest of either
    /// site.
    pub async fn list_keys(self, terms: &SumTerms, keys: &[Bytes]) -> Result<Listing, Error> {
        let (era, held) = (self.era()?, self.tree.interest());
        // Omitting such a key would make it look deleted.
        if !keys.iter().all(|key| terms.interest.contains(key) && held.contains(key)) {
            let message = format!(
                "a requested key of tree {} is not stored by both sites; if an interest has changed, try again",
                self.identity.tree
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let (reach, _, _reading) = self.reach(terms).await;
        let mut listing = Listing { reach, ..Listing::default() };
        let rows = self.look_up_keys(keys, &mut listing);
        self.check_era(&era)?;
        listing.rows = self.finish_rows(rows, true).await?;
        Ok(listing)
    }

    /// Returns the rows of the leading `keys`, and adds their number and their deleted ranges to `listing`.
    fn look_up_keys(self, keys: &[Bytes], listing: &mut Listing) -> Vec<PendingRow> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        let state = self.applied.read();
        for key in keys {
            if let Some(entry) = state.find(key) {
                bytes += entry.value().map_or(0, |value| value.len());
                rows.push(PendingRow::of(&state, entry, true));
            }
            if let Some(deletion) = state.range_tombstones().covering(key) {
                let to = [&key[..], &[0]].concat().into();
                listing.deleted.push(DeletedRange { from: key.clone(), to, version: deletion.version });
            }
            listing.answered_keys += 1;
            if bytes >= VALUE_BYTES {
                break;
            }
        }
        rows
    }
}
