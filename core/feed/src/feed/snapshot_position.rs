//! [`SnapshotPosition`]: a consumer's progress through a snapshot.

use bytes::Bytes;

use crate::id::SeedNumber;

/// A consumer's progress through the snapshot rows, which it receives in key order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotPosition {
    /// The last seed that the tree had imported. After another seed, all rows must be delivered again.
    pub seed: SeedNumber,
    /// The last key that the consumer received, or `None` if it has received no rows or all of them.
    pub after: Option<Bytes>,
    /// Whether the consumer has received all rows.
    pub complete: bool,
}
