//! The methods of [`Stream`] that differ for a key stream: creating, reading and trimming it, and refusing appends.

use std::sync::Arc;

use super::bounds::{KeyBounds, KeyIndex, Lookup, key_numbers};
use super::source::KeySource;
use crate::error::{Error, ErrorKind};
use crate::tree::streams::CreationChecks;
use crate::tree::streams::append::{Append, Appended, Creates};
use crate::tree::streams::chain::{Chain, Stretch};
use crate::tree::streams::handle::{Stream, StreamOptions};
use crate::tree::streams::position::StreamPosition;
use crate::tree::streams::reader::HeldItem;
use crate::tree::streams::records::StreamState;

impl Stream {
    /// Creates a key stream. `options` include `source`.
    pub(in crate::tree::streams) async fn create_over_keys(
        &self,
        mut source: KeySource,
        options: StreamOptions,
        append: &Append,
    ) -> Result<Appended, Error> {
        source.check()?;
        if !append.items.is_empty() || append.closes || append.producer.is_some() {
            let message = "a stream of keys cannot be created with items or closed; put the keys instead";
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        // A new site may not have the lowest keys yet.
        CreationChecks::of(&self.tree).wait_before_creating().await?;
        if source.first_key.is_none() && self.local_info()?.is_none() {
            for page in key_numbers(&self.tree, &source.prefix) {
                source.first_key = page.into_iter().chain(source.first_key).min();
                tokio::task::yield_now().await;
            }
        }
        source.first_key.get_or_insert(1);
        // The stream is stored as closed, so that version 0.2 refuses appends too.
        let closed = Append { closes: true, ..Append::default() };
        let created =
            self.run(closed, Creates::Only(StreamOptions { keys: Some(source), ..options })).await?;
        if !matches!(created, Appended::Done(_)) {
            return Ok(created);
        }
        // The first pass over the keys can take long, so it must not block the runtime.
        let stream = self.clone();
        let info = self.tree.0.tasks.blocking(move || stream.local_info()).await??;
        self.keep_up_with_keys().await?;
        Ok(info.map_or(created, |info| Appended::Done(info.last)))
    }

    /// Checks that the stream is not a key stream, whose items can only be added by putting keys.
    ///
    /// # Errors
    /// Returns `Conflict` for a key stream.
    #[doc(hidden)]
    pub fn check_appendable(&self) -> Result<(), Error> {
        let chain = self.chain()?;
        if chain.is_collected {
            return Err(self.is_a_copy());
        }
        let (Some(source), Some(now)) = (chain.key_source(), chain.stretches.last()) else { return Ok(()) };
        if self.is_over(now)? {
            return Ok(());
        }
        let message = format!(
            "the stream {:?} consists of the keys under {:?}, so it cannot be appended to, closed or forked; to add an \
             item, put the key {:?}",
            self.path(),
            source.prefix,
            source.key_of(self.state(now)?.last + 1)
        );
        Err(Error::new(ErrorKind::Conflict, message))
    }

    /// Returns the index of the stream, if it is a key stream.
    pub(super) fn key_index(&self, chain: &Chain) -> Option<Arc<KeyIndex>> {
        let (source, beginning) = (chain.key_source()?, chain.beginning()?);
        Some(self.tree.0.streams.key_streams.index(&self.path, beginning.epoch, source))
    }

    /// Returns the index and the current extent of the stream, if it is a key stream.
    pub(super) fn key_bounds(&self, chain: &Chain) -> Result<Option<(Arc<KeyIndex>, KeyBounds)>, Error> {
        let Some((index, now)) = self.key_index(chain).zip(chain.stretches.last()) else { return Ok(None) };
        let bounds = index.bounds(&self.tree, &self.stored_state(now)?.keys.unwrap_or_default());
        Ok(Some((index, bounds)))
    }

    /// Replaces the numbers in the stored state of a key stream with those of its keys.
    pub(in crate::tree::streams) fn state_of_keys(&self, stored: StreamState) -> Result<StreamState, Error> {
        let Some((_, KeyBounds { first, last, .. })) = self.key_bounds(&*self.chain()?)? else {
            return Ok(stored);
        };
        Ok(StreamState { first, last, closed: false, ..stored })
    }

    /// Returns the number of the missing item that hides later keys, if this is a key stream and has one.
    pub(in crate::tree::streams) fn key_gap(&self, chain: &Chain) -> Result<Option<u64>, Error> {
        Ok(self.key_bounds(chain)?.and_then(|(_, bounds)| bounds.gap))
    }

    /// Returns an item of a key stream, or `None` if the reader has to wait for it.
    ///
    /// # Errors
    /// Returns `fell_off` if the item was trimmed, or its key was deleted or has expired.
    pub(in crate::tree::streams) fn key_item(
        &self,
        chain: &Chain,
        number: u64,
    ) -> Result<Option<HeldItem>, Error> {
        // Get the bounds first. Otherwise a key that arrives in between would count as removed.
        let Some((index, bounds)) = self.key_bounds(chain)? else { return Ok(None) };
        if number > bounds.last {
            return Ok(None);
        }
        let position = StreamPosition { epoch: index.epoch, number };
        let cause = match index.lookup(&self.tree, number) {
            _ if number < bounds.floor => format!("item {number} was trimmed"),
            Lookup::Present(found) => {
                return Ok(Some(HeldItem::of_key(position, found)));
            }
            Lookup::Absent if !bounds.has_arrived => return Ok(None),
            _ => format!("the key {:?} was deleted or has expired", index.source.key_of(number)),
        };
        let next = index.skip_removed(&self.tree, number.max(bounds.first), bounds.last, bounds.has_arrived);
        Err(Error::fell_off(format!(
            "the position no longer exists in stream {:?}: {cause}; item {next} follows the offset {}",
            self.path(),
            StreamPosition { number: next - 1, ..position }
        )))
    }

    /// Returns the position of the last of the removed items that directly follow the item `done`, if there are any.
    pub(in crate::tree) fn last_removed_after(&self, done: u64) -> Result<Option<StreamPosition>, Error> {
        let Some((index, bounds)) = self.key_bounds(&*self.chain()?)? else {
            return Ok(self.local_info()?.map(|info| info.start).filter(|start| start.number > done));
        };
        let from = done.saturating_add(1).max(bounds.first);
        let number = index.skip_removed(&self.tree, from, bounds.last, bounds.has_arrived) - 1;
        Ok((number > done).then_some(StreamPosition { epoch: index.epoch, number }))
    }

    /// Makes a key stream start at the item `before`. That may be after a gap, but not after the highest key.
    pub(in crate::tree::streams) async fn trim_keys(&self, now: &Stretch, before: u64) -> Result<(), Error> {
        self.check_home(now)?;
        let Some((index, bounds)) = self.key_bounds(&*self.chain()?)? else { return Err(self.is_missing()) };
        if before > bounds.last + 1 {
            index.find_highest(&self.tree).await;
        }
        let before = before.min(index.known.lock().highest.max(bounds.last + 1));
        let raise = move |state: &mut StreamState| {
            let keys = state.keys.get_or_insert_default();
            keys.first = keys.first.max(before);
            true
        };
        self.change(None, raise).await.map(drop)
    }
}
