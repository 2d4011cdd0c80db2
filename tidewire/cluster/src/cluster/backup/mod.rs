//! Backs up a running site, and restores a backup into a new directory.
//!
//! A backup is a set of numbered files and a [`BackupList`] that names them. The list is written last
//! and atomically, so a backup with a list is complete, and a failed backup leaves the previous one intact.
//! `writer` creates a backup, `trees` chooses the moment at which each tree is captured, and `restore` reads a backup.
//! `rotation` names and removes the backups that were requested without a name.
//! They work on a directory (`directory_backup`) or on a store (`store_backup`), through the traits in `storage`.

mod coverage;
mod directory_backup;
mod failures;
mod history;
mod jobs;
mod list;
mod ownership;
mod reader;
mod restore;
mod rotation;
mod storage;
mod store_backup;
#[cfg(test)]
mod store_tests;
mod target;
#[cfg(test)]
mod tests;
mod trees;
mod writer;

pub use {
    directory_backup::DirectoryBackup,
    list::BackupList,
    reader::check,
    restore::{open_backup, restore, stored_contacts},
    storage::BackupSource,
    store_backup::StoreBackup,
};
pub(super) use {history::FailingBackups, jobs::BackupJobs};
