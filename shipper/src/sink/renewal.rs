//! Replaces a working session of a [`Shipper`] with a new one, without resending the pages in flight.

use std::time::Duration;

use tidewire_core::error::SinkError;
use tokio::time::{Instant, timeout_at};

use super::Shipper;
use crate::error::ShipError;

/// How long a link that is being replaced waits for more of its pages to arrive.
const RENEWAL: Duration = Duration::from_secs(10);
/// How long a session lasts while the peer holds writes that this site lost in a restore. Only a handshake shows whether
/// the peer has dropped them.
pub(super) const LOST_WRITES_RECHECK: Duration = Duration::from_secs(3);

impl Shipper {
    /// Ends the session if a new one would have a newer connection or might carry more origins.
    pub(super) async fn renew_if_due(&mut self) -> Result<(), SinkError> {
        let why = if self.live()?.receiver.is_outdated() {
            SinkError::new_run("renewing the connection")
        } else if self.recheck_at.is_some_and(|due_at| due_at <= Instant::now() || self.can_forward_more()) {
            self.recheck()
        } else {
            return Ok(());
        };
        self.await_arrival().await?;
        Err(why)
    }

    /// Ends a session that works, but cannot carry the next records of the log.
    pub(super) async fn restart_session(&mut self, error: ShipError) -> Result<(), SinkError> {
        self.await_arrival().await?;
        self.board.failed(&error);
        Err(error.into())
    }

    /// Waits for the pages in flight, except those that the peer holds back, which may take hours and are resent.
    async fn await_arrival(&mut self) -> Result<(), SinkError> {
        let since = Instant::now();
        self.live()?.session.is_flushing = true;
        self.flush();
        while !self.live()?.session.has_arrived() && self.step_unless_stuck(since).await? {}
        Ok(())
    }

    /// Returns whether the peer has asked for an origin that this site learned of only after the handshake. That is
    /// common on a new site, whose peers ask it for a lost site's writes before it has received any of them.
    fn can_forward_more(&self) -> bool {
        let Some(live) = self.live.as_ref().filter(|_| !self.requested_origins.is_empty()) else {
            return false;
        };
        self.forwarded(&live.log).iter().any(|(name, _)| !live.session.knows(name.tag()))
    }

    pub(super) fn recheck(&self) -> SinkError {
        SinkError::new_run(ShipError::LookAgain { peer: self.peer().clone() }.to_string())
    }

    /// Takes a step, or returns `false` if the peer has got no further for a while after `since`. A large page may need
    /// longer on a slow line than a connection lasts, and would never arrive if each renewal cut it off.
    pub(super) async fn step_unless_stuck(&mut self, since: Instant) -> Result<bool, SinkError> {
        let deadline = self.live()?.session.moved_at().max(since) + self.config.extended(RENEWAL);
        timeout_at(deadline, self.step()).await.map_or(Ok(false), |stepped| stepped.map(|()| true))
    }
}
