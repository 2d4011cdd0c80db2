//! One site opens the links of both directions.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use tidewire_cluster::config::{Dial, TreeRight};
use tidewire_cluster::status::{Direction, PeerState};
use tidewire_core::error::LinkError;
use tidewire_core::limits::Limits;
use tidewire_core::transport::offers::is_offer;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, PeerIdentity, TappedTransport};
use tidewire_tests::{Plan, SharedSink, World, seeds, virtual_time};
use tokio::time::{Instant, sleep};

use super::{MINUTE, SECOND, cluster, problems, reverse, tree};

const HUB: usize = 0;
const SHOP: usize = 1;

fn pair() -> World {
    let mut world = World::with_default_peers(1, 2, &Limits::default());
    world.network.set_default(SECOND / 10, SECOND / 10, 0.0);
    reverse(&mut world, HUB, SHOP);
    world
}

fn link(world: &World, at: usize, direction: Direction) -> (PeerState, String) {
    let link = cluster(world, at).status().peers.into_iter().find(|link| link.direction == direction);
    link.map(|link| (link.state, link.reason.unwrap_or_default())).expect("a link")
}

async fn demand_delivery(world: &World, key: &str, patience: Duration) {
    tree(world, HUB).put(key.to_owned(), "value").await.expect("written");
    world
        .eventually(patience, SECOND / 10, "the shop gets the write", || tree(world, SHOP).get(key).is_some())
        .await;
}

/// The calls that a transport gets for its links, and its answers.
#[derive(Default)]
struct Calls {
    offers: AtomicUsize,
    hellos: AtomicUsize,
    admissions: AtomicUsize,
    outdated_checks: AtomicUsize,
    /// The links that were opened before this number changed are outdated.
    generation: AtomicUsize,
    identity: Option<PeerIdentity>,
    /// Whether an offer arrives as the malformed comparison for which an older release takes it.
    is_older: AtomicBool,
}

struct Observed {
    inner: Box<dyn LinkReceiver>,
    calls: Arc<Calls>,
    generation: usize,
}

#[async_trait]
impl LinkReceiver for Observed {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let mut frame = self.inner.receive().await?;
        let Some(received) = &mut frame else { return Ok(None) };
        self.calls.offers.fetch_add(is_offer(received).into(), Ordering::Relaxed);
        self.calls.hellos.fetch_add(matches!(received.body, Some(Body::Hello(_))).into(), Ordering::Relaxed);
        if is_offer(received) && self.calls.is_older.load(Ordering::Relaxed) {
            let hello = Some(wire::Hello { protocol_min: 1, protocol_max: 1, ..Default::default() });
            received.body = Some(Body::DigestRequest(wire::DigestRequest { hello, ..Default::default() }));
        }
        Ok(frame)
    }

    fn admitted(&mut self) {
        self.calls.admissions.fetch_add(1, Ordering::Relaxed);
    }

    fn is_outdated(&self) -> bool {
        self.calls.outdated_checks.fetch_add(1, Ordering::Relaxed);
        self.generation < self.calls.generation.load(Ordering::Relaxed)
    }

    fn identity(&self) -> Option<&PeerIdentity> {
        self.calls.identity.as_ref()
    }
}

fn observe(world: &mut World, at: usize, calls: Calls) -> Arc<Calls> {
    let calls = Arc::new(calls);
    let shared = calls.clone();
    let tap = move |link: Link| {
        let (calls, generation) = (shared.clone(), shared.generation.load(Ordering::Relaxed));
        Link { receiver: Box::new(Observed { inner: link.receiver, calls, generation }), ..link }
    };
    world.sites[at].wrap_transport(move |inner| {
        Arc::new(TappedTransport::new(inner).on_dial(tap.clone()).on_accept(tap.clone()))
    });
    calls
}

#[test]
fn sites_converge_over_reversed_links_whatever_fails() {
    for seed in seeds(10) {
        let plan = Plan {
            sites: 3,
            writers: 2,
            keys: 2 + seed % 17,
            duration: 3 * SECOND,
            fault_every: Duration::from_millis(200),
        };
        virtual_time(async {
            let mut world = World::new(seed, plan.sites);
            for (hub, shop) in [(0, 1), (2, 0), (2, 1)] {
                reverse(&mut world, hub, shop);
            }
            world.run(&plan).await;
            world.demand_verbatim().await;
            world.demand_causal_order().await;
        });
    }
}

#[test]
fn a_seed_and_a_takeover_cross_a_reversed_link() {
    virtual_time(async {
        let mut world = pair();
        world.start_all().await;
        let sink = SharedSink::new("export", "a", 1);
        sink.add_to_all(&world).await;
        demand_delivery(&world, "first", 5 * SECOND).await;

        cluster(&world, SHOP).reseed("a", None).await.expect("requested");
        world.eventually(MINUTE, SECOND, "the seed ends", || problems(&world, SHOP).is_empty()).await;
        for site in [SHOP, HUB] {
            sink.take_over(&world.sites[site]).await.expect("taken over");
            let owner = Some(world.sites[site].id().to_string());
            let knows = |site| sink.status(site).is_some_and(|status| status.owner == owner);
            world
                .eventually(5 * SECOND, SECOND, "both know the owner", || world.sites.iter().all(knows))
                .await;
        }
        demand_delivery(&world, "second", 5 * SECOND).await;
    });
}

#[test]
fn twenty_trees_connect_on_a_slow_line_without_a_problem() {
    virtual_time(async {
        let mut world = pair();
        for site in &mut world.sites {
            (1..20).for_each(|number| site.add_tree(&format!("tree-{number}")));
        }
        let (hub, shop) = (world.sites[HUB].id().clone(), world.sites[SHOP].id().clone());
        world.network.set_delay(&hub, &shop, SECOND * 3 / 10, SECOND * 3 / 10);
        world.network.set_rate(&hub, &shop, 8_000);
        world.start_all().await;
        let is_connected =
            || cluster(&world, HUB).status().peers.iter().all(|link| link.state == PeerState::CaughtUp);
        world.eventually(40 * SECOND, SECOND, "all links open", is_connected).await;
        sleep(5 * SECOND).await;
        assert_eq!([HUB, SHOP].map(|site| problems(&world, site)), [[""; 0], [""; 0]]);
    });
}

/// Returns what the hub says of its link to the shop after `order` has run on the shop.
fn refusal(
    is_reversed: bool,
    prepare: impl Fn(&mut World),
    order: impl AsyncFn(&World),
) -> (PeerState, String) {
    virtual_time(async {
        let mut world =
            if is_reversed { pair() } else { World::with_default_peers(1, 2, &Limits::default()) };
        prepare(&mut world);
        world.start_all().await;
        sleep(5 * SECOND).await;
        order(&world).await;
        tree(&world, HUB).put("key", "value").await.expect("written");
        sleep(MINUTE).await;
        assert_eq!(tree(&world, SHOP).get("key"), None);
        link(&world, HUB, Direction::Send)
    })
}

#[test]
fn a_pause_a_seal_and_missing_rights_are_refused_as_on_any_link() {
    let pause = async |world: &World| cluster(world, SHOP).pause_peer("a").await.expect("paused");
    let seal = async |world: &World| {
        pause(world).await;
        sleep(SECOND).await;
        cluster(world, SHOP).seal_peer("a").await.expect("sealed");
    };
    let forbid = |world: &mut World| {
        let (hub, right) =
            (world.sites[HUB].id().clone(), TreeRight { tree: "t".to_owned(), read: true, write: false });
        world.sites[SHOP].exchange(&hub, |peer| peer.rights = vec![right.clone()]);
    };
    let [usual, reversed] = [false, true].map(|is_reversed| {
        [
            refusal(is_reversed, |_| {}, pause),
            refusal(is_reversed, |_| {}, seal),
            refusal(is_reversed, forbid, async |_| {}),
        ]
    });
    assert_eq!(reversed, usual);
    assert_eq!(usual.map(|(state, _)| state), [PeerState::Paused, PeerState::Refused, PeerState::Refused]);
}

#[test]
fn nothing_is_sent_to_an_end_with_the_certificate_of_another_site() {
    for checker in [HUB, SHOP] {
        virtual_time(async {
            let mut world = pair();
            let identity =
                PeerIdentity { uris: vec!["tidewire://cluster/thief".to_owned()], ..Default::default() };
            let checking =
                observe(&mut world, checker, Calls { identity: Some(identity), ..Calls::default() });
            let checked = observe(&mut world, HUB + SHOP - checker, Calls::default());
            world.start_all().await;
            tree(&world, HUB).put("key", "value").await.expect("written");
            sleep(MINUTE).await;
            let (state, reason) = link(&world, SHOP, Direction::Receive);
            assert!(state == PeerState::Refused && reason.starts_with("wrong_certificate"), "{reason}");
            assert_eq!([&checked.hellos, &checked.offers, &checking.admissions].map(count), [0; 3]);
        });
    }
}

fn count(calls: &AtomicUsize) -> usize {
    calls.load(Ordering::Relaxed)
}

#[test]
fn each_transport_gets_only_the_calls_of_its_own_end_and_outdated_links_are_replaced() {
    virtual_time(async {
        let mut world = pair();
        let [hub, shop] = [HUB, SHOP].map(|site| observe(&mut world, site, Calls::default()));
        world.start_all().await;
        demand_delivery(&world, "first", 5 * SECOND).await;
        sleep(MINUTE).await;
        assert_eq!([&hub.offers, &hub.hellos, &hub.admissions, &shop.hellos].map(count), [2, 1, 3, 1]);

        shop.generation.store(1, Ordering::Relaxed);
        for _ in 0..30 {
            sleep(SECOND).await;
            assert_eq!([HUB, SHOP].map(|site| problems(&world, site)), [[""; 0], [""; 0]]);
        }
        assert_eq!([&hub.hellos, &shop.hellos].map(count), [2, 2], "each direction has a new link");
        assert_eq!([&hub.outdated_checks, &shop.admissions].map(count), [0, 0]);
        demand_delivery(&world, "second", SECOND).await;
    });
}

#[test]
fn sites_without_the_setting_make_no_offers() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &Limits::default());
        let calls = [HUB, SHOP].map(|site| observe(&mut world, site, Calls::default()));
        world.start_all().await;
        demand_delivery(&world, "key", 5 * SECOND).await;
        assert_eq!(calls.map(|calls| count(&calls.offers)), [0, 0]);
        let stored = cluster(&world, HUB).peers().remove(0).peer.expect("a peer");
        assert!(
            !serde_json::to_string(&stored).expect("plain data").contains("dial"),
            "older releases can read it"
        );
    });
}

#[test]
fn a_shop_says_what_to_do_if_its_hub_is_older_or_does_not_expect_its_calls() {
    for (is_older, advice) in [(true, "upgrade a"), (false, "on a, set dial = \"in\" for b")] {
        virtual_time(async {
            let mut world = pair();
            let shop = world.sites[SHOP].id().clone();
            world.sites[HUB].exchange(&shop, |peer| (peer.dial, peer.send) = (Dial::Both, false));
            observe(&mut world, HUB, Calls { is_older: is_older.into(), ..Calls::default() });
            world.start_all().await;
            tree(&world, SHOP).put("sale", "paid").await.expect("written");
            sleep(MINUTE).await;
            assert!(
                problems(&world, SHOP).iter().any(|problem| problem.contains(advice)),
                "{:?}",
                problems(&world, SHOP)
            );
            assert!(tree(&world, HUB).get("sale").is_some(), "the shop's own links work");
        });
    }
}

#[test]
fn an_absence_is_no_problem_until_it_is_overdue_and_writes_flow_soon_after_it() {
    virtual_time(async {
        let mut world = pair();
        let ids = [HUB, SHOP].map(|site| world.sites[site].id().clone());
        for (site, other) in [(HUB, &ids[SHOP]), (SHOP, &ids[HUB])] {
            world.sites[site].exchange(other, |peer| peer.expect_every = Some((20 * MINUTE).into()));
        }
        world.start_all().await;
        demand_delivery(&world, "first", 5 * SECOND).await;
        let demand_calm = async |time: Duration| {
            let end = Instant::now() + time;
            while Instant::now() < end {
                assert_eq!([HUB, SHOP].map(|site| problems(&world, site)), [[""; 0], [""; 0]]);
                sleep(SECOND).await;
            }
        };
        sleep(5 * SECOND).await;

        world.network.cut(&ids[HUB], &ids[SHOP]);
        tree(&world, HUB).put("refund", "due").await.expect("written");
        tree(&world, SHOP).put("sale", "paid").await.expect("written");
        tree(&world, SHOP).delete("first").await.expect("written");
        demand_calm(19 * MINUTE).await;
        assert_eq!(link(&world, HUB, Direction::Send).0, PeerState::Connecting);
        world.network.heal_all();
        demand_calm(10 * SECOND).await;
        assert!(tree(&world, HUB).get("sale").is_some() && tree(&world, SHOP).get("refund").is_some());

        world.network.cut(&ids[HUB], &ids[SHOP]);
        demand_calm(19 * MINUTE).await;
        sleep(2 * MINUTE).await;
        for site in [HUB, SHOP] {
            let causes: Vec<_> =
                cluster(&world, site).problems().into_iter().filter_map(|it| it.cause).collect();
            assert_eq!(causes, ["link.overdue"], "although no write is pending");
        }
        world.network.heal_all();
        sleep(10 * SECOND).await;
        demand_calm(MINUTE).await;
    });
}
