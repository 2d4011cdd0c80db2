//! The parts of batches across trees in changes, behind relays, as dead letters, and towards older peers.

mod older_peers;

use std::time::Duration;

use tidewire_cluster::{Batch, BatchPart, Error, Event, Start, Tree, TreeTag, Version};
use tidewire_tests::{Edge, World, virtual_time};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

fn puts(keys: &[&'static str], value: &str) -> Batch {
    let mut batch = Batch::new();
    for key in keys {
        batch.put(*key, value.to_owned());
    }
    batch
}

/// Sets `k` in the trees `t` and `u` in one batch.
async fn write_both(world: &World, at: usize) -> Result<Version, Error> {
    let parts = [("t", puts(&["k"], "v")), ("u", puts(&["k"], "v"))];
    Ok(world.cluster(at).batch(parts).await?.version)
}

/// Describes each change of a tree by its key and, in a batch, its HLC, its number and the batch's trees.
async fn changes_of(tree: &Tree) -> Vec<String> {
    let (mut changes, mut lines) = (tree.changes(Start::Beginning), Vec::new());
    while let Ok(Ok(Event::Change(change))) = timeout(SECOND, changes.next()).await {
        let mut words = vec![String::from_utf8_lossy(&change.key).into_owned()];
        words.extend(
            change.part.map(|BatchPart { index, total }| format!("{} {index}/{total}", change.version.hlc)),
        );
        let mut names: Vec<String> =
            change.cross_tree.iter().flat_map(|batch| batch.trees()).map(|tag| tree.tree_name(tag)).collect();
        names.sort();
        words.append(&mut names);
        lines.push(words.join(" "));
    }
    lines
}

#[test]
fn changes_name_the_trees_of_their_batch_on_every_site_also_behind_a_relay_that_filters() {
    virtual_time(async {
        // The site b relays between a and c. The site c holds only some keys of t, and does not have the tree v.
        let edges = [(0, 1, false), (1, 0, true), (1, 2, true), (2, 1, false)];
        let edges = edges.map(|(from, to, forward)| Edge { from, to, forward });
        let mut world = World::of_edges(1, 3, &edges, &tidewire_cluster::Limits::tiny());
        world.add_trees(&["u"]);
        world.sites[..2].iter_mut().for_each(|site| site.add_tree("v"));
        let c = world.sites[2].id().clone();
        world.sites[1].exchange(&c, |peer| peer.trees = vec!["t".into(), "u".into()]);
        world.hold(2, &["eu"]);
        world.start_all().await;
        let parts = [("t", puts(&["us", "eu"], "1")), ("u", puts(&["k"], "1")), ("v", puts(&["k"], "1"))];
        let version = world.cluster(0).batch(parts).await.expect("committed").version;
        let local = world.tree_named(0, "u").commit(puts(&["x", "y"], "1")).await.expect("committed").version;
        sleep(10 * SECOND).await;

        let (hlc, local) = (version.hlc, local.hlc);
        let without_v = format!("{} t u", TreeTag::of("v").placeholder());
        for (at, trees) in [(0, "t u v"), (1, "t u v"), (2, without_v.as_str())] {
            let whole = vec![format!("us {hlc} 1/2 {trees}"), format!("eu {hlc} 2/2 {trees}")];
            let expected = if at == 2 { vec![format!("eu {hlc} 1/1 {trees}")] } else { whole };
            assert_eq!(changes_of(&world.tree(at)).await, expected, "site {at}");
            let expected =
                [format!("k {hlc} 1/1 {trees}"), format!("x {local} 1/2"), format!("y {local} 2/2")];
            assert_eq!(changes_of(&world.tree_named(at, "u")).await, expected, "site {at}");
            assert_eq!(world.tree(at).features(), ["cross-tree"]);
        }
    });
}

#[test]
fn a_dead_letter_holds_back_only_its_own_record_of_a_batch_until_it_is_replayed() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.add_trees(&["u"]);
        world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
        world.start_all().await;
        let mut part = puts(&["large"], &"x".repeat(4_096));
        // The key and the value are exactly at the limit, which the list of trees must not push them over.
        part.put("fits", "x".repeat(2_044));
        let committed =
            world.cluster(0).batch([("t", part), ("u", puts(&["k"], "v"))]).await.expect("committed");
        sleep(120 * SECOND).await;
        let version_of = |tree: &Tree, key: &str| tree.get(key).map(|found| found.version);
        let (tree, expected) = (world.tree(1), Some(committed.version));
        assert_eq!((tree.dead_letters().len(), version_of(&tree, "large")), (1, None), "{}", world.account());
        assert_eq!([version_of(&tree, "fits"), version_of(&world.tree_named(1, "u"), "k")], [expected; 2]);

        world.sites[1].stop().await;
        world.sites[1].limit(|limits| limits.max_record_bytes = 64 * 1024);
        world.start(1).await;
        let tree = world.tree(1);
        let letter = tree.dead_letters().remove(0);
        assert!(letter.parsed().all(|record| record.trees().is_some_and(|trees| trees.len() == 2)));
        tree.replay_letter(letter.dot()).await.expect("it fits now");
        assert_eq!(version_of(&tree, "large"), expected);
        world.demand_convergence(60 * SECOND).await;
    });
}
