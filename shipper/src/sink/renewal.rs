//! Replaces a working session of a [`Shipper`] with a new one, without resending the pages in flight.

use std::time::Duration;

use tidewire_core::error::SinkError;
use tokio::time::{Instant, timeout};

use super::Shipper;
use crate::error::ShipError;

/// How long a link that is being replaced waits for its pages to arrive.
pub(super) const RENEWAL: Duration = Duration::from_secs(10);
/// How long a session lasts while the peer holds writes that this site lost in a restore. Only a handshake shows whether
/// the peer has dropped them.
pub(super) const LOST_WRITES_RECHECK: Duration = Duration::from_secs(3);

impl Shipper {
    /// Ends the session if a new one would have a newer connection or might carry more origins. Waits for the pages in
    /// flight first, except those that the peer holds back, which may take hours and are resent.
    pub(super) async fn renew_if_due(&mut self) -> Result<(), SinkError> {
        let why = if self.live()?.receiver.is_outdated() {
            SinkError::new_run("renewing the connection")
        } else if self.look_again_at.is_some_and(|at| at <= Instant::now() || self.can_forward_more()) {
            self.look_again()
        } else {
            return Ok(());
        };
        timeout(self.config.extended(RENEWAL), self.arrive()).await.unwrap_or(Ok(()))?;
        Err(why)
    }

    /// Returns whether the peer has asked for an origin that this site learned of only after the handshake. That is
    /// common on a new site, whose peers ask it for a lost site's writes before it has received any of them.
    fn can_forward_more(&self) -> bool {
        let Some(live) = self.live.as_ref().filter(|_| !self.asked.is_empty()) else { return false };
        self.forwarded(&live.log).iter().any(|(name, _)| !live.session.knows(name.tag()))
    }

    pub(super) fn look_again(&self) -> SinkError {
        SinkError::new_run(ShipError::LookAgain { peer: self.peer().clone() }.to_string())
    }

    async fn arrive(&mut self) -> Result<(), SinkError> {
        self.live()?.session.set_flushing(true);
        self.flush();
        while !self.live()?.session.has_arrived() {
            self.step().await?;
        }
        Ok(())
    }
}
