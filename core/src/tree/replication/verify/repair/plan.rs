//! [`RepairPlan`]: decides what to change, given both sites' entries for the keys that differ. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::change::{EntryChange, EntryChanges};
use super::report::{KeyRepair, Prefer, RepairOutcome};
use crate::causal::VersionVector;
use crate::error::Error;
use crate::id::{Lsn, OriginTag, Version};
use crate::record::merged::{self, Contribution, FORMAT_VERSION, is_merged_key};
use crate::tree::replication::contribution_pairs::pairs;
use crate::tree::replication::verify::background::Background;
use crate::tree::replication::verify::contributions::{Mismatch, compare_one};
use crate::tree::replication::verify::difference::{Difference, Shown, Verdict};
use crate::tree::replication::verify::listing::Listing;
use crate::tree::replication::verify::run::Shows;
use crate::tree::replication::verify::unreadable::UNREADABLE;
use crate::tree::store::EntryImage;

/// What to do with a key, or with one contribution to a merged value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tree::replication::verify) enum Decision {
    /// Take the peer's write, which is newer.
    TakeNewer,
    /// Take the peer's value, even if this site has something else under the same version.
    TakePreferred,
    /// Delete the value. The real delete is unknown, so the tombstone gets the value's own version.
    Delete,
    /// Change nothing.
    Leave(RepairOutcome),
}

/// Decides one mismatch. `is_dropped_here` says whether this site has dropped the dead letter of the missing write.
pub(in crate::tree::replication::verify) fn decide(
    mismatch: &Mismatch,
    is_dropped_here: bool,
    prefer: Option<Prefer>,
) -> Option<Decision> {
    let difference = match mismatch.verdict {
        Verdict::Equal => return None,
        Verdict::OnItsWay => return Some(Decision::Leave(RepairOutcome::InFlight)),
        Verdict::Found(difference) => difference,
    };
    let version = |shown: Option<Shown>| shown.map(|shown| shown.version);
    let [here, there] = mismatch.shown;
    // A tombstone with the version of the value stands for a delete whose own version is unknown. An earlier repair or
    // a seed has left it, and copying the value back would undo that delete.
    let is_ambiguous = matches!(difference, Difference::Corrupt | Difference::DeletedOrLost)
        || version(here) == version(there);
    Some(match prefer {
        None if is_ambiguous => Decision::Leave(RepairOutcome::NeedsPreference),
        Some(Prefer::Here) if is_ambiguous => Decision::Leave(RepairOutcome::Kept),
        Some(Prefer::There) if is_ambiguous => match there.and_then(|there| there.value) {
            Some(_) => Decision::TakePreferred,
            None => Decision::Delete,
        },
        _ if version(here) > version(there) => Decision::Leave(RepairOutcome::RepairPeer),
        _ if difference == Difference::DeadLetter && !is_dropped_here => {
            Decision::Leave(RepairOutcome::DeadLetter)
        }
        _ => Decision::TakeNewer,
    })
}

/// The changes of a repair, and the outcome for each key.
pub(super) struct RepairPlan {
    prefer: Option<Prefer>,
    barred: BTreeSet<OriginTag>,
    /// The newest write of each origin that this site had when the repair began. It may have lost any of them.
    applied: VersionVector,
    /// How far clocks may be apart.
    skew_ms: u64,
    changes: EntryChanges,
    bytes: u64,
    /// How many of the changes only restore a damaged value.
    restored: usize,
    /// The first mismatch with each outcome, by stored key.
    outcomes: BTreeMap<(Bytes, RepairOutcome), Mismatch>,
}

impl RepairPlan {
    pub(super) fn new(
        prefer: Option<Prefer>,
        barred: BTreeSet<OriginTag>,
        applied: VersionVector,
        skew_ms: u64,
    ) -> Self {
        Self {
            prefer,
            barred,
            applied,
            skew_ms,
            changes: BTreeMap::new(),
            bytes: 0,
            restored: 0,
            outcomes: BTreeMap::new(),
        }
    }

    /// Returns the size of the changes so far.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the number of changes, without those that only restore a damaged value.
    pub(super) fn altered_keys(&self) -> usize {
        self.changes.len() - self.restored
    }

    /// Decides `keys`, which both listings must cover. For the `intact` ones, the peer's value matches the checksum that
    /// this site has stored.
    pub(super) fn add(
        &mut self,
        keys: &[Bytes],
        [here, there]: [&Listing; 2],
        background: &Background,
        intact: &BTreeSet<Bytes>,
    ) -> Result<(), Error> {
        let sites = [Shows::of(here, background)?, Shows::of(there, background)?];
        let now = here.reach.clock_ms.max(there.reach.clock_ms);
        let times = (now, now.saturating_add(self.skew_ms));
        for key in keys {
            let change = if is_merged_key(key) {
                self.plan_merged(key, &sites)
            } else if intact.contains(key) {
                self.plan_restore(key, &sites).or_else(|| self.plan_plain(key, &sites, times))
            } else {
                self.plan_plain(key, &sites, times)
            };
            if let Some(change) = change {
                self.bytes += change.bytes();
                self.changes.insert(key.clone(), change);
            }
        }
        Ok(())
    }

    /// Returns the changes, and the outcomes together with the keys under which their entries are stored.
    pub(super) fn finish(self) -> (EntryChanges, Vec<(Bytes, KeyRepair)>) {
        let outcomes = self.outcomes.into_iter().map(|((key, outcome), mismatch)| {
            let found = mismatch.describe(&key);
            (key, KeyRepair { found, outcome })
        });
        (self.changes, outcomes.collect())
    }

    fn note(&mut self, key: &Bytes, mismatch: Mismatch, decision: Decision) {
        let outcome = if let Decision::Leave(outcome) = decision { outcome } else { RepairOutcome::Repaired };
        self.outcomes.entry((key.clone(), outcome)).or_insert(mismatch);
    }

    /// Checks that this site may take a state that consists of the writes with these versions.
    fn admit(
        &self,
        decision: Decision,
        mismatch: &Mismatch,
        [here, there]: [&Shows<'_>; 2],
        versions: &[Version],
    ) -> Decision {
        if !matches!(decision, Decision::TakeNewer | Decision::TakePreferred) {
            return decision;
        }
        if versions.iter().any(|version| self.barred.contains(&version.origin)) {
            return Decision::Leave(RepairOutcome::NotPermitted);
        }
        // A write that is still in transit must not become visible before the writes that it depends on.
        let has_arrived = |version: &Version| here.reach.frontier.get(version.origin) >= version.hlc;
        let is_settled = versions.iter().all(has_arrived) && !self.may_be_outdated(mismatch, here, there);
        if is_settled { decision } else { Decision::Leave(RepairOutcome::InFlight) }
    }

    /// Returns whether the write that this site has lost may be newer than the peer's state of the key.
    ///
    /// Suppose that this site applied `k = 2` and then lost the key, while the peer still has `k = 1`. Nothing here shows
    /// that `k = 2` existed, and no link sends it again. Taking `k = 1` would leave the sites different, and would
    /// replace the newer value at the destinations of sinks.
    fn may_be_outdated(&self, mismatch: &Mismatch, here: &Shows<'_>, there: &Shows<'_>) -> bool {
        let [ours, theirs] = mismatch.shown.map(|shown| shown.map(|shown| shown.version));
        let Some(theirs) = theirs.filter(|theirs| ours != Some(*theirs)) else { return false };
        self.applied.iter().any(|(origin, newest)| {
            // The peer may have a dead letter of a write, unless this site has one that is at least as old.
            let before_letters = newest.min(here.reach.claimed.get(origin));
            let is_behind =
                there.reach.frontier.get(origin) < newest || there.reach.claimed.get(origin) < before_letters;
            is_behind && newest >= theirs.hlc
        })
    }

    /// Replaces a damaged value with the peer's intact copy. That needs no preference, because it is the same write.
    fn plan_restore(&mut self, key: &Bytes, [here, there]: &[Shows<'_>; 2]) -> Option<EntryChange> {
        // Compare at time zero, because even an expired value keeps its file damaged until it is removed.
        let mismatch = here.mismatch(there, key, (0, 0))?;
        let row =
            there.rows.get(&key[..]).filter(|_| mismatch.verdict == Verdict::Found(Difference::Corrupt))?;
        self.note(key, mismatch, Decision::TakePreferred);
        self.restored += 1;
        let (value, version, deadline_ms) =
            (Some(Bytes::copy_from_slice(&row.stored_value).into()), row.version, row.deadline_ms);
        Some(EntryChange::Plain(EntryImage { key: key.clone(), value, version, lsn: Lsn::ZERO, deadline_ms }))
    }

    fn plan_plain(
        &mut self,
        key: &Bytes,
        [here, there]: &[Shows<'_>; 2],
        times: (u64, u64),
    ) -> Option<EntryChange> {
        let mismatch = here.mismatch(there, key, times)?;
        if mismatch.verdict != Verdict::Equal
            && there.rows.get(&key[..]).is_some_and(|row| row.value == Some(UNREADABLE))
        {
            self.note(key, mismatch, Decision::Leave(RepairOutcome::RepairPeer));
            return None;
        }
        let decision = decide(&mismatch, here.dropped.contains(mismatch.missing, key), self.prefer)?;
        let [our_version, their_version] = mismatch.shown.map(|shown| shown.map(|shown| shown.version));
        let decision = self.admit(decision, &mismatch, [here, there], their_version.as_slice());
        self.note(key, mismatch, decision);
        let tombstone = |version| EntryImage {
            key: key.clone(),
            value: None,
            version,
            lsn: Lsn::ZERO,
            deadline_ms: None,
        };
        let entry = match decision {
            Decision::Leave(_) => return None,
            Decision::Delete => tombstone(our_version?),
            Decision::TakeNewer | Decision::TakePreferred => {
                // If the peer's entry has another version, the last write is a range delete.
                let version = their_version?;
                let row = there.rows.get(&key[..]);
                let discarded = row.filter(|row| row.discarded_by() == Some(version));
                match row.filter(|row| row.version == version && row.value.is_some()) {
                    Some(row) => EntryImage {
                        // Copy the value, so that it does not keep the whole frame in memory.
                        value: Some(Bytes::copy_from_slice(&row.stored_value).into()),
                        deadline_ms: row.deadline_ms,
                        ..tombstone(version)
                    },
                    None => tombstone(discarded.map_or(version, |row| row.version)),
                }
            }
        };
        Some(EntryChange::Plain(entry))
    }

    fn plan_merged(&mut self, key: &Bytes, [here, there]: &[Shows<'_>; 2]) -> Option<EntryChange> {
        let [our_row, their_row] = [here, there].map(|site| site.rows.get(&key[..]).copied());
        let [our_value, their_value] =
            [our_row, their_row].map(|row| row.map(|row| &row.stored_value[..]).unwrap_or_default());
        let is_peer_valid =
            their_row.is_none_or(|row| merged::check(key, their_value, row.version.hlc).is_ok());
        let sides = |missing| [here.side(key, None, missing), there.side(key, None, missing)];
        let (mut incoming, mut preferred) = (vec![FORMAT_VERSION], vec![FORMAT_VERSION]);
        for (ours, theirs) in pairs(our_value, their_value) {
            let Some(mismatch) = compare_one(ours, theirs, sides) else { continue };
            let is_dropped_here = here.dropped.contains(mismatch.missing, key);
            let decision = match decide(&mismatch, is_dropped_here, self.prefer) {
                None => continue,
                Some(_) if !is_peer_valid => Decision::Leave(RepairOutcome::RepairPeer),
                Some(decision) => {
                    self.admit(decision, &mismatch, [here, there], &theirs.map(writes_of).unwrap_or_default())
                }
            };
            self.note(key, mismatch, decision);
            match (decision, ours, theirs) {
                (Decision::Delete, Some(ours), _) => ours.removed_by(ours.version()).encode(&mut incoming),
                (Decision::TakeNewer, _, Some(theirs)) => theirs.encode(&mut incoming),
                (Decision::TakePreferred, _, Some(theirs)) => {
                    theirs.encode(&mut incoming);
                    theirs.encode(&mut preferred);
                }
                _ => {}
            }
        }
        (incoming.len() > 1).then_some(EntryChange::Merged { incoming, preferred })
    }
}

/// Returns the writes that a contribution consists of: its value if that is live, and its removal.
fn writes_of(contribution: Contribution<'_>) -> Vec<Version> {
    let value = contribution.is_live().then(|| contribution.version());
    value.into_iter().chain(contribution.removal.map(|removal| removal.by)).collect()
}
