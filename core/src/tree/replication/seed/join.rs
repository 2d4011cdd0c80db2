//! [`Join`]: iterates over a staged seed and the local state together, in key order.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::rules::{KeyStatus, MergeChoice, MergeRules};
use crate::id::Lsn;
use crate::record::Interest;
use crate::tree::snapshot::{SnapshotFault, SnapshotFile};
use crate::tree::store::{EntryImage, HeldValue, value_digest};
use crate::tree::write::applied_state::AppliedState;

/// Bytes of entries that are copied out of the state under one lock.
const PIECE_BYTES: usize = 64 * 1024;
/// The memory overhead of a key.
const KEY_BYTES: usize = 32;

/// A key with its local entry and its row in the seed.
#[derive(Debug)]
pub(super) struct JoinedKey {
    pub(super) key: Bytes,
    pub(super) here: Option<EntryImage>,
    pub(super) row: Option<EntryImage>,
}

impl JoinedKey {
    /// Returns whether both sides have the same version and the same value. Reads no file.
    pub(super) fn is_same_write(&self) -> bool {
        let mut both = self.here.iter().zip(&self.row);
        both.any(|(here, row)| here.version == row.version) && self.is_same_value()
    }

    /// Returns whether both sides have the same value, whatever its versions are. Reads no file.
    pub(super) fn is_same_value(&self) -> bool {
        let (Some(here), Some(row)) = (&self.here, &self.row) else { return false };
        match (&here.value, row.resident()) {
            (Some(HeldValue::OnDisk(stored)), Some(value)) => {
                stored.digest() == value_digest(&self.key, here.version, here.deadline_ms, value)
            }
            _ => here.value == row.value,
        }
    }

    /// Decides a plain key whose local entry is now `here`. The row also replaces a damaged copy of itself.
    pub(super) fn choose(&self, rules: &MergeRules, here: Option<KeyStatus>) -> MergeChoice {
        let (row, stored) =
            (self.row.as_ref().map(stand), self.here.as_ref().and_then(|here| here.value.as_ref()));
        let is_damaged = matches!(stored, Some(HeldValue::OnDisk(stored)) if stored.is_damaged());
        match rules.resolve(&self.key, here, row) {
            MergeChoice::Here if is_damaged && here == row && self.is_same_write() => MergeChoice::Row,
            choice => choice,
        }
    }
}

/// An iterator in key order. It may or may not see concurrent local changes.
pub(super) struct Join {
    file: Arc<SnapshotFile>,
    /// The local interest. A sender that runs an older release also sends keys outside it.
    interest: Interest,
    chunk: usize,
    rows: VecDeque<EntryImage>,
    here: VecDeque<EntryImage>,
    /// The last key that was copied; None before the first.
    after: Option<Bytes>,
    at_end: bool,
}

impl Join {
    pub(super) fn new(file: &Arc<SnapshotFile>, interest: &Interest) -> Self {
        let (rows, here) = (VecDeque::new(), VecDeque::new());
        Self {
            file: file.clone(),
            interest: interest.clone(),
            chunk: 0,
            rows,
            here,
            after: None,
            at_end: false,
        }
    }

    /// Returns about `most` bytes of the next keys from either side, and their actual size. The list is empty at the
    /// end. Blocks.
    pub(super) fn some(
        &mut self,
        applied: &AppliedState,
        most: usize,
    ) -> Result<(Vec<JoinedKey>, u64), SnapshotFault> {
        let (mut pairs, mut bytes) = (Vec::new(), 0);
        while bytes < most
            && let Some(pair) = self.next(applied)?
        {
            let sides = [&pair.here, &pair.row].into_iter().flatten();
            let resident =
                |image: &EntryImage| image.value.as_ref().and_then(HeldValue::resident).map_or(0, Bytes::len);
            bytes += sides.map(|image| image.key.len() + resident(image)).sum::<usize>();
            bytes += KEY_BYTES;
            pairs.push(pair);
        }
        Ok((pairs, bytes as u64))
    }

    /// The next key of either side. Blocks.
    pub(super) fn next(&mut self, applied: &AppliedState) -> Result<Option<JoinedKey>, SnapshotFault> {
        self.fill_rows()?;
        self.fill_here(applied);
        let (row, here) = (self.rows.front(), self.here.front());
        let key = match (row, here) {
            (None, None) => return Ok(None),
            (Some(row), None) => row.key.clone(),
            (None, Some(here)) => here.key.clone(),
            (Some(row), Some(here)) => row.key.clone().min(here.key.clone()),
        };
        let of_key = |images: &mut VecDeque<EntryImage>| {
            let is_next = images.front().is_some_and(|image| image.key == key);
            if is_next { images.pop_front() } else { None }
        };
        let (row, here) = (of_key(&mut self.rows), of_key(&mut self.here));
        Ok(Some(JoinedKey { key, here, row }))
    }

    fn fill_rows(&mut self) -> Result<(), SnapshotFault> {
        while self.rows.is_empty() && self.chunk < self.file.chunks() {
            let (rows, interest) = (&mut self.rows, &self.interest);
            self.file.read(self.chunk..self.chunk + 1, |chunk| {
                for entry in chunk.entries() {
                    let entry = entry?;
                    if !interest.contains(entry.key) {
                        continue;
                    }
                    rows.push_back(EntryImage {
                        key: Bytes::copy_from_slice(entry.key),
                        value: entry.value.map(|value| Bytes::copy_from_slice(value).into()),
                        version: entry.version,
                        // The row has no position in this log.
                        lsn: Lsn::ZERO,
                        deadline_ms: entry.deadline_ms,
                    });
                }
                Ok(())
            })?;
            self.chunk += 1;
        }
        Ok(())
    }

    fn fill_here(&mut self, applied: &AppliedState) {
        if !self.here.is_empty() || self.at_end {
            return;
        }
        applied.settle();
        self.here = applied.read().export(self.after.as_deref(), PIECE_BYTES).into();
        match self.here.back() {
            Some(last) => self.after = Some(last.key.clone()),
            None => self.at_end = true,
        }
    }
}

/// Returns the version and liveness of an entry.
pub(super) fn stand(image: &EntryImage) -> KeyStatus {
    KeyStatus { version: image.version, live: image.value.is_some(), expires: image.deadline_ms.is_some() }
}
