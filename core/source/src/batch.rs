//! [`SourceBatch`]: changes that are stored atomically with a position.

use bytes::Bytes;
use tidewire_core::limits::{Limits, MAX_BATCH_OPERATIONS, MAX_KEY_BYTES};
use tidewire_core::record::Mutation;
use tidewire_core::tree::{SourceKeys, Tree};

use crate::error::SourceError;

/// An upper bound on the bytes that the log adds to the key and value of a change.
const RECORD_OVERHEAD: usize = 64;
/// The longest position. Every batch writes its position, so it should be far shorter.
const MAX_POSITION_BYTES: usize = 64 * 1024;

/// One change of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceChange {
    pub(crate) key: Bytes,
    /// `None` deletes the key.
    pub(crate) value: Option<Bytes>,
    pub(crate) is_tracked: bool,
}

/// Changes that become visible together on every site, with the position after them.
///
/// The changes share one version. If a key occurs more than once, only its last change is stored, so start a new batch
/// at a repeated key if readers must see every value. Small batches are cheap, because they share syncs.
///
/// # Examples
/// ```
/// # use tidewire_source::SourceBatch;
/// let mut batch = SourceBatch::new();
/// batch.put("orders/17", "paid").delete("carts/17").set_position(42_u64.to_be_bytes().to_vec());
/// assert_eq!(batch.len(), 2);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceBatch {
    pub(crate) changes: Vec<SourceChange>,
    pub(crate) position: Option<Bytes>,
    pub(crate) is_partial: bool,
    bytes: usize,
}

impl SourceBatch {
    /// Creates an empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a key.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> &mut Self {
        self.push(SourceChange { key: key.into(), value: Some(value.into()), is_tracked: false })
    }

    /// Sets a key, and records that this source wrote it, for [`StoredValue::is_own`](crate::StoredValue::is_own). The
    /// record is a second, hidden key, so use this only for values that you may have to read back.
    pub fn put_tracked(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> &mut Self {
        self.push(SourceChange { key: key.into(), value: Some(value.into()), is_tracked: true })
    }

    /// Deletes a key.
    pub fn delete(&mut self, key: impl Into<Bytes>) -> &mut Self {
        self.push(SourceChange { key: key.into(), value: None, is_tracked: false })
    }

    fn push(&mut self, change: SourceChange) -> &mut Self {
        self.bytes += change_bytes(change.key.len(), change.value.as_ref().map_or(0, Bytes::len));
        self.changes.push(change);
        self
    }

    /// Sets the position from which the source resumes once this batch is stored. The runtime does not interpret it.
    ///
    /// A batch without a position keeps the previous one, so its changes are repeated after a crash. A batch may also
    /// consist of a position alone. That is still a write to the log, so do not send one for every keepalive.
    pub fn set_position(&mut self, position: impl Into<Bytes>) -> &mut Self {
        self.position = Some(position.into());
        self
    }

    /// Marks the batch as a part of a larger transaction, which a later batch without this mark completes. The status
    /// of the source shows that the tree contains an incomplete transaction.
    pub fn mark_partial(&mut self) -> &mut Self {
        self.is_partial = true;
        self
    }

    /// Returns the last change of `key` in this batch: `Some(None)` for a delete, and `None` if there is no change.
    /// Takes time in proportion to the length of the batch.
    pub fn get(&self, key: &[u8]) -> Option<Option<&Bytes>> {
        self.changes.iter().rev().find(|change| change.key == key).map(|change| change.value.as_ref())
    }

    /// Returns the number of changes.
    pub fn len(&self) -> usize {
        self.changes.len()
    }

    /// Returns whether the batch has no changes. It may still have a position.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns the size that counts against [`BatchLimits::batch_bytes`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Allows for the hidden key that a tracked change or a delete may need, which repeats the key.
fn change_bytes(key_bytes: usize, value_bytes: usize) -> usize {
    2 * (key_bytes + RECORD_OVERHEAD) + value_bytes
}

/// The limits of a [`SourceBatch`]. A batch that exceeds one of them halts the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BatchLimits {
    /// The maximum number of changes.
    pub operations: usize,
    /// The maximum of [`SourceBatch::bytes`] for a batch with more than one change.
    pub batch_bytes: usize,
    /// The maximum length of a key. A key must not be empty.
    pub key_bytes: usize,
    /// The maximum length of a key and its value together.
    pub record_bytes: usize,
    /// The maximum length of a position.
    pub position_bytes: usize,
}

impl BatchLimits {
    pub(crate) fn of(limits: &Limits) -> Self {
        let position_bytes = MAX_POSITION_BYTES.min(limits.max_record_bytes / 2);
        Self {
            operations: MAX_BATCH_OPERATIONS,
            batch_bytes: limits.pending_bytes.max(limits.max_record_bytes) - position_bytes,
            key_bytes: MAX_KEY_BYTES,
            record_bytes: limits.max_record_bytes.saturating_sub(Mutation::set("", "").record_bytes()),
            position_bytes,
        }
    }

    /// Checks that the tree accepts a put or delete of `key`. Use this to skip a single change instead of halting.
    ///
    /// # Errors
    /// Returns an error of the kind `Halt` if the key is empty, too long or reserved, or if the value is too large.
    pub fn check(&self, key: &[u8], value: Option<&[u8]>) -> Result<(), SourceError> {
        Tree::check_key(key)?;
        if SourceKeys::is_reserved(key) {
            return Err(SourceError::halt(format!(
                "the key \"{}\" is reserved for internal use",
                key.escape_ascii()
            )));
        }
        let bytes = key.len() + value.map_or(0, <[u8]>::len);
        if bytes > self.record_bytes {
            return Err(SourceError::halt(format!(
                "the key \"{}\" and its value have {bytes} bytes, but the limit is {}; raise limits.max_record_bytes",
                key.escape_ascii(),
                self.record_bytes
            )));
        }
        Ok(())
    }

    pub(crate) fn check_batch(&self, batch: &SourceBatch) -> Result<(), SourceError> {
        let sizes = [
            ("changes", batch.len(), self.operations),
            ("bytes", if batch.len() > 1 { batch.bytes() } else { 0 }, self.batch_bytes),
            ("bytes in its position", batch.position.as_ref().map_or(0, Bytes::len), self.position_bytes),
        ];
        if let Some((unit, size, limit)) = sizes.into_iter().find(|(_, size, limit)| size > limit) {
            return Err(SourceError::halt(format!("a batch has {size} {unit}, but the limit is {limit}")));
        }
        batch.changes.iter().try_for_each(|change| self.check(&change.key, change.value.as_deref()))
    }

    /// Returns whether one more change with a key and a value of these lengths fits into `batch`. An empty batch always
    /// has room.
    pub fn has_room(&self, batch: &SourceBatch, key_bytes: usize, value_bytes: usize) -> bool {
        batch.is_empty()
            || batch.len() < self.operations
                && batch.bytes() + change_bytes(key_bytes, value_bytes) <= self.batch_bytes
    }
}
