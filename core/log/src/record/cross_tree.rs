//! [`CrossTree`]: the list of trees that a batch across trees writes to.
//!
//! What such a batch does in one tree is a *part*. Every record of a part carries the list in its extended field, as the
//! protobuf message `CrossTree { repeated fixed64 trees = 1; }`. Only the canonical encoding is valid, so two lists are
//! equal exactly if their bytes are.

use std::fmt;
use std::sync::Arc;

use super::block::Block;
use super::error::FormatError;
use super::view::RecordView;
use crate::id::{Hlc, TreeTag};
use crate::limits::MAX_BATCH_TREES;

/// The prefix of the hidden keys under which sagas store their plans.
pub const SAGA_KEYS: [u8; 9] = [0xff, 0x8f, 0xf0, 0x6a, 0x43, 0xaa, 0x9d, 0xfc, b'g'];

/// The protobuf key of the packed field 1.
const TREES_FIELD: u8 = 0x0a;
const TAG_BYTES: usize = 8;
const MALFORMED: FormatError = FormatError::Field("a record's extended field is not a list of trees");
const BAD_COUNT: FormatError = FormatError::Field("a batch across trees has too few or too many trees");

/// Returns whether `key` belongs to the plan of a saga.
#[inline]
pub fn is_saga_key(key: &[u8]) -> bool {
    key.starts_with(&SAGA_KEYS)
}

/// The trees that a batch across trees writes to, including the tree of the record. Cheap to clone.
///
/// # Examples
/// ```
/// # use tidewire_core_log::id::TreeName;
/// # use tidewire_core_log::record::CrossTree;
/// let (orders, stock) = (TreeName::new("orders")?, TreeName::new("stock")?);
/// let batch = CrossTree::new([orders.tag(), stock.tag()]).expect("two trees");
/// assert!(batch.trees().any(|tree| tree == stock.tag()));
/// # Ok::<(), tidewire_core_log::error::Error>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct CrossTree(Arc<[u8]>);

impl fmt::Debug for CrossTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.trees()).finish()
    }
}

impl CrossTree {
    /// Creates the list. The order of `trees` and repeated entries do not matter.
    ///
    /// # Errors
    /// Fails unless there are between 2 and [`MAX_BATCH_TREES`] different trees.
    pub fn new(trees: impl IntoIterator<Item = TreeTag>) -> Result<Self, FormatError> {
        let mut trees: Vec<TreeTag> = trees.into_iter().collect();
        trees.sort_unstable();
        trees.dedup();
        let length = u8::try_from(trees.len() * TAG_BYTES).map_err(|_| BAD_COUNT)?;
        let mut encoded = vec![TREES_FIELD, length];
        if length >= 0x80 {
            // The second byte of the varint.
            encoded.push(1);
        }
        encoded.extend(trees.iter().flat_map(|tree| tree.get().to_le_bytes()));
        Self::parse(&encoded)
    }

    /// Decodes the extended field of a record.
    ///
    /// # Errors
    /// Fails unless `encoded` is a list that [`new`](Self::new) could have created.
    pub fn parse(encoded: &[u8]) -> Result<Self, FormatError> {
        TreeTags::parse(encoded).map(|_| Self(encoded.into()))
    }

    /// Returns the protobuf message.
    pub fn encoded(&self) -> &[u8] {
        &self.0
    }

    /// Returns the tags of the trees in ascending order.
    pub fn trees(&self) -> TreeTags<'_> {
        // The field's key and length take fewer bytes than one tag.
        TreeTags(&self.0[self.0.len() % TAG_BYTES..])
    }

    /// Returns the number of bytes that the list adds to each record.
    pub fn record_overhead(&self) -> usize {
        4 + self.0.len()
    }

    /// Returns `record` as a record of this batch.
    pub fn mark<'a>(&'a self, record: RecordView<'a>) -> RecordView<'a> {
        RecordView { extended: Some(self.encoded()), in_batch: true, ..record }
    }
}

/// Iterates over the trees of a batch across trees in ascending order of their tags, read in place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TreeTags<'a>(&'a [u8]);

impl<'a> TreeTags<'a> {
    pub(super) fn parse(encoded: &'a [u8]) -> Result<Self, FormatError> {
        let (length, tags) = match encoded {
            [TREES_FIELD, length @ 0..=0x7f, tags @ ..]
            | [TREES_FIELD, length @ 0x80..=0xff, 1, tags @ ..] => (usize::from(*length), tags),
            _ => return Err(MALFORMED),
        };
        let count = length / TAG_BYTES;
        if length != tags.len() || count * TAG_BYTES != length {
            return Err(MALFORMED);
        }
        if !(2..=MAX_BATCH_TREES).contains(&count) {
            return Err(BAD_COUNT);
        }
        if !Self(tags).is_sorted_by(|earlier, later| earlier < later) {
            return Err(FormatError::Field("the trees of a batch are not in ascending order"));
        }
        Ok(Self(tags))
    }
}

impl Iterator for TreeTags<'_> {
    type Item = TreeTag;

    fn next(&mut self) -> Option<TreeTag> {
        let (tag, rest) = self.0.split_first_chunk::<TAG_BYTES>()?;
        self.0 = rest;
        Some(TreeTag::new(u64::from_le_bytes(*tag)))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let left = self.0.len() / TAG_BYTES;
        (left, Some(left))
    }
}

impl ExactSizeIterator for TreeTags<'_> {}

impl<'a> RecordView<'a> {
    /// Returns whether the record belongs to a batch across trees.
    #[inline]
    pub fn is_part(&self) -> bool {
        self.extended.is_some()
    }

    /// Returns the trees of the record's batch, or `None` unless it belongs to a batch across trees.
    #[inline]
    pub fn trees(&self) -> Option<TreeTags<'a>> {
        TreeTags::parse(self.extended?).ok()
    }

    /// Like [`trees`](Self::trees), but returns a copy of the list.
    #[inline]
    pub fn cross_tree(&self) -> Option<CrossTree> {
        CrossTree::parse(self.extended?).ok()
    }
}

impl Block {
    /// Returns whether a record of the block belongs to a batch across trees.
    pub fn has_parts(&self) -> bool {
        self.records().flatten().any(|record| record.is_part())
    }

    /// Returns the HLC and the trees of each batch across trees that has records in the block, in order.
    pub fn parts(&self) -> impl Iterator<Item = (Hlc, TreeTags<'_>)> {
        let mut last = None;
        self.records().flatten().filter_map(move |record| {
            let is_first = record.is_part() && last.replace(record.hlc) != Some(record.hlc);
            if is_first { Some((record.hlc, record.trees()?)) } else { None }
        })
    }
}
