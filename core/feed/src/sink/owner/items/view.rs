//! [`ItemView`]: the changes that a sink of stream items receives.

use std::sync::Arc;

use bytes::Bytes;

use super::contract::StreamItems;
use crate::contract::{Change, ChangeView, SourceView};
use crate::error::Error;
use crate::feed::Batch;
use crate::id::{Lsn, OriginTag, SeedNumber, TreeTag};
use crate::sink::owner::tenure::SinkTenure;

/// The items that neither a former owner nor a scan has delivered. The defaults of [`ChangeView`] suit them: nothing is
/// ever forgotten or deleted, and there are no rows to send again.
pub(in crate::sink::owner) struct ItemView {
    pub(in crate::sink::owner) tenure: Arc<SinkTenure>,
    pub(in crate::sink::owner) source: Arc<dyn StreamItems>,
}

impl ChangeView for ItemView {
    fn try_decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error> {
        let (owned, passed) = (self.tenure.owned(), self.tenure.durable_progress());
        let mut items = self.source.decode(batch, from)?;
        // A sink of blocks recognizes repeats itself, and its empty scans pass blocks that it still needs.
        items.retain(|item| owned.block_source().is_some() || !passed.covers_item(item));
        self.tenure.copies.remove_repeats(batch, &mut items);
        if !items.is_empty() {
            *owned.delivered_ms.lock() = Some(owned.log.expiry_clock());
        }
        Ok(items)
    }

    fn has_stream_items(&self) -> bool {
        true
    }

    fn removed(&self, _: &Change, _: Option<&[u8]>, _: usize) -> Vec<Bytes> {
        Vec::new()
    }

    fn seeded(&self) -> SeedNumber {
        self.tenure.owned().log.seeded()
    }

    fn sources(&self) -> Option<&dyn SourceView> {
        let owned = self.tenure.owned();
        owned.block_source().and(owned.log.sources())
    }

    fn origin_name(&self, origin: OriginTag) -> String {
        self.tenure.owned().log.origin_name(origin)
    }

    fn tree_name(&self, tree: TreeTag) -> String {
        self.tenure.owned().log.tree_name(tree)
    }
}
