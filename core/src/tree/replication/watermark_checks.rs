//! Compares a receiver's watermarks with the local log, to detect that one of the two was restored from an older copy.

use super::older_copy::WriteHistory;
use crate::causal::{OriginMarks, Watermark, Watermarks};
use crate::contract::Located;
use crate::error::Error;
use crate::id::{Hlc, Offset, OriginTag, PartitionId};
use crate::record::{Block, Kind, PartitionRun, RecordView};
use crate::small_map::SmallMap;

impl WriteHistory<'_> {
    /// Returns the marks of an origin, or `None` if none of its writes has been applied.
    fn marks_of(self, origin: OriginTag) -> Option<OriginMarks> {
        self.applied.shown().claimed.watermarks.origin(origin).cloned()
    }

    /// Returns whether the tree has all writes of a backup with these watermarks. `is_other_log` says that the backup
    /// was not made from this log, so that this site's own writes can only have returned in a seed.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    pub async fn has_writes(self, backup: &Watermarks, is_other_log: bool) -> Result<bool, Error> {
        for (origin, marks) in backup.iter().filter(|(_, marks)| marks.covered() > 0) {
            let here = self.marks_of(origin).filter(|here| here.incarnation() == marks.incarnation());
            let Some(here) = here else { return Ok(false) };
            let is_missing = |(partition, mark): (PartitionId, Watermark)| {
                // New writes take the offsets of lost ones. `differences` notices that only until they are trimmed.
                let is_unchecked = origin == self.identity.origin()
                    && mark != here.get(partition)
                    && mark.next > self.seeds.floor(origin, partition).next
                    && mark.next <= self.storage.trimmed_end(origin, partition);
                mark.next > here.get(partition).next
                    || is_unchecked && (is_other_log || self.is_between_runs(mark.hlc))
            };
            if marks.iter().any(is_missing) || !self.differences(origin, Some(marks)).await?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) async fn compare_marks(
        self,
        origin: OriginTag,
        held: Option<&OriginMarks>,
    ) -> Result<Option<Located>, Error> {
        let first = self.differences(origin, held).await?.into_iter().next();
        Ok(first.map(|(partition, held, here)| Located::WentBack { partition, held, here }))
    }

    /// Compares a receiver's marks for an origin with the local history. Returns each partition that conflicts, with
    /// the receiver's mark and the local mark. A receiver may be ahead for any origin except this site.
    ///
    /// A mark below the local one is only compared while the log has its record. For trimmed records, see
    /// [`trimmed_conflicts`](Self::trimmed_conflicts).
    pub(super) async fn differences(
        self,
        origin: OriginTag,
        held: Option<&OriginMarks>,
    ) -> Result<Vec<(PartitionId, Watermark, Watermark)>, Error> {
        let own = origin == self.identity.origin();
        let here = if own { Some(self.tree.own_marks()) } else { self.marks_of(origin) };
        let Some((held, here)) = held.zip(here) else { return Ok(Vec::new()) };
        let (mut differences, mut unsure) = (Vec::new(), Vec::new());
        for (partition, theirs) in held.iter() {
            let ours = here.get(partition);
            // Rows of a seed are not in the log, so below the floor only the marks can be compared.
            let floor = self.seeds.floor(origin, partition);
            // An HLC of zero means unknown: the record was filtered out or is unreadable.
            let same =
                |mark: Watermark| theirs.next == mark.next && theirs.hlc != mark.hlc && mark.hlc != Hlc::ZERO;
            let other = (same(ours) || same(floor)) && theirs.hlc != Hlc::ZERO;
            if own && theirs.next > ours.next || other {
                differences.push((partition, theirs, ours));
            } else if theirs.next < ours.next && theirs.next > floor.next && theirs.hlc != Hlc::ZERO {
                unsure.push((partition, theirs));
            }
        }
        for (partition, theirs, hlc) in self.last_hlcs_below(origin, &here, unsure).await? {
            if hlc != theirs.hlc {
                differences.push((partition, theirs, Watermark { next: theirs.next, hlc }));
            }
        }
        differences.sort_unstable_by_key(|(partition, ..)| *partition);
        Ok(differences)
    }

    /// Finds the HLC of an origin's last record below each wanted mark, if the log still contains it, in one pass.
    async fn last_hlcs_below(
        self,
        origin: OriginTag,
        here: &OriginMarks,
        mut wanted: Vec<(PartitionId, Watermark)>,
    ) -> Result<Vec<(PartitionId, Watermark, Hlc)>, Error> {
        // Treat everything below the wanted records as covered, so that the index leads to their segment.
        let mut below = OriginMarks::new(here.incarnation(), self.identity.partitions);
        for (partition, tail) in here.iter() {
            let mark = wanted.iter().find(|(of, _)| *of == partition);
            let last = mark.map_or(tail.next, |(_, mark)| Offset::new(mark.next.get().saturating_sub(1)));
            below.advance(partition, last, Hlc::ZERO);
        }
        let mut at = self.storage.first_uncovered(origin, Some(&below));
        let end = self.applied.shown().next_lsn;
        let mut found: SmallMap<PartitionId, (Watermark, Hlc)> = SmallMap::new();
        while at < end && !wanted.is_empty() {
            let groups = self.applied.log.read(at, self.tree.0.limits.read_bytes).await?;
            let blocks = groups.iter().flat_map(|group| group.blocks()).map(|framed| &framed.block);
            for block in blocks.filter(|block| block.origin() == origin) {
                wanted.retain(|(partition, mark)| {
                    let Some(run) = block.run(*partition) else {
                        return true;
                    };
                    let seeded = run.end() <= self.seeds.floor(origin, *partition).next;
                    if let Some(hlc) = last_hlc_in(block, &run, mark.next).filter(|_| !seeded) {
                        found.insert(*partition, (*mark, hlc));
                    }
                    run.end() < mark.next
                });
            }
            match groups.last() {
                Some(last) => at = last.next_lsn(),
                None => break,
            }
        }
        Ok(found.into_iter().map(|(partition, (mark, hlc))| (partition, mark, hlc)).collect())
    }
}

/// Returns the HLC of the last record of a run below an offset, or `None` if the run begins later or that record was
/// filtered out.
fn last_hlc_in(block: &Block, run: &PartitionRun, below: Offset) -> Option<Hlc> {
    if block.is_filtered() {
        if below == run.end() && run.last != Hlc::ZERO {
            return Some(run.last);
        }
        let mut records = block.records().flatten();
        let at = |record: &RecordView<'_>| record.partition == run.partition && record.kind != Kind::Mark;
        let last = records.find(|record| at(record) && record.offset.is_some_and(|own| own.next() == below));
        return last.map(|record| record.hlc);
    }
    let count = usize::try_from(below.min(run.end()).since(run.first)).unwrap_or(usize::MAX);
    let records = block.records().flatten().filter(|record| record.partition == run.partition);
    records.take(count).last().map(|record| record.hlc)
}
