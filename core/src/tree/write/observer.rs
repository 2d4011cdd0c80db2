//! [`Observer`]: an in-process callback that sees every effective write before the write is acknowledged.
//!
//! Use an observer for caches and counters that must be up to date when a write returns. It sees the groups that are
//! applied while the process runs, and replayed dead letters. It sees neither the log that is replayed at startup nor
//! the rows of a seed. To receive every change, read [`changes`](crate::tree::Tree::changes) instead.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::contract::stream_keys::is_stream_key;
use crate::id::{Lsn, OriginTag, TreeName, Version};
use crate::record::{Group, Kind, RecordView};
use crate::tree::store::Superseded;

/// A callback for effective writes, meaning writes that did not lose to a higher version.
///
/// The observer is called once per write, in log order, by one thread at a time. The call happens after the write's
/// whole group is visible, and before the writers and readers that wait for the group are woken.
///
/// The call runs on the thread that commits the log, so it must not block or wait for a write to the same tree. It may
/// read the tree. If it panics, the panic is logged and only this observer is removed.
pub trait Observer: Send + Sync + 'static {
    /// Called after an effective write was applied.
    fn applied(&self, write: &ObservedWrite<'_>);
}

/// A write that is passed to an [`Observer`]. Its data is borrowed, so copy anything that you want to keep.
#[derive(Clone, Copy, Debug)]
pub struct ObservedWrite<'a> {
    /// The record, with key and value.
    pub record: RecordView<'a>,
    /// The version of the write.
    pub version: Version,
    /// The position of the record in this site's log. For a replayed dead letter, the end of the log when it arrived.
    pub lsn: Lsn,
    /// Whether the write was made on this site, as opposed to being replicated to it.
    pub local: bool,
}

/// A guard that removes its observer when dropped. A call that is already running may finish after the drop.
#[must_use = "the observer is removed when this guard is dropped"]
pub struct Observing {
    number: u64,
    observers: Weak<Observers>,
}

impl std::fmt::Debug for Observing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Observing").field("number", &self.number).finish_non_exhaustive()
    }
}

impl Drop for Observing {
    fn drop(&mut self) {
        if let Some(observers) = self.observers.upgrade() {
            observers.remove(self.number);
        }
    }
}

/// The observers of a tree.
#[derive(Default)]
pub(crate) struct Observers {
    /// The number of observers. Lets a tree without observers skip the lock.
    count: AtomicUsize,
    list: Mutex<List>,
}

#[derive(Default)]
struct List {
    next: u64,
    observers: Vec<(u64, Arc<dyn Observer>)>,
}

impl Observers {
    pub(crate) fn add(self: &Arc<Self>, observer: Arc<dyn Observer>) -> Observing {
        let mut list = self.list.lock();
        let number = list.next;
        list.next += 1;
        list.observers.push((number, observer));
        self.count.store(list.observers.len(), Ordering::Release);
        Observing { number, observers: Arc::downgrade(self) }
    }

    fn remove(&self, number: u64) {
        let mut list = self.list.lock();
        let at = list.observers.iter().position(|(known, _)| *known == number);
        let removed = at.map(|at| list.observers.remove(at));
        self.count.store(list.observers.len(), Ordering::Release);
        // Drop the observer outside the lock, because it may own the guard of another observer.
        drop(list);
        drop(removed);
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.count.load(Ordering::Acquire) == 0
    }

    /// Passes the effective writes of an applied group to all observers.
    pub(in crate::tree) fn show(&self, tree: &TreeName, own: OriginTag, group: &Group, lost: &Superseded) {
        let observers = self.list.lock().observers.clone();
        for (number, observer) in observers {
            let shown = catch_unwind(AssertUnwindSafe(|| show(observer.as_ref(), own, group, lost)));
            if let Err(panic) = shown {
                let said = message(panic.as_ref());
                tracing::error!(%tree, observer = number, panic = said, "an observer panicked and was removed");
                self.remove(number);
            }
        }
    }
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

fn show(observer: &dyn Observer, own: OriginTag, group: &Group, lost: &Superseded) {
    for framed in group.blocks() {
        let origin = framed.block.origin();
        let mut lsn = framed.frame.first_lsn;
        for record in framed.block.records().flatten().skip(usize::from(framed.frame.skip)) {
            if record.kind != Kind::Mark && !is_stream_key(record.key) && !lost.contains(lsn) {
                let version = Version { hlc: record.hlc, origin };
                observer.applied(&ObservedWrite { record, version, lsn, local: origin == own });
            }
            lsn = lsn.next();
        }
    }
}
