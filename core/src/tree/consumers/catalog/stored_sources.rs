//! [`StoredSources`]: finds the stored consumers of a stream, so that a trim does not read all of them.
//!
//! A trim must not miss a consumer. The index that wakes consumers will not do, because it has only those that were
//! used on this site. This one catches up with the state before each search.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{ConsumerCatalog, SourceIndex};
use crate::tree::consumers::records::{ConsumerRecord, read};
use crate::tree::consumers::source::Source;

/// The sources of all consumers of a tree. It is empty until the first search.
#[derive(Debug, Default)]
pub(in crate::tree::consumers) struct StoredSources {
    by_name: BTreeMap<Arc<str>, Source>,
    index: SourceIndex,
}

impl StoredSources {
    /// Returns every consumer that reads the stream, and possibly others.
    pub(in crate::tree::consumers) fn candidates(
        &mut self,
        catalog: ConsumerCatalog<'_>,
        path: &str,
    ) -> BTreeSet<Arc<str>> {
        let changed = catalog.keys.applied.read().take_changed_consumers();
        if changed.is_none() {
            *self = Self::default();
        }
        for name in changed.unwrap_or_else(|| catalog.names().collect()) {
            self.update(catalog, name.into());
        }
        self.index.candidates([path])
    }

    fn update(&mut self, catalog: ConsumerCatalog<'_>, name: Arc<str>) {
        if let Some(old) = self.by_name.remove(&name) {
            self.index.remove(&name, &old);
        }
        let Some(found) = catalog.keys.get(catalog.keys_of(&name).record) else { return };
        // A consumer that cannot be read may need any stream.
        let source = read::<ConsumerRecord>(&name, &found.value)
            .map_or_else(|_| Source::pattern("**"), |record| record.options().source);
        self.index.insert(&name, &source);
        self.by_name.insert(name, source);
    }
}
