//! [`Arrivals`]: records which pages reach a site, by reading along on its incoming links. It also cuts the links of
//! single trees.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::plugin::async_trait;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::id::{ClusterId, OriginTag, PartitionId};
use tidewire_core::transport::fragments::FragmentJoiner;
use tidewire_core::transport::wire::{Frame, Welcome, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, LinkSender, MemTransport, TappedTransport, Transport};
use tokio::time::Instant;

use crate::site::TREE;

/// The age from which the frames of a seed count as progress. A quicker seed is judged by its result.
const SLOW_SEED: Duration = Duration::from_secs(3);

/// The peer and the tree of each incoming link that is cut. Such a link breaks when its next frame arrives.
pub(crate) type CutTrees = Arc<Mutex<BTreeSet<(String, String)>>>;

/// For each origin and partition, the offset up to which pages have arrived.
pub(crate) type PageEnds = BTreeMap<(OriginTag, PartitionId), u64>;

/// The ends of the pages of [`TREE`] that a site has received, by the peer that sent them. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Arrivals {
    ends: Arc<Mutex<BTreeMap<String, PageEnds>>>,
    /// How often the site has dropped all waiting pages of each peer.
    drops: Arc<Mutex<BTreeMap<String, u64>>>,
    /// When each peer began its latest seed, until it sends pages again.
    seeds: Arc<Mutex<BTreeMap<String, Instant>>>,
    /// The chunks and acknowledgements of each peer's slow seeds that have not been taken yet.
    slow_seed_frames: Arc<Mutex<BTreeMap<String, u64>>>,
    /// How many beginnings and chunks of seeds have arrived.
    seed_parts: Arc<Mutex<u64>>,
}

impl Arrivals {
    /// Returns a transport that behaves like `inner` and records its incoming pages here.
    pub(crate) fn tap(&self, inner: MemTransport, cuts: CutTrees) -> impl Transport {
        let arrivals = self.clone();
        TappedTransport::new(Arc::new(inner)).on_accept(move |link| {
            let (hello, has_ended) = (Caller::default(), Arc::<AtomicBool>::default());
            let sender = TappedSender {
                inner: link.sender,
                arrivals: arrivals.clone(),
                hello: hello.clone(),
                has_ended: has_ended.clone(),
            };
            let receiver = TappedReceiver {
                inner: link.receiver,
                arrivals: arrivals.clone(),
                cuts: cuts.clone(),
                hello,
                has_ended,
                is_broken: false,
                joiner: FragmentJoiner::new(usize::MAX),
            };
            Link { sender: Box::new(sender), receiver: Box::new(receiver), ..link }
        })
    }

    pub(crate) fn by_peer(&self) -> BTreeMap<String, PageEnds> {
        self.ends.lock().clone()
    }

    /// Returns how often a drop has left no page from `peer` waiting.
    pub(crate) fn drops(&self, peer: &str) -> u64 {
        self.drops.lock().get(peer).copied().unwrap_or(0)
    }

    /// Returns whether `peer` has begun a seed, and has sent no page since.
    pub(crate) fn is_seeded_by(&self, peer: &str) -> bool {
        self.seeds.lock().contains_key(peer)
    }

    /// Returns a number that rises while a seed arrives. That is progress for its receiver.
    pub(crate) fn seed_parts(&self) -> u64 {
        *self.seed_parts.lock()
    }

    /// Returns for each peer how many frames its slow seeds have exchanged since the last call.
    pub(crate) fn take_slow_seed_frames(&self) -> BTreeMap<String, u64> {
        std::mem::take(&mut *self.slow_seed_frames.lock())
    }

    /// Follows the seeds of `peer` through a frame in either direction.
    fn follow_seed(&self, (peer, tree): &(String, String), frame: &Frame) {
        if tree != TREE {
            return;
        }
        let is_part = matches!(frame.body, Some(Body::SnapshotBegin(_) | Body::SnapshotChunk(_)));
        *self.seed_parts.lock() += u64::from(is_part);
        let mut seeds = self.seeds.lock();
        let carries_seed = match &frame.body {
            Some(Body::SnapshotBegin(_)) => {
                seeds.insert(peer.clone(), Instant::now());
                false
            }
            Some(Body::Page(_)) => {
                seeds.remove(peer);
                false
            }
            Some(Body::SnapshotChunk(_)) => true,
            Some(Body::Ack(ack)) => ack.snapshot_bytes > 0,
            _ => false,
        };
        if carries_seed && seeds.get(peer).is_some_and(|began| began.elapsed() >= SLOW_SEED) {
            *self.slow_seed_frames.lock().entry(peer.clone()).or_default() += 1;
        }
    }

    /// Forgets the pages of `origin` that the site has dropped, if its Welcome to that origin says that none are waiting.
    ///
    /// Held parts are dropped when their origin restarts, and all waiting pages when a seed is imported. Sending them
    /// again is the work of the sites that still have them. After a restore there may be no such site.
    fn forget_dropped(&self, origin: OriginTag, welcome: &Welcome) {
        if welcome.received > 0 {
            return;
        }
        let applied = |(of, partition): (OriginTag, PartitionId)| {
            let marks = welcome.watermarks.iter().filter(|marks| marks.origin == of.get());
            let mut marks = marks.flat_map(|marks| &marks.partitions);
            marks.find(|mark| mark.partition == u32::from(partition.get())).map_or(0, |mark| mark.next)
        };
        let is_waiting = |ends: &PageEnds| ends.iter().any(|(place, end)| applied(*place) < *end);
        for (peer, ends) in self.ends.lock().iter_mut().filter(|(_, ends)| is_waiting(ends)) {
            for (place, end) in ends.iter_mut().filter(|(place, _)| place.0 == origin) {
                *end = applied(*place).min(*end);
            }
            if !is_waiting(ends) {
                *self.drops.lock().entry(peer.clone()).or_default() += 1;
            }
        }
    }
}

/// The peer and the tree in a link's hello.
type Caller = Arc<Mutex<(String, String)>>;

struct TappedSender {
    inner: Box<dyn LinkSender>,
    arrivals: Arrivals,
    hello: Caller,
    /// Whether the site has ended the session with a refusal or a goodbye.
    has_ended: Arc<AtomicBool>,
}

#[async_trait]
impl LinkSender for TappedSender {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        if let Some(Body::Welcome(welcome)) = &frame.body {
            let (peer, tree) = self.hello.lock().clone();
            if let Some(peer) = ClusterId::new(&peer).ok().filter(|_| tree == TREE) {
                self.arrivals.forget_dropped(peer.tag(), welcome);
            }
        }
        self.arrivals.follow_seed(&self.hello.lock(), &frame);
        if matches!(frame.body, Some(Body::Refusal(_) | Body::Goodbye(_))) {
            self.has_ended.store(true, Ordering::SeqCst);
        }
        self.inner.send(frame).await
    }

    async fn close(&mut self) {
        self.inner.close().await;
    }
}

struct TappedReceiver {
    inner: Box<dyn LinkReceiver>,
    arrivals: Arrivals,
    cuts: CutTrees,
    hello: Caller,
    has_ended: Arc<AtomicBool>,
    is_broken: bool,
    joiner: FragmentJoiner,
}

#[async_trait]
impl LinkReceiver for TappedReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let frame = if self.is_broken { None } else { self.inner.receive().await? };
        let body = frame.as_ref().and_then(|frame| frame.body.as_ref());
        let mut caller = self.hello.lock();
        if let Some(Body::Hello(hello)) = body {
            *caller = (hello.cluster.clone(), hello.tree.clone());
        }
        self.is_broken |= self.cuts.lock().contains(&*caller);
        if self.is_broken {
            return Err(LinkError::new(LinkErrorKind::Unreachable, "the link of this tree is cut"));
        }
        if let Some(frame) = &frame {
            self.arrivals.follow_seed(&caller, frame);
        }
        // A site that has ended the session only reads on until the peer closes the link. Those pages remain the work of
        // their sender. The site also deals with fragments that are repeated or out of order.
        if let Some(Body::Page(message)) = body
            && !self.has_ended.load(Ordering::SeqCst)
            && let Ok(Some(page)) = self.joiner.push(message.clone())
            && page.last
            && caller.1 == TREE
        {
            let mut arrivals = self.arrivals.ends.lock();
            let ends = arrivals.entry(caller.0.clone()).or_default();
            for mark in &page.through {
                let partition = PartitionId::new(u16::try_from(mark.partition).expect("a partition"));
                let end = ends.entry((OriginTag::new(page.origin), partition)).or_default();
                *end = mark.offset.max(*end);
            }
        }
        Ok(frame)
    }

    fn admitted(&mut self) {
        self.inner.admitted();
    }
}
