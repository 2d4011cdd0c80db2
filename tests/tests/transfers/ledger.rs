//! [`Ledger`]: the transfers of a run, the answers to their callers, and which sites have shown them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use super::SITES;
use super::sagas::OpenSaga;

/// The prefix of the marker keys. The rest of such a key is the number of its transfer.
pub(super) const MARKERS: &str = "transfer/";
/// The accounts that each site has in a tree. The last is a counter, and the others are plain values.
pub(super) const ACCOUNTS: [&str; 3] = ["first", "second", "counter"];

pub(super) fn marker(number: usize) -> String {
    format!("{MARKERS}{number}")
}

pub(super) fn account(owner: usize, name: &str) -> String {
    format!("account/{owner}/{name}")
}

/// What is known about whether a transfer happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It was refused or aborted, or its saga has not been committed. No site may show it.
    Hidden,
    /// It is in progress, or its caller got no definite answer.
    Unknown,
    Acknowledged,
}

/// A change to the balance of one account.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) tree: &'static str,
    pub(super) account: String,
    pub(super) amount: i64,
}

#[derive(Clone, Debug)]
pub(super) struct Transfer {
    pub(super) origin: usize,
    /// The trees that get its marker.
    pub(super) trees: Vec<&'static str>,
    /// A debit and a credit of the same amount, or nothing for a plain put.
    pub(super) entries: Vec<Entry>,
    pub(super) outcome: Outcome,
}

/// The things that have to occur for the test to prove anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Occurrence {
    Run,
    WriteInOneTree,
    BatchInTwoTrees,
    BatchInThreeTrees,
    FailedCondition,
    UnknownOutcome,
    SagaCommitted,
    SagaCommittedAfterRestart,
    SagaAborted,
    SagaExpired,
    KillDuringBatch,
    /// A restarted site showed a batch of its own that it had not shown before it was killed.
    BatchCompletedAtRestart,
    Shutdown,
    DiskFailure,
    Cut,
    TreeCut,
    HeldPart,
    RelayedRecord,
    TrimmedLog,
    Seed,
    /// A partially seeded tree showed a part that another tree lacked.
    PartAheadInSeed,
    BackupChecked,
    Restore,
    /// A restored backup lacked batches of its own site that a peer had.
    BatchRecoveredFromPeer,
    CheckAfterChange,
    CheckOfTotals,
}

impl Occurrence {
    /// These occur with the default seeds.
    pub(super) const COMMON: [Self; 22] = [
        Self::WriteInOneTree,
        Self::BatchInTwoTrees,
        Self::BatchInThreeTrees,
        Self::FailedCondition,
        Self::SagaCommitted,
        Self::SagaCommittedAfterRestart,
        Self::SagaAborted,
        Self::SagaExpired,
        Self::KillDuringBatch,
        Self::Shutdown,
        Self::DiskFailure,
        Self::Cut,
        Self::TreeCut,
        Self::HeldPart,
        Self::RelayedRecord,
        Self::TrimmedLog,
        Self::Seed,
        Self::PartAheadInSeed,
        Self::BackupChecked,
        Self::Restore,
        Self::CheckAfterChange,
        Self::CheckOfTotals,
    ];
    /// These are required only of a run with many seeds.
    pub(super) const RARE: [Self; 3] =
        [Self::UnknownOutcome, Self::BatchCompletedAtRestart, Self::BatchRecoveredFromPeer];
}

pub(super) type SharedLedger = Arc<Mutex<Ledger>>;

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) transfers: Vec<Transfer>,
    /// For each site, the transfers that it has shown whole since it last lost its disk.
    pub(super) shown: [BTreeSet<usize>; SITES],
    /// For each site, the transfers that its readers look for.
    pub(super) awaited: [BTreeSet<usize>; SITES],
    /// For each site, its prepared sagas by the number of their transfer.
    pub(super) sagas: [BTreeMap<usize, OpenSaga>; SITES],
    /// Whether clients begin new transfers.
    pub(super) is_open: bool,
    pub(super) counts: BTreeMap<Occurrence, u64>,
}

impl Ledger {
    /// Adds a transfer, and returns its number.
    pub(super) fn add(&mut self, transfer: Transfer) -> usize {
        let number = self.transfers.len();
        self.transfers.push(transfer);
        self.awaited.iter_mut().for_each(|awaited| _ = awaited.insert(number));
        number
    }

    /// Notes that a transfer will never happen. Readers stop looking for it, but audits still do.
    pub(super) fn refuse(&mut self, number: usize) {
        let transfer = &mut self.transfers[number];
        let was_shown = self.shown.iter().any(|shown| shown.contains(&number));
        assert!(
            transfer.outcome != Outcome::Acknowledged && !was_shown,
            "transfer {number} was refused, but has happened: {transfer:?}"
        );
        transfer.outcome = Outcome::Hidden;
        self.awaited.iter_mut().for_each(|awaited| _ = awaited.remove(&number));
    }

    pub(super) fn count(&mut self, what: Occurrence) {
        self.count_many(what, 1);
    }

    pub(super) fn count_many(&mut self, what: Occurrence, count: u64) {
        if count > 0 {
            *self.counts.entry(what).or_default() += count;
        }
    }
}
