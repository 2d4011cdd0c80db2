//! [`SourceBlocks`]: the blocks of change events that a source writes, as the items of its sink.
//!
//! Only the log has them. A scan is empty and leaves no gap, because the source reads again whatever the sink lacks.

use async_trait::async_trait;
use bytes::Bytes;

use super::SelectedStreams;
use crate::contract::{Change, decode_records};
use crate::error::Error;
use crate::feed::{Batch, StateRows};
use crate::id::{Dot, Hlc, Lsn};
use crate::record::{Kind, RecordView};
use crate::sink::{ScanBounds, SettledTree, StreamItems};
use crate::tree::handle::Tree;
use crate::tree::sources::SourceKeys;

/// The blocks that any site has written for one source.
pub(in crate::tree::replication) struct SourceBlocks {
    /// An empty selection, which answers the questions about seeds.
    streams: SelectedStreams,
    prefix: Bytes,
    /// The key of every change.
    name: Bytes,
}

impl SourceBlocks {
    pub(in crate::tree::replication) fn new(tree: &Tree, source: &str) -> Self {
        let (prefix, name) = (SourceKeys::new(source).blocks(), format!("change events of {source}").into());
        Self { streams: SelectedStreams::new(tree, &[]), prefix, name }
    }
}

#[async_trait]
impl StreamItems for SourceBlocks {
    fn selects(&self, record: &RecordView<'_>) -> bool {
        record.kind == Kind::Set && record.key.starts_with(&self.prefix)
    }

    fn includes(&self, _: &[u8]) -> bool {
        false
    }

    fn includes_stored(&self, _: &[u8]) -> bool {
        false
    }

    fn decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error> {
        let (known_log, mut records) = (self.streams.tree.0.known.get(), Vec::new());
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let incarnation =
                known_log.incarnation_of(framed.block.origin()).unwrap_or(known_log.incarnation);
            decode_records(
                framed,
                incarnation,
                batch,
                from,
                |_, key| key.starts_with(&self.prefix),
                &mut records,
            );
        }
        records.retain(|record| record.kind == Kind::Set);
        records.iter_mut().for_each(|record| record.key.clone_from(&self.name));
        Ok(records)
    }

    fn has_items(&self, _: &[String]) -> bool {
        false
    }

    fn seeded_writes(&self) -> Vec<Dot> {
        self.streams.seeded_writes()
    }

    fn recovered_until(&self) -> Hlc {
        self.streams.recovered_until()
    }

    async fn settled(&self) -> Result<SettledTree, Error> {
        self.streams.settled().await
    }

    fn find_gap(&self, _: &ScanBounds) -> Option<String> {
        None
    }

    async fn page(&self, _: &ScanBounds, _: Option<&[u8]>) -> Result<(StateRows, Option<String>), Error> {
        Ok((StateRows::default(), None))
    }
}
