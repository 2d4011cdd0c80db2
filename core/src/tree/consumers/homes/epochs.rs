//! Decides which epoch of a consumer is current. Epochs are ranked like those of streams, by [`FailoverRank`].

use prost::Message;

use crate::tree::consumers::catalog::ConsumerCatalog;
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::keys::{self, ConsumerKeys, FAILOVERS};
use crate::tree::streams::{FailoverRank, StreamEpoch, read};

/// The record of a failover, which is written once and never removed. Without it, a former home that returns could
/// bring back a consumer that the heir has removed.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Failover {
    /// The rank of the epoch that the failover began.
    #[prost(bytes = "vec", tag = "1")]
    pub(super) rank: Vec<u8>,
}

/// Returns the rank in the stored record of a failover. A record that a newer version wrote still outranks epoch zero,
/// and the keys of its epoch then report the error.
pub(in crate::tree::consumers) fn stored_rank(value: &[u8]) -> FailoverRank {
    let failover = read::<Failover>("", value).ok();
    failover.and_then(|failover| FailoverRank::from_bytes(&failover.rank)).unwrap_or_default()
}

impl Consumer {
    /// Returns a handle for the consumer's current epoch. Every public method starts with this, so that all keys that
    /// it reads and writes belong to one epoch, even if a failover happens in the meantime.
    pub(in crate::tree::consumers) fn current(&self) -> Self {
        Self { keys: ConsumerCatalog::of(&self.tree).keys_of(&self.name), ..self.clone() }
    }

    /// Returns a handle for another epoch.
    pub(super) fn in_epoch(&self, epoch: Option<StreamEpoch>) -> Self {
        Self { keys: ConsumerKeys::new(&self.name, epoch), ..self.clone() }
    }

    /// Returns the rank of this handle's epoch.
    pub(super) fn rank(&self) -> FailoverRank {
        let stored =
            self.keys.epoch.and_then(|epoch| self.tree.get(keys::of_epoch(FAILOVERS, &self.name, epoch)));
        stored.map(|found| stored_rank(&found.value)).unwrap_or_default()
    }
}
