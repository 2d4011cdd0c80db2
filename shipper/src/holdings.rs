//! [`HoldingsAnnouncer`]: tells the peer how many records of each origin this site has. Does no I/O.
//!
//! Pages and heartbeats cannot do that. They cover only the origins that the link carries, and they stop while the peer
//! holds back earlier pages.
//!
//! On a link that keeps up, pages say the same as the counts of the origins that it carries. A change of only those counts
//! therefore waits for the next pulse.
//!
//! In a tree with batches across trees, some announcements cannot wait for their interval. A partially seeded peer takes
//! this site's frontier as proof that it knows about the writes that this site had by then.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::causal::OriginMarks;
use tidewire_core::id::{ClusterId, OriginTag, SessionNumber};
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::{Feature, LogView};
use tokio::time::Instant;

use crate::route::Route;
use crate::status::Lag;

/// The minimum time between two announcements.
const INTERVAL: Duration = Duration::from_millis(500);
/// The same if only a lasting lag has changed. The backlogs of many trees would otherwise fill a slow line with
/// announcements. It is below the default of `relay_after`.
const LAG_INTERVAL: Duration = Duration::from_secs(3);

/// The announcements of one session.
#[derive(Debug)]
pub(crate) struct HoldingsAnnouncer {
    session: SessionNumber,
    peer: ClusterId,
    carried: BTreeSet<OriginTag>,
    left_out: String,
    last: wire::Holdings,
    due_at: Instant,
    /// When a change of only the lag may next be announced.
    lag_due_at: Instant,
    /// Whether the peer has sent anything since the last announcement.
    peer_responded: bool,
    /// Whether a pulse has left since the last check.
    has_pulsed: bool,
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
            lag_due_at: now,
            peer_responded: true,
            has_pulsed: false,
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

    /// Notes a pulse, so that any change leaves together with it.
    pub(crate) fn note_pulse(&mut self, now: Instant) {
        (self.has_pulsed, self.due_at) = (true, now);
    }

    /// Returns an announcement if one is due and anything has changed. If frames are queued and the peer is silent,
    /// there is none, so that announcements cannot pile up on a stalled link.
    pub(crate) fn next(
        &mut self,
        log: &dyn LogView,
        lag: impl FnOnce() -> Lag,
        frames_are_queued: bool,
        waits_for_pulse: impl FnOnce() -> bool,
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
        let holdings = wire::Holdings {
            sequence: self.last.sequence,
            origins: self.origins(log),
            lag_bytes: if lag.entries > 0 { lag.bytes } else { 0 },
            lag_seconds: lag.seconds,
            left_out: self.left_out.clone(),
        };
        let may_leave =
            std::mem::take(&mut self.has_pulsed) || self.is_urgent(&holdings) || !waits_for_pulse();
        let is_same_backlog =
            holdings.lag_seconds.min(self.last.lag_seconds) > 0 && holdings.origins == self.last.origins;
        if !may_leave || holdings == self.last || is_same_backlog && now < self.lag_due_at {
            return None;
        }
        self.lag_due_at = now + LAG_INTERVAL;
        Some(self.announce(holdings))
    }

    /// Returns whether an announcement tells the peer something that the pages do not. While the link lags, announcements
    /// also keep the peer from asking a relay in its place.
    fn is_urgent(&self, holdings: &wire::Holdings) -> bool {
        let is_lagging = holdings.lag_seconds > 0 || self.last.lag_seconds > 0;
        self.last.sequence == 0 || is_lagging || self.has_uncarried_change(&holdings.origins)
    }

    fn has_uncarried_change(&self, origins: &[wire::OriginHolding]) -> bool {
        origins.iter().any(|origin| !origin.carried && !self.last.origins.contains(origin))
    }

    /// Returns an announcement that must precede a page, because this site has learned of another origin.
    pub(crate) fn before_page(&mut self, log: &dyn LogView) -> Option<Frame> {
        let is_announced = |name: &ClusterId| {
            *name == self.peer || self.last.origins.iter().any(|old| old.name == name.as_str())
        };
        if !log.has_feature(Feature::CrossTree) || log.origins().iter().all(|(name, _)| is_announced(name)) {
            return None;
        }
        self.before_heartbeats(log)
    }

    /// Returns an announcement that must precede heartbeats, because an origin that the link does not carry has changed.
    pub(crate) fn before_heartbeats(&mut self, log: &dyn LogView) -> Option<Frame> {
        if !log.has_feature(Feature::CrossTree) {
            return None;
        }
        let origins = self.origins(log);
        let has_changed = self.has_uncarried_change(&origins);
        has_changed.then(|| self.announce(wire::Holdings { origins, ..self.last.clone() }))
    }

    fn announce(&mut self, mut holdings: wire::Holdings) -> Frame {
        holdings.sequence += 1;
        (self.last, self.peer_responded) = (holdings.clone(), false);
        Frame::new(self.session.get(), Body::Holdings(holdings))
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
