//! [`ReadyGroup`]: a group of another origin that is ready to be appended to this log.

use super::block::Block;
use crate::id::{Hlc, Incarnation, OriginTag};

/// A group from another origin that is ready to be appended.
///
/// The group is not covered yet, and no gap precedes it. Its dependencies are either applied or come earlier in the
/// same call.
#[derive(Clone, Debug)]
pub struct ReadyGroup {
    /// The site where the group was first committed.
    pub origin: OriginTag,
    /// The incarnation of the origin's log.
    pub incarnation: Incarnation,
    /// The HLC up to which the origin is complete once the group is applied.
    pub closed: Hlc,
    /// The validated blocks, each with the number of its leading records that are already covered.
    pub blocks: Vec<(Block, u16)>,
}
