//! [`SnapshotPosition`]: how far a consumer has been handed the rows of the state.

use bytes::Bytes;

use crate::id::SeedNumber;

/// How far a consumer has been handed the rows of the state, in key order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotPosition {
    /// The last seed that the state had taken over. After another one, all rows are due again.
    pub seed: SeedNumber,
    /// The last key that it has been handed; None: none, or all of them.
    pub after: Option<Bytes>,
    /// It has all of them.
    pub complete: bool,
}
