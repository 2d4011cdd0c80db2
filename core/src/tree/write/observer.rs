//! [`Observer`]: an in-process callback that sees every effective write before the write is acknowledged.
//!
//! Use an observer for caches and counters that must be up to date when a write returns. It sees the groups that are
//! applied while the process runs, and replayed dead letters. It sees neither the log that is replayed at startup nor
//! the rows of a seed. To receive every change, read [`changes`](crate::tree::Tree::changes) instead.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use super::applied_state::AppliedState;
use crate::clock::HybridClock;
use crate::contract::stream_keys::is_stream_key;
use crate::contract::{Change, MergedChange};
use crate::feed::Cursor;
use crate::id::{Dot, Incarnation, Lsn, Offset, OriginTag, TreeName, Version};
use crate::logging::redacted;
use crate::record::merged::is_merged_key;
use crate::record::{Group, Kind, RecordView};
use crate::tree::store::Superseded;

/// A callback for effective writes, meaning writes that did not lose to a higher version.
///
/// The observer is called once per write, in log order, by one thread at a time. The call happens after the write's
/// whole group is visible, and before the writers and readers that wait for the group are woken.
///
/// The call runs on the thread that commits the log, so it must not block or wait for a write to the same tree. It may
/// read the tree. If it panics, only this observer is removed, and health reports `observer_panicked` until its guard is
/// dropped.
///
/// A change to a deadline comes with the value of its key. If that is on disk and cannot be read, the observer misses the
/// change, and an error is logged.
pub trait Observer: Send + Sync + 'static {
    /// Called after an effective write was applied.
    fn applied(&self, write: &ObservedWrite<'_>);
}

/// A write that is passed to an [`Observer`]. Its data is borrowed, so copy anything that you want to keep.
#[derive(Clone, Copy, Debug)]
pub struct ObservedWrite<'a> {
    /// The record, with key and value. For a merged value, they are those of its [`Change`].
    pub record: RecordView<'a>,
    /// The version of the write.
    pub version: Version,
    /// The position of the record in this site's log. For a replayed dead letter, the end of the log when it arrived.
    pub lsn: Lsn,
    /// Whether the write was made on this site, as opposed to being replicated to it.
    pub local: bool,
    /// Set for a write to a counter, a collection or an extended deadline. The record then has the value after the
    /// write's whole group.
    pub merged: Option<&'a MergedChange>,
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
            observers.remove(self.number, false);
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
    /// The observers that have panicked, and whose guards still exist.
    panicked: Vec<u64>,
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

    pub(in crate::tree) fn any_panicked(&self) -> bool {
        !self.list.lock().panicked.is_empty()
    }

    fn remove(&self, number: u64, has_panicked: bool) {
        let mut list = self.list.lock();
        let at = list.observers.iter().position(|(known, _)| *known == number);
        let removed = at.map(|at| list.observers.remove(at));
        if !has_panicked {
            list.panicked.retain(|known| *known != number);
        } else if removed.is_some() {
            list.panicked.push(number);
        }
        self.count.store(list.observers.len(), Ordering::Release);
        // Drop the observer outside the lock, because it may own the guard of another observer.
        drop(list);
        drop(removed);
    }

    #[inline]
    pub(in crate::tree) fn is_empty(&self) -> bool {
        self.count.load(Ordering::Acquire) == 0
    }

    /// Passes the effective writes of an applied group to all observers.
    pub(in crate::tree) fn show(
        &self,
        (tree, own): (&TreeName, OriginTag),
        (applied, clock): (&AppliedState, &HybridClock),
        group: &Group,
        lost: &Superseded,
    ) {
        let has_merged_values = applied.read().has_merged_values();
        let merged = has_merged_values.then(|| (applied, clock.shown_millis()));
        let observers = self.list.lock().observers.clone();
        for (number, observer) in observers {
            let shown = catch_unwind(AssertUnwindSafe(|| show(observer.as_ref(), own, group, lost, merged)));
            if let Err(panic) = shown {
                let said = message(panic.as_ref());
                tracing::error!(
                    %tree, observer = number, panic = redacted(said),
                    "an observer panicked and was removed"
                );
                self.remove(number, true);
            }
        }
    }
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

/// `merged` has the state and the current time if the tree has merged values.
fn show(
    observer: &dyn Observer,
    own: OriginTag,
    group: &Group,
    lost: &Superseded,
    merged: Option<(&AppliedState, u64)>,
) {
    for framed in group.blocks() {
        let origin = framed.block.origin();
        let mut lsn = framed.frame.first_lsn;
        for record in framed.block.records().flatten().skip(usize::from(framed.frame.skip)) {
            if record.kind != Kind::Mark && !lost.contains(lsn) {
                let version = Version { hlc: record.hlc, origin };
                let write = ObservedWrite { record, version, lsn, local: origin == own, merged: None };
                match merged {
                    Some((applied, now)) if may_be_merged(applied, &record) => {
                        show_merged(observer, write, applied, now)
                    }
                    _ if is_stream_key(record.key) => {}
                    _ => observer.applied(&write),
                }
            }
            lsn = lsn.next();
        }
    }
}

fn may_be_merged(applied: &AppliedState, record: &RecordView<'_>) -> bool {
    if is_stream_key(record.key) {
        return is_merged_key(record.key);
    }
    record.end_key.is_some() || applied.read().is_merged(record.key)
}

/// Passes a write to an observer as the changes that a reader of the log would get.
fn show_merged(observer: &dyn Observer, write: ObservedWrite<'_>, applied: &AppliedState, now: u64) {
    let ObservedWrite { record, version, lsn, local, .. } = write;
    // Observers see neither the dot nor the cursor. Having a dot distinguishes the change from a snapshot row.
    let incarnation = Incarnation::ZERO;
    let changes = vec![Change {
        kind: record.kind,
        key: Bytes::copy_from_slice(record.key),
        end_key: record.end_key.map(Bytes::copy_from_slice),
        value: Bytes::copy_from_slice(record.value),
        deadline_ms: record.deadline_ms,
        version,
        dot: Some(Dot {
            origin: version.origin,
            incarnation,
            partition: record.partition,
            offset: Offset::ZERO,
        }),
        lsn,
        cursor: Cursor { incarnation, lsn },
        part: None,
        cross_tree: None,
        merged: None,
    }];
    let mut changes = applied.read().present(changes, now);
    while let Some(change) = changes.pop() {
        let change = match change {
            Ok(change) => change,
            Err(error) => {
                tracing::error!(%lsn, %error, "an observer missed a change whose value cannot be read");
                continue;
            }
        };
        let record = RecordView {
            kind: change.kind,
            key: &change.key,
            end_key: change.end_key.as_deref(),
            value: &change.value,
            deadline_ms: change.deadline_ms,
            ..record
        };
        observer.applied(&ObservedWrite { record, version, lsn, local, merged: change.merged.as_deref() });
    }
}
