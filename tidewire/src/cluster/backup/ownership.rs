//! Keeps a site from replacing a backup that is not its own.
//!
//! The site's ID is not enough to tell. Two installations may use the same ID, and a node that has lost its disk starts
//! empty under its old one. Each data directory therefore gets a random mark, which its backups and their restored
//! copies share.

use std::path::Path;

use bytes::Bytes;
use tidewire_core::disk::{Disk, read_whole};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::MetaChange;

use super::list::{BackupList, LIST};
use super::restore::read_meta;
use crate::cluster::handle::Cluster;

/// The key of the mark in the metadata.
const MARK: &str = "backup/mark";

impl Cluster {
    /// Returns the mark of this data directory, and creates it for the first backup.
    pub(super) async fn backup_mark(&self) -> Result<Bytes, Error> {
        let (_one, meta) = (self.0.backups.marking.lock().await, self.0.meta.store());
        if let Some(mark) = meta.get(MARK).await? {
            return Ok(mark);
        }
        let mark = Bytes::from(format!("{:016x}", self.0.random.next_u64()));
        meta.commit(vec![MetaChange::put(MARK, mark.clone())]).await?;
        Ok(mark)
    }
}

/// Checks that the backup at `path`, if there is one, was made by the site `id` from the data directory with `mark`.
pub(super) fn check_owner(disk: &dyn Disk, path: &Path, id: &str, mark: &[u8]) -> Result<(), Error> {
    // The writer reports a list that exists but cannot be read.
    let Ok(text) = read_whole(disk, &path.join(LIST)) else { return Ok(()) };
    let text = String::from_utf8_lossy(&text);
    let refuse = |whose: &str| {
        let message = format!(
            "{} holds a backup of {whose}, which this backup would replace; use another name or backup.dir, or \
             move that backup away",
            path.display()
        );
        Err(Error::new(ErrorKind::Conflict, message))
    };
    // Look for the line itself, because a damaged or newer list still says whose it is.
    if let Some(other) =
        text.lines().find_map(|line| line.strip_prefix("cluster ")).filter(|other| *other != id)
    {
        return refuse(&format!("site {other}"));
    }
    // A backup has no mark if it is damaged or was made by an earlier release.
    let entries = BackupList::decode(&text).ok().and_then(|list| read_meta(disk, path, &list).ok());
    if entries.unwrap_or_default().iter().any(|(key, value)| key == MARK && value != mark) {
        return refuse(&format!("another data directory of a site named {id}"));
    }
    Ok(())
}
