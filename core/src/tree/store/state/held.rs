//! The results of reads whose values may still be in value files.
//!
//! A reader takes them under the lock of the state, and reads the files after releasing it. Files never change, so the
//! result still shows one moment.

use std::collections::VecDeque;

use bytes::Bytes;

use super::State;
use super::prefetch::FETCH_BYTES;
use crate::contract::{Change, ValueType, decode_rows};
use crate::error::Error;
use crate::feed::{Batch, Cursor, StateRow, StateRows};
use crate::id::Version;
use crate::record::Kind;
use crate::tree::store::{HeldValue, Row, StoredValue, Value, ValueHandle};

/// A [`Value`] that has not been read yet.
pub(crate) struct HeldEntry {
    pub(crate) value: HeldValue,
    pub(crate) version: Version,
    pub(crate) deadline_ms: Option<u64>,
}

impl HeldEntry {
    /// Reads the value, and blocks if it is on disk.
    pub(crate) fn read(self) -> Result<Value, Error> {
        Ok(Value { value: self.value.read()?, version: self.version, deadline_ms: self.deadline_ms })
    }

    pub(crate) fn with_key(self, key: Bytes) -> HeldRow {
        HeldRow { key, value: self.value, version: self.version, deadline_ms: self.deadline_ms }
    }
}

/// A [`Row`] that has not been read yet.
#[derive(Clone)]
pub(crate) struct HeldRow {
    pub(crate) key: Bytes,
    pub(crate) value: HeldValue,
    pub(crate) version: Version,
    pub(crate) deadline_ms: Option<u64>,
}

impl HeldRow {
    /// Reads the value, and blocks if it is on disk.
    pub(crate) fn read(self) -> Result<Row, Error> {
        let Self { key, value, version, deadline_ms } = self;
        Ok(Row { key, value: value.read()?, version, deadline_ms })
    }
}

/// A page of snapshot rows that has not been read yet.
#[derive(Default)]
pub(crate) struct HeldStateRows {
    rows: Vec<StateRow>,
    /// The values on disk, each with the index of its row. Such a row has an empty value until it is read.
    unread: Vec<(usize, ValueHandle)>,
    /// The key after which the next page starts, if there is one.
    pub(crate) after: Option<Bytes>,
}

impl HeldStateRows {
    /// Adds a row, and returns the size that it will have.
    pub(super) fn push(
        &mut self,
        key: Bytes,
        value: Option<HeldValue>,
        deadline_ms: Option<u64>,
        version: Version,
    ) -> u64 {
        let bytes = key.len() + value.as_ref().map_or(0, HeldValue::len);
        let value = value.map(|value| match value {
            HeldValue::Resident(value) => value,
            HeldValue::OnDisk(handle) => {
                self.unread.push((self.rows.len(), handle));
                Bytes::new()
            }
        });
        self.rows.push(StateRow { key, value, deadline_ms, version });
        bytes as u64
    }

    /// Reads the values, and blocks if some are on disk.
    pub(crate) fn read(mut self) -> Result<StateRows, Error> {
        for (index, handle) in self.unread {
            self.rows[index].value = Some(handle.read()?);
        }
        Ok(StateRows { rows: self.rows, after: self.after })
    }
}

/// A queue of changes. A change can be taken only together with its value.
#[derive(Default)]
#[must_use]
pub(crate) struct HeldChanges {
    changes: VecDeque<Change>,
    /// The unread value of the change with the same index. The changes beyond its end are complete.
    unread: VecDeque<Option<ValueHandle>>,
}

impl From<Vec<Change>> for HeldChanges {
    fn from(complete: Vec<Change>) -> Self {
        Self { changes: complete.into(), unread: VecDeque::new() }
    }
}

impl HeldChanges {
    pub(crate) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    pub(crate) fn append(&mut self, mut later: Self) {
        if !later.unread.is_empty() {
            self.unread.resize(self.changes.len(), None);
            self.unread.append(&mut later.unread);
        }
        self.changes.append(&mut later.changes);
    }

    /// Returns the next change if it is a range delete.
    pub(crate) fn next_range(&self) -> Option<&Change> {
        self.changes.front().filter(|next| next.end_key.is_some())
    }

    /// Returns whether [`pop`](Self::pop) would read a file.
    pub(crate) fn is_next_on_disk(&self) -> bool {
        matches!(self.unread.front(), Some(Some(_)))
    }

    /// Removes the next change, and blocks if its value is on disk.
    pub(crate) fn pop(&mut self) -> Option<Result<Change, Error>> {
        let change = self.changes.pop_front()?;
        Some(match self.unread.pop_front().flatten() {
            Some(handle) => handle.read().map(|value| Change { value, ..change }),
            None => Ok(change),
        })
    }

    /// Reads the next few values without blocking. Fails only if the first of them is unreadable. Cancel-safe.
    pub(crate) async fn fetch_some(&mut self) -> Result<(), Error> {
        let (mut handles, mut bytes) = (Vec::new(), 0);
        for handle in self.unread.iter().flatten() {
            handles.push(handle.clone());
            bytes += handle.len();
            if bytes >= FETCH_BYTES {
                break;
            }
        }
        let Some(first) = handles.first().cloned() else { return Ok(()) };
        let values = match ValueHandle::fetch_all(handles).await {
            Ok(values) => values,
            Err(_) => vec![first.fetch().await?],
        };
        let waiting = self.changes.iter_mut().zip(&mut self.unread).filter(|(_, unread)| unread.is_some());
        for ((change, unread), value) in waiting.zip(values) {
            (change.value, *unread) = (value, None);
        }
        Ok(())
    }

    /// Reads all values without blocking.
    pub(crate) async fn fetch_all(mut self) -> Result<Vec<Change>, Error> {
        while self.unread.iter().any(Option::is_some) {
            self.fetch_some().await?;
        }
        Ok(self.changes.into())
    }

    /// Reads all values, and blocks if some are on disk.
    pub(crate) fn read(mut self) -> Result<Vec<Change>, Error> {
        for (change, unread) in self.changes.iter_mut().zip(self.unread) {
            if let Some(handle) = unread {
                change.value = handle.read()?;
            }
        }
        Ok(self.changes.into())
    }
}

/// Returns whether a change was given the plain value that its key has now, for example because its deadline changed.
fn shows_plain_value(change: &Change) -> bool {
    change
        .merged
        .as_ref()
        .is_some_and(|merged| merged.value_type == ValueType::Plain && merged.element.is_none())
}

impl State {
    /// Replaces the records of merged values among `changes` with changes to their joined keys.
    pub(crate) fn present(&self, mut changes: Vec<Change>, now: u64) -> HeldChanges {
        self.present_resident(&mut changes, now);
        self.hold_changes(changes, shows_plain_value)
    }

    /// Turns rows that were taken under the same lock into changes at `place`. `arrange` may add deletes and reorder.
    pub(crate) fn present_rows(
        &self,
        found: HeldStateRows,
        place: Cursor,
        now: u64,
        arrange: impl FnOnce(&mut Vec<Change>),
    ) -> HeldChanges {
        let mut changes = Vec::with_capacity(found.rows.len());
        decode_rows(&Batch::of_rows(found.rows, place), &mut changes);
        self.present_resident(&mut changes, now);
        arrange(&mut changes);
        self.hold_changes(changes, |row| row.merged.is_none() || shows_plain_value(row))
    }

    fn hold_changes(&self, changes: Vec<Change>, is_from_state: fn(&Change) -> bool) -> HeldChanges {
        if !self.has_value_files() {
            return changes.into();
        }
        let handle = |change: &Change| {
            let key = (change.kind == Kind::Set && is_from_state(change)).then_some(&change.key)?;
            match self.find(key)?.value()? {
                StoredValue::OnDisk(value) => Some(value.handle()),
                StoredValue::Resident(_) => None,
            }
        };
        HeldChanges { unread: changes.iter().map(handle).collect(), changes: changes.into() }
    }
}
