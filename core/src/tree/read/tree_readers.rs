//! [`TreeReaders`]: what a tree knows about its change readers beyond a single read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cursors::Readers;
use crate::id::{OriginTag, ReaderName};
use crate::sink::{LATE_WRITE_REPORTED_FOR, ReaderPromises};
use crate::tree::handle::Tree;

#[derive(Default)]
pub(in crate::tree) struct TreeReaders {
    /// Named change readers. Set by the cluster after the tree opens.
    pub(super) named: OnceLock<Weak<Readers>>,
    /// The marks of a named reader also apply to its next read.
    promises: Mutex<BTreeMap<ReaderName, Arc<ReaderPromises>>>,
    /// The origin of the last late write, and when a reader got it.
    late: Mutex<Option<(OriginTag, Instant)>>,
}

impl TreeReaders {
    /// Returns the promises made to a named reader, and drops those of removed readers.
    pub(super) fn promises_to(&self, name: &ReaderName, starts_over: bool) -> Arc<ReaderPromises> {
        let readers = self.named.get().and_then(Weak::upgrade).map(|named| named.list()).unwrap_or_default();
        let names: BTreeSet<ReaderName> = readers.into_iter().map(|reader| reader.name).collect();
        let mut promises = self.promises.lock();
        promises.retain(|known, _| names.contains(known));
        if starts_over {
            promises.remove(name);
        }
        promises.entry(name.clone()).or_default().clone()
    }

    pub(super) fn note_late(&self, origin: OriginTag) {
        *self.late.lock() = Some((origin, Instant::now()));
    }
}

impl Tree {
    /// Returns the origin of the last write that was late for the marks of a reader, if that was recent.
    #[doc(hidden)]
    pub fn late_origin_for_readers(&self) -> Option<String> {
        let (origin, at) = (*self.0.readers.late.lock())?;
        (at.elapsed() < LATE_WRITE_REPORTED_FOR).then(|| self.origin_name(origin))
    }
}
