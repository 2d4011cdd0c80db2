//! Redis streams keep their entries and their last ID on other sites.

use super::{Node, assert_same, exchange, three_nodes};
use crate::error::{Error, ErrorKind};
use crate::tree::replication::seed::tests::seed;
use crate::tree::{EntryId, TreeHome, ValueType, loss_causes};

async fn add(node: &Node, millis: u64) -> Result<(), Error> {
    add_value(node, millis, b"v").await
}

async fn add_value(node: &Node, millis: u64, value: &'static [u8]) -> Result<(), Error> {
    let id = EntryId { millis, sequence: 0 };
    node.tree.transact(move |it| Ok(it.add_entry(b"x", id, [(&b"f"[..], value)])?)).await.map(drop)
}

async fn trim(node: &Node, count: usize) {
    node.tree.transact(move |it| Ok(it.trim_entries(b"x", count)?)).await.expect("trimmed");
}

/// Returns the times of the entries, and that of the last ID.
fn times(node: &Node) -> (Vec<u64>, u64) {
    node.tree.view(|view| {
        let stream = view.redis_stream(b"x").expect("a stream");
        let entries = (0..stream.count()).filter_map(|rank| Some(stream.id_at(rank)?.millis));
        (entries.collect(), stream.head().expect("readable").last_id.millis)
    })
}

#[tokio::test(start_paused = true)]
async fn an_emptied_stream_keeps_its_last_id_through_reaping_a_seed_and_a_crash() {
    let [a, b, mut c] = three_nodes().await;
    a.tree.set_home(TreeHome::Here);
    for millis in [9, 10] {
        add(&a, millis).await.expect("added");
    }
    exchange(&[&a, &b]).await;
    assert_eq!(times(&b), (vec![9, 10], 10));
    trim(&a, 2).await;
    exchange(&[&a, &b]).await;
    seed(&c.tree, &b.tree).await.expect("seeded");
    c.crash().await;
    exchange(&[&a, &b, &c]).await;
    assert_eq!(a.reap().await, 0);
    for node in [&a, &b, &c] {
        assert_eq!(times(node), (vec![], 10));
        assert!(node.tree.features().contains(&"redis-streams"));
    }
    assert_same(&[&a, &b, &c]);
}

#[tokio::test(start_paused = true)]
async fn a_late_entry_that_survives_a_delete_is_a_working_stream() {
    let [former, heir, _c] = three_nodes().await;
    former.tree.set_home(TreeHome::Here);
    add(&former, 1).await.expect("added");
    exchange(&[&former, &heir]).await;
    heir.tree.set_home(TreeHome::Here);
    heir.tree.delete("x").await.expect("deleted");
    for millis in [2, 3] {
        add(&former, millis).await.expect("added");
    }
    exchange(&[&former, &heir]).await;
    assert_eq!(times(&heir), (vec![2, 3], 3));
    trim(&heir, 1).await;
    assert_eq!(times(&heir), (vec![3], 3));
}

#[tokio::test(start_paused = true)]
async fn a_stream_needs_a_single_writer_and_is_a_map_only_to_readers() {
    let [a, ..] = three_nodes().await;
    assert_eq!(add(&a, 1).await.expect_err("several writers").kind(), ErrorKind::Conflict);
    a.tree.declare_alone(true);
    add(&a, 1).await.expect("added");
    assert_eq!(a.tree.fetch_typed("x").await.expect("read").map(|found| found.1), Some(ValueType::Map));
    let entry = a.tree.elements("x", None, 10).await.expect("listed").pop().expect("an entry");
    assert_eq!(entry.value, r#"{"f":"v"}"#);
    a.tree.set_fields("x", [("f", "v")]).await.expect_err("not a map");
    a.tree.remove("x", [entry.name]).await.expect_err("not a map");
    assert_eq!(times(&a), (vec![1], 1));
}

#[tokio::test(start_paused = true)]
async fn a_site_whose_memory_is_full_can_apply_a_trim() {
    let [a, b, _c] = three_nodes().await;
    let needs_memory = async || {
        let groups = a.groups_for(&b).await;
        let blocks = groups.iter().flat_map(|group| &group.blocks);
        blocks.flat_map(|(block, _)| block.records().flatten()).any(|record| b.tree.needs_memory(&record))
    };
    a.tree.set_home(TreeHome::Here);
    add(&a, 1).await.expect("added");
    assert!(needs_memory().await);
    a.send_to(&b).await;
    trim(&a, 1).await;
    assert!(!needs_memory().await);
}

#[tokio::test(start_paused = true)]
async fn a_stream_keeps_its_last_id_while_it_is_deleted_in_steps() {
    let [a, ..] = three_nodes().await;
    a.tree.set_home(TreeHome::Here);
    for millis in 1..=800 {
        add(&a, millis).await.expect("added");
    }
    let deleted = a.tree.transact(|it| {
        let stream = it.redis_stream(b"x")?;
        let seen = (stream.count(), stream.head()?.last_id.millis);
        it.allow_removal_in_steps();
        it.delete(b"x")?;
        Ok(seen)
    });
    let (count, last) = deleted.await.expect("deleted").value;
    assert!(count < 800 && last == 800, "{count} entries up to {last}");
}

#[tokio::test(start_paused = true)]
async fn entries_of_two_homes_are_noted_unless_the_move_was_orderly() {
    for case in ["below", "same ID", "trimmed", "orderly"] {
        for is_seed in [false, true] {
            let [former, heir, c] = three_nodes().await;
            former.tree.set_home(TreeHome::Here);
            add(&former, 1).await.expect("added");
            former.send_to(&heir).await;
            add(&former, 2).await.expect("added");
            if case == "orderly" {
                former.send_to(&heir).await;
            }
            heir.tree.0.clock.observe(former.tree.local_closed().await);
            heir.tree.set_home(TreeHome::Here);
            add_value(&heir, if case == "same ID" { 2 } else { 3 }, b"other").await.expect("added");
            if case == "trimmed" {
                trim(&heir, 2).await;
            }
            // The third site gets the later entry first.
            heir.send_to(&c).await;
            heir.send_to(&former).await;
            former.send_to(&c).await;
            heir.receive(&former, is_seed).await;
            let noted = [&former, &heir, &c].map(|node| node.has_noted(loss_causes::RIVAL_ENTRIES.id));
            assert_eq!(noted, [false, case != "orderly", false], "{case}, seed: {is_seed}");
        }
    }
}
