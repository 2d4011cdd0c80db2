//! Repeats a removal of this site's total that arrives after the total was continued.
//!
//! Peers keep a removed total until its site has seen the removal, unless they have sealed that site. Suppose that they
//! remove a total of 5 and reap it, while the sealed site raises it to 7. When the site returns, they read 7, and the site
//! reads 2 once the removal reaches it. It therefore writes the removal point again, so that all sites read 2.

use bytes::Bytes;

use crate::error::Error;
use crate::id::Version;
use crate::record::ReadyGroup;
use crate::record::merged::{Contribution, FORMAT_VERSION, Removal, contributions, is_merged_key};
use crate::tree::handle::Tree;
use crate::tree::merged::{Pipeline, Transaction};

/// A removal that arrives sooner than this has only crossed an increment on a working link, and needs no extra write.
const LATE_AFTER_MS: u64 = 1_000;

/// The hidden keys in which a late record removes a total of this site.
pub(super) struct LateRemovals(Vec<Bytes>);

impl Pipeline for LateRemovals {
    fn steps(&self) -> usize {
        self.0.len()
    }

    fn bytes(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        let now = transaction.version();
        transaction.repeat_contributions(&self.0[step], &|current| removal_points(current, now));
        Ok(())
    }
}

/// Builds a record with the removal points of this site's totals that were continued after another site removed them.
/// An increment from before the removal needs none: a peer that has reaped the removal treats that increment as stale.
fn removal_points(current: &[u8], now: Version) -> Option<Vec<u8>> {
    let mut record = vec![FORMAT_VERSION];
    for total in
        contributions(current).live().filter(|live| live.site == now.origin && live.instance.is_some())
    {
        if let Some(removal) = total.removal
            && removal.by.origin != now.origin
            && removal.by.hlc < total.hlc
        {
            let removal = Removal { by: now, ..removal };
            Contribution { hlc: removal.up_to, value: &[], removal: Some(removal), increment: None, ..total }
                .encode(&mut record);
        }
    }
    (record.len() > 1).then_some(record)
}

impl Tree {
    /// Finds the late removals of this site's totals in groups from a peer.
    pub(super) fn late_removals(&self, groups: &[ReadyGroup]) -> Option<LateRemovals> {
        // A restored site must not write before it has its own later writes.
        if !self.has_merge_feature() || self.closed_limit().is_some() {
            return None;
        }
        let (own, now) =
            (self.0.identity.origin(), self.0.clock.wall_millis().max(self.0.clock.last().millis()));
        let is_own_total = |removed: Contribution<'_>| removed.site == own && removed.instance.is_some();
        let blocks = groups.iter().flat_map(|group| &group.blocks).map(|(block, _)| block);
        let keys: Vec<Bytes> = blocks
            .filter(|block| now.saturating_sub(block.first_hlc().millis()) > LATE_AFTER_MS)
            .flat_map(|block| block.records().flatten())
            .filter(|record| is_merged_key(record.key) && contributions(record.value).any(is_own_total))
            .map(|record| Bytes::copy_from_slice(record.key))
            .collect();
        (!keys.is_empty()).then_some(LateRemovals(keys))
    }

    /// Repeats late removals once they are applied. If that fails, the next increment of each total repeats its removal.
    pub(super) async fn repeat_late_removals(&self, removals: LateRemovals) {
        let _outcomes = self.run(removals).await;
    }
}
