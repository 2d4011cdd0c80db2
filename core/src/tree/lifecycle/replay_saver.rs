//! [`ReplaySaver`]: decides when a replay saves its progress, and saves it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::replay::Replayed;
use crate::id::Lsn;
use crate::limits::Limits;
use crate::tree::snapshot::{SnapshotHeader, Snapshots};

/// Between two saves, a replay runs for at least this many times the duration of a save.
const REPLAY_PER_SAVE: u32 = 5;

/// Writes the resume points of one replay.
pub(super) struct ReplaySaver {
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) limits: Limits,
    /// Identifies the snapshot that the replay is based on.
    pub(super) base_tag: u64,
    /// The end of the log when that snapshot was finished. Its entries may be ahead of the replay up to there.
    pub(super) base_end: Lsn,
    /// The start of the replay, or the end of the last save.
    pub(super) since: Instant,
    /// The expected duration of a save: that of the last one, or at first the time that loading the snapshot took.
    pub(super) cost: Duration,
    /// Cancelled when nobody waits for the replay any more.
    pub(super) abandoned: CancellationToken,
}

impl ReplaySaver {
    /// Returns whether a save is worth its time. Before a stop, it is if it takes no longer than the work that it saves.
    pub(super) fn is_due(&self, is_stopping: bool) -> bool {
        let interval = self.limits.replay_save_interval.max(self.cost * REPLAY_PER_SAVE);
        self.since.elapsed() >= if is_stopping { self.cost } else { interval }
    }
}

impl Replayed {
    /// Saves the state as a resume point. `group_tag` identifies the last applied group. A failure only costs time at the
    /// next start. Blocks.
    pub(super) fn save(&mut self, group_tag: u64) {
        // Findings are stored only once the tree is open, so the next start must come across them again.
        if self.checks.has_findings() {
            return;
        }
        let (began, at) = (Instant::now(), self.state.next_lsn());
        // The next start assumes that the saved state contains the dead letters that were replayed up to here.
        self.apply_letters_until(at);
        let mut observed = self.observed.clone();
        // The state derives these from the local records, which the next start will not replay.
        observed.join(&self.state.own_dependencies());
        let saver = &mut self.saver;
        let header = SnapshotHeader {
            incarnation: self.known.incarnation,
            number: group_tag,
            covered: at,
            written_ms: saver.base_tag,
            clock: self.clock.last(),
            partitions: self.known.partitions,
            progress: self.state.progress().clone(),
            observed,
            ranges: self.state.ranges(),
        };
        let (end, chunk_bytes) = (at.max(saver.base_end), saver.limits.snapshot_chunk_bytes);
        let saved =
            saver.snapshots.resume_points.save(&self.state, (&header, end), chunk_bytes, &saver.abandoned);
        (saver.since, saver.cost) = (Instant::now(), began.elapsed());
        let tree = &self.known.tree;
        match saved {
            Ok(()) => tracing::info!(%tree, %at, took = ?saver.cost, "saved the progress of a replay"),
            Err(error) => tracing::warn!(%tree, %error, "cannot save the progress of a replay"),
        }
    }
}
