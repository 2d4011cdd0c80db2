//! [`LogIdentity`], which records the owner of a log, its fixed settings and its origins.

use std::collections::BTreeMap;

use crate::error::{StorageError, StorageErrorKind};
use crate::id::{ClusterId, Incarnation, OriginTag, TreeName};
use crate::record::MergeMode;

/// The identity of a log, its fixed settings, and the other origins in it. A provider stores it with the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogIdentity {
    /// The random id of this log.
    pub incarnation: Incarnation,
    /// The site that owns the log.
    pub cluster: ClusterId,
    /// The tree that the log belongs to.
    pub tree: TreeName,
    /// The number of partitions, which is fixed when the log is created.
    pub partitions: u16,
    /// The rule for merging concurrent writes, which is fixed when the log is created.
    pub merge: MergeMode,
    /// The other origins whose blocks the log may contain.
    pub origins: BTreeMap<OriginTag, (ClusterId, Incarnation)>,
}

impl LogIdentity {
    /// Returns the incarnation that verifies the blocks of `origin`, or `None` if the origin is unknown.
    pub fn incarnation_of(&self, origin: OriginTag) -> Option<Incarnation> {
        if origin == self.cluster.tag() {
            return Some(self.incarnation);
        }
        self.origins.get(&origin).map(|(_, incarnation)| *incarnation)
    }

    /// Checks that the fixed settings match the configured ones in `wanted`.
    ///
    /// # Errors
    /// Returns `Unsupported`, with both values, if a setting differs.
    #[doc(hidden)]
    pub fn check_pinned(&self, wanted: &Self) -> Result<(), StorageError> {
        let refuse = |what: &str, pinned: &dyn std::fmt::Display, asked: &dyn std::fmt::Display| {
            Err(StorageError::new(
                StorageErrorKind::Unsupported,
                format!(
                    "tree {:?}: {what} is pinned at {pinned} since the tree was created, but the \
                     configuration has {asked}; set it back to {pinned}",
                    self.tree.as_str()
                ),
            ))
        };
        if self.cluster != wanted.cluster {
            return refuse("the cluster id", &self.cluster, &wanted.cluster);
        }
        if self.tree != wanted.tree {
            return refuse("the name", &self.tree, &wanted.tree);
        }
        if self.partitions != wanted.partitions {
            return refuse("partitions", &self.partitions, &wanted.partitions);
        }
        if self.merge != wanted.merge {
            return refuse("merge", &self.merge, &wanted.merge);
        }
        Ok(())
    }
}
