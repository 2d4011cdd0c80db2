//! [`WebhookService`]: what the webhooks of all trees of a site share.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::addresses::{WebhookAllowList, WebhookUrl};
use crate::random::Random;
use crate::tree::consumers::handle::ConsumerStream;
use crate::tree::consumers::settling::retry_delay;

/// The number of concurrent requests for each entry of the allow list. A receiver that hangs does not delay the others.
const REQUESTS_PER_ORIGIN: usize = 32;

/// A notification that a consumer has pending items.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct WebhookWake {
    /// The name of the tree.
    pub tree: String,
    /// The name of the consumer.
    pub consumer: String,
    /// The epoch of the lease that the receiver gets.
    pub epoch: u64,
    /// The streams with pending items, and those that the consumer lists by path.
    pub streams: Vec<ConsumerStream>,
    /// Whether the consumer was created under the URL of the default tree.
    pub has_default_root: bool,
    /// The current time, in milliseconds since 1970.
    pub sent_ms: u64,
}

/// The successful response of a receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WebhookReply {
    /// It has processed all items that the wake names.
    Done,
    /// It keeps the lease, and will acknowledge the items itself.
    Accepted,
}

/// Sends the requests of webhooks.
#[async_trait]
pub trait WebhookSender: Debug + Send + Sync {
    /// Sends a wake to an allowed URL, without following redirects. The caller limits the time.
    ///
    /// # Errors
    /// Returns the reason for a failure. It is stored and shown, so it must not contain the URL's path.
    async fn send(&self, url: &WebhookUrl, wake: &WebhookWake) -> Result<WebhookReply, String>;
}

/// The allow list, the sender and the request limits of a site.
#[derive(Debug)]
pub struct WebhookService {
    allowed: WebhookAllowList,
    /// One limit for each entry of `allowed`.
    requests: Vec<Semaphore>,
    pub(super) sender: Arc<dyn WebhookSender>,
    random: Random,
}

impl WebhookService {
    /// Creates a service that calls only the `allowed` addresses.
    pub fn new(allowed: WebhookAllowList, sender: Arc<dyn WebhookSender>, random: Random) -> Self {
        let requests = (0..allowed.entries()).map(|_| Semaphore::new(REQUESTS_PER_ORIGIN)).collect();
        Self { allowed, requests, sender, random }
    }

    /// Checks a URL, and waits until another request to it may start.
    pub(super) async fn admit(&self, url: &str) -> Result<(WebhookUrl, SemaphorePermit<'_>), String> {
        let (entry, url) = self.allowed.check(url)?;
        Ok((url, self.requests[entry].acquire().await.expect("the semaphore is never closed")))
    }

    /// Returns the delay after a number of failures. It varies by 20%, so that retries do not arrive together.
    pub(super) fn retry_delay(&self, failures: u32) -> Duration {
        retry_delay(failures).mul_f64((800 + self.random.below(401)) as f64 / 1_000.0)
    }
}
