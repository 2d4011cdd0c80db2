//! Repeats earlier writes under a new version, for peers that lack them: mainly those of a restored copy.
//!
//! They write exactly one entry, without the removals that a client's write implies. They are accepted while clients'
//! writes are refused and while memory is full, because the sites cannot converge without them.

use std::borrow::Cow;

use super::edit::Removes;
use super::error::OperationError;
use super::transaction::Transaction;
use crate::id::Version;
use crate::record::merged::{Deadline, HiddenKey};

impl Transaction<'_> {
    /// Repeats the write of a plain value with its extended deadline, or its delete. Does nothing if the key has a value
    /// with another version.
    pub(in crate::tree) fn repeat_plain(
        &mut self,
        key: &[u8],
        version: Version,
    ) -> Result<(), OperationError> {
        self.overlay.is_repetition = true;
        let open = self.overlay.open(self.state, key);
        let parts = self.parts(open.place);
        if parts.plain.is_some_and(|plain| plain.version != version) {
            return Ok(());
        }
        let value = parts.plain.map(|plain| self.read_plain(plain.value)).transpose()?.map(Cow::into_owned);
        let deadline_ms = parts.plain.and_then(|plain| plain.deadline_ms);
        let extended_until = parts.is_extended.then_some(parts.plain_until);
        self.overlay.write_plain(self.state, open, self.version, (value.as_deref(), deadline_ms));
        extended_until.map_or(Ok(()), |at_ms| self.repeat_extension(key, at_ms))
    }

    /// Extends the deadline of a plain value that was repeated. Its earlier extension names the old version.
    pub(in crate::tree) fn repeat_extension(&mut self, key: &[u8], at_ms: u64) -> Result<(), OperationError> {
        self.overlay.is_repetition = true;
        let open = self.overlay.open(self.state, key);
        let Some(extends) = self.parts(open.place).plain.map(|plain| plain.version) else { return Ok(()) };
        self.write_deadline(open, Deadline { at_ms, extends: Some(extends) }, Removes::Nothing)
    }

    /// Writes the record that `record_for` makes from the current contributions of a hidden entry, if it makes one.
    pub(in crate::tree) fn repeat_contributions(
        &mut self,
        hidden_key: &[u8],
        record_for: &dyn Fn(&[u8]) -> Option<Vec<u8>>,
    ) {
        self.overlay.is_repetition = true;
        let Some(hidden) = HiddenKey::parse(hidden_key) else { return };
        let open = self.overlay.open(self.state, &hidden.key);
        let entry = self.overlay.hidden_entry(self.state, open, hidden.part, hidden.name);
        if let Some(record) = record_for(self.overlay.contributions(self.state, entry)) {
            self.overlay.write_record(self.state, entry, self.version, &record);
            self.overlay.apply_discards(self.state, open, self.version, &record);
        }
    }
}
