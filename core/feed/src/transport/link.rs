//! [`Link`]: an ordered stream of frames in each direction between two sites.

use std::time::Duration;

use async_trait::async_trait;

use super::identity::PeerIdentity;
use super::wire::Frame;
use crate::error::LinkError;

/// A connection that replicates one tree in one direction. Its two halves can be used from different tasks.
///
/// Dropping the sender without closing it abandons the link. The remote end then sees an error or the end of the stream.
/// Do not keep the sender after dropping the receiver, because a transport may then abandon the link too.
pub struct Link {
    /// Sends frames to the remote end.
    pub sender: Box<dyn LinkSender>,
    /// Receives frames from the remote end.
    pub receiver: Box<dyn LinkReceiver>,
    /// A human-readable address of the remote end.
    pub remote: String,
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Link").field("remote", &self.remote).finish_non_exhaustive()
    }
}

/// The sending half of a [`Link`].
#[async_trait]
pub trait LinkSender: Send {
    /// Sends a frame. It waits while too many bytes are in flight, so a slow receiver slows down the sender.
    ///
    /// `Ok` means that the frame will arrive unless the link breaks. If the future is dropped, the frame is sent either
    /// completely or not at all, and the sender remains usable.
    ///
    /// # Errors
    /// Returns `Unreachable` if the link broke, and `Closed` after [`close`](Self::close). Every later call also fails.
    /// Returns `Protocol` for a frame above the transport's size limit, in which case the link remains usable.
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError>;

    /// Closes this direction cleanly. The remote end receives every frame that was sent, then the end of the stream.
    ///
    /// The caller may drop the link immediately afterward, sender first. The transport must then allow about one second
    /// for the sent frames to arrive. The other direction stays open until it is closed or dropped. This method is
    /// idempotent.
    async fn close(&mut self);
}

/// The receiving half of a [`Link`].
#[async_trait]
pub trait LinkReceiver: Send {
    /// Returns the next frame, or `None` if the remote end has ended the stream.
    ///
    /// `None` alone does not prove a deliberate close. A session signals that by sending `Goodbye` first.
    ///
    /// This method is cancel-safe. After `None` or an error, every later call also returns `None` or an error.
    ///
    /// # Errors
    /// Returns `Unreachable` if the link broke, in which case frames in flight may be lost. Returns `Protocol` if the
    /// remote end sent an invalid or oversized frame.
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError>;

    /// Tells the transport that the caller on this incoming link has been admitted.
    ///
    /// It is called once, after the `Hello` is checked and before the reply is sent, and never for a refused caller.
    /// Until then, a transport may limit the resources that the caller uses. Wrappers must forward this call. The
    /// default does nothing.
    fn admitted(&mut self) {}

    /// Returns whether this link should be replaced soon, because its connection is old or a certificate has changed.
    ///
    /// It is called only on dialled links. Wrappers must forward this call. The default returns `false`.
    fn is_outdated(&self) -> bool {
        false
    }

    /// Returns the names that the remote end has proven, if the transport authenticates peers.
    ///
    /// Wrappers must forward this call. The default returns `None`.
    fn identity(&self) -> Option<&PeerIdentity> {
        None
    }

    /// Returns the round trip to expect on this incoming link.
    ///
    /// A transport does not have to implement this, because a site uses at least
    /// [`Transport::round_trip`](super::Transport::round_trip) for every link.
    fn round_trip(&self) -> Duration {
        Duration::ZERO
    }

    /// Asks the transport to start or stop compressing the small frames of this link, in both directions.
    ///
    /// Returns whether the frames sent from now on are compressed, in which case the caller need not compress small
    /// pages itself. One end calls it, after the handshake and whenever it changes its mind. The other end answers in
    /// kind: it compresses while the frames that it receives are compressed.
    ///
    /// Wrappers must forward this call. The default compresses nothing, and returns `false`.
    fn compress_small_frames(&mut self, on: bool) -> bool {
        let _ = on;
        false
    }
}
