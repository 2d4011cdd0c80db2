//! [`MemStorage`], an in-memory log for tests and simulation.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::{Mutex, MutexGuard};

use super::completion::Completion;
use super::storage::{Bounds, WalStorage};
use crate::causal::OriginMarks;
use crate::error::{StorageError, StorageErrorKind};
use crate::id::{ClusterId, GroupSequence, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId};
use crate::record::Group;
use crate::small_map::SmallMap;
use crate::wal::read::filter::Filter;
use crate::wal::read::selection::{PartitionExtent, PartitionKey, Selection};

#[derive(Default)]
struct MemGroups {
    /// The readable groups.
    groups: VecDeque<Arc<Group>>,
    /// Durable groups behind one that is not.
    beyond: BTreeMap<GroupSequence, Arc<Group>>,
    next_group: GroupSequence,
    first: Lsn,
    next: Lsn,
    origins: BTreeMap<OriginTag, (ClusterId, Incarnation)>,
    trimmed_ends: SmallMap<(OriginTag, PartitionId), Offset>,
    trimmed: (u64, u64),
    /// Who may write: the one who took the log over last.
    owner: u64,
}

/// An in-memory log. Clones share the log, so it can outlive a simulated crash.
#[derive(Clone)]
pub struct MemStorage {
    in_flight: usize,
    owner: u64,
    held: Arc<Mutex<MemGroups>>,
}

impl std::fmt::Debug for MemStorage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemStorage").field("bounds", &self.bounds()).finish_non_exhaustive()
    }
}

impl MemStorage {
    /// Creates an empty log for the site `own` that allows `in_flight` groups in flight.
    pub fn new(own: &ClusterId, incarnation: Incarnation, in_flight: usize) -> Self {
        let mut held = MemGroups::default();
        held.origins.insert(own.tag(), (own.clone(), incarnation));
        Self { in_flight, owner: 0, held: Arc::new(Mutex::new(held)) }
    }

    /// Returns all readable groups.
    pub fn groups(&self) -> Vec<Arc<Group>> {
        self.held.lock().groups.iter().cloned().collect()
    }

    /// Reopens the log as after a restart. Earlier handles lose write access.
    pub(super) fn taken_over(&self) -> Self {
        let mut held = self.held.lock();
        held.owner += 1;
        // No writer was notified: a group before them is not durable.
        held.beyond.clear();
        Self { owner: held.owner, ..self.clone() }
    }

    pub(super) fn origins(&self) -> BTreeMap<OriginTag, (ClusterId, Incarnation)> {
        self.held.lock().origins.clone()
    }

    pub(super) fn next_group(&self) -> GroupSequence {
        self.held.lock().next_group
    }

    fn own(&self) -> Result<MutexGuard<'_, MemGroups>, StorageError> {
        let held = self.held.lock();
        if held.owner == self.owner {
            return Ok(held);
        }
        Err(StorageError::new(StorageErrorKind::Locked, "the log has been opened by another writer"))
    }

    fn take(&self, group: Arc<Group>, done: &Completion) -> Result<(), StorageError> {
        let sequence = group.sequence();
        let mut held = self.own()?;
        let window = held.next_group..held.next_group.advanced(self.in_flight as u64);
        if !window.contains(&sequence) || held.beyond.contains_key(&sequence) {
            let said = format!("received group {sequence} where group {} was expected", held.next_group);
            return Err(StorageError::new(StorageErrorKind::Io, said));
        }
        let known = |origin| held.origins.contains_key(&origin);
        if let Some(stranger) = group.blocks().iter().find(|framed| !known(framed.block.origin())) {
            let said = format!("origin {} was never enrolled", stranger.block.origin());
            return Err(StorageError::new(StorageErrorKind::Unsupported, said));
        }
        if !done.land() {
            return Err(given_up());
        }
        held.beyond.insert(sequence, group);
        held.settle();
        Ok(())
    }
}

impl MemGroups {
    /// The bounds without the first groups.
    fn bounds_from(&self, gone: usize) -> Bounds {
        let left = || self.groups.range(gone..);
        let trimmed = gone.checked_sub(1).and_then(|last| self.groups.get(last));
        let retained_bytes = left().map(|group| group.stored_bytes()).sum();
        Bounds {
            first: trimmed.map_or(self.first, |last| last.next_lsn()),
            next: self.next,
            records: left().map(|group| group.records()).sum(),
            retained_bytes,
            physical_bytes: retained_bytes,
            trimmed_records: self.trimmed.0,
            trimmed_bytes: self.trimmed.1,
        }
    }

    /// How many groups a trim takes.
    fn below(&self, before: Lsn) -> usize {
        self.groups.partition_point(|group| group.next_lsn() <= before)
    }

    /// Makes durable groups readable once no gap precedes them.
    fn settle(&mut self) {
        while let Some(group) = self.beyond.remove(&self.next_group) {
            assert!(group.first_lsn() >= self.next, "positions only grow");
            self.next_group = self.next_group.next();
            self.next = group.next_lsn();
            self.groups.push_back(group);
        }
    }

    fn forget(&mut self, group: &Group) {
        self.first = group.next_lsn();
        self.trimmed.0 += group.records();
        self.trimmed.1 += group.stored_bytes();
        for block in group.blocks().iter().map(|framed| &framed.block) {
            for run in block.runs() {
                let end = self.trimmed_ends.entry((block.origin(), run.partition)).or_default();
                *end = run.end().max(*end);
            }
        }
    }
}

/// The highest HLC of a group.
fn last_hlc(group: &Group) -> Hlc {
    group.blocks().iter().map(|framed| framed.block.last_hlc()).max().unwrap_or_default()
}

fn given_up() -> StorageError {
    StorageError::new(StorageErrorKind::Deadline, "the caller abandoned the request")
}

#[async_trait]
impl WalStorage for MemStorage {
    fn in_flight(&self) -> usize {
        self.in_flight
    }

    fn append(&self, group: Arc<Group>, done: Completion) {
        let taken = self.take(group, &done);
        done.complete(taken);
    }

    async fn read(&self, from: Lsn, limit: usize) -> Result<Vec<Arc<Group>>, StorageError> {
        let held = self.held.lock();
        if from < held.first {
            let said =
                format!("cannot read position {from}: the log is trimmed and begins at {}", held.first);
            return Err(StorageError::new(StorageErrorKind::Trimmed, said));
        }
        let start = held.groups.partition_point(|group| group.next_lsn() <= from);
        let mut bytes = 0;
        let groups = held.groups.range(start..).take_while(|group| {
            let first = bytes == 0;
            bytes += group.stored_bytes();
            first || bytes <= limit as u64
        });
        Ok(groups.cloned().collect())
    }

    fn bounds(&self) -> Bounds {
        self.held.lock().bounds_from(0)
    }

    fn bounds_after_trim(&self, before: Lsn) -> Bounds {
        let held = self.held.lock();
        held.bounds_from(held.below(before))
    }

    fn first_at_or_above(&self, hlc: Hlc) -> Lsn {
        let held = self.held.lock();
        let young = held.groups.iter().find(|group| last_hlc(group) >= hlc);
        young.map_or(held.next, |group| group.first_lsn())
    }

    fn hlc_near(&self, lsn: Lsn) -> Option<Hlc> {
        let held = self.held.lock();
        Some(last_hlc(held.groups.get(held.below(lsn))?))
    }

    fn partition(&self, key: PartitionKey) -> PartitionExtent {
        let held = self.held.lock();
        let first = held.trimmed_ends.get(&key).copied().unwrap_or_default();
        let filter = Filter::all().origins([key.0]).partitions([key.1]).maintenance();
        let groups: Vec<_> = held.groups.iter().cloned().collect();
        let found = Selection::of_groups(&groups, (held.first, held.next), &filter);
        let found = found.expect("groups in memory are readable");
        let blocks = groups.iter().flat_map(|group| group.blocks()).map(|framed| &framed.block);
        let runs = blocks.filter(|block| block.origin() == key.0).filter_map(|block| block.run(key.1));
        PartitionExtent {
            first,
            next: runs.map(|run| run.end()).max().unwrap_or_default().max(first),
            records: found.len() as u64,
            bytes: found.bytes() as u64,
        }
    }

    fn bytes_after(&self, lsn: Lsn) -> u64 {
        let held = self.held.lock();
        let after = held.groups.iter().rev().take_while(|group| group.next_lsn() > lsn);
        after.map(|group| group.stored_bytes()).sum()
    }

    fn first_uncovered(&self, origin: OriginTag, marks: Option<&OriginMarks>) -> Lsn {
        let held = self.held.lock();
        let covered = |partition| marks.map_or(Offset::ZERO, |marks| marks.get(partition).next);
        let uncovered = held.groups.iter().find(|group| {
            let blocks = group.blocks().iter().map(|framed| &framed.block);
            let mut runs = blocks.filter(|block| block.origin() == origin).flat_map(|block| block.runs());
            runs.any(|run| run.end() > covered(run.partition))
        });
        uncovered.map_or(held.next, |group| group.first_lsn())
    }

    fn trimmed_end(&self, origin: OriginTag, partition: PartitionId) -> Offset {
        self.held.lock().trimmed_ends.get(&(origin, partition)).copied().unwrap_or_default()
    }

    async fn trim(&self, before: Lsn) -> Result<(), StorageError> {
        let mut held = self.own()?;
        for _ in 0..held.below(before) {
            if let Some(group) = held.groups.pop_front() {
                held.forget(&group);
            }
        }
        Ok(())
    }

    fn reconcile(&self, done: Completion) {
        let mut held = match self.own() {
            Ok(held) => held,
            Err(error) => return done.complete(Err(error)),
        };
        let wanted = done.land();
        if wanted {
            held.beyond.clear();
        }
        drop(held);
        done.complete(if wanted { Ok(()) } else { Err(given_up()) });
    }

    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), StorageError> {
        let mut held = self.own()?;
        let known = held.origins.entry(origin.tag()).or_insert_with(|| (origin.clone(), incarnation));
        if *known != (origin.clone(), incarnation) {
            let said = format!(
                "cannot enroll {origin} with incarnation {incarnation}: the log already has {} with incarnation {}",
                known.0, known.1
            );
            return Err(StorageError::new(StorageErrorKind::Unsupported, said));
        }
        Ok(())
    }
}
