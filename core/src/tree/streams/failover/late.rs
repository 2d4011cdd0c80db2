//! [`LateRecords`]: the records of a stream that arrived as dead letters.
//!
//! A sealed site is not waited for, so its writes are soon older than tombstones that were removed. Such writes are not
//! applied, because they could restore deleted keys. For a stream that can be ruled out: as long as an epoch exists, no
//! other site removes the items that only the former home had. Its records can then be applied as if they were on time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

use bytes::Bytes;

use crate::dead_letters::Letter;
use crate::error::Error;
use crate::id::Version;
use crate::record::Kind;
use crate::tree::store::HeldRow;
use crate::tree::streams::chain::{Chain, Epoch};
use crate::tree::streams::handle::Stream;
use crate::tree::streams::keys::{self, Part};
use crate::tree::streams::position::StreamEpoch;
use crate::tree::streams::records::{StreamState, read};

/// The number of rows, and their size in bytes, that are read under one lock.
const PAGE: (usize, usize) = (1_000, 1024 * 1024);

/// A view of a stream's keys as they would be with its dead letters applied.
#[derive(Default)]
pub(super) struct LateRecords {
    /// The newest value of each key that a dead letter sets.
    rows: BTreeMap<Bytes, HeldRow>,
    /// The ranges that dead letters delete.
    deleted: Vec<(Range<Bytes>, Version)>,
}

impl LateRecords {
    pub(super) fn of(stream: &Stream) -> Self {
        let mut late = Self::default();
        for letter in stream.dead_letters() {
            for record in letter.parsed() {
                let (key, version) =
                    (Bytes::copy_from_slice(record.key), Version { hlc: record.hlc, origin: letter.origin });
                if let Some(end) = record.end_key {
                    late.deleted.push((key..Bytes::copy_from_slice(end), version));
                } else if record.kind == Kind::Set
                    && late.rows.get(&key).is_none_or(|row| row.version < version)
                {
                    let (value, deadline_ms) =
                        (Bytes::copy_from_slice(record.value).into(), record.deadline_ms);
                    late.rows.insert(key.clone(), HeldRow { key, value, version, deadline_ms });
                }
            }
        }
        // A delete that came later may have been applied.
        let state = stream.tree.0.applied.read();
        late.rows.retain(|key, row| !state.has_since(key, row.version));
        late
    }

    fn is_deleted(&self, row: &HeldRow) -> bool {
        self.deleted.iter().any(|(keys, version)| *version > row.version && keys.contains(&row.key))
    }

    /// Returns the value and version of a key.
    pub(super) fn get(&self, stream: &Stream, key: Bytes) -> Option<HeldRow> {
        let row =
            self.rows.get(&key).cloned().or_else(|| Some(stream.tree.key_reader().held(&key)?.with_key(key)));
        row.filter(|row| !self.is_deleted(row))
    }

    /// Returns the rows with a prefix that sort after the key `after`, in no particular order.
    pub(super) fn rows(
        &self,
        stream: &Stream,
        prefix: &[u8],
        after: Option<Bytes>,
    ) -> impl Iterator<Item = HeldRow> {
        let start =
            after.clone().map_or_else(|| Bound::Included(Bytes::copy_from_slice(prefix)), Bound::Excluded);
        let late = self.rows.range((start, Bound::Unbounded)).map(|(_, row)| row.clone());
        let late = late.take_while(move |row| row.key.starts_with(prefix));
        let applied =
            stream.rows(prefix.to_vec(), after).filter(move |row| !self.rows.contains_key(&row.key));
        applied.chain(late).filter(move |row| !self.is_deleted(row))
    }

    /// Returns the epochs that make up the stream.
    pub(super) fn chain(&self, stream: &Stream) -> Result<Chain, Error> {
        let (path, applied) = (stream.path(), stream.chain()?);
        if self.rows.is_empty() && self.deleted.is_empty() {
            return Ok(Chain::clone(&applied));
        }
        let mut ids: BTreeSet<StreamEpoch> = applied.known.iter().copied().collect();
        ids.extend(self.rows.keys().filter_map(|key| Some(keys::parse(key)?.1)));
        let mut epochs = Vec::new();
        for id in ids {
            let get = |part| self.get(stream, keys::of_part(path, id, part).into());
            let Some(record) = get(Part::Record) else { continue };
            let state =
                get(Part::State).map(|state| read::<StreamState>(path, &state.value.read()?)).transpose()?;
            epochs.push(Epoch::new(id, read(path, &record.value.read()?)?, &state.unwrap_or_default()));
        }
        Ok(Chain::of(&epochs))
    }
}

/// Returns the path of the stream that all records of a dead letter belong to, if there is one.
pub(in crate::tree::streams) fn stream_of_letter(letter: &Letter) -> Option<&str> {
    let mut paths = letter.parsed().map(|record| keys::parse(record.key).map(|(path, ..)| path));
    let first = paths.next()??;
    paths.all(|path| path == Some(first)).then_some(first)
}

impl Stream {
    fn dead_letters(&self) -> Vec<Letter> {
        let mut letters = self.tree.dead_letters();
        letters.retain(|letter| stream_of_letter(letter) == Some(self.path()));
        letters
    }

    /// Returns the rows with a prefix that sort after the key `after`. They are read a page at a time.
    pub(super) fn rows(&self, prefix: Vec<u8>, mut after: Option<Bytes>) -> impl Iterator<Item = HeldRow> {
        let mut has_more = true;
        let next_page = move || {
            let page = has_more.then(|| self.tree.held_page(&prefix, after.as_deref(), PAGE))?;
            (has_more, after) = (page.more, page.rows.last().map(|row| row.key.clone()));
            Some(page.rows)
        };
        std::iter::from_fn(next_page).flatten()
    }

    /// Applies the stream's dead letters. Values in epochs that were deleted are dropped instead, because their
    /// tombstones may be gone.
    pub(super) async fn settle_dead_letters(&self) -> Result<(), Error> {
        let letters = self.dead_letters();
        let mut begun = BTreeSet::new();
        for record in letters.iter().flat_map(Letter::parsed) {
            let parts = keys::parse(record.key).filter(|(.., rest)| *rest == [Part::Record as u8]);
            begun.extend(parts.map(|(_, epoch, _)| epoch));
        }
        let is_wanted = |letter: &Letter| {
            let sets = letter.parsed().filter(|record| record.kind == Kind::Set);
            sets.filter_map(|record| keys::parse(record.key)).all(|(path, epoch, _)| {
                begun.contains(&epoch) || self.tree.get(keys::of_part(path, epoch, Part::Record)).is_some()
            })
        };
        let (wanted, unwanted): (Vec<Letter>, Vec<Letter>) = letters.into_iter().partition(is_wanted);
        self.tree.letters().settle_stream_letters(wanted, unwanted).await
    }
}
