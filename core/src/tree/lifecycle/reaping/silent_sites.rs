//! Frees expired values without waiting for silent sites while memory is nearly full.
//!
//! Suppose that the sites `eu` and `us` share a cache without a home, and that their link fails at 12:00. The key
//! `session-9` expires at 12:05. Normally `eu` keeps the expired value until it hears from `us`, which may have
//! extended the deadline. In a long outage, such values would fill the memory of `eu`, and it would refuse writes.
//!
//! 1. Once the frontier of `us` has stood still for a minute, `eu` counts that site as silent.
//! 2. At 12:10, `eu` reaches 90% of its memory limit. It starts to free the values that expired at least a minute
//!    ago, and keeps doing so while `us` is silent and more than half of the limit is in use.
//! 3. `session-9` becomes a local tombstone with the version of the value, which still defeats older writes.
//! 4. The link returns, and `eu` learns that at 12:03 `us` extended the deadline to 13:00. Only `us` still has the
//!    value. `eu` finds the extension without its value, and writes a discard that removes the value on every site.
//!
//! This is allowed in a cache, which may lose any key. It is also allowed in a tree with a home, where it loses
//! nothing because no other site extends deadlines. Every other tree keeps waiting, and refuses writes once memory
//! is full.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::pass::KEYS_PER_ROUND;
use crate::error::Error;
use crate::id::{Hlc, OriginTag, Version};
use crate::tree::merged::{Pipeline, Transaction};
use crate::tree::write::loss_causes;
use crate::tree::{Tree, TreeHome};

/// A site is silent once its frontier has stood still for this long, and a value is overdue this long after its deadline.
pub(super) const PATIENCE_MS: u64 = 60_000;

/// The state that is kept between passes. None of it is stored.
#[derive(Debug, Default)]
pub(super) struct SilenceWatch {
    /// The frontier of each other member, and the time when it was first seen.
    pub(super) frontiers: Mutex<BTreeMap<OriginTag, (Hlc, Instant)>>,
    /// Values that had expired at this time may have been freed early. Zero once all their extensions are examined.
    freed_by: AtomicU64,
    /// Whether the last pass had to free overdue values.
    is_freeing: AtomicBool,
}

/// Discards freed values, one key per step.
struct Discards(Vec<(Bytes, Version)>);

impl Pipeline for Discards {
    fn steps(&self) -> usize {
        self.0.len()
    }

    fn bytes(&self) -> usize {
        self.0.iter().map(|(key, _)| key.len()).sum()
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        let (key, version) = &self.0[step];
        Ok(transaction.discard_freed(key, *version)?)
    }
}

impl Tree {
    /// Returns the members whose frontier has stood still for a minute, as far as earlier calls have seen.
    #[doc(hidden)]
    pub fn silent_sites(&self) -> BTreeSet<OriginTag> {
        let (members, now) = (self.members().unwrap_or_default(), Instant::now());
        let frontier = self.0.applied.read().progress().frontier.clone();
        // A seed moves the frontier only when it is complete.
        let is_seeding = self.0.seeds.is_staging() && self.seeds().seed_memory_shortage().is_none();
        let mut seen = self.0.reaper.silence.frontiers.lock();
        seen.retain(|site, (hlc, _)| *hlc == frontier.get(*site) && !is_seeding);
        let is_silent = |site: &OriginTag| {
            let (_, since) = *seen.entry(*site).or_insert((frontier.get(*site), now));
            now - since >= Duration::from_millis(PATIENCE_MS)
        };
        members.into_keys().filter(|site| *site != self.0.identity.origin()).filter(is_silent).collect()
    }

    /// Returns the HLC up to which only `silent` sites can still extend a deadline, or zero if there is enough memory.
    pub(super) fn overdue_horizon(&self, silent: &BTreeSet<OriginTag>, closed: Hlc) -> Hlc {
        // Once begun, this continues down to half of the limit. Just below 90%, the next burst would be refused.
        let was_freeing = &self.0.reaper.silence.is_freeing;
        let is_freeing = self.0.limits.memory.is_nearly_full()
            || was_freeing.load(Ordering::Relaxed) && !silent.is_empty() && self.is_memory_short();
        was_freeing.store(is_freeing, Ordering::Relaxed);
        let Some(members) = self.members().filter(|_| is_freeing) else {
            return Hlc::ZERO;
        };
        // A site that could not spread a discard keeps waiting, unless it is too full to catch up and knows of no extension.
        // The copy of a home waits even then, because no later cleanup would make the two equal again.
        let (home, is_sending) = (self.home(), !self.0.streams.receivers().is_empty());
        let is_stuck = home.accepts_writes() && !self.has_merge_feature() && self.has_refused_peer();
        let has_home_horizon = self.home_sets_horizon();
        let may_skip = |site: &OriginTag| match &home {
            _ if has_home_horizon => false,
            TreeHome::None | TreeHome::Here => is_sending,
            TreeHome::Elsewhere(home) => home.tag() != *site,
            TreeHome::Waiting(_) => false,
        };
        let keeps_extensions = home == TreeHome::None && !self.is_cache();
        let is_awaited =
            |site: &OriginTag| keeps_extensions || !(silent.contains(site) && (is_stuck || may_skip(site)));
        let aged = Hlc::from_millis(self.0.clock.wall_millis().saturating_sub(PATIENCE_MS));
        let (own, state) = (self.0.identity.origin(), self.0.applied.read());
        let applied = |site| if site == own { closed } else { state.progress().frontier.get(site) };
        let awaited = members.into_keys().filter(is_awaited).map(applied);
        // A dead letter may be an extension too.
        awaited.chain(state.parked().lowest_hlc()).fold(aged, Hlc::min)
    }

    fn is_cache(&self) -> bool {
        !self.eviction().evicting_sites().is_empty()
    }

    /// Frees the plain values that had expired at `expired_by`. Returns their number.
    pub(super) async fn free_overdue(&self, expired_by: u64) -> Result<u64, Error> {
        if self.0.seeds.is_joining() || !self.0.applied.read().expires_between(0, expired_by) {
            return Ok(0);
        }
        self.sum_slices(move |tree, at, most| tree.0.applied.write().free_overdue(at, most, expired_by)).await
    }

    /// Starts to look for extensions of freed values. An earlier process or the sender of a seed may have freed some too.
    pub(in crate::tree) fn expect_late_extensions(&self) {
        self.0.reaper.silence.freed_by.fetch_max(self.0.clock.wall_millis(), Ordering::SeqCst);
    }

    /// Returns whether a pass has to follow soon after a silent site returns.
    pub(crate) fn awaits_late_extensions(&self) -> bool {
        self.0.reaper.silence.freed_by.load(Ordering::SeqCst) > 0 && !self.silent_sites().is_empty()
    }

    /// Finds the extensions whose values are gone, and discards those values on the sites that still have them.
    ///
    /// Outside a cache, that is reported as a loss. Release 0.6 and earlier freed such values in any tree.
    pub(super) async fn discard_freed_values(&self, may_write: bool) -> Result<(), Error> {
        let (watch, seeds) = (&self.0.reaper.silence.freed_by, &self.0.seeds);
        let (freed_by, reaped) = (watch.load(Ordering::SeqCst), self.0.applied.read().progress().reaped);
        if freed_by == 0 || seeds.is_joining() || seeds.wish().is_some() || !seeds.holes().is_empty() {
            return Ok(());
        }
        let dropped = self.0.letters.as_ref().map(|letters| letters.dropped().get()).unwrap_or_default();
        let (limit, mut is_done) = (self.0.applied.read().merged_id_limit(), reaped.millis() >= freed_by);
        let is_cache = self.is_cache();
        for first in (0..limit).step_by(KEYS_PER_ROUND) {
            let mut keys = Vec::new();
            {
                let (now, state) = (self.0.clock.wall_millis(), self.0.applied.read());
                let ids = (first..first + KEYS_PER_ROUND).filter_map(|id| u32::try_from(id).ok());
                for merged in ids.filter_map(|id| state.merged_key(id)) {
                    let (key, lost) = (merged.key(), state.lost_extension(merged.key()));
                    if let Some((named, at_ms)) = lost.filter(|(named, _)| !dropped.contains(*named, key)) {
                        keys.push((Bytes::copy_from_slice(key), named));
                        if at_ms > now && !is_cache {
                            self.loss_notes().note_key(loss_causes::EXPIRED_EARLY.id, key);
                        }
                    }
                }
            }
            is_done &= may_write || keys.is_empty();
            if may_write && !keys.is_empty() && self.home().accepts_writes() {
                // The write removes the evidence.
                self.loss_notes().store().await?;
                self.run_for_upkeep(Discards(keys))
                    .await
                    .outcomes
                    .into_iter()
                    .try_for_each(|done| done.map(drop))?;
            }
            tokio::task::yield_now().await;
        }
        if is_done {
            _ = watch.compare_exchange(freed_by, 0, Ordering::SeqCst, Ordering::SeqCst);
        }
        Ok(())
    }
}
