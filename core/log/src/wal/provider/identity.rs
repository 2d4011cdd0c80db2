//! [`LogIdentity`]: whose log it is, what is pinned in it, and the origins that occur in it.

use std::collections::BTreeMap;

use crate::error::{StorageError, StorageErrorKind};
use crate::id::{ClusterId, Incarnation, OriginTag, TreeName};
use crate::record::MergeMode;

/// The identity of a log, its fixed settings, and the other origins in it. A provider stores it with the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogIdentity {
    /// The random id of this log.
    pub incarnation: Incarnation,
    /// The cluster that owns it.
    pub cluster: ClusterId,
    /// The tree.
    pub tree: TreeName,
    /// Number of partitions, pinned.
    pub partitions: u16,
    /// How concurrent writes are merged, pinned.
    pub merge: MergeMode,
    /// The other origins whose blocks may occur.
    pub origins: BTreeMap<OriginTag, (ClusterId, Incarnation)>,
}

impl LogIdentity {
    /// The incarnation with which blocks of an origin are checked.
    pub fn incarnation_of(&self, origin: OriginTag) -> Option<Incarnation> {
        if origin == self.cluster.tag() {
            return Some(self.incarnation);
        }
        self.origins.get(&origin).map(|(_, incarnation)| *incarnation)
    }

    /// Compares what never changes with what the configuration says.
    ///
    /// # Errors
    /// `Unsupported`, with both values.
    #[doc(hidden)]
    pub fn check_pinned(&self, wanted: &Self) -> Result<(), StorageError> {
        let refuse = |what: &str, pinned: &dyn std::fmt::Display, asked: &dyn std::fmt::Display| {
            Err(StorageError::new(
                StorageErrorKind::Unsupported,
                format!(
                    "tree {:?}: {what} is pinned at {pinned} since the tree was created, and the configuration says {asked}; set it back to {pinned}",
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
