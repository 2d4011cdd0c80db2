//! Takeovers and restores of the hubs that collect, and a shop in the wrong hands.

use tidewire_cluster::Start;
use tidewire_cluster::config::TreeConfig;
use tidewire_tests::virtual_time;
use tokio::time::sleep;

use super::super::{demand_calm, fill_log, problems, trim_log};
use super::{Chain, MINUTE, SALES, SECOND, SOURCE, cluster, items, rows, source, tree, tree_of};

#[test]
fn the_late_batches_of_a_former_collector_reach_no_sink_twice() {
    for moves_sinks in [false, true] {
        virtual_time(async {
            let mut chain = Chain::start(1, 2, 1).await;
            tree_of(&chain.world, 2, 2).stream("notes").append("open").await.expect("appended");
            chain.sell(2, 1..4).await;
            sleep(10 * SECOND).await;
            chain.world.network.cut(chain.world.sites[0].id(), chain.world.sites[1].id());
            chain.sell(2, 4..7).await;
            sleep(10 * SECOND).await;
            chain.world.sites[0].crash().await;
            cluster(&chain.world, 1).take_over_source(SALES, SOURCE).await.expect("taken over");
            for sink in [&chain.keys, &chain.receipts].into_iter().filter(|_| moves_sinks) {
                sink.take_over(&chain.world.sites[1]).await.expect("taken over");
            }
            chain.sell(2, 7..10).await;
            sleep(10 * SECOND).await;
            for (path, last) in [("shop-002/receipts", 9), ("shop-002/notes", 1)] {
                let copy = tree(&chain.world, 1).stream(path).existing().expect("it exists");
                assert_eq!((&*copy.home, copy.last.number), ("b", last));
            }

            chain.world.network.heal_all();
            chain.start_all().await;
            chain.sell(2, 10..13).await;
            chain.demand_delivered_once().await;
            demand_calm(&chain.world);
        });
    }
}

#[test]
fn a_sink_that_moves_repeats_no_write_of_which_it_has_delivered_the_other_copy() {
    virtual_time(async {
        let mut chain = Chain::start(1, 2, 1).await;
        chain.world.network.cut(chain.world.sites[0].id(), chain.world.sites[1].id());
        chain.sell(2, 1..4).await;
        sleep(10 * SECOND).await;
        cluster(&chain.world, 1).take_over_source(SALES, SOURCE).await.expect("taken over");
        sleep(10 * SECOND).await;
        // The first hub delivers its copies before it has those of the second.
        chain.world.sites[0].stop().await;
        chain.keys.options.settings.min_replicas = 1;
        chain.start_all().await;
        sleep(MINUTE).await;
        assert!(chain.keys.contents().contains_key(&b"shop-002/sale-3"[..]));
        cluster(&chain.world, 0).pause_sink(SALES, "keys").await.expect("paused");
        chain.world.network.heal_all();
        sleep(MINUTE).await;
        chain.keys.take_over(&chain.world.sites[1]).await.expect("taken over");
        chain.sell(2, 4..6).await;
        chain.demand_delivered_once().await;
    });
}

#[test]
fn a_late_batch_is_not_undone_by_a_collector_that_lacks_its_original() {
    virtual_time(async {
        let mut chain = Chain::start(1, 2, 1).await;
        chain.world.isolate(1);
        // Hubs would otherwise forward the shop's writes to each other.
        chain.world.cut_tree(0, 1, "shop-002");
        chain.sell(2, 1..4).await;
        sleep(10 * SECOND).await;
        cluster(&chain.world, 1).take_over_source(SALES, SOURCE).await.expect("taken over");
        sleep(10 * SECOND).await;
        chain.world.network.heal(chain.world.sites[0].id(), chain.world.sites[1].id());
        sleep(MINUTE).await;
        assert!(tree_of(&chain.world, 2, 1).get("sale-1").is_none());
        assert!(tree(&chain.world, 1).get("shop-002/sale-1").is_some());
        chain.world.heal().await;
        chain.start_all().await;
        chain.demand_delivered_once().await;
    });
}

#[test]
fn a_tree_that_two_hubs_have_collected_is_collected_again_without_repeats() {
    virtual_time(async {
        let mut chain = Chain::start(1, 2, 1).await;
        chain.world.sites[1].stop().await;
        chain.world.sites[1].add_tree("all");
        chain.world.sites[1].sources.push(source("all", SALES));
        chain.start_all().await;
        sleep(20 * SECOND).await;
        chain.world.network.cut(chain.world.sites[0].id(), chain.world.sites[1].id());
        chain.sell(2, 1..4).await;
        sleep(10 * SECOND).await;
        cluster(&chain.world, 1).take_over_source(SALES, SOURCE).await.expect("taken over");
        sleep(10 * SECOND).await;
        chain.world.network.heal_all();
        sleep(MINUTE).await;
        chain.sell(2, 4..6).await;
        sleep(MINUTE).await;
        let all = cluster(&chain.world, 1).find_tree("all").expect("it has the tree");
        assert_eq!(items(&all, "t/shop-002/receipts"), items(&tree_of(&chain.world, 2, 2), "receipts"));
        assert_eq!(rows(&all, "t/"), rows(&tree(&chain.world, 1), ""));
    });
}

#[test]
fn a_renamed_source_repeats_no_item_of_a_stream_that_has_moved() {
    virtual_time(async {
        let mut chain = Chain::start(1, 1, 1).await;
        chain.sell(1, 1..3).await;
        let receipts = tree_of(&chain.world, 1, 1).stream("receipts");
        receipts.move_to(chain.world.sites[0].id()).await.expect("moved");
        sleep(10 * SECOND).await;
        tree_of(&chain.world, 1, 0).stream("receipts").append("refund").await.expect("appended");
        sleep(10 * SECOND).await;
        chain.world.sites[0].sources[0].name = "renamed".to_owned();
        chain.world.sites[0].reload().await.expect("reloaded");
        sleep(MINUTE).await;
        assert_eq!(items(&tree(&chain.world, 0), "shop-001/receipts").len(), 3);
    });
}

#[test]
fn a_standby_retains_the_logs_that_a_takeover_needs() {
    virtual_time(async {
        let mut chain = Chain::start(1, 2, 1).await;
        cluster(&chain.world, 0).pause_source(SALES, SOURCE).await.expect("paused");
        chain.sell(2, 1..3).await;
        let own = tree_of(&chain.world, 2, 2);
        own.stream("receipts").trim(3).await.expect("trimmed");
        fill_log(&own).await;
        sleep(MINUTE).await;
        assert!(!trim_log(cluster(&chain.world, 1), &tree_of(&chain.world, 2, 1)).await);
        chain.world.sites[0].crash().await;
        cluster(&chain.world, 1).take_over_source(SALES, SOURCE).await.expect("taken over");
        sleep(MINUTE).await;
        assert_eq!(items(&tree(&chain.world, 1), "shop-002/receipts").len(), 2);
    });
}

/// Restores a hub from a backup that lacks three sales, which the shop has trimmed from its log.
async fn restore_after_sales(chain: &mut Chain, hub: usize) {
    let shop = chain.hubs;
    chain.sell(shop, 1..4).await;
    sleep(10 * SECOND).await;
    let backup = chain.world.sites[hub].take_backup().await.expect("backed up");
    chain.sell(shop, 4..7).await;
    let own = tree_of(&chain.world, shop, shop);
    own.delete("sale-1").await.expect("deleted");
    fill_log(&own).await;
    sleep(3 * MINUTE).await;
    assert!(trim_log(cluster(&chain.world, shop), &own).await);
    chain.world.sites[hub].crash().await;
    chain.sell(shop, 7..10).await;
    chain.world.sites[hub].restore_backup(backup).await;
    chain.start_all().await;
}

#[test]
fn either_of_two_collecting_hubs_is_restored_without_a_command() {
    for hub in [0, 1] {
        virtual_time(async {
            let mut chain = Chain::start(1, 2, 2).await;
            restore_after_sales(&mut chain, hub).await;
            chain.demand_delivered_once().await;
            demand_calm(&chain.world);
        });
    }
}

#[test]
fn a_single_restored_hub_collects_again_and_one_command_resumes_each_sink() {
    virtual_time(async {
        let mut chain = Chain::start(1, 1, 2).await;
        restore_after_sales(&mut chain, 0).await;
        chain.demand_collected().await;
        sleep(MINUTE).await;
        let before = chain.receipts.destination.changes();
        for sink in [&chain.keys, &chain.receipts] {
            let status = sink.status(&chain.world.sites[0]).expect("the sink");
            assert_eq!(status.state, "halted", "{:?}", problems(&chain.world, 0));
        }
        cluster(&chain.world, 0).reset_sink(SALES, "keys", Start::Beginning).await.expect("reset");
        cluster(&chain.world, 0).accept_sink(SALES, "receipts").await.expect("accepted");
        sleep(MINUTE).await;
        let mut receipts = chain.delivered_receipts(1);
        receipts.sort();
        receipts.dedup();
        assert_eq!(receipts, items(&tree_of(&chain.world, 1, 1), "receipts"));
        let after = chain.receipts.destination.changes();
        let is_as_before = |key, value| before.iter().all(|it| (it.key == key) == (it.value == value));
        assert!(after.iter().all(|change| is_as_before(change.key.clone(), change.value.clone())));
        let wanted = rows(&tree(&chain.world, 0), "").into_keys();
        assert!(wanted.into_iter().all(|key| chain.keys.contents().contains_key(key.as_bytes())));
        demand_calm(&chain.world);
    });
}

#[test]
fn a_stolen_shop_changes_no_collected_row_or_position_of_another() {
    virtual_time(async {
        let mut chain = Chain::start(1, 1, 2).await;
        chain.sell(2, 1..3).await;
        // Its own source stores a position for a tree with the other shop's name, far ahead of the real one.
        let forged =
            cluster(&chain.world, 1).create_tree(TreeConfig::new("shop-002")).await.expect("created");
        chain.world.sites[1].sources = vec![source("shop-001", "shop-002")];
        chain.world.sites[1].add_tree("shop-002");
        chain.world.sites[1].configure_tree("shop-002", |tree| *tree = TreeConfig::new("shop-002"));
        chain.world.sites[1].reload().await.expect("reloaded");
        forged.put("sale-1", "void").await.expect("written");
        let own = tree_of(&chain.world, 1, 1);
        own.put("../shop-002/sale-2", "void").await.expect("written");
        sleep(MINUTE).await;
        assert_eq!(rows(&tree(&chain.world, 0), "shop-001/").len(), 2);
        own.delete_range("\x01", "\u{10ffff}").await.expect("deleted");
        chain.sell(2, 3..5).await;
        chain.demand_delivered_once().await;
    });
}

#[test]
fn a_hub_reports_a_collector_that_only_its_sealed_predecessor_had() {
    virtual_time(async {
        let mut chain = Chain::start(1, 2, 1).await;
        chain.world.sites[1].stop().await;
        let sources = std::mem::take(&mut chain.world.sites[1].sources);
        chain.start_all().await;
        chain.sell(2, 1..4).await;
        chain.demand_collected().await;
        let is_reported = |chain: &Chain| {
            let problems = cluster(&chain.world, 1).problems();
            problems.iter().any(|problem| problem.cause.as_deref() == Some("source.abandoned"))
        };
        chain.world.sites[0].stop().await;
        assert!(!is_reported(&chain));
        cluster(&chain.world, 1).seal_peer("a").await.expect("sealed");
        assert!(is_reported(&chain));

        for (sources, is_abandoned) in [(Vec::new(), true), (sources, false)] {
            chain.world.sites[1].stop().await;
            chain.world.sites[1].sources = sources;
            chain.world.start(1).await;
            sleep(MINUTE).await;
            assert_eq!(is_reported(&chain), is_abandoned);
        }
    });
}
