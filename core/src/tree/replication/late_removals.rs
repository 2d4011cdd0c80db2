//! Repeats a removal of this site's total that arrives after the total was continued.
//!
//! Peers keep a removed total until its site has seen the removal, unless they have sealed that site. Suppose that they
//! remove a total of 5 and reap it, while the sealed site raises it to 7. When the site returns, they read 7, and the site
//! reads 2 once the removal reaches it. It therefore writes the removal point again, so that all sites read 2.
//!
//! A removal can also arrive in a seed, or just before a crash. The state is therefore searched once after each seed and
//! each opening. A repeated removal carries this site's version, so it is not repeated again.

use bytes::Bytes;

use crate::error::Error;
use crate::id::{OriginTag, Version};
use crate::record::ReadyGroup;
use crate::record::merged::{Contribution, FORMAT_VERSION, Removal, contributions, is_merged_key};
use crate::tree::handle::Tree;
use crate::tree::merged::{Pipeline, Transaction};

/// A removal that arrives sooner than this has only crossed an increment on a working link, and needs no extra write.
const LATE_AFTER_MS: u64 = 1_000;
/// The most keys that a search repeats in one round, during which other writers wait.
const KEYS_PER_ROUND: usize = 256;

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

/// Returns the totals of `own` that were continued after another site removed them, with their removal points. An
/// increment from before the removal does not count: a peer that has reaped the removal treats that increment as stale.
fn continued_totals(current: &[u8], own: OriginTag) -> impl Iterator<Item = (Contribution<'_>, Removal<'_>)> {
    let totals =
        contributions(current).live().filter(move |live| live.site == own && live.instance.is_some());
    totals
        .filter_map(|total| Some((total, total.removal?)))
        .filter(move |(total, removal)| removal.by.origin != own && removal.by.hlc < total.hlc)
}

/// Builds a record with the removal points of this site's continued totals.
fn removal_points(current: &[u8], now: Version) -> Option<Vec<u8>> {
    let mut record = vec![FORMAT_VERSION];
    for (total, removal) in continued_totals(current, now.origin) {
        let removal = Removal { by: now, ..removal };
        Contribution { hlc: removal.up_to, value: &[], removal: Some(removal), increment: None, ..total }
            .encode(&mut record);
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

    /// Repeats late removals once they are applied. If that fails, the next reaping pass tries again.
    pub(super) async fn repeat_late_removals(&self, removals: LateRemovals) {
        if self.run(removals).await.outcomes.iter().any(Result::is_err) {
            *self.0.merging.removals_checked.lock() = None;
        }
    }

    /// Searches the state for removals that may not have been repeated, and repeats them. Does nothing unless there was
    /// an opening, a seed or a failed repetition since the last search.
    pub(in crate::tree) async fn repeat_missed_removals(&self) {
        let seed = self.0.seeds.joined();
        if self.0.merging.removals_checked.lock().replace(seed) == Some(seed) {
            return;
        }
        let mut from = Some(0);
        while let Some(first) = from {
            let mut keys = Vec::new();
            from = self.find_continued_totals(first, &mut keys);
            if !keys.is_empty() {
                self.repeat_late_removals(LateRemovals(keys)).await;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Adds the hidden keys with a removal to repeat in one slice of the state to `keys`. Returns the first slot of the
    /// next slice, or `None` at the end.
    fn find_continued_totals(&self, from: u32, keys: &mut Vec<Bytes>) -> Option<u32> {
        let (state, own) = (self.0.applied.read(), self.0.identity.origin());
        let mut slots = from..state.slot_limit();
        for entry in slots.by_ref().take(self.0.limits.reap_slots).map(|slot| state.entry(slot)) {
            if entry.is_gone() || !is_merged_key(entry.key()) || !state.interest().contains(entry.key()) {
                continue;
            }
            if continued_totals(entry.value().unwrap_or_default(), own).next().is_some() {
                keys.push(Bytes::copy_from_slice(entry.key()));
            }
            if keys.len() == KEYS_PER_ROUND {
                break;
            }
        }
        slots.next()
    }
}
