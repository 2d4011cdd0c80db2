//! A mailbox that keeps all its messages in one folder, in files named `CHANNEL+ID`.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use tidewire::plugin::{Channel, InvalidSettings, Mailbox, MessageId, async_trait};
use tidewire::{Bytes, Error, ErrorKind};

/// The settings of one direction. Further fields would be keys of the peer's `mailbox` table.
#[derive(Debug, serde::Deserialize)]
pub struct SpoolConfig {
    /// The value of `send` or `receive`.
    pub address: PathBuf,
}

/// A folder of messages.
#[derive(Debug)]
pub struct Spool {
    /// The lock keeps a cancelled write, which still runs on its thread, apart from the next one.
    folder: Arc<Mutex<PathBuf>>,
}

impl Spool {
    /// Creates the mailbox without accessing it, because `config check` calls this too.
    ///
    /// # Errors
    /// A mailbox with more settings would report invalid ones here.
    pub fn new(config: SpoolConfig) -> Result<Self, InvalidSettings> {
        Ok(Self { folder: Arc::new(Mutex::new(config.address)) })
    }

    /// Runs blocking work on another thread. Tidewire shows the error in the peer's status, and retries.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let folder = self.folder.clone();
        let result = tokio::task::spawn_blocking(move || {
            let folder = folder.lock().unwrap_or_else(PoisonError::into_inner);
            work(&folder).map_err(|error| format!("cannot use {}: {error}", folder.display()))
        });
        let result = result.await.unwrap_or_else(|error| Err(error.to_string()));
        result.map_err(|message| Error::new(ErrorKind::Unavailable, message))
    }
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

#[async_trait]
impl Mailbox for Spool {
    async fn put(&self, channel: &Channel, id: MessageId, message: Bytes) -> Result<(), Error> {
        let name = format!("{channel}+{id}");
        self.run(move |folder| {
            let mut file = File::create(folder.join("incomplete"))?;
            file.write_all(&message)?;
            file.sync_data()?;
            fs::rename(folder.join("incomplete"), folder.join(name))?;
            File::open(folder)?.sync_all()
        })
        .await
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error> {
        let entries: Vec<fs::DirEntry> = self.run(|folder| fs::read_dir(folder)?.collect()).await?;
        let prefix = format!("{channel}+");
        let parse = |entry: &fs::DirEntry| entry.file_name().to_str()?.strip_prefix(&prefix)?.parse().ok();
        let mut ids: Vec<MessageId> = entries.iter().filter_map(parse).filter(|id| *id >= from).collect();
        ids.sort();
        ids.truncate(limit);
        Ok(ids)
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error> {
        let name = format!("{channel}+{id}");
        self.run(move |folder| if_found(fs::read(folder.join(name)).map(Bytes::from))).await
    }

    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error> {
        for name in ids.iter().map(|id| format!("{channel}+{id}")) {
            self.run(move |folder| if_found(fs::remove_file(folder.join(name)))).await?;
        }
        Ok(())
    }

    /// Lets a site report the bundles of a tree that it does not have.
    async fn channels(&self) -> Result<Vec<Channel>, Error> {
        let entries: Vec<fs::DirEntry> = self.run(|folder| fs::read_dir(folder)?.collect()).await?;
        let parse =
            |entry: &fs::DirEntry| Channel::from_name(entry.file_name().to_str()?.rsplit_once('+')?.0);
        let mut channels: Vec<Channel> = entries.iter().filter_map(parse).collect();
        channels.sort();
        channels.dedup();
        Ok(channels)
    }
}
