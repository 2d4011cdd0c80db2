//! A transport that states a long round trip can replicate, seed, verify and forward requests.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::{Claimed, Cluster, ClusterConfig, ConsumerOptions, Peer, Source, Tree};
use tidewire_core::error::LinkError;
use tidewire_core::id::ClusterId;
use tidewire_core::random::Random;
use tidewire_core::transport::{DialTarget, Link, Listener, MemNetwork, MemTransport, Transport};
use tidewire_tests::{SimClock, virtual_time};
use tokio::time::{Instant, sleep};

const ROUND_TRIPS: [Duration; 2] = [Duration::from_secs(8), Duration::from_secs(60)];

/// An in-memory transport that states a round trip.
struct SlowTransport(MemTransport, Duration);

#[async_trait]
impl Transport for SlowTransport {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        // A handshake, such as that of TLS, comes on top of the network's own round trip.
        sleep(self.1).await;
        self.0.dial(target).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        self.0.listen().await
    }

    fn round_trip(&self) -> Duration {
        self.1
    }
}

/// Opens the sites `a` and `b` on a network with the round trip `actual`.
async fn sites(actual: Duration, stated: Duration) -> [(Cluster, Tree); 2] {
    let (random, began) = (Random::from_seed(1), Instant::now());
    let network = MemNetwork::new(&random);
    network.set_default(actual / 2, actual / 2, 0.0);
    let open = async |name: &str, other: &str| {
        let mut config = ClusterConfig::new(name, "/data");
        config.trees.push(TreeConfig::new("t"));
        let transport = SlowTransport(network.endpoint(&ClusterId::new(name).expect("a name")), stated);
        let builder = Cluster::builder(config).in_memory().transport(Arc::new(transport));
        let builder = builder.wall(Arc::new(SimClock::new(began, 0))).random(random.fork());
        let cluster = builder.simulated(Duration::from_millis(3)).open().await.expect("opens");
        cluster.add_peer(Peer::new(other, format!("mem://{other}"))).await.expect("added");
        let tree = cluster.tree("t").await.expect("opens");
        (cluster, tree)
    };
    [open("a", "b").await, open("b", "a").await]
}

async fn arrives(from: &Tree, to: &Tree, key: &str, within: Duration) -> bool {
    let token = from.token(from.put(key.to_owned(), "value").await.expect("written"));
    to.wait_for(&token, within).await.is_ok()
}

#[test]
fn nothing_arrives_if_a_long_round_trip_is_not_stated() {
    virtual_time(async {
        let [(_a, here), (_b, there)] = sites(ROUND_TRIPS[0], Duration::ZERO).await;
        assert!(!arrives(&here, &there, "key", Duration::from_secs(200)).await);
    });
}

#[test]
fn writes_arrive_and_health_stays_ok() {
    for round_trip in ROUND_TRIPS {
        virtual_time(async {
            let [(a, here), (b, there)] = sites(round_trip, round_trip).await;
            here.increment("counter", 1).await.expect("counted");
            assert!(arrives(&here, &there, "first", round_trip * 5).await);
            assert!(arrives(&there, &here, "reply", round_trip * 5).await);
            sleep(round_trip * 4).await;
            for number in 0..40 {
                here.put(format!("key-{number}"), "value").await.expect("written");
                sleep(round_trip / 10).await;
                for cluster in [&a, &b] {
                    let status = cluster.status();
                    assert!(status.health.reasons.is_empty(), "{round_trip:?}: {:?}", status.health);
                    assert!(status.peers.iter().all(|link| link.reason.is_none()), "{:?}", status.peers);
                }
            }
            assert!(arrives(&here, &there, "last", round_trip * 2).await);
        });
    }
}

#[test]
fn seeds_comparisons_and_forwarded_requests_succeed() {
    for round_trip in ROUND_TRIPS {
        virtual_time(async {
            let [(_a, here), (b, there)] = sites(round_trip, round_trip).await;
            assert!(arrives(&here, &there, "first", round_trip * 5).await);
            sleep(round_trip * 4).await;

            // The write is still in transit when the checksums are compared, so the keys are listed too.
            let writing = async {
                sleep(round_trip * 5 / 2).await;
                here.put("late", "value").await.expect("written");
            };
            let (verified, ()) = tokio::join!(here.verify("b"), writing);
            assert_eq!(verified.expect("compared").differences, []);

            here.stream("jobs").append("first").await.expect("appended");
            here.consumer("workers")
                .create(ConsumerOptions::new(Source::pattern("job*")))
                .await
                .expect("created");
            assert!(arrives(&here, &there, "after the stream", round_trip * 2).await);
            let position = there.stream("jobs").append("second").await.expect("forwarded");
            let info = there.stream("jobs").info().expect("readable").expect("replicated");
            assert_eq!(info.last, position, "a forwarded append is visible when it returns");
            let claimed = there.consumer("workers").claim("worker").await.expect("forwarded");
            assert!(matches!(claimed, Claimed::Leased(_)), "{claimed:?}");

            b.reseed("a", Some("t")).await.expect("requested");
            assert!(there.seed_wish().is_some());
            sleep(round_trip * 12).await;
            assert!(there.seed_wish().is_none(), "{round_trip:?}: {:?}", b.status().peers);
            assert!(arrives(&here, &there, "after the seed", round_trip * 2).await);
        });
    }
}
