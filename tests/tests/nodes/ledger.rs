//! [`Ledger`]: all writes of the clients with their results, and what the sites have shown them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_cluster::{Bytes, Error, ErrorDetail, Hlc, StreamPosition};
use tidewire_core::id::{Incarnation, Lsn};
use tokio::time::Instant;

pub(super) type SharedLedger = Arc<Mutex<Ledger>>;

/// Orders the ownerships of a run: the number of earlier exports, and the epoch of the takeover.
pub(super) type Term = (u64, u64);

/// The kinds of writes. Each one except an append also sets a marker key, which tells whether it happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Puts a key of its own.
    Put,
    /// Deletes the key of the put with this number.
    Delete(usize),
    /// Raises the register by one, on the condition that it is unchanged.
    Condition,
    /// Adds its number to the counter and to the set.
    Merge,
    /// Sets its marker in both trees with one batch.
    Pair,
    /// Sets its marker in both trees with a saga of two steps.
    Saga,
    /// Appends its number to the stream.
    Append,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The write is in flight, its client has crashed, or the site said that it does not know.
    Unknown,
    Acknowledged,
    /// The site said that the write did not happen.
    Refused,
}

#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) kind: Kind,
    /// The ownership that got the write, or `None` for the peer.
    pub(super) term: Option<Term>,
    pub(super) outcome: Outcome,
    /// The position of an acknowledged append.
    pub(super) position: Option<StreamPosition>,
}

/// What the owners have shown of one tree's log.
#[derive(Debug, Default)]
pub(super) struct LogHistory {
    pub(super) incarnation: Option<Incarnation>,
    /// The blocks that readers have received, by their first position.
    pub(super) blocks: BTreeMap<Lsn, Bytes>,
    /// How far readers have come in each ownership.
    pub(super) ends: BTreeMap<Term, Lsn>,
    /// The highest closed timestamp that an owner has shown while its log ended at a position.
    pub(super) closed: BTreeMap<Lsn, Hlc>,
}

/// The state of the tree that operators create and delete.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Scratch {
    /// The number of commands so far. Each creation writes this number into the tree.
    pub(super) commands: u64,
    /// If the last command succeeded, its ownership and whether it left a tree.
    pub(super) known: Option<(Term, bool)>,
}

/// The kinds of events that the simulation must reach, so that its checks mean something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    Takeover,
    /// A node opened the cluster while the previous owner still had it open.
    TakeoverFromLiveOwner,
    /// The same, while the previous owner also still had its lease.
    WrongSuspicion,
    Acknowledged,
    Refused,
    OutcomeUnknown,
    FreshRead,
    RefusedRead,
    ConditionMet,
    SagaCommitted,
    ItemConsumed,
    Handover,
    Move,
    MoveBack,
    Reclaim,
    Snapshot,
    LogTrimmed,
    Backup,
    SeedImported,
    SeedGiven,
    Verify,
    TreeCreated,
    TreeDeleted,
    Export,
    Audit,
    StuckAndReported,
}

impl Event {
    /// The events that random runs must reach. Their faults rarely last long enough for `StuckAndReported`, which has a
    /// directed test.
    pub(super) const REQUIRED: [Self; 25] = [
        Self::Takeover,
        Self::TakeoverFromLiveOwner,
        Self::WrongSuspicion,
        Self::Acknowledged,
        Self::Refused,
        Self::OutcomeUnknown,
        Self::FreshRead,
        Self::RefusedRead,
        Self::ConditionMet,
        Self::SagaCommitted,
        Self::ItemConsumed,
        Self::Handover,
        Self::Move,
        Self::MoveBack,
        Self::Reclaim,
        Self::Snapshot,
        Self::LogTrimmed,
        Self::Backup,
        Self::SeedImported,
        Self::SeedGiven,
        Self::Verify,
        Self::TreeCreated,
        Self::TreeDeleted,
        Self::Export,
        Self::Audit,
    ];
}

#[derive(Debug)]
pub(super) struct Ledger {
    began: Instant,
    /// Whether clients start new writes.
    pub(super) is_open: bool,
    /// All writes, by their number.
    pub(super) writes: Vec<Write>,
    /// The number of the write with a marker that a node acknowledged last.
    pub(super) newest: Option<usize>,
    /// For each ownership whose writes are waiting or failing, since when.
    pub(super) stuck_since: BTreeMap<Term, Instant>,
    pub(super) logs: [LogHistory; 2],
    pub(super) scratch: Scratch,
    /// Held during a command that changes the scratch tree.
    pub(super) scratch_turn: Arc<tokio::sync::Mutex<()>>,
    pub(super) exports: u64,
    /// The last ownership whose lease a standby may have ignored. Its reads may be stale.
    pub(super) suspected: Option<Term>,
    pub(super) events: BTreeMap<Event, u64>,
    pub(super) trace: Vec<String>,
}

impl Ledger {
    pub(super) fn shared() -> SharedLedger {
        Arc::new(Mutex::new(Self {
            began: Instant::now(),
            is_open: false,
            writes: Vec::new(),
            newest: None,
            stuck_since: BTreeMap::new(),
            logs: Default::default(),
            scratch: Scratch::default(),
            scratch_turn: Arc::default(),
            exports: 0,
            suspected: None,
            events: BTreeMap::new(),
            trace: Vec::new(),
        }))
    }

    pub(super) fn note(&mut self, text: &str) {
        self.trace.push(format!("{:8.3} {text}", self.began.elapsed().as_secs_f64()));
    }

    pub(super) fn count(&mut self, event: Event) {
        *self.events.entry(event).or_default() += 1;
    }

    pub(super) fn occurrences(&self, event: Event) -> u64 {
        self.events.get(&event).copied().unwrap_or(0)
    }

    /// Records the start of a write, and returns its number.
    pub(super) fn begin(&mut self, kind: Kind, term: Option<Term>) -> usize {
        if let Some(term) = term {
            self.stuck_since.entry(term).or_insert_with(Instant::now);
        }
        self.writes.push(Write { kind, term, outcome: Outcome::Unknown, position: None });
        self.writes.len() - 1
    }

    /// Records the result of a write.
    pub(super) fn end(&mut self, number: usize, result: &Result<(), Error>) {
        let Write { kind, term, .. } = self.writes[number];
        let (outcome, event) = match result {
            Ok(()) => (Outcome::Acknowledged, Event::Acknowledged),
            Err(error) if error.detail() == Some(ErrorDetail::OutcomeUnknown) => {
                (Outcome::Unknown, Event::OutcomeUnknown)
            }
            Err(_) => (Outcome::Refused, Event::Refused),
        };
        self.writes[number].outcome = outcome;
        let reason = result.as_ref().err().map(|error| format!(": {error}")).unwrap_or_default();
        self.note(&format!("write {number} {kind:?} in {term:?}: {outcome:?}{reason}"));
        let Some(term) = term else { return };
        self.count(event);
        if outcome == Outcome::Acknowledged {
            self.stuck_since.remove(&term);
            self.newest = (kind != Kind::Append).then_some(number).or(self.newest);
            match kind {
                Kind::Condition => self.count(Event::ConditionMet),
                Kind::Saga => self.count(Event::SagaCommitted),
                _ => {}
            }
        }
    }
}
