//! Swaps the roles of a link's two ends, so that each transport still gets only the calls that fit its own end.

use std::time::Duration;

use async_trait::async_trait;

use crate::error::LinkError;
use crate::transport::wire::Frame;
use crate::transport::{Link, LinkReceiver, PeerIdentity};

/// Makes an accepted link look dialled.
pub(super) fn taken(link: Link) -> Link {
    let receiver =
        ReversedReceiver { inner: link.receiver, first: None, is_dialled: false, round_trip: Duration::ZERO };
    Link { receiver: Box::new(receiver), ..link }
}

/// Makes a dialled link look accepted. `first` is the frame that has been read from it.
pub(super) fn offered(link: Link, first: Frame, round_trip: Duration) -> Link {
    let receiver =
        ReversedReceiver { inner: link.receiver, first: Some(first), is_dialled: true, round_trip };
    Link { receiver: Box::new(receiver), ..link }
}

/// Never forwards `admitted`: the accepting transport has had that call for the offer, and the dialling one expects none.
struct ReversedReceiver {
    inner: Box<dyn LinkReceiver>,
    first: Option<Frame>,
    /// Whether the transport has dialled `inner`.
    is_dialled: bool,
    round_trip: Duration,
}

#[async_trait]
impl LinkReceiver for ReversedReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        match self.first.take() {
            Some(first) => Ok(Some(first)),
            None => self.inner.receive().await,
        }
    }

    fn is_outdated(&self) -> bool {
        self.is_dialled && self.inner.is_outdated()
    }

    fn identity(&self) -> Option<&PeerIdentity> {
        self.inner.identity()
    }

    fn round_trip(&self) -> Duration {
        self.round_trip
    }

    fn compress_small_frames(&mut self, on: bool) -> bool {
        self.inner.compress_small_frames(on)
    }
}
