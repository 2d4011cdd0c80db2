//! [`Consumers`]: the in-memory state of the consumers that are in use.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::catalog::{ActiveConsumers, SourceIndex, StoredSources};
use super::handle::ConsumerOptions;
use super::handler::RunningHandlers;
use super::homes::Meetings;
use super::keys::{self, Part};
use super::metrics::ConsumerGauges;
use super::records::Placement;
use super::sharing::StreamLease;
use super::stalls::{ForwardingFailures, WorkerActivity};
use super::webhooks::{WebhookService, WebhookTask};
use crate::id::SeedNumber;
use crate::latest::Latest;
use crate::logging::RetryLog;
use crate::record::{Group, Kind};
use crate::tree::streams::{Stream, path_of_state, read};

/// The liveness of the worker that holds a lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct Life {
    /// The epoch of its lease.
    pub(super) epoch: u64,
    /// The time when the lease expires unless it is renewed. `None` for a task in this process.
    pub(super) until: Option<Instant>,
}

/// The state that all handles of one consumer name share.
#[derive(Debug)]
pub(super) struct Slot {
    /// The options of the consumer. Set exactly while the slot is among the [existing](Consumers::existing) ones.
    pub(super) options: Mutex<Option<ConsumerOptions>>,
    /// The streams that match the pattern and may have pending items.
    pub(super) pending: Mutex<BTreeSet<Arc<str>>>,
    /// The streams whose checkpoints may be obsolete, because they were deleted or removed from the consumer.
    pub(super) departed: Mutex<BTreeSet<Arc<str>>>,
    /// Streams that were found with a failed item or a lost position, if the consumer retries forever.
    pub(super) stuck: Mutex<BTreeSet<Arc<str>>>,
    pub(super) webhook: Mutex<WebhookTask>,
    pub(super) upkeep_retries: RetryLog,
    /// The latest seed at the time of the last full scan of the streams, or `None` if there was no scan.
    pub(super) looked: Mutex<Option<SeedNumber>>,
    /// Changes when an item arrives or an operator changes the consumer.
    pub(super) moved: Latest<u64>,
    pub(super) life: Mutex<Option<Life>>,
    /// Each claim holds a clone from before it writes its lease until it has set `life`.
    pub(super) granting: Arc<()>,
    /// The leases of a shared consumer, by stream.
    pub(super) leases: Mutex<BTreeMap<Arc<str>, StreamLease>>,
    /// The last worker that left a shared consumer, and the time in milliseconds since 1970.
    pub(super) last_worker: Mutex<Option<(String, u64)>>,
    /// The key of the consumer's record and its number of moves, as they were last read.
    placement: Mutex<(Bytes, u64)>,
    /// The creation time of the consumer, once it has met its rivals.
    pub(super) met_creation_ms: AtomicU64,
    /// Held while this site takes the consumer over.
    pub(super) taking_over: tokio::sync::Mutex<()>,
    /// The stream that was served last, and how often in a row.
    pub(super) turn: Mutex<(Arc<str>, u32)>,
    /// Counts the paths that were examined, so that tests can measure the work of a call.
    #[cfg(test)]
    pub(super) examined: AtomicU64,
}

impl Slot {
    fn new() -> Self {
        Self {
            options: Mutex::default(),
            pending: Mutex::default(),
            departed: Mutex::default(),
            stuck: Mutex::default(),
            webhook: Mutex::default(),
            upkeep_retries: RetryLog::default(),
            looked: Mutex::default(),
            moved: Latest::new(0),
            life: Mutex::default(),
            granting: Arc::default(),
            leases: Mutex::default(),
            last_worker: Mutex::default(),
            placement: Mutex::default(),
            met_creation_ms: AtomicU64::new(0),
            taking_over: tokio::sync::Mutex::default(),
            turn: Mutex::new(("".into(), 0)),
            #[cfg(test)]
            examined: AtomicU64::new(0),
        }
    }

    /// Stores the consumer's options. The pending streams of another pattern are discarded.
    fn set_options(&self, new: Option<ConsumerOptions>) {
        let mut options = self.options.lock();
        if options.as_ref().map(|old| old.source.pattern_rule())
            != new.as_ref().map(|new| new.source.pattern_rule())
        {
            self.pending.lock().clear();
            *self.looked.lock() = None;
        }
        if new.is_none() {
            self.leases.lock().clear();
            *self.last_worker.lock() = None;
        }
        *options = new;
    }

    /// Notes where the consumer is stored. After a change of its home, the leases in memory are outdated, and any stream
    /// may be pending again.
    pub(super) fn follow_home(&self, key: &Bytes, moves: u64) {
        let mut placement = self.placement.lock();
        if placement.0 != *key || placement.1 != moves {
            *placement = (key.clone(), moves);
            *self.looked.lock() = None;
            *self.life.lock() = None;
            self.leases.lock().clear();
        }
    }

    /// Notes that streams have changed. The flag of a path tells whether its stream was deleted.
    fn show(&self, paths: &BTreeMap<&str, bool>) -> bool {
        let options = self.options.lock();
        let Some(ConsumerOptions { source, .. }) = &*options else { return false };
        let mut is_concerned = false;
        for (path, is_deleted) in paths.iter().filter(|(path, _)| source.has(path)) {
            is_concerned = true;
            if source.is_like(path) {
                self.pending.lock().insert((*path).into());
            }
            if *is_deleted {
                self.departed.lock().insert((*path).into());
            }
        }
        is_concerned
    }

    /// Returns whether a change of the consumer can leave work for the background task.
    fn needs_upkeep(&self) -> bool {
        let wakes = |it: &ConsumerOptions| !it.wake_stream.is_empty() || it.source.webhook_url().is_some();
        let wakes_workers = self.options.lock().as_ref().is_some_and(wakes);
        wakes_workers || !self.departed.lock().is_empty()
    }
}

/// The consumers of a tree that are in use on this site.
#[derive(Debug)]
pub(in crate::tree) struct Consumers {
    pub(super) gauges: ConsumerGauges,
    /// The slots of all names that have a handle or are among the existing consumers.
    pub(super) by_name: Mutex<HashMap<Arc<str>, Weak<Slot>>>,
    /// The slots of the consumers that exist. Only these are kept without a handle, and follow their streams.
    pub(super) existing: Mutex<BTreeMap<Arc<str>, Arc<Slot>>>,
    /// The sources of the existing consumers. It is used only while `existing` is locked.
    sources: Mutex<SourceIndex>,
    pub(super) stored_sources: Mutex<StoredSources>,
    pub(super) active: ActiveConsumers,
    /// Set when the site's HTTP server starts.
    pub(super) webhooks: Mutex<Option<Arc<WebhookService>>>,
    pub(super) activity: WorkerActivity,
    pub(super) meetings: Meetings,
    pub(super) unforwarded: ForwardingFailures,
    /// The consumers whose handlers cannot start.
    pub(super) unprepared: ForwardingFailures,
    pub(super) handlers: RunningHandlers,
    /// Whether any consumer was used. Until then, applied records are not inspected.
    is_used: AtomicBool,
    /// The consumers that the background task has to visit.
    pub(super) due: Mutex<BTreeSet<Arc<str>>>,
    /// Changes when a consumer is added to `due`.
    pub(super) stirred: Latest<u64>,
    pub(super) has_upkeep_task: AtomicBool,
    /// The greatest lease epoch, since the tree was opened, of the consumers that are shared or were removed.
    pub(super) issued: AtomicU64,
    /// The consumers whose background work fails, with the time of the first failure and the latest error.
    pub(super) failing: Mutex<BTreeMap<Arc<str>, (Instant, String)>>,
}

impl Consumers {
    pub(in crate::tree) fn new(gauges: ConsumerGauges) -> Self {
        Self {
            gauges,
            by_name: Mutex::default(),
            existing: Mutex::default(),
            sources: Mutex::default(),
            stored_sources: Mutex::default(),
            active: ActiveConsumers::default(),
            webhooks: Mutex::default(),
            activity: WorkerActivity::default(),
            meetings: Meetings::default(),
            unforwarded: ForwardingFailures::default(),
            unprepared: ForwardingFailures::default(),
            handlers: RunningHandlers::default(),
            is_used: AtomicBool::new(false),
            due: Mutex::default(),
            stirred: Latest::new(0),
            has_upkeep_task: AtomicBool::new(false),
            issued: AtomicU64::new(0),
            failing: Mutex::default(),
        }
    }

    /// Returns the slot of a name. Unless the consumer exists, the slot is freed with its last handle.
    pub(super) fn slot(&self, name: &Arc<str>) -> Arc<Slot> {
        self.is_used.store(true, Ordering::Release);
        let mut by_name = self.by_name.lock();
        if let Some(slot) = by_name.get(name).and_then(Weak::upgrade) {
            return slot;
        }
        if by_name.len() == by_name.capacity() {
            by_name.retain(|_, slot| slot.strong_count() > 0);
            // Leave room for as many names again, so that the cost of this pass is spread over them.
            let live = by_name.len();
            by_name.reserve(live);
        }
        let slot = Arc::new(Slot::new());
        by_name.insert(name.clone(), Arc::downgrade(&slot));
        slot
    }

    /// Brings a slot up to date with the stored consumer. `stored` runs under a lock, so that the latest read wins.
    pub(super) fn refresh(
        &self,
        name: &Arc<str>,
        slot: &Arc<Slot>,
        stored: impl FnOnce() -> Option<ConsumerOptions>,
    ) {
        let mut existing = self.existing.lock();
        let options = stored();
        match options {
            Some(_) => existing.insert(name.clone(), slot.clone()),
            None => existing.remove(name),
        };
        self.set_options(name, slot, options);
    }

    /// Stores a consumer's options in its slot and in the index. The caller has locked `existing`.
    fn set_options(&self, name: &Arc<str>, slot: &Slot, options: Option<ConsumerOptions>) {
        if let Some(old) = &*slot.options.lock() {
            self.sources.lock().remove(name, &old.source);
        }
        if let Some(new) = &options {
            self.sources.lock().insert(name, &new.source);
        }
        slot.set_options(options);
    }

    /// Wakes the workers that wait for a consumer, and the background task if it may have work.
    pub(super) fn stir(&self, name: &Arc<str>, slot: &Slot) {
        slot.moved.modify(|moved| *moved += 1);
        self.request_upkeep(name, slot);
    }

    /// Makes the background task visit a consumer, if it may have work there.
    pub(super) fn request_upkeep(&self, name: &Arc<str>, slot: &Slot) {
        self.active.insert(name);
        if slot.needs_upkeep() && self.due.lock().insert(name.clone()) {
            self.stirred.modify(|stirred| *stirred += 1);
        }
    }

    /// Wakes all consumers, after a change to the state that is not in the log.
    pub(in crate::tree) fn wake_all(&self) {
        self.active.invalidate();
        self.existing.lock().iter().for_each(|(name, slot)| self.stir(name, slot));
    }

    /// Wakes the consumers of the streams that a group changed, and releases the consumers that it removed.
    /// `key_streams` are the streams whose keys it wrote.
    pub(in crate::tree) fn show(&self, group: &Group, key_streams: &BTreeSet<Arc<str>>) {
        if !self.is_used.load(Ordering::Acquire) {
            return;
        }
        let mut paths: BTreeMap<&str, bool> = key_streams.iter().map(|path| (&**path, false)).collect();
        for record in group.blocks().iter().flat_map(|framed| framed.block.records().flatten()) {
            if let Some(path) = path_of_state(record.key) {
                *paths.entry(path).or_default() |= Stream::is_deleted_state(record.value);
            } else if let Some((name, _, part)) = keys::parse(record.key) {
                self.active.insert(name);
                match (part, record.kind) {
                    (Part::Consumer, Kind::Delete) => self.release(name, record.key),
                    (Part::Consumer, Kind::Set) => self.notice_move(name, record.key, record.value),
                    _ => {}
                }
            }
        }
        if paths.is_empty() {
            return;
        }
        let existing = self.existing.lock();
        let candidates = self.sources.lock().candidates(paths.keys().copied());
        for (name, slot) in candidates.iter().filter_map(|name| existing.get_key_value(name)) {
            if slot.show(&paths) {
                self.stir(name, slot);
            }
        }
    }

    /// Wakes the workers and the background task if a record shows a change of the consumer's home.
    fn notice_move(&self, name: &str, key: &[u8], value: &[u8]) {
        let Ok(Placement { moves: moves @ 1.., .. }) = read::<Placement>(name, value) else { return };
        if let Some(slot) = self.existing.lock().get(name) {
            let placement = slot.placement.lock().clone();
            if placement.0 == key && placement.1 == moves {
                return;
            }
            slot.moved.modify(|moved| *moved += 1);
        }
        if self.due.lock().insert(name.into()) {
            self.stirred.modify(|stirred| *stirred += 1);
        }
    }

    /// Releases the slot of a removed consumer, and wakes its workers so that they notice. `key` is the deleted record,
    /// which may belong to an epoch that has ended.
    fn release(&self, name: &str, key: &[u8]) {
        let mut existing = self.existing.lock();
        if existing.get(name).is_some_and(|slot| slot.placement.lock().0 == key)
            && let Some((name, slot)) = existing.remove_entry(name)
        {
            self.set_options(&name, &slot, None);
            slot.departed.lock().clear();
            self.stir(&name, &slot);
        }
    }
}
