//! [`Consumers`]: what a tree keeps in memory of the consumers in use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::metrics::{ConsumerGauges, ConsumerMetrics};
use super::source::Source;
use crate::id::{SeedNumber, TreeName};
use crate::latest::Latest;
use crate::record::Group;
use crate::tree::streams::path_of_state;

/// A holder that has given a sign of life.
#[derive(Clone, Copy, Debug)]
pub(super) struct Life {
    /// The epoch of its lease.
    pub(super) epoch: u64,
    /// When it counts as gone without another one; None: it is a task of this process.
    pub(super) until: Option<Instant>,
}

/// A consumer in use.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) source: Mutex<Source>,
    /// Streams like its pattern that may have something for it.
    pub(super) pending: Mutex<BTreeSet<Arc<str>>>,
    /// The last seed when all streams were looked through; None: they were not.
    pub(super) looked: Mutex<Option<SeedNumber>>,
    /// Something came, or an operator has changed it.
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

    /// A consumer of this name was created.
    pub(super) fn begin(&self, source: Source) {
        *self.source.lock() = source;
        self.pending.lock().clear();
        *self.looked.lock() = None;
    }

    /// Wakes who waits for it.
    pub(super) fn stir(&self) {
        self.moved.modify(|moved| *moved += 1);
    }
}

/// The consumers of a tree that are in use on this cluster.
#[derive(Debug)]
pub(in crate::tree) struct Consumers {
    pub(super) gauges: ConsumerGauges,
    slots: Mutex<BTreeMap<Arc<str>, Arc<Slot>>>,
    /// A tree whose consumers nobody uses looks at no record.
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

    /// Gives a name to a slot: reads and claims by the name reach it from now on.
    pub(super) fn register(&self, name: &Arc<str>, slot: &Arc<Slot>) {
        self.slots.lock().insert(name.clone(), slot.clone());
    }

    /// Forgets a consumer that was removed.
    pub(super) fn forget(&self, name: &str) {
        self.slots.lock().remove(name);
    }

    /// Wakes the consumers that read what a group has changed.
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
