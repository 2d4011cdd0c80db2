//! A transport over in-memory byte streams, for the tests of [`StreamLinks`] and of the suite.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc;

use super::StreamLinks;
use crate::error::LinkError;
use crate::transport::conformance::Sides;
use crate::transport::{DialTarget, Link, Listener, Transport};

/// Clones share one address, at which one of them can listen.
#[derive(Clone, Default)]
pub(in crate::transport) struct PipeTransport {
    pub(super) links: StreamLinks,
    backlog: Arc<Mutex<Option<mpsc::Sender<DuplexStream>>>>,
}

impl PipeTransport {
    pub(in crate::transport) fn sides() -> Sides {
        let transport = Self::default();
        Sides { dialler: Arc::new(transport.clone()), answerer: Arc::new(transport), url: str::to_owned }
    }

    pub(super) fn connect(&self, url: &str) -> io::Result<DuplexStream> {
        if url != "pipe" {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let (near, far) = duplex(64 * 1024);
        let sent = self.backlog.lock().as_ref().and_then(|backlog| backlog.try_send(far).ok());
        sent.map(|()| near).ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
    }
}

#[async_trait]
impl Transport for PipeTransport {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.links.dial(&target.url, async { self.connect(&target.url) }).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let (backlog, streams) = mpsc::channel(1024);
        *self.backlog.lock() = Some(backlog);
        Ok(self.links.listener("pipe", tokio::sync::Mutex::new(streams), |streams| async move {
            let stream = streams.lock().await.recv().await.ok_or(io::ErrorKind::NotConnected)?;
            Ok((stream, "a caller".to_owned()))
        }))
    }

    fn round_trip(&self) -> Duration {
        self.links.round_trip()
    }
}
