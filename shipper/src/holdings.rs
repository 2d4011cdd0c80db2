//! [`HoldingsAnnouncer`]: tells the peer how many records of each origin this site has. Does no I/O.
//!
//! Pages and heartbeats cannot do that. They cover only the origins that the link carries, and they stop while the peer
//! holds back earlier pages.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::causal::OriginMarks;
use tidewire_core::id::{ClusterId, OriginTag, SessionNumber};
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::LogView;
use tokio::time::Instant;

use crate::route::Route;
use crate::status::Lag;

/// The minimum time between two announcements.
const INTERVAL: Duration = Duration::from_millis(500);

/// The announcements of one session.
#[derive(Debug)]
pub(crate) struct HoldingsAnnouncer {
    session: SessionNumber,
    peer: ClusterId,
    carried: BTreeSet<OriginTag>,
    left_out: String,
    last: wire::Holdings,
    due_at: Instant,
    /// Whether the peer has sent anything since the last announcement.
    peer_responded: bool,
}

impl HoldingsAnnouncer {
    pub(crate) fn new(session: SessionNumber, peer: ClusterId, route: &Route, now: Instant) -> Self {
        Self {
            session,
            peer,
            carried: route.carried.keys().copied().collect(),
            left_out: route.reasons.join("; "),
            last: wire::Holdings::default(),
            due_at: now,
            peer_responded: true,
        }
    }

    /// Returns when the next announcement may be sent.
    pub(crate) fn due_at(&self) -> Instant {
        self.due_at
    }

    /// Notes an acknowledgement, which shows that the peer is reading the link.
    pub(crate) fn acknowledged(&mut self) {
        self.peer_responded = true;
    }

    /// Returns an announcement if one is due and anything has changed. If frames are queued and the peer is silent,
    /// there is none, so that announcements cannot pile up on a stalled link.
    pub(crate) fn next(
        &mut self,
        log: &dyn LogView,
        lag: impl FnOnce() -> Lag,
        frames_are_queued: bool,
        now: Instant,
    ) -> Option<Frame> {
        if now < self.due_at {
            return None;
        }
        self.due_at = now + INTERVAL;
        if frames_are_queued && !self.peer_responded {
            return None;
        }
        let lag = lag();
        let mut holdings = wire::Holdings {
            sequence: self.last.sequence,
            origins: self.origins(log),
            lag_bytes: if lag.entries > 0 { lag.bytes } else { 0 },
            lag_seconds: lag.seconds,
            left_out: self.left_out.clone(),
        };
        if holdings == self.last {
            return None;
        }
        holdings.sequence += 1;
        (self.last, self.peer_responded) = (holdings.clone(), false);
        Some(Frame::new(self.session.get(), Body::Holdings(holdings)))
    }

    fn origins(&self, log: &dyn LogView) -> Vec<wire::OriginHolding> {
        let watermarks = log.standing().progress.watermarks;
        let others = log.origins().into_iter().filter(|(name, _)| *name != self.peer).map(|(name, _)| {
            let records = watermarks.origin(name.tag()).map_or(0, OriginMarks::covered);
            (name, records)
        });
        let holding = |(name, records): (ClusterId, u64)| wire::OriginHolding {
            name: name.to_string(),
            records,
            carried: self.carried.contains(&name.tag()),
        };
        others.chain([(log.identity().cluster, log.tails().covered())]).map(holding).collect()
    }
}
