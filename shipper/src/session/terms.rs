//! [`SessionTerms`]: what the handshake settled for a session, and the checks that it still applies. Does no I/O.

use std::collections::BTreeSet;

use tidewire_core::id::{ClusterId, OriginTag, SessionNumber};
use tidewire_core::limits::MAX_KNOWN_CLUSTERS;
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_core::tree::TreeIdentity;

use crate::error::ShipError;

/// The facts that never change during a session.
#[derive(Debug)]
pub(super) struct SessionTerms {
    pub(super) number: SessionNumber,
    pub(super) peer: ClusterId,
    pub(super) me: TreeIdentity,
    /// Whether the link carries other origins than the local one.
    pub(super) forwards: bool,
    /// The origins that the handshake decided to carry or to leave out.
    pub(super) known_origins: BTreeSet<OriginTag>,
    /// The origins that the peer had requested before the Hello, if only those are forwarded.
    pub(super) requested_origins: Option<BTreeSet<OriginTag>>,
}

impl SessionTerms {
    pub(super) fn frame(&self, body: Body) -> Frame {
        Frame::new(self.number.get(), body)
    }

    /// Fails if the link forwards every origin, and one of `origins` is new since the handshake.
    pub(super) fn check_known(&self, mut origins: impl Iterator<Item = OriginTag>) -> Result<(), ShipError> {
        if self.forwards
            && self.requested_origins.is_none()
            && let Some(origin) = origins.find(|origin| !self.known_origins.contains(origin))
        {
            return Err(ShipError::NewOrigin { peer: self.peer.clone(), origin });
        }
        Ok(())
    }

    /// Fails if the origins that the peer requests differ from those in the Hello.
    pub(super) fn check_requested(&self, wanted: &[u64]) -> Result<(), ShipError> {
        let Some(requested) = &self.requested_origins else { return Ok(()) };
        let others =
            wanted.iter().map(|origin| OriginTag::new(*origin)).filter(|origin| *origin != self.me.origin());
        let wanted: BTreeSet<OriginTag> = others.take(MAX_KNOWN_CLUSTERS).collect();
        if wanted == *requested { Ok(()) } else { Err(ShipError::Asked { peer: self.peer.clone(), wanted }) }
    }
}
