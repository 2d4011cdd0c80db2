//! [`Tree::verify`]: runs one comparison with another site, from the range sums to the list of differing keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Comparisons;
use super::background::{Background, Refusals};
use super::contributions::{self, Mismatch};
use super::difference::{Difference, Shown, Side, Verdict, judge};
use super::listing::{ListedKey, Listing, Reach};
use super::pace::ComparisonPace;
use super::sums::RangeSums;
use crate::causal::VersionVector;
use crate::dead_letters::DroppedWrites;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc, Lsn, OriginTag, Version};
use crate::limits::extend_timeout;
use crate::record::Interest;
use crate::record::merged::is_merged_key;
use crate::tree::Tree;
use crate::tree::store::{KeyRanges, RangeSum, SumTerms};
use crate::tree::store::{RangeDeletion, RangeTombstones};
use crate::tree::streams::{Append, Appended};

/// The maximum number of ranges per request. A request is the first frame of a link, which must be small.
const RANGES_AT_ONCE: usize = 8_192;
/// How long keys with writes in transit are rechecked.
const ROUND_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two checks.
const PAUSE: Duration = Duration::from_millis(250);
/// How long a comparison of all keys waits for a busy site, and how often it asks.
const LONGEST_BUSY: Duration = Duration::from_mins(10);
const BUSY_PAUSE: Duration = Duration::from_secs(5);
/// The number of differences at which a comparison stops, and the most that one repair handles.
pub(super) const MOST_FOUND: usize = 10_000;

/// Access to the same tree on another site.
#[async_trait]
pub trait Replica: Send + Sync {
    /// Returns the ID of the site.
    fn site(&self) -> &ClusterId;

    /// Returns the round trip that the transport to the site states.
    fn round_trip(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the site's checksum of the live entries in each range, all at a single point in time.
    ///
    /// # Errors
    /// Fails if the site is unreachable or cannot currently serve this tree.
    async fn range_sums(&self, terms: &SumTerms) -> Result<RangeSums, Error>;

    /// Lists the site's entries in the given ranges. The listing may omit ranges to stay within its size limit.
    ///
    /// # Errors
    /// Fails for the same reasons as [`range_sums`](Self::range_sums).
    async fn list_ranges(&self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<Listing, Error>;

    /// Checks that the site can be asked for entries with their values.
    ///
    /// # Errors
    /// Returns `Unavailable` if the site is paused or has not been reached yet.
    fn check_repair_support(&self) -> Result<(), Error> {
        Err(Error::new(ErrorKind::Unavailable, format!("{} cannot send values for a repair", self.site())))
    }

    /// Lists the site's entries of the leading `keys`, with their values. [`Listing::answered_keys`] says how many keys
    /// the listing covers, which is at least one.
    ///
    /// # Errors
    /// Fails for the same reasons as [`range_sums`](Self::range_sums), and if a key is outside the site's interest.
    async fn list_keys(&self, _terms: &SumTerms, keys: &[Bytes]) -> Result<Listing, Error> {
        let message = format!("cannot request the values of {} keys from {}", keys.len(), self.site());
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    /// Appends to a stream whose home is that site. If the future is dropped, the append may or may not happen.
    ///
    /// # Errors
    /// Fails if the site is unreachable or refuses the append. If its response is lost, the error has the detail
    /// [`OutcomeUnknown`](crate::error::ErrorDetail::OutcomeUnknown).
    async fn append(&self, path: &str, append: &Append) -> Result<Appended, Error> {
        let said =
            format!("cannot forward an append to {} ({path}, {} items)", self.site(), append.items.len());
        Err(Error::new(ErrorKind::Unavailable, said))
    }

    /// Checks that the site accepts forwarded consumer requests, and consumers that move there.
    ///
    /// # Errors
    /// Returns `Unavailable` if the site is paused or has not been reached yet.
    fn check_consumer_support(&self) -> Result<(), Error> {
        Err(Error::new(ErrorKind::Unavailable, format!("{} does not accept consumer requests", self.site())))
    }

    /// Sends an encoded request to the site, which is the home of a consumer, and returns the encoded reply.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append).
    async fn call_consumer(&self, call: Bytes) -> Result<Bytes, Error> {
        let message = format!("cannot forward a consumer request of {} bytes to {}", call.len(), self.site());
        Err(Error::new(ErrorKind::Unavailable, message))
    }
}

/// A key in which two sites differ, or that could not be compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyDifference {
    /// The key. For an element of a collection, it is followed by the byte `0x1F` and the name of the element.
    pub key: Bytes,
    /// What an internal key holds, such as `item 7 of stream "events"`. `None` for an ordinary key.
    pub description: Option<String>,
    /// How the key differs, or `None` if the newer write is still being replicated.
    pub difference: Option<Difference>,
    /// The version of the key's last write on this site, and whether the key has a live value. `None` if this site has
    /// no entry.
    pub here: Option<(Version, bool)>,
    /// Like `here`, for the other site.
    pub there: Option<(Version, bool)>,
}

/// The result of comparing a tree with its copy on another site.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// The number of live keys that were compared.
    pub keys: u64,
    /// The digests of the compared keys on this site and on the other site. They are computed at different times, so
    /// writes in transit make them differ.
    pub digests: (u128, u128),
    /// The keys that differ, in key order.
    pub differences: Vec<KeyDifference>,
    /// The keys whose newer write was still being replicated when the comparison ended, in key order.
    pub on_their_way: Vec<KeyDifference>,
    /// The approximate number of keys that were not compared. Their ranges differ, but did not fit into the listings.
    pub left_out: u64,
    /// The HLC up to which this site had applied each origin's writes.
    pub here: VersionVector,
    /// The HLC up to which the other site had applied each origin's writes.
    pub there: VersionVector,
}

/// The result of a comparison, with the details that the commands and a repair need.
#[derive(Debug)]
pub struct Comparison {
    /// The result that programs get.
    pub verified: Verified,
    /// The differences in `verified` that exist because one site refuses the writes of an origin, in key order.
    pub refused: Vec<KeyDifference>,
    /// The HLC up to which the other site may have removed tombstones.
    pub reaped_there: Hlc,
    pub(super) terms: SumTerms,
    pub(super) refusals: Refusals,
    /// The stored keys of the other entries that differ.
    pub(super) differing: Vec<Bytes>,
}

impl Comparison {
    /// Returns the keys that both sites store. No others were compared.
    pub fn interest(&self) -> &Interest {
        &self.terms.interest
    }
}

/// Finds the origins whose writes the settings keep out of a tree.
type FindBarred = Arc<dyn Fn() -> BTreeSet<OriginTag> + Send + Sync>;

/// Finds the tree of a peer.
type FindReplica = Arc<dyn Fn(&str) -> Result<Arc<dyn Replica>, Error> + Send + Sync>;

/// The state that the comparisons of a tree share.
#[derive(Default)]
pub(in crate::tree) struct ComparisonState {
    /// One comparison at a time.
    pub(super) pace: ComparisonPace,
    /// Finds the replicas that this tree can be compared with.
    replicas: Mutex<Option<FindReplica>>,
    pub(super) barred: Mutex<Option<FindBarred>>,
}

impl Tree {
    /// Compares this tree with a peer's copy and returns the keys that differ.
    ///
    /// Both sites keep accepting writes. Writes that are still being replicated do not count as differences, but make
    /// the comparison take some seconds longer. Only the keys that both sites store are compared. This method is
    /// cancel-safe.
    ///
    /// # Errors
    /// - `NotFound` if the tree is not replicated to this peer.
    /// - `Unavailable` if the peer is unreachable, or if either tree is being seeded.
    /// - `Busy` shortly after a long comparison.
    /// - `Refused` if the peer does not allow this site to read the tree.
    /// - `Conflict` if the interests of the two sites do not overlap.
    pub async fn verify(&self, peer: &str) -> Result<Verified, Error> {
        self.comparisons().compare(&*self.comparisons().replica(peer)?).await
    }

    /// Returns `timeout`, extended for the round trip to a peer.
    pub(in crate::tree) fn timeout_for(&self, peer: &str, timeout: Duration) -> Duration {
        self.comparisons()
            .replica(peer)
            .map_or(timeout, |replica| extend_timeout(timeout, replica.round_trip()))
    }
}

impl<'a> Comparisons<'a> {
    /// Like [`verify`](Tree::verify), with more details.
    ///
    /// # Errors
    /// Fails for the same reasons.
    pub async fn verify_in_detail(self, peer: &str) -> Result<Comparison, Error> {
        self.compare_boxed(&*self.replica(peer)?).await
    }

    /// Compares all keys with a peer, however long that takes, and returns whether `matches` holds for any part of the
    /// result. Each part is one listing, so memory stays bounded. Writes in transit are not rechecked.
    ///
    /// # Errors
    /// Fails like [`verify`](Tree::verify).
    #[inline(never)]
    pub fn search_differences(
        self,
        peer: &'a str,
        matches: &'a (dyn Fn(&Verified) -> bool + Sync),
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let other = &*self.replica(peer)?;
            let (terms, mut rest) = when_idle(|| self.compare_sums(other)).await?;
            while !rest.open.is_empty() {
                let mut part = Run { open: rest.next(), skew_ms: rest.skew_ms, ..Run::default() };
                let here = when_idle(|| self.list_ranges(&terms, &part.open)).await?;
                let mut there = when_idle(|| other.list_ranges(&terms, &here.ranges)).await?;
                part.refusals = self.refusals(&mut there);
                let background = self.background([&here, &there], part.refusals.clone());
                part.compare(terms.ranges, [&here, &there], &background)?;
                if part.seen.is_empty() {
                    return Err(Error::new(
                        ErrorKind::Invalid,
                        format!("{peer} listed none of the requested keys"),
                    ));
                }
                rest.open.retain(|range| !part.seen.contains(range));
                if matches(&part.finish(terms.clone()).verified) {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    /// The same tree on a peer.
    pub(in crate::tree) fn replica(self, peer: &str) -> Result<Arc<dyn Replica>, Error> {
        let find = self.state.replicas.lock().clone();
        let alone =
            || Error::new(ErrorKind::NotFound, format!("there is no peer {peer}: this tree has no peers"));
        find.ok_or_else(alone)?(peer)
    }

    /// Sets the function that finds this tree's copy on a peer, given the peer's name.
    pub fn declare_replicas(
        self,
        find: impl Fn(&str) -> Result<Arc<dyn Replica>, Error> + Send + Sync + 'static,
    ) {
        *self.state.replicas.lock() = Some(Arc::new(find));
    }

    /// Like [`verify`](Tree::verify), but compares with any [`Replica`].
    pub async fn compare(self, other: &dyn Replica) -> Result<Verified, Error> {
        Ok(self.compare_boxed(other).await?.verified)
    }

    #[inline(never)]
    fn compare_boxed(self, other: &'a dyn Replica) -> BoxFuture<'a, Result<Comparison, Error>> {
        Box::pin(self.compare_entries(other))
    }

    /// Returns how far the clocks of two sites may be apart.
    pub(super) fn max_skew_ms(self) -> u64 {
        u64::try_from(self.limits.max_clock_skew().as_millis()).unwrap_or(u64::MAX)
    }

    /// Chooses the ranges and the time of a comparison.
    fn terms(self) -> SumTerms {
        let (now, interest) = (self.tree.0.clock.shown_millis(), self.tree.interest());
        let state = self.applied.read();
        let ranges = KeyRanges::for_keys(state.live(now) + state.contribution_counts().live);
        SumTerms { ranges, at_ms: now, interest }
    }

    /// Starts a comparison, whose open ranges are those with different sums.
    async fn compare_sums(self, other: &dyn Replica) -> Result<(SumTerms, Run), Error> {
        let asked = self.terms();
        let theirs = other.range_sums(&asked).await?;
        let Some(common) = asked.interest.common(&theirs.interest) else {
            let said =
                format!("{} and this site store no common keys of tree {}", other.site(), self.identity.tree);
            return Err(Error::new(ErrorKind::Conflict, said));
        };
        let terms = SumTerms { interest: common, ..asked };
        let ours = self.range_sums(&terms).await?;
        if theirs.sums.len() != ours.sums.len() {
            let said = format!("{} sent checksums for different ranges than requested", other.site());
            return Err(Error::new(ErrorKind::Invalid, said));
        }
        let unequal =
            (0..).zip(ours.sums.iter().zip(&theirs.sums)).filter(|(_, (ours, theirs))| ours != theirs);
        let run = Run {
            open: unequal.map(|(range, _)| range).collect(),
            result: Verified {
                keys: ours.sums.iter().map(|sum| u64::from(sum.count)).sum(),
                digests: (RangeSum::digest(&ours.sums), RangeSum::digest(&theirs.sums)),
                ..Verified::default()
            },
            skew_ms: self.max_skew_ms(),
            ..Run::default()
        };
        Ok((terms, run))
    }

    pub(super) async fn compare_entries(self, other: &dyn Replica) -> Result<Comparison, Error> {
        let (terms, mut run) = self.compare_sums(other).await?;
        let until = Instant::now() + extend_timeout(ROUND_TIMEOUT, other.round_trip());
        loop {
            let (here, mut there) = match self.list_both(other, &terms, &run.next()).await {
                Ok(both) => both,
                // One site needs a long pause, so return the results so far.
                Err(error) if error.kind() == ErrorKind::Busy && !run.seen.is_empty() => {
                    return Ok(run.finish(terms));
                }
                Err(error) => return Err(error),
            };
            run.refusals = self.refusals(&mut there);
            let background = self.background([&here, &there], run.refusals.clone());
            run.compare(terms.ranges, [&here, &there], &background)?;
            if run.open.is_empty() || Instant::now() >= until || run.result.differences.len() >= MOST_FOUND {
                return Ok(run.finish(terms));
            }
            // Only a later frontier can tell a missing write from one that is on its way.
            self.tree.reports().freshness().request();
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Lists the ranges locally, then asks the other site for those that fit into the local listing.
    async fn list_both(
        self,
        other: &dyn Replica,
        terms: &SumTerms,
        ranges: &BTreeSet<u32>,
    ) -> Result<(Listing, Listing), Error> {
        let here = self.list_ranges(terms, ranges).await?;
        let there = other.list_ranges(terms, &here.ranges).await?;
        Ok((here, there))
    }
}

/// Repeats a request while the pace of comparisons refuses it, or the site is unavailable.
async fn when_idle<T, F: Future<Output = Result<T, Error>>>(request: impl Fn() -> F) -> Result<T, Error> {
    let until = Instant::now() + LONGEST_BUSY;
    loop {
        match request().await {
            Err(error)
                if matches!(error.kind(), ErrorKind::Busy | ErrorKind::Unavailable)
                    && Instant::now() < until => {}
            result => return result,
        }
        tokio::time::sleep(BUSY_PAUSE).await;
    }
}

/// One site's listing, indexed by key.
pub(super) struct Shows<'l> {
    pub(super) reach: &'l Reach,
    pub(super) rows: BTreeMap<&'l [u8], &'l ListedKey>,
    deleted: RangeTombstones,
    pub(super) dropped: DroppedWrites,
    /// The progress before the first dead letter. It is complete for the origins that both sites refuse.
    claimed: VersionVector,
    background: &'l Background,
}

impl<'l> Shows<'l> {
    pub(super) fn of(listing: &'l Listing, background: &'l Background) -> Result<Self, Error> {
        let (Reach { frontier, claimed, .. }, [ours, theirs]) = (&listing.reach, &background.refusals);
        let mut claimed = claimed.clone();
        // Two sites rarely have the same last heartbeat of a retired site. That is no reason to expect more deletes.
        for origin in ours.intersection(theirs) {
            if claimed.get(*origin) == frontier.get(*origin) {
                claimed.raise(*origin, Hlc::MAX);
            }
        }
        let mut deleted = RangeTombstones::default();
        for range in &listing.deleted {
            deleted.insert(&range.from, &range.to, RangeDeletion { version: range.version, lsn: Lsn::ZERO });
        }
        let dropped = DroppedWrites::decode(&listing.reach.dropped);
        let unread = || Error::new(ErrorKind::Invalid, "cannot decode the list of dropped writes");
        Ok(Self {
            reach: &listing.reach,
            rows: listing.rows.iter().map(|row| (&row.key[..], row)).collect(),
            deleted,
            dropped: dropped.ok_or_else(unread)?,
            claimed,
            background,
        })
    }

    /// Returns the last write to a key. `now` is the current time, and `most` is the latest time that any clock may
    /// have shown.
    fn shown(&self, key: &[u8], (now, most): (u64, u64)) -> Option<Shown> {
        let entry = self.rows.get(key).map(|row| {
            let deadline_ms = self.background.deadline_of(row);
            Shown {
                version: row.version,
                value: row.value.filter(|_| deadline_ms.is_none_or(|deadline| deadline > now)),
                fades: deadline_ms.is_some_and(|deadline| deadline <= most),
            }
        });
        let cut = self.deleted.covering(key);
        let cut = cut.map(|cut| Shown { version: cut.version, value: None, fades: false });
        match (entry, cut) {
            // Readers see a value that a range delete has failed to remove.
            (Some(entry), Some(cut)) if cut.version > entry.version && entry.value.is_none() => Some(cut),
            (entry, cut) => entry.or(cut),
        }
    }

    /// Compares a key with the other site's. Returns `None` if there is nothing to compare.
    pub(super) fn mismatch(&self, other: &Self, key: &[u8], times: (u64, u64)) -> Option<Mismatch> {
        if is_merged_key(key) {
            let [here, there] = [self, other]
                .map(|site| site.rows.get(key).map(|row| &row.contributions[..]).unwrap_or_default());
            let sides = |missing| [self.side(key, None, missing), other.side(key, None, missing)];
            return contributions::compare(here, there, sides);
        }
        let mut shown = [self.shown(key, times), other.shown(key, times)];
        if let [Some(ours), Some(theirs)] = &mut shown
            && ours.version == theirs.version
        {
            // If one site has discarded the value, the write that the other one lacks is that discard.
            for (shown, site) in [(ours, self), (theirs, other)] {
                shown.version =
                    site.rows.get(key).and_then(|row| row.discarded_by()).unwrap_or(shown.version);
            }
        }
        let missing = shown.iter().flatten().map(|shown| shown.version).max()?;
        let verdict = judge(&self.side(key, shown[0], missing), &other.side(key, shown[1], missing));
        Some(Mismatch { verdict, missing, shown })
    }

    pub(super) fn side(&self, key: &[u8], shown: Option<Shown>, newest: Version) -> Side<'_> {
        Side {
            shown,
            frontier: &self.reach.frontier,
            claimed: &self.claimed,
            reaped: self.reach.reaped,
            dropped: self.dropped.contains(newest, key),
        }
    }
}

/// Returns whether a mismatch waits for a write that one of the sites refuses, and that therefore never arrives.
fn waits_in_vain(mismatch: &Mismatch, sites: [&Shows<'_>; 2], refusals: &Refusals) -> bool {
    let (Version { hlc, origin }, has_value) =
        (mismatch.missing, mismatch.shown.map(|shown| shown.is_some_and(|shown| shown.value.is_some())));
    [(0, 1), (1, 0)].into_iter().any(|(at, other)| {
        let (site, refused, reach) = (sites[at], &refusals[at], sites[other].reach);
        let lacks_write = refused.contains(&origin) && site.reach.frontier.get(origin) < hlc;
        // The other site may have applied a delete from such an origin, and removed its tombstone.
        let lacks_deletes_of =
            |origin: &OriginTag| site.claimed.get(*origin) < reach.frontier.get(*origin).min(reach.reaped);
        let may_be_deleted = has_value[at] && !has_value[other] && reach.reaped >= hlc;
        lacks_write || may_be_deleted && refused.iter().any(lacks_deletes_of)
    })
}

/// A key with a write in transit.
struct WaitingKey {
    /// The newest version at the first check.
    first: Version,
    found: KeyDifference,
    /// Whether a site refuses the write. It is rechecked anyway, because a retirement may still be fetching it.
    is_refused: bool,
}

#[derive(Default)]
struct Run {
    /// The ranges that are not settled yet.
    open: BTreeSet<u32>,
    /// Those that were listed once.
    seen: BTreeSet<u32>,
    waiting: BTreeMap<Bytes, WaitingKey>,
    refusals: Refusals,
    result: Verified,
    differing: Vec<Bytes>,
    reaped_there: Hlc,
    /// How far clocks may be apart.
    skew_ms: u64,
}

impl Run {
    /// Returns the ranges to list next. Unlisted ranges come first, because others may stay open for as long as writes
    /// continue.
    fn next(&self) -> BTreeSet<u32> {
        let unseen: BTreeSet<u32> = self.open.difference(&self.seen).copied().take(RANGES_AT_ONCE).collect();
        if unseen.is_empty() { self.open.iter().copied().take(RANGES_AT_ONCE).collect() } else { unseen }
    }

    /// Compares the keys in the ranges that both sites listed. In a range that was listed before, only keys with writes
    /// in transit are rechecked. For a key that is written continuously, only the write from the first check has to
    /// arrive.
    fn compare(
        &mut self,
        ranges: KeyRanges,
        [here, there]: [&Listing; 2],
        background: &Background,
    ) -> Result<(), Error> {
        let (ours, theirs) = (Shows::of(here, background)?, Shows::of(there, background)?);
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
            let Some(mismatch) = ours.mismatch(&theirs, &key, times) else { continue };
            let Mismatch { verdict, missing, shown: [our, their] } = mismatch;
            match verdict {
                Verdict::Equal => {}
                Verdict::Found(_) => {
                    self.result.differences.push(mismatch.describe(&key));
                    self.differing.push(key);
                }
                Verdict::OnItsWay => {
                    let first = before.map_or(missing, |before| before.first);
                    // Both sites have that write or a later one.
                    let arrived = if is_merged_key(&key) {
                        let has_first =
                            |listing: &&Listing| listing.reach.frontier.get(first.origin) >= first.hlc;
                        missing != first && [here, there].iter().all(has_first)
                    } else {
                        [our, their].iter().all(|shown| shown.is_some_and(|shown| shown.version >= first))
                    };
                    if !arrived {
                        let found = mismatch.describe(&key);
                        let is_refused = waits_in_vain(&mismatch, [&ours, &theirs], &background.refusals);
                        self.waiting.insert(key, WaitingKey { first, found, is_refused });
                        waits.insert(range);
                    }
                }
            }
        }
        self.open.retain(|range| !both.contains(range) || waits.contains(range));
        self.seen.extend(both);
        self.reaped_there = there.reach.reaped;
        (self.result.here, self.result.there) = (here.reach.frontier.clone(), there.reach.frontier.clone());
        Ok(())
    }

    fn finish(mut self, terms: SumTerms) -> Comparison {
        let unknown = self.open.difference(&self.seen).count() as u64;
        // A range that differs has at least one key, even if this site has none.
        self.result.left_out =
            (unknown * self.result.keys).div_ceil(terms.ranges.count() as u64).max(unknown);
        let mut refused = Vec::new();
        for WaitingKey { found, is_refused, .. } in self.waiting.into_values() {
            if is_refused {
                refused.push(KeyDifference { difference: Some(Difference::DeadLetter), ..found });
            } else {
                self.result.on_their_way.push(found);
            }
        }
        self.result.differences.extend(refused.iter().cloned());
        for keys in [&mut self.result.differences, &mut self.result.on_their_way, &mut refused] {
            keys.sort_by(|one, other| one.key.cmp(&other.key));
        }
        Comparison {
            verified: self.result,
            refused,
            reaped_there: self.reaped_there,
            terms,
            refusals: self.refusals,
            differing: self.differing,
        }
    }
}
