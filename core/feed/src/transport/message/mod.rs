//! [`MessageLinks`]: a transport over a medium whose small messages can be lost, repeated or reordered.
//!
//! Each link is a `connection`, which turns messages into a reliable byte stream. [`StreamLinks`] does the rest: frames,
//! keepalives, and the limits on callers. One task, the `endpoint`, owns the socket and serves all connections.

mod byte_stream;
mod connection;
mod endpoint;
mod inbound;
#[cfg(any(test, feature = "test-util"))]
mod memory;
mod outbound;
mod packet;
#[cfg(test)]
mod tests;

use std::future::Future;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;

use self::byte_stream::MessageStream;
use self::endpoint::{EndpointHandle, EndpointSettings, EndpointState, Opening};
#[cfg(any(test, feature = "test-util"))]
pub use self::memory::{MediumFaults, MemMedium};
use super::{DialTarget, Link, Listener, StreamLinks, Transport};
use crate::error::{LinkError, LinkErrorKind};

/// The smallest size limit, which leaves room for a report with three gaps.
const MIN_MESSAGE_BYTES: usize = 64;
/// The largest message that is sent, whatever the medium allows. A larger one would only delay other links.
const MAX_MESSAGE_BYTES: usize = 256 * 1024;
/// The longest address.
const MAX_ADDRESS_BYTES: usize = 255;
/// What a piece of a stream counts in addition to its bytes, so that a window also limits the memory of tiny pieces.
const PIECE_OVERHEAD: u64 = 64;
/// The window with which a connection starts, and which a caller keeps until it is admitted.
const FIRST_WINDOW: u64 = 32 * 1024;
/// The full window holds this many messages, so that one link cannot flood a medium with a small limit.
const WINDOW_MESSAGES: u64 = 256;
/// The largest window. It sustains 80 MB/s at a round trip of 50 ms.
const MAX_WINDOW: u64 = 4 * 1024 * 1024;
/// The number of callers that may be in the middle of the handshake. Each takes only its address.
const MAX_HANDSHAKES: usize = 1024;
/// The number of connections that may wait for the listener, and of replies to callers that may wait for the socket.
const BACKLOG: usize = 256;
/// How long a sender waits before it asks what has arrived. The wait doubles while nothing new is confirmed.
const FIRST_PROBE_DELAY: Duration = Duration::from_millis(50);
/// The longest wait between two probes.
const MAX_PROBE_DELAY: Duration = Duration::from_secs(1);
/// How long a socket that is no longer needed stays open to tell the other ends of its connections.
const LAST_RESETS_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a gap may stay open, or probes unanswered, before the link ends. Together with the 5 s between keepalives,
/// this is well below the 30 s in which a dead peer must be noticed.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);
/// The words by which [`names_lost_message`] recognizes an error.
const LOST_REPEATEDLY: &str = "was lost again and again";

/// One site's access to a medium that carries messages, such as a subscription on a broker, or a radio.
///
/// Messages may be lost, repeated, reordered or damaged. [`MessageLinks`] deals with all of that.
#[async_trait]
pub trait MessageSocket: Send + Sync + 'static {
    /// Sends one message to the site at `address`.
    ///
    /// It should wait while the medium is busy, but never for the receiving site. It is called concurrently for
    /// different links. A call that takes more than 15 s is cancelled.
    ///
    /// # Errors
    /// An error ends the link that sent the message. Return [`io::ErrorKind::InvalidInput`] for an invalid address.
    async fn send(&self, address: &str, message: Bytes) -> io::Result<()>;

    /// Waits for the next message that was sent to this site's address.
    ///
    /// Calls never overlap, and one is cancelled only when the socket is about to be dropped.
    ///
    /// # Errors
    /// An error ends all links. The socket is then dropped, and the site soon opens a new one.
    async fn receive(&self) -> io::Result<Bytes>;
}

/// A complete [`Transport`] over a medium that carries messages of a limited size, such as NATS, MQTT or a radio link.
///
/// It splits frames, numbers the pieces, drops repeated and damaged ones, and sends lost ones again. A gap that is still
/// open after 15 s ends the link. It also provides backpressure for each link, keepalives, and limits on the memory that
/// callers can take up. Both sites must use it.
///
/// **It does not encrypt or authenticate.** Anyone who can send to a site's address and receive the replies can claim to
/// be any peer that uses this transport, so the medium must keep all others out.
///
/// # Examples
///
/// ```
/// use std::io;
///
/// use async_trait::async_trait;
/// use bytes::Bytes;
/// # use tidewire_core_feed::transport::{MessageLinks, MessageSocket};
///
/// struct Radio;
///
/// #[async_trait]
/// impl MessageSocket for Radio {
///     async fn send(&self, address: &str, message: Bytes) -> io::Result<()> {
///         // Pass the message to the modem.
/// #       Ok(())
///     }
///
///     async fn receive(&self) -> io::Result<Bytes> {
///         // Wait for the modem's next message.
/// #       std::future::pending().await
///     }
/// }
///
/// let transport = MessageLinks::new("ship-7", 200, || async { Ok(Radio) })?;
/// # Ok::<(), tidewire_core_log::error::LinkError>(())
/// ```
pub struct MessageLinks {
    settings: EndpointSettings,
    open: Box<dyn Fn() -> Opening + Send + Sync>,
    streams: StreamLinks,
    /// The endpoint runs while a listener or a link uses it.
    endpoint: Mutex<Weak<EndpointHandle>>,
}

impl std::fmt::Debug for MessageLinks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MessageLinks").field("settings", &self.settings).finish_non_exhaustive()
    }
}

impl MessageLinks {
    /// Creates a transport that other sites reach at `address`, and that sends no message above `max_message_bytes`.
    /// This starts no task and needs no runtime.
    ///
    /// `open` returns a socket that receives the messages for `address`. It is called when the transport listens or
    /// dials and has no working socket. Its errors are reported as `Unreachable`, so a site starts while the medium is
    /// down, and keeps trying.
    ///
    /// # Errors
    /// Returns `Config` if `max_message_bytes` is below 64, or if `address` is empty, has spaces or control characters,
    /// or does not fit into a message.
    pub fn new<S, F>(
        address: impl Into<String>,
        max_message_bytes: usize,
        open: impl Fn() -> F + Send + Sync + 'static,
    ) -> Result<Self, LinkError>
    where
        S: MessageSocket,
        F: Future<Output = io::Result<S>> + Send + 'static,
    {
        let address = address.into();
        check_address(&address)?;
        let needed = MIN_MESSAGE_BYTES.max(packet::PROBE_HEADER_BYTES + address.len());
        if max_message_bytes < needed {
            let message = format!(
                "a limit of {max_message_bytes} bytes for messages is too small: with the address {address:?}, it must \
                 be at least {needed}"
            );
            return Err(LinkError::new(LinkErrorKind::Config, message));
        }
        let boxed = |socket: S| Box::new(socket) as Box<dyn MessageSocket>;
        let message_bytes = max_message_bytes.min(MAX_MESSAGE_BYTES);
        Ok(Self {
            settings: EndpointSettings { address, message_bytes, round_trip: Duration::ZERO },
            open: Box::new(move || open().map(move |opened| opened.map(boxed)).boxed()),
            streams: StreamLinks::new(),
            endpoint: Mutex::default(),
        })
    }

    /// Allows for a round trip of more than a second, including the time that messages wait in the medium's queues. Use
    /// the same value on both sites.
    #[must_use]
    pub fn with_round_trip(mut self, round_trip: Duration) -> Self {
        self.settings.round_trip = round_trip;
        Self { streams: StreamLinks::with_round_trip(round_trip), ..self }
    }

    /// Returns the running endpoint, or starts one.
    fn endpoint(&self) -> Arc<EndpointHandle> {
        let mut current = self.endpoint.lock();
        current.upgrade().filter(|endpoint| !endpoint.has_ended()).unwrap_or_else(|| {
            let endpoint = Arc::new(EndpointHandle::start(&self.settings, (self.open)()));
            *current = Arc::downgrade(&endpoint);
            endpoint
        })
    }
}

#[async_trait]
impl Transport for MessageLinks {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        check_address(&target.url)?;
        self.streams.dial(&target.url, self.endpoint().connect(&target.url)).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let (address, endpoint) = (&self.settings.address, self.endpoint());
        let callers = endpoint.listen().ok_or_else(|| {
            LinkError::new(LinkErrorKind::Config, format!("this transport already listens at {address}"))
        })?;
        endpoint.opened().await.map_err(|error| cannot_listen(address, &error))?;
        let state = endpoint.state.clone();
        let streams = self.streams.listener_with(
            address.clone(),
            (tokio::sync::Mutex::new(callers), endpoint),
            |socket| async move {
                let (callers, endpoint) = &*socket;
                let mut stream = callers.lock().await.recv().await.ok_or(io::ErrorKind::NotConnected)?;
                stream.keep_running(endpoint.clone());
                let remote = stream.remote().to_owned();
                Ok((stream, remote))
            },
            MessageStream::widen_after,
        );
        Ok(Box::new(MessageListener { streams, endpoint: state }))
    }

    fn unknown_connections(&self) -> usize {
        self.streams.unknown_connections()
    }

    fn round_trip(&self) -> Duration {
        self.streams.round_trip()
    }
}

/// A listener that fails together with its socket, so that the site reports the outage and listens again.
struct MessageListener {
    streams: Box<dyn Listener>,
    endpoint: Arc<EndpointState>,
}

#[async_trait]
impl Listener for MessageListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        tokio::select! { biased;
            accepted = self.streams.accept() => accepted,
            error = self.endpoint.failed() => Err(cannot_listen(&self.streams.address(), &error)),
        }
    }

    fn address(&self) -> String {
        self.streams.address()
    }

    async fn close(&mut self) {
        self.streams.close().await;
    }
}

/// Returns whether the text of an error says that a link ended because one message never arrived, although others did.
/// Only the text survives the byte stream, and any transport that wraps this one.
pub fn names_lost_message(error: &str) -> bool {
    error.contains(LOST_REPEATEDLY)
}

fn cannot_listen(address: &str, error: &io::Error) -> LinkError {
    LinkError::new(LinkErrorKind::Unreachable, format!("cannot receive messages at {address}: {error}"))
}

/// Callers state their own address, and it goes to the socket and into logs. It must not be able to inject anything.
fn is_address(text: &str) -> bool {
    (1..=MAX_ADDRESS_BYTES).contains(&text.len())
        && !text.contains(|c: char| c.is_whitespace() || c.is_control())
}

fn check_address(address: &str) -> Result<(), LinkError> {
    if is_address(address) {
        return Ok(());
    }
    let message = format!(
        "{address:?} is not an address: it must have 1 to {MAX_ADDRESS_BYTES} bytes, and no spaces or control characters"
    );
    Err(LinkError::new(LinkErrorKind::Config, message))
}
