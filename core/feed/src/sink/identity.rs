//! [`SinkIdentity`]: which sink a worker drives, and what the sink says of its destination.
//!
//! What it says is read after each of its answers and stored with the position, so that the next run can compare it with
//! the destination before anything is sent.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::contract::{Sink, SinkContext};
use super::fault::RunFault;
use super::pump::worker::PumpWorker;
use super::resnapshot::OnPositionLost;
use super::runner::restored_log::RestoredLog;
use super::runner::state::RunnerState;
use crate::cursors::{Registry, StoredSink, consumer_of};
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::{Cursor, FeedError};
use crate::id::{Epoch, SinkName};
use crate::limits::MAX_SINK_STATE_BYTES;
use crate::meta::MetaChange;

/// How long a sink halts whose destination is gone, before it delivers everything anew: time to restore it, or to remove the
/// sink.
pub(super) const GONE_HALT: Duration = Duration::from_secs(30);

/// A sink that a runner has driven.
pub(super) struct SinkIdentity {
    pub(super) name: SinkName,
    pub(super) epoch: Epoch,
    pub(super) on_position_lost: OnPositionLost,
    /// Since when its destination is gone.
    pub(super) gone_since: Option<Instant>,
    /// Gets what is to be stored with the next position.
    pub(super) board: Arc<RunnerState>,
    pub(super) cursors: Arc<Registry>,
    /// Of the lease that it holds.
    pub(super) fence: MetaChange,
    /// The log was restored, and the sink has not run since.
    pub(super) restored: Option<RestoredLog>,
}

/// Why a sink begins anew by itself.
pub(super) struct PositionLost {
    pub(super) reason: String,
    /// Its destination was gone, so that holds nothing of it.
    pub(super) emptied: bool,
}

impl PumpWorker {
    /// The context of a run from a position on.
    pub(super) fn context(&self, checkpoint: Cursor) -> SinkContext {
        let (name, log) = (&self.pump.name, &self.pump.log);
        let (tasks, random) = (self.tasks.clone(), self.pump.random.clone());
        let mut context = SinkContext::new(name, log.clone(), log.clone(), checkpoint, tasks, random);
        if let Some(identity) = &self.identity {
            (context.sink, context.epoch) = (identity.name.to_string(), identity.epoch);
            context.restored_end = identity.restored.as_ref().map(|restored| restored.end);
        }
        let StoredSink { instance, state, .. } = self.known.clone();
        let state = Some(state).filter(|state| !state.is_empty());
        let is_new = self.pump.fill.as_ref().is_some_and(|fill| fill.below.is_some());
        let dead_letters = self.pump.letters.as_ref().map(|(letters, _)| letters.clone());
        SinkContext { instance, state, is_new, owes_rows: self.owes_rows(), dead_letters, ..context }
    }

    /// Whether a run begins though there is nothing to deliver, because the destination may be another one than before.
    pub(super) fn must_look(&self, sink: &mut dyn Sink) -> bool {
        sink.stateful().is_some() && (self.known.unseen || !self.known.state.is_empty())
    }

    /// Takes over what the sink says of its destination. Call it after each of its answers, before the answer counts.
    pub(super) fn remember(&mut self, sink: &mut dyn Sink) -> Result<(), RunFault> {
        let state = sink.stateful().map(|sink| sink.state()).unwrap_or_default();
        if state.len() > MAX_SINK_STATE_BYTES {
            let said = format!(
                "the sink has {} bytes to say of its destination, and {MAX_SINK_STATE_BYTES} are allowed; report it",
                state.len()
            );
            return Err(SinkError::new(SinkErrorKind::Config, said).into());
        }
        if self.known.unseen || state != self.known.state {
            (self.known.state, self.known.unseen) = (state, false);
        }
        if let Some(identity) = &mut self.identity {
            identity.gone_since = None;
            identity.board.know(&self.known);
        }
        Ok(())
    }

    /// Fails as long as the destination has changes that the log lost, and no operator has decided what becomes of them.
    pub(super) fn demand_history(&self) -> Result<(), RunFault> {
        if self.known.went_back { Err(SinkError::log_went_back().into()) } else { Ok(()) }
    }

    /// Takes note that the sink runs with a log that was restored. What its destination keeps must not lie beyond the end that
    /// the log had then: that is the position of a history that was lost, however long the log is now.
    pub(super) async fn join_history(
        &mut self,
        checkpoint: Cursor,
        answered: Option<Cursor>,
    ) -> Result<(), RunFault> {
        let Some(identity) = &mut self.identity else { return Ok(()) };
        let Some(restored) = &identity.restored else { return Ok(()) };
        let known = restored.end.max(checkpoint.lsn);
        if answered
            .is_some_and(|answered| answered.incarnation == checkpoint.incarnation && answered.lsn > known)
        {
            return Err(SinkError::log_went_back().into());
        }
        // Before anything is written: afterwards a position beyond that end is the sink's own.
        let forgotten = restored.forget(identity.fence.clone()).await;
        forgotten.map_err(|error| FeedError::Failed(error.into()))?;
        identity.restored = None;
        Ok(())
    }

    /// The position lies above the end of the log: the log went back.
    pub(super) fn named(&self, fault: RunFault) -> RunFault {
        let incarnation = self.pump.log.identity().incarnation;
        match fault {
            RunFault::Feed(FeedError::Foreign { cursor }) if cursor.incarnation == incarnation => {
                SinkError::log_went_back().into()
            }
            other => other,
        }
    }

    /// Stores at once that the destination has changes which the log lost. Later the log is longer, and does not show it.
    pub(super) async fn note_lost_history(&mut self, fault: &RunFault) {
        if self.known.went_back || !is_log_went_back(fault) {
            return;
        }
        self.known.went_back = true;
        let Some(SinkIdentity { name, board, cursors, fence, .. }) = &self.identity else { return };
        board.know(&self.known);
        let stored = cursors.describe_sink(&consumer_of(name), self.known.clone(), Some(fence.clone())).await;
        stored.unwrap_or_else(|error| {
            tracing::warn!(sink = %name, %error, "not stored that the log went back; tried again with the position");
        });
    }

    /// Whether the sink begins anew by itself after this fault, and why; the runner sees to it.
    pub(super) fn begins_anew(&mut self, fault: &RunFault) -> Option<PositionLost> {
        if !fault.loses_position() {
            return None;
        }
        let (identity, emptied) = (self.identity.as_mut()?, fault.is_destination_gone());
        identity.gone_since = identity.gone_since.or_else(|| Some(Instant::now())).filter(|_| emptied);
        let waited = identity.gone_since.is_some_and(|since| since.elapsed() >= GONE_HALT);
        (waited || identity.on_position_lost == OnPositionLost::Resnapshot)
            .then(|| PositionLost { reason: fault.text(), emptied })
    }

    /// The text of a fault, with the way out where the position of the sink is lost.
    pub(super) fn explain(&self, fault: &RunFault) -> String {
        let explained = fault.loses_position() || is_log_went_back(fault);
        let Some(name) = self.identity.as_ref().map(|identity| &identity.name).filter(|_| explained) else {
            return fault.text();
        };
        let anew = format!("`tidewire sinks reset {name} --to beginning` delivers everything anew");
        match fault {
            fault if is_log_went_back(fault) => {
                format!("{}; {anew}, `tidewire sinks accept {name}` leaves them there", fault.text())
            }
            RunFault::Feed(FeedError::FellOff { lowest }) => {
                format!(
                    "the log begins at {lowest}, behind the sink's position, and what lay between is gone; {anew}"
                )
            }
            RunFault::Feed(_) => {
                format!(
                    "the sink's position belongs to another log, because the tree was created anew; {anew}"
                )
            }
            fault if fault.is_destination_gone() => {
                let seconds = GONE_HALT.as_secs();
                format!(
                    "{}; restore it, or {anew}, as the sink does by itself after {seconds} s",
                    fault.text()
                )
            }
            fault => format!(
                "{}; restore it, or {anew}; `tidewire sinks accept {name}` goes on with it as it is",
                fault.text()
            ),
        }
    }
}

/// Whether the sink has found that its destination has more than the log.
fn is_log_went_back(fault: &RunFault) -> bool {
    matches!(fault, RunFault::Sink(error) if error.is_log_went_back())
}
