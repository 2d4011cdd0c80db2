//! [`MemTarget`]: an in-memory [`ApplyTarget`] for tests. It checks that its caller follows the contract, and can
//! inject failures.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::causal::VersionVector;
use crate::contract::{Applied, ApplyTarget, Consistency, Progress, TreeIdentity};
use crate::dead_letters::{Letter, Parked, RecordFault};
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Dot, Hlc, Incarnation, Offset, OriginTag, PartitionId};
use crate::record::{Block, Kind, ReadyGroup};

#[derive(Debug, Default)]
struct TargetState {
    progress: Progress,
    known: BTreeMap<OriginTag, (ClusterId, Incarnation)>,
    applied: Vec<Dot>,
    calls: Vec<usize>,
    violations: Vec<String>,
    failures: u32,
    stopping: bool,
    wall: Option<(u64, Duration)>,
    /// Records that are rejected as faulty unless they are dead letters.
    poison: Vec<Dot>,
    letters: Vec<Letter>,
    keeps_letters: bool,
}

/// An in-memory [`ApplyTarget`] that records which records were applied, without storing their data.
#[derive(Debug)]
pub struct MemTarget {
    identity: TreeIdentity,
    state: Mutex<TargetState>,
    open: watch::Sender<bool>,
}

impl MemTarget {
    /// Creates an empty target that applies everything immediately and has no wall clock.
    pub fn new(identity: TreeIdentity) -> Self {
        Self { identity, state: Mutex::default(), open: watch::Sender::new(true) }
    }

    /// Makes the next `times` calls to `apply` fail.
    pub fn fail_next(&self, times: u32) {
        self.state.lock().failures = times;
    }

    /// Makes calls to `apply` wait if `hang` is true, and releases them if it is false.
    pub fn hang(&self, hang: bool) {
        self.open.send_replace(!hang);
    }

    /// Makes all later calls to `apply` fail as if the site were shutting down.
    pub fn shut_down(&self) {
        self.state.lock().stopping = true;
    }

    /// Sets the wall clock, in milliseconds, and how far a remote HLC may be ahead of it.
    pub fn set_wall(&self, millis: u64, accepted: Duration) {
        self.state.lock().wall = Some((millis, accepted));
    }

    /// Enables the storage of dead letters.
    pub fn keep_letters(&self) {
        self.state.lock().keeps_letters = true;
    }

    /// Makes `apply` reject this record as faulty until it is stored as a dead letter.
    pub fn poison(&self, dot: Dot) {
        self.state.lock().poison.push(dot);
    }

    /// Returns the stored dead letters.
    pub fn letters(&self) -> Vec<Letter> {
        self.state.lock().letters.clone()
    }

    /// Simulates a local write with this timestamp.
    pub fn write_own(&self, hlc: Hlc) {
        self.state.lock().progress.frontier.raise(self.identity.origin(), hlc);
    }

    /// Returns the IDs of all applied records, in order.
    pub fn applied(&self) -> Vec<Dot> {
        self.state.lock().applied.clone()
    }

    /// Returns the number of groups in each successful call to `apply`.
    pub fn calls(&self) -> Vec<usize> {
        self.state.lock().calls.clone()
    }

    /// Returns a description of each contract violation by the caller.
    pub fn violations(&self) -> Vec<String> {
        self.state.lock().violations.clone()
    }
}

impl TargetState {
    fn take(&mut self, identity: &TreeIdentity, group: &ReadyGroup) {
        let ReadyGroup { origin, incarnation, closed, blocks } = group;
        if *origin == identity.origin() {
            self.violations.push("the target received its own records".into());
        }
        if self.known.get(origin).map(|(_, known)| known) != Some(incarnation) {
            self.violations.push(format!("origin {origin} was not enrolled with incarnation {incarnation}"));
        }
        for (block, skip) in blocks {
            if identity.consistency == Consistency::Causal
                && let Some((on, until)) = self.progress.frontier.first_missing(&block.deps())
                && on != *origin
            {
                self.violations
                    .push(format!("a group from {origin} arrived before its dependency {until} from {on}"));
            }
            self.take_block(identity, *incarnation, block, *skip);
        }
        if !self.progress.frontier.raise(*origin, *closed) {
            self.violations.push(format!("a group from {origin} does not advance its frontier"));
        }
    }

    fn take_block(&mut self, identity: &TreeIdentity, incarnation: Incarnation, block: &Block, skip: u16) {
        let origin = block.origin();
        let reached = self.progress.frontier.get(origin);
        let marks = self.progress.watermarks.origin_mut(origin, incarnation, identity.partitions);
        let mut left_out = Parked::of(self.letters.iter()).left_out_of(block);
        let mut next: BTreeMap<PartitionId, Offset> =
            block.runs().map(|run| (run.partition, run.first)).collect();
        for (index, record) in block.records().enumerate() {
            let Ok(record) = record else {
                if left_out.is_some() {
                    for run in block.runs() {
                        marks.advance(run.partition, run.end(), Hlc::ZERO);
                    }
                    return;
                }
                self.violations.push("a record cannot be read".into());
                return;
            };
            let Some(at) = next.get_mut(&record.partition) else {
                self.violations.push("a record's partition is missing from the block's table".into());
                return;
            };
            let offset = record.offset.unwrap_or(*at);
            *at = offset.next();
            let covered = offset < marks.get(record.partition).next;
            if covered != (index < usize::from(skip)) {
                self.violations.push(format!("offset {offset} of {origin}: covered {covered}, skip {skip}"));
            }
            if covered {
                continue;
            }
            if record.hlc <= reached {
                self.violations.push(format!(
                    "a record from {origin} at {} is not above its frontier {reached}",
                    record.hlc
                ));
            }
            marks.advance(record.partition, offset.next(), record.hlc);
            if record.kind == Kind::Mark {
                continue;
            }
            if left_out.as_mut().is_some_and(|left_out| left_out.passes(&record)) {
                continue;
            }
            self.applied.push(Dot { origin, incarnation, partition: record.partition, offset });
        }
        for run in block.runs() {
            if marks.advance(run.partition, run.end(), run.last) && run.last == Hlc::ZERO {
                marks.forget_hlc(run.partition);
            }
        }
    }
}

#[async_trait]
impl ApplyTarget for MemTarget {
    fn identity(&self) -> TreeIdentity {
        self.identity.clone()
    }

    fn progress(&self) -> Progress {
        let state = self.state.lock();
        let frontier = Parked::of(state.letters.iter()).claimed(&state.progress.frontier);
        Progress { frontier, ..state.progress.clone() }
    }

    fn excess_skew(&self, remote: Hlc) -> Option<Duration> {
        let (wall, accepted) = self.state.lock().wall?;
        let ahead = Duration::from_millis(remote.millis().saturating_sub(wall));
        (ahead > accepted).then_some(ahead)
    }

    fn wall_millis(&self) -> Option<u64> {
        self.state.lock().wall.map(|(millis, _)| millis)
    }

    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), Error> {
        let mut state = self.state.lock();
        let known = state.known.entry(origin.tag()).or_insert_with(|| (origin.clone(), incarnation));
        if *known == (origin.clone(), incarnation) {
            return Ok(());
        }
        let detail = format!("{origin} is known with incarnation {}, not {incarnation}", known.1);
        Err(Error::new(ErrorKind::Conflict, detail))
    }

    async fn apply(&self, groups: Vec<ReadyGroup>) -> Result<Applied, Error> {
        let opened = self.open.subscribe().wait_for(|open| *open).await.is_ok();
        assert!(opened, "the switch lives as long as the target");
        let mut state = self.state.lock();
        if state.stopping {
            return Err(Error::shutting_down());
        }
        if state.failures > 0 {
            state.failures -= 1;
            return Err(Error::new(ErrorKind::Unavailable, "the disk is full (injected failure)"));
        }
        let held = |dot: &Dot| {
            let mut blocks = groups.iter().flat_map(|group| &group.blocks);
            let run = |block: &Block| block.run(dot.partition).filter(|_| block.origin() == dot.origin);
            blocks
                .any(|(block, _)| run(block).is_some_and(|run| (run.first..run.end()).contains(&dot.offset)))
        };
        let parked = |dot: &Dot| state.letters.iter().any(|letter| letter.dot() == *dot);
        if let Some(dot) = state.poison.iter().find(|dot| held(dot) && !parked(dot)) {
            let fault = RecordFault { dot: *dot, reason: "poison".to_owned() };
            return Err(Error::new(ErrorKind::Invalid, "a record is faulty").with_source(fault));
        }
        let before = state.applied.len();
        for group in &groups {
            state.take(&self.identity, group);
        }
        state.calls.push(groups.len());
        Ok(Applied { records: (state.applied.len() - before) as u64 })
    }

    fn visible(&self) -> VersionVector {
        self.state.lock().progress.frontier.clone()
    }

    async fn park(&self, letters: Vec<Letter>) -> Result<(), Error> {
        if let Some(error) = self.cannot_park(&letters) {
            return Err(error);
        }
        self.state.lock().letters.extend(letters);
        Ok(())
    }

    fn cannot_park(&self, letters: &[Letter]) -> Option<Error> {
        let none = !self.state.lock().keeps_letters && !letters.is_empty();
        none.then(|| Error::new(ErrorKind::Refused, "this target does not store dead letters"))
    }

    fn advance(&self, origin: OriginTag, closed: Hlc) {
        self.state.lock().progress.frontier.raise(origin, closed);
    }
}
