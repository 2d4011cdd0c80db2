//! [`TappedTransport`]: lets a test wrap the links of another transport.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use super::{DialTarget, Link, Listener, PeerIdentity, Transport};
use crate::error::LinkError;

type Tap = Arc<dyn Fn(Link) -> Link + Send + Sync>;

/// A transport that behaves like another one, but passes each new link through a function.
pub struct TappedTransport {
    inner: Arc<dyn Transport>,
    dialled: Tap,
    accepted: Tap,
    proves_identity: bool,
}

impl TappedTransport {
    /// Wraps `inner` without changing any link.
    pub fn new(inner: Arc<dyn Transport>) -> Self {
        Self {
            inner,
            dialled: Arc::new(|link| link),
            accepted: Arc::new(|link| link),
            proves_identity: false,
        }
    }

    /// Passes the links that it dials through `tap`.
    pub fn on_dial(self, tap: impl Fn(Link) -> Link + Send + Sync + 'static) -> Self {
        Self { dialled: Arc::new(tap), ..self }
    }

    /// Passes the links that it accepts through `tap`.
    pub fn on_accept(self, tap: impl Fn(Link) -> Link + Send + Sync + 'static) -> Self {
        Self { accepted: Arc::new(tap), ..self }
    }

    /// Makes its listener claim that callers prove their identity.
    pub fn proving_identity(self) -> Self {
        Self { proves_identity: true, ..self }
    }
}

#[async_trait]
impl Transport for TappedTransport {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.inner.dial(target).await.map(&*self.dialled)
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let inner = self.inner.listen().await?;
        Ok(Box::new(TappedListener {
            inner,
            tap: self.accepted.clone(),
            proves_identity: self.proves_identity,
        }))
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

struct TappedListener {
    inner: Box<dyn Listener>,
    tap: Tap,
    proves_identity: bool,
}

#[async_trait]
impl Listener for TappedListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        self.inner.accept().await.map(&*self.tap)
    }

    fn address(&self) -> String {
        self.inner.address()
    }

    fn proves_identity(&self) -> bool {
        self.proves_identity || self.inner.proves_identity()
    }

    async fn close(&mut self) {
        self.inner.close().await;
    }
}
