//! The [`Cluster`] methods that manage sinks.

use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::feed::KeyRange;
use tidewire_core::sink::{DeadLetter, Sink};
use tidewire_core::tree::{Start, Token};

use crate::cluster::Cluster;
use crate::cluster::sinks::SinkOptions;
use crate::status::{OwnedSink, SinkTakeover};

impl Cluster {
    /// Starts delivering the changes of `tree` to `sink`, and creates the tree if needed. [`Tree::deliver_to`] is simpler.
    ///
    /// The sink's position is stored under `name` and kept across restarts. The sink resumes from that position, or
    /// starts at the beginning of the retained log if it has never run. See [`plugin`](crate::plugin) for how to
    /// implement a sink.
    ///
    /// # Errors
    /// Returns `Invalid` if a name is invalid, and `Conflict` if the sink already exists.
    pub async fn add_sink(&self, tree: &str, name: &str, sink: impl Sink + 'static) -> Result<(), Error> {
        self.add_sink_with(tree, name, sink, SinkOptions::default()).await
    }

    /// Like [`add_sink`](Self::add_sink), but with custom options.
    ///
    /// # Errors
    /// See [`add_sink`](Self::add_sink).
    pub async fn add_sink_with(
        &self,
        tree: &str,
        name: &str,
        sink: impl Sink + 'static,
        mut options: SinkOptions,
    ) -> Result<(), Error> {
        self.0.sinks.check_new(tree, name, &sink, &mut options)?;
        let tree = self.tree(tree).await?;
        self.0.sinks.add_checked(&tree, name, Box::new(sink), options).await
    }

    /// Waits until a sink or a [destination](Tree::deliver_to) has delivered the writes of `token`, which may be from
    /// another site. Cancel-safe.
    ///
    /// The wait also covers the other writes that this site has once the token has arrived. A write that has become a dead
    /// letter counts as delivered. A paused sink keeps the caller waiting.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, and `Conflict` on a standby or if the sink is removed or changed in the
    /// meantime. Otherwise fails like [`Tree::wait_for`]. After a timeout, the message has the state of the sink.
    pub async fn wait_for_sink(
        &self,
        tree: &str,
        name: &str,
        token: &Token,
        wait: Duration,
    ) -> Result<(), Error> {
        self.0.sinks.wait_for_sink(tree, name, token, wait).await
    }

    /// Stops a sink, deletes its position and dead letters, and releases the log that was retained for it.
    ///
    /// This also removes a sink that is registered from an earlier run but is not running. Returns the number of log
    /// bytes that were retained only for this sink.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub async fn remove_sink(&self, tree: &str, name: &str) -> Result<u64, Error> {
        self.0.sinks.remove_sink(tree, name).await
    }

    /// Pauses a sink once its in-flight changes are delivered. It stays paused until it is resumed, even across
    /// restarts, and the log is retained for it.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub async fn pause_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sinks.pause_sink(tree, name).await
    }

    /// Resumes a paused sink.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub async fn resume_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sinks.resume_sink(tree, name).await
    }

    /// Restarts a sink immediately, even if it is halted or waiting for its destination. A paused sink stays paused.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub fn restart_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sinks.restart_sink(tree, name)
    }

    /// Moves a sink to another position, regardless of its stored position and of the destination that it belonged to.
    ///
    /// With `Start::Beginning`, the sink delivers the tree's whole contents and then follows the log. If the
    /// destination can list its keys, those that the tree does not have are deleted there. With any other start, the
    /// destination's contents are left as they are.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, and `Conflict` on a standby, for a sink of change events, or if the
    /// log does not contain the cursor.
    pub async fn reset_sink(&self, tree: &str, name: &str, to: Start) -> Result<(), Error> {
        self.0.sinks.reset_sink(tree, name, to).await
    }

    /// Accepts that a sink's destination has changed or is incomplete. The sink resumes from its position and takes the
    /// destination as it is. A sink of stream items may then miss or repeat some of those that are pending.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, and `Conflict` on a standby.
    pub async fn accept_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sinks.accept_sink(tree, name).await
    }

    /// Returns the records that a sink's destination rejected, in log order. They have the original values, even if
    /// the sink masks fields.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub async fn dead_letters(&self, tree: &str, name: &str) -> Result<Vec<DeadLetter>, Error> {
        self.0.sinks.dead_letters(tree, name).await
    }

    /// Discards one of a sink's dead letters. The record is never delivered.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, and `Unavailable` if the change cannot be stored.
    pub async fn drop_dead_letter(&self, tree: &str, name: &str, letter: &DeadLetter) -> Result<(), Error> {
        self.0.sinks.drop_dead_letter(tree, name, letter).await
    }

    /// Returns the name of the only tree that has a sink called `name`.
    ///
    /// # Errors
    /// Returns `NotFound` if no tree has one, and `Conflict` if several do.
    #[doc(hidden)]
    pub fn tree_of_sink(&self, name: &str) -> Result<String, Error> {
        self.0.sinks.tree_of_sink(name)
    }

    /// Delivers the current state of `keys` to a sink again, including deletes, and returns the number of keys sent.
    ///
    /// The keys are sent as snapshot rows between two batches, so an older value never follows a newer one. A key with
    /// a pending change in the log is left to that change. When resending several keys, deleted keys whose tombstones
    /// were removed are not sent.
    ///
    /// The future completes when the destination has made the keys durable. Dropping it stops the resend after the keys
    /// that were already sent.
    ///
    /// # Errors
    /// - `NotFound` if there is no such sink.
    /// - `Conflict` if the sink is not delivering, or its destination rejects one of the keys.
    /// - `Unavailable` if the destination accepts no key for 30 seconds.
    ///
    /// Some keys may have been sent before the error.
    pub async fn resend_sink(&self, tree: &str, name: &str, keys: KeyRange) -> Result<u64, Error> {
        self.0.sinks.resend_sink(tree, name, keys).await
    }

    /// Turns the record at which a sink is halted into a dead letter, and resumes the sink after it.
    ///
    /// `dot` identifies the record, as shown in the sink's status.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, `Conflict` if it is not halted at that record, and `TooLarge` if
    /// its dead letters are full.
    pub async fn skip_sink_record(&self, tree: &str, name: &str, dot: &str) -> Result<(), Error> {
        self.0.sinks.skip_sink_record(tree, name, dot).await
    }

    /// Delivers the current state of a dead letter's key, then discards the dead letter. Returns the number of keys
    /// sent.
    ///
    /// For a range delete, all keys in the range are delivered.
    ///
    /// # Errors
    /// Fails like [`resend_sink`](Self::resend_sink), and with `Conflict` for a range delete whose tombstones were
    /// removed. The dead letter is kept on failure.
    pub async fn replay_dead_letter(
        &self,
        tree: &str,
        name: &str,
        letter: &DeadLetter,
    ) -> Result<u64, Error> {
        self.0.sinks.replay_dead_letter(tree, name, letter).await
    }

    /// Makes this site the owner of a sink. The former owner becomes a standby, whether it is running or returns later.
    ///
    /// The decision is durable, and the sink carries it out by itself. This method waits up to 10 s for the sink to
    /// start delivering, and otherwise reports what it is waiting for. On the owner it changes nothing.
    ///
    /// # Errors
    /// Returns `NotFound` if this site has no such sink. Returns `Conflict` if the sink has no `owner` or is paused, if
    /// the owner holds other keys than this site, or if another site takes the sink over at the same time.
    pub async fn take_over_sink(&self, tree: &str, name: &str) -> Result<SinkTakeover, Error> {
        self.0.sinks.take_over_sink(tree, name).await
    }

    /// Returns the sinks of all open trees whose current owner is `site`, sorted by tree and name. It includes sinks that
    /// this site does not have.
    pub fn sinks_owned_by(&self, site: &str) -> Vec<OwnedSink> {
        self.0.sinks.sinks_owned_by(site)
    }

    #[cfg(feature = "server")]
    pub(crate) fn sink_statuses(&self) -> Vec<crate::status::SinkStatus> {
        self.0.sinks.status()
    }
}
