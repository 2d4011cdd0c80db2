//! Sinks that are configured on several sites: one site, the *owner*, delivers, and the *standbys* can take over.
//!
//! A position in one site's log means nothing on another site, so the owner also tracks its watermarks
//! ([`SinkProgress`]). It sends them to the standbys with its reports, and an exactly-once sink commits them together
//! with the data. A successor resumes by four rules:
//!
//! 1. It waits until it has every write that the watermarks cover (`takeover`).
//! 2. It skips the writes that they cover (`inherited`).
//! 3. It skips a write if a covered write of the same key is newer, because the two sites may have received them in a
//!    different order (`inherited`).
//! 4. The watermarks only rise, even while the successor is still reading covered writes (`progress`).
//!
//! If the successor's log does not hold every write that remains, it delivers snapshot rows instead. If the
//! destination may differ from the tree in ways that no site can correct, the sink says so (`doubts`).
//!
//! An operator starts a takeover, or the standby does so itself (`failover`).

pub(super) mod corrections;
mod delivered_rows;
pub(super) mod doubts;
pub(super) mod failover;
pub(super) mod gate;
mod handover;
pub(super) mod host;
mod inherited;
pub(super) mod items;
mod ledger;
pub(super) mod owned_sink;
pub(super) mod ownership;
mod passed_copies;
pub(super) mod progress;
mod rewind;
pub(super) mod standby;
mod stored;
mod takeover;
pub(super) mod tenure;

use std::sync::Arc;

use self::gate::ReplicaGate;
use self::host::SinkHost;
use self::items::contract::StreamItems;
use self::owned_sink::OwnedSink;
use super::runner::SinkRunner;
use crate::error::Error;

/// The parts of a sink that involve other sites: its owner, and the wait for `min_replicas`.
#[derive(Clone, Default)]
pub struct SinkSharing {
    pub(super) owned: Option<Arc<OwnedSink>>,
    pub(super) gate: Option<Arc<ReplicaGate>>,
}

impl SinkSharing {
    /// Returns the items that the sink delivers, or `None` if it delivers keys.
    pub(super) fn items(&self) -> Option<&dyn StreamItems> {
        Some(self.owned.as_ref()?.items.as_ref()?.source.as_ref())
    }

    /// Prepares what the runner's settings ask for. Pass the result to [`SinkRunner::spawn_shared`].
    ///
    /// # Errors
    /// Fails if the sink has an owner and its stored state cannot be read.
    pub async fn open(runner: &SinkRunner, host: Arc<dyn SinkHost>) -> Result<Self, Error> {
        let min_replicas = runner.settings.min_replicas;
        let gate = (min_replicas > 1)
            .then(|| Arc::new(ReplicaGate::new(host.clone(), min_replicas, runner.wall.clone())));
        let owned = match &runner.settings.owner {
            Some(owner) => {
                let owned = OwnedSink::open(runner, owner.clone(), host).await?;
                owned.note_earlier_drops().await?;
                Some(Arc::new(owned))
            }
            None => None,
        };
        Ok(Self { owned, gate })
    }
}
