//! Hubs change the settings of their shops, and show what the shops report.

use tidewire_cluster::Cluster;
use tidewire_cluster::config::{EdgeSettings, HubAddress, Peer, TreeConfig, TreeRight};
use tidewire_cluster::retirement::{RetireOptions, RetirementState};
use tidewire_cluster::status::{EdgeState, EdgeStatus};
use tidewire_core::error::ErrorKind;
use tidewire_core::id::ClusterId;
use tidewire_core::limits::MAX_KNOWN_CLUSTERS;
use tidewire_core::random::Random;
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

use super::{CATALOGUE, MINUTE, SECOND, cluster, demand_calm, fleet, problems, tree_of};

const PRICES: &str = "prices";

/// Starts a fleet whose shops list their hubs, and whose hubs have stored their shops, as after `invite --edge`.
async fn managed(hubs: usize, shops: usize) -> World {
    let mut world = fleet(hubs, shops);
    (0..hubs).for_each(|hub| world.sites[hub].add_tree(PRICES));
    world.sites[hubs..].iter_mut().for_each(|shop| shop.lists_peers = true);
    world.start_all().await;
    for hub in 0..hubs {
        for peer in cluster(&world, hub).peers().into_iter().filter_map(|member| member.peer) {
            if peer.url.is_none() {
                cluster(&world, hub).remove_peer(&peer.id).await.expect("removed");
                world.sites[hub].forget(&ClusterId::new(&peer.id).expect("a name"));
                cluster(&world, hub).keep_peer(peer).await.expect("stored");
            }
        }
    }
    sleep(MINUTE).await;
    demand_calm(&world);
    world
}

/// Returns settings with the shop's present hubs, and with these shared trees.
fn settings(world: &World, shop: usize, number: u64, reads: &[&str]) -> EdgeSettings {
    let name = world.sites[shop].id().as_str();
    let hubs = world.sites.iter().take_while(|site| !site.id().as_str().starts_with("shop"));
    let hubs = hubs.map(|hub| HubAddress::of(&Peer::new(hub.id().as_str(), format!("mem://{}", hub.id()))));
    let of_hub = cluster(world, 0).tree_members();
    let tree =
        |name: &str| of_hub.iter().find(|tree| tree.name == name).and_then(|tree| tree.settings.clone());
    let trees =
        [name].iter().chain(reads).map(|name| tree(name).unwrap_or_else(|| TreeConfig::new(*name))).collect();
    EdgeSettings { number, trees, hubs: hubs.collect() }
}

async fn set(world: &World, hub: usize, shop: usize, settings: &EdgeSettings) {
    cluster(world, hub).set_edge(world.sites[shop].id().as_str(), settings).await.expect("stored");
}

fn edge(world: &World, hub: usize, shop: usize) -> EdgeStatus {
    let mut edges = cluster(world, hub).edges().into_iter();
    edges.find(|edge| edge.id == world.sites[shop].id().as_str()).expect("it is listed")
}

fn shared_trees(shop: &Cluster) -> Vec<String> {
    let names = shop.tree_members().into_iter().map(|tree| tree.name);
    names.filter(|name| name != shop.id().as_str()).collect()
}

fn causes(site: &Cluster) -> Vec<String> {
    site.problems().into_iter().filter_map(|problem| problem.cause).collect()
}

#[test]
fn a_shared_tree_is_added_and_dropped_without_an_alarm_and_an_absent_shop_follows_later() {
    virtual_time(async {
        let mut world = managed(2, 2).await;
        cluster(&world, 0).find_tree(PRICES).expect("open").put("tea", "3").await.expect("written");
        world.sites[3].crash().await;
        for (number, reads) in [(1, &[PRICES, CATALOGUE][..]), (2, &[CATALOGUE]), (3, &[PRICES, CATALOGUE])] {
            for (hub, shop) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
                set(&world, hub, shop, &settings(&world, shop, number, reads)).await;
            }
            for _ in 0..200 {
                sleep(SECOND / 10).await;
                assert_eq!(
                    [problems(&world, 0), problems(&world, 1)].concat(),
                    [""; 0],
                    "after change {number}"
                );
            }
            assert_eq!(shared_trees(cluster(&world, 2)), reads);
            assert_eq!((edge(&world, 1, 2).pending.len(), edge(&world, 1, 3).pending.len()), (0, 1));
        }
        world.sites[3].start().await.expect("starts");
        sleep(20 * SECOND).await;
        // Neither a reload nor a restart without a line brings the settings of the file back.
        world.sites[2].reload().await.expect("reloaded");
        world.sites[3].crash().await;
        world.isolate(3);
        world.sites[3].start().await.expect("starts");
        for shop in [2, 3] {
            let prices = cluster(&world, shop).find_tree(PRICES).expect("it has the tree");
            assert!(prices.fetch("tea").await.expect("served").is_some());
            assert_eq!(prices.put("tea", "0").await.expect_err("read-only").kind(), ErrorKind::Refused);
        }
        demand_calm(&world);
    });
}

#[test]
fn shops_that_are_killed_during_changes_end_in_the_wanted_state_with_all_their_sales() {
    for seed in 0..4 {
        println!("seed {seed}");
        virtual_time(async {
            let (mut world, random) = (managed(2, 2).await, Random::from_seed(seed));
            let (mut reads, mut sales) = (&[][..], Vec::new());
            for number in 1..=12 {
                reads = [&[CATALOGUE][..], &[PRICES, CATALOGUE]][(random.next_u64() % 2) as usize];
                // One hub may miss a change, but not the last one.
                let missed = (number < 12).then(|| (random.next_u64() % 4) as usize);
                for hub in (0..2).filter(|hub| Some(*hub) != missed) {
                    for shop in [2, 3] {
                        set(&world, hub, shop, &settings(&world, shop, number, reads)).await;
                    }
                }
                let shop = 2 + (random.next_u64() % 2) as usize;
                tree_of(&world, shop, shop).put(format!("sale-{number}"), "paid").await.expect("a sale");
                sales.push((shop, format!("sale-{number}")));
                sleep(SECOND / 1_000 * (random.next_u64() % 1_500) as u32).await;
                world.sites[shop].crash().await;
                world.sites[shop].start().await.expect("starts");
            }
            sleep(2 * MINUTE).await;
            for shop in [2, 3] {
                assert_eq!(shared_trees(cluster(&world, shop)), reads);
                assert_eq!(edge(&world, 0, shop).pending, [""; 0]);
            }
            assert!(sales.iter().all(|(shop, sale)| tree_of(&world, *shop, 1).get(sale).is_some()));
            demand_calm(&world);
        });
    }
}

#[test]
fn a_change_that_a_shop_cannot_apply_leaves_it_as_it_was_and_is_named_on_the_hub() {
    virtual_time(async {
        let mut world = managed(1, 1).await;
        world.sites[1].stop().await;
        world.sites[1].add_tree(PRICES);
        world.sites[1].start().await.expect("starts");
        set(&world, 0, 1, &settings(&world, 1, 5, &[CATALOGUE, PRICES])).await;
        sleep(MINUTE).await;
        assert_eq!(causes(cluster(&world, 0)), ["edge.change_refused"]);
        assert!(problems(&world, 0)[0].contains("shop-001 says: it has a tree prices of its own"));
        cluster(&world, 1).find_tree(PRICES).expect("open").put("own", "1").await.expect("still its own");

        let older = settings(&world, 1, 4, &[CATALOGUE]);
        assert_eq!(
            cluster(&world, 0).set_edge("shop-001", &older).await.expect_err("older").kind(),
            ErrorKind::Conflict
        );
        set(&world, 0, 1, &EdgeSettings { number: 6, ..older }).await;
        sleep(10 * SECOND).await;
        demand_calm(&world);
        assert_eq!(shared_trees(cluster(&world, 1)), [PRICES, CATALOGUE]);
    });
}

#[test]
fn a_shop_stops_serving_a_tree_that_is_no_longer_sent_and_keeps_its_copy() {
    virtual_time(async {
        let mut world = managed(1, 1).await;
        super::tree(&world, 0).put("coffee", "3").await.expect("written");
        sleep(5 * SECOND).await;
        let peer = cluster(&world, 0).peers().remove(0).peer.expect("a peer");
        cluster(&world, 0)
            .set_peer(Peer { rights: peer.rights[..1].to_vec(), ..peer.clone() })
            .await
            .expect("changed");
        sleep(20 * SECOND).await;
        assert_eq!(causes(cluster(&world, 0)), ["edge.reported"]);
        world.sites[1].crash().await;
        world.isolate(1);
        world.sites[1].start().await.expect("starts");
        assert_eq!(causes(cluster(&world, 1)), ["edge.tree_withdrawn"]);
        super::tree(&world, 1).fetch("coffee").await.expect_err("the price is frozen");

        world.network.heal_all();
        cluster(&world, 0).set_peer(peer).await.expect("changed");
        sleep(MINUTE).await;
        assert!(super::tree(&world, 1).fetch("coffee").await.expect("served").is_some());
        demand_calm(&world);
    });
}

#[test]
fn a_paused_shop_is_told_nothing_and_a_peer_that_may_read_more_is_no_hub() {
    virtual_time(async {
        let mut world = managed(1, 2).await;
        cluster(&world, 0).pause_peer("shop-001").await.expect("paused");
        let hub = world.sites[0].id().clone();
        world.sites[2].exchange(&hub, |peer| peer.rights.iter_mut().for_each(|right| right.read = true));
        world.sites[2].reload().await.expect("reloaded");
        for shop in [1, 2] {
            set(&world, 0, shop, &settings(&world, shop, 1, &[CATALOGUE, PRICES])).await;
        }
        sleep(MINUTE).await;
        assert_eq!([1, 2].map(|shop| shared_trees(cluster(&world, shop))), [[CATALOGUE]; 2]);
        assert!(edge(&world, 0, 2).refusal.is_some(), "the hub must not wait in silence");
        cluster(&world, 0).resume_peer("shop-001").await.expect("resumed");
        sleep(MINUTE).await;
        assert_eq!(shared_trees(cluster(&world, 1)), [PRICES, CATALOGUE]);
    });
}

#[test]
fn shops_learn_nothing_of_the_retirement_of_others_and_share_one_problem_when_overdue() {
    virtual_time(async {
        let mut world = fleet(2, 7);
        for shop in 2..9 {
            let id = world.sites[shop].id().clone();
            world.sites[0].exchange(&id, |peer| peer.expect_every = Some(MINUTE.into()));
        }
        world.start_all().await;
        sleep(20 * SECOND).await;
        for shop in &mut world.sites[3..9] {
            shop.crash().await;
        }
        sleep(2 * MINUTE).await;
        assert_eq!(
            (causes(cluster(&world, 0)), edge(&world, 0, 8).state),
            (vec!["link.overdue".to_owned()], EdgeState::Overdue)
        );

        let lost = ["shop-003", "shop-004", "shop-005", "shop-006", "shop-007", "shop-008"];
        let report =
            cluster(&world, 0).retire_peers(&lost, &RetireOptions::default()).await.expect("announced");
        assert_eq!(report.state, RetirementState::Complete, "{report:?}");
        sleep(MINUTE).await;
        assert_eq!([0, 1, 2].map(|site| cluster(&world, site).retirements().len()), [6, 6, 0]);
        assert_eq!(cluster(&world, 1).edges().len(), 1);
        demand_calm(&world);
    });
}

#[test]
fn the_limit_on_sites_applies_to_the_writers_of_one_tree() {
    virtual_time(async {
        let mut world = fleet(1, 0);
        world.start_all().await;
        let peer = |number: usize, write| Peer {
            rights: vec![TreeRight { tree: CATALOGUE.to_owned(), read: false, write }],
            ..Peer::dialling_in(format!("shop-{number}"))
        };
        for number in 1..MAX_KNOWN_CLUSTERS + 10 {
            cluster(&world, 0).add_peer(peer(number, number > 10)).await.expect("there is room");
        }
        let refusal = cluster(&world, 0).add_peer(peer(0, true)).await.expect_err("the tree is full");
        assert!(refusal.to_string().contains("256 peers would take part in tree t"), "{refusal}");
        cluster(&world, 0).seal_peer("shop-11").await.expect("sealed");
        cluster(&world, 0).add_peer(peer(0, true)).await.expect("a sealed site takes up no room");
    });
}
