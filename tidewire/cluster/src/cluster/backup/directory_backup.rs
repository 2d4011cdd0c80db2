//! [`DirectoryBackup`]: a backup in a directory. A file lock keeps other writers out.
//!
//! A finished file never changes, so neighbouring backups share it through a hard link. Each can still be deleted alone.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::disk::{DirLock, Disk, DiskFile, OpenMode, read_whole, write_atomically};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::Tasks;
use tidewire_core::wal::file::ReadBuffers;

use super::list::{BackupFile, BackupList, FileNumber, LIST};
use super::storage::{BackupDestination, BackupSource, Piece};

/// The directory of one backup.
pub struct DirectoryBackup {
    disk: Arc<dyn Disk>,
    tasks: Tasks,
    path: PathBuf,
    lock: Option<DirLock>,
    /// The numbers of the files that this attempt has created.
    new: std::ops::Range<FileNumber>,
    /// The file that is being written.
    current: Option<Arc<dyn DiskFile>>,
    buffers: ReadBuffers,
    /// The backup whose files this one shares.
    neighbour: Option<PathBuf>,
    /// The site's data directory, and the bytes that must stay free there.
    spared: Option<(PathBuf, u64)>,
}

pub(super) fn io_error(what: &str, path: &Path, error: io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("{}: {what}", path.display())).with_source(error)
}

fn file_path(backup: &Path, number: FileNumber) -> PathBuf {
    backup.join("files").join(format!("{number:08}"))
}

fn file_numbers(disk: &dyn Disk, backup: &Path) -> io::Result<Vec<FileNumber>> {
    Ok(disk.list(&backup.join("files"))?.iter().filter_map(|name| name.parse().ok()).collect())
}

/// Refuses to write `bytes` if that would leave less than `spared` for the site. On another volume, only one of the two
/// directories is that full, and the backup of a full site is as welcome as any.
fn check_room(
    disk: &dyn Disk,
    backup: &Path,
    bytes: u64,
    (data_dir, spared): &(PathBuf, u64),
) -> Result<(), Error> {
    let is_short = |dir| disk.available(dir).is_ok_and(|free| free.is_some_and(|free| free < spared + bytes));
    if is_short(backup) && is_short(data_dir) {
        let message = format!(
            "{}: the disk is nearly full, and the site needs its last {} MiB; delete old backups, or set \
             backup.dir to another disk",
            backup.display(),
            spared.div_ceil(1 << 20)
        );
        return Err(Error::new(ErrorKind::Unavailable, message));
    }
    Ok(())
}

impl DirectoryBackup {
    /// Refers to the backup in the directory `path`, without accessing it yet.
    pub fn new(disk: Arc<dyn Disk>, tasks: Tasks, path: PathBuf) -> Self {
        let buffers = ReadBuffers::default();
        Self {
            disk,
            tasks,
            path,
            lock: None,
            new: 1..1,
            current: None,
            buffers,
            neighbour: None,
            spared: None,
        }
    }

    /// Makes the backup fail before it leaves less than `bytes` free on the volume of `data_dir`.
    pub(super) fn sparing(self, data_dir: PathBuf, bytes: u64) -> Self {
        Self { spared: Some((data_dir, bytes)), ..self }
    }

    /// Runs blocking work on the disk and the backup's path.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Disk, &Path) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (disk, path) = (self.disk.clone(), self.path.clone());
        self.tasks.blocking(move || work(disk.as_ref(), &path)).await?
    }

    /// Removes the files from number `first` on that `list` does not name. The next backup retries failures.
    async fn remove_unlisted(&self, list: &BackupList, first: FileNumber) {
        let listed = list.numbers();
        let removed = self.blocking(move |disk, backup| {
            let numbers = file_numbers(disk, backup).unwrap_or_default();
            for number in numbers.into_iter().filter(|number| *number >= first && !listed.contains(number)) {
                let path = file_path(backup, number);
                if let Err(error) = disk.remove(&path) {
                    tracing::debug!(path = %path.display(), %error, "cannot remove an obsolete backup file");
                }
            }
            Ok(())
        });
        let _retried_later = removed.await;
    }
}

#[async_trait]
impl BackupSource for DirectoryBackup {
    fn location(&self) -> String {
        self.path.display().to_string()
    }

    fn file_location(&self, number: FileNumber) -> String {
        file_path(&self.path, number).display().to_string()
    }

    async fn read_list(&self) -> Result<Option<String>, Error> {
        self.blocking(|disk, backup| match read_whole(disk, &backup.join(LIST)) {
            Ok(text) => Ok(Some(String::from_utf8_lossy(&text).into_owned())),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                Ok(None)
            }
            Err(error) => Err(io_error("cannot be read", backup, error)),
        })
        .await
    }

    async fn read_piece(&self, number: FileNumber, piece: Piece) -> Result<Option<Bytes>, Error> {
        let buffers = self.buffers.clone();
        self.blocking(move |disk, backup| {
            let path = file_path(backup, number);
            // One extra byte reveals a file that is too long.
            let length = piece.length + usize::from(piece.is_last);
            match disk
                .open(&path, OpenMode::Read)
                .and_then(|file| buffers.read_up_to(file.as_ref(), piece.offset, length))
            {
                Ok(bytes) => Ok(Some(bytes)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(error) => Err(io_error("cannot be read", &path, error)),
            }
        })
        .await
    }
}

#[async_trait]
impl BackupDestination for DirectoryBackup {
    async fn begin(&mut self) -> Result<Option<String>, Error> {
        let prepared = self.blocking(|disk, path| {
            disk.create_dir_all(&path.join("files")).map_err(|error| {
                let what =
                    "cannot be created; check the permissions, and that no link leads to a missing disk";
                io_error(what, path, error)
            })?;
            let lock = disk.lock(&path.join("LOCK")).map_err(|error| match error.kind() {
                io::ErrorKind::WouldBlock => {
                    io_error("another process is writing a backup there", path, error)
                }
                _ => io_error("cannot be locked; check that the node may write there", path, error),
            })?;
            // A backup is as secret as the data directory.
            let _restricted = disk.keep_strangers_out(path);
            let numbers =
                file_numbers(disk, path).map_err(|error| io_error("cannot be read", path, error))?;
            Ok((lock, numbers.into_iter().max().map_or(1, |last| last + 1)))
        });
        let (lock, next) = prepared.await?;
        (self.lock, self.new) = (Some(lock), next..next);
        self.read_list().await
    }

    async fn shareable_files(&mut self, site: &str) -> Vec<BackupFile> {
        let site = site.to_owned();
        let newest = self.blocking(move |disk, backup| {
            let root = backup.parent().unwrap_or(backup);
            let others = disk.list(root).unwrap_or_default().into_iter().map(|name| root.join(name));
            let lists = others.filter(|other| other != backup).filter_map(|other| {
                let text = read_whole(disk, &other.join(LIST)).ok()?;
                let list = BackupList::decode(&String::from_utf8_lossy(&text)).ok()?;
                (list.cluster == site).then_some((other, list))
            });
            // A file that the site still has, and that is in an older backup, is also in the newest.
            Ok(lists.max_by_key(|(_, list)| list.written_ms))
        });
        let Ok(Some((neighbour, list))) = newest.await else { return Vec::new() };
        self.neighbour = Some(neighbour);
        list.files
    }

    async fn share_file(&mut self, number: FileNumber) -> Option<FileNumber> {
        let (from, own) = (file_path(self.neighbour.as_ref()?, number), self.new_number());
        let linked = self.blocking(move |disk, backup| Ok(disk.hard_link(&from, &file_path(backup, own))));
        matches!(linked.await, Ok(Ok(()))).then_some(own)
    }

    fn new_number(&mut self) -> FileNumber {
        self.new.end += 1;
        self.new.end - 1
    }

    async fn write_piece(&mut self, number: FileNumber, piece: Piece, bytes: Bytes) -> Result<(), Error> {
        let current = self.current.take().filter(|_| piece.offset > 0);
        let spared = self.spared.clone();
        let written = self.blocking(move |disk, backup| {
            spared.iter().try_for_each(|spared| check_room(disk, backup, bytes.len() as u64, spared))?;
            let path = file_path(backup, number);
            let write = || {
                let file = current.map_or_else(|| disk.open(&path, OpenMode::CreateNew), Ok)?;
                if !bytes.is_empty() {
                    file.write_all_at(&mut [IoSlice::new(&bytes)], piece.offset)?;
                }
                if piece.is_last { file.sync_data().map(|()| None) } else { Ok(Some(file)) }
            };
            write().map_err(|error| io_error("cannot be written", &path, error))
        });
        self.current = written.await?;
        Ok(())
    }

    async fn commit(&mut self, list: &BackupList) -> Result<(), Error> {
        let text = list.encode();
        let written = self.blocking(move |disk, backup| {
            disk.sync_dir(&backup.join("files"))
                .and_then(|()| write_atomically(disk, &backup.join(LIST), text.as_bytes()))
                .map_err(|error| io_error("cannot be written", backup, error))
        });
        written.await?;
        self.remove_unlisted(list, 0).await;
        Ok(())
    }

    async fn discard(&mut self) {
        // If only the last sync failed, the new list is already in place and needs its files.
        if let Ok(text) = self.read_list().await {
            let list = text.and_then(|text| BackupList::decode(&text).ok()).unwrap_or_default();
            self.remove_unlisted(&list, self.new.start).await;
        }
    }

    async fn neighbour_names(&self) -> Result<Vec<String>, Error> {
        // If the directory is missing or cannot be read, `begin` creates it or says why it cannot.
        self.blocking(|disk, backup| Ok(disk.list(backup.parent().unwrap_or(backup)).unwrap_or_default()))
            .await
    }

    async fn remove(&self) -> Result<(), Error> {
        let remove = |disk: &dyn Disk, backup: &Path| {
            let (lock, list, files) = (backup.join("LOCK"), backup.join(LIST), backup.join("files"));
            let _lock = disk.lock(&lock)?;
            if disk.exists(&list)? {
                disk.remove(&list)?;
                disk.sync_dir(backup)?;
            }
            if disk.exists(&files)? {
                for number in file_numbers(disk, backup)? {
                    disk.remove(&file_path(backup, number))?;
                }
                disk.remove_dir(&files)?;
            }
            disk.remove(&lock)?;
            disk.remove_dir(backup)
        };
        self.blocking(move |disk, backup| {
            remove(disk, backup).map_err(|error| io_error("cannot be removed", backup, error))
        })
        .await
    }
}
