//! [`Listing`]: the entries of some ranges without their values, and how far the site was before the first was read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3;

use super::sums::SumTerms;
use crate::causal::VersionVector;
use crate::error::Error;
use crate::id::{Hlc, Version};
use crate::tree::Tree;
use crate::tree::store::{Entry, ReapGuard};

/// Bytes of a list. With more, the last ranges are left out.
const LIST_BYTES: usize = 1024 * 1024;
/// The bytes of a listed key beside the key.
const ROW_BYTES: usize = 40;

/// How far a site was before the first entry was read: what it shows may be newer, never older.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// How far each origin was applied, dead letters passed over.
    pub frontier: VersionVector,
    /// The same up to the first dead letter.
    pub claimed: VersionVector,
    /// Up to which HLC deletes may be forgotten. Does not rise while the entries are read.
    pub reaped: Hlc,
    /// What its clock said, in milliseconds since 1970.
    pub clock_ms: u64,
    /// The writes that it has dropped, as a seed lists them (docs/format.md).
    pub dropped: Bytes,
}

/// An entry without its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedKey {
    /// The key.
    pub key: Bytes,
    /// The write that set or deleted it.
    pub version: Version,
    /// Hash of the value and its deadline; None for a deleted key.
    pub value: Option<u64>,
    /// When it expires, in milliseconds since 1970.
    pub deadline_ms: Option<u64>,
}

impl ListedKey {
    fn of(entry: Entry<'_>) -> Self {
        let deadline_ms = entry.deadline_ms();
        let hash = |value: &[u8]| {
            let mut hasher = Xxh3::new();
            hasher.update(&deadline_ms.unwrap_or_default().to_le_bytes());
            hasher.update(value);
            hasher.digest()
        };
        Self {
            key: Bytes::copy_from_slice(entry.key()),
            version: entry.version,
            value: entry.value().map(hash),
            deadline_ms,
        }
    }
}

/// A range of keys that was deleted at once. Holds for keys that have no entry, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedRange {
    /// Its first key.
    pub from: Bytes,
    /// The key behind the last.
    pub to: Bytes,
    /// The delete.
    pub version: Version,
}

/// What a site shows in some ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The ranges that are whole in it.
    pub ranges: BTreeSet<u32>,
    /// How far the site was before.
    pub reach: Reach,
    /// The deleted ranges.
    pub deleted: Vec<DeletedRange>,
    /// The entries, deleted ones included.
    pub rows: Vec<ListedKey>,
}

/// A list in the making, bounded in bytes.
#[derive(Debug)]
pub(in crate::tree) struct Collected {
    terms: SumTerms,
    wanted: Vec<bool>,
    rows: BTreeMap<u32, Vec<ListedKey>>,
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

    /// Takes an entry, if it is one of those.
    pub(in crate::tree) fn take(&mut self, entry: Entry<'_>) {
        let range = self.terms.ranges.of(entry.key());
        if !self.wanted[range as usize] || !self.terms.interest.contains(entry.key()) {
            return;
        }
        self.bytes += entry.key().len() + ROW_BYTES;
        self.rows.entry(range).or_default().push(ListedKey::of(entry));
        while self.bytes > LIST_BYTES && self.rows.len() > 1 {
            let Some((last, rows)) = self.rows.pop_last() else { return };
            // All from there on, also those of which nothing has come yet.
            self.wanted[last as usize..].fill(false);
            self.bytes -= rows.iter().map(|row| row.key.len() + ROW_BYTES).sum::<usize>();
        }
    }
}

impl Tree {
    /// Lists the entries of some ranges, as many of them as fit.
    ///
    /// # Errors
    /// As [`range_sums`](Self::range_sums).
    #[doc(hidden)]
    pub async fn list_ranges(&self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<Listing, Error> {
        let mut turn = self.0.applied.comparing.turn(true).await?;
        let (tree, terms, ranges) = (self.clone(), terms.clone(), ranges.clone());
        let listing = async move {
            let (listing, took, bytes) = tree.list(&terms, &ranges).await?;
            turn.listed(took, bytes);
            Ok(listing)
        };
        self.0.tasks.finish(format!("list ranges of {}", self.0.identity.tree), listing).await
    }

    /// The list, how long it took, and how many bytes it has.
    async fn list(
        &self,
        terms: &SumTerms,
        ranges: &BTreeSet<u32>,
    ) -> Result<(Listing, Duration, u64), Error> {
        let era = self.era()?;
        let (reach, deleted, _reading) = self.reach(terms).await;
        let mut collected = Collected::new(terms.clone(), ranges);
        let (mut at, mut took) = (Some(0), Duration::ZERO);
        while let Some(from) = at {
            let (applied, most) = (self.0.applied.clone(), self.0.limits.reap_slots);
            let step = self.0.tasks.blocking(move || {
                let began = Instant::now();
                let next = applied.read().collect_some(from, most, &mut collected);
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
        let rows = rows.into_values().flatten().collect();
        Ok((Listing { ranges: whole.collect(), reach, deleted, rows }, took, bytes as u64))
    }

    /// Notes how far this site is. Nothing more is forgotten until the guard is dropped.
    async fn reach(&self, terms: &SumTerms) -> (Reach, Vec<DeletedRange>, ReapGuard) {
        // Before the look at the state: what is written after it has a higher HLC.
        let closed = self.0.writer.local_promise().await.unwrap_or(Hlc::ZERO);
        let (own, clock_ms) = (self.0.identity.origin(), self.0.clock.shown_millis());
        let state = self.0.applied.read();
        let mut frontier = state.progress().frontier.clone();
        let marks = state.progress().watermarks.origin(own);
        let last = marks.and_then(|marks| marks.iter().map(|(_, mark)| mark.hlc).max());
        frontier.raise(own, closed.max(last.unwrap_or(Hlc::ZERO)));
        let deleted =
            state.range_tombstones().iter().filter(|(from, to, _)| terms.interest.overlaps(from, to));
        let deleted = deleted.map(|(from, to, cut)| DeletedRange {
            from: Bytes::copy_from_slice(from),
            to: Bytes::copy_from_slice(to),
            version: cut.version,
        });
        let deleted = deleted.collect();
        let reach = Reach {
            claimed: state.parked().claimed(&frontier),
            frontier,
            reaped: state.progress().reaped,
            clock_ms,
            dropped: self.dropped_for(&state, &terms.interest).encode(),
        };
        (reach, deleted, state.begin_reading())
    }
}
