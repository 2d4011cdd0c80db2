//! [`RedisStream`]: the collection behind `XADD`, and the writes of a [`Transaction`] to it.
//!
//! Each entry is an element that is named by its ID. The element with the ID `0-0` is the *head*. It keeps an empty stream
//! alive, and remembers what the entries no longer show. Because it is an ordinary element, deadlines, seeds, repairs,
//! dumps and sinks need no special case for it. Only removals rewrite it, so adding an entry takes one record.

use std::ops::Range;

use super::collection::{Collection, ElementRef};
use super::error::OperationError;
use super::transaction::Transaction;
use crate::error::{Error, ErrorKind};
use crate::record::merged::{EntryId, HiddenKey, Part, SortName};
use crate::tree::formats::field_list::FieldList;

/// A bound for the size of the record that removes an entry, without the key of the stream.
const REMOVAL_BYTES: usize = 256;

/// What a Redis stream remembers of the entries that it no longer has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamHead {
    /// New entries must have a greater ID than this.
    pub last_id: EntryId,
    /// The greatest ID that was deleted, as opposed to trimmed.
    pub max_deleted_id: EntryId,
    /// The number of entries that were deleted or trimmed.
    pub removed: u64,
}

impl StreamHead {
    fn encode(self) -> Vec<u8> {
        let Self { last_id, max_deleted_id, removed } = self;
        format!(r#"{{"last_id":"{last_id}","max_deleted_id":"{max_deleted_id}","removed":"{removed}"}}"#)
            .into()
    }

    /// Decodes a head. Every `XADD` does this, so the exact form that [`encode`](Self::encode) writes needs no JSON parser.
    fn decode(json: &[u8]) -> Option<Self> {
        let exact = || {
            let mut rest = json;
            // Skips `before`, and takes the text up to the next quote.
            let mut take = |before: &[u8]| {
                let start = rest.strip_prefix(before)?;
                let text;
                (text, rest) = start.split_at(start.iter().position(|byte| *byte == b'"')?);
                Some(text)
            };
            let head = Self {
                last_id: EntryId::parse(take(br#"{"last_id":""#)?)?,
                max_deleted_id: EntryId::parse(take(br#"","max_deleted_id":""#)?)?,
                removed: std::str::from_utf8(take(br#"","removed":""#)?).ok()?.parse().ok()?,
            };
            (rest == br#""}"#).then_some(head)
        };
        exact().or_else(|| Self::of(&FieldList::decode(json)?))
    }

    pub(in crate::tree) fn of(fields: &FieldList) -> Option<Self> {
        Some(Self {
            last_id: EntryId::parse(fields.get("last_id")?)?,
            max_deleted_id: EntryId::parse(fields.get("max_deleted_id")?)?,
            removed: std::str::from_utf8(fields.get("removed")?).ok()?.parse().ok()?,
        })
    }
}

/// The entries of a Redis stream, which are ranked by ID from 0.
#[derive(Clone, Copy, Debug)]
pub struct RedisStream<'t> {
    key: &'t [u8],
    elements: Collection<'t>,
    /// Missing if late entries from a former home have survived a delete.
    head: Option<ElementRef<'t>>,
}

fn id_of(element: ElementRef<'_>) -> EntryId {
    EntryId::from_name(element.name()).unwrap_or_default()
}

impl RedisStream<'_> {
    /// Returns whether a name and a value from a dump describe an entry or the head.
    pub(in crate::tree) fn is_valid_element(name: &[u8], value: &[u8]) -> bool {
        match EntryId::from_name(name).zip(FieldList::decode(value)) {
            Some((EntryId::ZERO, fields)) => StreamHead::of(&fields).is_some(),
            Some((_, fields)) => !fields.0.is_empty(),
            None => false,
        }
    }

    /// Returns whether the key exists. A stream may exist without entries.
    pub fn exists(&self) -> bool {
        !self.elements.is_empty()
    }

    /// Returns the rank of the first entry among the elements.
    fn offset(&self) -> usize {
        self.head.is_some().into()
    }

    /// Returns the number of entries.
    pub fn count(&self) -> usize {
        self.elements.len() - self.offset()
    }

    /// Returns the ID of the entry with this rank.
    pub fn id_at(&self, rank: usize) -> Option<EntryId> {
        self.elements.at(self.offset() + rank).map(id_of)
    }

    /// Returns the ID of the last entry.
    pub fn top_id(&self) -> Option<EntryId> {
        self.id_at(self.count().checked_sub(1)?)
    }

    /// Returns the entry with this rank, if there is one.
    ///
    /// # Errors
    /// Fails if the entry is damaged.
    pub fn entry_at(&self, rank: usize) -> Result<Option<(EntryId, FieldList)>, Error> {
        let Some(element) = self.elements.at(self.offset() + rank) else { return Ok(None) };
        Ok(Some((id_of(element), FieldList::decode(&element.value()).ok_or_else(damaged)?)))
    }

    /// Returns the number of entries whose ID is less than `id`.
    pub fn count_below(&self, id: EntryId) -> usize {
        let mut hidden_key = Vec::new();
        HiddenKey::encode(&mut hidden_key, self.key, Part::Stream, id.to_name().as_bytes());
        self.elements.count_before(id.millis, SortName::of(&hidden_key, &[])).saturating_sub(self.offset())
    }

    /// Returns the number of entries whose ID is at most `id`.
    pub fn count_up_to(&self, id: EntryId) -> usize {
        id.checked_add(1).map_or(self.count(), |next| self.count_below(next))
    }

    /// Returns the head, with a last ID that also covers the entries.
    ///
    /// # Errors
    /// Fails if the head is damaged.
    pub fn head(&self) -> Result<StreamHead, Error> {
        let decode = |head: ElementRef<'_>| StreamHead::decode(&head.value());
        let stored = self.head.map_or(Some(StreamHead::default()), decode).ok_or_else(damaged)?;
        Ok(StreamHead { last_id: stored.last_id.max(self.top_id().unwrap_or_default()), ..stored })
    }
}

/// Returns the same as [`FieldList::encode`], but copies the fields that need no escaping, as nearly all do.
fn encode_entry<'f>(fields: impl IntoIterator<Item = (&'f [u8], &'f [u8])>) -> Vec<u8> {
    let is_literal = |text: &[u8]| {
        text.iter().all(|byte| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\'))
            && !text.starts_with(b"base64:")
    };
    let mut json = Vec::with_capacity(128);
    json.push(b'{');
    for (name, value) in fields {
        if json.len() > 1 {
            json.push(b',');
        }
        if is_literal(name) && is_literal(value) {
            for piece in [b"\"", name, b"\":\"", value, b"\""] {
                json.extend_from_slice(piece);
            }
        } else {
            let object = FieldList::encode([(name, value)]);
            json.extend_from_slice(&object[1..object.len() - 1]);
        }
    }
    json.push(b'}');
    json
}

fn damaged() -> Error {
    Error::new(
        ErrorKind::Invalid,
        "an entry of the Redis stream is damaged; compare the sites with `tidewire verify`",
    )
}

/// These methods serve the Redis port. They return `WrongType` if the key holds another type, and the writes also fail
/// like [`add`](Self::add), or because the tree has several writers.
impl Transaction<'_> {
    /// Returns the Redis stream under a key.
    #[doc(hidden)]
    pub fn redis_stream<'t>(&'t self, key: &'t [u8]) -> Result<RedisStream<'t>, OperationError> {
        let elements = self.exact_collection(key, Part::Stream)?;
        Ok(RedisStream { key, elements, head: elements.at(0).filter(|first| id_of(*first) == EntryId::ZERO) })
    }

    /// Adds an entry, and creates the stream if necessary. The caller chooses an ID above the last one.
    #[doc(hidden)]
    pub fn add_entry<'f>(
        &mut self,
        key: &[u8],
        id: EntryId,
        fields: impl IntoIterator<Item = (&'f [u8], &'f [u8])>,
    ) -> Result<(), OperationError> {
        self.atomically(|this| {
            if this.redis_stream(key)?.head.is_none() {
                this.set_element(
                    key,
                    Part::Stream,
                    EntryId::ZERO.to_name().as_bytes(),
                    &StreamHead::default().encode(),
                )?;
            }
            this.set_element(key, Part::Stream, id.to_name().as_bytes(), &encode_entry(fields)).map(drop)
        })
    }

    /// Replaces the head of a stream that exists. This works while memory is full, so that the stream can be trimmed.
    #[doc(hidden)]
    pub fn set_stream_head(&mut self, key: &[u8], head: StreamHead) -> Result<(), OperationError> {
        self.check_may_write(Part::Stream)?;
        let (open, name) = (self.open(key)?, EntryId::ZERO.to_name());
        if !self.redis_stream(key)?.exists() {
            return Err(Error::new(ErrorKind::NotFound, "no such key").into());
        }
        self.atomically(|this| {
            let named = this.named_entry((key, open), Part::Stream, name.as_bytes())?;
            this.write_value(named, &head.encode())
        })
    }

    /// Removes the entry with this ID, and returns whether there was one.
    #[doc(hidden)]
    pub fn delete_entry(&mut self, key: &[u8], id: EntryId) -> Result<bool, OperationError> {
        let stream = self.redis_stream(key)?;
        Ok(self.remove_entries(key, stream.count_below(id)..stream.count_up_to(id), id)? > 0)
    }

    /// Removes up to `count` of the oldest entries, and returns their number.
    #[doc(hidden)]
    pub fn trim_entries(&mut self, key: &[u8], count: usize) -> Result<usize, OperationError> {
        self.remove_entries(key, 0..count.min(self.redis_stream(key)?.count()), EntryId::ZERO)
    }

    /// Returns how many entries of `key` can be removed before this transaction is half full.
    #[doc(hidden)]
    pub fn room_for_trimming(&self, key: &[u8]) -> usize {
        let bytes = (self.context.max_write_bytes / 2).saturating_sub(self.overlay.size().bytes);
        bytes / (HiddenKey::encoded_len(key, &[]) + REMOVAL_BYTES)
    }

    fn remove_entries(
        &mut self,
        key: &[u8],
        ranks: Range<usize>,
        deleted_id: EntryId,
    ) -> Result<usize, OperationError> {
        if ranks.is_empty() {
            return Ok(0);
        }
        let mut head = self.redis_stream(key)?.head()?;
        head.max_deleted_id = head.max_deleted_id.max(deleted_id);
        head.removed = head.removed.saturating_add(ranks.len() as u64);
        self.atomically(|this| {
            this.set_stream_head(key, head)?;
            // The head is now the first element, even if it was missing.
            this.remove_elements(key, Part::Stream, ranks.start + 1..ranks.end + 1)
        })
    }

    /// Refuses a write to a stream if other sites write too. They would give the same ID to different entries.
    pub(in crate::tree) fn check_may_write(&self, part: Part) -> Result<(), Error> {
        if part != Part::Stream || self.is_single_writer() {
            return Ok(());
        }
        let message = format!(
            "Redis streams need one site that assigns their IDs, but several sites write to tree {}; set `home` for that \
             tree, because `local_conditions` does not cover streams",
            self.context.identity.tree
        );
        Err(Error::new(ErrorKind::Conflict, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_encoded_like_any_field_list() {
        let texts = (0..=u8::MAX).map(|byte| [&b"long enough "[..], &[byte]].concat());
        for text in texts.chain([Vec::new(), b"base64:AA==".to_vec()]) {
            let fields: [(&[u8], &[u8]); 3] = [(&text, b"1"), (b"a", b"b"), (b"c", &text)];
            for count in 0..=fields.len() {
                let fields = || fields[..count].iter().copied();
                assert_eq!(encode_entry(fields()), FieldList::encode(fields()), "{text:?}");
            }
        }
    }

    #[test]
    fn a_head_is_decoded_in_any_spelling() {
        let head = StreamHead {
            last_id: EntryId::MAX,
            max_deleted_id: EntryId { millis: 1, sequence: 2 },
            removed: 3,
        };
        let json = String::from_utf8(head.encode()).expect("text");
        assert_eq!(StreamHead::decode(json.as_bytes()), Some(head));
        assert_eq!(StreamHead::decode(json.replace(',', ", ").as_bytes()), Some(head));
        assert_eq!(StreamHead::decode(format!("{json}x").as_bytes()), None);
        assert_eq!(StreamHead::decode(&json.as_bytes()[..json.len() - 1]), None);
    }
}
