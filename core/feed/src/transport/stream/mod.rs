//! [`StreamLinks`] turns byte streams into links, which is most of the work of a transport.
//!
//! Each link has a task that owns the stream (`driver`). The halves of the link only exchange whole frames with that
//! task (`halves`), which makes them cancel-safe, and keepalives flow even while neither half is in use.

mod callers;
mod driver;
mod halves;
mod listener;
#[cfg(test)]
pub(super) mod test_network;
#[cfg(test)]
mod tests;

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::callers::PendingCallers;
use self::driver::Driver;
use self::halves::LinkState;
use self::listener::StreamListener;
use super::{Link, Listener, extend_timeout};
use crate::error::{LinkError, LinkErrorKind};
use crate::limits::MAX_RECORD_BYTES_CEILING;
use crate::tasks::{Tasks, Threads};

/// The largest frame: the largest record that any tree can allow, and its headers.
const MAX_FRAME_BYTES: usize = MAX_RECORD_BYTES_CEILING + 64 * 1024;
/// The bytes that may be queued in each direction of a link. A larger frame is queued alone.
const QUEUE_BYTES: usize = 1024 * 1024;
/// The frames that may be queued in each direction of a link.
const QUEUE_FRAMES: usize = 256;
/// The bytes that are read from a caller before it is admitted. The largest `Hello` takes about 45 KiB.
const CALLER_BYTES: usize = 64 * 1024;
/// The number of callers that may be connected without having been admitted.
const MAX_PENDING_CALLERS: usize = 64;
/// How long a caller is safe from being disconnected to make room for another. A peer with hundreds of trees dials
/// all of its links at once, and must not displace its own links.
const CALLER_GRACE: Duration = Duration::from_millis(500);
/// How long a caller may stay connected without being admitted.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for connecting and receiving the remote end's preamble.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a link may send nothing before it sends a keepalive.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a link may receive nothing before it breaks. Transports must notice a dead peer within 30 s.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a dropped link, or the links of a closing listener, may take to deliver their last frames.
const CLOSE_GRACE: Duration = Duration::from_secs(1);

/// Creates links from byte streams, such as TCP connections, Unix sockets or tunnels.
///
/// It provides framing, backpressure, keepalives, timeouts and cancel safety. It also limits the size of frames, and
/// the number and memory of callers that have not been admitted. It does not encrypt or authenticate. Both ends of a
/// stream must use it.
///
/// Keep one value in your [`Transport`](super::Transport), and call [`dial`](Self::dial) and
/// [`listener`](Self::listener) from the trait's methods. `docs/connect/transports.md` shows a complete transport.
///
/// # Examples
///
/// ```
/// # use tidewire_core_feed::transport::StreamLinks;
/// # use tidewire_core_feed::transport::wire::{Frame, Hello, frame::Body};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let links = StreamLinks::new();
/// let (near, far) = tokio::io::duplex(64 * 1024);
/// let mut incoming = links.incoming(far, "the caller");
/// let mut outgoing = links.dial("the listener", async { Ok(near) }).await?;
///
/// let hello = Frame::new(0, Body::Hello(Hello::default()));
/// outgoing.sender.send(hello.clone()).await?;
/// assert_eq!(incoming.receiver.receive().await?, Some(hello));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct StreamLinks {
    round_trip: Duration,
    callers: Arc<PendingCallers>,
    tasks: Tasks,
    /// Counts the same tasks, so that a listener can wait for them for a limited time.
    running: TaskTracker,
}

impl Default for StreamLinks {
    fn default() -> Self {
        Self::new()
    }
}

impl StreamLinks {
    /// Creates links for a network whose round trip is below a second. This starts no task and needs no runtime.
    pub fn new() -> Self {
        Self::with_round_trip(Duration::ZERO)
    }

    /// Creates links whose timeouts allow for a longer round trip. Return the same value from
    /// [`Transport::round_trip`](super::Transport::round_trip).
    pub fn with_round_trip(round_trip: Duration) -> Self {
        Self {
            round_trip,
            callers: Arc::default(),
            tasks: Tasks::new(Threads::Spawn),
            running: TaskTracker::new(),
        }
    }

    /// Returns the round trip that the timeouts allow for.
    pub fn round_trip(&self) -> Duration {
        self.round_trip
    }

    /// Returns the number of callers that are connected and have not been admitted.
    pub fn unknown_connections(&self) -> usize {
        self.callers.count()
    }

    /// Opens an outgoing link over the stream that `connect` returns. `remote` names the other end in messages.
    ///
    /// # Errors
    /// Returns `Config` if `connect` fails with [`io::ErrorKind::InvalidInput`], and `Unreachable` if it fails in another
    /// way or takes too long. Returns `Protocol` if a different program answers.
    pub async fn dial<S>(
        &self,
        remote: &str,
        connect: impl Future<Output = io::Result<S>>,
    ) -> Result<Link, LinkError>
    where
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        let limit = extend_timeout(DIAL_TIMEOUT, self.round_trip);
        let connecting = async {
            let mut stream = Box::pin(connect.await.map_err(|error| connect_error(remote, &error))?);
            driver::read_preamble(&mut stream, remote).await?;
            Ok(stream)
        };
        let stream = timeout(limit, connecting).await.unwrap_or_else(|_| {
            let message = format!("{remote} did not answer within {} s", limit.as_secs());
            Err(LinkError::new(LinkErrorKind::Unreachable, message))
        })?;
        Ok(self.start(stream, Arc::new(LinkState::outgoing(remote, self.round_trip))))
    }

    /// Returns a listener that calls `accept` in a loop, and turns each stream into an incoming link.
    ///
    /// `address` is what other sites dial. `accept` receives `socket`, and returns the next stream with a name for its
    /// caller. It does not have to be cancel-safe. It is called again after an error, and 20 errors in a row end the
    /// listener, so that the site listens anew. It must not wait for a single caller, as a TLS handshake does, because
    /// that would keep all others out. The socket is dropped when the listener closes.
    pub fn listener<L, S, F>(
        &self,
        address: impl Into<String>,
        socket: L,
        accept: impl Fn(Arc<L>) -> F + Send + 'static,
    ) -> Box<dyn Listener>
    where
        L: Send + Sync + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
        F: Future<Output = io::Result<(S, String)>> + Send + 'static,
    {
        self.listener_with(address.into(), socket, accept, |_, _| ())
    }

    /// Like [`listener`](Self::listener), but passes each stream to `prepare`, with a token that is cancelled when its
    /// caller is admitted or gone.
    pub(super) fn listener_with<L, S, F>(
        &self,
        address: String,
        socket: L,
        accept: impl Fn(Arc<L>) -> F + Send + 'static,
        prepare: fn(&mut S, CancellationToken),
    ) -> Box<dyn Listener>
    where
        L: Send + Sync + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
        F: Future<Output = io::Result<(S, String)>> + Send + 'static,
    {
        // The listener's links get their own tasks, so that closing it does not affect outgoing links.
        let links = Self { tasks: Tasks::new(Threads::Spawn), running: TaskTracker::new(), ..self.clone() };
        let socket = Arc::new(socket);
        Box::new(StreamListener::start(links, address, move || accept(socket.clone()), prepare))
    }

    /// Turns a stream that a caller has opened into an incoming link, for a transport with its own [`Listener`].
    ///
    /// Call it as soon as the stream is open, because the caller's dial waits for it. If too many callers are waiting
    /// to be admitted, the oldest is disconnected.
    pub fn incoming<S>(&self, stream: S, remote: &str) -> Link
    where
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        self.start(stream, self.add_caller(remote))
    }

    fn add_caller(&self, remote: &str) -> Arc<LinkState> {
        let state = Arc::new(LinkState::incoming(remote, self.round_trip));
        self.callers.add(&state);
        state
    }

    fn start(&self, stream: impl AsyncRead + AsyncWrite + Send + 'static, state: Arc<LinkState>) -> Link {
        let (link, driver) = Driver::with_link(state);
        let (reader, writer) = tokio::io::split(stream);
        // A link may outlive its transport, and dropping the last handle of a set of tasks would abort them.
        let keep_running = (self.tasks.clone(), self.running.token());
        self.tasks.spawn(format!("stream of {}", link.remote), async move {
            driver.run(Box::pin(reader), Box::pin(writer)).await;
            drop(keep_running);
        });
        link
    }
}

fn connect_error(remote: &str, error: &io::Error) -> LinkError {
    let kind = match error.kind() {
        io::ErrorKind::InvalidInput => LinkErrorKind::Config,
        _ => LinkErrorKind::Unreachable,
    };
    LinkError::new(kind, format!("cannot connect to {remote}: {error}"))
}
