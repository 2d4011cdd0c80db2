//! [`Tree::reap`]: one pass of tombstone removal. For merged values, it reaps removed contributions, and removes
//! expired values by writes.

use std::collections::BTreeSet;
use std::sync::Weak;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::allowance::MemoryAllowance;
use super::home_horizon::HomeHorizon;
use super::horizon::Horizon;
use super::report::{ReapHold, ReapReport};
use super::silent_sites::SilenceWatch;
use crate::error::Error;
use crate::id::{ClusterId, Hlc, Lsn, OriginTag, SeedNumber};
use crate::logging::redacted;
use crate::tree::merged::{CleanupRules, Outdated, Pipeline, Transaction};
use crate::tree::replication::late_removals::LateRemovals;
use crate::tree::store::{ContributionScan, Graves, State};
use crate::tree::{Tree, TreeHome};

/// The number of slices to process before yielding to other tasks.
const SLICES_PER_STEP: usize = 8;
/// The most keys that are cleaned up in one round, during which other writers wait.
pub(super) const KEYS_PER_ROUND: usize = 256;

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
    /// Locked for the whole of a pass.
    pub(super) horizon: tokio::sync::Mutex<Horizon>,
    scanned: Mutex<Option<LastScan>>,
    last: Mutex<Option<ReapReport>>,
    /// The time up to which expiry events have been published, for as long as their publisher runs.
    pub(super) announced: Mutex<Weak<u64>>,
    pub(super) home: Mutex<HomeHorizon>,
    pub(super) allowance: MemoryAllowance,
    pub(super) silence: SilenceWatch,
}

/// The inputs of the last full scan. Another scan would find nothing unless one of them has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LastScan {
    reaped: Hlc,
    expired_by: u64,
    /// The seed epoch. A seed may add older tombstones.
    epoch: u64,
}

/// The result of a pass over the merged values.
#[derive(Debug, Default)]
struct MergedOutcome {
    reaped_contributions: u64,
    /// The number of expired values that the pass has removed, and of those that remain.
    expired_gone: u64,
    expired_left: u64,
    awaited: Vec<ClusterId>,
    has_open_removals: bool,
}

/// Removes the outdated parts of keys, one key per step.
struct Cleanup {
    rules: CleanupRules,
    /// Each key, with the part that its step has removed.
    keys: Vec<(Bytes, Option<Outdated>)>,
}

impl Pipeline for Cleanup {
    fn steps(&self) -> usize {
        self.keys.len()
    }

    fn bytes(&self) -> usize {
        self.keys.iter().map(|(key, _)| key.len()).sum()
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        let (key, removed) = &mut self.keys[step];
        *removed = transaction.remove_outdated(key, &self.rules)?;
        Ok(())
    }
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
        self.reap_boxed(terms).await
    }

    #[inline(never)]
    fn reap_boxed<'a>(&'a self, terms: &'a ReapTerms) -> BoxFuture<'a, Result<ReapReport, Error>> {
        Box::pin(async move {
            let mut horizon = self.0.reaper.horizon.lock().await;
            // Get the promise before reading the frontier. Any later write has a higher HLC.
            let closed = self.local_closed().await;
            let (mut held_by, complete) = self.raise_reaped(&mut horizon, terms, closed);
            // Read before the removal, so that the allowance does not count values that the next pass frees anyway.
            let mut expired_by = self.oldest_kept().min(self.announced_until().unwrap_or(u64::MAX));
            if let Some((sink, mark)) = terms.expiry_mark.as_ref().filter(|(_, mark)| *mark < expired_by) {
                if held_by == ReapHold::Age && self.0.applied.read().expires_between(*mark, expired_by) {
                    held_by = ReapHold::Consumer(sink.clone());
                }
                expired_by = *mark;
            }
            let may_go = !terms.dry_run && self.letters().forget_outlived().await;
            let (mut gone, merged) = if may_go {
                self.remove_reapable(terms, closed, expired_by).await?
            } else {
                Default::default()
            };
            gone +=
                Graves { tombstones: merged.reaped_contributions, expired: merged.expired_gone, ranges: 0 };
            self.0.gauges.reaped(gone);
            if !terms.dry_run {
                self.measure_held_memory(expired_by, &held_by).await?;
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
        })
    }

    async fn remove_reapable(
        &self,
        terms: &ReapTerms,
        closed: Hlc,
        expired_by: u64,
    ) -> Result<(Graves, MergedOutcome), Error> {
        let silent = self.silent_sites();
        let overdue = self.overdue_horizon(&silent, closed);
        let may_discard = self.may_write_upkeep(terms, !silent.is_empty());
        if let Err(error) = self.discard_freed_values(may_discard).await {
            self.log_failed_cleanup(&error);
        }
        let mut gone = self.take_out_dead(terms.filled, expired_by).await?;
        let skips_sites = overdue > Hlc::ZERO && !silent.is_empty();
        if skips_sites {
            self.expect_late_extensions();
        }
        let merged = self.reap_merged(terms, if skips_sites { overdue } else { Hlc::ZERO }).await?;
        // This comes last, because the cleanup releases the values whose extensions have ended.
        let freed = self.free_overdue(expired_by.min(overdue.millis())).await?;
        if freed > 0 {
            // Some of the new tombstones may be old enough for the next scan.
            *self.0.reaper.scanned.lock() = None;
        }
        gone.expired += freed;
        Ok((gone, merged))
    }

    /// A site that lacks data does not write on its own. One that may be an older copy does so only if it is urgent.
    fn may_write_upkeep(&self, terms: &ReapTerms, is_urgent: bool) -> bool {
        (terms.unheard.is_none() || is_urgent)
            && self.closed_limit().is_none()
            && self.0.seeds.wish().is_none()
            && self.check_writable().is_ok()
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
        let is_pinned = self.seeds().has_resumable_seed();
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
        let home = self.home_horizon(state).unwrap_or_default();
        let (own, frontier) = (self.0.identity.origin(), &state.progress().frontier);
        let origins = self.members()?.into_iter().map(|(origin, name)| {
            // The local promise accounts for writes that have an HLC but are not applied yet.
            let promised = if origin == own { closed } else { home.promise(origin) };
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
        let kept = u64::try_from(self.minimum_tombstone_age().as_millis()).unwrap_or(u64::MAX);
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
        let last = *self.0.reaper.scanned.lock();
        let (graves, scan, same) = {
            let state = self.0.applied.read();
            let (reaped, epoch) = (state.progress().reaped, self.0.seeds.epoch());
            let scan = LastScan { reaped, expired_by, epoch };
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
        let dropped = self.sum_slices(|tree, at, most| tree.0.applied.write().drop_unheld(at, most)).await?;
        self.sweep().await?;
        Ok(dropped)
    }

    /// Calls `visit` with the start and the size of each slice of the entries, and adds up the numbers that it returns
    /// with the start of the next slice.
    pub(super) async fn sum_slices(
        &self,
        visit: impl Fn(&Self, usize, usize) -> (Option<usize>, u64) + Copy + Send + 'static,
    ) -> Result<u64, Error> {
        let (mut from, mut total) = (Some(0), 0);
        while from.is_some() {
            let tree = self.clone();
            let step = self.0.tasks.blocking(move || {
                let (mut next, mut sum) = (from, total);
                for _ in 0..SLICES_PER_STEP {
                    let Some(at) = next else { break };
                    let (after, more) = visit(&tree, at, tree.0.limits.reap_slots);
                    (next, sum) = (after, sum + more);
                }
                (next, sum)
            });
            (from, total) = step.await?;
            tokio::task::yield_now().await;
        }
        Ok(total)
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

    /// Removes nothing in a tree without merged values.
    async fn reap_merged(&self, terms: &ReapTerms, overdue: Hlc) -> Result<MergedOutcome, Error> {
        let mut outcome = MergedOutcome::default();
        let has_merged_values = self.0.applied.read().has_merged_values();
        let Some(names) = self.members().filter(|_| has_merged_values) else { return Ok(outcome) };
        let members: BTreeSet<OriginTag> = names.keys().copied().collect();
        let scan = self.take_out_contributions(members.clone(), terms.filled).await?;
        outcome.reaped_contributions = scan.reaped;
        outcome.awaited = scan.awaited.iter().filter_map(|site| names.get(site).cloned()).collect();
        if !self.home().accepts_writes() {
            return Ok(outcome);
        }
        outcome.has_open_removals = scan.has_open_removals;
        if !self.may_write_upkeep(terms, overdue > Hlc::ZERO) {
            return Ok(outcome);
        }
        for keys in scan.to_repeat.chunks(KEYS_PER_ROUND) {
            let finished =
                self.run_for_upkeep(LateRemovals { rule: scan.rule.clone(), keys: keys.to_vec() }).await;
            if let Some(error) = finished.outcomes.iter().find_map(|result| result.as_ref().err()) {
                self.log_failed_cleanup(error);
                break;
            }
        }
        // A home looks after the deadlines of all sites.
        let members = if self.home() == TreeHome::None { members } else { BTreeSet::new() };
        self.clean_up(members, overdue, &mut outcome).await;
        if let Some(key) = scan.unconfirmed {
            let confirmed = self.transact_for_upkeep(move |transaction| {
                transaction.confirm_removals(&key);
                Ok(())
            });
            if let Err(error) = confirmed.await {
                self.log_failed_cleanup(&error);
            }
        }
        Ok(outcome)
    }

    async fn take_out_contributions(
        &self,
        members: BTreeSet<OriginTag>,
        filled: Option<SeedNumber>,
    ) -> Result<ContributionScan, Error> {
        let (own, frontier) = (self.0.identity.origin(), self.0.applied.read().claimed().frontier);
        let others = members.iter().copied().chain(self.sealed_origins()).filter(|site| *site != own);
        let covered = others.map(|site| (site, frontier.get(site))).collect();
        let members = &members - &self.0.reaper.home.lock().aware;
        let mut scan = ContributionScan {
            covered,
            rule: self.repeat_rule(&members),
            members,
            dropped: self.letters().dropped_contributions(),
            ..ContributionScan::default()
        };
        let mut from = self.0.applied.read().has_removals().then_some(0);
        while from.is_some() {
            let (tree, most) = (self.clone(), self.0.limits.reap_slots);
            let step = self.0.tasks.blocking(move || {
                let (mut next, mut scan) = (from, scan);
                for _ in 0..SLICES_PER_STEP {
                    let Some(at) = next else { break };
                    let mut state = tree.0.applied.write();
                    if !tree.is_known_to_sinks(filled) {
                        return (None, scan);
                    }
                    next = state.reap_contributions(at, most, &mut scan);
                }
                (next, scan)
            });
            (from, scan) = step.await?;
            tokio::task::yield_now().await;
        }
        if scan.reaped > 0 {
            self.sweep().await?;
        }
        Ok(scan)
    }

    /// Removes the expired values and unused deadlines that this site is responsible for.
    async fn clean_up(&self, members: BTreeSet<OriginTag>, overdue: Hlc, outcome: &mut MergedOutcome) {
        let lacks_writes = self.0.letters.as_ref().is_some_and(|letters| !letters.dropped().get().is_empty());
        let reaped = self.0.applied.read().progress().reaped;
        let horizon = self.announced_until().map_or(reaped, Hlc::from_millis).min(reaped);
        let rules = CleanupRules { own: self.0.identity.origin(), members, horizon, overdue, lacks_writes };
        let mut from = Some(0);
        while from.is_some() {
            let mut keys = Vec::new();
            while let Some(first) = from.filter(|_| keys.len() < KEYS_PER_ROUND) {
                from = self.find_outdated(first, &rules, &mut keys, &mut outcome.expired_left);
                tokio::task::yield_now().await;
            }
            if keys.is_empty() {
                return;
            }
            let finished = self.run_for_upkeep(Cleanup { rules: rules.clone(), keys }).await;
            let steps = finished.pipeline.keys.iter().zip(&finished.outcomes);
            let gone =
                steps.filter(|((_, part), result)| *part == Some(Outdated::Value) && result.is_ok()).count();
            outcome.expired_gone += gone as u64;
            outcome.expired_left = outcome.expired_left.saturating_sub(gone as u64);
            if let Some(error) = finished.outcomes.iter().find_map(|result| result.as_ref().err()) {
                self.log_failed_cleanup(error);
                if finished.outcomes.iter().all(Result::is_err) {
                    return;
                }
            }
        }
    }

    /// Adds the outdated keys in one slice of the index to `keys`, and counts the expired values in it. Returns the
    /// start of the next slice, or `None` at the end.
    fn find_outdated(
        &self,
        from: usize,
        rules: &CleanupRules,
        keys: &mut Vec<(Bytes, Option<Outdated>)>,
        expired: &mut u64,
    ) -> Option<usize> {
        let (now, state) = (self.0.clock.wall_millis(), self.0.applied.read());
        let (limit, mut id) = (state.merged_id_limit(), from);
        while id < limit.min(from + self.0.limits.reap_slots) && keys.len() < KEYS_PER_ROUND {
            let merged = u32::try_from(id).ok().and_then(|id| state.merged_key(id));
            if let Some(merged) = merged.filter(|merged| merged.own.is_some()) {
                let parts = state.parts(merged.key());
                *expired += u64::from(parts.merged_until <= now);
                if rules.outdated(&parts).is_some() && state.interest().contains(merged.key()) {
                    keys.push((Bytes::copy_from_slice(merged.key()), None));
                }
            }
            id += 1;
        }
        (id < limit).then_some(id)
    }

    fn log_failed_cleanup(&self, error: &Error) {
        let tree = &self.0.identity.tree;
        tracing::warn!(%tree, error = redacted(error), "cannot clean up merged values; the next collection tries again");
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
