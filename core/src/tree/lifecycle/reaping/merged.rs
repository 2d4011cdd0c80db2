//! The part of a pass that concerns merged values: it reaps removed contributions, and removes expired values by writes.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::pass::{ReapTerms, SLICES_PER_STEP};
use crate::error::Error;
use crate::id::{ClusterId, OriginTag, SeedNumber};
use crate::tree::merged::{CleanupRules, Outdated};
use crate::tree::replication::late_removals::LateRemovals;
use crate::tree::store::ContributionScan;
use crate::tree::{Pipeline, Transaction, Tree};

/// The most keys that are cleaned up in one round, during which other writers wait.
const KEYS_PER_ROUND: usize = 256;

/// The result of a pass over the merged values.
#[derive(Debug, Default)]
pub(super) struct MergedOutcome {
    pub(super) reaped_contributions: u64,
    /// The number of expired values that the pass has removed, and of those that remain.
    pub(super) expired_gone: u64,
    pub(super) expired_left: u64,
    pub(super) awaited: Vec<ClusterId>,
    pub(super) has_open_removals: bool,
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
    /// Does nothing in a tree without merged values.
    pub(super) async fn reap_merged(&self, terms: &ReapTerms) -> Result<MergedOutcome, Error> {
        let mut outcome = MergedOutcome::default();
        let has_merged_values = self.0.applied.read().has_merged_values();
        let Some(names) = self.members().filter(|_| has_merged_values) else { return Ok(outcome) };
        let members: BTreeSet<OriginTag> = names.keys().copied().collect();
        let scan = self.take_out_contributions(members.clone(), terms.filled).await?;
        outcome.reaped_contributions = scan.reaped;
        outcome.awaited = scan.awaited.iter().filter_map(|site| names.get(site).cloned()).collect();
        outcome.has_open_removals = scan.has_open_removals;
        // A site that may be an older copy, or that lacks data, does not write on its own.
        let may_write = terms.unheard.is_none()
            && self.closed_limit().is_none()
            && self.0.seeds.wish().is_none()
            && self.check_writable().is_ok();
        if !may_write {
            return Ok(outcome);
        }
        for keys in scan.to_repeat.chunks(KEYS_PER_ROUND) {
            let finished = self.run(LateRemovals { rule: scan.rule.clone(), keys: keys.to_vec() }).await;
            if let Some(error) = finished.outcomes.iter().find_map(|result| result.as_ref().err()) {
                self.log_failed_cleanup(error);
                break;
            }
        }
        self.clean_up(members, &mut outcome).await;
        if let Some(key) = scan.unconfirmed {
            let confirmed = self.transact(move |transaction| {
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
        let mut scan = ContributionScan {
            covered,
            rule: self.repeat_rule(&members),
            members,
            dropped: self.dropped_contributions(),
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
    async fn clean_up(&self, members: BTreeSet<OriginTag>, outcome: &mut MergedOutcome) {
        let lacks_writes = self.0.letters.as_ref().is_some_and(|letters| !letters.dropped().get().is_empty());
        let horizon = self.0.applied.read().progress().reaped;
        let rules = CleanupRules { own: self.0.identity.origin(), members, horizon, lacks_writes };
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
            let finished = self.run(Cleanup { rules: rules.clone(), keys }).await;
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
                let parts = state.parts(&merged.key);
                *expired += u64::from(parts.merged_until <= now);
                if rules.outdated(&parts).is_some() && state.interest().contains(&merged.key) {
                    keys.push((Bytes::copy_from_slice(&merged.key), None));
                }
            }
            id += 1;
        }
        (id < limit).then_some(id)
    }

    fn log_failed_cleanup(&self, error: &Error) {
        let tree = &self.0.identity.tree;
        tracing::warn!(%tree, %error, "cannot clean up merged values; the next collection tries again");
    }
}
