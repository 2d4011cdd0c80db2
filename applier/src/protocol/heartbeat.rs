//! [`Heartbeat`], a closed timestamp sent without records, and [`Beyond`], the part of a peer's log that it has not
//! sent yet.

use tidewire_core::id::{Hlc, Incarnation, Offset, OriginTag, PartitionId};

/// The end of a peer's log, as the peer reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Beyond {
    /// Where an origin's records end.
    pub(crate) tails: Vec<(PartitionId, Offset)>,
    /// Bytes of its log that are still to come.
    pub(crate) bytes: u64,
}

/// A closed timestamp, sent without records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Heartbeat {
    /// The origin of the closed timestamp.
    pub(crate) origin: OriginTag,
    /// The incarnation of the origin's log.
    pub(crate) incarnation: Incarnation,
    /// All writes of the origin up to this HLC lie before `tails`.
    pub(crate) closed: Hlc,
    /// Where its records end.
    pub(crate) tails: Vec<(PartitionId, Offset)>,
    /// Whether this heartbeat is a latency probe.
    pub(crate) canary: bool,
}
