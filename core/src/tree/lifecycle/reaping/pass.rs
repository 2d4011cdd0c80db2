//! [`Tree::reap`]: one pass of tombstone removal.

use parking_lot::Mutex;

use super::allowance::MemoryAllowance;
use super::horizon::Horizon;
use super::merged::MergedOutcome;
use super::report::{Graves, ReapHold, ReapReport};
use crate::error::Error;
use crate::id::{Hlc, Lsn, SeedNumber};
use crate::tree::Tree;
use crate::tree::store::State;

/// The number of slices to process before yielding to other tasks.
pub(super) const SLICES_PER_STEP: usize = 8;

/// The inputs to a pass of tombstone removal that the owner of the tree must supply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReapTerms {
    /// Whether to only report, without removing anything.
    pub dry_run: bool,
    /// The position below which every consumer has acknowledged the log.
    pub acknowledged: Lsn,
    /// The name of the consumer that has acknowledged the least.
    pub slowest: Option<String>,
    /// A peer that has not been heard from since startup. Removal waits for it, because only peers can tell whether
    /// this log was restored from an older copy.
    pub unheard: Option<String>,
    /// The latest seed whose rows every sink has received, or `None` if there are no sinks.
    ///
    /// Nothing is removed until this is the tree's latest seed, because sinks learn which keys a seed deleted only from
    /// the tombstones in the state.
    pub filled: Option<SeedNumber>,
    /// The name of a sink that has not received the rows of the latest seed.
    pub unfilled: Option<String>,
    /// The sink that is furthest behind in deleting expired values, and the deadline up to which it has deleted them.
    /// Values with a later deadline are kept.
    pub expiry_mark: Option<(String, u64)>,
}

/// The state that is kept between passes.
#[derive(Debug, Default)]
pub(crate) struct Reaper {
    horizon: tokio::sync::Mutex<Horizon>,
    scanned: Mutex<Option<LastScan>>,
    last: Mutex<Option<ReapReport>>,
    pub(super) allowance: MemoryAllowance,
}

/// The inputs of the last full scan. Another scan would find nothing unless one of them has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LastScan {
    reaped: Hlc,
    expired_by: u64,
    /// The seed epoch. A seed may add older tombstones.
    epoch: u64,
    is_early: bool,
}

impl Tree {
    /// Removes the tombstones, expired entries and deleted ranges that no older write can conflict with anymore.
    ///
    /// Reports the removed and remaining entries. Works in slices, so writes continue in the meantime.
    ///
    /// # Errors
    /// Fails if the tree is shutting down.
    #[doc(hidden)]
    pub async fn reap(&self, terms: &ReapTerms) -> Result<ReapReport, Error> {
        let mut horizon = self.0.reaper.horizon.lock().await;
        // Get the promise before reading the frontier. Any later write has a higher HLC.
        let closed = self.local_closed().await;
        let (mut held_by, complete) = self.raise_reaped(&mut horizon, terms, closed);
        // Read before the removal, so that the allowance does not count values that the next pass frees anyway.
        let mut expired_by = self.oldest_kept();
        if let Some((sink, mark)) = terms.expiry_mark.as_ref().filter(|(_, mark)| *mark < expired_by) {
            if held_by == ReapHold::Age && self.0.applied.read().expires_between(*mark, expired_by) {
                held_by = ReapHold::Consumer(sink.clone());
            }
            expired_by = *mark;
        }
        let may_go = !terms.dry_run && self.forget_outlived().await;
        let mut gone =
            if may_go { self.take_out_dead(terms.filled, expired_by).await? } else { Graves::default() };
        let merged = if may_go { self.reap_merged(terms).await? } else { MergedOutcome::default() };
        gone += Graves { tombstones: merged.reaped_contributions, expired: merged.expired_gone, ranges: 0 };
        self.0.gauges.reaped(gone);
        if !terms.dry_run {
            self.renew_memory_allowance(expired_by).await?;
        }
        let now = self.0.clock.wall_millis();
        let report = {
            let state = self.0.applied.read();
            let (reaped, mut left) = (state.progress().reaped, state.graves(now));
            left.expired += merged.expired_left;
            let (removed_contributions, awaited) = (state.contribution_counts().removed, merged.awaited);
            let has_open_removals = merged.has_open_removals;
            ReapReport {
                reaped,
                gone,
                left,
                held_by,
                complete,
                removed_contributions,
                awaited,
                has_open_removals,
            }
        };
        *self.0.reaper.last.lock() = Some(report.clone());
        Ok(report)
    }

    /// Returns the report of the last pass, if there has been one.
    #[doc(hidden)]
    pub fn last_reaping(&self) -> Option<ReapReport> {
        self.0.reaper.last.lock().clone()
    }

    /// Raises the HLC up to which tombstones may be removed as far as possible. Returns what retains the newer ones,
    /// and the HLC up to which all writes have been applied.
    fn raise_reaped(&self, horizon: &mut Horizon, terms: &ReapTerms, closed: Hlc) -> (ReapHold, Hlc) {
        let age = (!self.0.limits.reap_after.is_zero()).then(|| Hlc::from_millis(self.oldest_kept()));
        let is_pinned = self.has_resumable_seed();
        // Hold the state lock, so that a site that becomes a member later sees the raised HLC and has its first record
        // checked against it.
        let mut state = self.0.applied.decide();
        let Some((hold, complete)) = self.complete(&state, closed, age) else {
            return (ReapHold::Undeclared, Hlc::ZERO);
        };
        if self.0.seeds.wish().is_some() || !self.0.seeds.holes().is_empty() {
            // Missing keys that the seed will bring must not be mistaken for deleted keys.
            return (ReapHold::Seed, complete);
        }
        if let Some(sink) = &terms.unfilled {
            return (ReapHold::Unfilled(sink.clone()), complete);
        }
        if let Some(unheard) = &terms.unheard {
            return (ReapHold::Unheard(unheard.clone()), complete);
        }
        let mut looked = *horizon;
        let to = looked.look(complete, state.next_lsn(), terms.acknowledged);
        if to.is_some_and(|to| to > state.progress().reaped) && (state.is_read() || is_pinned) {
            return (ReapHold::Reading, complete);
        }
        if !terms.dry_run {
            // Only a result that is used advances the horizon. Otherwise the next pass gets it again.
            *horizon = looked;
            if let Some(to) = to {
                state.raise_reaped(to);
            }
        }
        let held_by = match to {
            Some(_) => hold,
            None => terms.slowest.clone().map_or(hold, ReapHold::Consumer),
        };
        (held_by, complete)
    }

    /// Returns the member that is furthest behind, and the HLC up to which the writes of all members have been applied.
    /// Returns `None` until the members are declared.
    fn complete(&self, state: &State, closed: Hlc, age: Option<Hlc>) -> Option<(ReapHold, Hlc)> {
        let (own, frontier) = (self.0.identity.origin(), &state.progress().frontier);
        let origins = self.members()?.into_iter().map(|(origin, name)| {
            // The local promise accounts for writes that have an HLC but are not applied yet.
            let promised = if origin == own { closed } else { Hlc::ZERO };
            (ReapHold::Origin(name), frontier.get(origin).max(promised))
        });
        // A dead letter may still be applied.
        let parked = state.parked().lowest_hlc();
        let parked = parked.map(|parked| (ReapHold::Parked, Hlc::new(parked.get().saturating_sub(1))));
        let age = age.map(|age| (ReapHold::Age, age));
        origins.chain(age).chain(parked).min_by_key(|(_, hlc)| *hlc)
    }

    /// Returns the local time before which an entry must have been deleted or have expired to be removed.
    fn oldest_kept(&self) -> u64 {
        let kept = u64::try_from(self.0.limits.reap_after.as_millis()).unwrap_or(u64::MAX);
        self.0.clock.wall_millis().saturating_sub(kept)
    }

    /// Returns whether every sink has received the deletes of the latest seed. Call this while holding the state lock,
    /// which is also held while a seed is merged.
    pub(super) fn is_known_to_sinks(&self, filled: Option<SeedNumber>) -> bool {
        let seeds = &self.0.seeds;
        filled.is_none_or(|filled| !seeds.is_joining() && filled >= seeds.joined())
    }

    async fn take_out_dead(&self, filled: Option<SeedNumber>, expired_by: u64) -> Result<Graves, Error> {
        let mut gone = Graves::default();
        let now = self.0.clock.wall_millis();
        // A full site frees what it can without exceeding its limit, unless deadlines are known to be extended.
        let is_early = !self.has_merge_feature() && self.check_memory(0).is_err();
        let last = *self.0.reaper.scanned.lock();
        let (graves, scan, same) = {
            let state = self.0.applied.read();
            let (reaped, epoch) = (state.progress().reaped, self.0.seeds.epoch());
            let scan = LastScan { reaped, expired_by, epoch, is_early };
            let same = last.is_some_and(|last| {
                LastScan { expired_by, ..last } == scan && !state.expires_between(last.expired_by, expired_by)
            });
            (state.graves(now), scan, same)
        };
        let mut from = (graves.tombstones + graves.expired > 0 && !same).then_some(0);
        while let Some(first) = from {
            let (tree, most) = (self.clone(), self.0.limits.reap_slots);
            let step = self.0.tasks.blocking(move || {
                let (mut next, mut went) = (Some(first), Graves::default());
                for _ in 0..SLICES_PER_STEP {
                    let Some(at) = next else { break };
                    let mut state = tree.0.applied.write();
                    if !tree.is_known_to_sinks(filled) {
                        return (None, went, false);
                    }
                    if is_early {
                        went.expired += state.reap_expired_early(at, most, expired_by);
                    }
                    let (after, more) = state.reap_slots(at, most, expired_by);
                    next = after;
                    went += more;
                }
                (next, went, true)
            });
            let (next, went, may_go_on) = step.await?;
            from = next;
            gone += went;
            if !may_go_on {
                return Ok(gone);
            }
            tokio::task::yield_now().await;
        }
        *self.0.reaper.scanned.lock() = Some(scan);
        if graves.ranges > 0 {
            gone += self.take_out_ranges().await?;
        }
        if gone.total() > 0 {
            self.sweep().await?;
        }
        Ok(gone)
    }

    /// Removes the keys outside the interest from the state, in slices. Returns the number of keys removed.
    pub(in crate::tree) async fn take_out_unheld(&self) -> Result<u64, Error> {
        let _one = self.0.reaper.horizon.lock().await;
        let (mut from, mut dropped) = (Some(0), 0);
        while let Some(first) = from {
            let (applied, most) = (self.0.applied.clone(), self.0.limits.reap_slots);
            let step = self.0.tasks.blocking(move || {
                let (mut next, mut went) = (Some(first), 0);
                for _ in 0..SLICES_PER_STEP {
                    let Some(at) = next else { break };
                    let (after, more) = applied.write().drop_unheld(at, most);
                    next = after;
                    went += more;
                }
                (next, went)
            });
            let (next, went) = step.await?;
            from = next;
            dropped += went;
            tokio::task::yield_now().await;
        }
        self.sweep().await?;
        Ok(dropped)
    }

    async fn take_out_ranges(&self) -> Result<Graves, Error> {
        let (applied, most) = (self.0.applied.clone(), self.0.limits.reap_slots);
        let taken = self.0.tasks.blocking(move || {
            let (mut went, mut after) = (Graves::default(), None::<Box<[u8]>>);
            loop {
                let (next, more) = applied.write().reap_ranges(after.as_deref(), most);
                went += more;
                after = next;
                if after.is_none() {
                    return went;
                }
            }
        });
        taken.await
    }

    /// Frees the slots of removed entries, once there are enough of them.
    pub(super) async fn sweep(&self) -> Result<(), Error> {
        let (applied, most) = (self.0.applied.clone(), self.0.limits.reap_slots);
        let swept = self.0.tasks.blocking(move || {
            applied.settle();
            if !applied.write().begin_sweep() {
                return;
            }
            while applied.read().sweep_some() {}
            while applied.write().end_sweep(most) {}
        });
        swept.await
    }
}

impl Default for ReapTerms {
    /// Returns the terms for a log without consumers.
    fn default() -> Self {
        Self {
            dry_run: false,
            acknowledged: Lsn::new(u64::MAX),
            slowest: None,
            unheard: None,
            filled: None,
            unfilled: None,
            expiry_mark: None,
        }
    }
}
