//! A site that runs on an older copy of its files keeps both its lost writes and its new ones.

use std::time::Duration;

use super::{Node, assert_same, exchange, three_nodes};
use crate::record::merged::Part;
use crate::tree::PutOptions;
use crate::tree::replication::seed::tests::seed;

/// Returns sites of which `a` runs on an older copy. The copy has `n = 5` and the set `s = {w}`. Only `b` has the later
/// writes, which add 4 to `n` and `x` to `s`.
async fn restored_copy() -> [Node; 3] {
    let [mut a, b, c] = three_nodes().await;
    a.increment("n", 5).await;
    a.add("s", "w").await;
    exchange(&[&a, &b, &c]).await;
    let copy = a.disk.copy();
    a.increment("n", 4).await;
    a.add("s", "x").await;
    // The lost writes reach further than the copy will, in every partition.
    for number in 0..60 {
        a.tree.put(format!("lost/{number}"), "v").await.expect("written");
    }
    a.send_to(&b).await;
    a.reopen(copy).await;
    [a, b, c]
}

#[tokio::test(start_paused = true)]
async fn the_increments_of_a_copy_and_the_lost_ones_add_up_and_count_once() {
    let [mut a, b, _c] = restored_copy().await;
    a.increment("n", 2).await;
    a.increment("n", 10).await;
    assert_eq!(seed(&a.tree, &b.tree).await.expect("seeded").rewritten, 1);
    assert_eq!(a.text("n"), "21");
    a.crash().await;
    a.send_to(&b).await;
    assert_eq!(b.text("n"), "21");
    assert_same(&[&a, &b]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_repeats_what_remains_of_its_writes() {
    let [a, b, _c] = restored_copy().await;
    a.add("s", "y").await;
    a.add("s", "z").await;
    a.remove("s", "y").await;
    a.remove("s", "w").await;
    a.tree.put("n", "100").await.expect("written");
    a.increment("n", 1).await;
    seed(&a.tree, &b.tree).await.expect("seeded");
    a.send_to(&b).await;
    for node in [&a, &b] {
        assert_eq!((node.text("n"), node.members("s")), ("105".into(), "xz".into()), "{}", node.site.name);
    }
    assert_same(&[&a, &b]);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_field_does_not_replace_a_newer_one_from_another_site() {
    let [a, b, _c] = restored_copy().await;
    a.tree.set_fields("m", [("f", "older"), ("g", "kept")]).await.expect("written");
    b.tree.0.clock.observe(a.tree.local_closed().await);
    b.tree.set_fields("m", [("f", "newer")]).await.expect("written");
    seed(&a.tree, &b.tree).await.expect("seeded");
    a.send_to(&b).await;
    assert_eq!((b.field("m", "f"), b.field("m", "g")), ("newer".into(), "kept".into()));
    assert_same(&[&a, &b]);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_value_keeps_its_extended_deadline() {
    let [a, b, _c] = restored_copy().await;
    let ttl = Some(Duration::from_secs(100));
    a.tree.put_with("session", "v", PutOptions { ttl }).await.expect("written");
    a.tree.expire("session", Duration::from_secs(9_000)).await.expect("extended");
    let deadline = |node: &Node| node.tree.get("session").map(|found| found.deadline_ms);
    let extended = deadline(&a);
    seed(&a.tree, &b.tree).await.expect("seeded");
    a.send_to(&b).await;
    assert_eq!([deadline(&a), deadline(&b)], [extended; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_total_is_continued_after_a_restart_only_once_all_peers_have_answered() {
    let [mut a, b, _c] = three_nodes().await;
    let peer = b.tree.identity().cluster.clone();
    a.increment("n", 1).await;
    for (has_answered, instances) in [(true, 1), (false, 2)] {
        a.crash().await;
        a.tree.stream_admin().declare_receivers([peer.clone()].into());
        if has_answered {
            a.tree.meet(&peer);
        }
        a.increment("n", 1).await;
        a.increment("n", 1).await;
        assert_eq!(a.live("n", Part::Own, ""), instances);
    }
    assert_eq!(a.text("n"), "5");
}

#[tokio::test(start_paused = true)]
async fn a_copy_does_not_repeat_removed_writes_that_were_sent_after_it_was_taken() {
    for has_plain_proof in [false, true] {
        let [mut a, b, c] = three_nodes().await;
        a.crash().await;
        a.tree.history().record_start().await.expect("recorded");
        a.increment("n", 5).await;
        // This write survives on the peer, and shows that the peer has received the writes of this run.
        if has_plain_proof {
            a.tree.put("kept", "v").await.expect("written");
        } else {
            a.increment("kept", 1).await;
        }
        a.tree.put("plain", "v").await.expect("written");
        let copy = a.disk.copy();
        if !has_plain_proof {
            a.increment("kept", 1).await;
        }
        exchange(&[&a, &b, &c]).await;
        b.tree.delete_range("n", "q").await.expect("deleted");
        b.send_to(&a).await;
        for number in 0..60 {
            a.tree.put(format!("lost/{number}"), "v").await.expect("written");
        }
        exchange(&[&a, &b, &c]).await;
        assert_eq!(b.reap().await, 0);
        a.reopen(copy).await;
        a.tree.history().record_start().await.expect("recorded");
        let rewritten = seed(&a.tree, &b.tree).await.expect("seeded").rewritten;
        assert_eq!((a.text("n"), a.text("plain"), rewritten), (String::new(), String::new(), 0));
        assert_same(&[&a, &b]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_repeats_a_long_name_only_together_with_its_value() {
    let ([a, b, _c], [lost, kept]) = (restored_copy().await, ["f", "g"].map(|name| name.repeat(5_000)));
    a.tree.set_fields("m", [(lost.clone(), "older"), (kept.clone(), "kept")]).await.expect("written");
    b.tree.0.clock.observe(a.tree.local_closed().await);
    b.tree.set_fields("m", [(lost.clone(), "newer")]).await.expect("written");
    seed(&a.tree, &b.tree).await.expect("seeded");
    b.tree.remove("m", [lost]).await.expect("removed");
    a.send_to(&b).await;
    let fields = b.tree.elements("m", None, 10).await.expect("listed");
    assert!(matches!(&fields[..], [field] if field.name == kept && field.value == "kept"));
}
