//! Backups of a running cluster, and the start of one that was restored.
//!
//! A backup is a directory of numbered files and a list of them ([`BackupList`]), which is written last and in one step. So
//! what has a list is whole, and a backup that fails leaves the one before as it was. `writing` makes one, `restoring` reads one
//! back; `catching_up` keeps a restored cluster from writing until its peers have given back what it lacks.

mod catch_up;
#[cfg(feature = "server")]
mod chunks;
#[cfg(feature = "server")]
mod list;
#[cfg(feature = "server")]
mod restore;
#[cfg(all(test, feature = "server"))]
mod tests;
#[cfg(feature = "server")]
mod writer;

pub(super) use catch_up::RestoreState;
#[cfg(feature = "server")]
pub(crate) use list::BackupList;
#[cfg(feature = "server")]
pub(crate) use restore::{check, restore};
#[cfg(feature = "server")]
pub(super) use writer::BackupJobs;

/// The key in the metadata of a cluster that was restored and has not caught up yet.
const RESTORED: &str = "restored";
