//! Preserves the local writes that were made after a log was restored from an older copy.
//!
//! Peers already know different writes at the same offsets. The local writes are therefore written again, at new
//! offsets, before a seed brings back the earlier ones.
//!
//! If the copy has sent its writes to a peer that never had the lost ones, that peer counts the lost writes as covered
//! and would ignore them. They are then written again too.
//!
//! A repeated write has a new version, so it must not win against anything that was newer than the original.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::future::try_join_all;

use super::Seeds;
use super::import::LOOK;
use super::join::{Join, JoinedKey, stand};
use super::merged_rescue::{extension_of, repeating_record, to_repeat};
use super::rules::{MergeChoice, MergeRules};
use crate::causal::Watermark;
use crate::clock::HybridClock;
use crate::contract::stream_keys::is_stream_key;
use crate::error::{Error, ErrorDetail};
use crate::id::{Hlc, PartitionId, Version};
use crate::limits::MAX_KEY_BYTES;
use crate::record::Mutation;
use crate::record::merged::{
    ContributionKind, Deadline, HiddenKey, NEVER, Part, contributions, is_merged_key,
};
use crate::tree::merged::Transaction;
use crate::tree::snapshot::{SnapshotFault, SnapshotFile};
use crate::tree::store::{EntryImage, RangeImage, RangeTombstones};
use crate::wal::Conditional;

/// The number of writes that are repeated concurrently.
const AT_ONCE: usize = 32;

/// When the plain values with these keys and versions expire.
type ShortenedDeadlines = BTreeMap<(Bytes, Version), u64>;

/// A write that is repeated unless a client has replaced it in the meantime.
enum Repeat {
    Plain(EntryImage),
    /// A hidden key, and its contributions to repeat.
    Contributions(Bytes, Vec<u8>),
    /// The key of a recovered value, and its extended deadline.
    Extension(Bytes, u64),
}

impl Repeat {
    fn decide(&self, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        let now = transaction.version();
        match self {
            Self::Plain(entry) => transaction.repeat_plain(&entry.key, entry.version)?,
            Self::Contributions(key, repeated) => {
                transaction.repeat_contributions(key, &|current| repeating_record(repeated, current, now));
            }
            Self::Extension(key, at_ms) => transaction.repeat_extension(key, *at_ms)?,
        }
        Ok(())
    }
}

impl Seeds<'_> {
    /// Repeats the local writes up to `line` that the sender lacks, in the partitions that went back. Skips keys for
    /// which the sender has a newer tombstone. With `repeats_recovered`, also repeats the writes that the seed brings
    /// back.
    pub(super) async fn rescue(
        self,
        file: &Arc<SnapshotFile>,
        rules: &MergeRules,
        theirs: &RangeTombstones,
        line: Hlc,
        repeats_recovered: bool,
    ) -> Result<u64, Error> {
        if self.tree.has_cross_tree_feature() {
            let held = rules.theirs.watermarks.origin(rules.own);
            let unshared = self.first_unshared_write(file, held).await?;
            self.tree.history().log_split_batches(held, unshared, line).await;
        }
        let (mut ranges, mut rewritten) = (self.lost_ranges(rules, theirs, line), 0);
        // Range deletes and recovered writes are not conditional, so they would undo what a client writes behind the
        // walk.
        let is_unconditional = repeats_recovered || !ranges.0.is_empty();
        let barrier = is_unconditional.then(|| WriteBarrier::raise(&self.book.status.repeating_writes));
        // The barrier rejects new writes, so only those that were accepted before it are waited for.
        while barrier.is_some() && self.writer.local_promise().await.is_none() {
            tokio::time::sleep(LOOK).await;
        }
        let shortened =
            if repeats_recovered { self.shortened_deadlines(file).await? } else { BTreeMap::new() };
        let mut join = Join::new(file, &self.tree.interest());
        // The old versions of the recovered values that expire. Their extensions follow later in the seed.
        let mut expiring = BTreeMap::new();
        loop {
            let (mut keys, mut mutations, mut last) = (Vec::new(), Vec::new(), false);
            while keys.len() + mutations.len() < AT_ONCE && !last {
                match join.next(self.applied).map_err(|fault| self.unusable(&fault))? {
                    Some(pair) if is_merged_key(&pair.key) => {
                        let repeated = to_repeat(&pair, rules, line, repeats_recovered);
                        keys.extend(
                            repeated.map(|repeated| Repeat::Contributions(pair.key.clone(), repeated)),
                        );
                        keys.extend(recovered_extension(&pair, &mut expiring));
                    }
                    Some(pair) => {
                        mutations.extend(ranges.pass(&pair));
                        match lost(&pair, rules, theirs, line) {
                            Some(entry) => keys.push(Repeat::Plain(entry.clone())),
                            None if repeats_recovered => {
                                let write = recovered(&pair, rules, &shortened);
                                let expires = write.as_ref().is_some_and(|write| write.deadline_ms.is_some());
                                expiring
                                    .extend(pair.row.filter(|_| expires).map(|row| (row.key, row.version)));
                                mutations.extend(write);
                            }
                            None => {}
                        }
                    }
                    None => last = true,
                }
            }
            if last {
                mutations
                    .extend(ranges.0.drain(..).map(|range| Mutation::delete_range(range.from, range.to)));
            }
            let appended =
                mutations.iter().map(|mutation| self.writer.append(std::slice::from_ref(mutation)));
            rewritten += try_join_all(appended).await?.len() as u64;
            let written = try_join_all(keys.into_iter().map(|write| self.repeat(write))).await?;
            rewritten += written.into_iter().map(u64::from).sum::<u64>();
            if last {
                return Ok(rewritten);
            }
        }
    }

    /// Finds the values of this site whose deadlines a seed shortens.
    async fn shortened_deadlines(self, file: &Arc<SnapshotFile>) -> Result<ShortenedDeadlines, Error> {
        let (own, applied) = (self.identity.origin(), self.applied.clone());
        let mut join = Join::new(file, &self.tree.interest());
        let scan = self.tasks.blocking(move || {
            let mut found = ShortenedDeadlines::new();
            while let Some(pair) = join.next(&applied)? {
                let Some(hidden) = HiddenKey::parse(&pair.key) else { continue };
                let row = pair.values().1;
                let shortened = contributions(row).filter(|each| each.kind == ContributionKind::SHORTENED);
                for version in shortened.filter_map(|each| Deadline::of(&each)?.extends) {
                    let at_ms =
                        extension_of(row, version).filter(|at_ms| version.origin == own && *at_ms != NEVER);
                    found.extend(at_ms.map(|at_ms| ((Bytes::copy_from_slice(&hidden.key), version), at_ms)));
                }
            }
            Ok::<_, SnapshotFault>(found)
        });
        scan.await?.map_err(|fault| self.unusable(&fault))
    }

    /// Makes one write again. Returns whether there was anything left to write.
    async fn repeat(self, write: Repeat) -> Result<bool, Error> {
        match write {
            Repeat::Plain(entry) if !self.tree.has_merge_feature() || is_stream_key(&entry.key) => {
                self.write_again(entry).await
            }
            write => {
                let decided =
                    self.tree.transact_for_upkeep(move |transaction| write.decide(transaction)).await?;
                Ok(decided.version.is_some())
            }
        }
    }

    /// Repeats the write of an entry, unless a client has set the key in the meantime. Returns whether it did.
    async fn write_again(self, entry: EntryImage) -> Result<bool, Error> {
        let EntryImage { key, value, version, deadline_ms, .. } = entry;
        // An unreadable value fails the seed. Treating it as absent would delete the key on every site.
        let value = match value {
            Some(value) => value.fetch().await?,
            None => Bytes::new(),
        };
        let set = Mutation { deadline_ms, ..Mutation::set(key.clone(), value) };
        let bytes = set.record_bytes();
        let write = Conditional {
            keys: [key.clone()].into(),
            bytes,
            held: bytes,
            records: 1,
            decide: Arc::new(move |look| match look(&key) {
                None => Ok(vec![Mutation::delete(key.clone())]),
                Some(found) if found.version == Some(version) => Ok(vec![set.clone()]),
                Some(_) => Err(Error::condition_failed("the key has a newer value")),
            }),
        };
        match self.writer.append_if(&write).await {
            Err(error) if error.detail() == Some(ErrorDetail::ConditionFailed) => Ok(false),
            written => written.map(|_| true),
        }
    }

    /// Returns the local range deletes that are newer than every write that the sender has from this site.
    fn lost_ranges(self, rules: &MergeRules, theirs: &RangeTombstones, line: Hlc) -> LostRanges {
        let known = rules.theirs.watermarks.origin(rules.own);
        let newest = known.and_then(|marks| marks.iter().map(|(_, mark): (_, Watermark)| mark.hlc).max());
        let newest = newest.unwrap_or_default();
        let had: BTreeSet<_> = theirs.iter().map(|(_, _, cut)| cut.version).collect();
        let ranges = self.applied.read().ranges();
        let lost = ranges.into_iter().filter(|range| {
            let version = range.version;
            version.origin == rules.own
                && version.hlc > newest
                && version.hlc <= line
                && !had.contains(&version)
        });
        LostRanges(lost.collect())
    }
}

/// Returns a new timestamp, waiting until the clock can issue one.
pub(super) async fn tick(clock: &HybridClock) -> Result<Hlc, Error> {
    loop {
        clock.ready().await?;
        if let Ok(hlc) = clock.tick() {
            return Ok(hlc);
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Keeps local writes rejected until it is dropped.
struct WriteBarrier<'a>(&'a AtomicBool);

impl<'a> WriteBarrier<'a> {
    fn raise(flag: &'a AtomicBool) -> Self {
        flag.store(true, Ordering::SeqCst);
        Self(flag)
    }
}

impl Drop for WriteBarrier<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::SeqCst);
    }
}

/// The parts of the range deletes that have not been repeated yet, in key order.
struct LostRanges(VecDeque<RangeImage>);

impl LostRanges {
    /// Advances past a key, and returns the deletes that end before it. A range is split around a value that is newer
    /// than the original delete. For example, `a..z` followed by a write of `k` is repeated as `a..k` and `k\0..z`.
    fn pass(&mut self, pair: &JoinedKey) -> Vec<Mutation> {
        let ended = self.0.partition_point(|range| range.to <= pair.key);
        let mut deletes: Vec<Mutation> =
            self.0.drain(..ended).map(|range| Mutation::delete_range(range.from, range.to)).collect();
        let Some(range) = self.0.front_mut().filter(|range| range.from <= pair.key) else { return deletes };
        let mut sides = [&pair.here, &pair.row].into_iter().flatten();
        if sides.any(|entry| entry.value.is_some() && entry.version > range.version) {
            if range.from < pair.key {
                deletes.push(Mutation::delete_range(range.from.clone(), pair.key.clone()));
            }
            match next_key(&pair.key).filter(|next| *next < range.to) {
                Some(next) => range.from = next,
                None => _ = self.0.pop_front(),
            }
        }
        deletes
    }
}

/// Returns the smallest valid key that is greater than `key`, if there is one.
fn next_key(key: &[u8]) -> Option<Bytes> {
    if key.len() < MAX_KEY_BYTES {
        return Some([key, &[0]].concat().into());
    }
    let last = key.iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&key[..last], &[key[last] + 1]].concat().into())
}

/// Returns the local entry of a key if its write has to be repeated.
fn lost<'a>(
    pair: &'a JoinedKey,
    rules: &MergeRules,
    theirs: &RangeTombstones,
    line: Hlc,
) -> Option<&'a EntryImage> {
    let here = pair.here.as_ref()?;
    let partition = PartitionId::of(&pair.key, rules.partitions);
    let version = here.version;
    // If the sender has reaped past this version, it had the write, and the key has since been deleted.
    let had = version.hlc <= rules.own_covered(&rules.theirs, partition)
        || rules.dropped_there.lists_individually(version, &pair.key)
        || pair.row.as_ref().is_some_and(|row| row.version >= version)
        || theirs.covering(&pair.key).is_some_and(|cut| cut.version >= version);
    if version.origin != rules.own || version.hlc > line || had || !rules.gone_back.contains(&partition) {
        return None;
    }
    Some(here)
}

/// Returns a write with the same effect as the lost local write that the seed brings back for a key, if there is one.
fn recovered(pair: &JoinedKey, rules: &MergeRules, shortened: &ShortenedDeadlines) -> Option<Mutation> {
    let (here, row) = (pair.here.as_ref(), pair.row.as_ref());
    let was_live = here.is_some_and(|here| here.value.is_some());
    let deletion = || was_live.then(|| Mutation::delete(pair.key.clone()));
    match rules.resolve(&pair.key, here.map(stand), row.map(stand)) {
        MergeChoice::Row => {
            let row = row.filter(|row| row.version.origin == rules.own)?;
            let Some(value) = row.resident().map(Bytes::copy_from_slice) else { return deletion() };
            // Repeating a shortened deadline only afterwards would revive the value, and permanently after a crash.
            let named = shortened.get(&(pair.key.clone(), row.version)).copied();
            let deadline_ms = named.into_iter().chain(row.deadline_ms).min();
            Some(Mutation { deadline_ms, ..Mutation::set(pair.key.clone(), value) })
        }
        // If the tombstone has been removed, its origin is unknown.
        MergeChoice::Grave(..) => deletion(),
        MergeChoice::Here | MergeChoice::Nothing => None,
    }
}

/// Returns the write that extends a recovered value again, if `pair` is the own entry of one of the `expiring` keys.
fn recovered_extension(pair: &JoinedKey, expiring: &mut BTreeMap<Bytes, Version>) -> Option<Repeat> {
    let hidden = HiddenKey::parse(&pair.key).filter(|hidden| hidden.part == Part::Own)?;
    let (key, version) = expiring.remove_entry(&hidden.key[..])?;
    Some(Repeat::Extension(key, extension_of(pair.values().1, version)?))
}
