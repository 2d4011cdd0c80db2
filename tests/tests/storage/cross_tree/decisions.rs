//! How batches across trees are decided, and how they share their trees with other writers.

use std::error::Error as _;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use tidewire_core::cross_tree::FailedPart;
use tidewire_core::error::{ErrorDetail, ErrorKind};
use tidewire_core::feed::FeedSource;
use tidewire_core::tree::{Batch, Condition, LogView};
use tidewire_core::wal::WalCall;
use tidewire_tests::virtual_time;
use tokio::time::{Instant, sleep, timeout};

use super::{Machine, number, put};

const TREES: [&str; 2] = ["orders", "stock"];

#[test]
fn waiting_batches_share_a_cycle_and_see_those_before_them() {
    virtual_time(async {
        let machine = Machine::new(1, &TREES).with_slow_logs();
        let node = machine.start_empty().await;
        node.count_up().await.expect("committed");
        let appends = machine.logs[0].1.count(WalCall::Append);
        let buy = |seat: &str| {
            let (mut order, mut stock) = (Batch::new(), put(seat, "sold"));
            order.increment("sold", 1);
            stock.require("plain", Condition::Present).require(seat.to_owned(), Condition::Absent);
            node.commit([order, stock])
        };
        let results = join_all(["a", "a", "b"].map(buy)).await;
        assert_eq!(machine.logs[0].1.count(WalCall::Append), appends + 1);
        let error = results[1].as_ref().expect_err("the seat is sold");
        assert_eq!(error.detail(), Some(ErrorDetail::ConditionFailed));
        assert!(
            error.to_string().starts_with("tree stock: condition 1 (from 0): the key has a value"),
            "{error}"
        );
        assert_eq!(error.source().unwrap().downcast_ref::<FailedPart>().unwrap().tree.as_str(), "stock");
        // The increment of the rejected batch was undone.
        let last = results[2].as_ref().expect("committed");
        let mut alone = Batch::new();
        alone.increment("sold", 0);
        assert_eq!(last.tree("orders").unwrap().answers, node.trees[0].commit(alone).await.unwrap().answers);
        assert_eq!(number(&node.trees[0], "sold"), 2);
        assert_eq!(node.trees[1].get("b").unwrap().version, last.version);
        let metrics = node.metrics.render();
        assert!(metrics.contains("tidewire_cross_tree_batches_total{outcome=\"committed\"} 3"), "{metrics}");
        assert!(metrics.contains("tidewire_cross_tree_batches_total{outcome=\"rejected\"} 1"), "{metrics}");
        node.kill().await;
    });
}

#[test]
fn a_tree_with_only_conditions_gets_no_part_and_is_not_named() {
    virtual_time(async {
        let node = Machine::new(1, &TREES).start_empty().await;
        let (last, mut guard) = (node.trees[1].put("open", "yes").await.unwrap(), Batch::new());
        guard.require("open", Condition::Present);
        let done = node.commit([put("order", "paid"), guard.clone()]).await.expect("committed");
        assert_eq!(done.tree("stock").unwrap().version, last);
        assert_eq!(node.trees[0].get("order").unwrap().version, done.version);
        let log = node.trees[0].feed(LogView::first(&node.trees[0])).next().await.expect("read");
        assert!(!log.groups()[0].blocks()[0].block.has_parts());
        assert!(!node.trees[1].has_cross_tree_feature());

        let mut appends = Batch::new();
        appends.append("mail", "item");
        for batches in [[guard.clone(), guard], [put("a", ""), Batch::new()], [put("a", ""), appends]] {
            assert_eq!(node.commit(batches).await.unwrap_err().kind(), ErrorKind::Invalid);
        }
        let twice = vec![(node.trees[0].clone(), put("a", "")), (node.trees[0].clone(), put("b", ""))];
        assert_eq!(node.coordinator.commit(twice).await.unwrap_err().kind(), ErrorKind::Invalid);
        node.trees[1].end_for_good().await;
        assert_eq!(node.commit([put("a", ""), put("b", "")]).await.unwrap_err().kind(), ErrorKind::NotFound);
        assert!(node.trees[0].get("a").is_none());
        node.trees[0].put("a", "").await.expect("the other tree is open again");
        node.kill().await;
    });
}

#[test]
fn waiting_batches_are_bounded_and_those_that_do_not_fit_a_group_follow_in_order() {
    virtual_time(async {
        let mut machine = Machine::new(1, &TREES);
        machine.limits.pending_records = 5;
        machine.limits.commit_deadline = Duration::from_secs(120);
        let (node, value) = (machine.start_empty().await, "x".repeat(machine.limits.pending_bytes / 20));
        let paused = node.coordinator.pause().await.expect("paused");
        let batches = join_all((0..20).map(|_| node.commit([put("key", &value), put("key", "")])));
        let resume = async {
            sleep(Duration::from_secs(60)).await;
            let status = node.coordinator.status();
            assert!((6..10).contains(&status.waiting) && status.stuck.is_none(), "{status:?}");
            node.trees[0].put("plain", "").await.expect("a pause holds only batches");
            assert!(node.trees[0].get("key").is_none());
            drop(paused);
        };
        let (results, ()) = tokio::join!(biased; batches, resume);
        let versions: Vec<_> = results.into_iter().map(|result| result.expect("committed").version).collect();
        assert!(versions.is_sorted(), "{versions:?}");
        let log = node.trees[1].feed(LogView::first(&node.trees[1])).next().await.expect("read");
        assert_eq!(log.groups()[0].records(), 5);
        node.kill().await;
    });
}

#[test]
fn a_cancelled_batch_is_whole_or_absent() {
    virtual_time(async {
        let node = Machine::new(1, &TREES).with_slow_logs().start_empty().await;
        node.count_up().await.expect("committed");
        assert!(node.count_up().now_or_never().is_none());
        sleep(Duration::from_secs(1)).await;
        assert_eq!(node.count("cancelled in the queue"), 1);
        assert!(timeout(Duration::from_millis(1), node.count_up()).await.is_err());
        sleep(Duration::from_secs(1)).await;
        assert_eq!(node.count("cancelled on its way to the logs"), 2);
        node.count_up().await.expect("committed");
        node.kill().await;
    });
}

#[test]
fn continuous_batches_do_not_starve_other_writers() {
    virtual_time(async {
        let node = Machine::new(1, &TREES).with_slow_logs().start_empty().await;
        for _ in 0..4 {
            let busy = node.clone();
            node.tasks.spawn("batches", async move { while busy.count_up().await.is_ok() {} });
        }
        for round in 0..40 {
            sleep(Duration::from_millis(round % 7)).await;
            let began = Instant::now();
            if round % 2 == 0 {
                node.trees[0].stream("mail").append("item").await.expect("appended");
            } else {
                node.trees[1].put("key", "").await.expect("written");
            }
            assert!(began.elapsed() < Duration::from_millis(100), "round {round}: {:?}", began.elapsed());
        }
        assert!(node.count("busy") > 40);
        node.kill().await;
    });
}
