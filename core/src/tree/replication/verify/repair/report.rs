//! The options and the result of a repair.

use crate::record::Interest;
use crate::tree::KeyDifference;

/// The site whose state wins when the versions cannot tell which one is right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prefer {
    /// This site is right, so such keys are left unchanged.
    Here,
    /// The peer is right. Its values are copied, and keys that it does not have are deleted.
    There,
}

/// The options of a repair.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepairOptions {
    /// Reports what a repair would do, without changing anything.
    pub dry_run: bool,
    /// Decides the keys that are corrupt, or either deleted or lost. Without a preference, they are only reported.
    pub prefer: Option<Prefer>,
    /// Allows changing more than 1,000 keys.
    pub force: bool,
}

/// What a repair did with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum RepairOutcome {
    /// The key now has the peer's state. In a dry run, it would get that state.
    Repaired,
    /// A newer write arrived during the repair, and was kept.
    Superseded,
    /// The newer write is still being replicated, so the key could not be compared. Or the peer has not received all
    /// writes that this site has, so its state of the key may be older than the lost one.
    InFlight,
    /// The peer is the site that needs the repair.
    RepairPeer,
    /// Either site may be right. Set [`RepairOptions::prefer`] to decide.
    NeedsPreference,
    /// Either site may be right, and this one was preferred. The peer needs a repair that prefers this site too.
    Kept,
    /// The write is waiting as a dead letter on this site. Replay or drop it.
    DeadLetter,
    /// The write comes from a site that may not write to the tree here.
    NotPermitted,
    /// One of the two sites lacks a write and refuses it, because its origin is sealed or may not write there. Write or
    /// delete the key again.
    Refused,
}

impl RepairOutcome {
    /// Returns the machine-readable name of the outcome, such as `needs_preference`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Repaired => "repaired",
            Self::Superseded => "superseded",
            Self::InFlight => "in_flight",
            Self::RepairPeer => "repair_peer",
            Self::NeedsPreference => "needs_preference",
            Self::Kept => "kept",
            Self::DeadLetter => "dead_letter",
            Self::NotPermitted => "not_permitted",
            Self::Refused => "refused",
        }
    }
}

/// A key that differed, and what the repair did with it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyRepair {
    /// The key and its state on both sites before the repair.
    pub found: KeyDifference,
    /// What the repair did.
    pub outcome: RepairOutcome,
}

/// The result of a repair.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RepairReport {
    /// The number of live keys that were compared.
    pub compared: u64,
    /// The keys that differed or could not be compared, in key order. A merged value is listed once per outcome if its
    /// contributions have different outcomes.
    pub keys: Vec<KeyRepair>,
    /// The approximate number of keys that did not fit into this run. If it is not zero, run the repair again.
    pub left_out: u64,
    /// Whether this was a dry run, which changes nothing.
    pub dry_run: bool,
    /// The keys that both sites store. No others were compared.
    pub interest: Interest,
}

impl RepairReport {
    /// Returns the number of keys with the given outcome.
    pub fn count(&self, outcome: RepairOutcome) -> usize {
        self.keys.iter().filter(|key| key.outcome == outcome).count()
    }

    /// Returns the number of keys that are known to still differ.
    pub fn remaining(&self) -> usize {
        let repaired = if self.dry_run { 0 } else { self.count(RepairOutcome::Repaired) };
        self.keys.len()
            - repaired
            - self.count(RepairOutcome::Superseded)
            - self.count(RepairOutcome::InFlight)
    }
}
