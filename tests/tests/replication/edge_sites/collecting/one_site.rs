//! Collects trees within one site: batches, removals, limits and loops.

use bytes::Bytes;
use tidewire_cluster::config::{SourceConfig, TreeConfig};
use tidewire_cluster::{Batch, Tree};
use tidewire_core::limits::MAX_KEY_BYTES;
use tidewire_core::record::Kind;
use tidewire_core::tree::COLLECTED;
use tidewire_tests::{SharedSink, World, virtual_time};
use tokio::time::sleep;

use super::super::{fill_log, problems, short_logs, trim_log};
use super::{MINUTE, SALES, SECOND, SOURCE, cluster, items, rows, sale, source, tree};

async fn site_with(sources: Vec<SourceConfig>) -> World {
    let mut world = World::with_limits(1, 1, &short_logs());
    world.sites[0].sources = sources;
    world.start_all().await;
    world
}

async fn create(world: &World, name: &str) -> Tree {
    cluster(world, 0).create_tree(TreeConfig::new(name)).await.expect("created")
}

/// Waits a moment, and returns the collected rows as `KEY=VALUE`.
async fn collected(world: &World) -> Vec<String> {
    sleep(5 * SECOND).await;
    let rows = rows(&tree(world, 0), "").into_iter();
    rows.map(|(key, value)| format!("{}={}", key.replace('\x1f', "."), value.escape_ascii())).collect()
}

#[test]
fn a_batch_of_a_new_tree_is_collected_as_one_batch() {
    virtual_time(async {
        let world = site_with(vec![source(SALES, "shop-*")]).await;
        let (shop, other) = (create(&world, "shop-1").await, create(&world, "office").await);
        other.put("memo", "private").await.expect("written");
        for number in 1..=20 {
            shop.commit(sale(number)).await.expect("sold");
        }
        let sales = tree(&world, 0);
        let mut sink = SharedSink::new("keys", "a", 1);
        sink.options.settings.owner = None;
        sink.add_to(&world.sites[0]).await;
        shop.commit(sale(21)).await.expect("sold");
        while items(&sales, "shop-1/receipts").len() < 21 {
            let (count, rows) = (items(&sales, "shop-1/receipts").len(), rows(&sales, "shop-1/"));
            assert_eq!(rows.len(), count + usize::from(count > 0), "{rows:?}");
            assert_eq!(rows.get("total").cloned().unwrap_or("0".into()), count.to_string());
            sleep(SECOND / 1_000).await;
        }
        assert_eq!(collected(&world).await.len(), 22);
        assert_eq!(items(&sales, "shop-1/receipts"), items(&shop, "receipts"));
        let changes = sink.destination.changes();
        let version =
            |key: &str| changes.iter().rfind(|change| change.key == key).map(|change| change.version);
        assert_eq!(version("shop-1/sale-21"), version("shop-1/total"));
        let refusal = sales.stream("shop-1/receipts").append("forged").await.expect_err("refused");
        assert!(refusal.to_string().contains("append to the original"), "{refusal}");
        assert_eq!(problems(&world, 0), [""; 0]);
    });
}

#[test]
fn removals_arrive_as_deletes_of_single_keys_unless_deletes_are_off() {
    for deletes in [true, false] {
        virtual_time(async {
            let mut settings = source(SALES, "shop-*");
            settings.settings.insert("deletes".to_owned(), deletes.into());
            let world = site_with(vec![settings]).await;
            let (shop, mut sink) = (create(&world, "shop-1").await, SharedSink::new("keys", "a", 1));
            sink.options.settings.owner = None;
            sink.add_to(&world.sites[0]).await;
            let mut batch = Batch::new();
            batch.put("a", "1").put("b-1", "1").put("b-2", "1").put("c", "1").put_for("d", "1", MINUTE);
            shop.commit(batch).await.expect("written");
            shop.set_fields("e", [("x", "1"), ("y", "2")]).await.expect("written");
            let all = collected(&world).await;
            assert_eq!(all.len(), 7, "{all:?}");

            shop.delete("a").await.expect("deleted");
            shop.delete_range("b", "c").await.expect("deleted");
            shop.remove("e", ["x"]).await.expect("removed");
            assert_eq!(collected(&world).await.len(), if deletes { 3 } else { 7 });
            sleep(2 * MINUTE).await;
            let left = if deletes { vec!["shop-1/c=1".to_owned(), "shop-1/e.y=2".to_owned()] } else { all };
            assert_eq!(collected(&world).await, left);
            let changes = sink.destination.changes();
            assert!(changes.iter().all(|it| it.deadline_ms.is_none() && it.kind != Kind::DeleteRange));
            assert!(sink.equals(&tree(&world, 0)));
        });
    }
}

#[test]
fn a_tree_without_its_log_is_collected_from_its_rows() {
    virtual_time(async {
        let mut world = site_with(Vec::new()).await;
        let shop = create(&world, "shop-1").await;
        for number in 1..=5 {
            shop.commit(sale(number)).await.expect("sold");
        }
        fill_log(&shop).await;
        shop.delete("filler").await.expect("deleted");
        assert!(trim_log(cluster(&world, 0), &shop).await);
        world.sites[0].sources = vec![source(SALES, "shop-*")];
        world.sites[0].reload().await.expect("reloaded");
        shop.commit(sale(6)).await.expect("sold");
        sleep(5 * SECOND).await;
        assert_eq!(rows(&tree(&world, 0), "shop-1/"), rows(&shop, ""));
        assert_eq!(items(&tree(&world, 0), "shop-1/receipts"), items(&shop, "receipts"));
    });
}

#[test]
fn a_paused_source_retains_the_log_that_it_needs() {
    virtual_time(async {
        let world = site_with(vec![source(SALES, "shop-*")]).await;
        let (shop, site) = (create(&world, "shop-1").await, cluster(&world, 0));
        sleep(5 * SECOND).await;
        site.pause_source(SALES, SOURCE).await.expect("paused");
        shop.commit(sale(1)).await.expect("sold");
        shop.stream("receipts").trim(2).await.expect("trimmed");
        fill_log(&shop).await;
        sleep(MINUTE).await;
        assert!(!trim_log(site, &shop).await);
        site.resume_source(SALES, SOURCE).await.expect("resumed");
        sleep(MINUTE).await;
        assert_eq!(items(&tree(&world, 0), "shop-1/receipts"), [(1, Bytes::from("1"))]);
        assert!(trim_log(site, &shop).await);
    });
}

#[test]
fn the_rows_of_a_deleted_tree_stay_and_its_successor_is_collected() {
    virtual_time(async {
        let world = site_with(vec![source(SALES, "shop-*")]).await;
        let first = create(&world, "shop-1").await;
        for number in 1..=2 {
            first.commit(sale(number)).await.expect("sold");
        }
        sleep(MINUTE).await;
        cluster(&world, 0).delete_tree("shop-1", false).await.expect("deleted");
        assert_eq!(collected(&world).await.len(), 3);
        create(&world, "shop-1").await.commit(sale(7)).await.expect("sold");
        let wanted = ["shop-1/sale-1=paid", "shop-1/sale-2=paid", "shop-1/sale-7=paid", "shop-1/total=1"];
        assert_eq!(collected(&world).await, wanted);
        let receipts = [(1, "1"), (2, "2"), (3, "7")].map(|(number, item)| (number, Bytes::from(item)));
        assert_eq!(items(&tree(&world, 0), "shop-1/receipts"), receipts);
        assert_eq!(problems(&world, 0), [""; 0]);
    });
}

#[test]
fn a_key_that_does_not_fit_halts_only_its_tree_until_it_is_deleted() {
    virtual_time(async {
        let world = site_with(vec![source(SALES, "shop-*")]).await;
        let shops = [create(&world, "shop-1").await, create(&world, "shop-2").await];
        shops[0].put(vec![b'k'; MAX_KEY_BYTES], "1").await.expect("written");
        for shop in &shops {
            shop.put("sale", "paid").await.expect("written");
        }
        sleep(MINUTE).await;
        assert_eq!(collected(&world).await, ["shop-2/sale=paid"]);
        let (found, tables) = (problems(&world, 0), cluster(&world, 0).sources().remove(0).tables);
        assert!(found.iter().any(|it| it.contains("cannot collect tree shop-1")), "{found:?}");
        assert_eq!(Vec::from_iter(tables.iter().map(|it| (&*it.name, &*it.state))), [("shop-1", "halted")]);

        shops[0].delete(vec![b'k'; MAX_KEY_BYTES]).await.expect("deleted");
        sleep(MINUTE).await;
        assert_eq!(collected(&world).await, ["shop-1/sale=paid", "shop-2/sale=paid"]);
        assert_eq!(problems(&world, 0), [""; 0]);
    });
}

#[test]
fn idle_trees_cost_the_source_no_write() {
    virtual_time(async {
        let mut world = site_with(vec![source(SALES, "shop-*")]).await;
        create(&world, "shop-1").await.commit(sale(1)).await.expect("sold");
        create(&world, "shop-2").await;
        sleep(MINUTE).await;
        let end = tree(&world, 0).size().log.next;
        sleep(60 * MINUTE).await;
        assert_eq!(tree(&world, 0).size().log.next, end);
        let positions = |world: &World| {
            Vec::from_iter(tree(world, 0).local_rows(&COLLECTED, None, 9).iter().map(|row| row.version))
        };
        let before = positions(&world);
        world.sites[0].crash().await;
        world.start(0).await;
        sleep(MINUTE).await;
        assert_eq!(positions(&world), before);
    });
}

#[test]
fn a_loop_of_collections_is_refused() {
    virtual_time(async {
        let mut world = World::with_limits(1, 1, &short_logs());
        world.sites[0].add_tree("region");
        world.start_all().await;
        for sources in [vec![source(SALES, "*")], vec![source(SALES, "reg*"), source("region", SALES)]] {
            let reloaded = world.sites[0].reload_with(|config| config.sources = sources).await;
            let refusal = reloaded.expect_err("refused").to_string();
            assert!(refusal.contains("would form a loop"), "{refusal}");
        }
    });
}

#[test]
fn a_loop_of_collections_on_two_sites_stops() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &short_logs());
        for (site, (into, from)) in world.sites.iter_mut().zip([(SALES, "region"), ("region", SALES)]) {
            site.add_tree("region");
            site.sources = vec![source(into, from)];
        }
        world.start_all().await;
        sleep(20 * SECOND).await;
        tree(&world, 0).put("sale", "paid").await.expect("written");
        sleep(MINUTE).await;
        assert!(rows(&tree(&world, 0), "").len() < 5);
        let found = [problems(&world, 0), problems(&world, 1)].concat();
        assert!(found.iter().any(|it| it.contains("would form a loop")), "{found:?}");
    });
}
