//! [`SeedBook`]: the seed state of an open tree, which consists of the stored record and some in-memory state.

use crate::small_map::SmallMap;
use crate::tree::SeedWish;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use super::file::SeedFile;
use super::floors::Floors;
use super::memory::MemoryWait;
use super::outgoing::Spools;
use super::record::{SeedRecord, Widening};
use super::resume::{PartialSeedStore, SeedPins};
use crate::causal::{Watermark, Watermarks};
use crate::disk::Disk;
use crate::error::{Error, StorageError};
use crate::id::{Offset, OriginTag, PartitionId, SeedNumber};
use crate::record::Interest;
use crate::tree::gate::{Coverage, Gate};
use crate::tree::merged::SeedStatus;
use crate::tree::replication::patched_keys::PatchedKeys;

/// A partition of an origin in which the sender of a seed is too far behind to serve a widened interest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Owed {
    pub(super) origin: OriginTag,
    pub(super) partition: PartitionId,
    pub(super) owed: Offset,
    pub(super) there: Offset,
}

/// The seed state of a tree.
pub(crate) struct SeedBook {
    file: SeedFile,
    record: RwLock<SeedRecord>,
    /// The partitions in which each sender is behind, and when that was first noticed.
    lacks: Mutex<SmallMap<String, Vec<(Owed, u64)>>>,
    /// The senders that lack trimmed writes of this site, and whether an operator has accepted their seed anyway.
    pub(super) stranded: Mutex<SmallMap<String, bool>>,
    /// Held while the record is changed on the local disk.
    storing: Mutex<()>,
    /// Held while the record is changed through the mirror.
    mirroring: tokio::sync::Mutex<()>,
    /// Incremented whenever the floors change, which makes readers of the log start over.
    epoch: AtomicU64,
    /// The part that transactions read.
    pub(in crate::tree) status: Arc<SeedStatus>,
    /// The last seed or replayed dead letter that makes change readers start over.
    imported: AtomicU64,
    patched: Mutex<PatchedKeys>,
    /// Set if the last seed did not fit in memory.
    pub(super) memory_wait: Mutex<Option<MemoryWait>>,
    /// Set while peers may have writes from this site that the restored log lacks.
    pub(in crate::tree) catching_up: AtomicBool,
    /// Held while a seed is being received, so that only one arrives at a time.
    pub(super) staging: Arc<tokio::sync::Mutex<()>>,
    /// Set when a seed by difference has failed here or an operator wants a whole one, until a seed has been imported.
    pub(super) needs_whole: AtomicBool,
    /// The bytes that the current import has read of its seed, in all its passes.
    pub(super) import_reads: Arc<AtomicU64>,
    /// The part of an incoming seed that survives a break.
    pub(super) partial: PartialSeedStore,
    /// Whether the tree was opened with files of an incoming seed.
    pub(super) has_leftovers: bool,
    /// The outgoing seeds that may resume.
    pub(super) pins: SeedPins,
    /// The files of the outgoing seeds.
    pub(super) spools: Spools,
}

fn coverage_of(record: &SeedRecord) -> Option<Coverage> {
    Coverage::new(record.held.clone(), record.whole())
}

impl SeedBook {
    /// Creates the book, and loads an interrupted seed. Blocks.
    pub(in crate::tree) fn new(file: SeedFile, record: SeedRecord) -> Self {
        let partial = PartialSeedStore::new(&file.dir);
        let has_leftovers = partial.has_files(file.disk.as_ref());
        if has_leftovers && record.wish.is_some() {
            partial.load(file.disk.as_ref());
        }
        Self {
            spools: Spools::load(file.disk.as_ref(), partial.dir()),
            partial,
            has_leftovers,
            pins: SeedPins::default(),
            file,
            status: Arc::new(SeedStatus::new(record.number(), Gate::new(coverage_of(&record)))),
            imported: AtomicU64::new(record.imported().get()),
            patched: Mutex::default(),
            memory_wait: Mutex::default(),
            record: RwLock::new(record),
            lacks: Mutex::default(),
            stranded: Mutex::default(),
            storing: Mutex::default(),
            mirroring: tokio::sync::Mutex::default(),
            epoch: AtomicU64::new(0),
            catching_up: AtomicBool::new(false),
            staging: Arc::default(),
            needs_whole: AtomicBool::new(false),
            import_reads: Arc::default(),
        }
    }

    /// Returns a number that rises while a seed is being merged, and is otherwise 0.
    pub(in crate::tree) fn import_progress(&self) -> u64 {
        self.import_reads.load(Ordering::Relaxed)
    }

    /// Returns the partitions in which a sender that covers `theirs` is too far behind.
    pub(super) fn owes(&self, theirs: &Watermarks) -> Vec<Owed> {
        if self.record.read().widening.is_none() {
            return Vec::new();
        }
        let owes = |((origin, partition), mark): ((OriginTag, PartitionId), Watermark)| {
            let there = theirs.origin(origin).map_or(Offset::ZERO, |theirs| theirs.get(partition).next);
            (mark.next > there).then_some(Owed { origin, partition, owed: mark.next, there })
        };
        let mut behind: Vec<Owed> =
            self.record.read().owed.iter().flat_map(Floors::iter).filter_map(owes).collect();
        behind.dedup_by_key(|owed| owed.origin);
        behind
    }

    /// Records where a sender is behind. Returns whether this includes an origin that was not reported before.
    pub(super) fn lacks(&self, giver: &str, owed: &[Owed], now_ms: u64) -> bool {
        let mut lacks = self.lacks.lock();
        let before = lacks.remove(giver).unwrap_or_default();
        let since = |owed: &Owed| before.iter().find(|(known, _)| known.origin == owed.origin);
        let new = owed.iter().any(|owed| since(owed).is_none());
        if !owed.is_empty() {
            let now = owed.iter().map(|owed| (*owed, since(owed).map_or(now_ms, |(_, since)| *since)));
            lacks.insert(giver.to_owned(), now.collect());
        }
        new
    }

    /// What each giver lacks, and since when that is known.
    pub(super) fn lacking(&self) -> Vec<(String, Owed, u64)> {
        if self.record.read().widening.is_none() {
            return Vec::new();
        }
        let lacks = self.lacks.lock();
        let all = lacks.iter().flat_map(|(giver, owed)| owed.iter().map(move |owed| (giver, owed)));
        all.map(|(giver, (owed, since))| (giver.clone(), *owed, *since)).collect()
    }

    /// Requests another seed if writes that were covered when an origin was sealed may be missing. Returns whether a
    /// seed is requested.
    pub(super) async fn let_return(
        self: &Arc<Self>,
        origin: OriginTag,
        covered: &Watermarks,
    ) -> Result<bool, Error> {
        if !self.record.read().has_forgone(origin) {
            return Ok(false);
        }
        let marks = covered.origin(origin).cloned();
        let request = move |record: &mut SeedRecord| {
            record.let_return(origin);
            if let Some(marks) = marks.filter(|_| record.widening.is_some()) {
                record.owed.get_or_insert_default().raise_to(origin, &marks);
            }
        };
        self.change(request).await?;
        Ok(self.record.read().widening.is_some())
    }

    /// Changes the record durably, even if the future is dropped. On error, the record is unchanged.
    pub(super) async fn change(
        self: &Arc<Self>,
        change: impl FnOnce(&mut SeedRecord) + Send + 'static,
    ) -> Result<(), Error> {
        let (book, tasks) = (self.clone(), &self.file.tasks);
        if self.file.mirror.is_none() {
            return Ok(tasks.blocking(move || book.change_locally(change)).await??);
        }
        let mirrored = async move {
            let _one = book.mirroring.lock().await;
            if let Some(after) = book.changed(change) {
                book.file.store(&after).await?;
                book.replace(after);
            }
            Ok(())
        };
        tasks.finish(format!("seed record of {}", self.file.tree), mirrored).await
    }

    fn replace(&self, record: SeedRecord) {
        self.status.gate.coverage.set(coverage_of(&record));
        *self.record.write() = record;
    }

    fn change_locally(&self, change: impl FnOnce(&mut SeedRecord)) -> Result<(), StorageError> {
        let _one = self.storing.lock();
        if let Some(after) = self.changed(change) {
            after.store(self.disk(), self.dir(), self.file.incarnation)?;
            self.replace(after);
        }
        Ok(())
    }

    /// Returns a changed copy of the record, or `None` if `change` has no effect.
    fn changed(&self, change: impl FnOnce(&mut SeedRecord)) -> Option<SeedRecord> {
        let before = self.record.read().clone();
        let mut after = before.clone();
        change(&mut after);
        (after != before).then_some(after)
    }

    /// Returns the pending request for a seed.
    pub(in crate::tree) fn wish(&self) -> Option<SeedWish> {
        self.record.read().wish.clone()
    }

    /// Durably changes the interest of a tree that covers `covered`. On error, the record is unchanged.
    pub(in crate::tree) async fn hold(
        self: &Arc<Self>,
        interest: Interest,
        covered: Watermarks,
    ) -> Result<(), Error> {
        let hold = move |record: &mut SeedRecord| {
            record.hold(&interest, false);
            record.require_coverage(&covered);
        };
        self.change(hold).await?;
        self.lacks.lock().clear();
        self.stranded.lock().clear();
        Ok(())
    }

    /// Returns whether the interest is known to have never been narrowed.
    pub(super) fn never_narrowed(&self) -> bool {
        self.record.read().never_narrowed
    }

    /// Returns the part of the interest for which this site has all data, or `None` if there is no such part.
    pub(in crate::tree) fn whole(&self) -> Option<Interest> {
        self.record.read().whole()
    }

    /// Returns whether this site has the data of all keys of the tree.
    pub(in crate::tree) fn has_all_keys(&self) -> bool {
        self.whole().is_some_and(|whole| whole.is_all())
    }

    /// Returns the sealed origins of which this site may lack writes to keys in `interest`, although it covers them.
    pub(super) fn forgone_within(&self, interest: &Interest) -> BTreeSet<OriginTag> {
        match &self.record.read().forgone {
            Some(forgone) if !forgone.whole.as_ref().is_some_and(|whole| whole.includes(interest)) => {
                forgone.origins.clone()
            }
            _ => BTreeSet::new(),
        }
    }

    /// Returns the pending widening of the interest, if no seed has brought the new keys yet.
    pub(super) fn widening(&self) -> Option<Widening> {
        self.record.read().widening.clone()
    }

    /// Below this mark the log may lack records of an origin that are covered here.
    pub(in crate::tree) fn floor(&self, origin: OriginTag, partition: PartitionId) -> Watermark {
        self.record.read().floors.get(origin, partition)
    }

    /// Returns the partitions in which the log continues after lost writes that have not been recovered yet.
    pub(in crate::tree) fn holes(&self) -> BTreeSet<PartitionId> {
        self.record.read().holes.clone()
    }

    pub(in crate::tree) fn floors(&self) -> Floors {
        self.record.read().floors.clone()
    }

    /// Returns how often the set of records missing from the log has changed since the tree was opened.
    pub(in crate::tree) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::SeqCst)
    }

    pub(in crate::tree) fn next_epoch(&self) {
        self.epoch.fetch_add(1, Ordering::SeqCst);
    }

    /// The last seed or replayed dead letter that the state in memory holds.
    pub(in crate::tree) fn joined(&self) -> SeedNumber {
        self.status.joined()
    }

    /// The last of those that makes change readers start over. Later numbers belong to replayed values.
    pub(in crate::tree) fn imported(&self) -> SeedNumber {
        SeedNumber::new(self.imported.load(Ordering::SeqCst))
    }

    /// Durably gives the next number to a dead letter that is about to be replayed.
    pub(in crate::tree) async fn count_replay(
        self: &Arc<Self>,
        readers_start_over: bool,
    ) -> Result<(), Error> {
        self.change(move |record| {
            record.replays += 1;
            if readers_start_over {
                record.imported_replays = record.replays;
            }
        })
        .await
    }

    /// Records that the repair or replay with the latest number changes only these stored keys. Call this just before
    /// [`has_joined`](Self::has_joined).
    pub(in crate::tree) fn note_patched<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        let number = self.record.read().number();
        self.patched.lock().add(self.joined(), number, keys);
    }

    /// Returns the joined keys that have changed outside the log after the number `known`, or `None` if any key may have.
    pub(in crate::tree) fn patched_since(&self, known: SeedNumber) -> Option<BTreeSet<Bytes>> {
        self.patched.lock().between(known, self.joined())
    }

    /// Records that the in-memory state contains the latest seed or replay. Call this before advancing the epoch.
    pub(in crate::tree) fn has_joined(&self) {
        let record = self.record.read();
        self.status.set_joined(record.number());
        self.imported.store(record.imported().get(), Ordering::SeqCst);
    }

    /// Durably records that the snapshots before `number` lack a repair. Unlike the completion of a seed, this
    /// leaves any request for a seed in place.
    ///
    /// Call [`finish_repair`](Self::finish_repair) afterwards, even on error. Until then backups fail, because they
    /// might combine the new record with an older snapshot.
    pub(in crate::tree) async fn require_snapshot(self: &Arc<Self>, number: u64) -> Result<(), Error> {
        self.set_joining(true);
        self.change(move |record| record.base = Some(number)).await
    }

    /// Records that the state in memory contains the repair. Call this while holding the lock of the state.
    pub(in crate::tree) fn finish_repair(&self) {
        self.has_joined();
        self.next_epoch();
        self.set_joining(false);
    }

    pub(super) fn set_joining(&self, joining: bool) {
        self.status.set_joining(joining);
    }

    /// Returns whether a seed is partly merged into the in-memory state, which then cannot be used to seed others.
    pub(in crate::tree) fn is_joining(&self) -> bool {
        self.status.is_joining()
    }

    /// The disk of the tree.
    pub(in crate::tree) fn disk(&self) -> &dyn Disk {
        self.file.disk.as_ref()
    }

    /// The tree's own directory.
    pub(in crate::tree) fn dir(&self) -> &Path {
        &self.file.dir
    }

    /// Checks that callers may write.
    pub(in crate::tree) fn check_writable(&self) -> Result<(), Error> {
        self.status.check_writable()
    }

    /// Returns whether a seed is being received.
    pub(in crate::tree) fn is_staging(&self) -> bool {
        self.staging.try_lock().is_err()
    }
}
