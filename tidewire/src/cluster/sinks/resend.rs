//! The [`Cluster`] methods that resend keys to a sink or skip a record.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::feed::KeyRange;
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::sink::{DeadLetter, SinkHandle};
use tidewire_core::tree::{LogView, Tree};

use crate::cluster::handle::Cluster;

impl Cluster {
    /// Sends a sink's destination the present state of some keys once more, deletes included, and answers how many. They
    /// come as rows of the state between two batches, so an old value never comes after a newer one; a key that the sink is
    /// yet to get from the log is left to that. Of several keys, those are not sent that were deleted and forgotten since.
    /// Ready when the destination has made them durable. Dropping the future ends it after what is sent.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink; `Conflict` when it does not deliver at present, or its destination refuses one
    /// of the keys; `Unavailable` when the destination takes none for 30 s. Some of the keys may have been sent then.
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

    /// Makes the record at which a sink is halted a dead letter, and lets the sink go on behind it. `dot` names the record,
    /// as the status of the sink does.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink; `Conflict` when it is not halted at that record; `TooLarge` when there is no room
    /// among its dead letters.
    pub async fn skip_sink_record(&self, tree: &str, name: &str, dot: &str) -> Result<(), Error> {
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
        tracing::warn!(
            tree,
            sink = name,
            dot,
            "a record is skipped by order; it is a dead letter of this sink"
        );
        Ok(())
    }

    /// Delivers what the key of a dead letter holds now, and gives the record up; of a range delete, what the keys of that
    /// range hold. Answers how many keys were sent.
    ///
    /// # Errors
    /// As [`resend_sink`](Self::resend_sink), and `Conflict` for a range delete whose keys the tree has forgotten; then the
    /// dead letter stays.
    pub async fn replay_dead_letter(
        &self,
        tree: &str,
        name: &str,
        letter: &DeadLetter,
    ) -> Result<u64, Error> {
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
        // Also if that came about meanwhile.
        if forgets(letter) {
            let said = "the tree has forgotten which keys this range delete removed: delete the range anew, which the sink \
                        gets as a change, then drop this dead letter";
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        self.drop_dead_letter(tree, name, letter).await?;
        Ok(sent)
    }

    fn sink_handle(&self, tree: &str, name: &str) -> Result<SinkHandle, Error> {
        self.0.sinks.handle(&TreeName::new(tree)?, &SinkName::new(name)?)
    }

    /// The tree that an order names, or else that of the only sink of this name.
    #[cfg(feature = "server")]
    pub(in crate::cluster) fn tree_or_that_of_sink(
        &self,
        tree: Option<String>,
        name: &str,
    ) -> Result<String, Error> {
        tree.map_or_else(|| self.tree_of_sink(name), Ok)
    }

    /// Sends as many keys as go at once, and says where to go on.
    #[cfg(feature = "server")]
    pub(in crate::cluster) async fn resend_as_json(
        &self,
        tree: &str,
        name: &str,
        keys: KeyRange,
    ) -> Result<serde_json::Value, Error> {
        let resent = self.sink_handle(tree, name)?.resend(keys).await;
        let resent = resent.map_err(|error| of_sink(name, &error))?;
        let next = resent.rest.as_ref().and_then(KeyRange::behind);
        let (next, next_base64) = next.map_or((None, None), tidewire_connectors::json::text_or_base64);
        let mut said = serde_json::json!({"sink": name, "tree": tree, "keys": resent.keys, "next": next});
        if let Some(next) = next_base64 {
            said["next_base64"] = next.into();
        }
        Ok(said)
    }
}

fn of_sink(name: &str, error: &Error) -> Error {
    Error::new(error.kind(), format!("sink {name}: {error}"))
}

/// The identity of a record, as people name it.
pub(in crate::cluster) fn dot_text(tree: Option<&Tree>, letter: &DeadLetter) -> String {
    let tag = letter.dot.origin;
    let origin = tree.map_or_else(|| tag.to_string(), |tree| tree.origin_name(tag));
    format!("{origin}/{}/{}", letter.dot.partition, letter.dot.offset)
}
