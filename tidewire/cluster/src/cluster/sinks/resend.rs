//! The commands that resend keys to a sink or skip a record.

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::feed::KeyRange;
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::sink::{DeadLetter, SinkHandle};
use tidewire_core::tree::{LogView, Tree};

use super::Sinks;
#[cfg(feature = "server")]
use crate::admin::sinks::ResentKeys;

impl Sinks {
    pub(in crate::cluster) async fn resend_sink(
        &self,
        tree: &str,
        name: &str,
        keys: KeyRange,
    ) -> Result<u64, Error> {
        let handle = self.sink_handle(tree, name)?;
        let (mut sent, mut left) = (0, Some(keys));
        while let Some(keys) = left {
            let resent = handle.resend(keys).await.map_err(|error| of_sink(name, &error))?;
            sent += resent.keys;
            left = resent.rest;
        }
        Ok(sent)
    }

    #[inline(never)]
    pub(in crate::cluster) fn skip_sink_record<'a>(
        &'a self,
        tree: &'a str,
        name: &'a str,
        dot: &'a str,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let handle = self.sink_handle(tree, name)?;
            let of = self.trees.find(tree);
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

    #[inline(never)]
    pub(in crate::cluster) fn replay_dead_letter<'a>(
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
            let of = self.trees.find(tree);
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
        self.handle(&TreeName::new(tree)?, &SinkName::new(name)?)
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
