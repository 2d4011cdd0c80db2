//! Hubs with many shops, each of which has a tree of its own and reads the catalogue.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use prost::Message;
use tidewire_cluster::retirement::{RetireOptions, RetirementState, ReturnMode};
use tidewire_cluster::status::PeerState;
use tidewire_core::error::LinkError;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{Link, LinkReceiver, TappedTransport};
use tidewire_tests::{World, stream_items, virtual_time};
use tokio::time::{Instant, sleep};

use super::{CATALOGUE, MINUTE, SECOND, cluster, demand_calm, fleet, tree, tree_of};

struct CountingReceiver(Box<dyn LinkReceiver>, Arc<AtomicUsize>);

#[async_trait]
impl LinkReceiver for CountingReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let frame = self.0.receive().await?;
        self.1.fetch_add(frame.as_ref().map_or(0, Message::encoded_len), Ordering::Relaxed);
        Ok(frame)
    }
}

/// What a fleet costs one of its shops.
#[derive(Debug)]
struct ShopCost {
    /// The bytes that it has received while it connected, and during the work that followed.
    received_bytes: [usize; 2],
    /// For its own tree and the catalogue.
    tombstones: Vec<u64>,
    has_pinned_log: bool,
}

/// Lets the first shop and the hub work, while half of the other shops are offline and one keeps asking for fresh progress.
async fn cost_for_the_first_shop(world: &mut World) -> ShopCost {
    let (received, last) = (Arc::new(AtomicUsize::new(0)), world.sites.len() - 1);
    let counter = received.clone();
    world.sites[1].wrap_transport(move |inner| {
        let counter = counter.clone();
        let tap = move |link: Link| Link {
            receiver: Box::new(CountingReceiver(link.receiver, counter.clone())),
            ..link
        };
        Arc::new(TappedTransport::new(inner).on_dial(tap))
    });
    world.start_all().await;
    sleep(80 * SECOND).await;
    let connecting = received.swap(0, Ordering::Relaxed);
    (3..last).step_by(2).for_each(|shop| world.isolate(shop));
    let (catalogue, own) = (tree(world, 0), tree_of(world, 1, 1));
    for number in 0..5 {
        tree(world, last).reports().freshness().request();
        for tree in [&catalogue, &own] {
            tree.put(format!("key-{number}"), "value").await.expect("written");
            tree.delete(format!("key-{number}")).await.expect("written");
        }
        sleep(8 * SECOND).await;
    }
    sleep(2 * MINUTE).await;
    let working = received.load(Ordering::Relaxed);
    for name in [CATALOGUE, world.sites[1].id().as_str()] {
        cluster(world, 1).gc(name, false).await.expect("collected");
    }
    let trees = cluster(world, 1).status().trees;
    ShopCost {
        received_bytes: [connecting, working],
        tombstones: trees.iter().map(|tree| tree.dead.tombstones).collect(),
        has_pinned_log: trees.iter().any(|tree| tree.log.pinned_by.as_ref().is_some_and(|pin| pin.bytes > 0)),
    }
}

/// Retires the last shop while others are absent, and checks that all remaining copies become equal.
async fn retire_and_converge(world: &mut World, hubs: usize) {
    let lost = world.sites.len() - 1;
    for shop in hubs..=lost {
        tree_of(world, shop, shop).put("sale", "paid").await.expect("written");
        tree_of(world, shop, 0).put("refund", "due").await.expect("written");
    }
    tree(world, 0).put("price", "7").await.expect("written");
    sleep(5 * SECOND).await;
    world.sites[lost].crash().await;
    let name = world.sites[lost].id().to_string();
    let summary =
        cluster(world, 0).retire_peers(&[&name], &RetireOptions::default()).await.expect("announced");
    assert_eq!(summary.state, RetirementState::Complete, "{summary:?}");
    assert_eq!(summary.warnings, [""; 0]);
    sleep(40 * SECOND).await;
    demand_calm(world);

    world.network.heal_all();
    sleep(20 * SECOND).await;
    for hub in 0..hubs {
        assert!(cluster(world, hub).status().peers.iter().all(|link| link.state == PeerState::CaughtUp));
        for shop in hubs..lost {
            assert_eq!(tree(world, shop).digest().digest, tree(world, hub).digest().digest);
            assert_eq!(tree_of(world, shop, shop).digest().digest, tree_of(world, shop, hub).digest().digest);
            assert!(["sale", "refund"].iter().all(|key| tree_of(world, shop, hub).get(key).is_some()));
        }
        assert!(tree(world, hub).get("price").is_some() && tree_of(world, lost, hub).get("sale").is_some());
    }
    demand_calm(world);
}

#[test]
fn a_shop_costs_the_same_among_two_hundred_and_one_of_them_can_be_retired() {
    let among_two = virtual_time(async { cost_for_the_first_shop(&mut fleet(1, 2)).await });
    // Only the optimized build is fast enough for the whole fleet.
    let shops = if std::env::var_os("TIDEWIRE_ALL_SEEDS").is_some() { 200 } else { 20 };
    virtual_time(async {
        let mut world = fleet(1, shops);
        let among_many = cost_for_the_first_shop(&mut world).await;
        println!("with 2 shops: {among_two:?}; with {shops}: {among_many:?}");
        for (many, two) in among_many.received_bytes.into_iter().zip(among_two.received_bytes) {
            // Timestamps and checksums vary in length, and a window may hold one pulse more.
            assert!(many <= two + two / 10, "{among_many:?}, {among_two:?}");
        }
        for cost in [among_two, among_many] {
            assert!(cost.tombstones == [0, 0] && !cost.has_pinned_log, "{cost:?}");
        }
        demand_calm(&world);
        retire_and_converge(&mut world, 1).await;
    });
}

#[test]
fn a_shop_of_two_hubs_is_retired_while_another_is_absent() {
    virtual_time(async {
        let mut world = fleet(2, 3);
        world.start_all().await;
        sleep(20 * SECOND).await;
        world.isolate(2);
        retire_and_converge(&mut world, 2).await;
    });
}

#[test]
fn an_absent_shop_raises_no_alarm_on_a_new_hub_that_compares_or_on_a_site_behind_it() {
    virtual_time(async {
        let mut world = fleet(2, 2);
        for shop in [2, 3] {
            let ids = [1, shop].map(|site| world.sites[site].id().clone());
            world.sites[1].forget(&ids[1]);
            world.sites[shop].forget(&ids[0]);
            world.sites[0].configure_tree(ids[1].as_str(), |tree| tree.verify_every = Some(MINUTE.into()));
        }
        for site in 0..3 {
            world.start(site).await;
        }
        sleep(MINUTE).await;
        tree_of(&world, 2, 0).put("first", "1").await.expect("written");
        sleep(MINUTE).await;
        world.sites[2].stop().await;
        tree_of(&world, 2, 0).put("refund", "due").await.expect("written");
        for _ in 0..15 {
            sleep(MINUTE).await;
            demand_calm(&world);
        }
    });
}

#[test]
fn a_shop_that_waits_for_the_catalogue_is_answered_promptly() {
    virtual_time(async {
        let mut world = fleet(1, 1);
        world.start_all().await;
        sleep(80 * SECOND).await;
        let (hub, catalogue) = (world.sites[0].id().tag(), tree(&world, 1));
        catalogue.reports().freshness().request();
        for _ in 0..10 {
            let before = catalogue.frontier().get(hub);
            sleep(2 * SECOND).await;
            assert!(catalogue.frontier().get(hub) > before);
        }
        assert!(!tree(&world, 0).reports().freshness().is_requested(Instant::now()));
    });
}

#[test]
fn a_restart_of_the_hub_hides_no_lost_shop_and_raises_no_alarm_about_the_others() {
    virtual_time(async {
        let mut world = fleet(1, 2);
        for shop in [1, 2] {
            let id = world.sites[shop].id().clone();
            world.sites[0].exchange(&id, |peer| peer.expect_every = Some((20 * MINUTE).into()));
        }
        let last_contact = |world: &World| {
            let links = cluster(world, 0).status().peers.into_iter();
            links
                .filter(|link| link.id == "shop-002")
                .filter_map(|link| link.last_ack)
                .max()
                .expect("a contact")
        };
        world.start_all().await;
        sleep(25 * MINUTE).await;
        world.sites[2].crash().await;
        sleep(MINUTE).await;
        let before = last_contact(&world);
        for _ in 0..3 {
            world.sites[0].crash().await;
            world.start(0).await;
            assert!(last_contact(&world).abs_diff(before) <= 1_000);
            for _ in 0..60 {
                sleep(5 * SECOND).await;
                let mut problems = cluster(&world, 0).problems().into_iter();
                assert!(problems.all(|problem| problem.cause.as_deref() != Some("link.overdue")));
            }
        }
        world.sites[0].crash().await;
        sleep(25 * MINUTE).await;
        world.start(0).await;
        let mut overdue = BTreeSet::new();
        for _ in 0..30 {
            sleep(SECOND).await;
            let problems = cluster(&world, 0).problems().into_iter();
            let of_absence = problems.filter(|problem| problem.cause.as_deref() == Some("link.overdue"));
            overdue.extend(of_absence.filter_map(|problem| problem.subject.peer));
        }
        assert_eq!(Vec::from_iter(overdue), ["shop-002"]);
    });
}

#[test]
fn a_shop_is_readmitted_with_its_late_sales_and_streams_while_another_is_absent() {
    for hubs in [1, 2] {
        virtual_time(async {
            let (mut world, shop) = (fleet(hubs, 3), hubs);
            let name = world.sites[shop].id().to_string();
            world.start_all().await;
            sleep(20 * SECOND).await;
            let own = tree_of(&world, shop, shop);
            for path in ["receipts", "notes"] {
                own.stream(path).append("early").await.expect("appended");
            }
            sleep(5 * SECOND).await;
            world.sites[shop + 1].crash().await;
            world.isolate(shop);
            own.put("old-sale", "paid").await.expect("written");
            own.stream("receipts").append("late").await.expect("appended");
            sleep(MINUTE).await;
            let options = RetireOptions::default();
            let retired = cluster(&world, 0).retire_peers(&[&name], &options).await.expect("announced");
            assert_eq!(retired.state, RetirementState::Complete, "{retired:?}");
            tree_of(&world, shop, 0).stream("notes").append("continued").await.expect("appended");
            sleep(3 * MINUTE).await;
            own.put("sale", "paid").await.expect("written");
            world.network.heal_all();
            sleep(15 * SECOND).await;

            let (hub, mut mode) = (cluster(&world, 0), ReturnMode::Begin);
            let summary = loop {
                let summary = hub.complete_return(&name, mode).await.expect("answered");
                if summary.state != RetirementState::InProgress {
                    break summary;
                }
                mode = ReturnMode::Continue;
            };
            assert_eq!(summary.state, RetirementState::Complete, "{summary:?}");
            for key in ["old-sale", "sale"] {
                assert!((0..hubs).all(|hub| tree_of(&world, shop, hub).get(key).is_some()), "{key}");
            }
            tree(&world, 0).put("price", "7").await.expect("written");
            sleep(MINUTE).await;
            assert!(tree(&world, shop).get("price").is_some());
            let homes =
                ["receipts", "notes"].map(|path| own.stream(path).existing().expect("it exists").home);
            assert_eq!(homes, [name, world.sites[0].id().to_string()]);
            assert_eq!(stream_items(&own, "receipts").0.len(), 2);
            demand_calm(&world);
        });
    }
}
