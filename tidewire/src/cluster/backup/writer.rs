//! Creates a backup while the site is running.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_core::disk::{Disk, OpenMode, read_whole, write_atomically};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::wal::file::CopiedFile;
use tokio::time::Instant;

use super::RESTORED;
use super::chunks::in_pieces;
use super::jobs::Assignment;
use super::list::{BackupFile, BackupList, LIST, path_of};
use super::ownership::check_owner;
use super::restore::check_file;
use super::trees::is_tree_record;
use crate::cluster::handle::Cluster;

/// How long a call waits for the result. The backup continues, and the next call waits for the same one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// The metadata prefixes that hold positions. They are read before the log, so that none is past its end. All other
/// metadata is read afterwards.
const POSITIONS: [&str; 4] = ["cursor/", "seeded/", "destination/", "reader/"];

fn io_error(what: &str, path: &Path, error: io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("{}: {what}", path.display())).with_source(error)
}

impl Cluster {
    /// Creates a backup called `name` under `backup.dir`. It contains every write that was acknowledged before the
    /// call. If a backup of that name is in progress, this one starts after it.
    ///
    /// A later backup with the same name copies only new files, and replaces the earlier one once it is complete. If
    /// the backup takes longer than 20 seconds, the result contains `"done": false`; call again to keep waiting.
    /// The result of such a repeated call contains `"resumed": true`.
    ///
    /// # Errors
    /// Returns `Invalid` if `backup.dir` is not set or the name is invalid, `Conflict` if the name is taken by a backup
    /// of another site, and `Unavailable` if the backup cannot be written, for example because the disk is full. The
    /// previous backup stays intact.
    #[doc(hidden)]
    pub async fn backup(&self, name: &str) -> Result<Value, Error> {
        let Some(root) = self.0.config().backup.dir.clone() else {
            let said = "backup.dir is not set; set it to a directory for backups in the configuration";
            return Err(Error::new(ErrorKind::Invalid, said));
        };
        // Apply the rules for tree names, so that the name cannot be a path.
        let name = TreeName::new(name)?.to_string();
        let (job, assignment) = self.0.backups.assign(&name);
        let resumed = matches!(assignment, Assignment::Resume);
        if let Assignment::Run(earlier) = assignment {
            let (cluster, job, path) = (self.clone(), job.clone(), root.join(&name));
            self.0.tasks.spawn(format!("backup {name}"), async move {
                let backup = async {
                    cluster.write_backup(&path).await.inspect_err(|error| {
                        tracing::error!(path = %path.display(), %error, "backup failed; the previous backup is intact");
                    })
                };
                job.run(earlier, backup).await;
            });
        }
        let mut answer = match tokio::time::timeout(ANSWER_TIMEOUT, job.result()).await {
            Ok(result) => result?,
            Err(_) => {
                self.0.backups.expect_repeat(&name);
                json!({"name": name, "done": false})
            }
        };
        answer["resumed"] = resumed.into();
        Ok(answer)
    }

    async fn write_backup(&self, path: &Path) -> Result<Value, Error> {
        let (disk, began) = (self.0.disk.clone(), Instant::now());
        if self.0.meta.store().get(RESTORED).await?.is_some() {
            let said = "this site was restored and has not caught up with its peers; back it up once it has";
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        disk.create_dir_all(&path.join("files")).map_err(|error| {
            io_error(
                "cannot be created; check the permissions, and that no link leads to a missing disk",
                path,
                error,
            )
        })?;
        let _one = disk.lock(&path.join("LOCK")).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => io_error("another process is writing a backup there", path, error),
            _ => io_error("cannot be locked; check that the node may write there", path, error),
        })?;
        check_owner(disk.as_ref(), path, self.id().as_str(), &self.backup_mark().await?)?;
        // What is in it is as secret as the data directory.
        let _kept = disk.keep_strangers_out(path);
        let mut writing = BackupWriter::begin(disk, path)?;
        let copied = self.copy_all(&mut writing).await;
        let list = BackupList {
            cluster: self.id().to_string(),
            written_ms: self.0.clock.wall_millis(),
            files: std::mem::take(&mut writing.files),
        };
        let finished = self.0.tasks.blocking(move || match copied.and_then(|()| writing.finish(&list)) {
            Ok(()) => Ok((list, writing.copied)),
            Err(error) => {
                writing.give_up();
                Err(error)
            }
        });
        let (list, copied) = finished.await??;
        let bytes: u64 = list.files.iter().map(|file| file.bytes).sum();
        tracing::info!(path = %path.display(), files = list.files.len(), bytes, copied, took = ?began.elapsed(), "backup written");
        Ok(json!({
            "name": path.file_name().unwrap_or_default().to_string_lossy(),
            "done": true,
            "path": path.display().to_string(),
            "files": list.files.len(),
            "bytes": bytes,
            "copied_bytes": copied,
            "seconds": began.elapsed().as_secs_f64(),
        }))
    }

    async fn copy_all(&self, writing: &mut BackupWriter) -> Result<(), Error> {
        let is_position = |key: &str| POSITIONS.iter().any(|prefix| key.starts_with(prefix));
        let meta = self.0.meta.store();
        let mut entries = meta.list("").await?;
        entries.retain(|(key, _)| is_position(key));
        // Use each tree's records from the time of its copy, so that the backup never names a tree without its files.
        entries.extend(self.copy_trees(writing).await?);
        let later = meta.list("").await?.into_iter();
        entries.extend(later.filter(|(key, _)| !is_position(key) && !is_tree_record(key)));
        writing.write("META".to_owned(), &encode_meta(&entries))?;
        let version = self.0.directory.root.join("VERSION");
        let written = read_whole(self.0.disk.as_ref(), &version);
        let written = written.map_err(|error| io_error("cannot be read", &version, error))?;
        writing.write("VERSION".to_owned(), &written)
    }
}

/// Encodes each key and value with a four-byte little-endian length prefix.
fn encode_meta(entries: &[(String, bytes::Bytes)]) -> Vec<u8> {
    let mut encoded = Vec::new();
    for part in entries.iter().flat_map(|(key, value)| [key.as_bytes(), value]) {
        let length = u32::try_from(part.len()).expect("entries of the metadata are small");
        encoded.extend_from_slice(&length.to_le_bytes());
        encoded.extend_from_slice(part);
    }
    encoded
}

/// Returns the xxh3-128 checksum of the part of a file that is backed up.
fn sum_of(from: &CopiedFile) -> io::Result<u128> {
    in_pieces(from.bytes, |buffer, at| from.file.read_at(buffer, at), |_, _| Ok(()))
}

/// A backup in the making.
#[derive(Default)]
pub(super) struct BackupWriter {
    disk: Option<Arc<dyn Disk>>,
    path: PathBuf,
    /// The files of the previous backup.
    before: BTreeMap<String, BackupFile>,
    next: u64,
    pub(super) files: Vec<BackupFile>,
    /// The numbers that were written now.
    new: Vec<u64>,
    copied: u64,
}

impl BackupWriter {
    pub(super) fn begin(disk: Arc<dyn Disk>, path: &Path) -> Result<Self, Error> {
        let list = path.join(LIST);
        let failed = |error| io_error("cannot be read", path, error);
        let before = if disk.exists(&list).map_err(failed)? {
            let text = read_whole(disk.as_ref(), &list).map_err(failed)?;
            BackupList::decode(&String::from_utf8_lossy(&text)).unwrap_or_default()
        } else {
            BackupList::default()
        };
        let numbers = disk.list(&path.join("files")).map_err(failed)?;
        let last = numbers.iter().filter_map(|name| name.parse::<u64>().ok()).max();
        Ok(Self {
            disk: Some(disk),
            path: path.to_owned(),
            before: before.files.into_iter().map(|file| (file.place.clone(), file)).collect(),
            next: last.map_or(1, |last| last + 1),
            ..Self::default()
        })
    }

    fn disk(&self) -> Result<&Arc<dyn Disk>, Error> {
        self.disk.as_ref().ok_or_else(Error::shutting_down)
    }

    /// Adds a file, reusing the previous backup's copy if it is identical and intact. Path and length are not enough to
    /// tell, because the tree may have been restored or created again.
    pub(super) fn copy(&mut self, place: String, from: &CopiedFile) -> Result<(), Error> {
        let same = self.before.get(&place).filter(|before| from.is_fixed && before.bytes == from.bytes);
        if let Some(same) = same.filter(|same| sum_of(from).is_ok_and(|sum| sum == same.sum)).cloned() {
            match check_file(self.disk()?.as_ref(), &self.path, &same) {
                Ok(()) => {
                    self.files.push(same);
                    return Ok(());
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot reuse a file of the previous backup; copying it again")
                }
            }
        }
        self.add(place, from.bytes, |buffer, at| from.file.read_at(buffer, at))
    }

    fn write(&mut self, place: String, bytes: &[u8]) -> Result<(), Error> {
        self.add(place, bytes.len() as u64, |buffer, at| {
            let rest = usize::try_from(at).ok().and_then(|at| bytes.get(at..)).unwrap_or_default();
            let length = rest.len().min(buffer.len());
            buffer[..length].copy_from_slice(&rest[..length]);
            Ok(length)
        })
    }

    fn add(
        &mut self,
        place: String,
        bytes: u64,
        read: impl Fn(&mut [u8], u64) -> io::Result<usize>,
    ) -> Result<(), Error> {
        let number = self.next;
        self.next += 1;
        self.new.push(number);
        let path = path_of(&self.path, number);
        let disk = self.disk()?.clone();
        let copy = || -> io::Result<u128> {
            let file = disk.open(&path, OpenMode::CreateNew)?;
            let sum = in_pieces(bytes, read, |piece, at| file.write_all_at(&mut [IoSlice::new(piece)], at))?;
            file.sync_data()?;
            Ok(sum)
        };
        let sum = copy().map_err(|error| io_error(&format!("{place} cannot be copied"), &path, error))?;
        self.copied += bytes;
        self.files.push(BackupFile { place, number, bytes, sum });
        Ok(())
    }

    /// Verifies the newly written files, then writes the list, which commits the backup.
    pub(super) fn finish(&self, list: &BackupList) -> Result<(), Error> {
        let disk = self.disk()?;
        let failed = |error| io_error("cannot be written", &self.path, error);
        disk.sync_dir(&self.path.join("files")).map_err(failed)?;
        let is_new = |file: &&BackupFile| self.new.contains(&file.number);
        list.files.iter().filter(is_new).try_for_each(|file| check_file(disk.as_ref(), &self.path, file))?;
        write_atomically(disk.as_ref(), &self.path.join(LIST), list.encode().as_bytes()).map_err(failed)?;
        let wanted = |number| list.files.iter().any(|file| file.number == number);
        let numbers = disk.list(&self.path.join("files")).unwrap_or_default();
        self.remove(numbers.iter().filter_map(|name| name.parse().ok()).filter(|number| !wanted(*number)));
        Ok(())
    }

    /// Removes the new files, leaving the previous backup intact.
    pub(super) fn give_up(&self) {
        // If only the last sync failed, the new list is already in place and needs its files.
        let list = self.disk.as_ref().and_then(|disk| BackupList::read(disk.as_ref(), &self.path).ok());
        let listed = list.unwrap_or_default().files;
        self.remove(self.new.iter().copied().filter(|new| !listed.iter().any(|file| file.number == *new)));
    }

    /// Removes files. Any that cannot be removed are retried after the next backup.
    fn remove(&self, numbers: impl Iterator<Item = u64>) {
        for number in numbers {
            let path = path_of(&self.path, number);
            if let Some(Err(error)) = self.disk.as_ref().map(|disk| disk.remove(&path)) {
                tracing::debug!(path = %path.display(), %error, "cannot remove an obsolete backup file");
            }
        }
    }
}
