//! [`Tree::verify`]: one comparison with another site, from the sums to the keys that differ.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::Instant;

use super::difference::{Difference, Shown, Side, Verdict, judge};
use super::listing::{ListedKey, Listing, Reach};
use super::ranges::{KeyRanges, RangeSum};
use super::sums::{RangeSums, SumTerms};
use crate::causal::VersionVector;
use crate::dead_letters::DroppedWrites;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Lsn, Version};
use crate::tree::Tree;
use crate::tree::store::{RangeDeletion, RangeTombstones};
use crate::tree::streams::{Append, Appended};

/// Ranges that are asked for at once: a request is the first frame of a link, and those are small.
const RANGES_AT_ONCE: usize = 8_192;
/// How long keys on their way are asked for again.
const ROUND_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before that.
const PAUSE: Duration = Duration::from_millis(250);
/// Differences after which a comparison ends: such a tree is to be seeded anew.
const MOST_FOUND: usize = 10_000;

/// Another site that holds the same tree.
#[async_trait]
pub trait Replica: Send + Sync {
    /// Its name.
    fn site(&self) -> &ClusterId;

    /// Its sums over the live entries of each range, of one moment.
    ///
    /// # Errors
    /// When it cannot be reached, or answers nothing of this tree now.
    async fn range_sums(&self, terms: &SumTerms) -> Result<RangeSums, Error>;

    /// Its entries in some ranges, in as many of them as fit.
    ///
    /// # Errors
    /// As [`range_sums`](Self::range_sums).
    async fn list_ranges(&self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<Listing, Error>;

    /// Appends to a stream whose home it is. If the future is dropped, that happens or not.
    ///
    /// # Errors
    /// When it cannot be reached, or refuses; with the detail [`OutcomeUnknown`](crate::error::ErrorDetail::OutcomeUnknown) when
    /// its answer is lost.
    async fn append(&self, path: &str, append: &Append) -> Result<Appended, Error> {
        let said =
            format!("{} takes no appends from here ({path}, {} items)", self.site(), append.items.len());
        Err(Error::new(ErrorKind::Unavailable, said))
    }
}

/// A key in which two sites differ, or that could not be compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyDifference {
    /// The key.
    pub key: Bytes,
    /// Why it differs; None: the newer write is on its way to the other site.
    pub difference: Option<Difference>,
    /// The last write of the key as it is here, and whether that shows a value; None if there is nothing.
    pub here: Option<(Version, bool)>,
    /// The same of the other site.
    pub there: Option<(Version, bool)>,
}

/// The result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// How many live keys were compared.
    pub keys: u64,
    /// The digests of the compared keys, here and there. They are of two moments, so writes on their way make them differ.
    pub digests: (u128, u128),
    /// The keys that differ, in key order.
    pub differences: Vec<KeyDifference>,
    /// The keys whose newer write was on its way all the time, in key order.
    pub on_their_way: Vec<KeyDifference>,
    /// Of how many keys, about, nothing is known: their ranges differ, and the lists were full.
    pub left_out: u64,
    /// Up to which HLC this site had applied each origin.
    pub here: VersionVector,
    /// The same of the other site.
    pub there: VersionVector,
}

/// Finds the tree of a peer.
pub(in crate::tree) type FindReplica = Arc<dyn Fn(&str) -> Result<Arc<dyn Replica>, Error> + Send + Sync>;

impl Tree {
    /// Compares this tree with the same tree of a peer, while both take writes, and names the keys that really differ. Takes
    /// some seconds more while writes are on their way. Cancel-safe.
    ///
    /// # Errors
    /// `NotFound` for a peer to which the tree is not sent; `Unavailable` when it cannot be reached, runs an older version, or
    /// when either tree is being seeded; `Busy` soon after a long comparison; `Refused` if the peer lets this cluster read
    /// nothing; `Conflict` if the two hold no common keys.
    pub async fn verify(&self, peer: &str) -> Result<Verified, Error> {
        self.compare(&*self.replica(peer)?).await
    }

    /// The same tree on a peer.
    pub(in crate::tree) fn replica(&self, peer: &str) -> Result<Arc<dyn Replica>, Error> {
        let find = self.0.applied.replicas.lock().clone();
        let alone =
            || Error::new(ErrorKind::NotFound, format!("there is no peer {peer}: this tree has none"));
        find.ok_or_else(alone)?(peer)
    }

    /// From now on the trees of peers are found like this.
    #[doc(hidden)]
    pub fn declare_replicas(
        &self,
        find: impl Fn(&str) -> Result<Arc<dyn Replica>, Error> + Send + Sync + 'static,
    ) {
        *self.0.applied.replicas.lock() = Some(Arc::new(find));
    }

    /// As [`verify`](Self::verify), with any site.
    #[doc(hidden)]
    pub async fn compare(&self, other: &dyn Replica) -> Result<Verified, Error> {
        let at_ms = self.0.clock.shown_millis();
        let ranges = KeyRanges::for_keys(self.0.applied.read().live(at_ms));
        let asked = SumTerms { ranges, at_ms, interest: self.interest() };
        let theirs = other.range_sums(&asked).await?;
        let Some(common) = asked.interest.common(&theirs.interest) else {
            let said =
                format!("{} holds no keys of tree {} that are held here", other.site(), self.0.identity.tree);
            return Err(Error::new(ErrorKind::Conflict, said));
        };
        let terms = SumTerms { interest: common, ..asked };
        let ours = self.range_sums(&terms).await?;
        if theirs.sums.len() != ours.sums.len() {
            let said = format!("{} has sent sums of other ranges than it was asked for", other.site());
            return Err(Error::new(ErrorKind::Invalid, said));
        }
        let unequal =
            (0..).zip(ours.sums.iter().zip(&theirs.sums)).filter(|(_, (ours, theirs))| ours != theirs);
        let mut run = Run {
            open: unequal.map(|(range, _)| range).collect(),
            result: Verified {
                keys: ours.sums.iter().map(|sum| u64::from(sum.count)).sum(),
                digests: (RangeSum::digest(&ours.sums), RangeSum::digest(&theirs.sums)),
                ..Verified::default()
            },
            skew_ms: u64::try_from(self.0.limits.max_clock_skew.as_millis()).unwrap_or(u64::MAX),
            ..Run::default()
        };
        let until = Instant::now() + ROUND_TIMEOUT;
        loop {
            let (here, there) = match self.list_both(other, &terms, &run.next()).await {
                Ok(both) => both,
                // One of the two has to rest for long: what was found counts.
                Err(error) if error.kind() == ErrorKind::Busy && !run.seen.is_empty() => {
                    return Ok(run.finish(terms.ranges));
                }
                Err(error) => return Err(error),
            };
            run.compare(terms.ranges, &here, &there)?;
            if run.open.is_empty() || Instant::now() >= until || run.result.differences.len() >= MOST_FOUND {
                return Ok(run.finish(terms.ranges));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Lists ranges here, then what fitted of them there.
    async fn list_both(
        &self,
        other: &dyn Replica,
        terms: &SumTerms,
        ranges: &BTreeSet<u32>,
    ) -> Result<(Listing, Listing), Error> {
        let here = self.list_ranges(terms, ranges).await?;
        let there = other.list_ranges(terms, &here.ranges).await?;
        Ok((here, there))
    }
}

/// What one site shows, by key.
struct Shows<'l> {
    reach: &'l Reach,
    rows: BTreeMap<&'l [u8], &'l ListedKey>,
    deleted: RangeTombstones,
    dropped: DroppedWrites,
}

impl<'l> Shows<'l> {
    fn of(listing: &'l Listing) -> Result<Self, Error> {
        let mut deleted = RangeTombstones::default();
        for range in &listing.deleted {
            deleted.insert(&range.from, &range.to, RangeDeletion { version: range.version, lsn: Lsn::ZERO });
        }
        let dropped = DroppedWrites::decode(&listing.reach.dropped);
        let unread = || Error::new(ErrorKind::Invalid, "a list of dropped writes that cannot be read");
        Ok(Self {
            reach: &listing.reach,
            rows: listing.rows.iter().map(|row| (&row.key[..], row)).collect(),
            deleted,
            dropped: dropped.ok_or_else(unread)?,
        })
    }

    /// The last write of a key, when the clocks say `now`, and none of them said more than `most`.
    fn shown(&self, key: &[u8], (now, most): (u64, u64)) -> Option<Shown> {
        let entry = self.rows.get(key).map(|row| Shown {
            version: row.version,
            value: row.value.filter(|_| row.deadline_ms.is_none_or(|deadline| deadline > now)),
            fades: row.deadline_ms.is_some_and(|deadline| deadline <= most),
        });
        let cut = self.deleted.covering(key);
        let cut = cut.map(|cut| Shown { version: cut.version, value: None, fades: false });
        match (entry, cut) {
            (Some(entry), Some(cut)) if cut.version > entry.version => Some(cut),
            (entry, cut) => entry.or(cut),
        }
    }

    fn side(&self, key: &[u8], shown: Option<Shown>, newest: Option<Version>) -> Side<'_> {
        Side {
            shown,
            frontier: &self.reach.frontier,
            claimed: &self.reach.claimed,
            reaped: self.reach.reaped,
            dropped: newest.is_some_and(|newest| self.dropped.contains(newest, key)),
        }
    }
}

#[derive(Default)]
struct Run {
    /// The ranges that are not settled yet.
    open: BTreeSet<u32>,
    /// Those that were listed once.
    seen: BTreeSet<u32>,
    /// Keys on their way, with the newest write of each when it was first looked at.
    waiting: BTreeMap<Bytes, (Version, KeyDifference)>,
    result: Verified,
    /// How far clocks may be apart.
    skew_ms: u64,
}

impl Run {
    /// The ranges to list next. Those that were not listed yet go first: others may stay open as long as somebody writes.
    fn next(&self) -> BTreeSet<u32> {
        let unseen: BTreeSet<u32> = self.open.difference(&self.seen).copied().take(RANGES_AT_ONCE).collect();
        if unseen.is_empty() { self.open.iter().copied().take(RANGES_AT_ONCE).collect() } else { unseen }
    }

    /// Judges the keys of the ranges that both sites list. Of those that were listed before, only the keys that were on their way:
    /// of a key that is written all the time, the write that was looked at first counts.
    fn compare(&mut self, ranges: KeyRanges, here: &Listing, there: &Listing) -> Result<(), Error> {
        let (ours, theirs) = (Shows::of(here)?, Shows::of(there)?);
        let now = here.reach.clock_ms.max(there.reach.clock_ms);
        let times = (now, now.saturating_add(self.skew_ms));
        let both: BTreeSet<u32> = here.ranges.intersection(&there.ranges).copied().collect();
        let rows = here.rows.iter().chain(&there.rows).map(|row| &row.key);
        let keys: BTreeSet<Bytes> = rows.chain(self.waiting.keys()).cloned().collect();
        let mut waits = BTreeSet::new();
        for key in keys {
            let range = ranges.of(&key);
            let before = self.waiting.remove(&key);
            if !both.contains(&range) || before.is_none() && self.seen.contains(&range) {
                self.waiting.extend(before.map(|before| (key, before)));
                continue;
            }
            let (our, their) = (ours.shown(&key, times), theirs.shown(&key, times));
            let version = |shown: Option<Shown>| shown.map(|shown| shown.version);
            let newest = version(our).max(version(their));
            let verdict = judge(&ours.side(&key, our, newest), &theirs.side(&key, their, newest));
            let seen = |shown: Option<Shown>| shown.map(|shown| (shown.version, shown.value.is_some()));
            let found = |difference| KeyDifference {
                key: key.clone(),
                difference,
                here: seen(our),
                there: seen(their),
            };
            match verdict {
                Verdict::Equal => {}
                Verdict::Found(difference) => self.result.differences.push(found(Some(difference))),
                Verdict::OnItsWay => {
                    let first = before.map(|(first, _)| first).or(newest);
                    // The other site has it, or what came after it.
                    let arrived = version(our).min(version(their)) >= first;
                    if let Some(first) = first.filter(|_| !arrived) {
                        let found = found(None);
                        self.waiting.insert(key, (first, found));
                        waits.insert(range);
                    }
                }
            }
        }
        self.open.retain(|range| !both.contains(range) || waits.contains(range));
        self.seen.extend(both);
        (self.result.here, self.result.there) = (here.reach.frontier.clone(), there.reach.frontier.clone());
        Ok(())
    }

    fn finish(mut self, ranges: KeyRanges) -> Verified {
        let unknown = self.open.difference(&self.seen).count() as u64;
        self.result.left_out = (unknown * self.result.keys).div_ceil(ranges.count() as u64);
        self.result.differences.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        self.result.on_their_way = self.waiting.into_values().map(|(_, found)| found).collect();
        self.result
    }
}
