//! [`ChangedConsumers`]: the consumers whose records have changed, whether by the log, a seed, a replay or a repair.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use crate::tree::formats::consumer_keys::{Part, parse};

/// The number of names that are tracked. A name has at most 512 bytes.
const MAX_NAMES: usize = 4_096;

/// Holds `None` until the names are first taken, and after too many changes.
#[derive(Debug, Default)]
pub(super) struct ChangedConsumers(Mutex<Option<BTreeSet<String>>>);

impl ChangedConsumers {
    /// Notes that the entry with this key was added or removed.
    pub(super) fn note(&mut self, key: &[u8]) {
        let tracked = self.0.get_mut();
        if let Some(names) = tracked.as_mut()
            && let Some((name, _, Part::Consumer | Part::Failover)) = parse(key)
        {
            names.insert(name.to_owned());
            if names.len() > MAX_NAMES {
                *tracked = None;
            }
        }
    }

    pub(super) fn take(&self) -> Option<BTreeSet<String>> {
        self.0.lock().replace(BTreeSet::new())
    }
}
