//! [`DirMailbox`], a mailbox in a directory.
#![expect(
    clippy::disallowed_methods,
    reason = "other users and tools share these files, but `Disk` makes files private to their owner"
)]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_mailbox::{Channel, MAX_MESSAGE_BYTES, Mailbox, MessageId};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::lowest_ids;

/// How much is read of a file that is too large to be a message. The reader then reports it as damaged.
const OVERSIZED_SAMPLE: u64 = 4_096;
/// The age at which a temporary file counts as left behind by a crash, and how often a writer looks for such files.
const ABANDONED_AFTER: Duration = Duration::from_mins(10);
/// The number of file operations that run at once, however many trees use the mailbox. Each needs a thread.
const THREADS: usize = 8;

/// A mailbox that keeps each message in a file, `DIRECTORY/CHANNEL/ID`.
///
/// The directory must exist. It is never created, so that nothing is written to the wrong disk while a removable one is
/// absent. Other tools may copy, move and delete the files in any order.
#[derive(Clone)]
pub struct DirMailbox {
    root: PathBuf,
    tasks: Tasks,
    threads: Arc<Semaphore>,
    /// Names temporary files. A write whose caller has given up may still be running when it is retried.
    random: Random,
    /// When the folder of each channel was last searched for abandoned temporary files.
    cleaned_at: Arc<Mutex<BTreeMap<String, Instant>>>,
}

impl std::fmt::Debug for DirMailbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("DirMailbox").field(&self.root).finish()
    }
}

impl DirMailbox {
    /// Creates a mailbox in `directory`, without accessing it.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        let (tasks, random) = (Tasks::new(Threads::Spawn), Random::from_os());
        let threads = Arc::new(Semaphore::new(THREADS));
        Self { root: directory.into(), tasks, threads, random, cleaned_at: Arc::default() }
    }

    fn is_cleanup_due(&self, channel: &Channel) -> bool {
        self.cleaned_at.lock().get(channel.as_str()).is_none_or(|at| at.elapsed() >= ABANDONED_AFTER)
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        // The permit goes with the work, which continues if the caller gives up on a disk that hangs.
        let permit = self.threads.clone().acquire_owned().await;
        let limited = move || {
            let _permit = permit;
            work()
        };
        self.tasks.blocking(limited).await
    }

    /// Runs `work` on a blocking thread, and passes it the folder of the channel.
    async fn run<T: Send + 'static>(
        &self,
        action: &'static str,
        channel: &Channel,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let (root, folder) = (self.root.clone(), self.root.join(channel.as_str()));
        let run = move || match fs::metadata(&root) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(format!("the directory {} does not exist; create it, or mount its disk", root.display()))
            }
            _ => work(&folder).map_err(|error| format!("cannot {action} {}: {error}", folder.display())),
        };
        self.blocking(run).await?.map_err(|message| Error::new(ErrorKind::Unavailable, message))
    }
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn sync_folder(folder: &Path) -> io::Result<()> {
    match File::open(folder)?.sync_all() {
        // Some network and FUSE file systems cannot sync a directory.
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => {
            Ok(())
        }
        result => result,
    }
}

/// Writes a file under a temporary name and then renames it, so that it never appears incomplete.
fn write_file(folder: &Path, temporary: &str, name: &str, bytes: &[u8]) -> io::Result<()> {
    match fs::create_dir(folder) {
        Ok(()) => sync_folder(folder.parent().unwrap_or(folder))?,
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }
    let temporary = folder.join(temporary);
    let mut file = File::create_new(&temporary)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_data());
    if let Err(error) = written.and_then(|()| fs::rename(&temporary, folder.join(name))) {
        // On a full disk, each attempt would otherwise leave a file behind.
        let _ = fs::remove_file(&temporary);
        return Err(error);
    }
    sync_folder(folder)
}

/// Returns whether `name` has the form of this mailbox's temporary files. Those of other tools must stay.
fn is_temporary(name: &str) -> bool {
    let digits = name.strip_prefix('.').and_then(|name| name.strip_suffix(".tmp"));
    digits.is_some_and(|digits| digits.len() == 16 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Removes the temporary files that a crash has left behind. Recent ones may still be in use.
fn remove_abandoned_files(folder: &Path) -> io::Result<()> {
    // The folder has just been written to, so this is the time on the file server, whose clock may differ from ours.
    let now = fs::metadata(folder)?.modified()?;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(is_temporary)
            && let Some(metadata) = if_found(entry.metadata())?
            && now.duration_since(metadata.modified()?).is_ok_and(|age| age >= ABANDONED_AFTER)
        {
            if_found(fs::remove_file(entry.path()))?;
        }
    }
    Ok(())
}

fn read_file(path: &Path) -> io::Result<Bytes> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let wanted = if length > MAX_MESSAGE_BYTES as u64 { OVERSIZED_SAMPLE } else { length };
    let mut bytes = Vec::with_capacity(usize::try_from(wanted).unwrap_or_default());
    file.take(wanted).read_to_end(&mut bytes)?;
    Ok(bytes.into())
}

#[async_trait]
impl Mailbox for DirMailbox {
    async fn put(&self, channel: &Channel, id: MessageId, message: Bytes) -> Result<(), Error> {
        let temporary = format!(".{:016x}.tmp", self.random.next_u64());
        let is_cleanup_due = self.is_cleanup_due(channel);
        let write = move |folder: &Path| {
            let written = write_file(folder, &temporary, &id.to_string(), &message);
            if is_cleanup_due {
                // This also follows a failed write, because the files may be what fills the disk. An error here must
                // not hold up replication.
                let _ = remove_abandoned_files(folder);
            }
            written
        };
        self.run("write to", channel, write).await?;
        if is_cleanup_due {
            self.cleaned_at.lock().insert(channel.as_str().to_owned(), Instant::now());
        }
        Ok(())
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error> {
        let list = move |folder: &Path| {
            let mut names = Vec::new();
            for entry in if_found(fs::read_dir(folder))?.into_iter().flatten() {
                names.extend(entry?.file_name().into_string().ok());
            }
            Ok(lowest_ids(names.iter().map(String::as_str), from, limit))
        };
        self.run("list", channel, list).await
    }

    async fn channels(&self) -> Result<Vec<Channel>, Error> {
        let root = self.root.clone();
        let list = move || {
            let mut channels = Vec::new();
            for entry in fs::read_dir(root)? {
                channels.extend(entry?.file_name().to_str().and_then(Channel::from_name));
            }
            Ok(channels)
        };
        self.blocking(list).await?.map_err(|error: io::Error| {
            Error::new(ErrorKind::Unavailable, format!("cannot list {}: {error}", self.root.display()))
        })
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error> {
        self.run("read from", channel, move |folder| if_found(read_file(&folder.join(id.to_string())))).await
    }

    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error> {
        let ids = ids.to_vec();
        let remove = move |folder: &Path| {
            ids.iter().try_for_each(|id| if_found(fs::remove_file(folder.join(id.to_string()))).map(drop))
        };
        self.run("remove files from", channel, remove).await
    }
}
