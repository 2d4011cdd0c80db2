//! The methods of [`Tree`] for consumers. Each hands its work to the part that owns it.

use std::time::Duration;

use bytes::Bytes;

use super::catalog::ConsumerCatalog;
use super::claims::Delivery;
use super::effects::{Effects, Outcome};
use super::handle::{Consumer, ConsumerInfo, ConsumerState};
use super::handler::Handling;
use super::homes::serve_call;
use super::needs::first_needed_item;
use super::source::Source;
use super::upkeep::resume_upkeep;
use crate::causal::VersionVector;
use crate::error::Error;
use crate::tree::handle::Tree;
use crate::tree::streams::{Stream, StreamInfo};

impl Tree {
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
    /// source they run at the same time, on different streams. Handlers can run on any site.
    ///
    /// If the handler fails or panics, the item is delivered again, and it blocks all later items in all of the
    /// consumer's streams. Writes made through [`Effects`] are committed atomically with the acknowledgement, so they
    /// happen exactly once, even across crashes. Other side effects can be repeated after a crash. Use the item's
    /// position to detect repeats.
    ///
    /// # Errors
    /// Fails like [`Consumer::create`].
    ///
    /// # Examples
    /// ```
    /// use tidewire_core::tree::{Outcome, Source, StreamStart};
    ///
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
        if !ConsumerCatalog::of(self).may_have_any() {
            return Vec::new();
        }
        Consumer::all(self).filter_map(|consumer| consumer.info_if_without_worker()).take(limit).collect()
    }

    /// Returns the names of the consumers whose home is the site `home`, in name order.
    ///
    /// # Errors
    /// Returns `Conflict` if a consumer was written by a newer version of Tidewire.
    pub fn consumers_with_home(&self, home: &str) -> Result<Vec<String>, Error> {
        self.select_consumers(|its_home, _| its_home == home)
    }

    /// Returns the names of the consumers for whose home and source `is_wanted` returns true, in name order.
    ///
    /// # Errors
    /// Fails like [`consumers_with_home`](Self::consumers_with_home).
    #[doc(hidden)]
    pub fn select_consumers(&self, is_wanted: impl Fn(&str, &Source) -> bool) -> Result<Vec<String>, Error> {
        let mut names = Vec::new();
        for consumer in Consumer::all(self) {
            if let Some((record, _)) = consumer.stored_record()?
                && is_wanted(&record.home, &record.options().source)
            {
                names.push(consumer.name().to_owned());
            }
        }
        Ok(names)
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

    /// Checks that a peer runs a version that can receive consumers from this site.
    ///
    /// # Errors
    /// Fails if the peer runs an older version, or has not been reached since this node started.
    #[doc(hidden)]
    pub fn check_consumer_support(&self, peer: &str) -> Result<(), Error> {
        self.replica(peer)?.check_consumer_support()
    }

    /// Runs a call that a peer has forwarded for one of this site's consumers, and returns the encoded reply. The
    /// caller must have checked that the peer may write to the tree.
    #[doc(hidden)]
    pub async fn serve_consumer_call(&self, call: Bytes) -> Bytes {
        serve_call(self, call).await
    }

    /// Updates the gauges of the consumers whose home is this site.
    #[doc(hidden)]
    pub fn show_consumers(&self) {
        if ConsumerCatalog::of(self).may_have_any() {
            self.0.consumers.gauges.update(Consumer::all(self));
        }
    }

    /// Returns the name, the waiting time and the state of each consumer whose workers have completed no pending item
    /// for `after`. Call it every few seconds, because it also notices when a worker has nothing to do.
    #[doc(hidden)]
    pub fn stalled_consumers(&self, after: Duration) -> Vec<(String, Duration, ConsumerState)> {
        self.0.consumers.stalled(after, |name| self.consumer(name))
    }

    /// Returns the name, the time since the first failure and the error of each consumer whose background work, such as
    /// announcing a lease, has been failing for `after`, or whose workers could not get its items from the home for
    /// that long.
    ///
    /// Call it every few seconds. It also starts the background task on a site that received its first consumer from a
    /// peer, so that the task is running when a consumer moves here.
    #[doc(hidden)]
    pub fn failing_consumers(&self, after: Duration) -> Vec<(String, Duration, String)> {
        resume_upkeep(self);
        self.0.consumers.failing_for(after, |name| self.consumer(name))
    }

    /// Returns the number of the first item of a stream that some consumer needs, and the writes that record this. Streams
    /// are below consumers, so their rules ask through the tree.
    pub(in crate::tree) fn first_needed_item(
        &self,
        stream: &Stream,
        info: &StreamInfo,
    ) -> Result<(u64, VersionVector), Error> {
        first_needed_item(Consumer::all(self), stream, info)
    }
}
