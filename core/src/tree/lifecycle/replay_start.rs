//! [`ReplayStart`]: chooses and loads the state that a replay begins with.

use std::sync::Arc;

use super::recovery::TreeRecovery;
use super::replay::ReplayPhase;
use crate::causal::VersionVector;
use crate::error::Error;
use crate::id::Lsn;
use crate::record::Interest;
use crate::tree::snapshot::{SnapshotFault, SnapshotFile, Snapshots, ValueLoader, base_tag, load};
use crate::tree::store::State;
use crate::wal::LogIdentity;

/// The starting point of a replay.
pub(super) struct ReplayStart {
    pub(super) state: State,
    pub(super) observed: VersionVector,
    /// `Verifying` if the state comes from a resume point.
    pub(super) phase: ReplayPhase,
    pub(super) base: BaseSnapshot,
}

/// The snapshot that a replay is based on. Recovery checks the log and the seeds against it even if the replay resumes,
/// so a resume point cannot hide that data was lost.
#[derive(Clone, Copy)]
pub(super) struct BaseSnapshot {
    /// `None` if there is no usable snapshot.
    pub(super) number: Option<u64>,
    pub(super) tag: u64,
    /// The log must still contain the records from `from` to `end`.
    pub(super) from: Lsn,
    pub(super) end: Lsn,
}

impl BaseSnapshot {
    fn of(file: Option<&SnapshotFile>, interest: &Interest) -> Self {
        Self {
            number: file.map(|file| file.header.number),
            tag: base_tag(file.map(|file| &file.header), interest),
            from: file.map_or(Lsn::ZERO, |file| file.header.covered),
            end: file.map_or(Lsn::ZERO, |file| file.footer.end),
        }
    }
}

impl TreeRecovery {
    /// Loads the newest usable snapshot, or returns an empty state if there is none. With `may_resume`, a resume point
    /// that is based on this snapshot is loaded in its place.
    pub(super) async fn load_start(
        &self,
        snapshots: &Arc<Snapshots>,
        files: Vec<SnapshotFile>,
        known: &LogIdentity,
        may_resume: bool,
    ) -> Result<ReplayStart, Error> {
        let (owner, incarnation) = (snapshots.clone(), known.incarnation);
        let mut points = self.tasks.blocking(move || owner.resume_points.find(incarnation)).await?;
        points.retain(|_| may_resume);
        for file in files.into_iter().map(Arc::new) {
            let base = BaseSnapshot::of(Some(file.as_ref()), &self.interest);
            if let Some(resumed) = self.resume(snapshots, &mut points, base, known).await? {
                return Ok(resumed);
            }
            match self.load_file(&file, base, known).await? {
                Ok(start) => {
                    tracing::info!(
                        path = %snapshots.path(file.header.number).display(),
                        covered = %file.header.covered,
                        entries = file.footer.entries,
                        "snapshot loaded"
                    );
                    return Ok(start);
                }
                Err(fault) => snapshots.pass_over(&file, &fault),
            }
        }
        let base = BaseSnapshot::of(None, &self.interest);
        if let Some(resumed) = self.resume(snapshots, &mut points, base, known).await? {
            return Ok(resumed);
        }
        let mut state = State::new(self.new.cluster.tag(), self.new.partitions);
        self.values.prepare(&mut state, &[])?;
        state.set_interest(self.interest.clone());
        Ok(ReplayStart { state, observed: VersionVector::default(), phase: ReplayPhase::Applying, base })
    }

    /// Loads the most advanced of the resume `points` that are based on `base`.
    async fn resume(
        &self,
        snapshots: &Snapshots,
        points: &mut Vec<SnapshotFile>,
        base: BaseSnapshot,
        known: &LogIdentity,
    ) -> Result<Option<ReplayStart>, Error> {
        let fits =
            |point: &SnapshotFile| point.header.written_ms == base.tag && point.header.covered > base.from;
        let Some(index) = points.iter().position(fits) else { return Ok(None) };
        let point = Arc::new(points.remove(index));
        let (at, tag) = (point.header.covered, point.header.number);
        match self.load_file(&point, base, known).await? {
            Ok(start) => {
                tracing::info!(tree = %self.new.tree, %at, "resuming an interrupted replay");
                Ok(Some(ReplayStart { phase: ReplayPhase::Verifying { at, tag }, ..start }))
            }
            Err(fault) => {
                snapshots.resume_points.report_unusable(&fault);
                Ok(None)
            }
        }
    }

    async fn load_file(
        &self,
        file: &Arc<SnapshotFile>,
        base: BaseSnapshot,
        known: &LogIdentity,
    ) -> Result<Result<ReplayStart, SnapshotFault>, Error> {
        let loading = load(
            file,
            self.new.cluster.tag(),
            known.partitions,
            &self.interest,
            self.values.clone(),
            &self.tasks,
        );
        let loaded = tokio::select! {
            biased;
            () = self.monitor.interruption().cancelled() => return Err(Error::shutting_down()),
            loaded = loading => loaded?,
        };
        Ok(loaded.map(|state| {
            self.clock.observe(file.header.clock);
            ReplayStart { state, observed: file.header.observed.clone(), phase: ReplayPhase::Applying, base }
        }))
    }
}
