//! [`StoreMailbox`], a mailbox in a bucket, a database table or any other [`Store`].

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::Error;
use tidewire_mailbox::{Channel, Mailbox, MessageId};
use tidewire_site::store::{Store, StoreError, validate_name};

use super::lowest_ids;

/// A mailbox that keeps each message in an object, `mailboxes/NAME/CHANNEL/ID`.
#[derive(Clone)]
pub struct StoreMailbox {
    store: Arc<dyn Store>,
    name: String,
}

impl std::fmt::Debug for StoreMailbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/mailboxes/{}", self.store.location(), self.name)
    }
}

impl StoreMailbox {
    /// Creates the mailbox `name` in a store, without sending a request.
    ///
    /// # Errors
    /// Returns `Invalid` if `name` is not a valid object name.
    pub fn new(store: Arc<dyn Store>, name: &str) -> Result<Self, Error> {
        validate_name(name)?;
        Ok(Self { store, name: name.to_owned() })
    }

    fn prefix(&self, channel: &Channel) -> String {
        format!("mailboxes/{}/{channel}/", self.name)
    }

    fn object(&self, channel: &Channel, id: MessageId) -> String {
        format!("{}{id}", self.prefix(channel))
    }

    fn failure(&self, error: StoreError) -> Error {
        let error = Error::from(error);
        Error::new(error.kind(), format!("{self:?}: {error}"))
    }
}

#[async_trait]
impl Mailbox for StoreMailbox {
    async fn put(&self, channel: &Channel, id: MessageId, message: Bytes) -> Result<(), Error> {
        self.store.put(&self.object(channel, id), message).await.map_err(|error| self.failure(error))
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error> {
        // A store lists the names after a given one. Without its last digit, the name of `from` sorts before itself.
        let (prefix, mut after) = (self.prefix(channel), self.object(channel, from));
        after.pop();
        let names = self.store.list(&prefix, &after).await.map_err(|error| self.failure(error))?;
        Ok(lowest_ids(names.iter().filter_map(|name| name.strip_prefix(&prefix)), from, limit))
    }

    async fn channels(&self) -> Result<Vec<Channel>, Error> {
        let prefix = format!("mailboxes/{}/", self.name);
        let names = self.store.list(&prefix, "").await.map_err(|error| self.failure(error))?;
        let channel = |name: &String| Channel::from_name(name.strip_prefix(&prefix)?.split_once('/')?.0);
        let mut channels: Vec<Channel> = names.iter().filter_map(channel).collect();
        channels.dedup();
        Ok(channels)
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error> {
        let found = self.store.get(&self.object(channel, id)).await.map_err(|error| self.failure(error))?;
        Ok(found.map(|(bytes, _)| bytes))
    }

    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error> {
        for id in ids {
            self.store.delete(&self.object(channel, *id)).await.map_err(|error| self.failure(error))?;
        }
        Ok(())
    }
}
