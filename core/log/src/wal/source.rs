//! [`LogSource`]: where the logs of trees are. It finds the log of a tree, opens or creates it, and removes it.

use std::sync::Arc;

use async_trait::async_trait;

use super::provider::{LogIdentity, WalStorage};
use crate::error::StorageError;
use crate::id::{GroupSequence, Lsn, TreeName};
use crate::record::Group;

/// Called with each group of a log that is asked for, in order.
pub type Visitor = Box<dyn FnMut(&Arc<Group>) + Send>;

/// A log that is there and not open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundLog {
    /// Its identity, with every origin that was enrolled.
    pub identity: LogIdentity,
    /// False when the place for its groups is not there: they are lost, or a crash cut its creation short. A log that was
    /// never written to, or was trimmed whole, has its place. A provider that stores identity and groups together answers
    /// true.
    pub has_groups: bool,
}

/// An open log.
pub struct LogStart {
    /// The log.
    pub storage: Arc<dyn WalStorage>,
    /// Its identity, which counts from now on. Of a log whose groups are not there it may be a new one.
    pub identity: LogIdentity,
    /// The position after the last record.
    pub next_lsn: Lsn,
    /// The number of the next group.
    pub next_group: GroupSequence,
}

impl std::fmt::Debug for LogStart {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { identity, next_lsn, next_group, .. } = self;
        f.debug_struct("LogStart")
            .field("identity", identity)
            .field("next_lsn", next_lsn)
            .field("next_group", next_group)
            .finish_non_exhaustive()
    }
}

/// Where the logs of trees are.
///
/// An implementer keeps these duties, which the suite `log_source_conformance` runs as tests, besides those of
/// [`WalStorage`]:
///
/// - **What was answered is there after a restart**, with the same bytes, positions and numbers. What `open` has shown stays,
///   whatever happens next: what may only be in a cache is made durable before.
/// - **A trim holds**: `bounds().first` and `trimmed_end` go on after a restart, and so do positions, if all was trimmed.
/// - **The identity is durable** before `open` returns, and each origin before `enroll` does.
/// - **One process writes a log.** The data directory is locked, but a log that other machines reach needs a lease or an epoch
///   of its own: after a second `open`, or a `remove`, each append through the first one fails.
///
/// Snapshots of a tree stay in its directory. Back up both together: a log that begins above the newest snapshot, or ends
/// below it, is refused.
#[async_trait]
pub trait LogSource: Send + Sync + 'static {
    /// The name of the provider, as the configuration has it: `files`. It is pinned for each tree.
    fn name(&self) -> &str;

    /// Where the log of a tree is, for people: a directory, or an address and a table.
    fn location(&self, tree: &TreeName) -> String;

    /// Looks for the log of a tree, without reading its groups. None: it was never created, or it was removed.
    ///
    /// # Errors
    /// `Corrupt` when its identity cannot be read; `Io` when that is not known.
    async fn find(&self, tree: &TreeName) -> Result<Option<FoundLog>, StorageError>;

    /// Opens the log of the tree that `new` names, or creates it with this identity, and shows `visit` every group that reaches
    /// beyond `from`, in order: what lies below is known from a snapshot. The tree has compared the identity before. If the
    /// future is dropped, another call opens the log.
    ///
    /// # Errors
    /// `Corrupt` when something before the end of the log is damaged, `Unsupported` when it cannot store what the identity
    /// says.
    async fn open(&self, new: LogIdentity, from: Lsn, visit: Visitor) -> Result<LogStart, StorageError>;

    /// Removes the log of a deleted tree, if it is there. Repeating it finishes what was cut short.
    ///
    /// # Errors
    /// When something is left; it is called again with the next start.
    async fn remove(&self, tree: &TreeName) -> Result<(), StorageError>;
}
