//! [`Arrivals`]: records which pages reach a site, by reading along on its incoming links. It also cuts the links of
//! single trees.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire::plugin::async_trait;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::id::{OriginTag, PartitionId};
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_core::transport::{DialTarget, Link, LinkReceiver, Listener, MemTransport, Transport};

use crate::site::TREE;

/// The peer and the tree of each incoming link that is cut. Such a link breaks when its next frame arrives.
pub(crate) type CutTrees = Arc<Mutex<BTreeSet<(String, String)>>>;

/// For each origin and partition, the offset up to which pages have arrived.
pub(crate) type PageEnds = BTreeMap<(OriginTag, PartitionId), u64>;

/// The ends of the pages of [`TREE`] that a site has received, by the peer that sent them. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Arrivals(Arc<Mutex<BTreeMap<String, PageEnds>>>);

impl Arrivals {
    /// Returns a transport that behaves like `inner` and records its incoming pages here.
    pub(crate) fn tap(&self, inner: MemTransport, cuts: CutTrees) -> impl Transport {
        Tapped { inner, arrivals: self.clone(), cuts }
    }

    pub(crate) fn by_peer(&self) -> BTreeMap<String, PageEnds> {
        self.0.lock().clone()
    }
}

/// A transport or a listener whose accepted links are recorded.
struct Tapped<T> {
    inner: T,
    arrivals: Arrivals,
    cuts: CutTrees,
}

#[async_trait]
impl Transport for Tapped<MemTransport> {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.inner.dial(target).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let inner = self.inner.listen().await?;
        Ok(Box::new(Tapped { inner, arrivals: self.arrivals.clone(), cuts: self.cuts.clone() }))
    }
}

#[async_trait]
impl Listener for Tapped<Box<dyn Listener>> {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        let link = self.inner.accept().await?;
        let receiver = TappedReceiver {
            inner: link.receiver,
            arrivals: self.arrivals.clone(),
            cuts: self.cuts.clone(),
            hello: (String::new(), String::new()),
            is_broken: false,
        };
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
    cuts: CutTrees,
    /// The peer and the tree in the link's hello.
    hello: (String, String),
    is_broken: bool,
}

#[async_trait]
impl LinkReceiver for TappedReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let frame = if self.is_broken { None } else { self.inner.receive().await? };
        let body = frame.as_ref().and_then(|frame| frame.body.as_ref());
        if let Some(Body::Hello(hello)) = body {
            self.hello = (hello.cluster.clone(), hello.tree.clone());
        }
        self.is_broken |= self.cuts.lock().contains(&self.hello);
        if self.is_broken {
            return Err(LinkError::new(LinkErrorKind::Unreachable, "the link of this tree is cut"));
        }
        match body {
            Some(Body::Page(page)) if page.last && self.hello.1 == TREE => {
                let mut arrivals = self.arrivals.0.lock();
                let ends = arrivals.entry(self.hello.0.clone()).or_default();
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
