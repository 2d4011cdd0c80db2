//! A seed merges each contribution separately.

use super::{Node, assert_same, exchange, hidden_key, three_nodes};
use crate::error::ErrorKind;
use crate::id::{Hlc, Lsn, Version};
use crate::record::merged::Part;
use crate::tree::replication::seed::tests::seed;
use crate::tree::store::NewEntry;
use crate::tree::{LateRows, Members};

#[tokio::test(start_paused = true)]
async fn a_seed_joins_the_contributions_of_both_sides_and_survives_a_crash() {
    let [mut a, b, _c] = three_nodes().await;
    a.increment("n", 5).await;
    a.add("s", "w").await;
    exchange(&[&a, &b]).await;
    b.tree.delete("n").await.expect("deleted");
    b.remove("s", "w").await;
    b.increment("n", 30).await;
    b.add("s", "x").await;
    a.increment("n", 2).await;
    a.add("s", "y").await;
    // This range contains the hidden keys, but not the keys of the merged values.
    b.tree.delete_range("t", vec![0xff; 12]).await.expect("deleted");
    assert!(seed(&a.tree, &b.tree).await.expect("seeded").changed > 0);
    assert_eq!((a.text("n"), a.members("s")), ("32".into(), "xy".into()));
    a.crash().await;
    assert_eq!((a.text("n"), a.members("s")), ("32".into(), "xy".into()));
    assert_eq!(seed(&a.tree, &b.tree).await.expect("seeded again").changed, 0);
    exchange(&[&a, &b]).await;
    assert_same(&[&a, &b]);
}

/// Returns sites of which `a` has applied and reaped a removal of `x` by `c`, which has not reached `b`.
async fn reaped_removal() -> [Node; 3] {
    let [a, b, c] = three_nodes().await;
    b.add("s", "x").await;
    exchange(&[&a, &b, &c]).await;
    c.remove("s", "x").await;
    exchange(&[&a, &c]).await;
    exchange(&[&a, &b]).await;
    assert_eq!((a.reap().await, b.members("s")), (0, "x".into()));
    [a, b, c]
}

#[tokio::test(start_paused = true)]
async fn a_seed_removes_a_contribution_that_its_sender_covers_and_lacks() {
    let [a, mut b, c] = reaped_removal().await;
    b.add("s", "y").await;
    seed(&b.tree, &a.tree).await.expect("seeded");
    assert_eq!(b.members("s"), "y");
    b.crash().await;
    exchange(&[&a, &b, &c]).await;
    assert_eq!(b.members("s"), "y");
    assert_same(&[&a, &b, &c]);
}

#[tokio::test(start_paused = true)]
async fn a_seed_does_not_restore_a_contribution_that_was_removed_and_reaped_here() {
    let [a, b, c] = reaped_removal().await;
    a.add("s", "x").await;
    seed(&a.tree, &b.tree).await.expect("seeded");
    assert_eq!(a.live("s", Part::Set, "x"), 1, "only the new add counts");
    exchange(&[&a, &b, &c]).await;
    assert_same(&[&a, &b, &c]);
}

#[tokio::test(start_paused = true)]
async fn a_stale_contribution_in_a_seed_is_refused_even_if_its_entry_exists() {
    let [a, b, c] = three_nodes().await;
    c.increment("n", 5).await;
    c.send_to(&b).await;
    a.tree.0.clock.observe(c.tree.local_closed().await);
    a.increment("n", 1).await;
    a.tree.delete("other").await.expect("deleted");
    let sealed = [&b, &c].map(|node| node.tree.identity().cluster.clone()).into();
    a.tree.declare_members(Members { sealed, ..Members::default() });
    a.reap().await;
    let refused = seed(&a.tree, &b.tree).await.expect_err("it may have been removed");
    let late = std::error::Error::source(&refused).and_then(|cause| cause.downcast_ref::<LateRows>());
    assert_eq!(late.map(|late| (late.origin.as_str(), late.rows)), Some(("c", 1)), "{refused}");
    a.send_to(&b).await;
    seed(&a.tree, &b.tree).await.expect("the sender has the deletes now");
    assert_eq!(a.text("n"), "6");
}

#[tokio::test(start_paused = true)]
async fn a_seed_with_a_malformed_merged_row_is_refused_whole() {
    let [a, b, _c] = three_nodes().await;
    b.tree.put("k", "v").await.expect("written");
    let (key, origin) = (hidden_key("s", Part::Set, "x"), b.tree.identity().origin());
    let version = Version { hlc: Hlc::new(1), origin };
    for value in [Some(&[1, 1][..]), Some(&[9][..]), None] {
        b.tree.0.applied.write().overwrite(&NewEntry::new(&key, value, None, version, Lsn::ZERO));
        assert_eq!(seed(&a.tree, &b.tree).await.expect_err("refused").kind(), ErrorKind::Corrupt);
        assert!(a.tree.get("k").is_none() && a.tree.features().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_tree_gains_the_feature_from_a_record_or_a_seed() {
    let [a, b, c] = three_nodes().await;
    a.tree.put("k", "v").await.expect("written");
    a.send_to(&b).await;
    seed(&c.tree, &a.tree).await.expect("seeded");
    assert!([&a, &b, &c].iter().all(|node| node.tree.features().is_empty()));
    a.increment("n", 1).await;
    a.send_to(&b).await;
    seed(&c.tree, &a.tree).await.expect("seeded");
    assert!([&a, &b, &c].iter().all(|node| node.tree.features() == ["merge"]));
}

#[tokio::test(start_paused = true)]
async fn a_site_does_not_continue_a_total_whose_removal_was_in_a_seed_that_failed() {
    for crashes in 0..3 {
        let [a, mut b, c] = three_nodes().await;
        b.increment("n", 5).await;
        exchange(&[&a, &b, &c]).await;
        c.tree.delete("n").await.expect("deleted");
        // An import from c gets this far and fails. The next write tells the others that the removal has arrived.
        let closed = c.tree.local_closed().await;
        b.tree.0.clock.observe(closed);
        b.tree.0.writer.step_above(&[], &[(c.tree.identity().origin(), closed)].into_iter().collect());
        b.tree.put("later", "v").await.expect("written");
        if crashes == 2 {
            // After this snapshot, the next opening does not replay that write.
            b.crash().await;
            b.tree.snapshot().await.expect("written");
        }
        if crashes > 0 {
            b.crash().await;
            let peers = [&a, &c].map(|node| node.tree.identity().cluster.clone());
            peers.iter().for_each(|peer| b.tree.meet(peer));
            b.tree.stream_admin().declare_receivers(peers.into());
        } else {
            seed(&b.tree, &a.tree).await.expect("seeded by a site that lacks the removal");
        }
        exchange(&[&a, &c]).await;
        b.send_to(&a).await;
        assert_eq!(a.reap().await, 0);
        b.increment("n", 2).await;
        seed(&b.tree, &a.tree).await.expect("seeded");
        assert_eq!(b.text("n"), "2", "crashes: {crashes}");
    }
}
