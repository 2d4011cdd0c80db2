//! Tests when removed contributions are reaped, and who removes expired values and unused deadlines.

use std::time::Duration;

use super::*;
use crate::tree::PutOptions;

const MINUTE: Duration = Duration::from_secs(60);

/// Runs passes and exchanges writes until nothing is left to do.
async fn settle(nodes: &[&Node]) {
    for _ in 0..4 {
        exchange(nodes).await;
        for node in nodes {
            node.reap().await;
        }
    }
}

fn entries(nodes: [&Node; 3]) -> [usize; 3] {
    nodes.map(|node| node.tree.0.applied.read().len())
}

fn log_end(node: &Node) -> Lsn {
    LogView::end(&node.tree).lsn
}

#[tokio::test(start_paused = true)]
async fn a_removed_contribution_stays_until_its_site_knows() {
    let [a, b, c] = three_nodes().await;
    b.increment("n", 5).await;
    exchange(&[&a, &b, &c]).await;
    c.tree.delete("n").await.expect("deleted");
    exchange(&[&a, &c]).await;
    b.tree.put("other", "proves nothing").await.expect("written");
    exchange(&[&a, &b]).await;
    let report = a.tree.reap(&ReapTerms::default()).await.expect("reaped");
    assert_eq!((report.removed_contributions, report.awaited), (1, vec![b.tree.identity().cluster.clone()]));
    b.increment("n", 2).await;
    settle(&[&a, &b, &c]).await;
    assert_eq!([&a, &b, &c].map(|node| node.text("n")), ["2"; 3]);
}

#[tokio::test(start_paused = true)]
async fn an_idle_site_confirms_the_removal_of_all_its_totals_with_one_record() {
    let [a, b, c] = three_nodes().await;
    for key in ["x", "y", "z"] {
        b.increment(key, 5).await;
    }
    exchange(&[&a, &b, &c]).await;
    c.tree.delete_range("x", "zz").await.expect("deleted");
    exchange(&[&a, &b, &c]).await;
    assert_eq!(a.reap().await, 3);
    let before = log_end(&a);
    settle(&[&a, &b, &c]).await;
    assert_eq!((entries([&a, &b, &c]), log_end(&a)), ([0; 3], before.next()));
}

#[tokio::test(start_paused = true)]
async fn a_site_does_not_continue_a_reaped_total_that_a_late_removal_mentions() {
    let [a, b, c] = three_nodes().await;
    b.increment("n", 3).await;
    exchange(&[&a, &b, &c]).await;
    b.increment("n", 2).await;
    b.tree.delete("n").await.expect("deleted");
    exchange(&[&a, &b]).await;
    c.tree.0.clock.observe(b.tree.local_closed().await);
    c.send_to(&b).await;
    // This removes the total at 3, and reaches b after b has reaped it at 5.
    c.tree.delete("n").await.expect("deleted");
    b.send_to(&c).await;
    assert_eq!(b.reap().await, 0);
    c.send_to(&b).await;
    b.increment("n", 1).await;
    exchange(&[&a, &b, &c]).await;
    assert_eq!([&a, &b, &c].map(|node| node.text("n")), ["1"; 3]);
}

#[tokio::test(start_paused = true)]
async fn reaping_leaves_the_live_contributions_of_an_entry() {
    let [a, b, c] = three_nodes().await;
    a.add("s", "x").await;
    exchange(&[&a, &b, &c]).await;
    b.add("s", "x").await;
    exchange(&[&a, &b, &c]).await;
    assert_eq!((c.tree.contribution_counts().removed, c.reap().await, c.members("s")), (1, 0, "x".into()));
    assert_same(&[&a, &b, &c]);
    let used = c.tree.0.applied.read().live_bytes();
    c.remove("s", "x").await;
    assert!(c.tree.0.applied.read().live_bytes() < used, "a removed element counts as free");
    settle(&[&a, &b, &c]).await;
    assert_eq!((entries([&a, &b, &c]), c.tree.0.applied.read().live_bytes()), ([0; 3], 0));
}

#[tokio::test(start_paused = true)]
async fn an_expired_plain_value_stays_while_a_member_may_have_extended_it() {
    let [a, b, c] = three_nodes().await;
    a.tree.put_with("k", "v", PutOptions::ttl(MINUTE)).await.expect("written");
    exchange(&[&a, &b, &c]).await;
    b.tree.expire("k", 10 * MINUTE).await.expect("extended");
    tokio::time::sleep(5 * MINUTE).await;
    a.reap().await;
    settle(&[&a, &b, &c]).await;
    assert_eq!([&a, &b, &c].map(|node| node.text("k")), ["v"; 3]);
    tokio::time::sleep(6 * MINUTE).await;
    settle(&[&a, &b, &c]).await;
    assert_eq!(entries([&a, &b, &c]), [0; 3]);
}

#[tokio::test(start_paused = true)]
async fn removing_an_expired_counter_spares_a_put_that_is_on_its_way() {
    let [a, b, c] = three_nodes().await;
    a.increment("n", 1).await;
    b.increment("n", 1).await;
    a.tree.expire("n", MINUTE).await.expect("written");
    exchange(&[&a, &b, &c]).await;
    tokio::time::sleep(2 * MINUTE).await;
    exchange(&[&a, &b, &c]).await;
    assert_eq!((b.reap().await, b.tree.contribution_counts().live), (0, 3), "a wrote the deadline");
    c.tree.put("n", "new").await.expect("written");
    tokio::time::sleep(MINUTE).await;
    assert_eq!(a.reap().await, 3);
    settle(&[&a, &b, &c]).await;
    assert_eq!([&a, &b, &c].map(|node| node.text("n")), ["new"; 3]);
    assert_eq!(entries([&a, &b, &c]), [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn any_site_removes_the_expired_value_of_a_sealed_site() {
    let [a, b, c] = three_nodes().await;
    b.increment("n", 1).await;
    b.tree.expire("n", MINUTE).await.expect("written");
    exchange(&[&a, &b, &c]).await;
    tokio::time::sleep(2 * MINUTE).await;
    for node in [&a, &c] {
        let sealed = [b.tree.identity().cluster.clone()].into();
        node.tree.declare_members(Members { sealed, ..Members::default() });
    }
    settle(&[&a, &c]).await;
    assert_eq!(entries([&a, &b, &c]), [0, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_site_removes_its_deadline_for_a_value_that_was_replaced() {
    let [a, b, c] = three_nodes().await;
    a.tree.put_with("k", "old", PutOptions::ttl(MINUTE)).await.expect("written");
    exchange(&[&a, &b, &c]).await;
    b.tree.persist("k").await.expect("extended");
    a.tree.put("k", "new").await.expect("written");
    settle(&[&a, &b, &c]).await;
    assert_eq!((entries([&a, &b, &c]), b.text("k")), ([1; 3], "new".into()));
}
