//! Tests for sites linked over two transports: the default one, which authenticates callers, and a configured
//! one named `ship`, which does not.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde::Deserialize;
use tidewire_connectors::InvalidSettings;
use tidewire_core::disk::MemDisk;
use tidewire_core::error::{ErrorKind, LinkError, LinkErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{
    DialTarget, Link, LinkReceiver, Listener, MemMedium, MemNetwork, MemTransport, PeerIdentity, Transport,
};

use crate::config::{ClusterConfig, Peer, ProviderSettings, TreeConfig, Types};
use crate::status::{Direction, PeerState, problem_kinds};
use crate::{Cluster, ClusterBuilder};

/// Callers prove the names under which they are on the network.
struct Proving<T>(T);

struct Proven(Box<dyn LinkReceiver>, PeerIdentity);

fn certificate(address: &str) -> PeerIdentity {
    let uri = address.replace("mem://", "tidewire://cluster/");
    PeerIdentity { uris: vec![uri], expires_ms: u64::MAX, ..PeerIdentity::default() }
}

#[async_trait]
impl Transport for Proving<MemTransport> {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.0.dial(target).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        Ok(Box::new(Proving(self.0.listen().await?)))
    }

    fn identity(&self) -> Option<PeerIdentity> {
        Some(certificate("mem://here"))
    }
}

#[async_trait]
impl Listener for Proving<Box<dyn Listener>> {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        let link = self.0.accept().await?;
        let proven = certificate(&link.remote);
        Ok(Link { receiver: Box::new(Proven(link.receiver, proven)), ..link })
    }

    fn address(&self) -> String {
        self.0.address()
    }

    fn proves_identity(&self) -> bool {
        true
    }

    async fn close(&mut self) {
        self.0.close().await;
    }
}

#[async_trait]
impl LinkReceiver for Proven {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        self.0.receive().await
    }

    fn identity(&self) -> Option<&PeerIdentity> {
        Some(&self.1)
    }
}

#[derive(Deserialize)]
struct Berth {
    name: String,
}

/// Two networks, which know nothing of each other.
struct Sea {
    own: MemNetwork,
    ships: MemNetwork,
}

impl Sea {
    fn new() -> Self {
        let random = Random::from_seed(7);
        Self { own: MemNetwork::new(&random), ships: MemNetwork::new(&random) }
    }

    fn types(&self) -> Types {
        let (mut types, ships) = (Types::default(), self.ships.clone());
        types.add_transport("ship", move |Berth { name }| {
            let name = ClusterId::new(&name).map_err(|error| InvalidSettings::form(error.to_string()))?;
            Ok(Arc::new(ships.endpoint(&name)) as Arc<dyn Transport>)
        });
        types
    }

    /// A cluster with nothing on its disk.
    fn builder(&self, config: ClusterConfig) -> ClusterBuilder {
        let id = ClusterId::new(&config.cluster.id).expect("a name");
        let builder = Cluster::builder(config).types(self.types()).disk(Arc::new(MemDisk::new()));
        let builder = builder.meta(Arc::new(MemMeta::new())).random(Random::from_seed(id.tag().get()));
        let own = Arc::new(Proving(self.own.endpoint(&id)));
        builder.transport(own).simulated(Duration::from_millis(3))
    }

    async fn open(&self, config: ClusterConfig) -> Cluster {
        self.builder(config).open().await.expect("opens")
    }
}

fn plain(id: &str) -> ClusterConfig {
    let mut config = ClusterConfig::new(id, "/data");
    config.trees.push(TreeConfig::new("orders"));
    config
}

/// With a berth for ships, and peers that are reached by ship.
fn with_ship(id: &str, peers: &[&str]) -> ClusterConfig {
    let mut config = plain(id);
    config.transports.insert("ship".to_owned(), berth(id));
    config.peers = peers.iter().map(|peer| by_ship(peer)).collect();
    config
}

fn berth(name: &str) -> ProviderSettings {
    ProviderSettings([("name".to_owned(), name.into())].into_iter().collect())
}

fn by_ship(id: &str) -> Peer {
    Peer { transport: Some("ship".to_owned()), ..own_way(id) }
}

fn own_way(id: &str) -> Peer {
    Peer::new(id, format!("mem://{id}"))
}

/// A write on one of them arrives on the others.
async fn arrives(from: &Cluster, to: &[&Cluster]) {
    let here = from.tree("orders").await.expect("open");
    let token = here.token(here.put("order-17", from.id().to_string()).await.expect("written"));
    for other in to {
        let there = other.tree("orders").await.expect("open");
        let came = there.wait_for(&token, Duration::from_secs(60)).await;
        assert!(came.is_ok(), "from {} to {}: {came:?}", from.id(), other.id());
    }
}

/// Why a peer refuses the link to it, as soon as it does.
async fn refusal(cluster: &Cluster, peer: &str) -> String {
    let mut reason = None;
    for _ in 0..600 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let links = cluster.0.links.status();
        let link = links.into_iter().find(|link| link.id == peer && link.state == PeerState::Refused);
        reason = link.and_then(|link| link.reason);
        if reason.is_some() {
            break;
        }
    }
    reason.expect("it refuses the link within a minute")
}

async fn stop(clusters: &[Cluster]) {
    for cluster in clusters {
        cluster.shutdown().await.expect("a clean stop");
    }
}

#[tokio::test(start_paused = true)]
async fn one_site_is_linked_with_two_peers_over_two_transports() {
    let sea = Sea::new();
    let a = sea.open(with_ship("a", &["c"])).await;
    let (b, c) = (sea.open(plain("b")).await, sea.open(with_ship("c", &["a"])).await);
    a.add_peer(own_way("b")).await.expect("added");
    b.add_peer(own_way("a")).await.expect("added");
    arrives(&a, &[&b, &c]).await;
    arrives(&b, &[&a]).await;
    arrives(&c, &[&a]).await;
    let links = a.0.links.status();
    assert_eq!(links.len(), 4, "{links:?}");
    for link in links {
        let by_ship = link.id == "c" && link.direction == Direction::Send;
        assert_eq!(link.transport.as_deref(), by_ship.then_some("ship"), "{link:?}");
    }
    assert_eq!(a.replication_address().as_deref(), Some("mem://a"), "that of its own transport");
    stop(&[a, b, c]).await;
}

#[tokio::test(start_paused = true)]
async fn without_a_proof_a_caller_is_believed_only_if_its_entry_names_the_transport() {
    let sea = Sea::new();
    let (a, d) = (sea.open(with_ship("a", &[])).await, sea.open(with_ship("d", &["a"])).await);
    a.add_peer(own_way("d")).await.expect("added");
    let said = refusal(&d, "a").await;
    assert!(said.contains("wrong_certificate") && said.contains("transport = \"ship\" for d"), "{said}");
    assert_eq!(a.0.links.refused_callers()[0].claimed, "d");

    let done = a.reload(with_ship("a", &["d"])).await.expect("reloaded");
    assert_eq!((done.changed, done.needs_restart), (vec!["d".to_owned()], vec![]));
    arrives(&d, &[&a]).await;
    arrives(&a, &[&d]).await;

    // A name that is asked for has to be proven over every transport.
    let mut config = with_ship("a", &["d"]);
    config.peers[0].certificate = Some("spiffe://d".to_owned());
    a.reload(config).await.expect("reloaded");
    for said in [refusal(&d, "a").await, refusal(&a, "d").await] {
        assert!(said.contains("spiffe://d"), "{said}");
    }
    stop(&[a, d]).await;
}

#[tokio::test(start_paused = true)]
async fn a_reload_starts_a_transport_and_an_order_takes_one_that_runs() {
    let sea = Sea::new();
    let (a, c) = (sea.open(plain("a")).await, sea.open(with_ship("c", &["a"])).await);
    let refused = a.keep_peer(by_ship("c")).await.expect_err("no ship has come");
    assert_eq!(refused.kind(), ErrorKind::Invalid, "{refused}");
    assert!(refused.to_string().contains("[transports.ship]"), "{refused}");

    let done = a.reload(with_ship("a", &[])).await.expect("reloaded");
    assert_eq!((done.settings, done.needs_restart), (vec!["transports.ship".to_owned()], vec![]));
    a.keep_peer(by_ship("c")).await.expect("it runs");
    arrives(&a, &[&c]).await;
    arrives(&c, &[&a]).await;

    let mut config = with_ship("a", &[]);
    config.transports.insert("ship".to_owned(), berth("b"));
    let done = a.reload(config).await.expect("reloaded");
    assert_eq!(done.needs_restart, ["transports.ship.name"]);
    let done = a.reload(plain("a")).await.expect("reloaded");
    assert_eq!(done.needs_restart, ["transports.ship"]);
    arrives(&c, &[&a]).await;
    stop(&[a, c]).await;
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_was_added_by_command_waits_for_its_transport() {
    let (sea, meta, disk) = (Sea::new(), Arc::new(MemMeta::new()), Arc::new(MemDisk::new()));
    let builder = |config| sea.builder(config).meta(meta.clone()).disk(disk.clone());
    let c = sea.open(with_ship("c", &["a"])).await;
    let a = builder(with_ship("a", &[])).open().await.expect("opens");
    a.keep_peer(by_ship("c")).await.expect("it runs");
    arrives(&c, &[&a]).await;
    a.shutdown().await.expect("a clean stop");
    drop(a);

    let a = builder(plain("a")).open().await.expect("opens");
    let said = a.0.links.doubtful()[0].to_string();
    assert!(said.contains("[transports.ship]"), "{said}");
    a.reload(with_ship("a", &[])).await.expect("reloaded");
    assert_eq!(a.0.links.doubtful(), []);
    arrives(&a, &[&c]).await;
    arrives(&c, &[&a]).await;
    stop(&[a, c]).await;
}

#[tokio::test(start_paused = true)]
async fn a_cluster_does_not_open_without_the_transport_that_it_names() {
    let sea = Sea::new();
    let taken = sea.ships.endpoint(&ClusterId::new("a").expect("a name"));
    let listener = taken.listen().await.expect("free");
    let refused = sea.builder(with_ship("a", &[])).open().await.expect_err("its address is taken");
    assert!(refused.to_string().contains("the transport \"ship\" cannot listen"), "{refused}");
    assert_eq!(refused.exit_code(), 3, "a supervisor should retry");
    drop(listener);
}

#[tokio::test(start_paused = true)]
async fn a_failed_listener_is_reported_until_it_listens_again() {
    let (sea, id) = (Sea::new(), ClusterId::new("a").expect("a name"));
    let (a, c) = (sea.open(with_ship("a", &["c"])).await, sea.open(with_ship("c", &["a"])).await);
    arrives(&a, &[&c]).await;
    arrives(&c, &[&a]).await;
    sea.ships.kill(&id);
    let squatter = sea.ships.endpoint(&id).listen().await.expect("free");
    tokio::time::sleep(Duration::from_secs(20)).await;
    let problem =
        a.problems().into_iter().find(|it| it.is(problem_kinds::LISTENER_FAILING)).expect("reported");
    assert!(problem.to_string().contains("\"ship\"") && !a.readiness(true).ready, "{problem}");

    drop(squatter);
    arrives(&c, &[&a]).await;
    assert_eq!((a.problems(), a.readiness(true).ready), (vec![], true));
    stop(&[a, c]).await;
}

/// A transport whose medium is down until a given time. Meanwhile `listen` fails, or never returns if `hangs` is set.
struct Late {
    inner: Proving<MemTransport>,
    up_at: tokio::time::Instant,
    hangs: bool,
}

#[async_trait]
impl Transport for Late {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.inner.dial(target).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        if tokio::time::Instant::now() < self.up_at {
            if self.hangs {
                std::future::pending::<()>().await;
            }
            return Err(LinkError::new(LinkErrorKind::Unreachable, "the broker is down"));
        }
        self.inner.listen().await
    }
}

#[tokio::test(start_paused = true)]
async fn a_site_starts_and_stays_ready_while_the_medium_of_its_transport_is_down() {
    for hangs in [false, true] {
        let (sea, id) = (Sea::new(), ClusterId::new("a").expect("a name"));
        let up_at = tokio::time::Instant::now() + Duration::from_secs(20);
        let late = Late { inner: Proving(sea.own.endpoint(&id)), up_at, hangs };
        let a = sea.builder(plain("a")).transport(Arc::new(late)).open().await.expect("opens");
        assert!(a.problems().iter().any(|problem| problem.is(problem_kinds::TRANSPORT_UNREACHABLE)));
        assert_eq!((a.readiness(true).ready, a.replication_address()), (true, None));

        let b = sea.open(plain("b")).await;
        a.add_peer(own_way("b")).await.expect("added");
        b.add_peer(own_way("a")).await.expect("added");
        arrives(&b, &[&a]).await;
        assert!(!a.problems().iter().any(|problem| problem.is(problem_kinds::TRANSPORT_UNREACHABLE)));
        assert_eq!(a.replication_address().as_deref(), Some("mem://a"));
        stop(&[a, b]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn both_sites_name_a_transport_that_reorders_frames_until_it_stops() {
    let (sea, ids) = (Sea::new(), ["a", "c"].map(|name| ClusterId::new(name).expect("a name")));
    let sites = [sea.open(with_ship("a", &["c"])).await, sea.open(with_ship("c", &["a"])).await];
    let named = |site: &Cluster| site.problems().into_iter().find(|it| it.is(problem_kinds::FRAMES_DAMAGED));
    sea.ships.set_adversary(&ids[0], &ids[1], 1.0, 0.0);
    arrives(&sites[0], &[&sites[1]]).await;
    assert_eq!(sites.each_ref().map(named), [None, None], "repeated frames do no harm");

    sea.ships.set_delay(&ids[0], &ids[1], Duration::from_secs(1), Duration::from_secs(1));
    sea.ships.set_adversary(&ids[0], &ids[1], 0.0, 1.0);
    for _ in 0..6 {
        sites[0].tree("orders").await.expect("open").put("key", "value").await.expect("written");
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    for site in &sites {
        let problem = named(site).expect("reported");
        assert_eq!(problem.subject.component.as_deref(), Some("ship"));
        assert!(problem.to_string().contains("the likely cause is the transport \"ship\""), "{problem}");
        assert!(!site.metrics().render().contains("tidewire_damaged_frames_total{transport=\"ship\"} 0"));
    }
    sea.ships.heal_all();
    tokio::time::sleep(Duration::from_secs(55)).await;
    assert_eq!(sites.each_ref().map(Cluster::problems), [[], []]);
    stop(&sites).await;
}

#[tokio::test(start_paused = true)]
async fn health_names_the_size_of_messages_that_a_medium_drops_across_reconnects() {
    let (sea, random) = (Sea::new(), Random::from_seed(7));
    let medium = MemMedium::new(&random);
    let transport = |address: &str| Arc::new(medium.transport(address, 1400).expect("valid"));
    let a = sea.builder(plain("a")).transport(transport("mem://a")).open().await.expect("opens");
    let b = sea.builder(plain("b")).transport(transport("mem://b")).open().await.expect("opens");
    a.add_peer(own_way("b")).await.expect("added");
    b.add_peer(own_way("a")).await.expect("added");
    arrives(&a, &[&b]).await;

    let named = |site: &Cluster| site.problems().into_iter().find(|it| it.is(problem_kinds::FRAMES_DAMAGED));
    medium.set_faults(|faults| faults.max_message_bytes = Some(1200));
    let noise: String = (0..1000).map(|_| random.id().to_string()).collect();
    a.tree("orders").await.expect("open").put("key", noise).await.expect("written");
    tokio::time::sleep(Duration::from_secs(25)).await;
    for _ in 0..30 {
        let problem = named(&a).expect("reported");
        assert!(problem.to_string().contains("a message of 1400 bytes was lost"), "{problem}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    medium.set_faults(|faults| faults.max_message_bytes = None);
    arrives(&a, &[&b]).await;
    tokio::time::sleep(Duration::from_secs(55)).await;
    assert_eq!(named(&a), None);
    stop(&[a, b]).await;
}

#[tokio::test(start_paused = true)]
async fn a_stranger_that_sends_nonsense_is_no_reason_to_blame_the_transport() {
    let (sea, [a_id, other]) =
        (Sea::new(), ["a", "scanner"].map(|name| ClusterId::new(name).expect("a name")));
    let a = sea.open(with_ship("a", &[])).await;
    let target = DialTarget { peer: a_id, url: "mem://a".into() };
    let mut link = sea.ships.endpoint(&other).dial(&target).await.expect("dialled");
    link.sender.send(Frame { session: u64::MAX, body: None }).await.expect("sent");
    while let Ok(Some(_)) = link.receiver.receive().await {}
    assert_eq!(a.problems(), []);
    stop(&[a]).await;
}

/// Opens a site with the built-in gRPC transport in addition to `ship`.
async fn open_with_grpc(sea: &Sea, mut config: ClusterConfig, port: std::net::SocketAddr) -> Cluster {
    config.listen.replication = port;
    let builder = Cluster::builder(config).types(sea.types());
    builder.disk(Arc::new(MemDisk::new())).meta(Arc::new(MemMeta::default())).open().await.expect("opens")
}

#[tokio::test]
async fn the_grpc_port_opens_with_the_first_peer_that_needs_it() {
    let (sea, any_port) = (Sea::new(), ([127, 0, 0, 1], 0).into());
    let taken = tokio::net::TcpListener::bind(any_port).await.expect("a free port");
    let a = open_with_grpc(&sea, with_ship("a", &["c"]), any_port).await;
    let c = open_with_grpc(&sea, with_ship("c", &["a"]), taken.local_addr().expect("bound")).await;
    assert_eq!((a.replication_address(), c.replication_address()), (None, None));
    arrives(&a, &[&c]).await;
    arrives(&c, &[&a]).await;

    let b = open_with_grpc(&sea, plain("b"), any_port).await;
    let over_grpc = |site: &Cluster| {
        Peer::new(site.id().as_str(), format!("http://{}", site.replication_address().expect("it listens")))
    };
    let refused = c.keep_peer(over_grpc(&b)).await.expect_err("its port is taken");
    assert_eq!((refused.kind(), c.peers().len()), (ErrorKind::Unavailable, 1), "{refused}");
    a.keep_peer(over_grpc(&b)).await.expect("added");
    b.add_peer(over_grpc(&a)).await.expect("added");
    arrives(&b, &[&a]).await;
    stop(&[a, b, c]).await;
}

#[tokio::test(start_paused = true)]
async fn a_listener_that_starts_late_still_requires_certificates() {
    /// Requires certificates, but passes on a caller that has none.
    struct Demanding(Box<dyn Listener>);

    #[async_trait]
    impl Listener for Demanding {
        async fn accept(&mut self) -> Result<Link, LinkError> {
            self.0.accept().await
        }

        fn address(&self) -> String {
            self.0.address()
        }

        fn proves_identity(&self) -> bool {
            true
        }

        async fn close(&mut self) {}
    }

    let (id, sea) = (ClusterId::new("a").expect("a name"), Sea::new());
    let transport = sea.own.endpoint(&id);
    let mut listener =
        super::enforcing_identity(Box::new(Demanding(transport.listen().await.expect("free"))));
    let _link = transport.dial(&DialTarget { peer: id, url: "mem://a".into() }).await.expect("dialled");
    let accepted = listener.accept().await.expect("accepted");
    assert_eq!(accepted.receiver.identity(), Some(&PeerIdentity::default()), "it proves no name");
}
