//! [`Arrivals`]: records which pages reach a site, by reading along on its incoming links.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire::plugin::async_trait;
use tidewire_core::error::LinkError;
use tidewire_core::id::{OriginTag, PartitionId};
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_core::transport::{DialTarget, Link, LinkReceiver, Listener, MemTransport, Transport};

/// For each origin and partition, the offset up to which pages have arrived.
pub(crate) type PageEnds = BTreeMap<(OriginTag, PartitionId), u64>;

/// The ends of the pages that a site has received, by the peer that sent them. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Arrivals(Arc<Mutex<BTreeMap<String, PageEnds>>>);

impl Arrivals {
    /// Returns a transport that behaves like `inner` and records its incoming pages here.
    pub(crate) fn tap(&self, inner: MemTransport) -> impl Transport {
        Tapped { inner, arrivals: self.clone() }
    }

    pub(crate) fn by_peer(&self) -> BTreeMap<String, PageEnds> {
        self.0.lock().clone()
    }
}

/// A transport or a listener whose accepted links are recorded.
struct Tapped<T> {
    inner: T,
    arrivals: Arrivals,
}

#[async_trait]
impl Transport for Tapped<MemTransport> {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.inner.dial(target).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        Ok(Box::new(Tapped { inner: self.inner.listen().await?, arrivals: self.arrivals.clone() }))
    }
}

#[async_trait]
impl Listener for Tapped<Box<dyn Listener>> {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        let link = self.inner.accept().await?;
        let receiver =
            TappedReceiver { inner: link.receiver, arrivals: self.arrivals.clone(), peer: String::new() };
        Ok(Link { receiver: Box::new(receiver), ..link })
    }

    fn address(&self) -> String {
        self.inner.address()
    }

    async fn close(&mut self) {
        self.inner.close().await;
    }
}

struct TappedReceiver {
    inner: Box<dyn LinkReceiver>,
    arrivals: Arrivals,
    /// The name in the link's hello.
    peer: String,
}

#[async_trait]
impl LinkReceiver for TappedReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let frame = self.inner.receive().await?;
        match frame.as_ref().and_then(|frame| frame.body.as_ref()) {
            Some(Body::Hello(hello)) => self.peer.clone_from(&hello.cluster),
            Some(Body::Page(page)) if page.last => {
                let mut arrivals = self.arrivals.0.lock();
                let ends = arrivals.entry(self.peer.clone()).or_default();
                for mark in &page.through {
                    let partition = PartitionId::new(u16::try_from(mark.partition).expect("a partition"));
                    let end = ends.entry((OriginTag::new(page.origin), partition)).or_default();
                    *end = mark.offset.max(*end);
                }
            }
            _ => {}
        }
        Ok(frame)
    }

    fn admitted(&mut self) {
        self.inner.admitted();
    }
}
