//! [`KeyWatch`]: wakes a task when one of some keys may have changed.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::context::MergeContext;
use crate::record::Group;
use crate::record::merged::visible_key;

/// How long a wait on a closed tree lasts. It cannot report the cause, so a loop would spin if it ended immediately.
const CLOSED_PAUSE: Duration = Duration::from_millis(100);

/// The watches of a tree, by key and in the order in which they began.
#[derive(Debug, Default)]
pub(in crate::tree) struct KeyWatchers {
    /// Lets a tree without watches skip the lock.
    is_used: AtomicBool,
    by_key: Mutex<BTreeMap<Bytes, Vec<Arc<Notify>>>>,
}

impl KeyWatchers {
    pub(in crate::tree) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Acquire)
    }

    /// Wakes the watches of the keys that an applied group has written.
    pub(in crate::tree) fn show(&self, group: &Group) {
        if !self.is_used() {
            return;
        }
        let (by_key, mut touched) = (self.by_key.lock(), BTreeMap::new());
        for record in group.blocks().iter().flat_map(|framed| framed.block.records().flatten()) {
            match record.end_key.filter(|end| record.key < *end) {
                Some(end) => touched
                    .extend(by_key.range::<[u8], _>((Bound::Included(record.key), Bound::Excluded(end)))),
                None => touched.extend(by_key.get_key_value(&visible_key(record.key)[..])),
            }
        }
        touched.into_values().flatten().for_each(|watch| watch.notify_one());
    }

    /// Wakes all watches, after a change that is not in the log.
    pub(in crate::tree) fn wake_all(&self) {
        self.by_key.lock().values().flatten().for_each(|watch| watch.notify_one());
    }
}

/// A registration to be woken when a key is written, on this site or on another. Dropping it ends the registration.
pub struct KeyWatch {
    context: Arc<MergeContext>,
    keys: Vec<Bytes>,
    signal: Arc<Notify>,
    closed: CancellationToken,
}

impl std::fmt::Debug for KeyWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeyWatch").field("keys", &self.keys).finish_non_exhaustive()
    }
}

impl KeyWatch {
    pub(super) fn new(context: &Arc<MergeContext>, keys: Vec<Bytes>, closed: CancellationToken) -> Self {
        let signal = Arc::<Notify>::default();
        let mut by_key = context.watchers.by_key.lock();
        keys.iter().for_each(|key| by_key.entry(key.clone()).or_default().push(signal.clone()));
        context.watchers.is_used.store(!by_key.is_empty(), Ordering::Release);
        Self { context: context.clone(), keys, signal, closed }
    }

    /// Waits until one of the keys may have changed since the watch began or since the last call returned. Expiry does
    /// not end the wait, but the [closing](crate::tree::Tree#closing) of the tree does. Cancel-safe.
    pub async fn changed(&self) {
        tokio::task::consume_budget().await;
        let notified = self.signal.notified();
        if self.closed.is_cancelled() {
            let _elapsed = tokio::time::timeout(CLOSED_PAUSE, notified).await;
        } else {
            self.closed.run_until_cancelled(notified).await;
        }
    }
}

impl Drop for KeyWatch {
    fn drop(&mut self) {
        let watchers = &self.context.watchers;
        let mut by_key = watchers.by_key.lock();
        for key in &self.keys {
            let Some(watches) = by_key.get_mut(key) else { continue };
            watches.retain(|watch| !Arc::ptr_eq(watch, &self.signal));
            if watches.is_empty() {
                by_key.remove(key);
            }
        }
        watchers.is_used.store(!by_key.is_empty(), Ordering::Release);
    }
}
