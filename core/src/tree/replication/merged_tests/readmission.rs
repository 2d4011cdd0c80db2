//! The sites agree after a sealed site returns, although one of them has reaped removals that it never saw.

use super::letters::park;
use super::{Node, assert_same, exchange, three_nodes};
use crate::error::ErrorKind;
use crate::id::Dot;
use crate::tree::replication::seed::tests::seed;
use crate::tree::tests::letter_of;
use crate::tree::{ApplyTarget, Members, loss_causes};

fn seal(on: &Node, others: &[&Node]) {
    let sealed = others.iter().map(|node| node.tree.identity().cluster.clone()).collect();
    on.tree.declare_members(Members { sealed, ..Members::default() });
}

/// Sends the next write of `from` to `to`, which stores its record of the plain key `k` as a dead letter.
async fn park_plain(from: &Node, to: &Node) -> Dot {
    let groups = from.groups_for(to).await;
    let letter = letter_of(&groups, "k");
    to.tree.park(vec![letter.clone()]).await.expect("parked");
    to.tree.apply(groups).await.expect("applied");
    letter.dot()
}

/// Has `a` seal the others, write after all of their writes, and reap as far as it can.
async fn move_on_without(a: &Node, others: &[&Node], deletes: bool) {
    seal(a, others);
    for other in others {
        a.tree.0.clock.observe(other.tree.local_closed().await);
    }
    if deletes {
        a.tree.delete("k").await.expect("deleted");
    }
    assert_eq!(a.reap().await, 0);
}

/// Runs passes at their usual interval, on all sites at once.
async fn settle(nodes: &[&Node]) {
    for _ in 0..8 {
        tokio::time::sleep(nodes[0].tree.0.limits.gc_floor).await;
        exchange(nodes).await;
        for node in nodes {
            node.reap().await;
        }
    }
}

async fn assert_stale(node: &Node, dot: Dot) {
    let refused = node.tree.replay_letter(dot).await.expect_err("it may restore a deleted key");
    assert!(refused.kind() == ErrorKind::Conflict && refused.to_string().contains("stale"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn a_replayed_delete_does_not_let_a_stale_value_back_in() {
    let [a, b, c] = three_nodes().await;
    c.tree.delete("k").await.expect("deleted");
    b.tree.0.clock.observe(c.tree.local_closed().await);
    b.tree.put("k", "deleted later").await.expect("written");
    move_on_without(&a, &[&b, &c], true).await;
    let (delete, put) = (park_plain(&c, &a).await, park_plain(&b, &a).await);
    a.tree.replay_letter(delete).await.expect("a delete is never stale");
    assert_stale(&a, put).await;
}

#[tokio::test(start_paused = true)]
async fn a_replayed_removal_does_not_let_a_stale_contribution_back_in() {
    let [a, b, c] = three_nodes().await;
    b.increment("k", 5).await;
    exchange(&[&a, &b, &c]).await;
    c.tree.delete("k").await.expect("deleted");
    b.increment("k", 2).await;
    move_on_without(&a, &[&b, &c], true).await;
    let (removal, increment) = (park(&c, &a).await, park(&b, &a).await);
    a.tree.replay_letter(removal).await.expect("a removal is never stale");
    assert_stale(&a, increment).await;
}

#[tokio::test(start_paused = true)]
async fn replays_in_any_order_survive_a_crash() {
    for (has_snapshot, is_reversed) in [(false, false), (false, true), (true, false), (true, true)] {
        let [mut a, b, c] = three_nodes().await;
        a.tree.put("k", "first").await.expect("written");
        exchange(&[&a, &b, &c]).await;
        let (deleter, writer) = if is_reversed { (&c, &b) } else { (&b, &c) };
        deleter.tree.delete("k").await.expect("deleted");
        writer.tree.0.clock.observe(deleter.tree.local_closed().await);
        writer.tree.put("k", "last").await.expect("written");
        move_on_without(&a, &[&b, &c], false).await;
        let (delete, put) = (park_plain(deleter, &a).await, park_plain(writer, &a).await);
        if has_snapshot {
            a.tree.snapshot().await.expect("written");
        }
        for dot in [put, delete] {
            a.tree.replay_letter(dot).await.expect("replayed");
        }
        a.crash().await;
        assert_eq!(a.text("k"), "last", "snapshot: {has_snapshot}, reversed: {is_reversed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_site_repeats_a_removal_that_a_seed_has_kept_from_the_site_of_the_total() {
    for (increments_first, is_seeded, stays) in
        [(false, false, true), (true, false, true), (false, true, true), (true, false, false)]
    {
        let [a, b, c] = three_nodes().await;
        b.increment("k", 5).await;
        exchange(&[&a, &b, &c]).await;
        if increments_first {
            b.increment("k", 2).await;
        }
        move_on_without(&a, &[&b, &c], true).await;
        if is_seeded {
            seed(&c.tree, &a.tree).await.expect("seeded");
        } else {
            a.send_to(&c).await;
        }
        if !increments_first {
            b.tree.0.clock.observe(a.tree.local_closed().await);
            b.increment("k", 2).await;
        }
        a.tree.declare_members(Members::default());
        seed(&b.tree, &a.tree).await.expect("seeded");
        seed(&a.tree, &b.tree).await.expect("seeded");
        exchange(&[&a, &b, &c]).await;
        assert_eq!([&a, &b, &c].map(|node| node.text("k")), ["7", "7", "2"]);
        c.tree
            .stream_admin()
            .declare_receivers([&a, &b].map(|node| node.tree.identity().cluster.clone()).into());
        let members: &[&Node] = if stays { &[&a, &b, &c] } else { &[&a, &c] };
        if !stays {
            members.iter().for_each(|survivor| seal(survivor, &[&b]));
        }
        settle(members).await;
        assert!(members.iter().all(|node| node.text("k") == "2"), "{increments_first} {is_seeded} {stays}");
        assert_same(members);
        assert_nothing_is_repeated(members).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_site_repeats_the_removal_of_a_total_whose_site_never_returns() {
    let [a, b, c] = three_nodes().await;
    b.increment("k", 5).await;
    exchange(&[&a, &b, &c]).await;
    move_on_without(&a, &[&b, &c], true).await;
    a.send_to(&c).await;
    b.tree.0.clock.observe(a.tree.local_closed().await);
    b.increment("k", 2).await;
    for survivor in [&a, &c] {
        b.send_to(survivor).await;
        seal(survivor, &[&b]);
    }
    assert_eq!([&a, &c].map(|node| node.text("k")), ["7", "2"]);
    settle(&[&a, &c]).await;
    assert_eq!([&a, &c].map(|node| node.text("k")), ["2"; 2]);
    assert_nothing_is_repeated(&[&a, &c]).await;
}

#[tokio::test(start_paused = true)]
async fn a_total_that_is_continued_after_its_site_saw_the_removal_needs_no_repetition() {
    let [a, b, c] = three_nodes().await;
    b.increment("k", 5).await;
    exchange(&[&a, &b, &c]).await;
    a.tree.delete("k").await.expect("deleted");
    exchange(&[&a, &b, &c]).await;
    b.increment("k", 2).await;
    assert_nothing_is_repeated(&[&a, &b, &c]).await;
    assert_eq!([&a, &b, &c].map(|node| node.text("k")), ["2"; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_removal_is_repeated_only_once_for_a_site_that_receives_nothing() {
    let [hub, edge, c] = three_nodes().await;
    seal(&hub, &[&c]);
    edge.increment("k", 5).await;
    edge.send_to(&hub).await;
    hub.tree.delete("k").await.expect("deleted");
    edge.tree.0.clock.observe(hub.tree.local_closed().await);
    edge.increment("k", 2).await;
    for _ in 0..12 {
        tokio::time::sleep(hub.tree.0.limits.gc_floor).await;
        edge.send_to(&hub).await;
        hub.reap().await;
    }
    assert_eq!((hub.text("k"), hub.groups_for(&edge).await.len()), ("2".into(), 2));
}

/// Has `b` delete what `a` wrote to `k`. Site `c` has sealed `a`, so it gets only the delete, and reaps past it.
async fn delete_past_a_seal([a, b, c]: &[Node; 3]) {
    seal(c, &[a]);
    a.send_to(b).await;
    let deleted = b.tree.delete("k").await.expect("deleted");
    b.send_to(c).await;
    c.reap().await;
    assert!(c.tree.progress().reaped >= deleted.hlc);
}

#[tokio::test(start_paused = true)]
async fn a_seed_brings_a_returning_site_the_removal_of_an_element_that_the_sender_never_had() {
    let nodes = three_nodes().await;
    let [a, b, c] = &nodes;
    a.add("k", "x").await;
    delete_past_a_seal(&nodes).await;
    seal(c, &[]);
    c.reap().await;
    seed(&a.tree, &c.tree).await.expect("seeded");
    seed(&c.tree, &a.tree).await.expect("seeded");
    exchange(&[a, b, c]).await;
    assert_eq!([a, b, c].map(|node| node.members("k")), [""; 3]);
    assert_eq!(c.reap().await, 0, "the addition is covered now");
}

#[tokio::test(start_paused = true)]
async fn a_removal_is_kept_while_the_value_that_it_removes_is_a_dead_letter() {
    let nodes = three_nodes().await;
    let [a, _, c] = &nodes;
    a.increment("k", 5).await;
    delete_past_a_seal(&nodes).await;
    let increment = park(a, c).await;
    assert_eq!(c.reap().await, 1);
    c.tree.replay_letter(increment).await.expect("the removal shows what became of it");
    assert_eq!((c.reap().await, c.text("k")), (0, String::new()));
}

#[tokio::test(start_paused = true)]
async fn a_site_that_still_has_a_reaped_tombstone_accepts_the_stale_value_that_the_others_recovered() {
    for is_range in [false, true] {
        let [a, b, mut c] = three_nodes().await;
        a.tree.put("k", "stale").await.expect("written");
        b.tree.0.clock.observe(a.tree.local_closed().await);
        let deleted = if is_range { b.tree.delete_range("k", "l").await } else { b.tree.delete("k").await };
        deleted.expect("deleted");
        exchange(&[&b, &c]).await;
        move_on_without(&b, &[&a], false).await;
        seal(&b, &[]);
        // The last seed contains the deleted range, which c has not reaped yet.
        for (to, from) in [(&a, &b), (&b, &a), (&c, &b), (&a, &c)] {
            seed(&to.tree, &from.tree).await.expect("seeded");
        }
        assert_eq!([&a, &b, &c].map(|node| node.text("k")), ["stale"; 3], "range: {is_range}");
        c.crash().await;
        exchange(&[&a, &b, &c]).await;
        c.reap().await;
        assert_same(&[&a, &b, &c]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_reseed_from_the_site_that_deleted_a_stale_value_removes_it_from_the_others() {
    let nodes = three_nodes().await;
    let [a, b, c] = &nodes;
    a.tree.put("k", "stale").await.expect("written");
    delete_past_a_seal(&nodes).await;
    seal(c, &[]);
    seed(&a.tree, &c.tree).await.expect("seeded");
    seed(&c.tree, &a.tree).await.expect("seeded");
    exchange(&[a, b, c]).await;
    assert_eq!([a, b, c].map(|node| node.text("k")), ["stale", "", "stale"]);
    for node in [a, c] {
        seed(&node.tree, &b.tree).await.expect("seeded");
    }
    assert_eq!([a, b, c].map(|node| node.text("k")), [""; 3]);
}

async fn assert_nothing_is_repeated(nodes: &[&Node]) {
    exchange(nodes).await;
    let before = nodes[0].tree.progress().watermarks;
    settle(nodes).await;
    assert_eq!(nodes[0].tree.progress().watermarks, before);
    for node in nodes {
        assert!(node.tree.last_reaping().is_some_and(|report| !report.has_open_removals));
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_key_that_a_seed_brings_back_is_noted() {
    for (is_range, returns) in [(false, true), (true, true), (false, false), (true, false)] {
        let [a, away, c] = three_nodes().await;
        away.tree.put("k", "stale").await.expect("written");
        a.tree.0.clock.observe(away.tree.local_closed().await);
        if is_range {
            a.tree.delete_range("k", "l").await.expect("deleted");
        } else {
            a.tree.delete("k").await.expect("deleted");
        }
        a.send_to(&c).await;
        if returns {
            tokio::time::sleep(a.tree.0.limits.gc_floor).await;
            move_on_without(&a, &[&away, &c], false).await;
            seed(&away.tree, &a.tree).await.expect("seeded");
        }
        seed(&c.tree, &away.tree).await.expect("seeded");
        assert_eq!(
            [c.tree.get("k").is_some(), c.has_noted(loss_causes::RETURNED_KEY.id)],
            [returns; 2],
            "{is_range}"
        );
    }
}
