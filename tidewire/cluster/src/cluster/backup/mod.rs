//! Backups of a running site, and the first start after a restore.
//!
//! A backup is a set of numbered files and a [`BackupList`] that names them. The list is written last
//! and atomically, so a backup with a list is complete, and a failed backup leaves the previous one intact.
//! `writer` creates a backup, `trees` chooses the moment at which each tree is captured, and `restore` reads a backup.
//! `rotation` names and removes the backups that were requested without a name.
//! They work on a directory (`directory_backup`) or on a store (`store_backup`), through the traits in `storage`.
//! `catch_up` closes the trees of a restored site until `later_writes` has recovered their writes from the peers, and `old_seals`
//! checks the peers that the backup has sealed. `rejoin` restores a site that has no backup from its peers alone,
//! and `lost_trees` does that for a single tree. `members_file` supplies the peers and trees that such a site has forgotten.

mod catch_up;
#[cfg(feature = "server")]
mod coverage;
#[cfg(feature = "server")]
mod directory_backup;
#[cfg(feature = "server")]
mod failures;
#[cfg(feature = "server")]
mod history;
#[cfg(feature = "server")]
mod jobs;
mod later_writes;
#[cfg(feature = "server")]
mod list;
mod lost_trees;
pub(crate) mod members_file;
pub(super) mod old_seals;
#[cfg(feature = "server")]
mod ownership;
#[cfg(feature = "server")]
mod reader;
pub(super) mod rejoin;
#[cfg(feature = "server")]
mod restore;
#[cfg(feature = "server")]
mod rotation;
mod seed_retries;
#[cfg(feature = "server")]
mod storage;
#[cfg(feature = "server")]
mod store_backup;
#[cfg(all(test, feature = "server"))]
mod store_tests;
#[cfg(feature = "server")]
mod target;
#[cfg(all(test, feature = "server"))]
mod tests;
#[cfg(feature = "server")]
mod trees;
#[cfg(feature = "server")]
mod writer;

pub(super) use catch_up::RestoreState;
#[cfg(feature = "server")]
pub use {
    directory_backup::DirectoryBackup,
    list::BackupList,
    reader::check,
    restore::{open_backup, restore, stored_contacts},
    storage::BackupSource,
    store_backup::StoreBackup,
};
#[cfg(feature = "server")]
pub(super) use {history::FailingBackups, jobs::BackupJobs};
