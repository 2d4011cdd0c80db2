//! [`PeerWatchdog`]: notices a peer that makes no progress or has fallen silent. Does no I/O.

use tidewire_core::id::ClusterId;
use tokio::time::{Duration, Instant};

use super::ledger::Ledger;
use crate::line::Line;
use crate::settings::Settings;

/// A peer without receipts acknowledges only whole pages, so it gets the silence timeout once for each of these amounts
/// in flight.
const BYTES_PER_TIMEOUT: u64 = 4 * 1024 * 1024;

/// The timeouts of a session. A stall shows in the status, and silence ends the session.
#[derive(Debug)]
pub(super) struct PeerWatchdog {
    ack_timeout: Duration,
    silence_timeout: Duration,
    /// When the peer last acknowledged anything, or pages began to be in flight.
    pub(super) heard_at: Instant,
    /// When something last became durable, more of the oldest page arrived, or something began to wait.
    pub(super) moved_at: Instant,
    pub(super) is_stalled: bool,
    /// The bytes that the peer holds back, according to its last acknowledgement.
    pub(super) bytes_held_by_peer: u64,
}

impl PeerWatchdog {
    pub(super) fn new(settings: &Settings, now: Instant) -> Self {
        let Settings { ack_timeout, silence_timeout, .. } = *settings;
        Self {
            ack_timeout,
            silence_timeout,
            heard_at: now,
            moved_at: now,
            is_stalled: false,
            bytes_held_by_peer: 0,
        }
    }

    pub(super) fn note_progress(&mut self, now: Instant) {
        (self.moved_at, self.is_stalled) = (now, false);
    }

    /// When the link counts as stalled. On a crowded line, a fixed time would change its state with every receipt, and the
    /// reports about that would crowd the line even more.
    pub(super) fn stalls_at(&self, line: &Line) -> Instant {
        self.moved_at + self.ack_timeout.max(line.usual_delay().min(self.silence_timeout))
    }

    /// When a silent peer counts as dead. It may take long over pages that wait for writes of other sites.
    pub(super) fn silent_at(&self, ledger: &Ledger, line: &Line) -> Option<Instant> {
        // Another link may have delivered the records of a page that is still on this line.
        let owes = (!ledger.is_empty() || !line.has_room()) && self.bytes_held_by_peer == 0;
        let unconfirmed = if line.has_receipts() { 0 } else { ledger.bytes() };
        let timeouts = u32::try_from(unconfirmed / BYTES_PER_TIMEOUT).unwrap_or(1).max(1);
        owes.then(|| self.heard_at + self.silence_timeout * timeouts)
    }

    /// Explains a stall, given the peer's credit and the bytes in flight.
    pub(super) fn stall_reason(&self, peer: &ClusterId, credit: u64, bytes: u64) -> Option<String> {
        let (held_bytes, timeout) = (self.bytes_held_by_peer, self.ack_timeout.as_secs());
        self.is_stalled.then(|| {
            if held_bytes > 0 {
                format!("{peer} is holding back {held_bytes} bytes until it receives writes from other sites")
            } else if credit == 0 {
                format!("{peer} has no room for more data and has granted no credit")
            } else {
                format!(
                    "{peer} has acknowledged nothing for at least {timeout} s, with {bytes} bytes in flight"
                )
            }
        })
    }
}
