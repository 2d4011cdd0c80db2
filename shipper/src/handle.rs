//! [`spawn`] starts a shipper, and the [`ShipperHandle`] that it returns controls the shipper and reports its status.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::feed::Cursor;
use tidewire_core::random::Random;
use tidewire_core::sink::{OnDurable, Pump, PumpHandle, PumpLog, PumpState};
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::{Link, wire};
use tidewire_core::tree::Replica;

use crate::append_link::AppendLink;
use crate::error::ShipError;
use crate::intermediary::Intermediary;
use crate::peer_client::PeerClient;
use crate::sink::{Shipper, ShipperConfig};
use crate::status::{ShipperState, ShipperStatus, StatusBoard};

/// A handle to a shipper. Dropping the handle does not stop the shipper.
#[derive(Clone)]
pub struct ShipperHandle {
    /// `None` if the shipper was created paused.
    pump: Option<PumpHandle>,
    board: Arc<StatusBoard>,
    conflicts: Arc<Mutex<Vec<String>>>,
    peer: Arc<PeerClient>,
    intermediary: Option<Arc<dyn Intermediary>>,
}

impl std::fmt::Debug for ShipperHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShipperHandle").field("status", &self.status()).finish()
    }
}

/// Starts shipping a log to a peer. See the [crate documentation](crate) for an example.
///
/// `checkpoint` is the last durable position of the previous run, if known. It is used to report the lag until the peer
/// reports its own position. `on_durable` is called with the position before which the peer needs no more records.
pub fn spawn(
    tasks: &Tasks,
    config: ShipperConfig,
    log: Arc<dyn PumpLog>,
    random: Random,
    checkpoint: Option<Cursor>,
    on_durable: OnDurable,
) -> ShipperHandle {
    let name = format!("shipper {} to {}", log.identity().tree, config.peer.peer);
    let (settings, news) = (config.settings.pump.clone(), config.news.clone());
    let shipper = Shipper::new(config.clone(), log.clone(), checkpoint);
    let (board, conflicts) = (shipper.board(), shipper.conflicts.clone());
    let peer = Arc::new(PeerClient::new(config, log.clone(), board.clone(), AppendLink::new(tasks)));
    let pump = Pump { name, log, settings, random, checkpoint, on_durable, letters: None, news, fill: None };
    ShipperHandle {
        pump: Some(pump.spawn(tasks, Box::new(shipper))),
        board,
        conflicts,
        peer,
        intermediary: None,
    }
}

impl ShipperHandle {
    /// Creates a handle for a paused shipper, which sends nothing and reports the peer's lag based on `checkpoint`.
    pub fn resting(config: ShipperConfig, log: Arc<dyn PumpLog>, checkpoint: Option<Cursor>) -> Self {
        let board = Shipper::new(config.clone(), log.clone(), checkpoint).board();
        let peer = Arc::new(PeerClient::new(config, log, board.clone(), AppendLink::default()));
        peer.stop();
        Self { pump: None, peer, board, conflicts: Arc::default(), intermediary: None }
    }

    /// Declares that the shipper's links end at `intermediary` instead of the peer. The returned handle includes it in
    /// the status and stops it with the shipper. Requests that need an answer from the peer are refused.
    #[must_use]
    pub fn through(self, intermediary: Arc<dyn Intermediary>) -> Self {
        self.peer.refuse_requests();
        Self { intermediary: Some(intermediary), ..self }
    }

    /// Returns the current status.
    ///
    /// This also refreshes the shipper's gauges, so call it before rendering metrics.
    pub fn status(&self) -> ShipperStatus {
        let mut status = self.board.read();
        let Some(pump) = &self.pump else {
            (status.state, status.reason) = (ShipperState::Paused, None);
            return status;
        };
        let pump = pump.status();
        match pump.state {
            PumpState::Stopped => (status.state, status.reason) = (ShipperState::Paused, None),
            // Only the pump knows a cause outside the session, for example an unreadable log.
            PumpState::BackingOff | PumpState::Halted if status.reason.is_none() => {
                (status.state, status.reason) = (ShipperState::Connecting, pump.error);
            }
            _ => {}
        }
        if let Some(intermediary) = &self.intermediary {
            intermediary.amend(&mut status);
            self.board.show_lag(status.lag);
        }
        status
    }

    /// Returns how often the peer has acknowledged more records since this shipper was created.
    pub fn advances(&self) -> u64 {
        self.board.advances()
    }

    /// Returns the error that ended the last session or connection attempt. Returns `None` once a new session is open,
    /// and while the shipper is paused.
    pub fn failure(&self) -> Option<ShipError> {
        let running = self.pump.as_ref().is_some_and(|pump| pump.status().state != PumpState::Stopped);
        self.board.failure().filter(|_| running)
    }

    /// Returns whether, when the last session opened, the peer had received writes that this site lost in a restore, and
    /// had not applied them. Call it after [`status`](Self::status), so that it describes that session or a later one.
    pub fn peer_holds_lost_writes(&self) -> bool {
        self.board.holds_lost_writes()
    }

    /// Describes each third site whose writes are not forwarded, because the peer has another history of its log.
    pub fn conflicting_origins(&self) -> Vec<String> {
        self.conflicts.lock().clone()
    }

    /// Returns a client for the peer's copy of the tree, for comparing it with the local one.
    pub fn replica(&self) -> Arc<dyn Replica> {
        self.peer.clone()
    }

    /// Opens a link to the peer for one request, and returns it with the greeting that names this site and the tree.
    ///
    /// # Errors
    /// Fails if the peer cannot be reached.
    pub fn call(&self) -> impl Future<Output = Result<(Link, wire::Hello), ShipError>> + Send + use<> {
        let client = self.peer.clone();
        async move { Ok((client.dial().await?, client.hello(&client.interest()))) }
    }

    /// Reconnects immediately if the shipper is waiting between two attempts.
    pub fn restart(&self) {
        if let Some(pump) = &self.pump {
            pump.restart();
        }
    }

    /// Stops the shipper and closes its link cleanly. Its state is then reported as paused.
    ///
    /// To resume shipping, call [`spawn`] again.
    pub async fn stop(&self) {
        self.peer.stop();
        if let Some(pump) = &self.pump {
            pump.stop().await;
        }
        if let Some(intermediary) = &self.intermediary {
            intermediary.stop().await;
        }
    }

    /// Ships the current contents of the log for at most `budget`, then stops. Returns whether the peer has received
    /// everything.
    pub async fn drain(&self, budget: Duration) -> bool {
        let Some(pump) = &self.pump else { return false };
        let Some(intermediary) = &self.intermediary else { return pump.drain(budget).await };
        intermediary.hurry();
        let drained = pump.drain(budget).await;
        intermediary.stop().await;
        drained
    }
}
