//! What the runtime of sources needs from a tree: its reserved keys, and writes that are atomic with a position.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use foldhash::{HashSet, HashSetExt};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::handle::Tree;
use super::merged::{KeysRead, Pipeline, Transaction};
use crate::contract::collected::{COLLECTED, PositionName};
use crate::contract::stream_keys::{DESCRIPTION, SOURCE_KEYS, is_stream_key};
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Version};
use crate::limits::DiskUse;
use crate::record::{Kind, Mutation};
use crate::wal::Conditional;

pub(super) const RECORD: u8 = b'p';
const BLOCK: u8 = b'b';
const MARK: u8 = b'm';
const TIMELINE: u8 = b't';

/// The reserved keys of one source.
#[derive(Clone, Debug)]
pub struct SourceKeys {
    name: String,
}

impl SourceKeys {
    /// Returns the keys of the source with this name.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned() }
    }

    /// Returns the key in which `site` stores its epoch and its position. No other site writes a value to it.
    pub fn record(&self, site: &ClusterId) -> Bytes {
        self.key(RECORD, site.as_str().as_bytes())
    }

    /// Returns the prefix of the [records](Self::record) of all sources and sites.
    pub fn records() -> Bytes {
        [&SOURCE_KEYS[..], &[RECORD]].concat().into()
    }

    /// Returns the name of the source if `key` is a record of `site`.
    pub fn name_in_record<'a>(key: &'a [u8], site: &ClusterId) -> Option<&'a str> {
        let name = key.strip_prefix(&Self::records()[..])?.strip_suffix(site.as_str().as_bytes())?;
        std::str::from_utf8(name.strip_suffix(&[0])?).ok()
    }

    /// Returns the key in which `site` stores the timeline that its position belongs to.
    pub fn timeline(&self, site: &ClusterId) -> Bytes {
        self.key(TIMELINE, site.as_str().as_bytes())
    }

    /// Returns the key to which `site` writes each block of change events.
    pub fn block(&self, site: &ClusterId) -> Bytes {
        self.key(BLOCK, site.as_str().as_bytes())
    }

    /// Returns the prefix of those keys.
    pub fn blocks(&self) -> Bytes {
        self.key(BLOCK, b"")
    }

    /// Returns the key of the description of the table whose keys start with `prefix`. All sites share it.
    pub fn table(&self, prefix: &[u8]) -> Bytes {
        self.key(DESCRIPTION, prefix)
    }

    /// Returns the key that shares its version with `key` for as long as the source is the last writer of `key`.
    pub fn mark(&self, key: &[u8]) -> Bytes {
        self.key(MARK, key)
    }

    /// Returns whether `key` is reserved for any internal use, so that a source must not write it.
    pub fn is_reserved(key: &[u8]) -> bool {
        is_stream_key(key)
    }

    fn key(&self, kind: u8, suffix: &[u8]) -> Bytes {
        [&SOURCE_KEYS[..], &[kind], self.name.as_bytes(), &[0], suffix].concat().into()
    }
}

/// Says in words what a key of a source holds. Returns `None` for any other key.
pub(super) fn describe_source_key(key: &[u8]) -> Option<String> {
    if key == COLLECTED {
        return Some("mark of a tree that collects others".to_owned());
    }
    if let Some((tree, source)) = PositionName::of_key(key).as_ref().and_then(PositionName::parts) {
        return Some(format!("position of source {source:?} in tree {tree:?}"));
    }
    let (kind, rest) = key.strip_prefix(&SOURCE_KEYS)?.split_first()?;
    let (name, suffix) = rest.split_at(memchr::memchr(0, rest)?);
    let (name, suffix) = (String::from_utf8_lossy(name), suffix[1..].escape_ascii());
    match *kind {
        RECORD => Some(format!("position of source {name:?} on {suffix}")),
        TIMELINE => Some(format!("timeline of source {name:?} on {suffix}")),
        DESCRIPTION => Some(format!("description of table \"{suffix}\" of source {name:?}")),
        BLOCK => Some(format!("last change events of source {name:?} on {suffix}")),
        MARK => Some(format!("mark of source {name:?} for \"{suffix}\"")),
        _ => None,
    }
}

/// A source's writes of ordinary keys, in order. Only the last write of a key is stored.
#[derive(Clone, Debug, Default)]
pub struct SourceChanges {
    mutations: Arc<[Mutation]>,
    /// Whether a key is repeated or a range is deleted. This is computed here to keep the work out of the commit.
    may_overlap: bool,
    bytes: usize,
}

impl SourceChanges {
    /// Returns the total size of the records.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl FromIterator<Mutation> for SourceChanges {
    fn from_iter<I: IntoIterator<Item = Mutation>>(mutations: I) -> Self {
        let mutations: Arc<[Mutation]> = mutations.into_iter().collect();
        let mut keys = HashSet::with_capacity(mutations.len());
        let may_overlap =
            mutations.iter().any(|mutation| mutation.end_key.is_some() || !keys.insert(&mutation.key[..]));
        let bytes = mutations.iter().map(Mutation::record_bytes).sum();
        Self { mutations, may_overlap, bytes }
    }
}

impl Deref for SourceChanges {
    type Target = [Mutation];

    fn deref(&self) -> &[Mutation] {
        &self.mutations
    }
}

/// A source's writes of collected streams, one for each stream.
#[derive(Clone, Default)]
pub struct SourceItems(pub(super) Vec<Conditional>);

impl std::fmt::Debug for SourceItems {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SourceItems").field("count", &self.count()).finish()
    }
}

impl SourceItems {
    /// Returns the maximum size of the records.
    pub fn bytes(&self) -> usize {
        self.0.iter().map(|write| write.bytes).sum()
    }

    /// Returns the maximum number of records.
    pub fn records(&self) -> usize {
        self.0.iter().map(|write| write.records).sum()
    }

    /// Returns the number of items. Each stream may also write its record and its state.
    pub fn count(&self) -> usize {
        self.records() - 2 * self.0.len()
    }
}

/// One atomic write of a source.
#[derive(Clone, Debug, Default)]
pub struct SourceWrite {
    /// The value that the source's record must have, or `None` if it must not exist.
    pub expected: Option<Bytes>,
    /// The new value of the record, or `None` to delete it.
    pub record: Option<Bytes>,
    /// Writes of ordinary keys.
    pub changes: SourceChanges,
    /// Writes of other [`SourceKeys`], which must be distinct.
    pub internal: Vec<Mutation>,
    /// Appends to collected streams.
    pub items: SourceItems,
}

struct SourcePipeline {
    record_key: Bytes,
    writes: Vec<Arc<SourceWrite>>,
    /// Whether the changes of all writes can go to the log as they are.
    bypasses_overlay: bool,
}

impl SourcePipeline {
    fn write(&self, write: &SourceWrite, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        let key = self.record_key.clone();
        let record = match &write.record {
            Some(value) => Mutation::set(key, value.clone()),
            None => Mutation::delete(key),
        };
        let internal = write.internal.iter().cloned().chain([record]);
        if !transaction.include_if(&self.record_key, write.expected.as_ref(), internal)? {
            return Err(Error::condition_failed("the stored position of the source has changed"));
        }
        write.items.0.iter().try_for_each(|items| transaction.include(items))?;
        if self.bypasses_overlay {
            return Ok(transaction.write_bypassing_overlay(&write.changes.mutations)?);
        }
        Ok(write.changes.iter().try_for_each(|change| transaction.write_mutation(change))?)
    }
}

impl Pipeline for SourcePipeline {
    fn steps(&self) -> usize {
        self.writes.len()
    }

    fn bytes(&self) -> usize {
        let internal = self.writes.iter().flat_map(|write| &write.internal).map(Mutation::record_bytes);
        self.writes.iter().map(|write| write.changes.bytes + write.items.bytes()).chain(internal).sum()
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        self.write(&self.writes[step], transaction)
    }
}

/// Connects the sources of a tree to the task that collects its log.
#[derive(Default)]
pub(crate) struct CollectorLink {
    pub(crate) requested: Notify,
    /// The reason why the last pass could not trim more.
    pub(crate) holder: Mutex<Option<String>>,
}

/// The part of a tree that serves the runtime of a source.
#[derive(Clone, Copy)]
pub struct SourceAccess<'a> {
    tree: &'a Tree,
}

impl Tree {
    #[doc(hidden)]
    pub fn source_access(&self) -> SourceAccess<'_> {
        SourceAccess { tree: self }
    }

    pub(crate) fn collector(&self) -> &CollectorLink {
        &self.0.collector
    }

    /// Returns whether a source on any site is sending change events through the log.
    pub(crate) fn carries_blocks(&self) -> bool {
        !self.scan(&[&SOURCE_KEYS[..], &[BLOCK]].concat(), None, 1).is_empty()
    }
}

impl SourceAccess<'_> {
    /// Commits the writes of a source in order, each atomically with the record under `record_key`. They usually share
    /// one sync. Returns the versions of the first writes that were committed, and the error that stopped the rest.
    ///
    /// Each write expects the record of the one before it, so none is committed after one that failed, and none is
    /// committed twice if it is submitted again.
    pub async fn write_for_source(
        self,
        record_key: &Bytes,
        mut writes: Vec<Arc<SourceWrite>>,
    ) -> (Vec<Version>, Option<Error>) {
        // Change events are in the internal keys, so the check of each write below does not see them.
        let internal = writes.iter().flat_map(|write| &write.internal);
        let bytes: usize = internal.filter(|write| write.kind == Kind::Set).map(Mutation::record_bytes).sum();
        let kind = if bytes > 0 { DiskUse::Local } else { DiskUse::Removal };
        if let Err(error) =
            self.check_source_writable().and_then(|()| self.tree.check_disk(kind, bytes as u64))
        {
            return (Vec::new(), Some(error));
        }
        let refused =
            (writes.iter().enumerate()).find_map(|(index, write)| Some((index, self.check(write).err()?)));
        writes.truncate(refused.as_ref().map_or(writes.len(), |(index, _)| *index));
        let mut versions = Vec::with_capacity(writes.len());
        if !writes.is_empty() {
            let streams = writes.iter().flat_map(|write| &write.items.0).flat_map(|items| items.keys.iter());
            let keys = KeysRead { known: streams.chain([record_key]).cloned().collect(), any: false };
            // The overlay is needed to combine overlapping writes.
            let bypasses_overlay = writes.iter().all(|write| !write.changes.may_overlap);
            let pipeline = SourcePipeline { record_key: record_key.clone(), writes, bypasses_overlay };
            for outcome in self.tree.run_in_background(pipeline, &keys).await.outcomes {
                match outcome {
                    Ok(version) => versions.push(version.expect("each step writes the record")),
                    Err(error) => return (versions, Some(error)),
                }
            }
        }
        (versions, refused.map(|(_, error)| error))
    }

    fn check(self, write: &SourceWrite) -> Result<(), Error> {
        if !write.items.0.is_empty() {
            self.tree.check_growth(write.items.bytes() as u64)?;
        }
        // The prefixes of a collected batch can make it larger than a client's.
        let is_large = write.changes.bytes > self.tree.0.limits.pending_bytes;
        let is_collected = || write.internal.iter().any(|position| position.key.starts_with(&COLLECTED));
        let step = if is_large && is_collected() { 1 } else { usize::MAX };
        write.changes.chunks(step).try_for_each(|changes| self.tree.check_write(changes))
    }

    /// Returns the last reading of the site's clock.
    pub fn clock_reading(self) -> u64 {
        self.tree.0.clock.last().get()
    }

    /// Checks that the stored position of a source can be trusted and written now.
    ///
    /// # Errors
    /// Returns `Refused` if this site holds only some keys, and `Unavailable` if the source has to wait.
    pub fn check_source_writable(self) -> Result<(), Error> {
        let (tree, unavailable) =
            (&self.tree.0.identity.tree, |why| Err(Error::new(ErrorKind::Unavailable, why)));
        if self.tree.0.partial_interest.get().is_some() {
            let message = format!(
                "this site holds only some keys of tree {tree}, so it cannot store the position of a source; run the \
                 source on a site without `interest`"
            );
            return Err(Error::new(ErrorKind::Refused, message));
        }
        self.tree.check_writable()?;
        if self.tree.0.seeds.is_joining()
            || self.tree.stability().awaits_keys()
            || self.tree.0.streams.is_incomplete()
        {
            return unavailable(format!("tree {tree} is still catching up with its peers"));
        }
        Ok(())
    }

    /// Makes the collector run now, with snapshots if they free a part of the log, unless it is turned off.
    pub fn request_collection(self) {
        self.tree.0.collector.requested.notify_one();
    }

    /// Returns the reason why the collector's last pass could not trim more, if it has run.
    pub fn log_holder(self) -> Option<String> {
        self.tree.0.collector.holder.lock().clone()
    }

    /// Returns the free space on the tree's disk, if it is known.
    pub async fn free_disk_bytes(self) -> Option<u64> {
        let snapshots = self.tree.0.snapshots.clone();
        self.tree.0.tasks.blocking(move || snapshots.available()).await.ok()?
    }

    /// Returns this site and every site that has ever written to the tree, including sealed ones.
    pub fn writing_sites(self) -> Vec<ClusterId> {
        let own = &self.tree.0.identity.cluster;
        let known = self.tree.0.known.get();
        let others = known.origins.values().map(|(site, _)| site).filter(|site| *site != own);
        others.chain([own]).cloned().collect()
    }

    /// Returns a future that completes when writes of any site are applied after this call.
    pub fn next_applied(self) -> BoxFuture<'static, ()> {
        let follower = self.tree.0.applied.moved.follow();
        Box::pin(async move { follower.changed().await })
    }

    /// Extends a time to wait for other sites by the longest round trip to one of them.
    pub fn timeout_for_sites(self, timeout: Duration) -> Duration {
        let sites = self.tree.0.reports.sites();
        sites.iter().map(|other| self.tree.timeout_for(other.site.as_str(), timeout)).max().unwrap_or(timeout)
    }
}
