//! Restores endless retries, webhooks and the rule for `**` in a record that release 0.4 or earlier has written.
//!
//! Those releases dropped the fields that they did not know, so the fields are also saved under a separate key.

use bytes::Bytes;

use crate::error::Error;
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::keys::{self, SAVED_OPTIONS};
use crate::tree::consumers::records::{ConsumerRecord, read};
use crate::tree::streams::write;

impl Consumer {
    pub(in crate::tree::consumers) fn options_key(&self) -> Bytes {
        keys::of_prefix(SAVED_OPTIONS, &self.name).into()
    }

    /// Decodes a stored record, and adds the options that were dropped from it.
    pub(in crate::tree::consumers) fn decode_record(&self, bytes: &[u8]) -> Result<ConsumerRecord, Error> {
        let mut record: ConsumerRecord = read(&self.name, bytes)?;
        let may_lack_retries = !record.retries_forever && !record.has_all_options;
        if (may_lack_retries || record.may_lack_pattern_rule())
            && let Some(found) = self.tree.get(self.options_key())
        {
            let saved: ConsumerRecord = read(&self.name, &found.value)?;
            // Version 0.3 may have removed the consumer, and created another with the same name.
            let is_same = saved.created_ms == record.created_ms;
            record.has_optional_segments |= is_same && saved.has_optional_segments;
            if is_same && may_lack_retries {
                record.retries_forever = saved.retries_forever;
                record.has_default_root = saved.has_default_root;
                record.webhook_url = saved.webhook_url;
            }
        }
        Ok(record)
    }

    /// Returns the keys and values that store a record whose options may be new.
    pub(in crate::tree::consumers) fn record_values(&self, record: &ConsumerRecord) -> Vec<(Bytes, Bytes)> {
        std::iter::once((self.key(), write(record))).chain(self.unsaved_options(record)).collect()
    }

    fn unsaved_options(&self, record: &ConsumerRecord) -> Option<(Bytes, Bytes)> {
        let has_newer_options = record.retries_forever || record.has_optional_segments;
        let options = has_newer_options.then(|| (self.options_key(), write(&record.newer_options())));
        options.filter(|(key, value)| self.tree.get(key).is_none_or(|found| found.value != *value))
    }

    fn lacks_options(&self, stored: &[u8]) -> bool {
        read::<ConsumerRecord>(&self.name, stored).is_ok_and(|record| !record.retries_forever)
    }

    /// On the home, writes the options again if the record or the copy lacks them.
    pub(in crate::tree::consumers) async fn restore_options(
        &self,
        record: &ConsumerRecord,
        stored: &[u8],
    ) -> Result<(), Error> {
        let applies = record.retries_forever && self.is_home(record);
        if applies && (self.lacks_options(stored) || self.unsaved_options(record).is_some()) {
            self.change(|_| {}).await?;
        }
        Ok(())
    }
}
