//! [`SupervisedTransport`]: a transport as the site uses it. Its links check their frames, and its listener is replaced
//! when it fails.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use futures::future::BoxFuture;
use tidewire_core::backoff::BackoffSettings;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::transport::{DialTarget, Link, Listener, PeerIdentity, Transport, extend_timeout};
use tokio::time::{sleep, timeout};

use super::checked_link::checked;
use super::frame_checks::LinkEnd;
use super::transport_health::{TransportHealth, TransportSource};
use crate::cluster::peers::named_transport::enforcing_identity;
use crate::cluster::peers::round_trips::listen_with_round_trip;

/// How long the start of a site waits for a transport to listen.
const START_WAIT: Duration = Duration::from_secs(5);
/// The time after which an attempt to listen is given up for a new one.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a failed listener may take to close before it is dropped.
const CLOSE_WAIT: Duration = Duration::from_secs(5);
/// The pauses between attempts to listen.
const BACKOFF: BackoffSettings =
    BackoffSettings { first: Duration::from_millis(100), most: Duration::from_secs(5), jitter_percent: 0 };

pub(super) struct SupervisedTransport {
    pub(super) inner: Arc<dyn Transport>,
    pub(super) health: Arc<TransportHealth>,
    dialled: AtomicU64,
}

impl SupervisedTransport {
    pub(super) fn new(inner: Arc<dyn Transport>, source: TransportSource<'_>) -> Arc<Self> {
        let health = Arc::new(TransportHealth::new(source, inner.round_trip()));
        Arc::new(Self { inner, health, dialled: AtomicU64::new(0) })
    }
}

#[async_trait]
impl Transport for SupervisedTransport {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        let link = self.inner.dial(target).await?;
        let end = LinkEnd::Caller(self.dialled.fetch_add(1, Ordering::Relaxed));
        Ok(checked(link, end, Some(&target.peer), self.health.clone()))
    }

    /// Succeeds also while the transport's medium is down, because the site can serve clients without its peers.
    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let (transport, health) = (self.inner.clone(), self.health.clone());
        let mut opening = open(transport.clone(), None, Duration::ZERO);
        let mut listener = SupervisedListener { transport, health, state: ListenerState::Closed };
        match timeout(START_WAIT, &mut opening).await {
            Ok(Ok(first)) => listener.opened(first),
            Ok(Err(error)) if error.kind() == LinkErrorKind::Unreachable => listener.failed(error),
            Ok(Err(error)) => return Err(error),
            Err(_) => {
                self.health.note_listen_failure(not_listening(START_WAIT));
                listener.state = ListenerState::Opening(opening);
            }
        }
        Ok(Box::new(listener))
    }

    fn identity(&self) -> Option<PeerIdentity> {
        self.inner.identity()
    }

    fn unknown_connections(&self) -> usize {
        self.inner.unknown_connections()
    }

    fn round_trip(&self) -> Duration {
        self.inner.round_trip()
    }
}

fn not_listening(waited: Duration) -> LinkError {
    LinkError::new(
        LinkErrorKind::Unreachable,
        format!("it has not started to listen within {} s", waited.as_secs()),
    )
}

type Opening = BoxFuture<'static, Result<Box<dyn Listener>, LinkError>>;

/// Closes the listener that has `failed`, which frees its address, and listens again after `pause`.
fn open(transport: Arc<dyn Transport>, failed: Option<Box<dyn Listener>>, pause: Duration) -> Opening {
    let opening = async move {
        if let Some(mut failed) = failed {
            let _elapsed = timeout(CLOSE_WAIT, failed.close()).await;
        }
        if !pause.is_zero() {
            sleep(pause).await;
        }
        let limit = extend_timeout(LISTEN_TIMEOUT, transport.round_trip());
        timeout(limit, listen_with_round_trip(&*transport))
            .await
            .unwrap_or_else(|_| Err(not_listening(limit)))
    };
    opening.boxed()
}

enum ListenerState {
    Open(Box<dyn Listener>),
    /// The attempt is stored here, so that `accept` stays cancel-safe.
    Opening(Opening),
    Closed,
}

/// A listener whose `accept` fails only after `close`.
struct SupervisedListener {
    transport: Arc<dyn Transport>,
    health: Arc<TransportHealth>,
    state: ListenerState,
}

impl SupervisedListener {
    fn opened(&mut self, listener: Box<dyn Listener>) {
        self.health.note_listening(listener.address());
        self.state = ListenerState::Open(listener);
    }

    fn failed(&mut self, error: LinkError) {
        let pause = BACKOFF.wait_after(self.health.note_listen_failure(error));
        let failed = self.take_open();
        self.state = ListenerState::Opening(open(self.transport.clone(), failed, pause));
    }

    fn take_open(&mut self) -> Option<Box<dyn Listener>> {
        match std::mem::replace(&mut self.state, ListenerState::Closed) {
            ListenerState::Open(listener) => Some(listener),
            ListenerState::Opening(_) | ListenerState::Closed => None,
        }
    }
}

#[async_trait]
impl Listener for SupervisedListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        loop {
            match &mut self.state {
                ListenerState::Open(listener) => match listener.accept().await {
                    Ok(link) => {
                        self.health.note_accepted();
                        return Ok(checked(link, LinkEnd::Callee, None, self.health.clone()));
                    }
                    Err(error) => self.failed(error),
                },
                ListenerState::Opening(opening) => match opening.await {
                    // The applier has asked only once whether callers must authenticate.
                    Ok(listener) => self.opened(enforcing_identity(listener)),
                    Err(error) => self.failed(error),
                },
                ListenerState::Closed => {
                    return Err(LinkError::new(LinkErrorKind::Closed, "this listener is closed"));
                }
            }
        }
    }

    fn address(&self) -> String {
        self.health.address().unwrap_or_default()
    }

    fn proves_identity(&self) -> bool {
        matches!(&self.state, ListenerState::Open(listener) if listener.proves_identity())
    }

    async fn close(&mut self) {
        if let Some(mut listener) = self.take_open() {
            listener.close().await;
        }
    }
}
