//! [`EventCounts`]: the events that a source has read, by table and operation. They are kept only in memory.

use std::collections::BTreeMap;

use tidewire_connectors_base::internal::RowOperation;
use tidewire_source::TableEventCounts;

/// The counts by the OID of the table, so that they survive a rename.
#[derive(Debug, Default)]
pub(in crate::source) struct EventCounts(BTreeMap<u32, TableEventCounts>);

impl EventCounts {
    pub(super) fn count(&mut self, table: u32, operation: RowOperation) {
        let counts = self.0.entry(table).or_default();
        *match operation {
            RowOperation::Insert => &mut counts.inserts,
            RowOperation::Update => &mut counts.updates,
            RowOperation::Delete => &mut counts.deletes,
            RowOperation::Truncate => &mut counts.truncates,
            RowOperation::Close => return,
            RowOperation::Copy
            | RowOperation::CopyFirst
            | RowOperation::CopyFirstOfTable
            | RowOperation::CopyLastOfTable
            | RowOperation::CopyLast => &mut counts.copied,
        } += 1;
    }

    /// Removes the tables that are no longer published, which bounds the memory.
    pub(super) fn retain(&mut self, is_published: impl Fn(u32) -> bool) {
        self.0.retain(|table, _| is_published(*table));
    }

    pub(super) fn of(&self, table: u32) -> TableEventCounts {
        self.0.get(&table).copied().unwrap_or_default()
    }
}
