//! [`NamedTransport`]: a transport defined in the configuration.
//!
//! If the remote end of a link is not authenticated, the link is labelled with the transport's name instead.
//! That label is accepted only for a peer whose `transport` setting names this transport and that has no
//! `certificate` setting.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tidewire_core::error::LinkError;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{DialTarget, Link, LinkReceiver, Listener, PeerIdentity, Transport};

/// A transport and its name.
pub(super) struct NamedTransport {
    name: String,
    inner: Arc<dyn Transport>,
}

impl NamedTransport {
    pub(super) fn new(name: &str, inner: Arc<dyn Transport>) -> Self {
        Self { name: name.to_owned(), inner }
    }
}

#[async_trait]
impl Transport for NamedTransport {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        Ok(marked(self.inner.dial(target).await?, Some(&self.name)))
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        Ok(Box::new(NamedListener { name: Some(self.name.clone()), inner: self.inner.listen().await? }))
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

/// Makes a listener enforce its own certificate requirement, which the applier only asks the first listener about.
pub(super) fn enforcing_identity(inner: Box<dyn Listener>) -> Box<dyn Listener> {
    if inner.proves_identity() { Box::new(NamedListener { name: None, inner }) } else { inner }
}

/// Labels the unauthenticated links of a listener with `name`.
pub(super) fn labelled_listener(name: &str, inner: Box<dyn Listener>) -> Box<dyn Listener> {
    Box::new(NamedListener { name: Some(name.to_owned()), inner })
}

struct NamedListener {
    name: Option<String>,
    inner: Box<dyn Listener>,
}

#[async_trait]
impl Listener for NamedListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        let link = self.inner.accept().await?;
        // If callers must authenticate, the transport's name is no substitute.
        let speaks = !self.inner.proves_identity();
        Ok(marked(link, self.name.as_ref().filter(|_| speaks)))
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

/// Labels a link with `transport` if its remote end is unauthenticated. With `None`, such a link proves no identity.
fn marked(link: Link, transport: Option<&String>) -> Link {
    let unproven = PeerIdentity { transport: transport.cloned(), ..PeerIdentity::default() };
    Link { receiver: Box::new(MarkedReceiver { inner: link.receiver, unproven }), ..link }
}

struct MarkedReceiver {
    inner: Box<dyn LinkReceiver>,
    unproven: PeerIdentity,
}

#[async_trait]
impl LinkReceiver for MarkedReceiver {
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
        self.inner.identity().or(Some(&self.unproven))
    }

    fn round_trip(&self) -> Duration {
        self.inner.round_trip()
    }

    fn compress_small_frames(&mut self, on: bool) -> bool {
        self.inner.compress_small_frames(on)
    }
}
