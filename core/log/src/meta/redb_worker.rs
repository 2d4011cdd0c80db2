//! [`RedbWorker`]: the thread that owns the redb file.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use redb::{Builder, Database, ReadableDatabase, ReadableTable, Table, TableDefinition};
use rustix::fs::{Mode, OFlags, SeekFrom, seek};
use rustix::io::{Errno, pread, pwrite};
use tokio::sync::{mpsc, oneshot};

use super::contract::MetaChange;
use super::meta_file::MetaFile;
use crate::disk::{Disk, OpenMode, RealDisk};
use crate::error::{MetaError, MetaErrorKind, io_causes, is_out_of_space};

const ENTRIES: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("entries");
/// Memory for pages of the file; all of it fits a few times over.
const CACHE_BYTES: usize = 4 * 1024 * 1024;
/// Most requests that are served together, so that the first one never waits long.
const MAX_ROUND: usize = 64;
/// A new file takes at most this much space in addition to its entries.
const NEW_FILE_BYTES: u64 = 1024 * 1024;

/// Opens the file, at the start and after each failure.
pub(super) type Opener = Box<dyn FnMut() -> Result<Database, MetaError> + Send>;

type Answer<T> = oneshot::Sender<Result<T, MetaError>>;

/// A request to the thread.
pub(super) enum Request {
    Get(String, Answer<Option<Bytes>>),
    List(String, Answer<Vec<(String, Bytes)>>),
    Commit(Vec<MetaChange>, Answer<()>),
    /// Dropped when the file is closed.
    Close(Box<dyn Send>),
}

/// The owner of the file. It discards a database that has failed, because redb refuses to use it again.
pub(super) struct RedbWorker {
    database: Option<Database>,
    open: Opener,
    file: Arc<MetaFile>,
    inbox: mpsc::Receiver<Request>,
}

impl RedbWorker {
    pub(super) fn new(
        database: Database,
        open: Opener,
        file: Arc<MetaFile>,
        inbox: mpsc::Receiver<Request>,
    ) -> Self {
        Self { database: Some(database), open, file, inbox }
    }

    /// Serves until a request to close, or until every sender of requests is dropped.
    pub(super) fn run(mut self) {
        let mut closing = Vec::new();
        while let Some(first) = self.inbox.blocking_recv() {
            let mut round = vec![first];
            while round.len() < MAX_ROUND
                && let Ok(next) = self.inbox.try_recv()
            {
                round.push(next);
            }
            let mut commits = Vec::new();
            for request in round {
                // Reads of this round began before its transactions returned, so they need not see them. If the caller
                // is gone, its answer is dropped.
                match request {
                    Request::Get(key, answer) => drop(answer.send(self.attempt(|db| get(db, &key)))),
                    Request::List(prefix, answer) => drop(answer.send(self.attempt(|db| list(db, &prefix)))),
                    Request::Commit(changes, answer) => commits.push((changes, answer)),
                    Request::Close(done) => {
                        self.inbox.close();
                        closing.push(done);
                    }
                }
            }
            self.commit(commits);
        }
        drop(self);
        drop(closing);
    }

    fn commit(&mut self, commits: Vec<(Vec<MetaChange>, Answer<()>)>) {
        if commits.is_empty() {
            return;
        }
        let (changes, answers): (Vec<_>, Vec<_>) = commits.into_iter().unzip();
        match self.check_file().and_then(|()| self.attempt(|db| transact(db, &changes))) {
            Ok(outcomes) => {
                for (outcome, answer) in outcomes.into_iter().zip(answers) {
                    let _ = answer.send(outcome);
                }
            }
            Err(error) => {
                if let Some(space) = self.file.space.get().filter(|_| lacks_space(&error)) {
                    space.note_refused_metadata();
                }
                for answer in answers {
                    let _ = answer.send(Err(error.clone()));
                }
            }
        }
    }

    /// Fails if the next start would not find what is written to the open file.
    fn check_file(&self) -> Result<(), MetaError> {
        let Some(path) = self.file.lost() else { return Ok(()) };
        let message = format!("{} was removed, moved or replaced while it was in use", path.display());
        Err(MetaError::new(MetaErrorKind::Io, message))
    }

    /// Runs an operation on the open file. After a failure, the next operation reopens it.
    fn attempt<T>(&mut self, run: impl FnOnce(&Database) -> Result<T, redb::Error>) -> Result<T, MetaError> {
        let database = match self.database.take() {
            Some(database) => database,
            None => self.check_file().and_then(|()| (self.open)())?,
        };
        match run(&database) {
            Ok(done) => {
                self.database = Some(database);
                Ok(done)
            }
            Err(error) => {
                let error = failed("cannot access the metadata file", error);
                tracing::warn!(%error, "a metadata operation failed");
                Err(error)
            }
        }
    }
}

/// Opens a file, or creates it.
pub(super) fn open_file(path: &Path) -> Result<Database, MetaError> {
    if !RealDisk.exists(path).map_err(disk_failed)? {
        write_whole(path, &[])?;
    }
    open_existing(path)
}

/// Reopens a file after a failure, by copying its entries to a new file.
///
/// After a failed sync, the kernel may treat pages as written although they are not on the disk. Data read from the
/// file is therefore not durable until it has been written and synced again. If the disk has no room for a copy, that
/// happens in place.
pub(super) fn reopen_file(path: &Path) -> Result<Database, MetaError> {
    let entries = list(&open_existing(path)?, "").map_err(|error| failed("cannot read metadata", error))?;
    if let Err(error) = write_whole(path, &entries) {
        let _ = RealDisk.remove(&incomplete_path(path));
        if !lacks_space(&error) && !lacks_room_for_a_copy(path).map_err(disk_failed)? {
            return Err(error);
        }
        write_in_place(path).map_err(disk_failed)?;
    }
    tracing::warn!(path = %path.display(), entries = entries.len(), "the metadata file was rewritten after a failure");
    open_existing(path)
}

/// Under a quota, only the error tells that space is short.
fn lacks_space(error: &MetaError) -> bool {
    io_causes(error).any(is_out_of_space)
}

fn lacks_room_for_a_copy(path: &Path) -> std::io::Result<bool> {
    let needed = RealDisk.open(path, OpenMode::Read)?.len()? + NEW_FILE_BYTES;
    Ok(RealDisk.available(path)?.is_some_and(|free| free < needed))
}

/// Overwrites the file with its own contents, and syncs it. Holes stay, because filling them would take space.
fn write_in_place(path: &Path) -> std::io::Result<()> {
    let file = rustix::fs::open(path, OFlags::RDWR | OFlags::CLOEXEC, Mode::empty())?;
    let (mut buffer, mut at) = (vec![0; 64 * 1024], 0);
    loop {
        at = match seek(&file, SeekFrom::Data(at)) {
            Err(Errno::NXIO) => break,
            found => found?,
        };
        let left =
            usize::try_from(seek(&file, SeekFrom::Hole(at))? - at).unwrap_or(usize::MAX).min(buffer.len());
        let read = pread(&file, &mut buffer[..left], at)?;
        match pwrite(&file, &buffer[..read], at)? {
            0 => return Err(ErrorKind::WriteZero.into()),
            written => at += written as u64,
        }
    }
    rustix::fs::fsync(&file)?;
    // The failure may have come between a rename and its sync.
    RealDisk.sync_dir(path.parent().unwrap_or(Path::new("")))
}

fn incomplete_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(".new");
    name.into()
}

fn disk_failed(error: std::io::Error) -> MetaError {
    MetaError::new(MetaErrorKind::Io, "cannot open metadata").with_source(error)
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES);
    builder
}

fn open_existing(path: &Path) -> Result<Database, MetaError> {
    let said = || format!("cannot open metadata {}", path.display());
    builder().open(path).map_err(|error| advise(failed(said(), error)))
}

/// Writes a file with these entries. redb cannot open a partially created file, so the file is renamed into place once
/// it is complete and durable.
fn write_whole(path: &Path, entries: &[(String, Bytes)]) -> Result<(), MetaError> {
    let said = |error| failed(format!("cannot write metadata {}", path.display()), error);
    let incomplete = &incomplete_path(path);
    if RealDisk.exists(incomplete).map_err(disk_failed)? {
        RealDisk.remove(incomplete).map_err(disk_failed)?;
    }
    let database = builder().create(incomplete).map_err(|error| said(error.into()))?;
    create_table(&database).map_err(said)?;
    let puts = entries.iter().map(|(key, value)| MetaChange::put(key.clone(), value.clone())).collect();
    transact(&database, &[puts]).map_err(said)?.into_iter().collect::<Result<(), _>>()?;
    drop(database);
    RealDisk.rename(incomplete, path).map_err(disk_failed)?;
    RealDisk.sync_dir(path.parent().unwrap_or(Path::new(""))).map_err(disk_failed)
}

/// Adds advice to the error for a damaged file. The file is not recreated, because its contents exist nowhere else.
fn advise(error: MetaError) -> MetaError {
    match error.kind() {
        MetaErrorKind::Corrupt => MetaError::new(
            MetaErrorKind::Corrupt,
            "the metadata is damaged; restore the whole data directory from a backup",
        )
        .with_source(error),
        _ => error,
    }
}

/// Makes a new file ready for requests.
pub(super) fn create_table(database: &Database) -> Result<(), redb::Error> {
    let transaction = database.begin_write()?;
    transaction.open_table(ENTRIES)?;
    Ok(transaction.commit()?)
}

fn get(database: &Database, key: &str) -> Result<Option<Bytes>, redb::Error> {
    let table = database.begin_read()?.open_table(ENTRIES)?;
    Ok(table.get(key)?.map(|value| Bytes::copy_from_slice(value.value())))
}

fn list(database: &Database, prefix: &str) -> Result<Vec<(String, Bytes)>, redb::Error> {
    let table = database.begin_read()?.open_table(ENTRIES)?;
    let mut found = Vec::new();
    for entry in table.range(prefix..)? {
        let (key, value) = entry?;
        if !key.value().starts_with(prefix) {
            break;
        }
        found.push((key.value().to_owned(), Bytes::copy_from_slice(value.value())));
    }
    Ok(found)
}

/// Runs several transactions in order inside one redb transaction. A transaction whose expectations fail has no effect.
fn transact(
    database: &Database,
    commits: &[Vec<MetaChange>],
) -> Result<Vec<Result<(), MetaError>>, redb::Error> {
    let transaction = database.begin_write()?;
    let outcomes = {
        let mut table = transaction.open_table(ENTRIES)?;
        commits.iter().map(|changes| apply(&mut table, changes)).collect::<Result<Vec<_>, _>>()?
    };
    if outcomes.iter().any(Result::is_ok) {
        transaction.commit()?;
    } else {
        transaction.abort()?;
    }
    Ok(outcomes)
}

fn apply(
    table: &mut Table<'_, &'static str, &'static [u8]>,
    changes: &[MetaChange],
) -> Result<Result<(), MetaError>, redb::Error> {
    for change in changes {
        if let MetaChange::Expect { key, value } = change {
            let found = table.get(key.as_str())?;
            if found.as_ref().map(|found| found.value()) != value.as_deref() {
                return Ok(Err(MetaError::new(MetaErrorKind::Conflict, format!("{key} has changed"))));
            }
        }
    }
    for change in changes {
        match change {
            MetaChange::Put { key, value } => drop(table.insert(key.as_str(), value.as_ref())?),
            MetaChange::Delete { key } => drop(table.remove(key.as_str())?),
            MetaChange::Expect { .. } => {}
        }
    }
    Ok(Ok(()))
}

fn failed(context: impl Into<String>, error: impl Into<redb::Error>) -> MetaError {
    let error = error.into();
    let kind = match &error {
        redb::Error::Corrupted(_) => MetaErrorKind::Corrupt,
        redb::Error::Io(io) if io.kind() == ErrorKind::InvalidData => MetaErrorKind::Corrupt,
        _ => MetaErrorKind::Io,
    };
    match error {
        // redb does not give this as the source of its error.
        redb::Error::Io(cause) => MetaError::new(kind, context).with_source(cause),
        other => MetaError::new(kind, context).with_source(other),
    }
}
