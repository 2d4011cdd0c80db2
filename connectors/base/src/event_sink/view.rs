//! [`EventView`]: the changes that the wrapped sink receives.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::Error;
use tidewire_core::feed::{Batch, StateRow};
use tidewire_core::id::{Lsn, OriginTag};
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ChangeView};

/// Decodes the rows that carry events. The view of the blocks only names the origins, because blocks are not masked.
pub(super) struct EventView(pub(super) Arc<dyn ChangeView>);

impl ChangeView for EventView {
    fn try_decode(&self, batch: &Batch, _: Lsn) -> Result<Vec<Change>, Error> {
        let change = |row: &StateRow| Change {
            kind: Kind::Set,
            key: row.key.clone(),
            end_key: None,
            value: row.value.clone().unwrap_or_default(),
            deadline_ms: None,
            version: row.version,
            dot: None,
            lsn: batch.end().lsn,
            cursor: batch.end(),
            part: None,
            cross_tree: None,
            merged: None,
        };
        Ok(batch.rows().iter().map(change).collect())
    }

    fn removed(&self, _: &Change, _: Option<&[u8]>, _: usize) -> Vec<Bytes> {
        Vec::new()
    }

    fn origin_name(&self, origin: OriginTag) -> String {
        self.0.origin_name(origin)
    }
}
