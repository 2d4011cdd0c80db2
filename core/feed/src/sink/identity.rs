//! [`SinkIdentity`]: identifies the sink that a worker drives, and tracks the state of its destination.
//!
//! The worker reads that state each time the sink returns a position, and it is stored with the position. The next run
//! compares it with the destination before sending anything.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::causes::RESTORED;
use super::contract::{Sink, SinkContext, SinkRestart};
use super::fault::RunFault;
use super::findings::stored_promise_key;
use super::owner::gate::ReplicaGate;
use super::owner::tenure::SinkTenure;
use super::pump::expiry::ExpiryDeletes;
use super::pump::worker::PumpWorker;
use super::resnapshot::OnPositionLost;
use super::runner::restored_log::RestoredLog;
use super::runner::state::RunnerState;
use super::stateful::LossCheck;
use crate::cursors::{Registry, StoredSink, consumer_of};
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::{Cursor, FeedError};
use crate::id::{Epoch, SinkInstance, SinkName};
use crate::limits::MAX_SINK_STATE_BYTES;
use crate::meta::{MetaChange, MetaStore};

/// How long a sink halts before it refills a destination that is gone. This gives an operator time to restore the
/// destination or remove the sink.
pub(super) const GONE_HALT: Duration = Duration::from_secs(30);

/// The identity of a sink that is driven on behalf of a runner.
pub(super) struct SinkIdentity {
    pub(super) name: SinkName,
    pub(super) epoch: Epoch,
    /// See [`SinkRestart::was_known`].
    pub(super) was_known: bool,
    pub(super) on_position_lost: OnPositionLost,
    /// When the destination was first found to be gone.
    pub(super) gone_since: Option<Instant>,
    /// Receives the state to store with the next position.
    pub(super) board: Arc<RunnerState>,
    pub(super) cursors: Arc<Registry>,
    pub(super) meta: Arc<dyn MetaStore>,
    /// The condition of the sink's lease.
    pub(super) fence: MetaChange,
    /// The log was restored, and the sink has not run since.
    pub(super) restored: Option<RestoredLog>,
    /// Set if the sink has an owner.
    pub(super) tenure: Option<Arc<SinkTenure>>,
    /// Set if the sink waits for `min_replicas`.
    pub(super) gate: Option<Arc<ReplicaGate>>,
    /// Set if the sink deletes expired values.
    pub(super) expiry: Option<ExpiryDeletes>,
}

/// The reason why a sink starts over automatically.
pub(super) struct PositionLost {
    pub(super) reason: String,
    /// Whether the destination was gone, and so contains nothing from this sink.
    pub(super) emptied: bool,
    /// Whether the sink itself has asked for a snapshot, which is no cause for a warning.
    pub(super) is_requested: bool,
    /// The next instance of the sink, unless any will do.
    pub(super) instance: Option<SinkInstance>,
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
            context.delay = identity.board.delay.clone();
            context.findings = identity.board.findings.clone();
            context.publication = identity.board.publication.clone();
        }
        if let Some(tenure) = self.tenure() {
            (context.changes, context.tenure) = (tenure.view(), Some(tenure.clone()));
            if self.known.state.is_empty() {
                context.inherited_state = tenure.inherited_state(&context.findings);
            }
        }
        if let Some(expiry) = self.expiry() {
            context.changes = expiry.view(context.changes);
        }
        context.restart = SinkRestart {
            is_from_snapshot: self.known.resnapshot,
            is_accepted: self.known.unseen,
            was_known: self.identity.as_ref().is_some_and(|identity| identity.was_known),
            is_examining: false,
        };
        let StoredSink { instance, state, .. } = self.known.clone();
        let state = Some(state).filter(|state| !state.is_empty());
        let is_new = self.pump.fill.as_ref().is_some_and(|fill| fill.below.is_some());
        let dead_letters = self.pump.letters.as_ref().map(|(letters, _)| letters.clone());
        SinkContext { instance, state, is_new, owes_rows: self.owes_rows(), dead_letters, ..context }
    }

    /// Whether to start a run with nothing to deliver, in order to check that the destination was not replaced, and
    /// is not ahead of a restored log.
    pub(super) fn must_look(&self, sink: &mut dyn Sink) -> bool {
        let is_restored = self.identity.as_ref().is_some_and(|identity| identity.restored.is_some());
        is_restored || sink.stateful().is_some() && (self.known.unseen || !self.known.state.is_empty())
    }

    /// Reads the sink's destination state. Call it each time the sink returns a position, before using that position.
    pub(super) fn remember(&mut self, sink: &mut dyn Sink) -> Result<(), RunFault> {
        let state = sink.stateful().map(|sink| sink.state()).unwrap_or_default();
        if state.len() > MAX_SINK_STATE_BYTES {
            let said = format!(
                "the sink's state has {} bytes, but the limit is {MAX_SINK_STATE_BYTES}; report this bug",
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

    /// Stores the sink's findings now. The site does so only every few seconds.
    pub(super) async fn store_findings(&self) -> Result<(), RunFault> {
        let Some(SinkIdentity { name, board, meta, .. }) = &self.identity else { return Ok(()) };
        let key = stored_promise_key(&self.pump.log.identity().tree, name);
        board.findings.store(meta.as_ref(), key).await.map_err(FeedError::Failed)?;
        Ok(())
    }

    /// Checks the first run after a restore. A destination position past the restored end of the log belongs to lost
    /// history, even if the log has since grown past it.
    ///
    /// A sink that cannot tell halts if no peer can have returned the later writes, and otherwise gets a notice.
    pub(super) async fn join_history(
        &mut self,
        checkpoint: Cursor,
        answered: Option<Cursor>,
        stores_position: bool,
    ) -> Result<(), RunFault> {
        if self.identity.as_ref().is_none_or(|identity| identity.restored.is_none()) {
            return Ok(());
        }
        let must_halt =
            self.recovery.check == LossCheck::Impossible && self.item_check().is_none() && !self.has_peers();
        let Some(identity) = &mut self.identity else { return Ok(()) };
        let Some(restored) = &identity.restored else { return Ok(()) };
        let known = restored.end.max(checkpoint.lsn);
        if answered
            .is_some_and(|answered| answered.incarnation == checkpoint.incarnation && answered.lsn > known)
        {
            return Err(SinkError::log_went_back().into());
        }
        let is_reset_or_accepted = self.known.resnapshot || self.known.unseen;
        if answered.is_none() && !stores_position && !is_reset_or_accepted && !self.recovery.is_possible() {
            if must_halt {
                return Err(SinkError::log_went_back().into());
            }
            identity.board.findings.raise(&RESTORED, &[]);
            identity.board.findings.store_now().await.map_err(FeedError::Failed)?;
        }
        // Clear the marker before writing, because later positions past that end are legitimate.
        let forgotten = restored.forget(identity.fence.clone()).await;
        forgotten.map_err(|error| FeedError::Failed(error.into()))?;
        identity.restored = None;
        Ok(())
    }

    /// Reports a cursor past the end of this log as a log that went back.
    pub(super) fn named(&self, fault: RunFault) -> RunFault {
        let incarnation = self.pump.log.identity().incarnation;
        match fault {
            RunFault::Feed(FeedError::Foreign { cursor }) if cursor.incarnation == incarnation => {
                SinkError::log_went_back().into()
            }
            other => other,
        }
    }

    /// Immediately stores that the destination has changes that the log lost. This is undetectable once the log grows.
    /// Returns whether the fault is the first sign of it.
    pub(super) async fn note_lost_history(&mut self, fault: &RunFault) -> bool {
        if self.known.went_back || !is_log_went_back(fault) {
            return false;
        }
        self.known.went_back = true;
        let Some(SinkIdentity { name, board, cursors, fence, .. }) = &self.identity else { return true };
        board.know(&self.known);
        let stored = cursors.describe_sink(&consumer_of(name), self.known.clone(), Some(fence.clone())).await;
        stored.unwrap_or_else(|error| {
            tracing::warn!(
                sink = %name,
                %error,
                "cannot record that the log went back; retrying at the next checkpoint"
            );
        });
        true
    }

    /// Returns the reason if the sink should start over automatically after this fault. The runner performs the reset.
    pub(super) fn begins_anew(&mut self, fault: &RunFault) -> Option<PositionLost> {
        if let Some(reason) = self.identity.as_ref()?.board.publication.take_snapshot_request() {
            return Some(PositionLost { reason, emptied: true, is_requested: true, instance: None });
        }
        if let instance @ Some(_) = self.recovery.next_instance.take() {
            let reason =
                "this site was restored, and has got back the writes that the sink had delivered".to_owned();
            return Some(PositionLost { reason, emptied: false, is_requested: true, instance });
        }
        // Starting over would repeat stream items.
        if !fault.loses_position() || self.item_check().is_some() {
            return None;
        }
        let (identity, emptied) = (self.identity.as_mut()?, fault.is_destination_gone());
        identity.gone_since = identity.gone_since.or_else(|| Some(Instant::now())).filter(|_| emptied);
        let waited = identity.gone_since.is_some_and(|since| since.elapsed() >= GONE_HALT);
        (waited || identity.on_position_lost == OnPositionLost::Resnapshot).then(|| PositionLost {
            reason: fault.text(),
            emptied,
            is_requested: false,
            instance: None,
        })
    }

    /// Returns the text of a fault, with recovery advice if the sink's position is lost.
    pub(super) fn explain(&self, fault: &RunFault) -> String {
        if let Some(text) = self.explain_for_items(fault) {
            return text;
        }
        let explained = fault.loses_position() || is_log_went_back(fault);
        let Some(name) = self.identity.as_ref().map(|identity| &identity.name).filter(|_| explained) else {
            return fault.text();
        };
        let start_over = format!("`tidewire sinks reset {name} --to beginning` redelivers all data");
        match fault {
            fault if is_log_went_back(fault) && self.recovery.check == LossCheck::Impossible => format!(
                "the destination may have changes that this tree lost, because its log was restored from an older copy; \
                 save any that you need, and clear the destination, after which {start_over} that the tree has; or \
                 `tidewire sinks accept {name}` keeps it as it is"
            ),
            fault if is_log_went_back(fault) => {
                format!(
                    "{}; {start_over} and removes those changes from the destination, so save any that you need; or \
                     `tidewire sinks accept {name}` keeps those changes",
                    fault.text()
                )
            }
            RunFault::Feed(FeedError::FellOff { lowest }) => {
                format!("the log begins at {lowest} and was trimmed past the sink's position; {start_over}")
            }
            RunFault::Feed(_) => {
                format!(
                    "the sink's position belongs to another log, because the tree was recreated; {start_over}"
                )
            }
            fault if fault.is_destination_gone() => {
                let seconds = GONE_HALT.as_secs();
                format!(
                    "{}; restore the destination, or {start_over} (automatic after {seconds} s)",
                    fault.text()
                )
            }
            fault => format!(
                "{}; restore the destination, or {start_over}; `tidewire sinks accept {name}` continues with the \
                 destination as it is, and if that lacks only some keys, such as those of one table's topic, \
                 `tidewire sinks resend {name} --prefix PREFIX` then sends them again",
                fault.text()
            ),
        }
    }
}

/// Whether the sink has found that its destination has more than the log.
fn is_log_went_back(fault: &RunFault) -> bool {
    matches!(fault, RunFault::Sink(error) if error.is_log_went_back())
}
