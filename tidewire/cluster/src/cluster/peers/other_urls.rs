//! [`PeerUrls`]: dials a peer that has several addresses, of which only one listens at a time.
//!
//! A node that is paused keeps its connections open without answering, and a transport takes up to 30 seconds to notice
//! that. A link that gets no reply therefore checks whether the peer has moved to another of its addresses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::transport::offers::is_offer;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::wire::frame::Body;
use tidewire_core::transport::{
    DialTarget, Link, LinkReceiver, LinkSender, Listener, PeerIdentity, Transport, extend_timeout,
};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// How long an address may take to answer before the next one is tried in addition.
const HEAD_START: Duration = Duration::from_millis(500);
/// How long a link may wait for a reply before the other addresses are probed, and how long its own address then has to answer.
const QUIET: Duration = Duration::from_secs(2);

/// When a link sent the first frame to which the peer has not replied.
type Unanswered = Arc<Mutex<Option<Instant>>>;

/// A transport that ignores the URL of a [`DialTarget`], and tries the addresses of one peer in turn. All links to the
/// peer share it.
#[derive(Clone)]
pub(super) struct PeerUrls(Arc<Addresses>);

struct Addresses {
    transport: Arc<dyn Transport>,
    urls: Vec<String>,
    /// The index of the address that is tried first.
    preferred: AtomicUsize,
    /// For each address, a token that breaks the links to it.
    abandoned: Mutex<Vec<CancellationToken>>,
    /// For each address, whether any link has received a frame from it since it was last probed.
    has_sent: Vec<AtomicBool>,
    /// The earliest time of the next probe, so that the number of probes does not grow with the number of trees.
    next_probe: Mutex<Instant>,
}

impl PeerUrls {
    /// `urls` must not be empty.
    pub(super) fn new(transport: Arc<dyn Transport>, urls: Vec<String>) -> Self {
        Self(Arc::new(Addresses {
            transport,
            preferred: AtomicUsize::new(0),
            abandoned: Mutex::new(urls.iter().map(|_| CancellationToken::new()).collect()),
            has_sent: urls.iter().map(|_| AtomicBool::new(false)).collect(),
            next_probe: Mutex::new(Instant::now()),
            urls,
        }))
    }

    /// Returns whether this was created from the same arguments.
    pub(super) fn is_for(&self, transport: &Arc<dyn Transport>, urls: &[String]) -> bool {
        Arc::ptr_eq(&self.0.transport, transport) && self.0.urls == urls
    }
}

impl Addresses {
    fn extended(&self, timeout: Duration) -> Duration {
        extend_timeout(timeout, self.transport.round_trip())
    }

    async fn dial(&self, peer: &ClusterId, index: usize) -> (usize, Result<Link, LinkError>) {
        let target = DialTarget { peer: peer.clone(), url: self.urls[index].clone() };
        (index, self.transport.dial(&target).await)
    }

    /// Tries `count` addresses, beginning at `first`, and returns the first link that opens.
    async fn dial_any(
        &self,
        peer: &ClusterId,
        first: usize,
        count: usize,
    ) -> Result<(usize, Link), LinkError> {
        let mut untried = (first..first + count).map(|index| index % self.urls.len());
        let (mut attempts, mut errors) = (FuturesUnordered::new(), Vec::new());
        loop {
            attempts.extend(untried.next().map(|index| self.dial(peer, index)));
            match timeout(self.extended(HEAD_START), attempts.next()).await {
                Ok(Some((index, Ok(link)))) => return Ok((index, link)),
                Ok(Some((index, Err(error)))) => errors.push((index, error)),
                Ok(None) => return Err(combined(errors)),
                Err(_slow) => {}
            }
        }
    }

    /// Returns a future that completes when the links to the address `own` are abandoned, because it is silent and another address answers.
    fn peer_moved(
        self: Arc<Self>,
        peer: ClusterId,
        own: usize,
        unanswered: Unanswered,
    ) -> BoxFuture<'static, ()> {
        // Taken now, because the token may be replaced before the link is first read.
        let abandoned = self.abandoned.lock()[own].clone();
        let probing = async move {
            loop {
                sleep(self.extended(QUIET) / 2).await;
                let is_overdue =
                    unanswered.lock().is_some_and(|since| since.elapsed() >= self.extended(QUIET));
                if is_overdue && self.take_turn() {
                    self.probe(&peer, own).await;
                }
            }
        };
        async move { abandoned.run_until_cancelled(probing).await.unwrap_or(()) }.boxed()
    }

    fn take_turn(&self) -> bool {
        let (mut next_probe, now) = (self.next_probe.lock(), Instant::now());
        let is_due = *next_probe <= now;
        if is_due {
            *next_probe = now + self.extended(QUIET);
        }
        is_due
    }

    async fn probe(&self, peer: &ClusterId, own: usize) {
        let Ok((other, _)) = self.dial_any(peer, own + 1, self.urls.len() - 1).await else { return };
        // Two addresses may lead to the same node, whose link is merely slow.
        self.has_sent[own].store(false, Ordering::Relaxed);
        let opens = matches!(timeout(self.extended(QUIET), self.dial(peer, own)).await, Ok((_, Ok(_))));
        // A dial may also be slow because it waits behind those of many trees, whose handshakes then succeed.
        if !opens && !self.has_sent[own].load(Ordering::Relaxed) {
            self.preferred.store(other, Ordering::Relaxed);
            std::mem::take(&mut self.abandoned.lock()[own]).cancel();
        }
    }
}

/// Joins the errors of all addresses. The peer counts as unreachable if any of them may work later.
fn combined(mut errors: Vec<(usize, LinkError)>) -> LinkError {
    errors.sort_by_key(|(index, _)| *index);
    let kinds = errors.iter().map(|(_, error)| error.kind());
    let kind = kinds.min_by_key(|kind| *kind != LinkErrorKind::Unreachable);
    let messages: Vec<String> = errors.iter().map(|(_, error)| error.to_string()).collect();
    LinkError::new(kind.unwrap_or(LinkErrorKind::Unreachable), messages.join("; "))
}

#[async_trait]
impl Transport for PeerUrls {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        let addresses = self.0.clone();
        let first = addresses.preferred.load(Ordering::Relaxed);
        let (index, link) = addresses.dial_any(&target.peer, first, addresses.urls.len()).await?;
        let unanswered = Unanswered::default();
        let moved = addresses.clone().peer_moved(target.peer.clone(), index, unanswered.clone());
        let sender = WatchedSender { inner: link.sender, unanswered: unanswered.clone(), is_offered: false };
        let receiver = WatchedReceiver {
            inner: link.receiver,
            addresses,
            index,
            moved: Some(moved),
            unanswered,
            is_accepted: false,
        };
        Ok(Link { sender: Box::new(sender), receiver: Box::new(receiver), ..link })
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        self.0.transport.listen().await
    }

    fn identity(&self) -> Option<PeerIdentity> {
        self.0.transport.identity()
    }

    fn unknown_connections(&self) -> usize {
        self.0.transport.unknown_connections()
    }

    fn round_trip(&self) -> Duration {
        self.0.transport.round_trip()
    }
}

/// The sending half of a link, which notes when a reply is due.
struct WatchedSender {
    inner: Box<dyn LinkSender>,
    unanswered: Unanswered,
    /// Whether the link was offered to the peer. This site then only sends replies on it.
    is_offered: bool,
}

#[async_trait]
impl LinkSender for WatchedSender {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        if !self.is_offered && !matches!(frame.body, Some(Body::Reports(_) | Body::Holdings(_))) {
            self.unanswered.lock().get_or_insert_with(Instant::now);
        }
        self.is_offered |= is_offer(&frame);
        self.inner.send(frame).await
    }

    async fn close(&mut self) {
        self.inner.close().await;
    }
}

/// The receiving half of a link, which breaks when the peer moves to another address.
struct WatchedReceiver {
    inner: Box<dyn LinkReceiver>,
    addresses: Arc<Addresses>,
    index: usize,
    /// `None` once the peer has moved.
    moved: Option<BoxFuture<'static, ()>>,
    unanswered: Unanswered,
    /// Whether the remote end has sent anything other than a refusal.
    is_accepted: bool,
}

#[async_trait]
impl LinkReceiver for WatchedReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        if let Some(moved) = &mut self.moved {
            tokio::select! {
                biased;
                received = self.inner.receive() => {
                    *self.unanswered.lock() = None;
                    let is_reply = matches!(&received, Ok(Some(frame)) if !matches!(frame.body, Some(Body::Refusal(_))));
                    if is_reply {
                        self.addresses.has_sent[self.index].store(true, Ordering::Relaxed);
                    }
                    if is_reply && !std::mem::replace(&mut self.is_accepted, true) {
                        self.addresses.preferred.store(self.index, Ordering::Relaxed);
                    }
                    return received;
                }
                () = moved => {}
            }
        }
        self.moved = None;
        let url = &self.addresses.urls[self.index];
        Err(LinkError::new(
            LinkErrorKind::Unreachable,
            format!("{url}: the peer has moved to another address"),
        ))
    }

    fn admitted(&mut self) {
        self.inner.admitted();
    }

    fn is_outdated(&self) -> bool {
        self.inner.is_outdated()
    }

    fn identity(&self) -> Option<&PeerIdentity> {
        self.inner.identity()
    }

    fn compress_small_frames(&mut self, on: bool) -> bool {
        self.inner.compress_small_frames(on)
    }
}

impl Drop for WatchedReceiver {
    /// An address that accepts connections but no links, such as that of another site, must not stay the first choice.
    fn drop(&mut self) {
        if !self.is_accepted {
            self.addresses.preferred.store((self.index + 1) % self.addresses.urls.len(), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[derive(Clone, Copy)]
    enum Node {
        Listening,
        Paused,
    }

    /// Addresses whose links never carry a frame. Other addresses refuse connections.
    #[derive(Default)]
    struct Nodes(Mutex<BTreeMap<&'static str, Node>>);

    struct Idle;

    #[async_trait]
    impl LinkSender for Idle {
        async fn send(&mut self, _: Frame) -> Result<(), LinkError> {
            Ok(())
        }

        async fn close(&mut self) {}
    }

    #[async_trait]
    impl LinkReceiver for Idle {
        async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
            std::future::pending().await
        }
    }

    #[async_trait]
    impl Transport for Nodes {
        async fn dial(&self, DialTarget { url, .. }: &DialTarget) -> Result<Link, LinkError> {
            let node = self.0.lock().get(url.as_str()).copied();
            match node {
                Some(Node::Listening) => {
                    return Ok(Link {
                        sender: Box::new(Idle),
                        receiver: Box::new(Idle),
                        remote: url.clone(),
                    });
                }
                Some(Node::Paused) => sleep(Duration::from_secs(5)).await,
                None => {}
            }
            Err(LinkError::new(LinkErrorKind::Unreachable, format!("{url} is away")))
        }

        async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
            Err(LinkError::new(LinkErrorKind::Config, "only dials"))
        }
    }

    fn peer(states: &[(&'static str, Node)]) -> (Arc<Nodes>, PeerUrls, DialTarget) {
        let nodes = Arc::new(Nodes(Mutex::new(states.iter().copied().collect())));
        let urls = PeerUrls::new(nodes.clone(), ["a", "b", "c"].map(String::from).to_vec());
        (nodes, urls, DialTarget { peer: ClusterId::new("eu").unwrap(), url: "a".to_owned() })
    }

    #[tokio::test(start_paused = true)]
    async fn a_paused_node_delays_the_next_address_only_briefly() {
        let (_, urls, target) = peer(&[("a", Node::Paused), ("c", Node::Listening)]);
        let started = Instant::now();
        assert_eq!(urls.dial(&target).await.unwrap().remote, "c");
        assert_eq!(started.elapsed(), HEAD_START);
    }

    #[tokio::test(start_paused = true)]
    async fn the_error_names_every_address() {
        let (_, urls, target) = peer(&[("a", Node::Paused)]);
        let error = urls.dial(&target).await.unwrap_err();
        assert_eq!(error.kind(), LinkErrorKind::Unreachable);
        assert!(error.to_string().contains("a is away; b is away; c is away"), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_that_accepts_no_link_loses_its_place() {
        let (_, urls, target) = peer(&[("a", Node::Listening), ("c", Node::Listening)]);
        for expected in ["a", "c", "a"] {
            assert_eq!(urls.dial(&target).await.unwrap().remote, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn links_without_a_reply_break_only_when_the_peer_has_moved() {
        let (nodes, urls, target) = peer(&[("a", Node::Listening), ("b", Node::Listening)]);
        let mut links = [urls.dial(&target).await.unwrap(), urls.dial(&target).await.unwrap()];
        links[1].sender.send(Frame::default()).await.unwrap();
        assert!(timeout(QUIET * 10, links[1].receiver.receive()).await.is_err(), "both lead to one node");
        nodes.0.lock().insert("a", Node::Paused);
        assert!(timeout(QUIET * 10, links[0].receiver.receive()).await.is_err(), "an idle link dials nobody");
        links[0].sender.send(Frame::default()).await.unwrap();
        for (link, patience) in links.iter_mut().zip([QUIET * 3, Duration::ZERO]) {
            let error = timeout(patience, link.receiver.receive()).await.unwrap().unwrap_err();
            assert!(error.to_string().contains("has moved"), "{error}");
            assert!(link.receiver.receive().await.is_err());
        }
        assert_eq!(urls.dial(&target).await.unwrap().remote, "b");
    }

    /// Receives a frame twice in every period of `QUIET`.
    struct Busy;

    #[async_trait]
    impl LinkReceiver for Busy {
        async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
            sleep(QUIET / 2).await;
            Ok(Some(Frame::default()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_dial_breaks_no_link_while_the_address_sends_frames() {
        let (nodes, urls, target) = peer(&[("a", Node::Listening), ("b", Node::Listening)]);
        let mut quiet = urls.dial(&target).await.unwrap();
        quiet.sender.send(Frame::default()).await.unwrap();
        let mut busy = WatchedReceiver {
            inner: Box::new(Busy),
            addresses: urls.0.clone(),
            index: 0,
            moved: Some(std::future::pending::<()>().boxed()),
            unanswered: Arc::default(),
            is_accepted: false,
        };
        nodes.0.lock().insert("a", Node::Paused);
        let frames = async {
            for _ in 0..20 {
                busy.receive().await.unwrap();
            }
        };
        let (received, ()) = tokio::join!(timeout(QUIET * 10, quiet.receiver.receive()), frames);
        assert!(received.is_err(), "{received:?}");
    }
}
