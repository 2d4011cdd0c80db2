//! A peer with `read_prefixes` receives no other key on any path. The tests search every frame on its links.

use std::sync::Arc;
use std::time::Duration;
use tidewire_core::tree::Batch;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_cluster::config::{Compression, TreeConfig};
use tidewire_cluster::status::{Direction, PeerState};
use tidewire_cluster::{Append, Cluster, ClusterConfig, ErrorKind, Operation, Peer, StreamOptions, Tree};
use tidewire_core::disk::MemDisk;
use tidewire_core::error::LinkError;
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{DialTarget, Link, LinkReceiver, LinkSender, Listener, MemNetwork, Transport};
use tidewire_tests::{SimClock, virtual_time};
use tokio::time::{Instant, sleep};

use super::SECOND;

/// The restricted site.
const PARTNER: &str = "b";

/// The bytes of all frames that were sent to the partner.
type Received = Arc<Mutex<Vec<u8>>>;

/// A transport, or one half of a link, that records what reaches the partner.
struct Tap<T>(T, Received);

#[async_trait]
impl Transport for Tap<(Box<dyn Transport>, bool)> {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        let (transport, is_partner) = &self.0;
        let in_memory = DialTarget { peer: target.peer.clone(), url: format!("mem://{}", target.peer) };
        let mut link = transport.dial(&in_memory).await?;
        if *is_partner {
            link.receiver = Box::new(Tap(link.receiver, self.1.clone()));
        } else if target.peer.as_str() == PARTNER {
            link.sender = Box::new(Tap(link.sender, self.1.clone()));
        }
        Ok(link)
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        self.0.0.listen().await
    }
}

#[async_trait]
impl LinkSender for Tap<Box<dyn LinkSender>> {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        frame.append_to(&mut self.1.lock());
        self.0.send(frame).await
    }

    async fn close(&mut self) {
        self.0.close().await;
    }
}

#[async_trait]
impl LinkReceiver for Tap<Box<dyn LinkReceiver>> {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let frame = self.0.receive().await?;
        if let Some(frame) = &frame {
            frame.append_to(&mut self.1.lock());
        }
        Ok(frame)
    }
}

/// The chain `c`, `a`, `b`, in which `a` forwards everything to the partner `b`.
struct Chain {
    a: Cluster,
    b: Cluster,
    c: Cluster,
    received: Received,
}

/// A configuration needs a valid URL, but the [`Tap`] finds peers by name.
fn peer(name: &str) -> Peer {
    let url = format!("http://127.0.0.1:{}", name.as_bytes()[0]);
    Peer { compression: Compression::None, ..Peer::new(name, url) }
}

fn config(name: &str, interest: &[&str], peers: Vec<Peer>) -> ClusterConfig {
    let mut config = ClusterConfig::new(name, format!("/data/{name}"));
    let interest = interest.iter().map(ToString::to_string).collect();
    config.trees = vec![TreeConfig { interest, partitions: 16, ..TreeConfig::new("t") }];
    config.peers = peers;
    config
}

/// Returns the configuration of `a`, which lets the partner read `prefixes`.
fn config_of_a(prefixes: &[&str]) -> ClusterConfig {
    let read_prefixes = [("t".to_owned(), prefixes.iter().map(ToString::to_string).collect())].into();
    config("a", &[], vec![Peer { read_prefixes, ..peer(PARTNER).forward(true) }, peer("c").forward(true)])
}

impl Chain {
    async fn start(readable: &[&str], interest: &[&str]) -> Self {
        let (network, received) = (MemNetwork::new(&Random::from_seed(1)), Received::default());
        let open = async |config: ClusterConfig, name: &str| {
            let endpoint: Box<dyn Transport> = Box::new(network.endpoint(&ClusterId::new(name).unwrap()));
            let builder = Cluster::builder(config)
                .disk(Arc::new(MemDisk::new()))
                .meta(Arc::new(MemMeta::new()))
                .wall(Arc::new(SimClock::new(Instant::now(), 0)))
                .transport(Arc::new(Tap((endpoint, name == PARTNER), received.clone())))
                .random(Random::from_seed(name.as_bytes()[0].into()))
                .limits(Limits::tiny())
                .simulated(Duration::from_millis(3));
            builder.open().await.unwrap()
        };
        let a = open(config_of_a(readable), "a").await;
        let b = open(config(PARTNER, interest, vec![peer("a")]), PARTNER).await;
        let c = open(config("c", &[], vec![peer("a")]), "c").await;
        sleep(40 * SECOND).await;
        Self { a, b, c, received }
    }

    fn has_received(&self, text: &str) -> bool {
        self.received.lock().windows(text.len()).any(|bytes| bytes == text.as_bytes())
    }
}

fn tree(site: &Cluster) -> Tree {
    site.find_tree("t").unwrap()
}

/// Returns the state and the reason of a site's link with `other`.
fn link(site: &Cluster, other: &str, direction: Direction) -> (PeerState, String) {
    let links = site.status().peers;
    let link = links.into_iter().find(|link| link.id == other && link.direction == direction).unwrap();
    (link.state, link.reason.unwrap_or_default())
}

async fn create_stream(site: &Cluster, path: &'static str) {
    tree(site).stream(path).create(StreamOptions::default(), Append::default()).await.unwrap();
}

/// Makes every kind of write to keys before, between and after the prefixes `eu/` and `uk/`.
async fn write_secrets(tree: &Tree, name: &str) {
    tree.put("eu/deleted", "1").await.unwrap();
    tree.delete_range("a-secret", "z-secret").await.unwrap();
    tree.delete_range("eu/x", "f-secret").await.unwrap();
    for number in 0..30 {
        for prefix in ["a-secret", "eu/", "f-secret", "uk/", "z-secret"] {
            tree.put(format!("{prefix}{name}{number}"), "1").await.unwrap();
        }
    }
    let sets = ["eu/batched", "us/secret"].map(|key| Operation::Set(key.into(), key.into()));
    tree.commit(Batch::from_iter(sets)).await.unwrap();
    for key in ["eu/counter", "secret-counter"] {
        tree.increment(key, 1).await.unwrap();
    }
    sleep(5 * SECOND).await;
}

#[test]
fn no_other_key_reaches_a_restricted_peer_in_pages_seeds_or_comparisons() {
    virtual_time(async {
        let chain = Chain::start(&["eu/", "uk"], &["eu/", "uk/"]).await;
        write_secrets(&tree(&chain.a), "a").await;
        create_stream(&chain.a, "secret").await;
        write_secrets(&tree(&chain.c), "c").await;
        let partner = tree(&chain.b);
        assert!(partner.get("eu/c7").is_some() && partner.get("uk/c7").is_some(), "they are forwarded");
        assert!(partner.get("eu/deleted").is_none() && partner.get("uk/a7").is_none(), "the ranges apply");
        assert!(partner.dead_letters().is_empty() && partner.get("eu/counter").is_some());

        chain.b.reseed("a", None).await.unwrap();
        sleep(20 * SECOND).await;
        assert!(partner.seed_wish().is_none());
        // Writes that are on their way make the sites list entries and deleted ranges.
        for (site, other) in [(&partner, "a"), (&tree(&chain.a), PARTNER)] {
            let (found, _) = tokio::join!(site.verify(other), partner.put("eu/new", other.to_owned()));
            assert!(found.unwrap().differences.is_empty());
        }
        assert!(chain.has_received("eu/batched") && !chain.has_received("secret"));
    });
}

#[test]
fn a_peer_with_a_wider_interest_gets_nothing_and_both_sites_say_why() {
    virtual_time(async {
        let chain = Chain::start(&["eu/"], &[]).await;
        write_secrets(&tree(&chain.a), "a").await;
        for (site, other) in [(&chain.b, "a"), (&chain.a, PARTNER)] {
            let error = tree(site).verify(other).await.unwrap_err();
            assert!(error.to_string().contains("read_prefixes"), "{error}");
        }
        chain.b.reseed("a", None).await.unwrap();
        sleep(40 * SECOND).await;
        let why = r#"b asks for all keys, but may read only the keys under "eu/""#;
        let (state, reason) = link(&chain.a, PARTNER, Direction::Send);
        assert!(state == PeerState::Refused && reason.contains(why), "{reason}");
        let (_, reason) = link(&chain.b, "a", Direction::Receive);
        assert!(reason.contains(why), "{reason}");

        assert!(!chain.has_received("secret") && !chain.has_received("eu/batched"));
    });
}

#[test]
fn a_narrowed_right_ends_the_running_link_and_a_widened_one_restores_it() {
    virtual_time(async {
        let chain = Chain::start(&["eu/", "uk/"], &["eu/", "uk/"]).await;
        assert_eq!(link(&chain.a, PARTNER, Direction::Send).0, PeerState::CaughtUp);
        chain.a.reload(config_of_a(&["eu/"])).await.unwrap();
        tree(&chain.a).put("uk/secret", "1").await.unwrap();
        sleep(5 * SECOND).await;
        assert_eq!(link(&chain.a, PARTNER, Direction::Send).0, PeerState::Refused);
        assert!(!chain.has_received("secret"));

        chain.a.reload(config_of_a(&["eu/", "uk/"])).await.unwrap();
        sleep(5 * SECOND).await;
        assert!(tree(&chain.b).get("uk/secret").is_some());
    });
}

#[test]
fn appends_are_forwarded_in_neither_direction_once_a_peer_is_restricted() {
    virtual_time(async {
        let chain = Chain::start(&["eu/"], &[]).await;
        chain.a.reload(config("a", &[], vec![peer(PARTNER), peer("c")])).await.unwrap();
        sleep(40 * SECOND).await;
        create_stream(&chain.a, "of-a").await;
        create_stream(&chain.b, "of-b").await;
        sleep(5 * SECOND).await;
        let forwarded = [(&chain.a, "of-b"), (&chain.b, "of-a")];
        for (site, path) in forwarded {
            tree(site).stream(path).append("1").await.unwrap();
        }
        chain.a.reload(config_of_a(&["eu/"])).await.unwrap();
        sleep(SECOND).await;
        for (site, path) in forwarded {
            let error = tree(site).stream(path).append("secret").await.unwrap_err();
            assert!(error.to_string().contains("read_prefixes"), "{error}");
        }
        assert!(!chain.has_received("secret"));
    });
}

#[test]
fn prefixes_that_would_restrict_nothing_are_invalid() {
    virtual_time(async {
        let chain = Chain::start(&["eu/"], &["eu/"]).await;
        for (tree, prefixes) in [("t", vec![]), ("t", vec![String::new()]), ("typo", vec!["eu/".to_owned()])]
        {
            let added = Peer { read_prefixes: [(tree.to_owned(), prefixes)].into(), ..peer("d") };
            let error = chain.a.keep_peer(added).await.unwrap_err();
            assert!(
                error.kind() == ErrorKind::Invalid && error.to_string().contains("read_prefixes"),
                "{error}"
            );
        }
    });
}
