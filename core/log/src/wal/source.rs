//! [`LogSource`], which finds, opens, creates and removes the logs of trees.

use std::sync::Arc;

use async_trait::async_trait;

use super::mirror::Mirror;
use super::provider::{LogIdentity, WalStorage};
use crate::error::StorageError;
use crate::id::{GroupSequence, Lsn, TreeName};
use crate::record::Group;

/// A callback that receives each replayed group of a log, in order.
pub type Visitor = Box<dyn FnMut(&Arc<Group>) + Send>;

/// A description of an existing log, obtained without opening it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundLog {
    /// The identity of the log, including every enrolled origin.
    pub identity: LogIdentity,
    /// Whether the storage for the log's groups exists.
    ///
    /// This is `false` if the groups are lost or a crash interrupted the log's creation. It is `true` for a log that
    /// was never written to or was trimmed completely. A provider that stores the identity together with the groups
    /// always reports `true`.
    pub has_groups: bool,
}

/// An open log.
pub struct LogStart {
    /// The storage of the log.
    pub storage: Arc<dyn WalStorage>,
    /// The identity of the opened log. It may be a new one if the log's groups were missing.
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

/// A provider of logs, which finds, opens, creates and removes the log of each tree.
///
/// Implementations must follow the rules of [`WalStorage`] and the ones below, which the `log_source_conformance` suite
/// tests:
///
/// - **Acknowledged groups survive a restart**, with the same bytes, positions and numbers. Groups that `open` replays
///   must also never disappear, so any that may only be in a cache must be made durable first.
/// - **Trims survive a restart.** `bounds().first` and `trimmed_end` keep their values, and positions continue even if
///   the whole log was trimmed.
/// - **The identity is durable** before `open` returns, and each origin is durable before `enroll` returns.
/// - **Only one process writes to a log.** The data directory is locked, but a log that other machines can reach needs
///   its own lease or epoch. After a second `open` or a `remove`, every append through the first handle must fail.
///
/// The snapshots of a tree stay in its directory. Back up the log and the snapshots together, because a log that starts
/// after the newest snapshot, or ends before it, is rejected.
///
/// # Examples
/// ```
/// use std::sync::Arc;
/// # use tidewire_core_log::id::{ClusterId, Incarnation, Lsn, TreeName};
/// # use tidewire_core_log::tasks::{Tasks, Threads};
/// # use tidewire_core_log::wal::{LogIdentity, LogSource, file::FileSource};
/// # use tidewire_core_log::{disk::RealDisk, limits::Limits, record::MergeMode};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let dir = tempfile::tempdir()?;
/// let source = FileSource::new(Arc::new(RealDisk), dir.path(), Limits::default(), Tasks::new(Threads::Spawn));
/// let tree = TreeName::new("orders")?;
/// assert!(source.find(&tree).await?.is_none());
///
/// let identity = LogIdentity {
///     incarnation: Incarnation::new(1),
///     cluster: ClusterId::new("eu-west")?,
///     tree: tree.clone(),
///     partitions: 8,
///     merge: MergeMode::LastWriterWins,
///     origins: Default::default(),
/// };
/// let log = source.open(identity, Lsn::ZERO, Box::new(|_group| {})).await?;
/// assert_eq!(log.storage.bounds().records, 0);
/// assert!(source.find(&tree).await?.is_some());
/// # Ok(())
/// # }
/// ```
#[async_trait]
pub trait LogSource: Send + Sync + 'static {
    /// Returns the provider's name in the configuration, such as `files`. A tree's provider cannot be changed later.
    fn name(&self) -> &str;

    /// Returns a human-readable location of the tree's log, such as a directory, or an address and a table.
    fn location(&self, tree: &TreeName) -> String;

    /// Looks up the log of `tree` without reading its groups. Returns `None` if the log was never created or has been
    /// removed.
    ///
    /// # Errors
    /// Returns `Corrupt` if the identity is damaged, and `Io` if the lookup itself fails.
    async fn find(&self, tree: &TreeName) -> Result<Option<FoundLog>, StorageError>;

    /// Opens the log of the tree named in `new`, or creates it with that identity.
    ///
    /// Calls `visit` in order for every group that ends after `from`. The caller restores earlier data from a snapshot,
    /// and has already compared the identities. If the future is dropped, a later call must still be able to open the
    /// log.
    ///
    /// # Errors
    /// Returns `Corrupt` if data before the end of the log is damaged, and `Unsupported` if the provider cannot store a
    /// log with this identity.
    async fn open(&self, new: LogIdentity, from: Lsn, visit: Visitor) -> Result<LogStart, StorageError>;

    /// Estimates the size in bytes of the groups that [`open`](Self::open) would visit, without reading them. It is used
    /// only to report progress. The default returns `None`, which means that the size is unknown.
    async fn estimate_replay_bytes(&self, tree: &TreeName, from: Lsn) -> Option<u64> {
        let _ = (tree, from);
        None
    }

    /// Removes the log of a deleted tree, if it exists. Calling this again completes an interrupted removal.
    ///
    /// # Errors
    /// Fails if any part of the log remains. The removal is then retried at the next start.
    async fn remove(&self, tree: &TreeName) -> Result<(), StorageError>;

    /// Returns the mirror through which a tree must store its other files, if the site has several nodes. A source that
    /// wraps another one must forward this call.
    fn mirror(&self) -> Option<Arc<dyn Mirror>> {
        None
    }
}
