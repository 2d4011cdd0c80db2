//! `Seeds::import_seed`: merges a complete seed into the tree.
//!
//! A crash at any step leaves the tree in its state either before or after the import. The steps are:
//!
//! - Check every row of the seed, reserve memory for it, and advance the clock past it.
//! - Write a snapshot of the merged state next to the existing snapshots.
//! - Name that snapshot in the seed record. From then on, the tree opens from it.
//! - Merge the rows in memory. Fallible reads and conditional writes wait for the end of this step.
//!
//! No pages from peers are applied during the import. Local writes continue, and are newer than every row of the seed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Seeds;
use super::findings::{DeleteHorizons, SeedReview};
use super::floors::Floors;
use super::join::{Join, JoinedKey, stand};
use super::memory::{MemoryChange, SeedReservation};
use super::record::SeedRecord;
use super::rescue::tick;
use super::rules::{KeyStatus, MergeChoice, MergeRules};
use super::survey::SeedSummary;
use crate::dead_letters::DroppedWrites;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Lsn, PartitionId};
use crate::limits::DiskUse;
use crate::logging::{RetryLog, log_at};
use crate::record::merged::is_merged_key;
use crate::tree::replication::partners::EarlierSeeds;
use crate::tree::snapshot::{
    SnapshotFault, SnapshotFile, SnapshotHeader, SnapshotInfo, SnapshotWriter, cannot_write,
};
use crate::tree::store::{EntryImage, NewEntry, RangeImage, RangeTombstones, State};
use crate::tree::{Imported, SeedPartners, SeedScope};

/// The number of merged chunks to write before syncing and yielding.
const CHUNKS_PER_STEP: usize = 4;
/// How many times faster than a snapshot a seed is joined.
const FASTER: u64 = 4;
/// How often to check whether the writes in flight are applied.
pub(super) const LOOK: Duration = Duration::from_millis(5);
/// The delay before retrying a step that must not be left incomplete.
pub(super) const PAUSE: Duration = Duration::from_millis(500);

impl Seeds<'_> {
    /// Imports the staged seed, whose size is `bytes` and whose transfer began at `began`.
    pub(super) async fn import_seed(
        self,
        bytes: u64,
        mut dropped: DroppedWrites,
        (partners, scope): (&SeedPartners, SeedScope),
        began: Instant,
    ) -> Result<Imported, Error> {
        let (file, theirs) = self.survey(&scope).await?;
        let theirs = Arc::new(theirs);
        let one = self.tree.0.snapshots.writing.lock().await;
        let _reading = self.applied.read().begin_reading();
        let lacking_trees = self.trees_lacking_own_parts(&dropped, partners, &theirs.progress);
        let mut lone_parts = self.split_lone_parts(&mut dropped, &theirs.progress);
        let rules = Arc::new(self.rules(&file, &theirs, dropped, scope).await?);
        let repeats_recovered =
            self.tree.history().has_sent_past_loss(rules.theirs.watermarks.origin(rules.own));
        let reservation = self.reserve_for_seed(&file, &rules, began).await?;
        for feature in &theirs.features {
            self.tree.upgrades().adopt_feature(*feature).await?;
        }
        let earlier = self.tree.partners().earlier_seeds();
        let own_writes = (!rules.gone_back.is_empty()).then_some(theirs.newest);
        // An older release sends rows that are newer than the position, and says so in the footer.
        let is_exact = file.footer.end == file.header.covered;
        self.tree.partners().adopt_partners(partners, &theirs.observed, own_writes, is_exact).await?;
        self.tree.0.merging.instances.await_seed(self.clock.last());
        let line = self.step_above(&theirs, &rules).await?;
        let rewritten = if rules.gone_back.is_empty() {
            0
        } else {
            lone_parts.extend(lacking_trees.into_iter().map(|(tree, up_to)| (rules.own, tree, up_to)));
            self.await_own_writes(line).await;
            self.rescue(&file, &rules, &theirs.cuts, line, repeats_recovered).await?
        };
        let has_reused_offsets = rewritten > 0 || rules.has_written_on_copy();
        if has_reused_offsets {
            self.tree.tell_sinks_of_reused_offsets().await?;
        }
        for (origin, tree, up_to) in lone_parts {
            self.tree.partners().note_lone_part(origin, tree, up_to);
        }
        self.tree.partners().store_lone_parts().await?;
        self.take_dropped(&rules).await?;
        self.keep_joined(&file, &theirs, &rules, &earlier).await?;
        let changed = self.join_in_memory(&file, &theirs, &rules, reservation).await?;
        self.tree.expect_late_extensions();
        self.settle_dropped(&rules).await;
        drop(one);
        self.take_another_snapshot();
        if self.limits.values_on_disk {
            // Two snapshots are kept, and the joined one has a second copy of every value that the seed has brought.
            self.take_another_snapshot();
        }
        if has_reused_offsets {
            // The seed may have revealed a newer owner, whose progress would end the first report.
            self.tree.tell_sinks_of_reused_offsets().await?;
        }
        Ok(Imported { rows: theirs.rows, bytes, changed, rewritten })
    }

    /// Takes a second snapshot in the background, so that the tree survives damage to the first.
    pub(in crate::tree) fn take_another_snapshot(self) {
        let tree = self.tree.clone();
        let name = format!("snapshot after a seed of {}", self.identity.tree);
        self.tasks.spawn(name, async move {
            if let Err(error) = tree.snapshot().await {
                tracing::warn!(
                    tree = %tree.0.identity.tree,
                    %error,
                    "cannot write a second snapshot after a seed; the next one will be written automatically"
                );
            }
        });
    }

    pub(super) fn unusable(self, fault: &SnapshotFault) -> Error {
        let tree = &self.identity.tree;
        Error::new(
            ErrorKind::Corrupt,
            format!("a seed of {tree} arrived damaged: {fault}; it will be requested again"),
        )
    }

    async fn rules(
        self,
        file: &Arc<SnapshotFile>,
        theirs: &SeedSummary,
        dropped_there: DroppedWrites,
        scope: SeedScope,
    ) -> Result<MergeRules, Error> {
        let own = self.identity.origin();
        let mine = self.applied.read().claimed();
        let held = theirs.progress.watermarks.origin(own);
        let differences = self.tree.history().differences(own, held).await?;
        let mut gone_back: BTreeSet<PartitionId> =
            differences.into_iter().map(|(partition, ..)| partition).collect();
        gone_back.append(&mut self.book.holes());
        gone_back.append(&mut self.tree.history().trimmed_conflicts(held));
        let closed = theirs.progress.frontier.get(own);
        if self.tree.history().advance_clock_to(closed) {
            self.await_own_writes(closed).await;
        }
        gone_back.append(
            &mut self.tree.history().backdated_partitions(held, closed, &self.tree.interest()).await?,
        );
        if !gone_back.is_empty() {
            // Another peer may be complete up to a later time than the sender, so repeat all writes of the copy.
            let sent = |partition| held.map(|marks| marks.get(partition).next).unwrap_or_default();
            let marks = self.tree.own_marks();
            let ahead = marks.iter().filter(|(partition, mark)| mark.next > sent(*partition));
            gone_back.extend(ahead.map(|(partition, _)| partition));
        }
        // The sender has deleted only writes that it had, whatever the timestamps of the unsent ones are.
        let mut progress = theirs.progress.clone();
        if let Some(first) = self.first_unshared_write(file, held).await? {
            progress.reaped = progress.reaped.min(Hlc::new(first.get().saturating_sub(1)));
        }
        let mut ranges = theirs.cuts.clone();
        if !matches!(scope, SeedScope::Replacing(_)) {
            self.applied.read().ranges().iter().for_each(|range| range.add_to(&mut ranges));
        }
        Ok(MergeRules {
            scope,
            own,
            partitions: self.identity.partitions,
            mine,
            theirs: progress,
            horizons: DeleteHorizons::of(self.tree, theirs, !gone_back.is_empty()),
            gone_back,
            ranges,
            widening: self.book.widening(),
            dropped_here: self.tree.0.letters.as_ref().map(|own| own.dropped().get()).unwrap_or_default(),
            dropped_there,
        })
    }

    /// Orders all later local writes after the contents of the seed. This advances the clock and the observed versions,
    /// and also the offsets if the sender has more of this site's writes. Returns an HLC that separates earlier local
    /// writes from later ones.
    async fn step_above(self, theirs: &SeedSummary, rules: &MergeRules) -> Result<Hlc, Error> {
        let own = rules.own;
        let held = theirs.progress.watermarks.origin(own);
        let mut floors = Floors::default();
        for (partition, mark) in held.into_iter().flat_map(|held| held.iter()) {
            if rules.gone_back.contains(&partition) {
                floors.raise(own, partition, mark);
            }
        }
        if !floors.is_empty() {
            // Make the hole durable and visible to readers of the log before any record is written after it.
            let stored = self.book.change(move |record| {
                record.holes.extend(floors.iter().map(|((_, partition), _)| partition));
                record.floors.join(&floors);
            });
            stored.await?;
            self.book.next_epoch();
        }
        self.clock.observe(theirs.newest);
        let offsets: Vec<_> = held
            .into_iter()
            .flat_map(|held| held.iter())
            .map(|(partition, mark)| (partition, mark.next))
            .collect();
        self.writer.step_above_when_open(&offsets, &theirs.observed).await;
        tick(self.clock).await
    }

    /// Waits until the local writes up to `line` are applied. Later writes cannot prolong the wait.
    async fn await_own_writes(self, line: Hlc) {
        while !self.writer.has_applied(line) {
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Writes the merged snapshot and names it in the seed record. This step commits the import.
    async fn keep_joined(
        self,
        file: &Arc<SnapshotFile>,
        theirs: &SeedSummary,
        rules: &Arc<MergeRules>,
        earlier: &EarlierSeeds,
    ) -> Result<(), Error> {
        let (snapshots, seeds, tasks) = (self.tree.0.snapshots.clone(), self.book.clone(), self.tasks);
        let number = snapshots.next_number();
        let header = self.joined_header(number, theirs, rules);
        let mut floors = seeds.floors();
        floors.join(&Floors::between(&rules.mine.watermarks, &theirs.progress.watermarks));
        if let SeedScope::Replacing(sender) = rules.scope {
            floors.remove(sender);
            theirs.progress.watermarks.origin(sender).inspect(|marks| floors.raise_to(sender, marks));
        }
        if rules.widening.is_some() {
            // The log lacks the records that were filtered out under the narrower interest.
            let foreign = rules.mine.watermarks.iter().filter(|(origin, _)| *origin != rules.own);
            foreign.for_each(|(origin, marks)| floors.raise_to(origin, marks));
        }
        let lacking = seeds.owes(&theirs.progress.watermarks).into_iter().map(|owed| owed.origin);
        let forgone: BTreeSet<_> = lacking.filter(|origin| *origin != rules.own).collect();
        let pending = (number, floors);
        let replaced = if let SeedScope::Replacing(sender) = rules.scope { Some(sender) } else { None };
        let begin = move |record: &mut SeedRecord| {
            replaced.inspect(|sender| record.floors.remove(*sender));
            record.forgo(forgone);
            record.pending = Some(pending);
        };
        seeds.change(begin).await?;
        let written = async {
            let info = self.write_joined(file, rules, header).await?;
            self.tree.store_snapshots().await?;
            Ok::<_, Error>(info)
        };
        match written.await {
            Ok(info) => {
                self.settle().await?;
                seeds.stranded.lock().clear();
                tasks
                    .blocking(move || {
                        snapshots.add(info);
                        snapshots.drop_below(number);
                    })
                    .await
            }
            Err(error) => {
                // The record must keep naming the snapshot for as long as its file may exist.
                let remove =
                    move || snapshots.take_back(number).map_err(|error| cannot_write(&snapshots, error));
                tasks.blocking(remove).await??;
                self.tree.store_snapshots().await?;
                seeds.change(|record| record.pending = None).await?;
                self.tree.partners().forget_failed_seed(earlier).await;
                Err(error)
            }
        }
    }

    /// Marks the pending seed as complete. The snapshot already exists, so this retries until it succeeds.
    async fn settle(self) -> Result<(), Error> {
        let retries = RetryLog::default();
        loop {
            match self.book.change(SeedRecord::settle).await {
                Ok(()) => return Ok(()),
                Err(error) if error.is_shutting_down() => return Err(error),
                Err(error) => {
                    log_at!(
                        retries.failed(), tree = %self.identity.tree, %error,
                        "cannot complete a seed; retrying"
                    );
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    fn joined_header(self, number: u64, theirs: &SeedSummary, rules: &MergeRules) -> SnapshotHeader {
        let (header, _reading) = self.tree.snapshot_header(number);
        let mut ranges = rules.ranges.clone();
        for range in header.ranges.iter().filter(|_| !rules.replaces()) {
            range.add_to(&mut ranges);
        }
        SnapshotHeader {
            progress: rules.progress_after(&header.progress, &theirs.progress),
            ranges: ranges.iter().map(RangeImage::of).collect(),
            ..header
        }
    }

    async fn write_joined(
        self,
        file: &Arc<SnapshotFile>,
        rules: &Arc<MergeRules>,
        header: SnapshotHeader,
    ) -> Result<SnapshotInfo, Error> {
        let tasks = self.tasks;
        let (snapshots, first, chunk) =
            (self.tree.0.snapshots.clone(), header.clone(), self.limits.snapshot_chunk_bytes);
        let begun = tasks.blocking(move || snapshots.begin(&first, chunk)).await?;
        let mut writer = begun.map_err(|error| self.tree.failed(error))?;
        let mut join = Join::new(file, &self.tree.interest());
        let mut review = SeedReview::new(self.tree);
        // A start replays the range deletes that follow the header, so the rows only need to reflect these.
        let mut ranges = RangeTombstones::default();
        header.ranges.iter().for_each(|range| range.add_to(&mut ranges));
        let ranges = Arc::new(ranges);
        loop {
            let (applied, rules, ranges) = (self.applied.clone(), rules.clone(), ranges.clone());
            let space = self.limits.disk.clone();
            let step = tasks.blocking(move || {
                let (pairs, bytes) = join.some(&applied, chunk * CHUNKS_PER_STEP)?;
                if space.measure().is_some() && space.refuses(DiskUse::Removal, bytes).is_some() {
                    return Err(std::io::Error::from(std::io::ErrorKind::StorageFull).into());
                }
                pairs.iter().for_each(|pair| add(&mut writer, &rules, &ranges, pair));
                writer.write()?;
                if !rules.replaces() {
                    review.examine(&rules, &pairs);
                }
                Ok::<_, SnapshotFault>((writer, join, review, bytes))
            });
            let (back, rest, found, bytes) = step.await?.map_err(|fault| self.unkept(fault))?;
            (writer, join, review) = (back, rest, found);
            if bytes == 0 {
                break;
            }
            self.rest(bytes).await;
        }
        review.store().await?;
        let applied = self.applied.clone();
        let finished = tasks.blocking(move || {
            let (end, superseded) = {
                let state = applied.read();
                (state.next_lsn(), state.superseded())
            };
            let (footer, bytes) = writer.finish(end, superseded)?;
            Ok(SnapshotInfo::of(&header, &footer, bytes))
        });
        finished.await?.map_err(|error| self.tree.failed(error))
    }

    /// Pauses to leave the disk and the state to writers. A seed is merged a few times faster than a snapshot is
    /// written.
    async fn rest(self, bytes: u64) {
        let pace = self.limits.snapshot_bytes_per_second.saturating_mul(FASTER);
        match bytes.saturating_mul(1_000_000).checked_div(pace) {
            Some(micros) => tokio::time::sleep(Duration::from_micros(micros)).await,
            None => tokio::task::yield_now().await,
        }
    }

    fn unkept(self, fault: SnapshotFault) -> Error {
        match fault {
            SnapshotFault::Io(error) => self.tree.failed(error),
            fault => self.unusable(&fault),
        }
    }

    /// Applies to the in-memory state the merge that the snapshot already contains.
    async fn join_in_memory(
        self,
        file: &Arc<SnapshotFile>,
        theirs: &Arc<SeedSummary>,
        rules: &Arc<MergeRules>,
        mut reservation: SeedReservation,
    ) -> Result<u64, Error> {
        self.book.set_joining(true);
        self.book.status.begin_merge();
        let mut changed = 0;
        if reservation.frees_first {
            changed += self.merge_keys(file, rules, |change| change.freed > 0, &mut reservation).await?;
        }
        changed += self.merge_keys(file, rules, |_| true, &mut reservation).await?;
        self.finish_joining(theirs, rules);
        self.book.status.end_merge();
        self.tree.0.consumers.wake_all();
        self.tree.0.merging.watchers.wake_all();
        Ok(changed)
    }

    /// Merges the keys whose effect on memory is `wanted` into the state. Returns how many of them changed.
    async fn merge_keys(
        self,
        file: &Arc<SnapshotFile>,
        rules: &Arc<MergeRules>,
        wanted: fn(MemoryChange) -> bool,
        reservation: &mut SeedReservation,
    ) -> Result<u64, Error> {
        let (mut join, mut changed) = (Join::new(file, &self.tree.interest()), 0);
        let retries = RetryLog::default();
        loop {
            let (applied, rules) = (self.applied.clone(), rules.clone());
            let (most, spills) = (self.limits.snapshot_chunk_bytes, self.limits.values_on_disk);
            let step = self.tasks.blocking(move || {
                let (mut pairs, bytes) = join.some(&applied, most)?;
                pairs.retain(|pair| wanted(MemoryChange::of(&rules, std::slice::from_ref(pair), spills)));
                let added = MemoryChange::of(&rules, &pairs, spills).added;
                let mut state = applied.write();
                let taken: u64 = pairs.iter().map(|pair| u64::from(state.take_pair(&rules, pair))).sum();
                Ok::<_, SnapshotFault>((join, bytes, added, taken))
            });
            match step.await? {
                Ok((_, 0, ..)) => return Ok(changed),
                Ok((back, _, added, taken)) => {
                    (join, changed) = (back, changed + taken);
                    reservation.consume(added);
                    self.make_room_for_rows().await?;
                    // Readers are waiting, so there is no pause.
                    tokio::task::yield_now().await;
                }
                // The import cannot be undone, and merging a row twice is harmless, so start over.
                Err(fault) => {
                    log_at!(retries.failed(), tree = %self.identity.tree, %fault, "cannot read a seed; retrying");
                    tokio::time::sleep(PAUSE).await;
                    join = Join::new(file, &self.tree.interest());
                }
            }
        }
    }

    fn finish_joining(self, theirs: &SeedSummary, rules: &MergeRules) {
        {
            let mut state = self.applied.decide();
            if rules.replaces() {
                state.clear_ranges();
            }
            theirs.ranges.iter().for_each(|range| state.install_range(range));
            let progress = rules.progress_after(state.progress(), &theirs.progress);
            state.set_progress(progress);
            self.book.has_joined();
            // Advance the epoch together with the marks, so that an earlier reader never sees a later record.
            self.book.next_epoch();
        }
        self.book.set_joining(false);
        self.applied.moved.modify(|(_, count)| *count += 1);
    }
}

impl State {
    /// Merges one key of the seed into the state according to `rules`. Returns whether the key changed.
    fn take_pair(&mut self, rules: &MergeRules, pair: &JoinedKey) -> bool {
        if is_merged_key(&pair.key) {
            let here = self.find(&pair.key).and_then(|entry| entry.resident()).unwrap_or_default();
            let Some((value, version)) = rules.resolve_entry(&pair.key, here, pair.values().1) else {
                return false;
            };
            self.overwrite(&NewEntry::new(&pair.key, Some(&value), None, version, Lsn::ZERO));
            return true;
        }
        let here = self.find(&pair.key).map(|entry| KeyStatus {
            version: entry.version,
            live: entry.is_live(),
            expires: entry.deadline_ms().is_some(),
        });
        let fresh = match (choose(rules, self.range_tombstones(), pair, here), &pair.row) {
            (MergeChoice::Row, Some(row)) => {
                NewEntry::new(&row.key, row.resident(), row.deadline_ms, row.version, row.lsn)
            }
            (MergeChoice::Grave(version, lsn), _) => NewEntry::new(&pair.key, None, None, version, lsn),
            _ => return false,
        };
        self.overwrite(&fresh);
        true
    }
}

/// Decides the result for a plain key, in a state or a snapshot with these deleted ranges.
fn choose(
    rules: &MergeRules,
    ranges: &RangeTombstones,
    pair: &JoinedKey,
    here: Option<KeyStatus>,
) -> MergeChoice {
    match (pair.choose(rules, here), &pair.row) {
        (MergeChoice::Row, Some(row)) => {
            rules.deleted_since(ranges, &pair.key, stand(row)).unwrap_or(MergeChoice::Row)
        }
        (choice, _) => choice,
    }
}

fn add(writer: &mut SnapshotWriter, rules: &MergeRules, ranges: &RangeTombstones, pair: &JoinedKey) {
    let (here, row) = (pair.here.as_ref(), pair.row.as_ref());
    let made;
    let image = if is_merged_key(&pair.key) {
        made = rules.resolve_image(pair);
        made.as_ref()
    } else {
        match choose(rules, ranges, pair, here.map(stand)) {
            MergeChoice::Nothing => None,
            MergeChoice::Here => here,
            MergeChoice::Row => row,
            MergeChoice::Grave(version, lsn) => {
                made =
                    Some(EntryImage { key: pair.key.clone(), value: None, version, lsn, deadline_ms: None });
                made.as_ref()
            }
        }
    };
    let Some(image) = image else { return };
    writer.chunk().push_image(image);
    writer.settle();
}
