//! The rows that one transaction inserts and deletes, as in an outbox table. No I/O.
//!
//! A batch stores only the last change of a key. So such a row stays in the batch of its transaction, and its delete
//! moves to a batch of its own. Every lasting change is still in one atomic batch:
//!
//! ```text
//! transaction: insert order 2, insert event 1, delete event 1, update stock 9
//! batches:     [put order 2, put event 1, put stock 9]  [delete event 1]
//! ```

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bytes::Bytes;
use tidewire_source::SourceBatch;

use crate::source::pgoutput::{Relation, RowChange};
use crate::source::rows::{Field, put_row};

/// The number of skipped inserts that are remembered for one transaction. Each takes about 16 bytes.
const MAX_SKIPPED_INSERTS: usize = 1 << 20;

/// The transient rows of the unwritten batch.
#[derive(Default)]
pub(super) struct TransientRows {
    /// The rows whose deletes are deferred.
    deleted: BTreeMap<Bytes, Bytes>,
    /// The rows whose keys the batch has written again, in order. They have to be stored ahead of it.
    replaced: Vec<(Bytes, Bytes)>,
}

impl TransientRows {
    pub(super) fn defer_delete(&mut self, key: Bytes, row: Bytes) {
        self.deleted.insert(key, row);
    }

    /// Notes that the batch gets a row with this key, which takes the place of any deferred delete.
    pub(super) fn reuse_key(&mut self, key: &Bytes) {
        self.replaced.extend(self.deleted.remove_entry(key));
    }

    /// Returns the batches that come first, and leaves the last one in `batch`.
    pub(super) fn take_batches(&mut self, batch: &mut SourceBatch) -> Vec<SourceBatch> {
        let (mut batches, mut keys) = (Vec::new(), HashSet::new());
        for (key, row) in self.replaced.drain(..) {
            if batches.is_empty() || keys.contains(&key) {
                batches.push(SourceBatch::new());
                keys.clear();
            }
            keys.insert(key.clone());
            put_row(batches.last_mut().expect("one was added"), key, row);
        }
        if !self.deleted.is_empty() {
            batches.push(std::mem::take(batch));
            for key in std::mem::take(&mut self.deleted).into_keys() {
                batch.delete(key);
            }
        }
        batches
    }
}

/// Hashes of the keys that one transaction has inserted into tables whose changes are skipped.
#[derive(Default)]
pub(super) struct SkippedInserts(HashSet<u64>);

impl SkippedInserts {
    /// Notes a skipped change, and returns whether it deletes a row that the transaction has inserted. With `REPLICA
    /// IDENTITY FULL`, the stream does not name the key, so any delete after an insert counts.
    pub(super) fn follow(&mut self, relation: &Relation, change: &RowChange<'_>) -> bool {
        let hash = |row: &Vec<Field<'_>>| {
            let mut hasher = DefaultHasher::new();
            relation.oid.hash(&mut hasher);
            for (column, field) in relation.columns.iter().zip(row) {
                if let Field::Text(text) = field
                    && relation.identity.as_ref().is_some_and(|key| key.contains(&column.name))
                {
                    text.hash(&mut hasher);
                }
            }
            hasher.finish()
        };
        let was_inserted = change.old.as_ref().is_some_and(|old| self.0.contains(&hash(old)));
        if (change.is_insert || was_inserted) && self.0.len() < MAX_SKIPPED_INSERTS {
            self.0.extend(change.new.as_ref().map(hash));
        }
        was_inserted && change.new.is_none()
    }
}
