//! [`StreamCatalog`]: finds the stored streams of a tree, and their epochs. It only reads, and opens no stream.

use super::board::Streams;
use super::chain::{Chain, Epoch};
use super::keys::{self, Part};
use super::position::StreamEpoch;
use super::records::{EpochRecord, StreamState, read};
use crate::error::Error;
use crate::tree::handle::Tree;
use crate::tree::read::keys::KeyReader;
use crate::tree::store::{HeldRow, State};

/// A view of the streams in the state of a tree.
#[derive(Clone, Copy)]
pub(in crate::tree) struct StreamCatalog<'t> {
    pub(super) keys: KeyReader<'t>,
    pub(super) streams: &'t Streams,
}

impl<'t> StreamCatalog<'t> {
    pub(in crate::tree) fn of(tree: &'t Tree) -> Self {
        Self { keys: tree.key_reader(), streams: &tree.0.streams }
    }

    /// Returns the first path with `prefix` that sorts after `after` and has, or had, a stream.
    pub(in crate::tree) fn next_path(self, prefix: &str, after: Option<&str>) -> Option<String> {
        // Skip all keys of the stream `after`.
        let after = after.map(|after| [&keys::of_prefix(after)[..], &[1]].concat());
        let key = self.keys.first_key(&keys::of_prefix(prefix), after.as_deref())?;
        keys::parse(&key).map(|(path, ..)| path.to_owned())
    }

    /// Returns the paths with `prefix` that sort after `after` and have, or had, a stream. Each path is looked up only
    /// when it is needed, so the caller may wait between two of them and still finds the streams created meanwhile.
    pub(in crate::tree) fn paths(self, prefix: &str, after: Option<&str>) -> impl Iterator<Item = String> {
        let mut after = after.map(str::to_owned);
        std::iter::from_fn(move || {
            let path = self.next_path(prefix, after.as_deref())?;
            after = Some(path.clone());
            Some(path)
        })
    }

    /// Returns the path under which the stream is stored that a client of a server means by `written`.
    ///
    /// For clients, slashes at the start and end of a path have no meaning, so `/mail/eu/` is `mail/eu`. The library
    /// takes paths literally, and so did earlier servers. A stream that is stored with such slashes therefore keeps its
    /// path.
    pub(super) fn stored_path(self, written: &str) -> &str {
        let bare = written.trim_matches('/');
        let is_literal = bare == written || self.keys.first_key(&keys::of_path(written), None).is_some();
        if is_literal { written } else { bare }
    }

    /// Reads the current epochs of a path. `gap` is a number at which a reader found no item, and
    /// `has_all_keys` tells whether this site has the data of the whole tree.
    pub(super) fn chain_of(self, path: &str, gap: u64, has_all_keys: bool) -> Result<Chain, Error> {
        let mut epochs = Vec::new();
        self.keys.applied.settle();
        let state = self.keys.applied.read();
        for (id, row) in epoch_rows(&state, path) {
            if keys::parse(&row.key).is_some_and(|(.., rest)| rest == [Part::Record as u8]) {
                let record: EpochRecord = read(path, &row.value.read()?)?;
                let found = state.get(&keys::of_part(path, id, Part::State), || 0);
                let now = found.map(|found| read::<StreamState>(path, &found.value)).transpose()?;
                epochs.push(Epoch::new(id, record, &now.unwrap_or_default()));
            }
        }
        let mut chain = Chain::of(&epochs);
        if chain.key_source().is_none() {
            chain.skip_removed(path, &epochs, &state, has_all_keys, gap);
        }
        chain.is_kept = chain.stretches.is_empty()
            && chain.gone.iter().any(|epoch| {
                let forks = keys::of_part(path, *epoch, Part::Fork);
                self.streams.fork_search.finds(&state, &forks, 1)
            });
        Ok(chain)
    }
}

/// Returns the stored prefixes that a client means by `written`, by the rule of [`StreamCatalog::stored_path`].
pub(super) fn stored_prefixes(written: &str) -> impl Iterator<Item = &str> {
    let bare = written.trim_start_matches('/');
    // The empty prefix already includes the literal one.
    let literal = (bare != written && !bare.is_empty()).then_some(written);
    literal.into_iter().chain([bare])
}

/// Returns each epoch that has keys at `path`, with its first row. That is the epoch's record, if it has one.
pub(super) fn epoch_rows(state: &State, path: &str) -> impl Iterator<Item = (StreamEpoch, HeldRow)> {
    let (prefix, mut after) = (keys::of_path(path), None::<Vec<u8>>);
    std::iter::from_fn(move || {
        let row = state.scan(&prefix, after.as_deref(), (1, usize::MAX), 0).0.pop()?;
        let (_, epoch, _) = keys::parse(&row.key)?;
        after = Some([&prefix[..], &epoch.to_bytes(), &[u8::MAX]].concat());
        Some((epoch, row))
    })
}
