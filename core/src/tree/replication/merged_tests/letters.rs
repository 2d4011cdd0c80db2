//! Records of merged values that arrive late or become dead letters do not change what is counted.

use std::time::Duration;

use super::{Node, assert_same, exchange, three_nodes};
use crate::dead_letters::{Fate, Letter, Stretch};
use crate::error::ErrorKind;
use crate::id::{Dot, Lsn};
use crate::record::merged::{Part, is_merged_key};
use crate::record::{ReadyGroup, RecordView};
use crate::tree::replication::seed::tests::seed;
use crate::tree::{ApplyTarget, Members};

/// Sends the next write of `from` to `to`, which stores its record of a merged value as a dead letter.
pub(super) async fn park(from: &Node, to: &Node) -> Dot {
    let groups = from.groups_for(to).await;
    let ReadyGroup { origin, incarnation, blocks, .. } = &groups[0];
    let block = &blocks[0].0;
    let before: Vec<_> = block.records().flatten().take_while(|record| !is_merged_key(record.key)).collect();
    let record = block.records().flatten().nth(before.len()).expect("a record of a merged value");
    let start: usize = before.iter().map(RecordView::record_bytes).sum();
    let earlier = before.iter().filter(|earlier| earlier.partition == record.partition);
    let first =
        earlier.fold(block.run(record.partition).expect("its partition").first, |offset, _| offset.next());
    let letter = Letter {
        origin: *origin,
        incarnation: *incarnation,
        stretches: vec![Stretch { partition: record.partition, first, count: 1 }],
        hlc: record.hlc,
        bytes: block.record_bytes(start..start + record.record_bytes()).to_vec().into(),
        reason: "a test".to_owned(),
        first_seen_ms: 0,
        lsn: Lsn::ZERO,
        fate: Fate::Parked,
    };
    to.tree.park(vec![letter.clone()]).await.expect("parked");
    to.tree.apply(groups.clone()).await.expect("applied");
    letter.dot()
}

#[tokio::test(start_paused = true)]
async fn a_replayed_increment_counts_once() {
    let [a, mut b, _c] = three_nodes().await;
    a.increment("n", 5).await;
    let first = park(&a, &b).await;
    assert_eq!(b.text("n"), "");
    a.increment("n", 2).await;
    a.send_to(&b).await;
    assert_eq!(b.text("n"), "7");
    a.increment("n", 1).await;
    let last = park(&a, &b).await;
    for (dot, expected) in [(first, "7"), (last, "8")] {
        b.tree.replay_letter(dot).await.expect("replayed");
        assert_eq!(b.text("n"), expected);
    }
    b.crash().await;
    assert_same(&[&a, &b]);
}

#[tokio::test(start_paused = true)]
async fn a_site_does_not_continue_a_total_whose_removal_is_a_dead_letter() {
    for crashes in [false, true] {
        let [a, mut b, c] = three_nodes().await;
        b.increment("n", 5).await;
        exchange(&[&a, &b, &c]).await;
        c.tree.delete("n").await.expect("deleted");
        let dot = park(&c, &b).await;
        // The dependencies of this write tell the others that the removal has arrived.
        b.tree.put("later", "v").await.expect("written");
        exchange(&[&a, &b, &c]).await;
        assert_eq!((a.reap().await, b.text("n")), (0, "5".into()));
        if crashes {
            b.crash().await;
            let peers = [&a, &c].map(|node| node.tree.identity().cluster.clone());
            peers.iter().for_each(|peer| b.tree.meet(peer));
            b.tree.stream_admin().declare_receivers(peers.into());
        }
        b.increment("n", 2).await;
        b.tree.replay_letter(dot).await.expect("replayed");
        exchange(&[&a, &b, &c]).await;
        assert_eq!([&a, &b, &c].map(|node| node.text("n")), ["2"; 3]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stale_dead_letter_is_judged_by_its_contribution_and_not_by_its_entry() {
    let [a, b, c] = three_nodes().await;
    b.add("s", "x").await;
    a.tree.0.clock.observe(b.tree.local_closed().await);
    a.add("s", "x").await;
    let sealed = [&b, &c].map(|node| node.tree.identity().cluster.clone()).into();
    a.tree.declare_members(Members { sealed, ..Members::default() });
    a.reap().await;
    let dot = park(&b, &a).await;
    let refused = a.tree.replay_letter(dot).await.expect_err("it may have been removed");
    assert!(refused.kind() == ErrorKind::Conflict && refused.to_string().contains("stale"), "{refused}");
    // The remedy that the error names.
    a.send_to(&b).await;
    seed(&a.tree, &b.tree).await.expect("seeded");
    a.tree.replay_letter(dot).await.expect("replayed");
    assert_eq!(a.live("s", Part::Set, "x"), 2);
}

#[tokio::test(start_paused = true)]
async fn a_seed_does_not_remove_a_contribution_that_its_sender_has_parked_or_dropped() {
    let [a, b, c] = three_nodes().await;
    a.increment("n", 5).await;
    a.send_to(&c).await;
    let dot = park(&a, &b).await;
    // The entry is now newer than the dead letter, but does not contain it.
    b.increment("n", 1).await;
    seed(&c.tree, &b.tree).await.expect("seeded");
    assert_eq!(c.text("n"), "6");
    b.tree.drop_letter(dot).await.expect("dropped");
    b.reap().await;
    seed(&c.tree, &b.tree).await.expect("seeded");
    assert_eq!((b.text("n"), c.text("n")), ("1".into(), "6".into()));
    seed(&b.tree, &a.tree).await.expect("seeded");
    assert_same(&[&b, &c]);
}

#[tokio::test(start_paused = true)]
async fn a_site_that_dropped_an_extension_does_not_remove_the_value_from_other_sites() {
    let [a, b, c] = three_nodes().await;
    a.increment("n", 5).await;
    a.tree.expire("n", Duration::from_secs(60)).await.expect("written");
    exchange(&[&a, &b, &c]).await;
    a.tree.persist("n").await.expect("written");
    let dot = park(&a, &b).await;
    b.tree.drop_letter(dot).await.expect("dropped");
    tokio::time::sleep(Duration::from_hours(3)).await;
    exchange(&[&a, &b, &c]).await;
    b.reap().await;
    exchange(&[&a, &b, &c]).await;
    assert_eq!([&a, &b, &c].map(|node| node.text("n")), ["5", "", "5"]);
}

#[tokio::test(start_paused = true)]
async fn a_sealed_site_that_continued_a_reaped_total_repeats_the_removal_when_it_returns() {
    let [a, b, c] = three_nodes().await;
    b.increment("n", 5).await;
    exchange(&[&a, &b, &c]).await;
    let sealed = [&b, &c].map(|node| node.tree.identity().cluster.clone()).into();
    a.tree.declare_members(Members { sealed, ..Members::default() });
    a.tree.delete("n").await.expect("deleted");
    assert_eq!(a.reap().await, 0);
    tokio::time::sleep(Duration::from_secs(60)).await;
    b.increment("n", 2).await;
    a.tree.declare_members(Members::default());
    exchange(&[&a, &b, &c]).await;
    assert_eq!([&a, &b, &c].map(|node| node.text("n")), ["2"; 3]);
    assert_same(&[&a, &b, &c]);
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_whose_removal_came_with_a_seed_is_stale_and_can_be_dropped() {
    let [a, b, c] = three_nodes().await;
    a.add("s", "x").await;
    let dot = park(&a, &b).await;
    a.remove("s", "x").await;
    // Site b must not get the removal itself, because it would keep that for the dead letter.
    exchange(&[&a, &c]).await;
    exchange(&[&b, &c]).await;
    assert_eq!(c.reap().await, 0);
    seed(&b.tree, &c.tree).await.expect("seeded");
    assert_eq!(b.reap().await, 0);
    let refused = b.tree.replay_letter(dot).await.expect_err("it would restore the member");
    assert!(refused.kind() == ErrorKind::Conflict && refused.to_string().contains("stale"), "{refused}");
    b.tree.drop_letter(dot).await.expect("dropped");
    assert_same(&[&a, &b, &c]);
}

#[tokio::test(start_paused = true)]
async fn a_seed_does_not_restore_or_keep_a_dropped_increment_that_was_removed_since() {
    for is_receiver in [true, false] {
        let [a, b, c] = three_nodes().await;
        a.increment("n", 5).await;
        a.send_to(&c).await;
        let dot = park(&a, &b).await;
        b.tree.drop_letter(dot).await.expect("dropped");
        a.increment("n", 2).await;
        a.tree.delete("n").await.expect("deleted");
        exchange(&[&a, &b]).await;
        exchange(&[&b, &c]).await;
        b.reap().await;
        let (to, from) = if is_receiver { (&b, &c) } else { (&c, &b) };
        seed(&to.tree, &from.tree).await.expect("seeded");
        assert_eq!(to.text("n"), "");
        seed(&b.tree, &a.tree).await.expect("seeded");
        assert_eq!(b.reap().await, 0, "the write is no longer listed as dropped");
    }
}

#[tokio::test(start_paused = true)]
async fn a_sealed_site_also_repeats_a_late_removal_after_a_seed_or_a_crash() {
    for crashes in [false, true] {
        let [a, mut b, c] = three_nodes().await;
        b.increment("n", 5).await;
        exchange(&[&a, &b, &c]).await;
        b.reap().await;
        let sealed = [&b, &c].map(|node| node.tree.identity().cluster.clone()).into();
        a.tree.declare_members(Members { sealed, ..Members::default() });
        a.tree.delete("n").await.expect("deleted");
        a.send_to(&c).await;
        assert_eq!(a.reap().await, 0);
        b.tree.0.clock.observe(a.tree.local_closed().await);
        b.increment("n", 2).await;
        a.tree.declare_members(Members::default());
        if crashes {
            // The site crashes as soon as the removal is in its log.
            let handed = b.tree.0.writer.hand_over(a.groups_for(&b).await, None).await.expect("accepted");
            handed.applied().await.expect("applied");
            b.crash().await;
        } else {
            seed(&b.tree, &c.tree).await.expect("seeded");
        }
        b.reap().await;
        exchange(&[&a, &b, &c]).await;
        assert_eq!([&a, &b, &c].map(|node| node.text("n")), ["2"; 3]);
        assert_same(&[&a, &b, &c]);
        b.crash().await;
        b.reap().await;
        assert!(b.groups_for(&a).await.is_empty(), "a removal is repeated only once");
    }
}
