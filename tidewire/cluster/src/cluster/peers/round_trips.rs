//! Passes the round trip that a transport states to the links that it accepts, where the applier reads it.

use std::time::Duration;

use async_trait::async_trait;
use tidewire_core::error::LinkError;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{Link, LinkReceiver, Listener, PeerIdentity, Transport};

/// Starts a transport's listener, whose links then report the transport's round trip.
pub(super) async fn listen_with_round_trip(
    transport: &dyn Transport,
) -> Result<Box<dyn Listener>, LinkError> {
    let (inner, round_trip) = (transport.listen().await?, transport.round_trip());
    Ok(if round_trip.is_zero() { inner } else { Box::new(WithRoundTrip { inner, round_trip }) })
}

struct WithRoundTrip<T> {
    inner: T,
    round_trip: Duration,
}

#[async_trait]
impl Listener for WithRoundTrip<Box<dyn Listener>> {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        let link = self.inner.accept().await?;
        let receiver = WithRoundTrip { inner: link.receiver, round_trip: self.round_trip };
        Ok(Link { receiver: Box::new(receiver), ..link })
    }

    fn address(&self) -> String {
        self.inner.address()
    }

    fn proves_identity(&self) -> bool {
        self.inner.proves_identity()
    }

    async fn close(&mut self) {
        self.inner.close().await;
    }
}

#[async_trait]
impl LinkReceiver for WithRoundTrip<Box<dyn LinkReceiver>> {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        self.inner.receive().await
    }

    fn admitted(&mut self) {
        self.inner.admitted();
    }

    fn is_outdated(&self) -> bool {
        self.inner.is_outdated()
    }

    fn identity(&self) -> Option<&PeerIdentity> {
        self.inner.identity()
    }

    fn round_trip(&self) -> Duration {
        self.round_trip.max(self.inner.round_trip())
    }

    fn compress_small_frames(&mut self, on: bool) -> bool {
        self.inner.compress_small_frames(on)
    }
}
