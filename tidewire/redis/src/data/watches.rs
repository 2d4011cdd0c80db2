//! The keys that clients `WATCH`.
//!
//! The tree tells whether a key was written since a position of its log. That differs from Redis's idea of a change in
//! two ways, which the commands correct through the [`WatchRegistry`]. Some commands count as a change although they
//! write nothing, such as an `LTRIM` that keeps every item. And `SADD` and `ZADD` write members that are present, so
//! that they survive a concurrent removal, although that is no change. `DEL` likewise deletes a key that is absent.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::tree::{ReadPosition, Transaction};

use super::{Client, Keyspace, Replied};
use crate::error::CommandError;
use crate::memory::MemoryShare;
use crate::state::ServerState;

/// The memory that a watch takes, in addition to its key.
const BYTES_PER_WATCH: usize = 384;
/// In a larger collection, writing a member again counts as a change, because comparing all members would take too long.
const MAX_COMPARED_ELEMENTS: usize = 512;

/// A database and a key.
type WatchName = (usize, Bytes);

/// One key that one client watches.
pub(super) struct Watch {
    key: Bytes,
    position: ReadPosition,
    existed: bool,
    is_touched: AtomicBool,
    /// The fingerprint of the key after the last write that changed nothing.
    rewritten: Mutex<Option<u64>>,
    hasher: RandomState,
}

impl Watch {
    fn is_intact(&self, view: &Transaction<'_>) -> bool {
        let is_only_rewritten =
            || self.rewritten.lock().is_some_and(|then| Some(then) == self.fingerprint(view));
        !self.is_touched.load(Ordering::Acquire)
            && view.info(&self.key).is_some() == self.existed
            && (view.is_unchanged(&self.key, &self.position) || is_only_rewritten())
    }

    /// Hashes the version, the deadline and the members of a small set or sorted set, or the last writes to an absent key.
    fn fingerprint(&self, view: &Transaction<'_>) -> Option<u64> {
        let Some(info) = view.info(&self.key) else {
            let versions = view.last_versions(&self.key);
            // Without a tombstone, later writes could be reaped and leave the same fingerprint.
            return versions[0].map(|_| self.hasher.hash_one(versions));
        };
        let info = Some(info).filter(|info| info.count <= MAX_COMPARED_ELEMENTS)?;
        let members = view.collection(&self.key, info.value_type).ok()?.range(0..info.count);
        let hashes = members.map(|member| self.hasher.hash_one((member.name(), member.score().to_bits())));
        let whole = self.hasher.hash_one((info.value_type.name(), info.version.hlc.get(), info.deadline_ms));
        Some(hashes.fold(whole, u64::wrapping_add))
    }
}

/// The watches of all clients.
#[derive(Default)]
pub(crate) struct WatchRegistry {
    /// Lets writes skip the lock while nothing is watched.
    is_used: AtomicBool,
    by_name: Mutex<BTreeMap<WatchName, Vec<Arc<Watch>>>>,
}

impl Keyspace<'_, '_> {
    fn watches(&self, key: &[u8]) -> Vec<Arc<Watch>> {
        let registry = &self.client.server.watches;
        if !registry.is_used.load(Ordering::Acquire) {
            return Vec::new();
        }
        let name = (self.client.database, Bytes::copy_from_slice(key));
        registry.by_name.lock().get(&name).cloned().unwrap_or_default()
    }

    /// Makes a key count as changed for the clients that watch it.
    pub(super) fn touch(&self, key: &[u8]) {
        self.watches(key).iter().for_each(|watch| watch.is_touched.store(true, Ordering::Release));
    }

    /// Returns the watches for which a key has not changed so far.
    pub(super) fn intact_watches(&self, key: &[u8]) -> Vec<Arc<Watch>> {
        let mut watches = self.watches(key);
        watches.retain(|watch| watch.is_intact(self));
        watches
    }

    /// Keeps watches intact after a write that changed nothing. They must have been intact just before it.
    pub(super) fn excuse_rewrite(&self, watches: &[Arc<Watch>]) {
        watches.iter().for_each(|watch| *watch.rewritten.lock() = watch.fingerprint(self));
    }
}

/// The watches of one client. Dropping them ends them.
pub(crate) struct Watches {
    server: Arc<ServerState>,
    by_name: BTreeMap<WatchName, Arc<Watch>>,
    bytes: usize,
    share: MemoryShare,
}

impl Watches {
    pub(crate) fn new(server: Arc<ServerState>) -> Self {
        Self { by_name: BTreeMap::new(), bytes: 0, share: server.memory.share(), server }
    }

    /// Starts to watch a key, unless it is watched already.
    pub(crate) fn add(&mut self, client: &Client, key: &[u8]) -> Replied {
        let name = (client.database, Bytes::copy_from_slice(key));
        if self.by_name.contains_key(&name) {
            return Ok(());
        }
        if !self.share.try_resize(self.bytes + key.len() + BYTES_PER_WATCH) {
            return Err(CommandError::BUFFERS_FULL);
        }
        self.bytes += key.len() + BYTES_PER_WATCH;
        let (position, existed) = client.tree.local_view(|view| (view.position(), view.info(key).is_some()));
        let watch = Arc::new(Watch {
            key: name.1.clone(),
            position,
            existed,
            is_touched: AtomicBool::new(false),
            rewritten: Mutex::new(None),
            hasher: RandomState::new(),
        });
        self.by_name.insert(name.clone(), watch.clone());
        let mut registered = self.server.watches.by_name.lock();
        registered.entry(name).or_default().push(watch);
        self.server.watches.is_used.store(true, Ordering::Release);
        Ok(())
    }

    /// Whether a watched key is outside the site's interest, so that its changes never arrive. This locks the trees, one
    /// at a time.
    pub(crate) fn include_unstored_key(&self) -> bool {
        self.by_name.keys().any(|(database, key)| {
            self.server
                .find_tree(*database)
                .is_ok_and(|tree| tree.local_view(|view| view.check_interest(key).is_err()))
        })
    }

    /// Whether no watched key of this database has changed.
    pub(crate) fn are_intact(&self, database: usize, view: &Transaction<'_>) -> bool {
        self.by_name.iter().all(|(name, watch)| name.0 != database || watch.is_intact(view))
    }

    /// Whether no watched key of any other database has changed. This locks their trees, one at a time.
    pub(crate) fn are_intact_outside(&self, database: usize) -> bool {
        self.by_name.iter().filter(|(name, _)| name.0 != database).all(|(name, watch)| {
            self.server.find_tree(name.0).is_ok_and(|tree| tree.local_view(|view| watch.is_intact(view)))
        })
    }
}

impl Drop for Watches {
    fn drop(&mut self) {
        let mut registered = self.server.watches.by_name.lock();
        for (name, own) in &self.by_name {
            let Some(watches) = registered.get_mut(name) else { continue };
            watches.retain(|watch| !Arc::ptr_eq(watch, own));
            if watches.is_empty() {
                registered.remove(name);
            }
        }
        self.server.watches.is_used.store(!registered.is_empty(), Ordering::Release);
    }
}
