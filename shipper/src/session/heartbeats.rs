//! [`Heartbeats`]: builds the heartbeats of a session, and holds them back until the next pulse. Does no I/O.
//!
//! The pump still closes a timestamp at least once a second, and each one replaces the last. Only the frames wait. The
//! shipper therefore notices a new home, an outdated connection or changed holdings as soon on a quiet link as on any other.

use tidewire_core::causal::OriginMarks;
use tidewire_core::feed::Resolved;
use tidewire_core::id::OriginTag;
use tidewire_core::reports::Pulse;
use tidewire_core::transport::marks::encode_offsets;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tokio::time::Instant;

use super::closed_timestamps::{ClosedTimestamp, ClosedTimestamps};
use super::flow::FlowState;
use super::terms::SessionTerms;

/// Whether the heartbeats of a session may leave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum HeartbeatPace {
    /// They may, until one for this site's own writes has left. A session begins like this.
    #[default]
    Due,
    /// That one has just left, and the next update decides how long the others wait.
    Sent,
    /// They wait for this pulse.
    Waiting(Instant),
}

/// The closed timestamps that a session has yet to send, and their pace.
#[derive(Debug, Default)]
pub(super) struct Heartbeats {
    pub(super) timestamps: ClosedTimestamps,
    pace: HeartbeatPace,
    /// The bytes of the log after the durable position.
    tail_bytes: u64,
}

impl Heartbeats {
    /// Queues a closed timestamp of the local origin.
    pub(super) fn queue(&mut self, own: OriginTag, Resolved { closed, tails }: Resolved, tail_bytes: u64) {
        self.timestamps.make(own, ClosedTimestamp { closed, tails });
        self.tail_bytes = tail_bytes;
    }

    /// Updates the pace. Heartbeats wait only if there is a `pulse`, and nothing depends on them.
    pub(super) fn set_pace(&mut self, pulse: Option<Pulse>, now: Instant) {
        self.pace = match (self.pace, pulse.filter(|_| !self.timestamps.has_first())) {
            (HeartbeatPace::Sent, Some(pulse)) => HeartbeatPace::Waiting(pulse.next_after(now)),
            (HeartbeatPace::Waiting(pulse_at), Some(_)) if now < pulse_at => self.pace,
            _ => HeartbeatPace::Due,
        };
    }

    pub(super) fn may_leave(&self) -> bool {
        self.pace == HeartbeatPace::Due
    }

    /// Returns when to update the pace next.
    pub(super) fn pulse_at(&self) -> Option<Instant> {
        if let HeartbeatPace::Waiting(pulse_at) = self.pace { Some(pulse_at) } else { None }
    }

    /// Returns the heartbeats whose records have all been sent.
    pub(super) fn take(
        &mut self,
        has_open_batch: bool,
        terms: &SessionTerms,
        flow: &mut FlowState,
    ) -> Vec<Frame> {
        // An open batch may wait long for its turn under a rate limit; closed timestamps that do not depend on it need
        // not.
        let due = if has_open_batch { self.timestamps.take_free() } else { self.timestamps.take() };
        let heartbeat = |(origin, ClosedTimestamp { closed, tails }): (OriginTag, _)| {
            debug_assert_ne!(origin, terms.peer.tag(), "a timestamp is never sent back to its origin");
            let is_own = origin == terms.me.origin();
            if is_own {
                self.pace = HeartbeatPace::Sent;
            }
            terms.frame(Body::Heartbeat(wire::Heartbeat {
                origin: origin.get(),
                incarnation: tails.incarnation().get(),
                closed: closed.get(),
                tails: encode_tails(&tails),
                tail_bytes: self.tail_bytes,
                canary: is_own && flow.take_canary(),
                clock_ms: 0,
            }))
        };
        due.into_iter().map(heartbeat).collect()
    }
}

pub(super) fn encode_tails(tails: &OriginMarks) -> Vec<wire::PartitionMark> {
    let offsets: Vec<_> = tails.iter().map(|(partition, mark)| (partition, mark.next)).collect();
    encode_offsets(&offsets)
}
