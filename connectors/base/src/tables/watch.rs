//! [`DescriptionWatch`]: follows the descriptions of tables that a tree has now.
//!
//! They are at least as new as any row that a sink reads, and list all names that a column has had. So they also cover
//! snapshot rows that still have an old name.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::tree::{ChangeView, SourceRecord, SourceRecordKind};

use super::TableDescription;

/// Reports each description once, and again whenever it changes.
pub struct DescriptionWatch {
    view: Arc<dyn ChangeView>,
    /// The prefix of the only table of interest, so that the other descriptions need not be decoded.
    pub(crate) only_table: Option<String>,
    /// The number of writes of descriptions that have been reported.
    writes: u64,
    /// The reported descriptions, by source and prefix.
    reported: BTreeMap<(String, Bytes), Option<Bytes>>,
}

impl DescriptionWatch {
    /// Creates a watch that has reported nothing yet.
    pub fn new(view: Arc<dyn ChangeView>) -> Self {
        Self { view, only_table: None, writes: 0, reported: BTreeMap::new() }
    }

    /// Returns the descriptions that have changed since the last call. `is_snapshot` says whether they are needed for
    /// snapshot rows.
    ///
    /// # Errors
    /// Returns `Config` for an unreadable description, and `Transient` for snapshot rows while a seed is being merged.
    pub fn changed(&mut self, is_snapshot: bool) -> Result<Vec<(SourceRecord, TableDescription)>, SinkError> {
        let Some(sources) = self.view.sources() else { return Ok(Vec::new()) };
        // A seed is merged in key order, which puts the descriptions after their rows.
        if is_snapshot && sources.is_merging_seed() {
            return Err(SinkError::new(SinkErrorKind::Transient, "the tree is importing a seed"));
        }
        let writes = sources.description_writes();
        if writes == self.writes {
            return Ok(Vec::new());
        }
        let place_of = |record: &SourceRecord| (record.source.clone(), record.name.clone());
        let mut records = sources.current_records();
        records.retain(|record| {
            self.only_table.as_ref().is_none_or(|prefix| record.name == prefix)
                && self.reported.get(&place_of(record)) != Some(&record.value)
        });
        let changed = descriptions_in(records)?;
        self.reported.extend(changed.iter().map(|(record, _)| (place_of(record), record.value.clone())));
        self.writes = writes;
        Ok(changed)
    }
}

/// Decodes those of the records that describe a table.
pub(crate) fn descriptions_in(
    records: Vec<SourceRecord>,
) -> Result<Vec<(SourceRecord, TableDescription)>, SinkError> {
    let mut tables = Vec::new();
    for record in records.into_iter().filter(|record| record.kind == SourceRecordKind::Description) {
        let Some(value) = &record.value else { continue };
        let table = TableDescription::decode(value).ok_or_else(|| {
            let message = format!(
                "cannot read a table description of source {:?}, so a changed column could go unnoticed; upgrade this \
                 node to the release that runs the source",
                record.source
            );
            SinkError::new(SinkErrorKind::Config, message)
        })?;
        tables.push((record, table));
    }
    Ok(tables)
}
