//! [`RecordView`]: one record, read in place.

use bytes::Bytes;

use super::block::Block;
use super::cross_tree::TreeTags;
use super::error::FormatError;
use super::fields::Fields;
use super::merged;
use super::mutation::{Kind, Mutation};
use crate::id::{Hlc, Offset, PartitionId};
use crate::limits::MAX_KEY_BYTES;

/// The size of a record's fixed header in bytes. The deadline, the keys and the value follow it.
pub const RECORD_HEADER_BYTES: usize = 20;

const HAS_TTL: u8 = 1;
const HAS_END_KEY: u8 = 2;
const HAS_BATCH: u8 = 4;
const EXTENDED: u8 = 8;
const KNOWN_FLAGS: u8 = HAS_TTL | HAS_END_KEY | HAS_BATCH | EXTENDED;

/// A record that borrows its keys and value from a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordView<'a> {
    /// The effect of the record.
    pub kind: Kind,
    /// The partition of the key.
    pub partition: PartitionId,
    /// The time at which the record was committed at its origin.
    pub hlc: Hlc,
    /// Whether the record is part of an atomic batch, which consists of the adjacent records with the same HLC.
    pub in_batch: bool,
    /// The time at which the value expires, in milliseconds since the Unix epoch.
    pub deadline_ms: Option<u64>,
    /// The key.
    pub key: &'a [u8],
    /// The exclusive end of a range.
    pub end_key: Option<&'a [u8]>,
    /// In a batch across trees, the list of its trees, encoded as protobuf. See [`trees`](Self::trees).
    pub extended: Option<&'a [u8]>,
    /// The value.
    pub value: &'a [u8],
    /// The offset of a record in a filtered block. In other blocks, the offset follows from the record's position.
    pub offset: Option<Offset>,
}

impl<'a> RecordView<'a> {
    /// Creates a record that sets a key, or deletes it if `value` is `None`. It has no partition and no HLC yet.
    #[doc(hidden)]
    #[inline]
    pub fn unplaced(key: &'a [u8], value: Option<&'a [u8]>, deadline_ms: Option<u64>) -> Self {
        Self {
            kind: if value.is_some() { Kind::Set } else { Kind::Delete },
            partition: PartitionId::ZERO,
            hlc: Hlc::ZERO,
            in_batch: false,
            deadline_ms,
            key,
            end_key: None,
            extended: None,
            value: value.unwrap_or_default(),
            offset: None,
        }
    }

    /// Parses the record at the start of `bytes`, and returns it with its encoded length.
    ///
    /// # Errors
    /// Fails if `bytes` does not start with a complete record of a known kind.
    #[inline]
    pub fn parse(bytes: &'a [u8]) -> Result<(Self, usize), FormatError> {
        let mut fields = Fields::new("a record", bytes);
        let head: [u8; RECORD_HEADER_BYTES] = *fields.array()?;
        let kind = Kind::from_byte(head[0])?;
        let flags = head[1];
        if flags & !KNOWN_FLAGS != 0 {
            return Err(FormatError::Field("a record has an unknown flag"));
        }
        let word = |at: usize| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let key_length = usize::try_from(word(4)).map_err(|_| FormatError::Field("a key is too long"))?;
        let value_length = usize::try_from(word(8)).map_err(|_| FormatError::Field("a value is too long"))?;
        let hlc = u64::from(word(12)) | (u64::from(word(16)) << 32);
        let deadline_ms = if flags & HAS_TTL == 0 { None } else { Some(fields.u64()?) };
        let key = fields.bytes(key_length)?;
        let end_key = if flags & HAS_END_KEY == 0 { None } else { Some(fields.string()?) };
        let extended = if flags & EXTENDED == 0 { None } else { Some(fields.string()?) };
        let value = fields.bytes(value_length)?;
        let view = Self {
            kind,
            partition: PartitionId::new(u16::from_le_bytes([head[2], head[3]])),
            hlc: Hlc::new(hlc),
            in_batch: flags & HAS_BATCH != 0,
            deadline_ms,
            key,
            end_key,
            extended,
            value,
            offset: None,
        };
        Ok((view, bytes.len() - fields.rest().len()))
    }
}

impl RecordView<'_> {
    /// Returns the size that limits apply to: the total bytes of the keys and the value.
    ///
    /// The list of trees does not count, so a write that is within the limit stays within it in a batch across trees.
    pub fn payload_bytes(&self) -> usize {
        let parts = [Some(self.key), self.end_key, Some(self.value)];
        parts.into_iter().flatten().map(<[u8]>::len).sum()
    }

    /// Returns the size of the encoded record in bytes.
    #[doc(hidden)]
    #[inline]
    pub fn record_bytes(&self) -> usize {
        let deadline = if self.deadline_ms.is_some() { 8 } else { 0 };
        let end_key = self.end_key.map_or(0, |end_key| 4 + end_key.len());
        let extended = self.extended.map_or(0, |extended| 4 + extended.len());
        RECORD_HEADER_BYTES + deadline + self.key.len() + end_key + extended + self.value.len()
    }

    /// Copies the record into a mutation. Its list of trees is left out.
    pub fn to_mutation(self) -> Mutation {
        Mutation {
            kind: self.kind,
            key: Bytes::copy_from_slice(self.key),
            end_key: self.end_key.map(Bytes::copy_from_slice),
            value: Bytes::copy_from_slice(self.value),
            deadline_ms: self.deadline_ms,
        }
    }

    /// Returns whether the record has this key, belongs to its merged value, or deletes a range that contains it.
    pub fn affects(&self, key: &[u8]) -> bool {
        match self.end_key {
            Some(end) => self.key <= key && key < end,
            None => self.key == key || merged::visible_key(self.key)[..] == *key,
        }
    }

    /// Validates the record as part of `block`, in a tree with `partitions` partitions.
    ///
    /// The fields must fit the record's kind, and the record must be in the partition of its key. The mark of a
    /// filtered block has no key.
    ///
    /// # Errors
    /// Returns an error that names the invalid field.
    pub fn check_in(&self, block: &Block, partitions: u16) -> Result<(), FormatError> {
        if self.kind == Kind::Mark && block.is_filtered() {
            let bare = self.payload_bytes() == 0 && self.deadline_ms.is_none() && self.end_key.is_none();
            let alone = block.count() == 1 && self.partition.get() < partitions;
            return if bare && alone && !self.is_part() {
                Ok(())
            } else {
                Err(FormatError::Field("the mark of a filtered block must be empty and its only record"))
            };
        }
        self.check()?;
        let has_foreign_value =
            || merged::contributions(self.value).live().any(|live| live.site != block.origin());
        if merged::is_merged_key(self.key) && has_foreign_value() {
            return Err(FormatError::Field("a record sets a contribution of another site"));
        }
        if self.partition == PartitionId::of(self.key, partitions) {
            return Ok(());
        }
        Err(FormatError::Field("a record is not in the partition of its key"))
    }

    /// Checks that the fields fit the record's kind. Use this for records that come from another site.
    ///
    /// # Errors
    /// Returns an error that names the invalid field.
    pub fn check(&self) -> Result<(), FormatError> {
        if self.key.is_empty() || self.key.len() > MAX_KEY_BYTES {
            return Err(FormatError::Field("a record's key is empty or over the limit"));
        }
        match (self.kind, self.end_key) {
            (Kind::DeleteRange, Some(end)) if end.len() > MAX_KEY_BYTES => {
                return Err(FormatError::Field("the end of a range exceeds the maximum key length"));
            }
            (Kind::DeleteRange, Some(end)) if self.key < end => {}
            (Kind::DeleteRange, _) => {
                return Err(FormatError::Field("the end of a range is missing or not after its start"));
            }
            (_, Some(_)) => {
                return Err(FormatError::Field("a record has an end key but is not a range delete"));
            }
            (_, None) => {}
        }
        let deletes = matches!(self.kind, Kind::Delete | Kind::DeleteRange);
        if deletes && (self.deadline_ms.is_some() || !self.value.is_empty()) {
            return Err(FormatError::Field("a delete has a value or a deadline"));
        }
        if let Some(extended) = self.extended {
            TreeTags::parse(extended)?;
            if !self.in_batch {
                return Err(FormatError::Field("a record has a list of trees but is not in a batch"));
            }
        }
        if merged::is_merged_key(self.key) {
            if self.kind != Kind::Set || self.deadline_ms.is_some() {
                return Err(FormatError::Field("a record of a merged value is not a set, or has a deadline"));
            }
            merged::check(self.key, self.value, self.hlc)?;
        }
        Ok(())
    }
}

/// Appends a record. A record with a list of trees is always in a batch, even if it is the only one in its tree.
pub(super) fn encode(into: &mut Vec<u8>, record: &RecordView<'_>) {
    let RecordView { partition, hlc, in_batch, .. } = *record;
    let flag = |present: bool, flag: u8| if present { flag } else { 0 };
    let flags = flag(record.deadline_ms.is_some(), HAS_TTL)
        | flag(record.end_key.is_some(), HAS_END_KEY)
        | flag(in_batch, HAS_BATCH)
        | flag(record.is_part(), HAS_BATCH | EXTENDED);
    let key_length = u32::try_from(record.key.len()).expect("a key over its limit is refused at the door");
    let value_length =
        u32::try_from(record.value.len()).expect("a value over its limit is refused at the door");
    let mut head = [0_u8; RECORD_HEADER_BYTES];
    head[0] = record.kind as u8;
    head[1] = flags;
    head[2..4].copy_from_slice(&partition.get().to_le_bytes());
    head[4..8].copy_from_slice(&key_length.to_le_bytes());
    head[8..12].copy_from_slice(&value_length.to_le_bytes());
    head[12..20].copy_from_slice(&hlc.get().to_le_bytes());
    into.extend_from_slice(&head);
    if let Some(deadline) = record.deadline_ms {
        into.extend_from_slice(&deadline.to_le_bytes());
    }
    into.extend_from_slice(record.key);
    if let Some(end_key) = record.end_key {
        encode_with_length(into, end_key);
    }
    if let Some(extended) = record.extended {
        encode_with_length(into, extended);
    }
    into.extend_from_slice(record.value);
}

fn encode_with_length(into: &mut Vec<u8>, field: &[u8]) {
    let length = u32::try_from(field.len()).expect("keys and lists of trees are bounded");
    into.extend_from_slice(&length.to_le_bytes());
    into.extend_from_slice(field);
}
