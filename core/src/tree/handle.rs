//! [`Tree`]: the handle of an open tree. Callers read and write through it.

use std::borrow::Borrow;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;

use super::consumers::Consumers;
use super::lifecycle::reaping::{Graves, Reaper};
use super::lifecycle::snapshot::Snapshots;
use super::metrics::TreeGauges;
use super::read::position::ReadPosition;
use super::replication::members::Members;
use super::replication::seed::SeedBook;
use super::store::{Row, Value};
use super::streams::Streams;
use super::write::applied_state::AppliedState;
use super::write::known_origins::KnownOrigins;
use super::write::observer::{Observer, Observing};
use super::write::operation::{Operation, PutOptions};
use crate::causal::VersionVector;
use crate::clock::HybridClock;
use crate::contract::TreeIdentity;
use crate::contract::stream_keys::is_stream_key;
use crate::cursors::Readers;
use crate::dead_letters::TreeLetters;
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::limits::{Limits, MAX_BATCH_OPERATIONS, MAX_KEY_BYTES};
use crate::metrics::BufferMetrics;
use crate::record::{Interest, Kind, Mutation};
use crate::tasks::Tasks;
use crate::wal::{Bounds, LogState, WalStorage, Writer};

/// Entries of the state that a digest takes in under one lock.
const DIGESTED_AT_ONCE: usize = 4_096;

/// A digest of the state. Two clusters have the same one when they hold the same live keys, values, versions and
/// deadlines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    /// How far every origin was applied at that moment.
    pub frontier: VersionVector,
    /// The digest, 128 bits.
    pub digest: u128,
    /// How many keys are live.
    pub entries: u64,
}

/// How large a tree is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TreeSize {
    /// Live keys.
    pub entries: u64,
    /// Bytes of keys and values in memory, tombstones included.
    pub state_bytes: u64,
    /// Tombstones, expired entries and deleted ranges that are not reaped yet.
    pub graves: Graves,
    /// The bounds of the log.
    pub log: Bounds,
}

/// Some of the live keys of a tree, as they were at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The rows, in key order.
    pub rows: Vec<Row>,
    /// Whether there are more behind the last one.
    pub more: bool,
    /// Where changes begin that the rows do not show.
    pub position: ReadPosition,
}

pub(super) struct TreeInner {
    pub(super) identity: TreeIdentity,
    /// Which keys are held here: reported to peers, and required of local writes.
    pub(super) interest: RwLock<Interest>,
    /// Keys that are not held any more are being removed.
    pub(super) dropping: AtomicBool,
    pub(super) gauges: TreeGauges,
    pub(super) limits: Limits,
    pub(super) clock: Arc<HybridClock>,
    pub(super) writer: Writer,
    pub(super) storage: Arc<dyn WalStorage>,
    pub(super) known: Arc<KnownOrigins>,
    pub(super) applied: Arc<AppliedState>,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) seeds: Arc<SeedBook>,
    /// None: not declared yet.
    pub(super) members: Mutex<Option<Members>>,
    pub(super) reaper: Reaper,
    pub(super) streams: Arc<Streams>,
    pub(super) consumers: Arc<Consumers>,
    /// Those of changes; the cluster gives them.
    pub(super) readers: OnceLock<Weak<Readers>>,
    pub(super) letters: Option<Arc<TreeLetters>>,
    pub(super) tasks: Tasks,
    /// Fires when the tree is deleted: who follows it learns that nothing more will come.
    pub(super) deleted: CancellationToken,
}

/// A replicated key space. Cheap to clone; all clones are the same tree.
///
/// **Cancellation.** A write whose future is dropped happens wholly or not at all, here and on every other cluster. What
/// only reads or waits can be dropped at any time.
// Calls that the cluster makes are hidden from the docs. They go on working.
#[derive(Clone)]
pub struct Tree(pub(super) Arc<TreeInner>);

impl std::fmt::Debug for Tree {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tree").field("name", &self.0.identity.tree).finish_non_exhaustive()
    }
}

impl Tree {
    /// Sets a key. Returns its version once it is durable and visible.
    ///
    /// # Errors
    /// `TooLarge` or `Invalid` for a key or value outside the limits; `Unavailable` when the log failed, the disk is
    /// full, memory is full or the tree is stopping: then the write did not happen, unless the error's
    /// [`detail`](Error::detail) says that its outcome is unknown.
    pub async fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Result<Version, Error> {
        self.write(vec![Mutation::set(key, value)]).await
    }

    /// Sets a key with options. Returns its version once it is durable and visible.
    ///
    /// # Errors
    /// As [`put`](Self::put); `Invalid` for a time to live below a millisecond.
    pub async fn put_with(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<Version, Error> {
        let set = Operation::SetWith(key.into(), value.into(), options);
        self.write(vec![set.mutation(|| self.0.clock.wall_millis())?]).await
    }

    /// Deletes a key, whether it exists or not.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn delete(&self, key: impl Into<Bytes>) -> Result<Version, Error> {
        self.write(vec![Mutation::delete(key)]).await
    }

    /// Applies operations on distinct keys all at once: one version, visible together on every cluster.
    ///
    /// # Errors
    /// As [`put`](Self::put); `Invalid` for an empty batch or a key that occurs twice.
    pub async fn batch(&self, operations: Vec<Operation>) -> Result<Version, Error> {
        self.write(self.mutations(operations.into_iter().map(|operation| (operation, None)))?).await
    }

    /// As [`batch`](Self::batch), with the moments at which values expire, in milliseconds since 1970: a copy of a value
    /// expires when the original does. If the moment has passed, the key has no value after this, as where it was copied.
    ///
    /// # Errors
    /// As [`batch`](Self::batch); `Invalid` for a moment of a delete, or beside a time to live.
    pub async fn batch_until(&self, operations: Vec<(Operation, Option<u64>)>) -> Result<Version, Error> {
        self.write(self.mutations(operations.into_iter())?).await
    }

    /// What operations with their deadlines ask of the log.
    pub(super) fn mutations(
        &self,
        operations: impl ExactSizeIterator<Item = (Operation, Option<u64>)>,
    ) -> Result<Vec<Mutation>, Error> {
        let count = operations.len();
        if count == 0 {
            return Err(Error::new(ErrorKind::Invalid, "a batch needs at least one operation"));
        }
        if count > MAX_BATCH_OPERATIONS {
            let said = format!("a batch has at most {MAX_BATCH_OPERATIONS} operations, this one has {count}");
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        let mut now = None;
        let mut wall = || *now.get_or_insert_with(|| self.0.clock.wall_millis());
        let mut mutations = Vec::with_capacity(count);
        for (operation, deadline_ms) in operations {
            mutations.push(operation.mutation_until(deadline_ms, &mut wall)?);
        }
        if count == 1 {
            return Ok(mutations);
        }
        let mut keys: Vec<&[u8]> = mutations.iter().map(|mutation| &mutation.key[..]).collect();
        keys.sort_unstable();
        if keys.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(Error::new(
                ErrorKind::Invalid,
                "a key occurs twice in the batch; its operations share one version",
            ));
        }
        Ok(mutations)
    }

    pub(super) async fn write(&self, mutations: Vec<Mutation>) -> Result<Version, Error> {
        self.check_write(&mutations)?;
        let hlc = self.0.writer.append(&mutations).await?;
        Ok(Version { hlc, origin: self.0.identity.origin() })
    }

    /// Checks what can be said of a caller's write before it is in the log.
    pub(super) fn check_write(&self, mutations: &[Mutation]) -> Result<(), Error> {
        if mutations.iter().any(|mutation| is_stream_key(&mutation.key)) {
            let said = "keys that begin with these bytes belong to streams, which have calls of their own";
            return Err(Error::new(ErrorKind::Refused, said));
        }
        self.check_mutations(mutations)
    }

    /// Checks keys, sizes and memory.
    pub(super) fn check_mutations<M>(&self, mutations: impl IntoIterator<Item = M>) -> Result<(), Error>
    where
        M: Borrow<Mutation>,
    {
        let (mut total, mut sets) = (0, false);
        for mutation in mutations {
            let mutation = mutation.borrow();
            sets |= mutation.kind == Kind::Set;
            self.check_key(&mutation.key)?;
            self.check_interest(mutation)?;
            let bytes = mutation.record_bytes();
            total += bytes;
            if bytes > self.0.limits.max_record_bytes {
                let limit = self.0.limits.max_record_bytes;
                let said = format!("a record of {bytes} bytes is over max_record_bytes = {limit}");
                return Err(Error::new(ErrorKind::TooLarge, said));
            }
        }
        let limit = self.0.limits.pending_bytes.max(self.0.limits.max_record_bytes);
        if total > limit {
            let said = format!("a batch of {total} bytes is over the limit of {limit} bytes; split it");
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        self.0.seeds.check_writable()?;
        if sets {
            self.check_memory(total as u64)?;
        }
        Ok(())
    }

    /// Refuses what would make the tree larger while memory is full.
    pub(super) fn check_memory(&self, bytes: u64) -> Result<(), Error> {
        self.0
            .limits
            .memory
            .refuses(bytes)
            .map_or(Ok(()), |full| Err(Error::new(ErrorKind::Unavailable, full)))
    }

    /// Refuses writes of keys that this cluster does not hold: a peer that is seeded from here would never get them.
    pub(super) fn check_interest(&self, mutation: &Mutation) -> Result<(), Error> {
        let TreeIdentity { tree, cluster, .. } = &self.0.identity;
        let interest = self.0.interest.read();
        if interest.allows(mutation) {
            return Ok(());
        }
        let what = if mutation.end_key.is_some() {
            "a range outside of it, or of more than one prefix"
        } else {
            "other keys"
        };
        let said = format!(
            "{cluster} holds {interest} of tree {tree}: write {what} on a cluster that holds them, or widen interest"
        );
        Err(Error::new(ErrorKind::Invalid, said))
    }

    pub(super) fn check_key(&self, key: &[u8]) -> Result<(), Error> {
        if key.is_empty() {
            return Err(Error::new(ErrorKind::Invalid, "a key has at least one byte"));
        }
        if key.len() > MAX_KEY_BYTES {
            let said = format!("a key of {} bytes is over the limit of {MAX_KEY_BYTES} bytes", key.len());
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        Ok(())
    }

    /// The value of a key, if it is there.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<Value> {
        self.0.applied.read().get(key.as_ref(), || self.0.clock.shown_millis())
    }

    /// Live rows in key order: those with the prefix, after a key, at most `limit`. One call sees one moment.
    pub fn scan(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Row> {
        let now = self.0.clock.shown_millis();
        self.0.applied.settle();
        self.0.applied.read().scan(prefix, after, (limit, usize::MAX), now).0
    }

    /// A page of live rows in key order: those with the prefix, after a key, at most `limit`, and no more once their keys and
    /// values have `bytes`. All of it is of one moment, so it shows a batch whole or not at all. Writes wait while it is
    /// copied: ask for a few MiB at most.
    pub fn page(&self, prefix: &[u8], after: Option<&[u8]>, (limit, bytes): (usize, usize)) -> Page {
        let now = self.0.clock.shown_millis();
        self.0.applied.settle();
        let (mut rows, mut more, position) = {
            let state = self.0.applied.read();
            // One row beyond the limit tells whether there are more.
            let (rows, more) = state.scan(prefix, after, (limit.saturating_add(1), bytes), now);
            (rows, more, self.position_at(state.next_lsn))
        };
        more |= rows.len() > limit;
        rows.truncate(limit);
        Page { rows, more, position }
    }

    /// The digest of everything live, of one moment. Reads the whole state, in steps between which writes go on. Blocks.
    pub fn digest(&self) -> Digest {
        let applied = &self.0.applied;
        let _one = applied.digesting.lock();
        let now = self.0.clock.shown_millis();
        applied.read().begin_digest(now);
        loop {
            let state = applied.read();
            if let Some(digest) = state.digest_some(DIGESTED_AT_ONCE) {
                return Digest { frontier: state.claimed().frontier, digest, entries: state.live(now) };
            }
        }
    }

    /// How large it is. Also brings the gauges of its log up to date.
    pub fn size(&self) -> TreeSize {
        let log = self.0.storage.bounds();
        self.0.gauges.retained.set(i64::try_from(log.retained_bytes).unwrap_or(i64::MAX));
        self.0.gauges.physical.set(i64::try_from(log.physical_bytes).unwrap_or(i64::MAX));
        let now = self.0.clock.shown_millis();
        let state = self.0.applied.read();
        let graves = state.graves(now);
        self.0.gauges.show_graves(graves);
        TreeSize { entries: state.live(now), state_bytes: state.bytes(), graves, log }
    }

    /// Updates the metrics of its buffers.
    #[doc(hidden)]
    pub fn show_buffers(&self, buffers: &BufferMetrics) {
        let TreeInner { limits, writer, applied, identity, .. } = &*self.0;
        let tree = identity.tree.as_str();
        // A record or a group of another cluster may be larger than the bound, alone.
        let pending = limits.pending_bytes.max(limits.max_record_bytes) as u64;
        buffers.show(tree, "pending", writer.pending_bytes(), pending);
        buffers.show(tree, "recent", applied.log.recent_bytes(), limits.recent_bytes as u64);
    }

    /// How far every origin is applied here.
    pub fn frontier(&self) -> VersionVector {
        self.0.applied.shown().claimed.frontier.clone()
    }

    /// The identity of the tree.
    pub fn identity(&self) -> &TreeIdentity {
        &self.0.identity
    }

    /// Why writes fail at present, if they do.
    #[doc(hidden)]
    pub fn failure(&self) -> Option<Error> {
        self.0.writer.failure()
    }

    /// Whether the log takes writes; if not, the cause and the state of its repair.
    #[doc(hidden)]
    pub fn log_state(&self) -> LogState {
        self.0.writer.log_state()
    }

    /// Shows an observer every effective write from now on, until what is returned is dropped.
    pub fn observe(&self, observer: Arc<dyn Observer>) -> Observing {
        self.0.applied.observers.add(observer)
    }

    /// Makes durable what is pending and takes no more writes; gives up on what is left after `budget`.
    #[doc(hidden)]
    pub async fn drain(&self, budget: Duration) {
        self.0.writer.drain(budget).await;
    }

    /// Stops where it stands; what is in flight may or may not become durable, as in a crash.
    #[doc(hidden)]
    pub async fn kill(&self) {
        self.0.writer.kill().await;
    }

    /// Takes no more writes and fails what is pending, without waiting.
    #[doc(hidden)]
    pub fn abandon(&self) {
        self.0.writer.abandon();
    }
}
