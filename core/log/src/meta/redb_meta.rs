//! [`RedbMeta`], a metadata store in a redb file that one thread owns.

use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use redb::Database;
use tokio::sync::{mpsc, oneshot};

use super::contract::{MetaChange, MetaStore};
use super::meta_file::MetaFile;
use super::redb_worker::{Opener, RedbWorker, Request, open_file, reopen_file};
use crate::error::{MetaError, MetaErrorKind};
use crate::limits::DiskSpace;
use crate::tasks::panic_text;

/// Most requests that wait for the thread; at the bound callers wait. Each is a few hundred bytes.
const MAX_WAITING: usize = 64;

/// A metadata store in a redb file.
///
/// A dedicated thread owns the file, so requests never block the async runtime. Transactions that wait at the same time
/// share one sync.
///
/// A disk failure fails the current requests. The next request copies the entries to a new file, so the store recovers
/// when the disk does, and never relies on a failed sync. Dropping the store waits for the thread, which takes at most
/// a few transactions.
pub struct RedbMeta {
    requests: mpsc::Sender<Request>,
    /// A place in the queue for the request to close. The thread cannot end while it is reserved.
    last_request: Mutex<Option<mpsc::OwnedPermit<Request>>>,
    thread: Mutex<Option<JoinHandle<()>>>,
    file: Arc<MetaFile>,
}

impl RedbMeta {
    /// Opens the file, or creates it in an existing directory. Blocks for a few disk operations.
    ///
    /// # Errors
    /// Returns `Corrupt` if the file is damaged or is not a redb file. Returns `Io` for other failures, including when
    /// another process has the file open.
    pub fn open(path: &Path) -> Result<Self, MetaError> {
        let file = Arc::new(MetaFile::new(path));
        let opened = file.clone();
        let mut open: fn(&Path) -> Result<Database, MetaError> = open_file;
        Self::start_over(file, Box::new(move || opened.open_with(std::mem::replace(&mut open, reopen_file))))
    }

    /// Returns the path of the file if another program has removed, moved or replaced it. Transactions fail in that
    /// case. Blocks.
    pub fn lost_file(&self) -> Option<&Path> {
        self.file.lost()
    }

    /// Sets the account of the file's disk, which then learns of transactions that fail for lack of space.
    #[doc(hidden)]
    pub fn report_to(&self, space: &Arc<DiskSpace>) {
        self.file.space.get_or_init(|| space.clone());
    }

    /// Starts a store over a database that is not in a file.
    #[cfg(test)]
    pub(super) fn start(open: Opener) -> Result<Self, MetaError> {
        Self::start_over(Arc::new(MetaFile::new(Path::new(""))), open)
    }

    /// Starts the thread once the file could be opened.
    fn start_over(file: Arc<MetaFile>, mut open: Opener) -> Result<Self, MetaError> {
        let database = open()?;
        let (requests, inbox) = mpsc::channel(MAX_WAITING + 1);
        let last_request = Mutex::new(requests.clone().try_reserve_owned().ok());
        let worker = RedbWorker::new(database, open, file.clone(), inbox);
        let thread = std::thread::Builder::new()
            .name("tidewire-meta".to_owned())
            .spawn(move || worker.run())
            .map_err(|error| {
                MetaError::new(MetaErrorKind::Io, "cannot start the metadata thread").with_source(error)
            })?;
        Ok(Self { requests, last_request, thread: Mutex::new(Some(thread)), file })
    }

    /// Finishes all earlier requests, closes the file and stops the thread. Later requests fail.
    ///
    /// # Errors
    /// Fails if the thread has panicked.
    pub async fn close(&self) -> Result<(), MetaError> {
        self.last_request.lock().take();
        let (done, ended) = oneshot::channel::<()>();
        if self.requests.send(Request::Close(Box::new(done))).await.is_ok() {
            // Answered by dropping the sender, after the file is closed.
            let _ = ended.await;
        }
        self.join()
    }

    /// Starts to close the file without waiting, and drops `guard` once it is closed. Needs no runtime.
    pub fn close_in_background(&self, guard: impl Send + 'static) {
        if let Some(place) = self.last_request.lock().take() {
            place.send(Request::Close(Box::new(guard)));
        }
    }

    fn join(&self) -> Result<(), MetaError> {
        let thread = self.thread.lock().take();
        thread.map_or(Ok(()), |thread| {
            thread.join().map_err(|panic| {
                let said = panic_text(panic.as_ref());
                MetaError::new(MetaErrorKind::Io, format!("the metadata thread panicked: {said}"))
            })
        })
    }

    async fn ask<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, MetaError>>) -> Request,
    ) -> Result<T, MetaError> {
        let closed = || MetaError::new(MetaErrorKind::Closed, "the metadata store is closed");
        let (answer, answered) = oneshot::channel();
        self.requests.send(request(answer)).await.map_err(|_| closed())?;
        answered.await.map_err(|_| closed())?
    }
}

impl Drop for RedbMeta {
    fn drop(&mut self) {
        // The thread ends when there is no sender any more: this one goes before the join.
        self.requests = mpsc::channel(1).0;
        self.last_request.get_mut().take();
        if let Err(error) = self.join() {
            tracing::error!(%error, "the metadata store did not close cleanly");
        }
    }
}

#[async_trait]
impl MetaStore for RedbMeta {
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError> {
        self.ask(|answer| Request::Get(key.to_owned(), answer)).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError> {
        self.ask(|answer| Request::List(prefix.to_owned(), answer)).await
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError> {
        self.ask(|answer| Request::Commit(changes, answer)).await
    }
}
