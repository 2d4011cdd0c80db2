//! [`Mirror`]: the calls through which trees keep a shared store in step with their data directory.

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::Instant;

use crate::error::Error;
use crate::id::TreeName;

/// A small file of a tree that is always replaced as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TreeFile {
    /// The seeding state and the interest.
    Seed,
    /// The run history.
    RunHistory,
}

impl TreeFile {
    /// Returns the path of the file relative to the tree's directory, separated by slashes.
    pub const fn path(self) -> &'static str {
        match self {
            Self::Seed => "SEED",
            Self::RunHistory => "snapshots/18446744073709551615.snap.tmp",
        }
    }
}

/// A copy of the data directory in a store, from which another node can take the site over.
///
/// With a mirror, a change is durable only once the store has it, and the data in memory is current only while this
/// node holds the lease. A tree gets its mirror from [`LogSource::mirror`](super::LogSource::mirror). The mirror stores
/// groups, metadata, small files and intents in the order in which it received them, so a takeover finds a prefix of
/// these changes.
#[async_trait]
pub trait Mirror: Send + Sync + 'static {
    /// Replaces a file of a tree in the store and then on the local disk, or removes it if `contents` is `None`.
    ///
    /// # Errors
    /// After an error, either the file is unchanged or this node can store nothing more.
    async fn write_file(&self, tree: &TreeName, file: TreeFile, contents: Option<Bytes>)
    -> Result<(), Error>;

    /// Waits until the store has exactly the finished snapshots that are on the local disk.
    ///
    /// # Errors
    /// After an error, the store may or may not have them.
    async fn store_snapshots(&self) -> Result<(), Error>;

    /// Replaces the file `INTENTS` without waiting. The next group of each of `trees` is stored with it or after it.
    ///
    /// # Errors
    /// After an error, the intents will never be stored.
    fn write_intents(&self, contents: Bytes, trees: Vec<TreeName>) -> Result<(), Error>;

    /// Durably removes the file `INTENTS`.
    ///
    /// # Errors
    /// After an error, the file may still exist.
    async fn remove_intents(&self) -> Result<(), Error>;

    /// Returns when the store last completed a write. A batch that waits for its turn behind such writes is not stuck.
    #[doc(hidden)]
    fn last_progress(&self) -> Option<Instant> {
        None
    }

    /// Starts to upload a new value file, so that the next snapshot need not wait for it.
    #[doc(hidden)]
    fn value_file_finished(&self) {}

    /// Reports that a local file is damaged. The node gives the site up, and restores its files from the store.
    #[doc(hidden)]
    fn report_damage(&self, _damage: Error) {}

    /// Returns whether this node holds the lease, which means that no other node has accepted a write.
    fn has_lease(&self) -> bool;

    /// Waits until this node holds the lease. Call it after reading, and before returning the result to a client.
    ///
    /// # Errors
    /// Returns `Unavailable` if the lease is lost or is not renewed in time.
    async fn check_lease(&self) -> Result<(), Error>;
}
