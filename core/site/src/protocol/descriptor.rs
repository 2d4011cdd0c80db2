//! [`Descriptor`], the object that says who owns a cluster and which other objects hold its data.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::BootId;
use tidewire_core::random::Random;

use super::place::{Place, RECOVERY_FROM_NODE};

/// The newest format that this version can read, and the one that it writes.
const FORMAT: u32 = 1;

/// The root of a cluster's data in a store. It is replaced by compare-and-swap and never deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Descriptor {
    /// The format of the descriptor and of all objects that it names.
    pub format: u32,
    /// The [location](Place::location) that this descriptor was written for. It reveals a copied bucket.
    pub place: String,
    /// Increases by a random step with each claim, and by one with each move.
    pub epoch: u64,
    /// Increases with each swap. It reveals a bucket that was restored from an older copy.
    pub revision: u64,
    /// A random id of the swap that wrote this version, by which its writer recognizes it.
    pub change: u64,
    /// The owner, or `None` if the cluster has been released.
    pub owner: Option<NodeInfo>,
    /// The node that the last owner chose as its successor.
    pub reserved: Option<Reservation>,
    /// A raw clock reading that no owner has exceeded. The next owner's clock starts here.
    pub ceiling: u64,
    /// The highest raw clock reading that an operator has confirmed.
    pub accepted: u64,
    /// The latest checkpoint, or `None` if there is none yet.
    pub checkpoint: Option<CheckpointRef>,
    /// The slots that follow the checkpoint, in order. Only the last range can be open.
    pub journals: Vec<JournalRange>,
    /// The boot id that every owner uses on links to peers.
    pub boot: u64,
    /// The names of the cluster's trees, so that other clusters can forward requests.
    pub trees: Vec<String>,
    /// A checksum of the settings that all nodes should share, or zero if no owner has stored one.
    pub settings: u64,
    /// Set when the cluster has left this store. The rest of the descriptor is then out of date.
    pub moved: Option<Moved>,
}

/// A node, and how other nodes reach it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// The node's name.
    pub node: String,
    /// The URL of its HTTP API.
    pub url: String,
    /// The length of its lease in milliseconds.
    pub lease_ms: u64,
}

/// Keeps a released cluster for one node for a limited time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// The node that may claim the cluster immediately.
    pub node: String,
    /// The time in milliseconds that other nodes must wait.
    pub lease_ms: u64,
}

/// Identifies a store without its credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreRef {
    /// The store's name in the writer's configuration, for messages.
    pub name: String,
    /// The store's [location](crate::store::Store::location), by which nodes find their own settings for it.
    pub location: String,
}

/// Identifies a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointRef {
    /// The name of the object that lists the checkpoint's files.
    pub object: String,
    /// The store that holds the list and the pieces.
    pub store: StoreRef,
}

/// The slots of one epoch that a takeover has to replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalRange {
    /// The epoch that wrote the slots.
    pub epoch: u64,
    /// The first slot that the checkpoint does not contain.
    pub first: u64,
    /// The slot after the last one, once the journal is sealed. An open journal ends at its first missing slot.
    pub end: Option<u64>,
}

/// The destination of a cluster that has left a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "to", rename_all = "snake_case")]
pub enum Moved {
    /// The cluster continues in another store.
    Store {
        /// The target.
        store: StoreRef,
        /// The target's first descriptor, which any node can install there.
        descriptor: Box<Descriptor>,
    },
    /// The cluster was exported to an ordinary data directory.
    Exported,
}

impl Descriptor {
    /// Creates the first descriptor of a cluster, with no owner and no data.
    pub fn new(place: &Place, random: &Random) -> Self {
        Self {
            format: FORMAT,
            place: place.location(),
            epoch: 0,
            revision: 0,
            change: random.id(),
            owner: None,
            reserved: None,
            ceiling: 0,
            accepted: 0,
            checkpoint: None,
            journals: Vec::new(),
            boot: random.id(),
            trees: Vec::new(),
            settings: 0,
            moved: None,
        }
    }

    /// Returns `true` if a takeover may need slots of `epoch`.
    pub fn names_journal(&self, epoch: u64) -> bool {
        self.journals.iter().any(|journal| journal.epoch == epoch)
    }

    /// Returns the boot id for links to peers.
    pub fn boot_id(&self) -> BootId {
        BootId::new(self.boot)
    }

    /// Returns a copy with the next revision and a new change id.
    pub(super) fn successor(&self, random: &Random) -> Self {
        Self { revision: self.revision.saturating_add(1), change: random.id(), ..self.clone() }
    }

    /// Returns `true` if both descriptors were written by the same swap.
    pub(super) fn is_same_version(&self, other: &Self) -> bool {
        (self.revision, self.change) == (other.revision, other.change)
    }

    /// Encodes the descriptor, without the record of how far its journals reach that an owner stores with it.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("a descriptor contains only strings and numbers").into()
    }

    /// Parses a stored descriptor.
    ///
    /// # Errors
    /// Returns `Corrupt` if it is damaged. Returns `Unavailable` if a newer version wrote it, so that an outdated standby
    /// keeps running until it is upgraded.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        #[derive(Deserialize)]
        struct Header {
            format: u32,
        }

        // A newer format may have different fields, so its number is read separately.
        let Header { format } = serde_json::from_slice(bytes).map_err(|error| damaged(&error))?;
        if format > FORMAT {
            let message = format!(
                "the descriptor has format {format}, but this version of Tidewire supports only format {FORMAT}; \
                 upgrade this node"
            );
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        let descriptor: Self = serde_json::from_slice(bytes).map_err(|error| damaged(&error))?;
        if descriptor.has_ordered_journals() {
            Ok(descriptor)
        } else {
            Err(damaged(&"its journals are out of order"))
        }
    }

    fn has_ordered_journals(&self) -> bool {
        let is_valid = |range: &JournalRange| {
            range.epoch <= self.epoch && range.end.is_none_or(|end| range.first <= end)
        };
        self.journals.iter().all(is_valid)
            && self.journals.windows(2).all(|pair| pair[0].end.is_some() && pair[0].epoch < pair[1].epoch)
    }
}

pub(super) fn damaged(cause: &dyn std::fmt::Display) -> Error {
    let message = format!("the descriptor is damaged ({cause}); {RECOVERY_FROM_NODE}, or restore a backup");
    Error::new(ErrorKind::Corrupt, message)
}
