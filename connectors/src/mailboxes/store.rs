//! [`StoreMailbox`], a mailbox in a bucket, a database table or any other [`Store`].

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::Error;
use tidewire_mailbox::{Channel, Mailbox, MessageId};
use tidewire_site::store::{Store, StoreError, validate_name};
use tokio::sync::{Mutex, Semaphore};

use super::lowest_ids;
use super::shared_listing::{Messages, SharedListing};

/// The number of requests that run at once, however many trees use the mailbox. Each needs a connection or a thread.
const REQUESTS: usize = 16;

/// A mailbox that keeps each message in an object, `mailboxes/NAME/CHANNEL/ID`.
#[derive(Clone)]
pub struct StoreMailbox {
    store: Arc<dyn Store>,
    name: String,
    requests: Arc<Semaphore>,
    listing: Option<Arc<Mutex<SharedListing>>>,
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
        Ok(Self { store, name: name.to_owned(), requests: Arc::new(Semaphore::new(REQUESTS)), listing: None })
    }

    /// Lists all channels with one request, and reuses the answer for `shortest`. While no messages arrive, that time
    /// grows to `longest`. Use this for the reader of a mailbox in a bucket, where each request costs money.
    #[must_use]
    pub fn with_shared_listing(self, shortest: Duration, longest: Duration) -> Self {
        Self { listing: Some(Arc::new(Mutex::new(SharedListing::new(shortest, longest)))), ..self }
    }

    async fn list_all(&self) -> Result<Messages, Error> {
        let (prefix, mut messages) = (format!("mailboxes/{}/", self.name), Messages::new());
        let names = self.store.list(&prefix, "").await.map_err(|error| self.failure(error))?;
        for (channel, id) in names.iter().filter_map(|name| name.strip_prefix(&prefix)?.split_once('/')) {
            if let (Some(channel), Ok(id)) = (Channel::from_name(channel), id.parse::<MessageId>()) {
                messages.entry(channel).or_default().insert(id);
            }
        }
        Ok(messages)
    }

    async fn refresh(&self, listing: &mut SharedListing) {
        if listing.is_due() {
            listing.replace(self.list_all().await);
        }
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
        let _permit = self.requests.acquire().await;
        self.store.put(&self.object(channel, id), message).await.map_err(|error| self.failure(error))?;
        if let Some(listing) = &self.listing {
            listing.lock().await.expire();
        }
        Ok(())
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error> {
        if let Some(listing) = &self.listing {
            let mut listing = listing.lock().await;
            if !listing.is_too_long() {
                self.refresh(&mut listing).await;
                let ids = listing.messages()?.get(channel).into_iter().flat_map(|ids| ids.range(from..));
                return Ok(ids.take(limit).copied().collect());
            }
        }
        let _permit = self.requests.acquire().await;
        // A store lists the names after a given one. Without its last digit, the name of `from` sorts before itself.
        let (prefix, mut after) = (self.prefix(channel), self.object(channel, from));
        after.pop();
        let names = self.store.list(&prefix, &after).await.map_err(|error| self.failure(error))?;
        Ok(lowest_ids(names.iter().filter_map(|name| name.strip_prefix(&prefix)), from, limit))
    }

    async fn channels(&self) -> Result<Vec<Channel>, Error> {
        let Some(listing) = &self.listing else { return Ok(self.list_all().await?.into_keys().collect()) };
        if listing.lock().await.is_too_long() {
            // The trees do not wait for this, and share the listing again once the backlog is gone.
            let messages = self.list_all().await?;
            let channels = messages.keys().cloned().collect();
            listing.lock().await.replace(Ok(messages));
            return Ok(channels);
        }
        let mut listing = listing.lock().await;
        self.refresh(&mut listing).await;
        Ok(listing.messages()?.keys().cloned().collect())
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error> {
        let _permit = self.requests.acquire().await;
        let found = self.store.get(&self.object(channel, id)).await.map_err(|error| self.failure(error))?;
        Ok(found.map(|(bytes, _)| bytes))
    }

    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error> {
        for id in ids {
            let _permit = self.requests.acquire().await;
            self.store.delete(&self.object(channel, *id)).await.map_err(|error| self.failure(error))?;
        }
        if let Some(listing) = &self.listing {
            listing.lock().await.remove(channel, ids);
        }
        Ok(())
    }
}
