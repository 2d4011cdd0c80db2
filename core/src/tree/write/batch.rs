//! [`Batch`]: an atomic, optionally conditional write of keys and stream items.

use std::time::Duration;

use bytes::Bytes;
use foldhash::HashMap;

use super::conditions::Condition;
use super::key_changes::BatchedMerge;
use super::operation::{Operation, PutOptions};
use crate::tree::merged::MergeOperation;

/// A set of writes that is applied atomically on every site. Pass it to [`Tree::commit`](crate::tree::Tree::commit).
///
/// # Examples
/// ```
/// # use tidewire_core::tree::{Batch, Condition};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
/// let mut batch = Batch::new();
/// batch.require("order-17", Condition::Absent);
/// batch.put("order-17", "paid").append("mail/eu", "order 17 was paid");
///
/// let committed = tree.commit(batch.clone()).await?;
/// assert_eq!(tree.fetch("order-17").await?.unwrap().version, committed.version);
/// assert_eq!(committed.appended[0].number, 1);
///
/// // The key exists, so a second commit fails and appends nothing.
/// assert!(tree.commit(batch).await.is_err());
/// assert_eq!(tree.stream("mail/eu").existing()?.last.number, 1);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    pub(in crate::tree) operations: Vec<(Operation, Option<u64>)>,
    pub(in crate::tree) merges: Vec<BatchedMerge>,
    pub(in crate::tree) conditions: Vec<(Bytes, Condition)>,
    pub(in crate::tree) appends: Vec<(String, Bytes)>,
}

impl Batch {
    /// Creates an empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a key.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> &mut Self {
        self.operation(Operation::Set(key.into(), value.into()))
    }

    /// Sets a key to a value that expires after `ttl`.
    pub fn put_for(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>, ttl: Duration) -> &mut Self {
        self.operation(Operation::SetWith(key.into(), value.into(), PutOptions::ttl(ttl)))
    }

    /// Deletes a key.
    pub fn delete(&mut self, key: impl Into<Bytes>) -> &mut Self {
        self.operation(Operation::Delete(key.into()))
    }

    /// Adds an operation.
    pub fn operation(&mut self, operation: Operation) -> &mut Self {
        self.operation_until(operation, None)
    }

    /// Adds an operation. If `deadline_ms` is set, the value expires at that time, in milliseconds since 1970.
    pub fn operation_until(&mut self, operation: Operation, deadline_ms: Option<u64>) -> &mut Self {
        self.operations.push((operation, deadline_ms));
        self
    }

    /// Adds to a counter.
    pub fn increment(&mut self, key: impl Into<Bytes>, by: i64) -> &mut Self {
        self.merge(key, MergeOperation::Increment(by))
    }

    /// Adds an operation on a counter, a collection or a deadline. It sees the operations that were added before it, and
    /// may share its key with them. If it fails, the batch writes nothing.
    pub fn merge(&mut self, key: impl Into<Bytes>, operation: MergeOperation) -> &mut Self {
        self.merges.push(BatchedMerge { after: self.operations.len(), key: key.into(), operation });
        self
    }

    /// Appends an item to a stream. The stream is created if it does not exist.
    pub fn append(&mut self, path: impl Into<String>, item: impl Into<Bytes>) -> &mut Self {
        self.appends.push((path.into(), item.into()));
        self
    }

    /// Adds a condition on a key. The batch writes nothing unless the condition holds on this site at commit time.
    pub fn require(&mut self, key: impl Into<Bytes>, condition: Condition) -> &mut Self {
        self.conditions.push((key.into(), condition));
        self
    }

    /// Returns whether the batch has no writes. Conditions are not counted.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty() && self.merges.is_empty() && self.appends.is_empty()
    }

    /// Drops each put or delete that a later one replaces, because a batch has one version and can set a key only once.
    /// Keeps those that a merge operation reads.
    pub(in crate::tree) fn drop_overwritten(&mut self) {
        if self.operations.len() < 2 {
            return;
        }
        let last: HashMap<&[u8], usize> =
            self.operations.iter().map(|(operation, _)| operation.key()).zip(0..).collect();
        if last.len() == self.operations.len() {
            return;
        }
        let is_needed = |index: &usize| {
            let key = self.operations[*index].0.key();
            let until_last = index + 1..=last[key];
            until_last.is_empty()
                || self.merges.iter().any(|merge| until_last.contains(&merge.after) && merge.key == key)
        };
        let kept: Vec<usize> = (0..self.operations.len()).filter(is_needed).collect();
        self.operations = kept.iter().map(|index| self.operations[*index].clone()).collect();
        for merge in &mut self.merges {
            merge.after = kept.partition_point(|index| *index < merge.after);
        }
    }
}

impl FromIterator<Operation> for Batch {
    fn from_iter<I: IntoIterator<Item = Operation>>(operations: I) -> Self {
        let operations = operations.into_iter().map(|operation| (operation, None)).collect();
        Self { operations, ..Self::default() }
    }
}

/// Copies the batch, so that a chain of calls can be passed to [`Tree::commit`](crate::tree::Tree::commit).
impl From<&mut Self> for Batch {
    fn from(batch: &mut Self) -> Self {
        batch.clone()
    }
}
