//! Repairs the keys in which this site differs from a peer, using the peer's entries.
//!
//! A repair compares the two sites, fetches the differing keys with their values, and judges each of them again
//! (`plan`). The resulting changes keep the origin and timestamp of the original writes (`change`). They are not written
//! to the log, so no other site receives them. Instead, they become durable in a snapshot (`commit`).

mod change;
mod commit;
mod plan;
mod report;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::future::BoxFuture;

use self::plan::RepairPlan;
#[cfg(test)]
pub(super) use self::plan::{Decision, decide};
pub use self::report::{KeyRepair, Prefer, RepairOptions, RepairOutcome, RepairReport};
use super::Comparisons;
use super::background::Refusals;
use super::run::{Comparison, MOST_FOUND, Replica};
use crate::causal::VersionVector;
use crate::error::{Error, ErrorKind};
use crate::id::OriginTag;
use crate::tree::store::SumTerms;

/// The number of keys that a repair changes without `force`. More suggest a cause that should be understood first.
const MAX_KEYS_WITHOUT_FORCE: usize = 1_000;
/// The size of the values at which a repair leaves the remaining keys to the next run. They are all held in memory.
const MAX_REPAIR_BYTES: u64 = 64 * 1024 * 1024;
/// The same limit when memory is nearly full.
const MIN_REPAIR_BYTES: u64 = 4 * 1024 * 1024;
/// The size of the keys in one request, which has to fit into the first frame of a link.
const REQUEST_BYTES: usize = 16 * 1024;
/// The size of a key in a request, in addition to its bytes.
const KEY_OVERHEAD: usize = 3;

impl<'a> Comparisons<'a> {
    /// Repairs this tree with the entries of another site. Writes of the `barred` origins are not accepted.
    ///
    /// Applications call `Cluster::repair`, which also checks the rights of the peer and documents the errors.
    pub async fn repair_from(
        self,
        other: &dyn Replica,
        options: &RepairOptions,
        barred: &BTreeSet<OriginTag>,
    ) -> Result<RepairReport, Error> {
        self.repair_from_boxed(other, options, barred).await
    }

    #[inline(never)]
    fn repair_from_boxed(
        self,
        other: &'a dyn Replica,
        options: &'a RepairOptions,
        barred: &'a BTreeSet<OriginTag>,
    ) -> BoxFuture<'a, Result<RepairReport, Error>> {
        Box::pin(async move {
            other.check_repair_support()?;
            self.check_repairable(options)?;
            // Sums come from stored digests, which hide the damage that no read has met yet.
            self.tree.check_values().await?;
            // The comparison waits for writes in transit, so a peer with working links has all of these when it ends.
            let applied = self.newest_writes_to_await();
            let Comparison { verified, refused, terms, refusals, differing, .. } =
                self.compare_entries(other).await?;
            // Damaged values are known without a listing, which covers only some of the ranges after a file is lost.
            let damaged = self.damaged_values(&terms.interest).await?.into_iter().map(|(key, _)| key);
            let differing = Vec::from_iter(damaged.chain(differing).collect::<BTreeSet<_>>());
            let era = self.era()?;
            // A delete that arrives from now on must keep its tombstone until the changes are applied. Otherwise nothing
            // would show that it is newer than the peer's value.
            let guard = self.applied.read().begin_reading();
            let mut plan = RepairPlan::new(options.prefer, barred.clone(), applied, self.max_skew_ms());
            let wanted = &differing[..differing.len().min(MOST_FOUND)];
            let planned = self.plan_repair(other, (&terms, &refusals), wanted, &mut plan).await?;
            let altered = plan.altered_keys();
            let (changes, mut keys) = plan.finish();
            if !options.dry_run && !changes.is_empty() {
                if altered > MAX_KEYS_WITHOUT_FORCE && !options.force {
                    return Err(self.needs_force(altered));
                }
                self.check_repairable(options)?;
                let changed = self.commit_repair(changes, era, guard, other.site().clone()).await?;
                for (stored_key, key) in &mut keys {
                    if key.outcome == RepairOutcome::Repaired && !changed.contains(stored_key) {
                        key.outcome = RepairOutcome::Superseded;
                    }
                }
            }
            let in_flight = verified.on_their_way.into_iter();
            let in_flight = in_flight.map(|found| KeyRepair { found, outcome: RepairOutcome::InFlight });
            let mut keys: Vec<KeyRepair> = keys.into_iter().map(|(_, key)| key).chain(in_flight).collect();
            keys.extend(
                refused.into_iter().map(|found| KeyRepair { found, outcome: RepairOutcome::Refused }),
            );
            keys.sort_by(|one, other| one.found.key.cmp(&other.found.key));
            let left_out = verified.left_out + (differing.len() - planned) as u64;
            Ok(RepairReport {
                compared: verified.keys,
                keys,
                left_out,
                dry_run: options.dry_run,
                interest: terms.interest,
            })
        })
    }

    /// Returns the newest write of each origin, except for sealed and removed sites, whose last writes a peer may never get.
    fn newest_writes_to_await(self) -> VersionVector {
        let (members, mut newest) = (self.tree.members(), self.tree.0.writer.observed());
        for (origin, marks) in self.applied.read().progress().watermarks.iter() {
            newest.raise(origin, marks.iter().map(|(_, mark)| mark.hlc).max().unwrap_or_default());
        }
        newest
            .iter()
            .filter(|(origin, _)| members.as_ref().is_none_or(|members| members.contains_key(origin)))
            .collect()
    }

    fn check_repairable(self, options: &RepairOptions) -> Result<(), Error> {
        if self.seeds.catching_up.load(Ordering::SeqCst) {
            // Its own missing writes would look like damage, but the log has to be brought past them by a seed.
            let message = format!(
                "tree {} was restored from a backup and is still catching up; repair it when that has finished",
                self.identity.tree
            );
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        if options.dry_run {
            return Ok(());
        }
        self.seeds.check_writable()?;
        self.tree.check_growth(0)
    }

    /// Lists `keys` on both sites and adds them to the plan. Returns how many of them fit.
    async fn plan_repair(
        self,
        other: &dyn Replica,
        (terms, refusals): (&SumTerms, &Refusals),
        keys: &[Bytes],
        plan: &mut RepairPlan,
    ) -> Result<usize, Error> {
        let mut planned = 0;
        // The values are held by the plan, then by the state, and once more while they are written to a file.
        let max_bytes = (self.limits.memory.room_with(0) / 4).clamp(MIN_REPAIR_BYTES, MAX_REPAIR_BYTES);
        while planned < keys.len() && plan.bytes() < max_bytes {
            let batch = next_request(&keys[planned..]);
            let here = self.list_keys(terms, batch).await?;
            let there = other.list_keys(terms, &batch[..here.answered_keys]).await?;
            if !(1..=here.answered_keys).contains(&there.answered_keys) {
                let message = format!("{} sent entries for different keys than requested", other.site());
                return Err(Error::new(ErrorKind::Invalid, message));
            }
            let background = self.background([&here, &there], refusals.clone());
            plan.add(
                &batch[..there.answered_keys],
                [&here, &there],
                &background,
                &self.intact_copies(&there),
            )?;
            planned += there.answered_keys;
        }
        Ok(planned)
    }

    fn needs_force(self, keys: usize) -> Error {
        let message = format!(
            "the repair would change {keys} keys of tree {}, which is more than {MAX_KEYS_WITHOUT_FORCE}; nothing was \
             changed. Review them with --dry-run, then repeat the command with --force",
            self.identity.tree
        );
        Error::new(ErrorKind::Conflict, message)
    }
}

/// Returns the leading keys that fit into one request, and at least one.
fn next_request(keys: &[Bytes]) -> &[Bytes] {
    let mut bytes = 0;
    let fitting = keys.iter().take_while(|key| {
        let fits = bytes < REQUEST_BYTES;
        bytes += key.len() + KEY_OVERHEAD;
        fits
    });
    &keys[..fitting.count()]
}
