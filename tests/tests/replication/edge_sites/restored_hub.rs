//! A hub that is restored from a backup, or has none, recovers from its shops.

use tempfile::TempDir;
use tidewire_cluster::config::Forward;
use tidewire_cluster::internal::{Members, MembersFile};
use tidewire_cluster::status::HealthProblem;
use tidewire_tests::{SimClock, Site, World, virtual_time};
use tokio::time::{Instant, sleep};

use super::{
    CATALOGUE, MINUTE, SECOND, cluster, demand_calm, fill_log, fleet_with, problems, short_logs, tree,
    tree_of, trim_log,
};

async fn started(hubs: usize, shops: usize) -> World {
    let mut world = fleet_with(1, (hubs, shops), &short_logs(), true);
    world.start_all().await;
    sleep(20 * SECOND).await;
    world
}

/// Backs up the first hub, runs `later`, and restores the hub.
async fn restore_after(world: &mut World, later: impl AsyncFnOnce(&mut World)) {
    sleep(5 * SECOND).await;
    let backup = world.sites[0].take_backup().await.expect("backed up");
    later(world).await;
    world.sites[0].crash().await;
    world.sites[0].restore_backup(backup).await;
    world.start(0).await;
}

/// Sells something, and trims it from the shop's log.
async fn sell_and_trim(world: &World, shop: usize) {
    let own = tree_of(world, shop, shop);
    own.put("sale", "paid").await.expect("written");
    fill_log(&own).await;
    sleep(MINUTE).await;
    assert!(trim_log(cluster(world, shop), &own).await);
}

fn problem(world: &World, cause: &str) -> HealthProblem {
    let found = cluster(world, 0).problems().into_iter().find(|it| it.cause.as_deref() == Some(cause));
    found.unwrap_or_else(|| panic!("no {cause}: {:?}", problems(world, 0)))
}

fn catalogue(world: &World, at: usize) -> Vec<String> {
    let rows = tree(world, at).scan(b"", None, usize::MAX).into_iter();
    rows.map(|row| format!("{}={}", row.key.escape_ascii(), row.value.escape_ascii())).collect()
}

/// Restores the only hub after changes of every kind. The second shop is off at the restore.
async fn with_lost_prices() -> World {
    let mut world = started(1, 2).await;
    for key in ["bread", "cake", "coffee"] {
        tree(&world, 0).put(key, "1").await.expect("written");
    }
    tree(&world, 0).increment("stock", 5).await.expect("written");
    restore_after(&mut world, async |world| {
        let prices = tree(world, 0);
        prices.put("coffee", "2").await.expect("written");
        prices.put("tea", "2").await.expect("written");
        prices.delete("bread").await.expect("deleted");
        prices.delete_range("ca", "cb").await.expect("deleted");
        prices.increment("stock", 2).await.expect("written");
        sleep(5 * SECOND).await;
        world.sites[2].crash().await;
    })
    .await;
    sleep(MINUTE).await;
    let found = problems(&world, 0).concat();
    assert!(!found.contains("seal") && !found.contains("retire"), "{found}");
    tree(&world, 0).put("milk", "3").await.expect_err("it waits for a decision");
    world
}

#[test]
fn a_shop_seeds_its_own_tree_and_an_absent_one_holds_up_nothing_else() {
    virtual_time(async {
        let mut world = started(1, 2).await;
        restore_after(&mut world, async |world| {
            for shop in [1, 2] {
                tree_of(world, shop, 0).put("refund", "due").await.expect("written");
                sell_and_trim(world, shop).await;
            }
            world.sites[2].crash().await;
        })
        .await;
        // The second round shows that a restart does not make the hub wait again.
        for _ in 0..2 {
            sleep(MINUTE).await;
            tree(&world, 0).put("price", "7").await.expect("written");
            tree_of(&world, 1, 0).put("note", "1").await.expect("written");
            assert!(["sale", "refund"].iter().all(|key| tree_of(&world, 1, 0).get(key).is_some()));
            tree_of(&world, 2, 0).put("note", "1").await.expect_err("it waits for its shop");
            assert!(!problem(&world, "restore.edge_trees").blocks_readiness);
            assert_eq!(problems(&world, 0).len(), 1, "{:?}", problems(&world, 0));
            world.sites[0].crash().await;
            world.start(0).await;
        }
        world.start(2).await;
        sleep(MINUTE).await;
        assert!(["sale", "refund"].iter().all(|key| tree_of(&world, 2, 0).get(key).is_some()));
        assert_eq!(catalogue(&world, 2), ["price=7"]);
        demand_calm(&world);
    });
}

#[test]
fn a_shared_tree_waits_for_at_least_one_reader() {
    virtual_time(async {
        let mut world = started(1, 1).await;
        restore_after(&mut world, async |world| world.sites[1].crash().await).await;
        sleep(5 * MINUTE).await;
        tree(&world, 0).put("price", "7").await.expect_err("no reader has called");
        world.start(1).await;
        sleep(MINUTE).await;
        tree(&world, 0).put("price", "7").await.expect("written");
        demand_calm(&world);
    });
}

#[test]
fn lost_prices_are_fetched_once_from_a_trusted_shop() {
    virtual_time(async {
        let mut world = with_lost_prices().await;
        let advice = problem(&world, "restore.only_readers_have_writes").to_string();
        assert!(advice.contains("tidewire peers reseed shop-001 --tree t"), "{advice}");
        cluster(&world, 0).reseed("shop-001", Some(CATALOGUE)).await.expect("fetched");
        sleep(MINUTE).await;
        tree(&world, 0).put("milk", "3").await.expect("written");
        world.start(2).await;
        sleep(MINUTE).await;
        for at in 0..3 {
            assert_eq!(catalogue(&world, at), ["coffee=2", "milk=3", "stock=7", "tea=2"], "on {at}");
        }
        demand_calm(&world);
        cluster(&world, 0).reseed("shop-001", Some(CATALOGUE)).await.expect_err("nothing is lost now");
    });
}

#[test]
fn after_an_accepted_loss_every_shop_gets_the_copy_of_the_hub() {
    virtual_time(async {
        let mut world = with_lost_prices().await;
        let id = problem(&world, "restore.only_readers_have_writes").id;
        cluster(&world, 0).accept_problem(&id).await.expect("accepted");
        sleep(MINUTE).await;
        tree(&world, 0).put("milk", "3").await.expect("written");
        tree(&world, 0).increment("stock", 1).await.expect("written");
        world.sites[0].crash().await;
        world.start(2).await;
        assert_eq!(catalogue(&world, 2), ["coffee=2", "stock=7", "tea=2"]);
        world.start(0).await;
        sleep(MINUTE).await;
        for _ in 0..2 {
            for at in 0..3 {
                let wanted = ["bread=1", "cake=1", "coffee=1", "milk=3", "stock=6"];
                assert_eq!(catalogue(&world, at), wanted, "on {at}: {:?}", problems(&world, at));
                world.sites[at].crash().await;
                world.start(at).await;
            }
            sleep(MINUTE).await;
        }
        tree(&world, 0).put("tea", "4").await.expect("written");
        let id = problem(&world, "restore.replaced_copy").id;
        cluster(&world, 0).accept_problem(&id).await.expect("accepted");
        sleep(3 * MINUTE).await;
        assert!((1..3).all(|shop| catalogue(&world, shop) == catalogue(&world, 0)));
        demand_calm(&world);
    });
}

#[test]
fn a_second_hub_returns_the_prices_and_its_rows_arrive_only_from_there() {
    virtual_time(async {
        let mut world = started(2, 2).await;
        restore_after(&mut world, async |world| {
            tree(world, 0).put("price", "7").await.expect("written");
            tree_of(world, 2, 1).put("refund", "due").await.expect("written");
            sell_and_trim(world, 2).await;
            world.sites[3].crash().await;
            world.network.cut(world.sites[0].id(), world.sites[1].id());
        })
        .await;
        sleep(2 * MINUTE).await;
        assert!(tree_of(&world, 2, 0).get("refund").is_none());
        world.network.heal_all();
        sleep(2 * MINUTE).await;
        assert!(["sale", "refund"].iter().all(|key| tree_of(&world, 2, 0).get(key).is_some()));
        tree(&world, 0).put("milk", "3").await.expect("written");
        assert_eq!(catalogue(&world, 0), ["milk=3", "price=7"]);
        world.start(3).await;
        sleep(MINUTE).await;
        demand_calm(&world);
    });
}

#[test]
fn the_seed_of_a_stolen_shop_brings_no_write_of_another_site_and_no_shared_tree() {
    virtual_time(async {
        let mut world = started(1, 1).await;
        tree(&world, 0).put("price", "7").await.expect("written");
        restore_after(&mut world, async |world| {
            sleep(5 * SECOND).await;
            sell_and_trim(world, 1).await;
            // The thief gives the shop every right, and a peer of its own.
            world.sites[0].crash().await;
            world.sites[1].stop().await;
            let (clock, random) = (SimClock::new(Instant::now(), 0), world.random.fork());
            world.sites.push(Site::new("thief", &world.network, clock, random, short_logs()));
            let ids = [0, 1, 2].map(|at| world.sites[at].id().clone());
            world.sites[2].add_tree(ids[1].as_str());
            world.sites[2].link(&ids[1], true, Forward::OnDemand);
            world.sites[1].link(&ids[2], true, Forward::OnDemand);
            world.sites[1].exchange(&ids[0], |peer| peer.rights.clear());
            world.start(1).await;
            world.start(2).await;
            sleep(MINUTE).await;
            tree_of(world, 1, 2).put("forged", "1").await.expect("written");
            tree(world, 1).put("price", "0").await.expect("written");
            sleep(5 * SECOND).await;
            assert!(tree_of(world, 1, 1).get("forged").is_some());
        })
        .await;
        sleep(5 * MINUTE).await;
        assert!(tree_of(&world, 1, 0).get("forged").is_none());
        assert!(tree(&world, 0).get("price").is_none_or(|price| price.value == "7"));
        let found = problems(&world, 0).concat();
        assert!(found.contains("must first arrive from that site"), "{found}");
    });
}

/// Returns a folder with the `members.toml` of a hub.
#[expect(clippy::disallowed_methods, reason = "a site reads this file from the real file system")]
fn members_of(shops: &[&str]) -> TempDir {
    let entry = |shop| {
        format!(
            "[[trees]]\nname = '{shop}'\npartitions = 4\n[[peers]]\nid = '{shop}'\ndial = 'in'\nexpect_every = '7d'\n\
             accept_forwarded = false\nrights = [{{ tree = '{shop}' }}, {{ tree = 't', write = false }}]\n"
        )
    };
    let folder = TempDir::new().expect("a folder");
    std::fs::write(folder.path().join(Members::FILE), String::from_iter(shops.iter().map(entry)))
        .expect("written");
    folder
}

#[test]
fn a_hub_without_a_backup_opens_no_shared_tree_empty_and_waits_for_no_absent_shop() {
    virtual_time(async {
        let mut world = started(1, 2).await;
        tree(&world, 0).put("price", "7").await.expect("written");
        for shop in [1, 2] {
            sell_and_trim(&world, shop).await;
        }
        world.sites[2].crash().await;
        world.sites[0].crash().await;
        let folder = members_of(&["shop-001", "shop-002"]);
        let (clock, random) = (world.sites[0].clock.clone(), world.random.fork());
        world.sites[0] = Site::new("a", &world.network, clock, random, short_logs());
        world.sites[0].members_file = Some(MembersFile::next_to(&folder.path().join("tidewire.toml")));
        world.sites[0].rejoins = true;
        let start = tokio::time::timeout(5 * MINUTE, world.start(0)).await;
        start.expect("it starts without the second shop");
        sleep(2 * MINUTE).await;
        assert!(tree_of(&world, 1, 0).get("sale").is_some());
        tree(&world, 0).put("milk", "3").await.expect_err("it waits for a decision");
        cluster(&world, 0).reseed("shop-001", Some(CATALOGUE)).await.expect("fetched");
        world.start(2).await;
        sleep(2 * MINUTE).await;
        assert!(tree_of(&world, 2, 0).get("sale").is_some(), "{:?}", problems(&world, 0));
        assert_eq!(catalogue(&world, 0), ["price=7"]);
        demand_calm(&world);
    });
}

#[test]
fn a_receiver_reports_why_its_sender_cannot_continue() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &short_logs());
        let sender = world.sites[1].id().clone();
        world.sites[0].exchange(&sender, |peer| peer.accept_forwarded = false);
        world.start_all().await;
        sleep(20 * SECOND).await;
        restore_after(&mut world, async |world| {
            fill_log(&tree(world, 1)).await;
            sleep(MINUTE).await;
            assert!(trim_log(cluster(world, 1), &tree(world, 1)).await);
        })
        .await;
        sleep(2 * MINUTE).await;
        let found = problems(&world, 0).concat();
        assert!(found.contains("b cannot send the tree"), "{found}");
    });
}

#[test]
fn two_restored_hubs_get_their_writes_back_from_a_shop_that_an_operator_trusts() {
    virtual_time(async {
        let mut world = started(2, 1).await;
        let backup = world.sites[1].take_backup().await.expect("backed up");
        restore_after(&mut world, async |world| {
            for hub in [0, 1] {
                tree_of(world, 2, hub).put(format!("refund-{hub}"), "due").await.expect("written");
            }
            sell_and_trim(world, 2).await;
            world.sites[1].crash().await;
        })
        .await;
        world.sites[1].restore_backup(backup).await;
        world.start(1).await;
        sleep(2 * MINUTE).await;
        let found = problems(&world, 0).concat();
        assert!(found.contains("tidewire peers reseed SENDER --tree shop-002"), "{found}");
        cluster(&world, 0).reseed("shop-002", Some("shop-002")).await.expect("fetched");
        sleep(3 * MINUTE).await;
        for key in ["sale", "refund-0", "refund-1"] {
            assert!((0..2).all(|hub| tree_of(&world, 2, hub).get(key).is_some()), "{key}");
        }
        demand_calm(&world);
    });
}
