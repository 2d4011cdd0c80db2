//! [`TreeIdentity`]: the properties of a tree that two sites compare before they replicate it.

use crate::id::{ClusterId, Incarnation, OriginTag, TreeName};
use crate::record::MergeMode;

/// Whether a site delays a replicated write until it has the writes that the origin had already seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// A write becomes visible only after its dependencies.
    #[default]
    Causal,
    /// A write becomes visible as soon as it arrives. All other guarantees still hold.
    Eventual,
}

/// Identifies one site's copy of a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TreeIdentity {
    /// The name of the site.
    pub cluster: ClusterId,
    /// The name of the tree.
    pub tree: TreeName,
    /// The incarnation of the tree's log on this site.
    pub incarnation: Incarnation,
    /// The number of partitions, fixed when the tree is created.
    pub partitions: u16,
    /// How concurrent writes are merged, fixed when the tree is created.
    pub merge: MergeMode,
    /// Whether writes wait for their dependencies on this site.
    pub consistency: Consistency,
}

impl TreeIdentity {
    /// Returns the tag that identifies this site in records and messages.
    pub fn origin(&self) -> OriginTag {
        self.cluster.tag()
    }
}
