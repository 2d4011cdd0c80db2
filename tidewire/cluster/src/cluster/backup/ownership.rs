//! Keeps a site from replacing a backup that is not its own, or that may have data which the site has lost.
//!
//! The site's ID is not enough to tell. Two installations may use the same ID, and a node that has lost its disk starts
//! empty under its old one. Each data directory therefore gets a random mark, which its backups and their restored
//! copies share. Even its own backup stays if it has a tree that the site no longer serves, and that no command has deleted.
//!
//! A site that was restored or has rejoined since the backup is judged by its data instead, whatever its mark. It may
//! replace the backup once it has all of its trees and writes.

use bytes::Bytes;
use prost::Message;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::{MetaChange, keys};

use super::Backups;
use super::coverage::TreeCoverage;
use super::list::BackupList;
use super::reader::{read_meta, read_small_file};
use super::storage::BackupSource;
use crate::config::TreeConfig;
use crate::config::members::Members;
use crate::status::{HealthProblem, causes};

/// The key of the mark in the metadata.
const MARK: &str = keys::BACKUP_MARK.key();

impl Backups {
    /// Returns the mark of this data directory, and creates it for the first backup.
    pub(super) async fn backup_mark(&self) -> Result<Bytes, Error> {
        let (_one, meta) = (self.jobs.marking.lock().await, self.context.meta.clone());
        if let Some(mark) = meta.get(MARK).await? {
            return Ok(mark);
        }
        let mark = Bytes::from(format!("{:016x}", self.context.random.next_u64()));
        meta.commit(vec![MetaChange::put(MARK, mark.clone())]).await?;
        Ok(mark)
    }

    /// Also asks the peers, because this site may have lost its own record. An earlier deletion has come back with a
    /// restore, and concerned another tree of this name.
    async fn was_deleted_since(&self, tree: &str, since_ms: u64) -> Result<bool, Error> {
        let peers = self.recovery.active_peers(&Members::default()).await?;
        Ok(self.trees.deleted_at(tree) >= Some(since_ms)
            || self.recovery.deleted_by(&peers, &TreeConfig::new(tree)).await >= Some(since_ms))
    }

    /// Checks that this site, whose data directory has `mark`, may replace the backup whose list is `text`.
    pub(super) async fn check_may_replace(
        &self,
        backup: &dyn BackupSource,
        text: &str,
        mark: &[u8],
    ) -> Result<(), Error> {
        let id = self.context.id().as_str();
        let refuse = |what: &str| {
            let message = format!(
                "{} holds a backup of {what}, which this backup would replace; use another name or location, or \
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
        let entries = unless_damaged(read_meta(backup, &list).await)?.unwrap_or_default();
        let stored = |wanted: &str| entries.iter().find(|(key, _)| key == wanted).map(|(_, value)| value);
        let is_foreign = stored(MARK).is_some_and(|other| other != mark);
        let refuse_foreign = || refuse(&format!("another data directory of a site named {id}"));
        let refuse_lacking = |tree: &str| refuse(&format!("a tree that this site lacks ({tree})"));
        let (meta, restore_end) = (self.context.meta.clone(), keys::RESTORE_END.key());
        if meta.get(restore_end).await?.is_none_or(|end| stored(restore_end) == Some(&end)) {
            if is_foreign {
                return refuse_foreign();
            }
            let is_lacking =
                |tree: &&str| self.trees.find(tree).is_none() && self.trees.deleted_at(tree).is_none();
            return list.trees().into_iter().find(is_lacking).map_or(Ok(()), refuse_lacking);
        }
        for name in list.trees() {
            let Some(tree) = self.trees.find(name) else {
                if self.was_deleted_since(name, list.written_ms).await? {
                    continue;
                }
                return refuse_lacking(name);
            };
            let has_everything = match read_coverage(backup, &list, name).await? {
                Some(coverage) => coverage.is_within(&tree, is_foreign).await?,
                None if is_foreign => return refuse_foreign(),
                None => true,
            };
            if !has_everything {
                return refuse(&format!(
                    "writes to tree {name} that this site lacks after its restore or rejoin"
                ));
            }
        }
        Ok(())
    }
}

/// Returns `None` if the file is damaged, or if an earlier release has made the backup.
async fn read_coverage(
    backup: &dyn BackupSource,
    list: &BackupList,
    tree: &str,
) -> Result<Option<TreeCoverage>, Error> {
    let place = format!("trees/{tree}/{}", TreeCoverage::FILE);
    let Some(file) = list.files.iter().find(|file| file.place == place) else { return Ok(None) };
    let bytes = unless_damaged(read_small_file(backup, file).await)?;
    Ok(bytes.and_then(|bytes| TreeCoverage::decode(&bytes[..]).ok()))
}

fn unless_damaged<T>(read: Result<T, Error>) -> Result<Option<T>, Error> {
    match read {
        Err(error) if error.kind() == ErrorKind::Corrupt => Ok(None),
        read => read.map(Some),
    }
}

/// Refuses to replace the backup at `location` while the site knows that it has lost data.
pub(super) fn check_nothing_is_lost(location: &str, problems: Vec<HealthProblem>) -> Result<(), Error> {
    // A cause that only a newer release knows may be such a loss too.
    let protects = |cause: &str| causes::find(cause).is_none_or(|cause| cause.protects_backup);
    let mut of_data = problems.into_iter().filter(|problem| problem.subject.sink.is_none());
    let loss = of_data.find(|problem| problem.cause.as_deref().is_some_and(protects));
    let Some(loss) = loss else { return Ok(()) };
    let message = format!(
        "cannot replace the backup in {location}, because it may have data that this site has lost; back up \
             under a new name, or first resolve the problem {} ({}), which `tidewire problems` describes",
        loss.id, loss.kind
    );
    Err(Error::new(ErrorKind::Unavailable, message))
}
