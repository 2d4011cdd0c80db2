//! Implements [`ApplyTarget`] and [`LogView`] for [`Tree`], the two interfaces that replication uses.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use super::late_removals::LateRemovals;
use crate::causal::{OriginMarks, VersionVector, Watermarks};
use crate::contract::{
    Applied, ApplyTarget, Applying, Feature, Located, LogProgress, LogView, Parking, Progress, TreeIdentity,
    Writers,
};
use crate::dead_letters::Letter;
use crate::error::{Error, ErrorKind};
use crate::feed::{Batch, Cursor, StateRow};
use crate::id::{ClusterId, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId, SeedNumber};
use crate::limits::{DiskUse, MAX_KNOWN_CLUSTERS};
use crate::record::{Block, Group, Interest, Kind, PartitionRun, ReadyGroup};
use crate::reports::ReportBoard;
use crate::tree::gate::GateReason;
use crate::tree::handle::Tree;
use crate::tree::write::loss_causes;
use crate::tree::{SeedReader, SeedWish, Staging};
use crate::wal::Chain;

#[async_trait]
impl ApplyTarget for Tree {
    fn identity(&self) -> TreeIdentity {
        self.0.identity.clone()
    }

    fn interest(&self) -> Interest {
        Self::interest(self)
    }

    async fn hold(&self, interest: Interest) -> Result<(), Error> {
        Self::hold(self, interest).await
    }

    fn progress(&self) -> Progress {
        self.0.applied.shown().claimed.clone()
    }

    fn visible(&self) -> VersionVector {
        self.past_seals(self.0.applied.shown().frontier.clone())
    }

    fn report_board(&self) -> Option<Arc<ReportBoard>> {
        Some(self.0.reports.clone())
    }

    fn is_incomplete(&self) -> bool {
        self.stability().awaits_keys()
    }

    async fn park(&self, letters: Vec<Letter>) -> Result<(), Error> {
        self.letters().park_letters(letters).await
    }

    fn cannot_park(&self, letters: &[Letter]) -> Option<Error> {
        self.letters().cannot_park(letters)
    }

    fn parking(&self) -> Option<Parking> {
        self.letters().parking()
    }

    fn excess_skew(&self, remote: Hlc) -> Option<Duration> {
        self.0.clock.excess_skew(remote)
    }

    fn wall_millis(&self) -> Option<u64> {
        Some(self.0.clock.wall_millis())
    }

    fn reported_millis(&self) -> u64 {
        self.0.clock.reported_millis()
    }

    fn hear_clock(&self, peer: &ClusterId, millis: u64) {
        self.0.clock.hear(peer, millis);
    }

    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), Error> {
        let known_log = self.0.known.get();
        match known_log.origins.get(&origin.tag()) {
            Some((name, known)) if name == origin && *known == incarnation => Ok(()),
            Some((name, _)) if name != origin => Err(Error::new(
                ErrorKind::Conflict,
                format!("sites {name} and {origin} have the same 64-bit tag; rename one of them"),
            )),
            // A relay reads this as `RefusalCause::LogRecreated`. The tree may not use the transport, so a test compares them.
            Some(_) => Err(Error::new(
                ErrorKind::Conflict,
                format!(
                    "the log of {origin} was recreated; positions in its old log are not valid in the new one"
                ),
            )),
            None if origin.tag() == self.0.identity.origin() => Err(Error::new(
                ErrorKind::Conflict,
                format!("{origin} has the same 64-bit tag as this site; rename one of them"),
            )),
            None if known_log.origins.len() + 1 >= MAX_KNOWN_CLUSTERS => {
                let said = format!("cannot add {origin}: a tree can know at most {MAX_KNOWN_CLUSTERS} sites");
                Err(Error::new(ErrorKind::Conflict, said))
            }
            None => {
                self.0.known.add(self.0.storage.as_ref(), origin, incarnation).await?;
                self.0.reports.add_origin(origin);
                Ok(())
            }
        }
    }

    async fn apply(&self, groups: Vec<ReadyGroup>) -> Result<Applied, Error> {
        self.take_over(groups, None).await?.answer.await
    }

    async fn take_over(&self, groups: Vec<ReadyGroup>, behind: Option<Chain>) -> Result<Applying, Error> {
        let admitted = self.admit_groups(&groups).await?;
        if groups.iter().all(|group| group.blocks.is_empty()) {
            let (answer, chain) = (Box::pin(ready(Ok(Applied::default()))), self.0.writer.chain());
            return Ok(Applying { answer, chain });
        }
        let handed = self.0.writer.hand_over(groups, behind).await?;
        let chain = handed.chain();
        let answer = Box::pin(async move {
            handed.applied().await?;
            Ok::<_, Error>(admitted.finish().await)
        });
        Ok(Applying { answer, chain })
    }

    fn advance(&self, origin: OriginTag, closed: Hlc) {
        let moved = self.0.applied.write().raise_frontier(origin, closed);
        if moved {
            self.0.applied.moved.modify(|(_, count)| *count += 1);
        }
    }

    fn live_bytes(&self) -> u64 {
        self.0.applied.shown().live_bytes
    }

    fn takes_seeds(&self) -> bool {
        true
    }

    fn is_read_only_copy(&self) -> bool {
        self.is_closed_for(GateReason::ReadOnly)
    }

    fn seed_wish(&self) -> Option<SeedWish> {
        Self::seed_wish(self)
    }

    async fn adopt_feature(&self, feature: Feature) -> Result<(), Error> {
        self.upgrades().adopt_feature(feature).await
    }

    fn seed_range_bytes(&self) -> u32 {
        self.seeds().range_bytes()
    }

    fn import_progress(&self) -> u64 {
        self.0.seeds.import_progress()
    }

    fn partial_seed(&self) -> Option<crate::tree::PartialSeed> {
        self.seeds().partial_seed()
    }

    async fn stage(&self, sender: &ClusterId, token: &[u8]) -> Result<Box<dyn Staging>, Error> {
        self.seeds().stage_seed(sender, token).await
    }
}

#[async_trait]
impl LogView for Tree {
    fn identity(&self) -> TreeIdentity {
        self.0.identity.clone()
    }

    fn has_lease(&self) -> bool {
        Self::has_lease(self)
    }

    async fn check_lease(&self) -> Result<(), Error> {
        Self::check_lease(self).await
    }

    fn recovered_since(&self, seed: SeedNumber) -> crate::dead_letters::DroppedWrites {
        self.0.recovered_rows.since(seed)
    }

    fn patched_since(&self, seed: SeedNumber) -> Option<BTreeSet<Bytes>> {
        self.0.seeds.patched_since(seed)
    }

    fn interest(&self) -> Interest {
        Self::interest(self)
    }

    fn reported_millis(&self) -> u64 {
        self.0.clock.reported_millis()
    }

    fn meet(&self, peer: &ClusterId) {
        Self::meet(self, peer);
    }

    fn note_peer_support(&self, peer: &ClusterId, supported: &[Feature]) {
        self.0.features.note_peer(peer, supported);
    }

    fn has_feature(&self, feature: Feature) -> bool {
        Self::has_feature(self, feature)
    }

    fn hear_clock(&self, peer: &ClusterId, millis: u64) {
        self.0.clock.hear(peer, millis);
    }

    fn report_board(&self) -> Option<Arc<ReportBoard>> {
        Some(self.0.reports.clone())
    }

    fn tails(&self) -> OriginMarks {
        self.own_marks()
    }

    fn first(&self) -> Cursor {
        self.cursor_at(self.0.storage.bounds().first)
    }

    fn end(&self) -> Cursor {
        self.cursor_at(self.0.applied.shown().next_lsn)
    }

    fn bytes_after(&self, lsn: Lsn) -> u64 {
        self.0.storage.bytes_after(lsn)
    }

    fn written_ms(&self, lsn: Lsn) -> Option<u64> {
        self.written_at(lsn).map(Hlc::millis)
    }

    fn expiry_clock(&self) -> u64 {
        self.0.clock.shown_millis()
    }

    fn has_deadline_within(&self, after: u64, until: u64) -> bool {
        self.0.applied.read().expires_between(after, until)
    }

    fn expired_rows(&self, deadlines: (u64, u64), below: Lsn, from: usize) -> (Vec<StateRow>, Option<usize>) {
        self.0.applied.read().expired_rows(deadlines, below, from, self.0.limits.reap_slots)
    }

    fn standing(&self) -> LogProgress {
        // Read both under one lock. A promise newer than the marks would claim records that are not available yet.
        let shown = self.0.applied.shown();
        LogProgress { end: self.cursor_at(shown.next_lsn), progress: shown.claimed.clone() }
    }

    async fn outlook(&self) -> LogProgress {
        // Get the promise before reading the log. Any later write has a higher HLC.
        let closed = self.local_closed().await;
        let mut standing = self.standing();
        standing.progress.frontier.raise(self.0.identity.origin(), closed);
        standing
    }

    fn writers(&self) -> Writers {
        self.list_writers()
    }

    fn shared_keys(&self, batch: &Batch) -> Vec<Bytes> {
        let mut keys = Vec::new();
        if !self.0.applied.read().has_merged_values() {
            return keys;
        }
        let now = self.0.clock.shown_millis();
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let state = self.0.applied.read();
            let records = framed.block.records().flatten();
            let writes = records.filter(|record| matches!(record.kind, Kind::Set | Kind::Delete));
            keys.extend(writes.filter_map(|record| state.shared_key_of(record.key, now)));
        }
        let state = self.0.applied.read();
        let rows = batch.rows().iter().filter(|row| state.holds_several_values(&row.key, now));
        keys.extend(rows.map(|row| row.key.clone()));
        keys
    }

    fn origins(&self) -> Vec<(ClusterId, Incarnation)> {
        self.0.known.get().origins.values().cloned().collect()
    }

    async fn locate(&self, origin: OriginTag, held: Option<&OriginMarks>) -> Result<Located, Error> {
        if let Some(gone_back) = self.history().compare_marks(origin, held).await? {
            return Ok(gone_back);
        }
        if self.lacks_trimmed(origin, held) {
            return Ok(Located::FellOff { lowest: self.0.storage.bounds().first });
        }
        let end = self.0.applied.shown().next_lsn;
        let mut at = self.0.storage.first_uncovered(origin, held).min(end);
        while at < end {
            let mut groups = self.0.applied.log.read(at, self.0.limits.read_bytes).await?;
            // The log may be durable beyond what is applied.
            groups.truncate(groups.partition_point(|group| group.next_lsn() <= end));
            let lacks = |run: PartitionRun| {
                run.end() > held.map_or(Offset::ZERO, |marks| marks.get(run.partition).next)
            };
            let new = |group: &&Arc<Group>| {
                let blocks = group.blocks().iter().map(|framed| &framed.block);
                blocks.filter(|block| block.origin() == origin).flat_map(Block::runs).any(lacks)
            };
            if let Some(group) = groups.iter().find(new) {
                return Ok(Located::At(self.cursor_at(group.first_lsn())));
            }
            at = groups.last().map(|last| last.next_lsn()).ok_or_else(|| {
                let said = format!("the log ends at {at}, but records up to {end} have been applied");
                Error::new(ErrorKind::Corrupt, said)
            })?;
        }
        Ok(Located::At(self.cursor_at(end)))
    }

    async fn locate_peer(
        &self,
        held: Option<&OriginMarks>,
        closed: Hlc,
        keys: &Interest,
    ) -> Result<Located, Error> {
        self.history().check_peer(held, closed, keys).await
    }

    fn whole(&self) -> Option<Interest> {
        self.0.seeds.whole()
    }

    fn seed_watermarks(&self) -> Watermarks {
        let state = self.0.applied.read();
        state.parked().covered(&state.progress().watermarks)
    }

    fn has_given_up(&self, write: Hlc) -> bool {
        !self.is_catching_up() && self.0.streams.restore_end() > write
    }

    async fn note_replaced_copy(&self, peer: &ClusterId) -> Result<(), Error> {
        if self.seeds().has_accepted_lost_writes() {
            return Ok(());
        }
        self.loss_notes().note(loss_causes::REPLACED_COPY.id, || peer.to_string());
        self.loss_notes().store().await
    }

    fn is_catching_up(&self) -> bool {
        self.closed_limit().is_some()
    }

    fn seed_bytes(&self) -> Option<u64> {
        Some(self.0.applied.shown().live_bytes)
    }

    async fn seed(
        &self,
        interest: &Interest,
        own: Option<(OriginTag, &OriginMarks)>,
    ) -> Result<Box<dyn SeedReader>, Error> {
        Ok(Box::new(self.seeds().give_seed(interest, own)?))
    }

    async fn resume_seed(
        &self,
        interest: &Interest,
        own: Option<(OriginTag, &OriginMarks)>,
        token: &[u8],
    ) -> Result<Option<Box<dyn SeedReader>>, Error> {
        let Some(giving) = self.seeds().continue_seed(interest, own, token).await? else { return Ok(None) };
        Ok(Some(Box::new(giving)))
    }
}

/// What remains to be done for groups from a peer once they are applied.
pub(crate) struct AdmittedGroups {
    records: u64,
    late: Option<(Tree, LateRemovals)>,
}

impl AdmittedGroups {
    pub(crate) async fn finish(self) -> Applied {
        if let Some((tree, removals)) = self.late {
            // Boxed, so that the future of every other group stays small. If it fails, the next pass tries again.
            Box::pin(tree.run_for_upkeep(removals)).await;
        }
        Applied { records: self.records }
    }
}

impl Tree {
    /// Checks groups from a peer and prepares the tree for them, before they enter the log.
    pub(crate) async fn admit_groups(&self, groups: &[ReadyGroup]) -> Result<AdmittedGroups, Error> {
        let own = self.0.identity.origin();
        if groups.iter().any(|group| group.origin == own) {
            return Err(Error::new(ErrorKind::Refused, "a peer sent this site one of its own writes"));
        }
        let oldest = blocks_of(groups).next().map_or(Hlc::MAX, |(block, _)| block.first_hlc());
        self.yield_to_reaping(oldest).await;
        let records =
            blocks_of(groups).map(|(block, skip)| u64::from(block.count()) - u64::from(*skip)).sum();
        if self.0.applied.shown().unsettled && blocks_of(groups).any(|block| has(block, Kind::DeleteRange)) {
            self.0.applied.settle();
        }
        let bytes = blocks_of(groups).map(|(block, _)| block.bytes().len() as u64).sum();
        self.check_disk(DiskUse::Removal, bytes)?;
        if let Err(full) = self.check_disk(DiskUse::Replicated, bytes).and_then(|()| self.check_memory(bytes))
            && blocks_of(groups)
                .flat_map(|(block, _)| block.records().flatten())
                .any(|record| self.needs_memory(&record))
            && !(full.is_memory_full()
                && self.admits_above_limit(bytes, groups.iter().map(|group| group.origin)))
        {
            return Err(full);
        }
        self.upgrades().adopt_features_of(groups).await?;
        let late = self.late_removals(groups).map(|removals| (self.clone(), removals));
        Ok(AdmittedGroups { records, late })
    }

    pub(crate) fn own_marks(&self) -> OriginMarks {
        self.own_marks_of(&self.0.applied.shown().claimed)
    }

    pub(crate) fn own_marks_of(&self, progress: &Progress) -> OriginMarks {
        let own = progress.watermarks.origin(self.0.identity.origin());
        own.cloned()
            .unwrap_or_else(|| OriginMarks::new(self.0.identity.incarnation, self.0.identity.partitions))
    }

    pub(crate) fn cursor_at(&self, lsn: Lsn) -> Cursor {
        Cursor { incarnation: self.0.identity.incarnation, lsn }
    }

    /// Returns the name of an origin, or its tag in hexadecimal if the name is unknown.
    pub fn origin_name(&self, origin: OriginTag) -> String {
        if origin == self.0.identity.origin() {
            return self.0.identity.cluster.to_string();
        }
        let known_log = self.0.known.get();
        known_log
            .origins
            .get(&origin)
            .map_or_else(|| format!("origin {:016x}", origin.get()), |(name, _)| name.to_string())
    }

    /// Returns whether a receiver lacks a record that this log cannot send, because the record was trimmed or arrived
    /// in a seed.
    pub(in crate::tree) fn lacks_trimmed(&self, origin: OriginTag, held: Option<&OriginMarks>) -> bool {
        (0..self.0.identity.partitions).map(PartitionId::new).any(|partition| {
            let next = held.map_or(Offset::ZERO, |marks| marks.get(partition).next);
            let gone = self.0.storage.trimmed_end(origin, partition);
            gone.max(self.0.seeds.floor(origin, partition).next) > next
        })
    }
}

fn blocks_of(groups: &[ReadyGroup]) -> impl Iterator<Item = &(Block, u16)> {
    groups.iter().flat_map(|group| &group.blocks)
}

fn has((block, _): &(Block, u16), kind: Kind) -> bool {
    block.records().flatten().any(|record| record.kind == kind)
}
