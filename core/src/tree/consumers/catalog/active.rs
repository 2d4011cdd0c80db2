//! [`ActiveConsumers`]: the consumers that health, metrics and the background task have to examine.
//!
//! A tree can have thousands of idle consumers. One that is idle in two consecutive passes of the background task is left
//! out until one of its keys or streams changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// How much the list says about the consumers that are not on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Coverage {
    /// Nothing, because the tree was just opened or has changed outside its log.
    #[default]
    Unknown,
    /// Nothing yet, but changes are tracked while the stored consumers are being added.
    Filling,
    /// They are idle.
    Complete,
}

#[derive(Debug, Default)]
struct ActiveList {
    /// For each consumer, the number of passes that have begun since it was last active.
    quiet_passes: BTreeMap<Arc<str>, u8>,
    coverage: Coverage,
}

/// The consumers of a tree that are not known to be idle.
#[derive(Debug, Default)]
pub(in crate::tree::consumers) struct ActiveConsumers(Mutex<ActiveList>);

impl ActiveConsumers {
    /// Notes that a consumer has work, or may have.
    pub(in crate::tree::consumers) fn insert(&self, name: &str) {
        let mut list = self.0.lock();
        if let Some(passes) = list.quiet_passes.get_mut(name) {
            *passes = 0;
        } else if list.coverage != Coverage::Unknown {
            list.quiet_passes.insert(name.into(), 0);
        }
    }

    /// Notes that any consumer may have changed or appeared.
    pub(in crate::tree::consumers) fn invalidate(&self) {
        self.0.lock().coverage = Coverage::Unknown;
    }

    /// Returns the names in order, or `None` if all consumers have to be examined.
    pub(in crate::tree::consumers) fn names(&self) -> Option<Vec<Arc<str>>> {
        let list = self.0.lock();
        (list.coverage == Coverage::Complete).then(|| list.quiet_passes.keys().cloned().collect())
    }

    /// Begins a pass, and returns the consumers to visit. The caller inserts those that are not idle again.
    pub(in crate::tree::consumers) fn begin_pass(
        &self,
        all: impl FnOnce() -> Vec<Arc<str>>,
    ) -> Vec<Arc<str>> {
        let mut list = self.0.lock();
        if list.coverage == Coverage::Unknown {
            list.coverage = Coverage::Filling;
            // Commits must not wait for the scan.
            drop(list);
            let all = all();
            list = self.0.lock();
            list.quiet_passes.extend(all.into_iter().map(|name| (name, 0)));
            if list.coverage == Coverage::Filling {
                list.coverage = Coverage::Complete;
            }
        }
        list.quiet_passes.values_mut().for_each(|passes| *passes += 1);
        list.quiet_passes.keys().cloned().collect()
    }

    /// Removes the consumers that were idle during this pass and the previous one.
    pub(in crate::tree::consumers) fn end_pass(&self) {
        self.0.lock().quiet_passes.retain(|_, passes| *passes < 2);
    }
}
