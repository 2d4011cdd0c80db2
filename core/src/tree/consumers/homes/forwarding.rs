//! Forwards the calls of workers and operators to a consumer's home, and serves them there.
//!
//! A call is forwarded at most once. Like a forwarded append, it returns when the home's writes have been replicated
//! back, so that a worker reads the effects of all earlier items on its own site.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message;

use super::calls::{Action, Call, Item, Reply, malformed};
use crate::causal::VersionVector;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::tree::consumers::claims::{Claimed, Delivery, TASK, check_worker};
use crate::tree::consumers::effects::Outcome;
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::records::Placement;
use crate::tree::handle::Tree;
use crate::tree::read::token::Token;
use crate::tree::streams::{StreamPosition, read};

/// How long a forwarded call waits for the home's writes to arrive. They are already durable at the home.
const REPLICATION_WAIT: Duration = Duration::from_secs(5);
/// How long a forwarded claim waits for a meeting. The reply must be in time for the caller.
const MEETING_WAIT: Duration = Duration::from_secs(3);

/// Returns the name under which another site knows a worker of `site`. It differs only for handlers in this process.
pub(super) fn remote_worker(worker: &str, site: &str) -> String {
    worker
        .strip_prefix(TASK)
        .map_or_else(|| worker.to_owned(), |number| format!("handler {number} on {site}"))
}

/// Returns whether a worker's name is that of a handler, on this site or another.
pub(in crate::tree::consumers) fn is_handler(worker: &str) -> bool {
    worker.starts_with(TASK) || worker.starts_with("handler ")
}

/// The home of a consumer, if that is another site.
pub(in crate::tree::consumers) struct RemoteHome<'c> {
    consumer: &'c Consumer,
    pub(in crate::tree::consumers) site: String,
}

impl Consumer {
    /// Returns the consumer's home, unless that is this site or the consumer cannot be read.
    pub(in crate::tree::consumers) fn remote_home(&self) -> Option<RemoteHome<'_>> {
        let Placement { home, .. } = read(&self.name, &self.tree.get(self.key())?.value).ok()?;
        (home != self.tree.identity().cluster.as_str()).then_some(RemoteHome { consumer: self, site: home })
    }

    /// Runs an operator's command on the consumer's home.
    pub(in crate::tree::consumers) async fn run_at_home(&self, call: Call) -> Result<Reply, Error> {
        let this = self.current();
        let Some(home) = this.remote_home() else {
            let reply = this.run_here(call).await;
            return self.tree.checked_update(reply).await;
        };
        let reply = home.send(call).await?;
        home.has_arrived(&reply).await;
        Ok(reply)
    }

    /// Runs a call without forwarding it.
    #[inline(never)]
    fn run_here(&self, call: Call) -> BoxFuture<'_, Result<Reply, Error>> {
        Box::pin(async move {
            let done = |()| Reply::default();
            let outcome = match call.action() {
                Action::Ack => Outcome::Ack,
                Action::Release => Outcome::Release,
                Action::Retry => Outcome::Retry {
                    error: call.text.clone(),
                    after: call.retry_after_ms.map(Duration::from_millis),
                },
                Action::DeadLetter => Outcome::DeadLetter(call.text.clone()),
                Action::Claim => {
                    check_worker(&call.text)?;
                    return self.claim_here(&call.text, MEETING_WAIT).await.map(Reply::of_claim);
                }
                Action::AcknowledgeUpTo => {
                    let items = call.items.iter().map(|item| Ok((item.stream.clone(), item.position()?)));
                    let items = items.collect::<Result<Vec<_>, Error>>()?;
                    return self
                        .acknowledge_here(call.lease, &items, !call.keeps_lease)
                        .await
                        .map(Reply::released);
                }
                Action::Pause => return self.pause_here(&call.text).await.map(done),
                Action::Resume => return self.resume_here().await.map(done),
                Action::Skip => {
                    let position = self.skip_here(&call.text).await?;
                    return Ok(Reply::with_item(Some(Item::at("", Some(position)))));
                }
                Action::SkipInStream => {
                    let position = self.skip_in_here(&call.item()?.stream, &call.text).await?;
                    return Ok(Reply::with_item(Some(Item::at("", Some(position)))));
                }
                Action::RetryForever => return self.retry_forever_here().await.map(done),
                Action::Reclaim => return self.reclaim_here(&call.text).await.map(done),
                Action::Restart => {
                    let item = call.item()?;
                    let behind = item.has_position().then(|| item.position()).transpose()?;
                    return self.restart_here(&item.stream, behind).await.map(done);
                }
                Action::ChangeStreams => {
                    let added: Vec<String> = call.items.iter().map(|item| item.stream.clone()).collect();
                    return self.change_streams_here(&added, &call.removed_streams).await.map(done);
                }
                Action::Remove => return self.remove_here().await.map(done),
                Action::Unknown => return Err(malformed()),
            };
            let item = call.item()?;
            let place = (item.stream.as_str(), item.position()?);
            let next = self.settle_here(call.lease, place, &outcome, call.batch()?, call.keeps_lease).await?;
            Ok(Reply::with_item(next.map(Item::delivered)))
        })
    }
}

/// Runs a call that a peer has forwarded, and returns the encoded reply.
#[inline(never)]
pub(in crate::tree::consumers) fn serve_call(tree: &Tree, call: Bytes) -> BoxFuture<'_, Bytes> {
    Box::pin(async move {
        let served = async {
            let call = Call::decode(call).map_err(|_| malformed())?;
            let consumer = tree.consumer(call.consumer.as_str());
            if consumer.stored_record()?.is_none() {
                // Not `NotFound`, which ends a worker. If the consumer was removed, its own site will tell it so.
                let message = format!(
                    "consumer {:?} was removed, or has not reached its home {} yet; retry in a moment",
                    call.consumer,
                    tree.identity().cluster
                );
                return Err(Error::new(ErrorKind::Unavailable, message));
            }
            consumer.run_here(call).await
        };
        let served = served.await;
        let mut reply = tree.checked_update(served).await.unwrap_or_else(|error| Reply::failed(&error));
        // The token covers the writes of this site, and none of other sites.
        let (last, mut frontier) = (tree.stability().last_local_version(), VersionVector::default());
        frontier.raise(last.origin, last.hlc);
        reply.token = Token::new(frontier).to_string();
        reply.encode_to_vec().into()
    })
}

impl RemoteHome<'_> {
    pub(in crate::tree::consumers) async fn claim(&self, worker: &str) -> Result<Claimed, Error> {
        self.noted(self.try_claim(worker).await)
    }

    /// Records the result of a worker's call, for the site's health.
    fn noted<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        self.consumer.tree.0.consumers.unforwarded.note(&self.consumer.name, result.as_ref().err());
        result
    }

    async fn try_claim(&self, worker: &str) -> Result<Claimed, Error> {
        let own = &self.consumer.tree.identity().cluster;
        let reply = self.send(Call::new(Action::Claim, &remote_worker(worker, own.as_str()))).await?;
        if reply.item.is_some() && !self.may_deliver(reply.lease, &reply).await {
            let message = format!(
                "{own} is more than {} s behind {}, the home of consumer {:?}, so its workers would read outdated \
                 data; see `tidewire status` on {own}, or run the worker on the home",
                self.replication_wait().as_secs(),
                self.site,
                self.consumer.name
            );
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        reply.into_claimed()
    }

    /// Sends a call that reports the outcome of an item, and returns the next item.
    pub(in crate::tree::consumers) async fn settle(&self, call: Call) -> Result<Option<Delivery>, Error> {
        let epoch = call.lease;
        let reply = self.noted(self.send(call).await)?;
        if self.may_deliver(epoch, &reply).await { reply.into_delivery() } else { Ok(None) }
    }

    pub(in crate::tree::consumers) async fn acknowledge(
        &self,
        epoch: u64,
        done: &[(String, StreamPosition)],
        is_done: bool,
    ) -> Result<bool, Error> {
        let call = Call::new(Action::AcknowledgeUpTo, "").under_lease(epoch, !is_done);
        let call = done.iter().fold(call, |call, (path, position)| call.about(path, Some(*position)));
        let reply = self.send(call).await?;
        // A renewal writes nothing.
        if is_done || !done.is_empty() {
            self.has_arrived(&reply).await;
        }
        Ok(reply.has_more)
    }

    /// Waits for the home's writes. If they do not arrive, returns false and gives the delivered item back: its worker
    /// could not read the effects of the previous items.
    async fn may_deliver(&self, epoch: u64, reply: &Reply) -> bool {
        if self.has_arrived(reply).await {
            return true;
        }
        if let Some(item) = &reply.item {
            let release = Call::new(Action::Release, "").about(&item.stream, item.position().ok());
            // If this fails, the lease expires.
            _ = self.send(release.under_lease(epoch, false)).await;
        }
        false
    }

    fn replication_wait(&self) -> Duration {
        self.consumer.tree.timeout_for(&self.site, REPLICATION_WAIT)
    }

    async fn has_arrived(&self, reply: &Reply) -> bool {
        let Ok(token) = reply.token.parse::<Token>() else { return false };
        self.consumer.tree.wait_for(&token, self.replication_wait()).await.is_ok()
    }

    async fn send(&self, mut call: Call) -> Result<Reply, Error> {
        let (Consumer { tree, name, .. }, site) = (self.consumer, &self.site);
        // Reading the record notices a deleted tree, and lets new items wake the waiting workers of this site.
        self.consumer.existing_record()?;
        call.consumer = name.to_string();
        let unreachable = |cause: &str| {
            format!(
                "site {site} is the home of consumer {name:?}, and the request cannot be forwarded there: {cause}; \
                 if {site} is permanently lost, seal it and run `tidewire consumers failover {name} --tree {}`",
                tree.identity().tree
            )
        };
        let replica = tree.comparisons().replica(site).map_err(|_| {
            Error::new(ErrorKind::Unavailable, unreachable("this site does not send the tree to it"))
        })?;
        let reply = replica.call_consumer(call.encode_to_vec().into()).await.map_err(|error| {
            error.reworded(match (error.detail(), error.kind()) {
                (Some(ErrorDetail::OutcomeUnknown), _) => format!(
                    "site {site}, the home of consumer {name:?}, did not reply, so the request may or may not have \
                     taken effect"
                ),
                (_, ErrorKind::Unavailable) => unreachable(&error.to_string()),
                _ => error.to_string(),
            })
        })?;
        Reply::decode(reply).map_err(|_| malformed())?.into_result()
    }
}
