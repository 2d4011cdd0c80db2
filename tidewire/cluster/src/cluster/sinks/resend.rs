//! The [`Cluster`] methods that resend keys to a sink or skip a record.

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::feed::KeyRange;
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::sink::{DeadLetter, SinkHandle};
use tidewire_core::tree::{LogView, Tree};

#[cfg(feature = "server")]
use crate::admin::sinks::ResentKeys;
use crate::cluster::handle::Cluster;

impl Cluster {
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
        let handle = self.sink_handle(tree, name)?;
        let (mut sent, mut left) = (0, Some(keys));
        while let Some(keys) = left {
            let resent = handle.resend(keys).await.map_err(|error| of_sink(name, &error))?;
            sent += resent.keys;
            left = resent.rest;
        }
        Ok(sent)
    }

    /// Turns the record at which a sink is halted into a dead letter, and resumes the sink after it.
    ///
    /// `dot` identifies the record, as shown in the sink's status.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, `Conflict` if it is not halted at that record, and `TooLarge` if
    /// its dead letters are full.
    pub async fn skip_sink_record(&self, tree: &str, name: &str, dot: &str) -> Result<(), Error> {
        self.skip_sink_record_boxed(tree, name, dot).await
    }

    #[inline(never)]
    fn skip_sink_record_boxed<'a>(
        &'a self,
        tree: &'a str,
        name: &'a str,
        dot: &'a str,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let handle = self.sink_handle(tree, name)?;
            let of = self.find_tree(tree);
            let refused = handle.refused();
            let Some(refused) = refused.filter(|letter| dot_text(of.as_ref(), letter) == dot) else {
                let status = handle.status();
                let (state, reason) = (status.state.name(), status.reason.unwrap_or_default());
                let said = format!("sink {name} is not halted at the record {dot}; it is {state}: {reason}");
                return Err(Error::new(ErrorKind::Conflict, said));
            };
            handle.skip(&refused).await?;
            tracing::info!(
                tree,
                sink = name,
                dot,
                "record skipped by command and stored as a dead letter of this sink"
            );
            Ok(())
        })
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
        self.replay_dead_letter_boxed(tree, name, letter).await
    }

    #[inline(never)]
    fn replay_dead_letter_boxed<'a>(
        &'a self,
        tree: &'a str,
        name: &'a str,
        letter: &'a DeadLetter,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            let keys = match &letter.end_key {
                Some(end) => KeyRange::between(letter.key.clone(), end.clone()),
                None => KeyRange::one(letter.key.clone()),
            };
            let of = self.find_tree(tree);
            let forgets = |letter: &DeadLetter| {
                let reaped = of.as_ref().map(|tree| tree.standing().progress.reaped);
                letter.end_key.is_some() && reaped.is_some_and(|reaped| letter.version.hlc <= reaped)
            };
            let sent = if forgets(letter) { 0 } else { self.resend_sink(tree, name, keys).await? };
            // The tombstones may also have been removed during the resend.
            if forgets(letter) {
                let said = "the tree no longer knows which keys this range delete removed; delete the range again, \
                        so that the sink receives it as a change, then drop this dead letter";
                return Err(Error::new(ErrorKind::Conflict, said));
            }
            self.drop_dead_letter(tree, name, letter).await?;
            Ok(sent)
        })
    }

    fn sink_handle(&self, tree: &str, name: &str) -> Result<SinkHandle, Error> {
        self.0.sinks.handle(&TreeName::new(tree)?, &SinkName::new(name)?)
    }

    /// Returns `tree`, or else the only tree that has a sink called `name`.
    #[cfg(feature = "server")]
    pub(crate) fn tree_or_that_of_sink(&self, tree: Option<String>, name: &str) -> Result<String, Error> {
        tree.map_or_else(|| self.tree_of_sink(name), Ok)
    }

    /// Resends one page of keys, and returns the key to continue after.
    #[cfg(feature = "server")]
    pub(crate) async fn resend_page(
        &self,
        tree: &str,
        name: &str,
        keys: KeyRange,
    ) -> Result<ResentKeys, Error> {
        let resent = self.sink_handle(tree, name)?.resend(keys).await;
        let resent = resent.map_err(|error| of_sink(name, &error))?;
        let next = resent.rest.as_ref().and_then(KeyRange::behind);
        let (next, next_base64) =
            next.map_or((None, None), tidewire_connectors::format::json::text_or_base64);
        let next = next.map(str::to_owned);
        Ok(ResentKeys { sink: name.to_owned(), tree: tree.to_owned(), keys: resent.keys, next, next_base64 })
    }
}

fn of_sink(name: &str, error: &Error) -> Error {
    Error::new(error.kind(), format!("sink {name}: {error}"))
}

/// Formats a record's id as `ORIGIN/PARTITION/OFFSET`.
pub(in crate::cluster) fn dot_text(tree: Option<&Tree>, letter: &DeadLetter) -> String {
    let tag = letter.dot.origin;
    let origin = tree.map_or_else(|| tag.to_string(), |tree| tree.origin_name(tag));
    format!("{origin}/{}/{}", letter.dot.partition, letter.dot.offset)
}
