//! [`Consumers`]: the in-memory state of the consumers that are in use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::metrics::{ConsumerGauges, ConsumerMetrics};
use super::source::Source;
use super::stalls::WorkerActivity;
use crate::id::{SeedNumber, TreeName};
use crate::latest::Latest;
use crate::record::Group;
use crate::tree::streams::path_of_state;

/// The liveness of the worker that holds a lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct Life {
    /// The epoch of its lease.
    pub(super) epoch: u64,
    /// The time when the lease expires unless it is renewed. `None` for a task in this process.
    pub(super) until: Option<Instant>,
}

/// A consumer in use.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) source: Mutex<Source>,
    /// The streams that match the pattern and may have pending items.
    pub(super) pending: Mutex<BTreeSet<Arc<str>>>,
    /// The latest seed at the time of the last full scan of the streams, or `None` if there was no scan.
    pub(super) looked: Mutex<Option<SeedNumber>>,
    /// Changes when an item arrives or an operator changes the consumer.
    pub(super) moved: Latest<u64>,
    pub(super) life: Mutex<Option<Life>>,
    /// The stream that was served last, and how often in a row.
    pub(super) turn: Mutex<(Arc<str>, u32)>,
}

impl Slot {
    fn new() -> Self {
        Self {
            source: Mutex::default(),
            pending: Mutex::default(),
            looked: Mutex::default(),
            moved: Latest::new(0),
            life: Mutex::default(),
            turn: Mutex::new(("".into(), 0)),
        }
    }

    /// Resets the slot for a newly created consumer.
    pub(super) fn begin(&self, source: Source) {
        *self.source.lock() = source;
        self.pending.lock().clear();
        *self.looked.lock() = None;
    }

    /// Wakes the tasks that wait for this consumer.
    pub(super) fn stir(&self) {
        self.moved.modify(|moved| *moved += 1);
    }
}

/// The consumers of a tree that are in use on this site.
#[derive(Debug)]
pub(in crate::tree) struct Consumers {
    pub(super) gauges: ConsumerGauges,
    pub(super) activity: WorkerActivity,
    slots: Mutex<BTreeMap<Arc<str>, Arc<Slot>>>,
    /// Whether any consumer was used. Until then, applied records are not inspected.
    is_used: AtomicBool,
    /// Something changed that may have to be announced.
    pub(super) stirred: Latest<u64>,
    pub(super) is_announcing: AtomicBool,
    /// The greatest lease epoch of the consumers that were removed since the tree was opened.
    pub(super) removed: AtomicU64,
}

impl Consumers {
    pub(in crate::tree) fn new(metrics: &ConsumerMetrics, tree: &TreeName) -> Self {
        Self {
            gauges: metrics.of(tree),
            activity: WorkerActivity::default(),
            slots: Mutex::default(),
            is_used: AtomicBool::new(false),
            stirred: Latest::new(0),
            is_announcing: AtomicBool::new(false),
            removed: AtomicU64::new(0),
        }
    }

    /// The slot of a name.
    pub(super) fn slot(&self, name: &Arc<str>) -> Arc<Slot> {
        self.is_used.store(true, Ordering::Release);
        self.slots.lock().entry(name.clone()).or_insert_with(|| Arc::new(Slot::new())).clone()
    }

    /// Registers a slot under a name, so that later reads and claims of that name use it.
    pub(super) fn register(&self, name: &Arc<str>, slot: &Arc<Slot>) {
        self.slots.lock().insert(name.clone(), slot.clone());
    }

    /// Forgets a consumer that was removed.
    pub(super) fn forget(&self, name: &str) {
        self.slots.lock().remove(name);
    }

    /// Wakes the consumers of the streams that a group changed.
    pub(in crate::tree) fn show(&self, group: &Group) {
        if !self.is_used.load(Ordering::Acquire) {
            return;
        }
        let records = group.blocks().iter().flat_map(|framed| framed.block.records().flatten());
        let paths: BTreeSet<&str> = records.filter_map(|record| path_of_state(record.key)).collect();
        if paths.is_empty() {
            return;
        }
        for slot in self.slots.lock().values() {
            let source = slot.source.lock();
            let mut concerned = false;
            for path in &paths {
                if source.is_like(path) {
                    slot.pending.lock().insert((*path).into());
                }
                concerned |= source.has(path);
            }
            drop(source);
            if concerned {
                slot.stir();
            }
        }
        self.stirred.modify(|stirred| *stirred += 1);
    }
}
