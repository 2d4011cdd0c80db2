//! [`SeedSummary`]: validates every row of a staged seed and collects its metadata.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Seeds;
use super::lacking::covered_by;
use super::late::{LateRows, lacks_deletes_up_to};
use super::rules::comes_too_late;
use crate::causal::VersionVector;
use crate::contract::{Feature, FeatureSet, Progress, SeedScope};
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Incarnation, Lsn, OriginTag, Version};
use crate::limits::MAX_KNOWN_CLUSTERS;
use crate::record::merged::{self, is_merged_key};
use crate::record::{FormatError, is_saga_key};
use crate::tree::replication::contribution_pairs::unknown_versions;
use crate::tree::snapshot::{EntryView, SnapshotFault, SnapshotFile, SnapshotHeader, SnapshotName};
use crate::tree::store::{RangeImage, RangeTombstones};

/// The maximum number of origins in a seed, far more than a tree may know. Entries store their origin in 16 bits.
const MOST_ORIGINS: usize = 16 * MAX_KNOWN_CLUSTERS;

/// The metadata of a seed.
pub(super) struct SeedSummary {
    pub(super) progress: Progress,
    pub(super) observed: VersionVector,
    pub(super) ranges: Vec<RangeImage>,
    pub(super) cuts: RangeTombstones,
    /// The highest HLC of anything in it.
    pub(super) newest: Hlc,
    pub(super) rows: u64,
    /// The features that its rows need.
    pub(super) features: BTreeSet<Feature>,
    /// The first stale row, and how many there are.
    late: Option<(Version, u64)>,
}

impl Seeds<'_> {
    /// Reads and validates the whole staged seed before any of it is imported.
    pub(super) async fn survey(self, scope: &SeedScope) -> Result<(Arc<SnapshotFile>, SeedSummary), Error> {
        let (seeds, dir) = (self.book.clone(), self.seed_dir());
        let (own, known) = (self.identity.origin(), self.identity.incarnation);
        let (applied, observed) = (self.applied.clone(), self.writer.observed());
        let surveyed = self.tasks.blocking(move || {
            // The progress cannot change, because nothing is reaped and no page is applied while a seed is pending.
            // The seed also brings the rows of this site's dead letters, so those do not count as covered.
            let mine = {
                let state = applied.read();
                Progress {
                    watermarks: state.parked().covered(&state.progress().watermarks),
                    ..state.claimed()
                }
            };
            let mut file = SnapshotFile::open(seeds.disk(), &dir, SnapshotName::new(0))?;
            file.bytes_read = seeds.import_reads.clone();
            let mut theirs = SeedSummary::of(&file.header, own, known);
            let at_risk_up_to = lacks_deletes_up_to(&mine, &observed, &theirs.progress);
            let late = |row: &EntryView<'_>| {
                let value = row.value.filter(|_| at_risk_up_to > Hlc::ZERO)?;
                let is_stale =
                    |version: &Version| version.hlc <= at_risk_up_to && comes_too_late(&mine, own, *version);
                if !is_merged_key(row.key) {
                    return Some(row.version)
                        .filter(is_stale)
                        .filter(|version| !applied.read().can_judge(row.key, *version));
                }
                let state = applied.read();
                let here = state.find(row.key).and_then(|entry| entry.resident()).unwrap_or_default();
                unknown_versions(here, value).find(is_stale)
            };
            theirs.read_through(&file, own, late)?;
            Ok::<_, SnapshotFault>((Arc::new(file), theirs))
        });
        let (file, mut theirs) = surveyed.await?.map_err(|fault| self.unusable(&fault))?;
        self.check_scope(scope, &theirs.progress, &theirs.observed)?;
        match scope {
            SeedScope::Whole => {}
            SeedScope::Limited(_) => {
                self.check_clock(theirs.progress.reaped)?;
                theirs.limit(scope, &self.applied.read().progress().clone());
            }
            SeedScope::Replacing(_) => theirs.late = None,
        }
        self.check(&file.header, &theirs)?;
        Ok((file, theirs))
    }

    /// Runs the checks that need only the header of a seed.
    pub(super) fn check_header(self, header: &SnapshotHeader) -> Result<(), Error> {
        if header.partitions != self.identity.partitions {
            let said = "the seed has a different number of partitions than this tree";
            return Err(Error::new(ErrorKind::Corrupt, said));
        }
        let known_log = self.tree.0.known.get();
        let (own, incarnation) = (self.identity.origin(), self.identity.incarnation);
        for (origin, marks) in covered_by(header, own, incarnation).iter() {
            let known = known_log.incarnation_of(origin);
            if known.is_some_and(|known| known != marks.incarnation()) {
                let name = self.tree.origin_name(origin);
                let said = format!(
                    "the sender of the seed and this site know different incarnations of {name}: its log was \
                     recreated under the same name"
                );
                return Err(Error::new(ErrorKind::Conflict, said));
            }
        }
        self.check_served(header)?;
        self.check_clock(header.clock)
    }

    fn check(self, header: &SnapshotHeader, theirs: &SeedSummary) -> Result<(), Error> {
        self.check_header(header)?;
        if let Some((first, rows)) = theirs.late {
            let reaped = self.applied.read().progress().reaped;
            let late = LateRows { origin: self.tree.origin_name(first.origin), rows, reaped };
            let said = format!("refused a seed of {}", self.identity.tree);
            return Err(Error::new(ErrorKind::Conflict, said).with_source(late));
        }
        self.check_clock(theirs.newest)
    }

    fn check_clock(self, newest: Hlc) -> Result<(), Error> {
        match self.clock.excess_skew(newest) {
            None => Ok(()),
            Some(ahead) => Err(Error::new(
                ErrorKind::Refused,
                format!(
                    "a seed is {} ms ahead of this site's clock, which exceeds the allowed skew; synchronize \
                     the clocks",
                    ahead.as_millis()
                ),
            )),
        }
    }
}

impl SeedSummary {
    /// Creates a summary from the header, ignoring the watermarks for another incarnation of this site's log.
    fn of(header: &SnapshotHeader, own: OriginTag, incarnation: Incarnation) -> Self {
        let watermarks = covered_by(header, own, incarnation);
        let ranges: Vec<RangeImage> =
            header.ranges.iter().map(|range| RangeImage { lsn: Lsn::ZERO, ..range.clone() }).collect();
        let mut cuts = RangeTombstones::default();
        for range in &ranges {
            range.add_to(&mut cuts);
        }
        let mut observed = header.observed.clone();
        for (origin, marks) in header.progress.watermarks.iter() {
            // Use the HLCs of records, not closed timestamps, because a reader that waits for this HLC must be sure
            // that it arrives.
            let newest = marks.iter().map(|(_, mark)| mark.hlc).max().unwrap_or_default();
            observed.raise(origin, newest);
        }
        Self {
            progress: Progress { watermarks, ..header.progress.clone() },
            observed,
            ranges,
            cuts,
            newest: header.clock,
            rows: 0,
            features: BTreeSet::new(),
            late: None,
        }
    }

    /// Checks a row of a merged value, and notes the writes that it contains.
    fn read_contributions(&mut self, row: &EntryView<'_>) -> Result<(), FormatError> {
        let Some(value) = row.value.filter(|_| row.deadline_ms.is_none()) else {
            return Err(FormatError::Field("a row of a merged value is a tombstone or has a deadline"));
        };
        merged::check(row.key, value, row.version.hlc)?;
        self.features.extend(FeatureSet::default().missing_for(row.key, value));
        for contribution in merged::contributions(value) {
            let removal = contribution.removal.map(|removal| removal.by);
            for version in removal.into_iter().chain([contribution.version()]) {
                self.observed.raise(version.origin, version.hlc);
            }
        }
        Ok(())
    }

    /// Checks every row, and notes the newest record of every origin and the stale rows. `stale_write` returns a write
    /// in a row that is stale.
    fn read_through(
        &mut self,
        file: &SnapshotFile,
        own: OriginTag,
        stale_write: impl Fn(&EntryView<'_>) -> Option<Version>,
    ) -> Result<(), SnapshotFault> {
        let mut last: Option<Vec<u8>> = None;
        for index in 0..file.chunks() {
            file.read(index..index + 1, |chunk| {
                for entry in chunk.entries() {
                    let entry = entry?;
                    if last.as_deref().is_some_and(|last| last >= entry.key) {
                        return Err(FormatError::Field("the rows of a seed are not in key order").into());
                    }
                    last = Some(entry.key.to_vec());
                    self.observed.raise(entry.version.origin, entry.version.hlc);
                    if is_merged_key(entry.key) {
                        self.read_contributions(&entry)?;
                    } else if is_saga_key(entry.key) {
                        self.features.insert(Feature::CrossTree);
                    }
                    if self.observed.len() > MOST_ORIGINS {
                        return Err(
                            FormatError::Field("the seed has more origins than a tree can have").into()
                        );
                    }
                    self.newest = self.newest.max(entry.version.hlc);
                    self.rows += 1;
                    if let Some(version) = stale_write(&entry) {
                        self.late.get_or_insert((version, 0)).1 += 1;
                    }
                }
                Ok(())
            })?;
        }
        for range in &self.ranges {
            self.observed.raise(range.version.origin, range.version.hlc);
            self.newest = self.newest.max(range.version.hlc);
        }
        self.observed = self.observed.iter().filter(|(origin, _)| *origin != own).collect();
        Ok(())
    }
}
