//! A repair on a site that is kept in a store.

use std::time::Duration;

use tidewire_cluster::{Prefer, RepairOptions, Tree};
use tidewire_tests::nodes::{DiskFate, PEER_SITE};
use tidewire_tests::{stream_items, virtual_time};

use super::clients::both_trees;
use super::run::Run;
use super::{SECOND, small_plan};

const STREAM: &str = "repaired stream";

/// Returns which of a plain key, a counter and the item of a stream a tree has.
fn contents(tree: &Tree) -> [bool; 3] {
    let item =
        tree.stored_keys().iter().any(|key| is_damaged_key(key) && key.ends_with(&1_u64.to_be_bytes()));
    [tree.get("repaired key").is_some(), tree.get("repaired counter").is_some(), item]
}

fn is_damaged_key(key: &[u8]) -> bool {
    key.windows(8).any(|part| part == b"repaired")
}

#[test]
fn a_repair_on_a_node_survives_the_loss_of_its_disk_whole_or_not_at_all() {
    virtual_time(Box::pin(async {
        let mut run = Run::start(1, 3, small_plan()).await;
        let [on_peer, _] = both_trees(&run.peer());
        on_peer.put("repaired key", "value").await.expect("written");
        on_peer.increment("repaired counter", 3).await.expect("incremented");
        on_peer.stream(STREAM).append("item").await.expect("appended");
        run.pass(3 * SECOND).await;
        let [tree, _] = both_trees(&run.await_owner().await.1.cluster);
        assert!(tree.stored_keys().iter().filter(|key| is_damaged_key(key)).all(|key| tree.lose_key(key)));
        tree.snapshot().await.expect("written");
        drop(tree);

        // The owner loses its disk later and later in a repair, until one has completed.
        let mut interrupted = 0;
        for millis in (1..12).map(|step| 1 << step) {
            run.pass(5 * SECOND).await;
            let (at, owner) = run.await_owner().await;
            let cluster = owner.cluster.clone();
            owner.tasks.spawn("repair", async move {
                let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
                cluster.repair("t", PEER_SITE, &options).await.expect("the repair runs");
            });
            run.pass(Duration::from_millis(millis)).await;
            let was_visible = contents(&both_trees(&owner.cluster)[0]) == [true; 3];
            run.world.nodes[at].crash(DiskFate::Wiped).await;
            drop(owner);
            run.start_nodes();
            match contents(&both_trees(&run.await_owner().await.1.cluster)[0]) {
                [true, true, true] => break,
                [false, false, false] if !was_visible => interrupted += 1,
                found => panic!("after {millis} ms, the next owner has {found:?}"),
            }
        }
        let [tree, _] = both_trees(&run.await_owner().await.1.cluster);
        assert!(interrupted > 0 && contents(&tree) == [true; 3], "{interrupted} repairs were interrupted");
        assert_eq!(stream_items(&tree, STREAM), stream_items(&on_peer, STREAM));
    }));
}
