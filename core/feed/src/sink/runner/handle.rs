//! [`SinkHandle`]: controls a running sink and shows its status.

use std::sync::Arc;
use std::time::Duration;

use super::state::{NAMED_AFTER, Phase, RunnerState};
use super::status::{SinkState, SinkStatus};
use crate::sink::dead_letters::DeadLetters;
use crate::sink::pump::handle::{PumpHandle, PumpState};

/// The handle of a sink that is run. Dropping it stops nothing.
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

    /// Its present status. Also updates its gauges: call it before metrics are rendered.
    pub fn status(&self) -> SinkStatus {
        self.board.status()
    }

    /// The records that its destination does not take.
    pub fn dead_letters(&self) -> &Arc<DeadLetters> {
        &self.board.letters
    }

    /// Stops after what is in flight, stores the position, gives the lease back, and stays so until
    /// [`resume`](Self::resume). Ready when that is done.
    pub async fn pause(&self) {
        self.end(false).await;
    }

    /// Ends a pause.
    pub fn resume(&self) {
        self.board.wish(false, false);
    }

    /// Begins anew at once: ends a wait, also when it is halted; closes a destination that it works with or waits for, and
    /// opens it again.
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

    /// Ends it: stops after what is in flight, stores the position, gives the lease back. Ready when that is done.
    pub async fn stop(&self) {
        self.end(true).await;
    }

    /// Goes on until everything that is in the log now is durable at the destination, for `budget` at most, then stops.
    /// Says whether all of it is. A sink that delivers nothing at present is stopped at once.
    pub async fn drain(&self, budget: Duration) -> bool {
        let delivers =
            matches!(self.status().state, SinkState::Starting | SinkState::Running | SinkState::CaughtUp);
        let answers =
            |pump: &PumpHandle| pump.status().waiting_since.is_none_or(|since| since.elapsed() < NAMED_AFTER);
        let mut done = false;
        if let Some(pump) = self.board.pump().filter(|pump| delivers && answers(pump)) {
            let end = pump.delivered(budget).await;
            self.stop().await;
            done = PumpHandle::reached(&pump.status(), end);
        }
        self.stop().await;
        done
    }

    /// Takes its series out of the metrics: it is removed.
    pub fn forget(&self) {
        self.board.series.remove();
    }

    async fn end(&self, stop: bool) {
        let mut phase = self.board.phase.follow();
        if let Some(pump) = self.board.wish(!stop, stop) {
            pump.stop().await;
        }
        loop {
            match phase.get() {
                Phase::Stopped => return,
                Phase::Paused if !stop => return,
                _ => phase.changed().await,
            }
        }
    }
}
