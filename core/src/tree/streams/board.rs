//! [`Streams`]: the in-memory state of the streams that are in use, and of the last few thousand unused ones.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use foldhash::fast::RandomState;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::chain::Chain;
use super::elsewhere::UnforwardedAppends;
use super::failover::AwaitedHeirs;
use super::fork_search::ForkSearch;
use super::key_streams::KeyStreams;
use super::keys::{Part, parse};
use super::metrics::StreamGauges;
use super::position::StreamEpoch;
use super::records::{EpochRecord, StreamState, read};
use super::room::Largest;
use super::rules::{UnfinishedRules, rule_for};
use super::transfer::UnfinishedLoads;
use super::visits::{MissedVisit, MissedVisits, RemoteProgress};
use crate::clock::HybridClock;
use crate::contract::stream_keys::is_stream_key;
use crate::error::Error;
use crate::id::{ClusterId, Hlc, OriginTag, SeedNumber};
use crate::latest::Latest;
use crate::limits::Limits;
use crate::limits::StreamRule;
use crate::record::{Group, Kind};
use crate::tree::formats::consumer_keys::path_of_checkpoint;

/// The number of slots that stay cached while unused, at about 1 KiB each. An HTTP append uses its stream only briefly,
/// and looking up the stream's epochs takes longer than the append itself. Paths without a stream are never cached.
const KEPT: usize = 4_096;

/// Counters of the writes that were applied to a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Moved {
    /// All writes.
    pub(super) writes: u64,
    /// Writes that changed the stream's chain of epochs.
    pub(super) epochs: u64,
}

/// The counters at the time when a chain was read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seen {
    pub(super) epochs: u64,
    pub(super) seed: SeedNumber,
    pub(super) removals: Removals,
}

/// The number of times that items or epochs of any stream were removed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Removals {
    all: u64,
    /// Those that other sites made. This site spares the items of every fork that it has.
    foreign: u64,
}

impl Seen {
    /// Returns whether `chain`, which was read at these counters, is still valid.
    pub(super) fn is_current(self, now: Self, chain: &Chain) -> bool {
        // Inherited items can belong to other streams, so a removal in any stream counts.
        let is_intact = chain.inheritance.as_ref().is_none_or(|inheritance| {
            inheritance.has_arrived
                && self.removals.foreign == now.removals.foreign
                && (self.removals.all == now.removals.all || !inheritance.is_after_failover)
        });
        self.epochs == now.epochs && self.seed == now.seed && is_intact
    }
}

/// A stream in use.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) path: Arc<str>,
    pub(super) moved: Latest<Moved>,
    /// Held from the start of a new epoch until the epoch is visible.
    pub(super) beginning: tokio::sync::Mutex<()>,
    pub(super) chain: Mutex<Option<(Seen, Arc<Chain>)>>,
    /// The number of an inherited item that a reader found missing, or zero.
    pub(super) gap: AtomicU64,
    /// When a reader's visit was last forwarded to the stream's home, in milliseconds since 1970.
    pub(super) forwarded_visit_ms: AtomicU64,
    /// The last forwarded visit within the time to live. The stream's deletion can arrive before the answer does.
    pub(super) timely_visit: Mutex<Option<MissedVisit>>,
    /// The epoch of the last deletion that was examined for an early expiry.
    pub(super) deleted_epoch: Mutex<Option<StreamEpoch>>,
    /// Whether the slot is in [`Streams::kept`].
    is_kept: AtomicBool,
    /// The index that lists this slot.
    index: Arc<SlotIndex>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut index = self.index.lock();
        // Another slot may already have taken the path, after the last reference to this one was dropped.
        if index.get(&self.path).is_some_and(|slot| slot.strong_count() == 0) {
            index.remove(&self.path);
        }
    }
}

/// The slots of a tree by path. A slot removes itself when it is dropped, so never drop one while holding this lock.
type SlotIndex = Mutex<HashMap<Arc<str>, Weak<Slot>, RandomState>>;

/// Returns whether the site is new and still lacks data of its peers.
struct CatchUpCheck(Box<dyn Fn() -> bool + Send + Sync>);

impl std::fmt::Debug for CatchUpCheck {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CatchUpCheck")
    }
}

/// The streams of a tree that are in use, and the peers that they are replicated to.
#[derive(Debug)]
pub(in crate::tree) struct Streams {
    slots: Arc<SlotIndex>,
    /// The slots of the most recently opened streams, which stay cached even while unused.
    kept: Mutex<VecDeque<Arc<Slot>>>,
    /// Whether any stream was used. Until then, applied records are not inspected.
    is_used: AtomicBool,
    /// Whether the task that handles [`expiring`](Self::expiring) has been started.
    is_watched: AtomicBool,
    /// The number of range deletes that were applied to streams.
    removals: AtomicU64,
    /// The number of those that came from other sites.
    foreign_removals: AtomicU64,
    /// Streams that can expire.
    pub(super) expiring: Mutex<BTreeSet<Arc<str>>>,
    rules: Vec<StreamRule>,
    /// Streams with a rule that have changed.
    pub(super) touched: Mutex<BTreeSet<Arc<str>>>,
    pub(super) unfinished_rules: Mutex<UnfinishedRules>,
    /// Streams that a fork has released. The fork may have a different home, so each stream's own home removes the
    /// items.
    pub(super) released: Mutex<BTreeSet<Arc<str>>>,
    pub(super) awaited_heirs: AwaitedHeirs,
    pub(super) fork_search: ForkSearch,
    pub(super) loads: UnfinishedLoads,
    /// When streams or consumers were last imported.
    pub(in crate::tree) imported_at: Mutex<Option<Instant>>,
    pub(super) key_streams: KeyStreams,
    pub(super) unforwarded: UnforwardedAppends,
    pub(in crate::tree) missed_visits: MissedVisits,
    pub(super) remote_progress: RemoteProgress,
    pub(super) gauges: StreamGauges,
    pub(super) largest: tokio::sync::Mutex<Largest>,
    /// The last reading of the clock before the tree was opened.
    opened: Hlc,
    /// The reading of the clock when the site's last restore ended, or zero.
    restore_end: AtomicU64,
    /// The ID of this site in epochs.
    own: u32,
    origin: OriginTag,
    receivers: Mutex<BTreeSet<ClusterId>>,
    /// Whether this site knows of sites that are not receivers, such as sealed or removed ones.
    has_other_sites: AtomicBool,
    /// The peers that have confirmed since the tree was opened that they have no writes of this site that are missing
    /// here.
    met: Mutex<BTreeSet<ClusterId>>,
    catch_up: OnceLock<CatchUpCheck>,
}

impl Streams {
    /// `opened` is the last reading of the clock before the tree was opened.
    pub(in crate::tree) fn new(
        origin: OriginTag,
        opened: Hlc,
        rules: Vec<StreamRule>,
        gauges: StreamGauges,
    ) -> Self {
        Self {
            slots: Arc::default(),
            kept: Mutex::default(),
            is_used: AtomicBool::new(false),
            is_watched: AtomicBool::new(false),
            removals: AtomicU64::new(0),
            foreign_removals: AtomicU64::new(0),
            expiring: Mutex::default(),
            rules,
            touched: Mutex::default(),
            unfinished_rules: Mutex::default(),
            released: Mutex::default(),
            awaited_heirs: AwaitedHeirs::default(),
            fork_search: ForkSearch::default(),
            loads: UnfinishedLoads::default(),
            imported_at: Mutex::default(),
            key_streams: KeyStreams::default(),
            unforwarded: UnforwardedAppends::default(),
            missed_visits: MissedVisits::default(),
            remote_progress: RemoteProgress::default(),
            gauges,
            largest: tokio::sync::Mutex::default(),
            opened,
            restore_end: AtomicU64::new(0),
            own: StreamEpoch::new(Hlc::ZERO, origin).site,
            origin,
            receivers: Mutex::default(),
            has_other_sites: AtomicBool::new(false),
            met: Mutex::default(),
            catch_up: OnceLock::new(),
        }
    }

    /// Returns the slot of a path. The slot exists at least as long as it is in use.
    pub(super) fn slot(&self, path: String) -> Arc<Slot> {
        let mut slots = self.slots.lock();
        self.is_used.store(true, Ordering::Release);
        if let Some(slot) = slots.get(&*path).and_then(Weak::upgrade) {
            return slot;
        }
        let path: Arc<str> = path.into();
        let slot = Arc::new(Slot {
            path: path.clone(),
            moved: Latest::new(Moved::default()),
            beginning: tokio::sync::Mutex::default(),
            chain: Mutex::default(),
            gap: AtomicU64::new(0),
            forwarded_visit_ms: AtomicU64::new(0),
            timely_visit: Mutex::default(),
            deleted_epoch: Mutex::default(),
            is_kept: AtomicBool::new(false),
            index: self.slots.clone(),
        });
        slots.insert(path, Arc::downgrade(&slot));
        slot
    }

    /// Returns the slot of a path if it is in use or cached.
    pub(super) fn find_slot(&self, path: &str) -> Option<Arc<Slot>> {
        self.slots.lock().get(path).and_then(Weak::upgrade)
    }

    /// Caches the slot of an existing stream, replacing the oldest one if the cache is full.
    pub(super) fn keep(&self, slot: &Arc<Slot>) {
        let mut kept = self.kept.lock();
        if slot.is_kept.swap(true, Ordering::Relaxed) {
            return;
        }
        if kept.len() == KEPT
            && let Some(oldest) = kept.pop_front()
        {
            oldest.is_kept.store(false, Ordering::Relaxed);
        }
        kept.push_back(slot.clone());
    }

    /// Returns the number of paths that take up memory.
    #[cfg(test)]
    pub(super) fn slot_count(&self) -> usize {
        self.slots.lock().len()
    }

    /// Returns true for the first use of any stream in the tree.
    pub(super) fn is_first_use(&self) -> bool {
        !self.is_watched.load(Ordering::Acquire) && !self.is_watched.swap(true, Ordering::AcqRel)
    }

    pub(super) fn removals(&self) -> Removals {
        Removals {
            all: self.removals.load(Ordering::Acquire),
            foreign: self.foreign_removals.load(Ordering::Acquire),
        }
    }

    /// Makes the streams with inherited items look for gaps again.
    pub(super) fn count_removal(&self, is_own: bool) {
        self.removals.fetch_add(1, Ordering::AcqRel);
        self.foreign_removals.fetch_add(u64::from(!is_own), Ordering::AcqRel);
    }

    /// Records the total size of all streams.
    pub(in crate::tree) fn set_bytes(&self, bytes: u64) {
        self.gauges.bytes.set(bytes);
    }

    /// Counts the items that this site appended in a group, and wakes the users of the streams that the group changed.
    /// `bytes` is the new total size of all streams. Returns the paths of the key streams whose keys it changed.
    pub(in crate::tree) fn show(&self, group: &Group, bytes: u64) -> BTreeSet<Arc<str>> {
        self.set_bytes(bytes);
        if !self.is_used.load(Ordering::Acquire) {
            return BTreeSet::new();
        }
        self.show_internal_keys(group);
        let key_streams = self.key_streams.show(group);
        for path in &key_streams {
            let Some(slot) = self.slots.lock().get(path).and_then(Weak::upgrade) else { continue };
            slot.moved.modify(|moved| moved.writes += 1);
        }
        key_streams
    }

    /// Marks a stream for the next check of the rules.
    pub(super) fn touch(&self, path: &str) {
        let mut touched = self.touched.lock();
        if !touched.contains(path) {
            touched.insert(path.into());
        }
    }

    fn show_internal_keys(&self, group: &Group) {
        let trims_consumed = self.rules.iter().any(|rule| rule.trim_consumed);
        let records = group.blocks().iter().flat_map(|framed| {
            let is_own = framed.block.origin() == self.origin;
            framed.block.records().flatten().map(move |record| (record, is_own))
        });
        for (record, is_own) in records {
            let Some((path, epoch, rest)) = Some(record.key).filter(|key| is_stream_key(key)).and_then(parse)
            else {
                if !is_own && let Some(path) = path_of_checkpoint(record.key) {
                    self.remote_progress.note(path);
                }
                if trims_consumed
                    && let Some(path) = path_of_checkpoint(record.key)
                    && rule_for(&self.rules, path).is_some_and(|rule| rule.trim_consumed)
                {
                    self.touch(path);
                }
                continue;
            };
            if record.kind == Kind::DeleteRange {
                self.count_removal(is_own);
                continue;
            }
            // A fork key changes the chain too, because it determines whether a deleted stream is kept.
            let begins = match rest.split_first() {
                Some((part, [])) if *part == Part::State as u8 => false,
                Some((part, [])) if *part == Part::Record as u8 => {
                    if read::<EpochRecord>(path, record.value).is_ok_and(|epoch| !epoch.key_prefix.is_empty())
                    {
                        self.key_streams.discovered.lock().insert(path.into());
                    }
                    true
                }
                Some((part, _)) if *part == Part::Fork as u8 => {
                    if record.kind == Kind::Delete {
                        self.released.lock().insert(path.into());
                    }
                    true
                }
                // Items are counted here, because an append completes even if its caller has gone.
                Some((part, _)) if *part == Part::Item as u8 && is_own && record.kind == Kind::Set => {
                    self.gauges.appended.inc();
                    continue;
                }
                _ => continue,
            };
            if rule_for(&self.rules, path).is_some() {
                self.touch(path);
            }
            let ends = || read::<StreamState>(path, record.value).is_ok_and(|state| state.deleted);
            // The home of a stream also deletes its rivals, and leaves their keys to the sites that created them.
            if !is_own && !begins && epoch.site == self.own && ends() {
                self.released.lock().insert(path.into());
            }
            let Some(slot) = self.slots.lock().get(path).and_then(Weak::upgrade) else { continue };
            let changes = begins || ends();
            slot.moved.modify(|moved| {
                moved.writes += 1;
                moved.epochs += u64::from(changes);
            });
        }
    }

    /// Returns whether this site can continue one of its own epochs. After a restart, the site may be running on an
    /// older copy whose next item numbers were already used. Only the peers can rule that out.
    pub(super) fn goes_on(&self, epoch: StreamEpoch) -> bool {
        epoch.begun > self.opened && epoch.site == self.own || self.has_met_all()
    }

    /// Returns an unused epoch that is newer than every epoch that this site has seen.
    pub(in crate::tree) async fn new_epoch(
        &self,
        clock: &HybridClock,
        limits: &Limits,
    ) -> Result<StreamEpoch, Error> {
        clock.ready_to_write(limits).await?;
        Ok(StreamEpoch::new(clock.tick()?, self.origin))
    }

    /// Returns whether an epoch began before the site's last restore ended. Such an epoch gets no more items, because a
    /// site that was not waited for, such as a retired one, may have items with its next numbers.
    ///
    /// Only receivers can reveal files that were copied back by hand. With other sites, every start counts as a restore.
    pub(super) fn predates_restore(&self, epoch: StreamEpoch) -> bool {
        epoch.begun.get() <= self.restore_end.load(Ordering::Acquire)
            || epoch.begun <= self.opened && self.has_other_sites.load(Ordering::Acquire)
    }

    pub(in crate::tree) fn restore_end(&self) -> Hlc {
        Hlc::new(self.restore_end.load(Ordering::Acquire))
    }

    pub(super) fn set_restore_end(&self, end: Hlc) {
        self.restore_end.fetch_max(end.get(), Ordering::AcqRel);
    }

    /// Returns whether another site may have items of one of this site's epochs that are missing here.
    pub(super) fn may_lack_items(&self, epoch: StreamEpoch) -> bool {
        self.predates_restore(epoch) || !self.goes_on(epoch) && !self.receivers.lock().is_empty()
    }

    pub(super) fn set_receivers(&self, receivers: BTreeSet<ClusterId>, has_other_sites: bool) {
        let mut stored = self.receivers.lock();
        self.has_other_sites.store(has_other_sites, Ordering::Release);
        *stored = receivers;
    }

    /// Sets the check behind [`is_incomplete`](Self::is_incomplete). Only the first call counts.
    pub(super) fn set_catch_up_check(&self, is_incomplete: Box<dyn Fn() -> bool + Send + Sync>) {
        self.catch_up.get_or_init(|| CatchUpCheck(is_incomplete));
    }

    /// Records that a peer has no writes of this site that are missing here.
    pub(super) fn meet(&self, peer: &ClusterId) {
        self.met.lock().insert(peer.clone());
    }

    /// Returns whether all peers have confirmed that this is the newest copy. Always false without peers.
    pub(in crate::tree) fn has_met_all(&self) -> bool {
        let (met, receivers) = (self.met.lock(), self.receivers.lock());
        !receivers.is_empty() && receivers.iter().all(|peer| met.contains(peer))
    }

    /// Returns the peers that the tree is replicated to.
    pub(in crate::tree) fn receivers(&self) -> BTreeSet<ClusterId> {
        self.receivers.lock().clone()
    }

    /// Returns whether the site is new and may not have received the existing streams and consumers yet.
    pub(in crate::tree) fn is_incomplete(&self) -> bool {
        self.catch_up.get().is_some_and(|check| (check.0)())
    }
}
