//! [`ShipError`]: why a session with a peer ended, and whether to retry, halt or seed.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::causal::Watermark;
use tidewire_core::error::{Error, LinkError, LinkErrorKind, SinkError, SinkErrorKind};
use tidewire_core::id::{ClusterId, Hlc, Incarnation, Lsn, OriginTag, PartitionId};
use tidewire_core::record::Interest;
use tidewire_core::transport::refusal::{RefusalCause, RefusalKind};

use crate::status::ShipperState;

/// The kinds of refusal that are transient, and so do not put the shipper in the `Refused` state.
const TRANSIENT: [RefusalKind; 5] = [
    RefusalKind::Gap,
    RefusalKind::Unavailable,
    RefusalKind::Busy,
    RefusalKind::ShuttingDown,
    RefusalKind::HomeChanged,
];

/// The reason why a session with a peer ended or could not start.
///
/// It is the source of the [`SinkError`] that ends the shipper's run.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ShipError {
    /// The local log was restored from an older copy, and the peer has records that the log lacks or that differ from
    /// it. Nothing is sent, because the peer would drop the records as duplicates or they would contradict its data.
    #[error(
        "log_went_back: in partition {partition}, {peer} holds {} records, but this site has {}{}. This site is \
         running on an older copy of its data. It requests the lost writes by itself, and then repeats \
         the writes made here since. Delete nothing \
         on the peers: they hold writes that this site has lost.",
        held.next, here.next, last_write_gap(held.hlc, here.hlc)
    )]
    LogWentBack {
        /// The peer that has the records.
        peer: ClusterId,
        /// The partition in which the logs differ.
        partition: PartitionId,
        /// The peer's watermark in that partition.
        held: Watermark,
        /// The local watermark in that partition.
        here: Watermark,
    },
    /// The peer has writes from a different incarnation of this site's log.
    #[error(
        "{peer} holds writes of incarnation {held} of this site's log, but the log here is incarnation \
         {here}: it was recreated under the old name; `tidewire problems` shows the remedy"
    )]
    IncarnationChanged {
        /// The peer that has the writes.
        peer: ClusterId,
        /// The incarnation that the peer knows.
        held: Incarnation,
        /// The incarnation of the local log.
        here: Incarnation,
    },
    /// The peer holds keys that this site does not, so this site can neither forward other sites' writes to it nor seed
    /// it.
    #[error(
        "{peer} holds {wanted}, but this site has {}. Nothing is sent, because the peer would treat \
         incomplete data as complete. Let this site hold those keys too (the tree's interest), or set \
         forward = false for {peer} and let other sites send it the rest.",
        here.as_ref().map_or_else(|| "no complete data yet".to_owned(), |here| format!("complete data only for {here}"))
    )]
    Interest {
        /// The peer that holds the keys.
        peer: ClusterId,
        /// The keys that the peer holds.
        wanted: Interest,
        /// The keys for which this site has complete data, if any.
        here: Option<Interest>,
    },
    /// The peer needs a seed because the log was trimmed, but it holds keys that this site does not. It would treat
    /// keys that are missing from the seed as deleted.
    #[error(
        "{peer} holds {wanted} and needs records that were trimmed from the log here, which starts at \
         {lowest}. This site cannot seed it, because it has {}. On the peer, run `tidewire peers reseed \
         OTHER` with a site that holds all of those keys and has received the records. If there is none, let \
         this site hold those keys (the tree's interest), or let {peer} hold fewer. Until then, no writes from \
         this site reach {peer}.",
        here.as_ref().map_or_else(|| "no complete data yet".to_owned(), |here| format!("complete data only for {here}"))
    )]
    Unseeded {
        /// The peer that needs a seed.
        peer: ClusterId,
        /// The keys that the peer holds.
        wanted: Interest,
        /// The keys for which this site has complete data, if any.
        here: Option<Interest>,
        /// The oldest position in the local log.
        lowest: Lsn,
    },
    /// The log no longer contains the records that the peer needs next.
    #[error(
        "{peer} needs records that were trimmed from the log here, which starts at {lowest}; the peer must \
         be seeded from a snapshot, but is not accepting one at the moment"
    )]
    FellOff {
        /// The peer that needs the records.
        peer: ClusterId,
        /// The oldest position in the local log.
        lowest: Lsn,
    },
    /// A different site answered at the peer's URL.
    #[error("expected to reach {meant}, but {found:?} answered; correct the url of the peer")]
    WrongPeer {
        /// The site that the configuration names.
        meant: ClusterId,
        /// The name that the answering site reported.
        found: String,
    },
    /// This site sends nothing, because the peer would receive keys that it may not read, or the late writes of a
    /// former home.
    #[error("{detail}")]
    Withheld {
        /// The peer that receives nothing.
        peer: ClusterId,
        /// What the peer would receive, and the remedy.
        detail: String,
    },
    /// The peer refused the link or a page.
    #[error("{peer} refused ({kind}): {detail}")]
    Refused {
        /// The peer that refused.
        peer: ClusterId,
        /// The kind of refusal, by its name in the protocol.
        kind: String,
        /// The peer's explanation.
        detail: String,
        /// Whether a retry may succeed without operator action.
        retry: bool,
    },
    /// The peer did not respond in time to a connection attempt, a hello, a request, pages or a seed.
    #[error("{peer} has not responded for {} s", silence.as_secs())]
    Silent {
        /// The peer that did not respond.
        peer: ClusterId,
        /// How long the peer was silent.
        silence: Duration,
    },
    /// The peer closed the session cleanly, or the stream ended.
    #[error("{peer} ended the session: {reason}")]
    Ended {
        /// The peer that ended the session.
        peer: ClusterId,
        /// The reason that the peer gave, or a description of how the stream ended.
        reason: String,
    },
    /// The log contains an origin that the session's Hello did not list. The shipper reconnects to announce it.
    #[error("received writes from the new origin {origin}; reconnecting to announce it to {peer}")]
    NewOrigin {
        /// The peer that does not know the origin yet.
        peer: ClusterId,
        /// The new origin.
        origin: OriginTag,
    },
    /// The peer requests a different set of origins than the session's Hello listed. The shipper reconnects to announce
    /// them.
    #[error("{peer} requests the writes of {} other sites; reconnecting to announce them", wanted.len())]
    Asked {
        /// The peer that made the request.
        peer: ClusterId,
        /// The requested origins.
        wanted: BTreeSet<OriginTag>,
    },
    /// The session excluded an origin, and the shipper reconnects to check whether it can be forwarded.
    #[error("reconnecting to {peer} to retry an origin that could not be forwarded")]
    LookAgain {
        /// The peer to reconnect to.
        peer: ClusterId,
    },
    /// The link failed, or the peer violated the protocol.
    #[error("link to {peer}: {error}")]
    Link {
        /// The peer that the link leads to.
        peer: ClusterId,
        /// The underlying error.
        error: LinkError,
    },
    /// The local log could not be read.
    #[error("cannot read the log: {0}")]
    Log(#[from] Error),
}

fn is_transient(kind: &str) -> bool {
    RefusalKind::from_name(kind).is_some_and(|kind| TRANSIENT.contains(&kind))
}

/// Describes when the last record here was written, relative to the peer's. Empty if either time is unknown.
fn last_write_gap(on_peer: Hlc, here: Hlc) -> String {
    if on_peer == Hlc::ZERO || here == Hlc::ZERO || on_peer == here {
        return String::new();
    }
    let gap = match on_peer.millis().abs_diff(here.millis()) {
        0 => "less than 1 ms".to_owned(),
        millis => format!("{:.3} s", Duration::from_millis(millis).as_secs_f64()),
    };
    let side = if here < on_peer { "before" } else { "after" };
    format!(", the last of which was written {gap} {side} the peer's last")
}

impl ShipError {
    /// Creates the error for a refused page. The kind determines whether it is retried.
    pub(crate) fn refused_page(peer: &ClusterId, kind: String, detail: String) -> Self {
        let retry = is_transient(&kind);
        Self::Refused { peer: peer.clone(), kind, detail, retry }
    }

    pub(crate) fn protocol(peer: &ClusterId, what: impl Into<String>) -> Self {
        Self::Link { peer: peer.clone(), error: LinkError::new(LinkErrorKind::Protocol, what) }
    }

    /// Returns the kind of the refusal, if this is one and this version knows the kind.
    pub fn refusal_kind(&self) -> Option<RefusalKind> {
        let Self::Refused { kind, .. } = self else { return None };
        RefusalKind::from_name(kind)
    }

    fn refusal_cause(&self) -> Option<RefusalCause> {
        let Self::Refused { detail, .. } = self else { return None };
        RefusalCause::find(detail)
    }

    /// Returns whether the peer refuses the link because it has no such tree.
    pub fn is_tree_missing(&self) -> bool {
        self.refusal_kind() == Some(RefusalKind::UnknownTree)
            && matches!(self.refusal_cause(), Some(RefusalCause::NoSuchTree(_)))
    }

    /// Returns whether the peer refuses the log of the site `me`, because it knows an earlier log of that site.
    pub fn is_log_recreated(&self, me: &ClusterId) -> bool {
        match self.refusal_kind() {
            // The kind is also used for the logs of third sites.
            Some(RefusalKind::Incarnation) => {
                self.refusal_cause() == Some(RefusalCause::LogRecreated(me.clone()))
            }
            _ => matches!(self, Self::IncarnationChanged { .. }),
        }
    }

    /// Returns whether the peer refuses this site, because a second process has connected to it with the same ID.
    pub fn is_site_duplicate(&self) -> bool {
        self.refusal_kind() == Some(RefusalKind::TwoCopies)
            && self.refusal_cause() == Some(RefusalCause::TwoProcesses)
    }

    /// Returns whether the peer has sealed this site, or may not accept its log.
    pub(crate) fn concerns_membership(&self) -> bool {
        match self.refusal_kind() {
            Some(RefusalKind::Sealed | RefusalKind::Incarnation | RefusalKind::TwoCopies) => true,
            _ => matches!(self, Self::LogWentBack { .. } | Self::IncarnationChanged { .. }),
        }
    }

    /// The state of the shipper until a session is open again.
    pub(crate) fn state(&self) -> ShipperState {
        match self {
            Self::FellOff { .. } => ShipperState::FellOff,
            Self::LogWentBack { .. }
            | Self::IncarnationChanged { .. }
            | Self::Interest { .. }
            | Self::Unseeded { .. }
            | Self::Withheld { .. }
            | Self::WrongPeer { .. } => ShipperState::Refused,
            _ if self.refusal_kind() == Some(RefusalKind::Paused) => ShipperState::Paused,
            Self::Refused { kind, .. } if !is_transient(kind) => ShipperState::Refused,
            _ => ShipperState::Connecting,
        }
    }

    /// Returns the kind that the pump sees. `Config` errors are retried slowly, and the others with increasing delays.
    pub(crate) fn sink_kind(&self) -> SinkErrorKind {
        match self {
            Self::LogWentBack { .. }
            | Self::IncarnationChanged { .. }
            | Self::Interest { .. }
            | Self::Unseeded { .. }
            | Self::Withheld { .. }
            | Self::FellOff { .. }
            | Self::WrongPeer { .. }
            | Self::Refused { retry: false, .. } => SinkErrorKind::Config,
            Self::Link { error, .. } if error.kind() == LinkErrorKind::Config => SinkErrorKind::Config,
            Self::Refused { .. } | Self::Link { .. } => SinkErrorKind::Destination,
            Self::Silent { .. }
            | Self::Ended { .. }
            | Self::NewOrigin { .. }
            | Self::Asked { .. }
            | Self::LookAgain { .. }
            | Self::Log(_) => SinkErrorKind::Transient,
        }
    }
}

impl From<ShipError> for SinkError {
    fn from(error: ShipError) -> Self {
        Self::new(error.sink_kind(), "replication to the peer is interrupted").with_source(error)
    }
}
