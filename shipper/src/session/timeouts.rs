//! The timeouts of a [`Session`], and the status that it reports while waiting for its peer.

use tokio::time::{Duration, Instant};

use super::Session;
use crate::error::ShipError;
use crate::settings::Settings;

/// A peer without receipts acknowledges only whole pages, so it gets the silence timeout once for each of these amounts
/// in flight.
const BYTES_PER_TIMEOUT: u64 = 4 * 1024 * 1024;
/// How long after the previous page a small one waits for more records.
const SMALL_PAGE_DELAY: Duration = Duration::from_millis(5);
/// How long skipped records wait for more of them before they are covered.
const COVER_DELAY: Duration = Duration::from_millis(100);

impl Session {
    /// When to call [`on_time`](Self::on_time) next.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let waiting = (self.is_owed() && !self.waits).then(|| self.moved_at + self.ack_timeout());
        let timers = [waiting, self.silent_at(), self.flow.turn_at(), self.cover_at(), self.small_page_at()];
        timers.into_iter().chain([self.pace.pulse_at()]).flatten().min()
    }

    /// When the link counts as waiting. On a crowded line, a fixed time would change its state with every receipt, and the
    /// reports about that would crowd the line even more.
    fn ack_timeout(&self) -> Duration {
        let Settings { ack_timeout, silence_timeout, .. } = self.settings;
        ack_timeout.max(self.line.usual_delay().min(silence_timeout))
    }

    fn cover_at(&self) -> Option<Instant> {
        self.skipped.as_ref().map(|skipped| skipped.since + COVER_DELAY)
    }

    /// When the open batch stops waiting for an acknowledgement. Only receipts keep such pages from flooding a slow line,
    /// and a peer that holds back pages gains nothing from more of them.
    fn small_page_at(&self) -> Option<Instant> {
        let is_waiting = self.batch.as_ref().is_some_and(|batch| !batch.is_due);
        (is_waiting && self.line.has_receipts() && self.held == 0).then(|| self.sent_at + SMALL_PAGE_DELAY)
    }

    /// Marks the open batch as due if it has waited long enough.
    pub(super) fn end_delay(&mut self, now: Instant) {
        if self.small_page_at().is_some_and(|at| at <= now) {
            self.batch.iter_mut().for_each(|batch| batch.is_due = true);
        }
    }

    /// Returns when the peer last made progress.
    pub(crate) fn moved_at(&self) -> Instant {
        self.moved_at
    }

    /// Whether anything waits for the peer, not for its own turn under a limit.
    fn is_owed(&self) -> bool {
        !self.ledger.is_empty() || self.batch.is_some() && self.flow.turn_at().is_none()
    }

    /// When a silent peer counts as dead. It may take long over pages that wait for writes of other clusters.
    fn silent_at(&self) -> Option<Instant> {
        // Another link may have delivered the records of a page that is still on this line.
        let owes = (!self.ledger.is_empty() || !self.line.has_room()) && self.held == 0;
        let unconfirmed = if self.line.has_receipts() { 0 } else { self.ledger.bytes() };
        let timeouts = u32::try_from(unconfirmed / BYTES_PER_TIMEOUT).unwrap_or(1).max(1);
        owes.then(|| self.heard_at + self.settings.silence_timeout * timeouts)
    }

    /// Notices that nothing has happened for too long.
    ///
    /// # Errors
    /// When the session is to be given up.
    pub(crate) fn on_time(&mut self, now: Instant) -> Result<(), ShipError> {
        if self.silent_at().is_some_and(|at| at <= now) {
            let silence = now.duration_since(self.heard_at);
            return Err(ShipError::Silent { peer: self.peer.clone(), silence });
        }
        self.waits = self.is_owed() && now.duration_since(self.moved_at) >= self.ack_timeout();
        self.flow.on_time(now);
        if self.cover_at().is_some_and(|at| at <= now) {
            self.cover(now);
        }
        self.end_delay(now);
        Ok(())
    }

    /// Why nothing has become durable for long, if that is so.
    pub(crate) fn waits(&self) -> Option<String> {
        let (peer, bytes, held) = (&self.peer, self.ledger.bytes(), self.held);
        let paused = self.flow.paused(peer);
        if paused.is_some() || !self.waits {
            return paused;
        }
        Some(if held > 0 {
            format!("{peer} is holding back {held} bytes until it receives writes from other sites")
        } else if self.window.credit() == 0 {
            format!("{peer} has no room for more data and has granted no credit")
        } else {
            let timeout = self.settings.ack_timeout.as_secs();
            format!("{peer} has acknowledged nothing for at least {timeout} s, with {bytes} bytes in flight")
        })
    }
}
