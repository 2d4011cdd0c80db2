//! Copies the collections of a tree to another tree, as a sequence of [`ElementRecord`]s.

use bytes::Bytes;
use futures::future::BoxFuture;

use crate::contract::{MergedChange, ValueType, item_name};
use crate::error::{Error, ErrorKind};
use crate::record::merged::{HiddenKey, MERGED_KEYS, Part, is_merged_key, is_name_digest};
use crate::tree::formats::field_list::FieldList;
use crate::tree::formats::read_position::ReadPosition;
use crate::tree::handle::Tree;
use crate::tree::merged::{Pipeline, RedisStream, Transaction};
use crate::tree::store::{Entry, State};

/// The maximum number of entries that are examined under one lock.
const PAGE_ENTRIES: usize = if cfg!(test) { 5 } else { 1_000 };
/// A page ends once its records have this many bytes.
const PAGE_BYTES: usize = 1024 * 1024;

/// The state of one element of a collection, or of the collection's deadline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElementRecord {
    /// The type of the collection.
    pub value_type: ValueType,
    /// Whether the map is a Redis stream.
    pub is_redis_stream: bool,
    /// The key of the collection.
    pub key: Bytes,
    /// The element, named as in a [`MergedChange`]. If it is `None`, the record only sets the deadline.
    pub element: Option<Bytes>,
    /// The value as in a change, or `None` to remove the element.
    pub value: Option<Bytes>,
    /// When the collection expires, in milliseconds since 1970.
    pub deadline_ms: Option<u64>,
}

impl ElementRecord {
    fn bytes(&self) -> usize {
        self.key.len() + [&self.element, &self.value].into_iter().flatten().map(Bytes::len).sum::<usize>()
    }

    /// Returns the record of an entry if it holds an element that readers see at `now`.
    fn of(state: &State, entry: Entry<'_>, now: u64) -> Option<Self> {
        let hidden = HiddenKey::parse(entry.key())?;
        let info = state.parts(&hidden.key).info(now)?;
        let MergedChange { value_type, is_redis_stream, key, element, .. } = MergedChange::of_hidden(&hidden);
        if element.is_none() || hidden.part != info.part() {
            return None;
        }
        let value = Some(entry.element_text(hidden.part)?);
        Some(Self { value_type, is_redis_stream, key, element, value, deadline_ms: info.deadline_ms })
    }

    /// Gives the element the state that the record describes.
    fn apply(&self, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        let (key, value_type) = (&self.key[..], self.value_type);
        let part = if self.is_redis_stream { Part::Stream } else { value_type.part() };
        let present = transaction.info(key).map(|info| info.part());
        let Some(element) = self.element.as_deref() else {
            // A deadline that has passed removes the collection, however large it is.
            transaction.allow_removal_in_steps();
            if present.is_some_and(|present| present != Part::Own) {
                transaction.expire(key, self.deadline_ms)?;
            } else {
                // The source has no plain value under this key any more.
                transaction.delete(key)?;
            }
            return Ok(());
        };
        transaction.check_may_write(part)?;
        let item = (value_type == ValueType::List).then(|| {
            item_name(element)
                .ok_or_else(|| invalid("the element of a list must be an ID of 48 hexadecimal digits"))
        });
        let item = item.transpose()?;
        let name = item.as_ref().map_or(element, |item| &item[..]);
        let has_expired = self.deadline_ms.is_some_and(|deadline| deadline <= transaction.now_ms());
        let Some(value) = self.value.as_deref().filter(|_| !has_expired) else {
            if present == Some(part) {
                transaction.remove_element(key, part, name)?;
            }
            return Ok(());
        };
        let long = is_name_digest(name).then(|| parse_long_element(value)).transpose()?;
        let (name, value) = long.as_ref().map_or((name, value), |(name, value)| (&name[..], &value[..]));
        // The record is checked first, because a large value of another type is removed in several writes.
        let score = match value_type {
            _ if self.is_redis_stream && !RedisStream::is_valid_element(name, value) => {
                return Err(invalid("an entry of a Redis stream needs an ID and a value as a dump has them"));
            }
            ValueType::Set if !value.is_empty() => {
                return Err(invalid("the member of a set cannot have a value"));
            }
            ValueType::Plain | ValueType::Counter => return Err(invalid("only a collection has elements")),
            ValueType::SortedSet => Some(parse_score(value)?),
            ValueType::Set | ValueType::Map | ValueType::List => None,
        };
        if present.is_some_and(|present| present != part) {
            transaction.allow_removal_in_steps();
            transaction.delete(key)?;
        }
        match (value_type, score) {
            (_, Some(score)) => transaction.set_score(key, name, score)?,
            (ValueType::Map, _) => transaction.set_element(key, part, name, value)?,
            (ValueType::List, _) => transaction.set_item(key, name, value)?,
            _ => transaction.add(key, name)?,
        };
        transaction.expire(key, self.deadline_ms)?;
        Ok(())
    }
}

fn invalid(message: &str) -> Error {
    Error::new(ErrorKind::Invalid, message.to_owned())
}

fn parse_long_element(json: &[u8]) -> Result<(Vec<u8>, Vec<u8>), Error> {
    FieldList::decode_long_element(json).ok_or_else(|| {
        invalid("the element is a digest, so its value must hold the whole element and its value")
    })
}

fn parse_score(text: &[u8]) -> Result<f64, Error> {
    let score = std::str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok());
    score
        .filter(|score| !score.is_nan())
        .ok_or_else(|| invalid("the value of a member of a sorted set must be its score, a number"))
}

/// An export in progress. Each page is read at a different time.
pub struct CollectionExport {
    tree: Tree,
    /// The hidden key at which the next page starts, or `None` at the end.
    next: Option<Vec<u8>>,
}

impl CollectionExport {
    pub(super) fn new(tree: &Tree) -> Self {
        Self { tree: tree.clone(), next: Some(MERGED_KEYS.to_vec()) }
    }

    /// Returns the position of the first change that none of the pages so far can reflect.
    pub fn position(&self) -> ReadPosition {
        let state = self.tree.0.applied.read();
        self.tree.position_at(state.next_lsn())
    }

    /// Returns the next records, or no records at the end. Blocks.
    ///
    /// # Errors
    /// Fails if an element was written by a newer version of Tidewire.
    pub fn next_page(&mut self) -> Result<Vec<ElementRecord>, Error> {
        let mut page: Vec<ElementRecord> = Vec::new();
        while let Some(from) = self.next.take_if(|_| page.is_empty()) {
            self.tree.0.applied.settle();
            let (now, state) = (self.tree.0.clock.shown_millis(), self.tree.0.applied.read());
            let (mut examined, mut bytes) = (0, 0);
            state.walk(
                |key| key < &from[..],
                |entry| {
                    if !is_merged_key(entry.key()) {
                        return false;
                    }
                    if examined >= PAGE_ENTRIES || bytes >= PAGE_BYTES {
                        self.next = Some(entry.key().to_vec());
                        return false;
                    }
                    let record = ElementRecord::of(&state, entry, now);
                    examined += 1;
                    bytes += record.as_ref().map_or(0, ElementRecord::bytes);
                    page.extend(record);
                    true
                },
            );
            if let Some(record) = page.iter().find(|record| state.has_unknown_kind(&record.key)) {
                let key = record.key.escape_ascii();
                let message = format!("a newer version of Tidewire wrote a part of {key}; upgrade this site");
                return Err(Error::new(ErrorKind::Conflict, message));
            }
        }
        Ok(page)
    }
}

/// The records of an import, each of which is one transaction.
struct CollectionImport(Vec<ElementRecord>);

impl Pipeline for CollectionImport {
    fn steps(&self) -> usize {
        self.0.len()
    }

    fn bytes(&self) -> usize {
        self.0.iter().map(ElementRecord::bytes).sum()
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        self.0[step].apply(transaction)
    }
}

/// Applies records to `tree` in order, and returns the index and error of the first one that failed.
#[inline(never)]
pub(super) fn import_collections(
    tree: &Tree,
    records: Vec<ElementRecord>,
) -> BoxFuture<'_, Result<(), (usize, Error)>> {
    Box::pin(async move {
        let outcomes = tree.run(CollectionImport(records)).await.outcomes.into_iter();
        outcomes
            .enumerate()
            .try_for_each(|(index, outcome)| outcome.map(drop).map_err(|error| (index, error)))
    })
}
