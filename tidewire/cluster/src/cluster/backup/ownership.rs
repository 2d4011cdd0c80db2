//! Keeps a site from replacing a backup that is not its own, or that may have data which the site has lost.
//!
//! The site's ID is not enough to tell. Two installations may use the same ID, and a node that has lost its disk starts
//! empty under its old one. Each data directory therefore gets a random mark, which its backups and their restored
//! copies share.

use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::{MetaChange, keys};

use super::list::BackupList;
use super::reader::read_meta;
use super::storage::BackupSource;
use crate::cluster::handle::Cluster;
use crate::status::causes;

/// The key of the mark in the metadata.
const MARK: &str = keys::BACKUP_MARK.key();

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

    /// Refuses to replace the backup at `location` while the site knows that it has lost data.
    pub(super) fn check_nothing_is_lost(&self, location: &str) -> Result<(), Error> {
        // A cause that only a newer release knows may be such a loss too.
        let protects = |cause: &str| causes::find(cause).is_none_or(|cause| cause.protects_backup);
        let mut of_data = self.problems().into_iter().filter(|problem| problem.subject.sink.is_none());
        let loss = of_data.find(|problem| problem.cause.as_deref().is_some_and(protects));
        let Some(loss) = loss else { return Ok(()) };
        let message = format!(
            "cannot replace the backup in {location}, because it may have data that this site has lost; back up \
             under a new name, or first resolve the problem {} ({}), which `tidewire problems` describes",
            loss.id, loss.kind
        );
        Err(Error::new(ErrorKind::Unavailable, message))
    }
}

/// Checks that the backup whose list is `text` was made by the site `id` from the data directory with `mark`.
pub(super) async fn check_owner(
    backup: &dyn BackupSource,
    text: &str,
    id: &str,
    mark: &[u8],
) -> Result<(), Error> {
    let refuse = |whose: &str| {
        let message = format!(
            "{} holds a backup of {whose}, which this backup would replace; use another name or location, or \
             move that backup away",
            backup.location()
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
    let Ok(list) = BackupList::decode(text) else { return Ok(()) };
    let entries = match read_meta(backup, &list).await {
        Err(error) if error.kind() == ErrorKind::Corrupt => Vec::new(),
        entries => entries?,
    };
    if entries.iter().any(|(key, value)| key == MARK && value != mark) {
        return refuse(&format!("another data directory of a site named {id}"));
    }
    Ok(())
}
