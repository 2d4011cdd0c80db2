//! [`SinkHandle`]: controls a running sink and shows its status.

use std::sync::Arc;
use std::time::Duration;

use super::state::{NAMED_AFTER, Phase, RunnerState};
use super::status::SinkStatus;
use crate::cursors::StoredSink;
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::health::HealthProblem;
use crate::id::{ClusterId, Lsn};
use crate::sink::dead_letters::DeadLetters;
use crate::sink::findings::Findings;
use crate::sink::owner::items::contract::StreamItems;
use crate::sink::owner::ownership::{OwnerStatus, SinkRole};
use crate::sink::owner::progress::SinkProgress;
use crate::sink::pump::handle::PumpState;

/// A handle to a running sink. Dropping it does not stop the sink.
#[derive(Clone)]
pub struct SinkHandle {
    pub(crate) board: Arc<RunnerState>,
}

impl std::fmt::Debug for SinkHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SinkHandle").field("status", &self.status()).finish()
    }
}

impl SinkHandle {
    pub(super) fn new(board: Arc<RunnerState>) -> Self {
        Self { board }
    }

    /// Returns the current status. It also updates the sink's gauges, so call it before rendering metrics.
    pub fn status(&self) -> SinkStatus {
        self.board.status()
    }

    /// Returns how long the sink has been waiting for a response from its destination, if it is waiting.
    pub fn unanswered_for(&self) -> Option<Duration> {
        Some(self.board.publication.silence(self.board.pump()?.status().waiting_since?))
    }

    /// Returns why the destination is slow, if the sink knows and the cause is not routine work.
    pub fn delay_cause(&self) -> Option<String> {
        self.board.delay.get().filter(|_| !self.board.delay.is_routine())
    }

    /// Returns what is known to be wrong in the sink's destination.
    pub fn findings(&self) -> &Findings {
        &self.board.findings
    }

    /// Returns where the sink writes, if it names its destination.
    pub fn destination(&self) -> Option<&str> {
        self.board.destination.as_deref()
    }

    /// Returns whether `key` matches the sink's [`key_prefixes`](crate::sink::Sink::key_prefixes).
    pub fn wants(&self, key: &[u8]) -> bool {
        let prefixes = &self.board.key_prefixes;
        prefixes.is_empty() || prefixes.iter().any(|prefix| key.starts_with(prefix.as_bytes()))
    }

    /// Returns the items that the sink delivers, or `None` if it delivers keys.
    pub fn stream_items(&self) -> Option<&dyn StreamItems> {
        self.board.sharing.items()
    }

    /// Returns the source whose change events the sink delivers, if it does.
    pub fn block_source(&self) -> Option<&str> {
        self.board.sharing.owned.as_ref()?.block_source()
    }

    /// Returns the patterns of the streams whose items the sink delivers. A sink of keys has none.
    pub fn stream_patterns(&self) -> &[String] {
        &self.board.stream_patterns
    }

    /// Lets a paused sink of stream items continue as the instance `sink`, although items may be missing or repeated.
    /// Returns false if the sink has no watermarks of items to keep.
    ///
    /// # Errors
    /// Fails if the decision cannot be stored.
    pub async fn accept_item_gaps(&self, sink: StoredSink) -> Result<bool, Error> {
        let Some(owned) = &self.board.sharing.owned else { return Ok(false) };
        owned.accept_item_gaps(sink).await
    }

    /// Returns the position before which the destination has everything, or `None` if the sink is not running or is
    /// still delivering its first snapshot rows.
    pub fn delivered_until(&self) -> Option<Cursor> {
        self.board.pump().and(self.board.durable()).map(|(cursor, _)| cursor)
    }

    /// Returns the position from which changes are staged in the destination, but not visible. 0 stands for snapshot
    /// rows.
    pub fn unpublished_from(&self) -> Option<Lsn> {
        self.board.publication.unpublished_from()
    }

    /// Returns whether the sink may have staged changes that this site does not know of, because another site delivers
    /// or no run has started yet.
    pub fn has_unknown_stage(&self) -> bool {
        let is_elsewhere = || self.ownership().is_some_and(|status| status.role != SinkRole::Owner);
        self.board.stages_changes && (!self.board.publication.is_known() || is_elsewhere())
    }

    /// Returns the number of log records that the sink has delivered or left out since this process started.
    pub fn passed_records(&self) -> u64 {
        self.board.passed_records()
    }

    /// Returns whether the destination has failed or has not responded for several seconds.
    pub fn is_unresponsive(&self) -> bool {
        self.board.pump().map(|pump| pump.status()).is_some_and(|pump| {
            pump.error.is_some()
                || pump
                    .waiting_since
                    .is_some_and(|since| self.board.publication.silence(since) >= NAMED_AFTER)
        })
    }

    /// Returns the records that the destination has rejected.
    pub fn dead_letters(&self) -> &Arc<DeadLetters> {
        &self.board.letters
    }

    /// Returns the sink's owner and this site's part, or `None` if the sink has no `owner`.
    pub fn ownership(&self) -> Option<OwnerStatus> {
        self.board.sharing.owned.as_ref().map(|owned| owned.status())
    }

    /// Returns the owner's progress as far as this site knows it, or `None` if the sink has no `owner`.
    pub fn owner_progress(&self) -> Option<SinkProgress> {
        self.board.sharing.owned.as_ref()?.progress()
    }

    /// Returns the reasons why the destination may differ from the tree after a change of the owner.
    pub fn doubts(&self) -> Vec<HealthProblem> {
        self.board.sharing.owned.as_ref().map(|owned| owned.describe_doubts()).unwrap_or_default()
    }

    /// Durably ends the one of the [`doubts`](Self::doubts) that has this ID. Returns whether there is one.
    ///
    /// # Errors
    /// Fails if the metadata store does.
    pub async fn accept_doubt(&self, id: &str) -> Result<bool, Error> {
        let Some(owned) = &self.board.sharing.owned else { return Ok(false) };
        owned.accept_doubt(id).await
    }

    /// Returns the owner, and why this standby has not taken over although that owner has been silent for
    /// `failover_after`.
    pub fn failover_obstacle(&self) -> Option<(ClusterId, String)> {
        let (owner, reason) = self.board.sharing.owned.as_ref()?.failover_obstacle()?;
        Some((owner.site, reason))
    }

    /// Returns the number of sites that must have a write before it is delivered.
    pub fn min_replicas(&self) -> usize {
        self.board.sharing.gate.as_ref().map_or(1, |gate| gate.min_replicas)
    }

    /// Returns how long the next write has been waiting for `min_replicas`, if it is waiting.
    pub fn replica_wait(&self) -> Option<Duration> {
        self.board.sharing.gate.as_ref()?.waited()
    }

    /// Durably makes this site the owner, and starts the takeover. Returns the former owner, or `None` if this site
    /// already is the owner.
    ///
    /// # Errors
    /// Returns `Conflict` if the sink has no `owner`, or the owner holds other keys than this site. Also fails if the
    /// decision cannot be stored.
    pub async fn take_over(&self) -> Result<Option<ClusterId>, Error> {
        let Some(owned) = &self.board.sharing.owned else {
            let message = "the sink has no owner; set `owner` on every site that has it";
            return Err(Error::new(ErrorKind::Conflict, message));
        };
        let former = owned.become_owner().await;
        if !matches!(former, Ok(None)) {
            self.board.wake.notify_one();
        }
        former
    }

    /// Checks that a command for the destination may run here.
    ///
    /// # Errors
    /// Returns `Conflict` on a standby.
    pub fn check_owner(&self) -> Result<(), Error> {
        let Some(status) = self.ownership().filter(|status| status.role == SinkRole::Standby) else {
            return Ok(());
        };
        let message =
            format!("this site is a standby; run the command on the sink's owner, {}", status.owner.site);
        Err(Error::new(ErrorKind::Conflict, message))
    }

    /// Pauses the sink until [`resume`](Self::resume) is called. Returns after the sink has finished the batches in
    /// flight, stored its position and released its lease.
    pub async fn pause(&self) {
        self.end(false).await;
    }

    /// Resumes a paused sink.
    pub fn resume(&self) {
        self.board.wish(false, false);
    }

    /// Starts a new run immediately, even if the sink is backing off or halted. An open destination is closed and
    /// reopened.
    pub fn restart(&self) {
        match self.board.pump() {
            Some(pump) if matches!(pump.status().state, PumpState::BackingOff | PumpState::Halted) => {
                pump.restart()
            }
            // The runner starts the next one.
            Some(pump) => pump.end(),
            None => self.board.wake.notify_one(),
        }
    }

    /// Stops the sink permanently. Returns after the sink has finished the batches in flight, stored its position and
    /// released its lease.
    pub async fn stop(&self) {
        self.end(true).await;
    }

    /// Unregisters the sink's metrics. Call it when the sink is removed.
    pub fn forget(&self) {
        self.board.series.remove();
    }

    async fn end(&self, stop: bool) {
        let mut phase = self.board.phase.follow();
        if let Some(pump) = self.board.wish(!stop, stop) {
            pump.stop().await;
        }
        loop {
            match phase.get_and_mark_seen() {
                Phase::Stopped => return,
                Phase::Paused if !stop => return,
                _ => phase.changed().await,
            }
        }
    }
}
