//! [`HeartbeatPace`]: holds back the heartbeats of a session until the next pulse. Does no I/O.
//!
//! The pump still closes a timestamp at least once a second, and each one replaces the last. Only the frames wait. The
//! shipper therefore notices a new home, an outdated connection or changed holdings as soon on a quiet link as on any other.

use tidewire_core::reports::Pulse;
use tokio::time::Instant;

/// Whether the heartbeats of a session may leave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum HeartbeatPace {
    /// They may, until one for this site's own writes has left. A session begins like this.
    #[default]
    Due,
    /// That one has just left, and the next update decides how long the others wait.
    Sent,
    /// They wait for this pulse.
    Waiting(Instant),
}

impl HeartbeatPace {
    /// Updates the state. Without a `pulse`, heartbeats never wait.
    pub(super) fn update(&mut self, pulse: Option<Pulse>, now: Instant) {
        *self = match (*self, pulse) {
            (Self::Sent, Some(pulse)) => Self::Waiting(pulse.next_after(now)),
            (Self::Waiting(at), Some(_)) if now < at => Self::Waiting(at),
            _ => Self::Due,
        };
    }

    pub(super) fn is_due(self) -> bool {
        self == Self::Due
    }

    pub(super) fn note_sent(&mut self) {
        *self = Self::Sent;
    }

    /// Returns when to update the state next.
    pub(super) fn pulse_at(self) -> Option<Instant> {
        if let Self::Waiting(at) = self { Some(at) } else { None }
    }
}
