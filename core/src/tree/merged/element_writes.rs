//! The writes of a [`Transaction`] to the elements of collections.

use std::ops::Range;

use super::edit::Removes;
use super::error::OperationError;
use super::overlay::OpenKey;
use super::transaction::Transaction;
use crate::error::{Error, ErrorKind};
use crate::limits::MAX_ELEMENT_BYTES;
use crate::record::merged::{Contribution, ContributionKind, HiddenKey, ItemName, Part};
use crate::tree::store::ValueType;

/// An end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListEnd {
    /// The end with rank 0.
    Front,
    /// The end with the highest rank.
    Back,
}

impl ListEnd {
    /// Returns the rank of the item at this end of a list that is not empty.
    fn rank(self, len: usize) -> usize {
        if self == Self::Front { 0 } else { len.saturating_sub(1) }
    }
}

impl Transaction<'_> {
    /// Adds a member to a set, and returns whether it is new. A member that is present is written again, so that it
    /// survives a concurrent removal on another site.
    ///
    /// # Errors
    /// Fails if the key holds another type, if a limit is exceeded, or if memory is full.
    pub fn add(&mut self, key: &[u8], member: &[u8]) -> Result<bool, OperationError> {
        self.set_element(key, ValueType::Set, member, &[])
    }

    /// Sets a field of a map, and returns whether it is new.
    ///
    /// # Errors
    /// Fails like [`add`](Self::add).
    pub fn set_field(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Result<bool, OperationError> {
        self.set_element(key, ValueType::Map, field, value)
    }

    /// Sets the score of a member of a sorted set, and returns whether the member is new.
    ///
    /// # Errors
    /// Fails like [`add`](Self::add), and with `NotAFloat` for NaN.
    pub fn set_score(&mut self, key: &[u8], member: &[u8], score: f64) -> Result<bool, OperationError> {
        if score.is_nan() {
            return Err(OperationError::NotAFloat);
        }
        self.set_element(key, ValueType::SortedSet, member, &score.to_le_bytes())
    }

    /// Sets a list item under a name that was read from a list, which gives it the same place. Returns whether the item
    /// is new. Use this to copy a list, because doing it twice is harmless.
    ///
    /// # Errors
    /// Fails like [`add`](Self::add), and if the name does not have 24 bytes.
    pub fn set_item(&mut self, key: &[u8], name: &[u8], value: &[u8]) -> Result<bool, OperationError> {
        if name.len() != ItemName::BYTES {
            return Err(Error::new(ErrorKind::Invalid, "the name of a list item must have 24 bytes").into());
        }
        self.set_element(key, ValueType::List, name, value)
    }

    fn set_element(
        &mut self,
        key: &[u8],
        value_type: ValueType,
        name: &[u8],
        value: &[u8],
    ) -> Result<bool, OperationError> {
        let open = self.open(key)?;
        self.atomically(|this| {
            this.prepare(key, open, value_type)?;
            this.check_memory(key.len() + name.len() + value.len())?;
            let entry = this.overlay.hidden_entry(this.state, open, value_type.part(), name);
            let is_new = !this.overlay.is_present(entry);
            this.write_value(entry, value).map(|()| is_new)
        })
    }

    /// Replaces all contributions that this site sees of an element with one value.
    pub(super) fn write_value(&mut self, entry: usize, value: &[u8]) -> Result<(), OperationError> {
        if value.len() > MAX_ELEMENT_BYTES {
            let message =
                format!("an element of {} bytes is over the limit of {MAX_ELEMENT_BYTES} bytes", value.len());
            return Err(Error::new(ErrorKind::TooLarge, message).into());
        }
        self.edit(entry, Removes::All, Some(Contribution::new(ContributionKind::VALUE, self.version, value)))
    }

    /// Adds an item at one end of a list, and returns the new length.
    ///
    /// # Errors
    /// Fails like [`add`](Self::add).
    pub fn push(&mut self, key: &[u8], end: ListEnd, value: &[u8]) -> Result<usize, OperationError> {
        let open = self.open(key)?;
        self.atomically(|this| {
            this.prepare(key, open, ValueType::List)?;
            this.check_memory(key.len() + ItemName::BYTES + value.len())?;
            let len = this.parts(open.place).info(this.now_ms).map_or(0, |info| info.count);
            let outermost = this.overlay.element_at(this.state, open.place, Part::List, end.rank(len));
            let place = match outermost
                .and_then(|item| ItemName::place_of(HiddenKey::parse(item.hidden_key)?.name))
            {
                Some(place) => place.checked_add(if end == ListEnd::Front { -1 } else { 1 }),
                None => Some(0),
            };
            let name = ItemName { place: place.ok_or(OperationError::Overflow)?, version: this.version };
            let entry = this.overlay.hidden_entry(this.state, open, Part::List, &name.to_bytes());
            this.write_value(entry, value).map(|()| len + 1)
        })
    }

    /// Removes and returns the item at one end of a list. Two sites may pop the same item.
    ///
    /// # Errors
    /// Fails like [`remove`](Self::remove).
    pub fn pop(&mut self, key: &[u8], end: ListEnd) -> Result<Option<Vec<u8>>, OperationError> {
        let list = self.collection(key, ValueType::List)?;
        let rank = end.rank(list.len());
        let item = list.at(rank).map(|item| item.value().into_owned());
        self.remove_ranks(key, ValueType::List, rank..rank + 1).map(|_| item)
    }

    /// Removes an element by name, and returns whether it was present. With its last element, a key ceases to exist and
    /// loses its deadline.
    ///
    /// # Errors
    /// Fails if the key holds another type, or if the transaction becomes too large.
    pub fn remove(&mut self, key: &[u8], value_type: ValueType, name: &[u8]) -> Result<bool, OperationError> {
        let open = self.open(key)?;
        if self.collection(key, value_type)?.get(name).is_none() {
            return Ok(false);
        }
        self.atomically(|this| {
            this.prepare(key, open, value_type)?;
            let entry = this.overlay.hidden_entry(this.state, open, value_type.part(), name);
            this.edit(entry, Removes::All, None)?;
            this.clean_up_if_empty(open).map(|()| true)
        })
    }

    /// Removes the elements with these [ranks](crate::tree::Collection), and returns their number. Ranks beyond the end
    /// are ignored.
    ///
    /// # Errors
    /// Fails like [`remove`](Self::remove).
    pub fn remove_ranks(
        &mut self,
        key: &[u8],
        value_type: ValueType,
        ranks: Range<usize>,
    ) -> Result<usize, OperationError> {
        let open = self.open(key)?;
        let ranks = ranks.start..ranks.end.min(self.collection(key, value_type)?.len());
        if ranks.is_empty() {
            return Ok(0);
        }
        self.atomically(|this| {
            this.prepare(key, open, value_type)?;
            ranks.clone().rev().try_for_each(|rank| this.remove_at(open, value_type.part(), rank))?;
            this.clean_up_if_empty(open).map(|()| ranks.len())
        })
    }

    fn clean_up_if_empty(&mut self, open: OpenKey) -> Result<(), OperationError> {
        if self.parts(open.place).has_elements() { Ok(()) } else { self.remove_own(open, Removes::All) }
    }

    /// Adds the elements of one collection to another key.
    pub(super) fn copy_elements(
        &mut self,
        from: &[u8],
        to: &[u8],
        value_type: ValueType,
    ) -> Result<(), OperationError> {
        for rank in 0.. {
            let Some(element) = self.collection(from, value_type)?.at(rank).map(|found| found.to_element())
            else {
                break;
            };
            match element.score {
                Some(score) => self.set_score(to, &element.name, score)?,
                None => self.set_element(to, value_type, &element.name, &element.value)?,
            };
        }
        Ok(())
    }
}
