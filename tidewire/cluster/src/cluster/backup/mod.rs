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
/// The part of a site that writes its backups.
pub(crate) struct Backups {
    context: Arc<SiteContext>,
    trees: Arc<TreeTable>,
    batches: Arc<Batches>,
    first_catch_up: Arc<FirstCatchUp>,
    recovery: Arc<Recovery>,
    jobs: BackupJobs,
}

impl Backups {
    pub(in crate::cluster) fn new(
        context: &Arc<SiteContext>,
        trees: &Arc<TreeTable>,
        batches: &Arc<Batches>,
        first_catch_up: &Arc<FirstCatchUp>,
        recovery: &Arc<Recovery>,
    ) -> Self {
        Self {
            context: context.clone(),
            trees: trees.clone(),
            batches: batches.clone(),
            first_catch_up: first_catch_up.clone(),
            recovery: recovery.clone(),
            jobs: BackupJobs::default(),
        }
    }
}

#[cfg(test)]
mod tests;
mod trees;
mod writer;

use std::sync::Arc;

use self::jobs::BackupJobs;
pub(super) use self::restore::restore_tree;

use super::context::SiteContext;
use super::cross_tree::Batches;
use super::first_catch_up::FirstCatchUp;
use super::recovery::Recovery;
use super::site_tree::TreeTable;
pub use {
    directory_backup::DirectoryBackup,
    list::BackupList,
    reader::check,
    restore::{restore, stored_contacts},
    storage::BackupSource,
    store_backup::StoreBackup,
};
