//! The methods of [`Tree`] for consumers, and [`ConsumerAdmin`]. Each hands its work to the part that owns it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::catalog::ConsumerCatalog;
use super::claims::Delivery;
use super::effects::{Effects, Outcome};
use super::handle::{Consumer, ConsumerInfo, ConsumerState};
use super::handler::Handling;
use super::homes::serve_call;
use super::needs::{first_needed_item, stored_progress};
use super::retries::StuckStream;
use super::source::Source;
use super::upkeep::resume_upkeep;
use super::webhooks::WebhookService;
use crate::causal::VersionVector;
use crate::error::Error;
use crate::tree::consumers::Consumers;
use crate::tree::handle::Tree;
use crate::tree::streams::{Stream, StreamInfo, StreamPosition};

/// The part of a tree that lets its site run and inspect all its consumers.
#[derive(Clone, Copy)]
pub struct ConsumerAdmin<'a> {
    pub(super) tree: &'a Tree,
    consumers: &'a Arc<Consumers>,
}

impl Tree {
    #[doc(hidden)]
    pub fn consumer_admin(&self) -> ConsumerAdmin<'_> {
        ConsumerAdmin { tree: self, consumers: &self.0.consumers }
    }

    /// Returns a handle to the consumer with this name. The consumer does not have to exist.
    pub fn consumer(&self, name: impl Into<String>) -> Consumer {
        Consumer::new(self, name.into().into())
    }

    /// Lists up to `limit` consumers whose names start with `prefix`, in name order. If `after` is set, the list starts
    /// after that name.
    ///
    /// # Errors
    /// Returns `Conflict` if a consumer was written by a newer version of Tidewire.
    pub fn consumers(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ConsumerInfo>, Error> {
        let (mut after, mut found) = (after.map(str::to_owned), Vec::new());
        while found.len() < limit {
            let Some(name) = ConsumerCatalog::of(self).next_name(prefix, after.as_deref()) else { break };
            found.extend(self.consumer(&*name).describe()?);
            after = Some(name);
        }
        Ok(found)
    }

    /// Returns the name and pause reason of each paused consumer. A consumer whose record cannot be read is included,
    /// with the error as its reason.
    pub fn paused_consumers(&self) -> Vec<(String, String)> {
        ConsumerCatalog::of(self).paused()
    }

    /// Starts a task that calls `handler` for each item of `source`, one item at a time.
    ///
    /// Progress is stored under `name`, and the consumer is created if it does not exist. If several handlers have the
    /// same name, only one runs at a time, and another takes over when it stops. With a [shared](Source::shared)
    /// source they run at the same time, on different streams.
    ///
    /// If several connected sites create the consumer at once, one becomes its home. Sites that are disconnected from
    /// each other would each process the same items, unless [`Source::home`] names the one that creates it.
    ///
    /// If the handler fails or panics, the item is delivered again, and it blocks all later items in all of the
    /// consumer's streams, or only in its own with [`Source::retry_forever`].
    ///
    /// Writes made through [`Effects`] are committed atomically with the acknowledgement, so with one home they happen
    /// exactly once, even across crashes. Other side effects can be repeated after a crash. Use the item's position to
    /// detect repeats. For JSON items and a handler that can use `?`, see [`Consumer::run`].
    ///
    /// # Errors
    /// Returns `Invalid` if the source names an unknown home. Otherwise fails like [`Consumer::create`].
    ///
    /// # Examples
    /// ```
    /// # use tidewire_core::tree::{Outcome, Source, StreamStart};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// let billing = tree
    ///     .consume("billing", Source::stream("paid"), |delivery, effects| async move {
    ///         effects.append("invoices", delivery.item.value);
    ///         Outcome::Ack
    ///     })
    ///     .await?;
    ///
    /// tree.stream("paid").append("order 17").await?;
    /// let mut invoices = tree.stream("invoices").read(StreamStart::Beginning)?;
    /// assert_eq!(invoices.next().await?.value, "order 17");
    /// billing.stop().await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn consume<F, W>(
        &self,
        name: impl Into<String>,
        source: Source,
        handler: F,
    ) -> Result<Handling, Error>
    where
        F: Fn(Delivery, Effects) -> W + Send + Sync + 'static,
        W: Future<Output = Outcome> + Send + 'static,
    {
        Handling::start(self.consumer(name), source, handler).await
    }

    /// Lists up to `limit` consumers that have pending items but no worker, and whose home is this site. Paused
    /// consumers and those that wait for a retry are left out.
    pub fn consumers_without_worker(&self, limit: usize) -> Vec<ConsumerInfo> {
        Consumer::active(self).filter_map(|consumer| consumer.info_if_without_worker()).take(limit).collect()
    }

    /// Returns the names of the consumers whose home is the site `home`, in name order.
    ///
    /// # Errors
    /// Returns `Conflict` if a consumer was written by a newer version of Tidewire.
    pub fn consumers_with_home(&self, home: &str) -> Result<Vec<String>, Error> {
        self.consumer_admin().select_consumers(|its_home, _| its_home == home)
    }

    /// [Takes over](Consumer::take_over) every consumer whose home is the site `home`, and returns their names.
    ///
    /// If this fails partway, the consumers that were already taken over stay here. Call it again for the rest.
    ///
    /// # Errors
    /// Fails like [`Consumer::take_over`].
    pub async fn take_over_consumers(&self, home: &str) -> Result<Vec<String>, Error> {
        if home == self.identity().cluster.as_str() {
            return Ok(Vec::new());
        }
        let names = self.consumers_with_home(home)?;
        for name in &names {
            self.consumer(name.as_str()).take_over().await?;
        }
        Ok(names)
    }

    /// Returns the position of each consumer of a stream, and when it was written.
    pub(in crate::tree) fn stored_progress(&self, path: &str) -> Result<Vec<(StreamPosition, u64)>, Error> {
        stored_progress(self, path)
    }

    /// Returns the number of the first item of a stream that some consumer needs, and the writes that record this. Streams
    /// are below consumers, so their rules ask through the tree.
    pub(in crate::tree) fn first_needed_item(
        &self,
        stream: &Stream,
        info: &StreamInfo,
    ) -> Result<(u64, VersionVector), Error> {
        first_needed_item(Consumer::possible_readers(self, stream.path()), stream, info)
    }
}

impl ConsumerAdmin<'_> {
    /// Stops every handler after its current item, and abandons those that are still busy after `budget`. No handler
    /// can start afterwards.
    pub async fn stop_handlers(self, budget: Duration) {
        self.consumers.handlers.stop(budget).await;
    }

    /// Returns the names of the consumers for whose home and source `is_wanted` returns true, in name order.
    ///
    /// # Errors
    /// Fails like [`consumers_with_home`](Tree::consumers_with_home).
    pub fn select_consumers(self, is_wanted: impl Fn(&str, &Source) -> bool) -> Result<Vec<String>, Error> {
        let mut names = Vec::new();
        for consumer in Consumer::all(self.tree) {
            if let Some((record, _)) = consumer.stored_record()?
                && is_wanted(&record.home, &record.options().source)
            {
                names.push(consumer.name().to_owned());
            }
        }
        Ok(names)
    }

    /// Checks that a peer can receive consumers from this site.
    ///
    /// # Errors
    /// Fails if the peer is paused, is behind a mailbox, or has not been reached since this node started.
    pub fn check_consumer_support(self, peer: &str) -> Result<(), Error> {
        self.tree.comparisons().replica(peer)?.check_consumer_support()
    }

    /// Starts to send the webhooks whose home is this site.
    pub fn serve_webhooks(self, service: Arc<WebhookService>) {
        *self.consumers.webhooks.lock() = Some(service);
        self.consumers.wake_all();
    }

    /// Returns the stream items that a traced key stands for: its items in key streams, or the item `PATH/POSITION`.
    pub fn items_of_key(self, key: &[u8]) -> Vec<(String, StreamPosition)> {
        let numbered = self.tree.0.streams.items_of_key(key).into_iter().filter_map(|(path, number)| {
            let position = self.tree.stream(&*path).position_of(number).ok()??;
            Some((path, position))
        });
        let named = || {
            let (path, position) = std::str::from_utf8(key).ok()?.rsplit_once('/')?;
            let position = position.parse().ok()?;
            self.tree.stream(path).has_position(position).ok()?.then(|| (path.to_owned(), position))
        };
        numbered.chain(named()).filter(|(_, position)| position.number > 0).collect()
    }

    /// Returns the consumers that are not known to be idle.
    pub fn active_consumers(self) -> Vec<Consumer> {
        Consumer::active(self.tree).collect()
    }

    /// Lists up to `limit` consumers of this site that retry forever and need attention. Each has its name, its stuck
    /// streams, and the reason why its webhook fails.
    pub fn stuck_consumers(self, limit: usize) -> Vec<(String, Vec<StuckStream>, Option<String>)> {
        let stuck = Consumer::active(self.tree).filter_map(|consumer| {
            consumer.stored_record().ok()?.filter(|(record, _)| record.retries_forever)?;
            let (record, _) = consumer.own_record().ok()?;
            let (mut streams, webhook) = (consumer.stuck_streams(&record), consumer.webhook_problem(&record));
            streams.retain(StuckStream::needs_attention);
            (!streams.is_empty() || webhook.is_some()).then(|| (consumer.name().to_owned(), streams, webhook))
        });
        stuck.take(limit).collect()
    }

    /// Runs a call that a peer has forwarded for one of this site's consumers, and returns the encoded reply. The
    /// caller must have checked that the peer may write to the tree.
    pub async fn serve_consumer_call(self, call: Bytes) -> Bytes {
        serve_call(self.tree, call).await
    }

    /// Updates the gauges of the consumers whose home is this site.
    pub fn show_consumers(self) {
        if ConsumerCatalog::of(self.tree).may_have_any() {
            self.consumers.gauges.update(Consumer::active(self.tree));
        }
    }

    /// Returns the name, the waiting time and the state of each consumer whose workers have completed no pending item
    /// for `after`. Call it every few seconds, because it also notices when a worker has nothing to do.
    pub fn stalled_consumers(self, after: Duration) -> Vec<(String, Duration, ConsumerState)> {
        self.consumers.stalled(after, |name| self.tree.consumer(name))
    }

    /// Returns the name, the time since the first failure and the error of each consumer whose background work, such as
    /// announcing a lease, has been failing for `after`, or whose workers could not get its items from the home for
    /// that long.
    ///
    /// Call it every few seconds. It also starts the background task on a site that received its first consumer from a
    /// peer, so that the task is running when a consumer moves here.
    pub fn failing_consumers(self, after: Duration) -> Vec<(String, Duration, String)> {
        resume_upkeep(self.tree);
        self.consumers.failing_for(after, |name| self.tree.consumer(name))
    }
}
