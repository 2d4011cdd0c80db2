//! Backups of a running site, and the first start after a restore.
//!
//! A backup is a directory of numbered files and a [`BackupList`] that names them. The list is written last
//! and atomically, so a backup with a list is complete, and a failed backup leaves the previous one intact.
//! `writer` creates a backup, `trees` chooses the moment at which each tree is captured, and `restore` reads a backup.
//! `catch_up` blocks writes on a restored site until it has recovered its later writes from its peers, and `old_seals`
//! checks the peers that the backup has sealed.

mod catch_up;
#[cfg(feature = "server")]
mod chunks;
#[cfg(feature = "server")]
mod jobs;
#[cfg(feature = "server")]
mod list;
mod old_seals;
#[cfg(feature = "server")]
mod ownership;
#[cfg(feature = "server")]
mod restore;
mod seed_retries;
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
pub(super) use jobs::BackupJobs;
#[cfg(feature = "server")]
pub(crate) use list::BackupList;
#[cfg(feature = "server")]
pub(crate) use restore::{check, restore};

/// The key in the metadata of a cluster that was restored and has not caught up yet.
const RESTORED: &str = "restored";
