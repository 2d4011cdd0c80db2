//! [`LeftOutRecords`]: the log records that a sink passes without delivering them, because of its key prefixes
//! or streams.

use std::collections::VecDeque;
use std::ops::Range;

use crate::contract::MergedChange;
use crate::feed::Batch;
use crate::id::Lsn;
use crate::record::RecordView;

/// The positions of such records that are not durable yet, in order. The sink's window bounds their number.
#[derive(Default)]
pub(super) struct LeftOutRecords(VecDeque<Range<Lsn>>);

impl LeftOutRecords {
    /// Notes a batch that is about to be written. It replaces what an earlier run has noted from its start on.
    pub(super) fn note(&mut self, batch: &Batch, is_wanted: impl Fn(&RecordView<'_>) -> bool) {
        let written = batch.start().lsn..batch.end().lsn;
        while self.0.back().is_some_and(|last| last.start >= written.start) {
            self.0.pop_back();
        }
        if let Some(last) = self.0.back_mut() {
            last.end = last.end.min(written.start);
        }
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            for (record, index) in framed.block.records().map_while(Result::ok).zip(0..) {
                let lsn = framed.frame.first_lsn.advanced(index);
                if !written.contains(&lsn) || is_wanted(&record) {
                    continue;
                }
                match self.0.back_mut().filter(|last| last.end == lsn) {
                    Some(last) => last.end = lsn.next(),
                    None => self.0.push_back(lsn..lsn.next()),
                }
            }
        }
    }

    /// Returns how many of the records in `durable` were left out, and forgets those before its end.
    pub(super) fn take(&mut self, durable: &Range<Lsn>) -> u64 {
        let mut count = 0;
        while let Some(first) = self.0.front_mut().filter(|first| first.start < durable.end) {
            count += first.end.min(durable.end).since(first.start.max(durable.start));
            first.start = durable.end;
            if first.is_empty() {
                self.0.pop_front();
            }
        }
        count
    }
}

/// Whether a record may change a key with one of the prefixes.
pub(super) fn concerns(record: &RecordView<'_>, prefixes: &[String]) -> bool {
    let merged = MergedChange::of_record(record.key, record.value).map(|change| change.joined_key());
    let key = merged.as_deref().unwrap_or(record.key);
    prefixes.iter().map(String::as_bytes).any(|prefix| {
        key.starts_with(prefix) || record.end_key.is_some_and(|end| key <= prefix && prefix < end)
    })
}
