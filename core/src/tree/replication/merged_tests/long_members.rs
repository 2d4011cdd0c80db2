//! Members and fields that do not fit into a key keep their names and their order.

use super::{Node, assert_same, exchange, three_nodes};
use crate::random::Random;
use crate::tree::replication::seed::tests::seed;
use crate::tree::{MergeOperation, Transaction, ValueType};

/// The longest name that fits into a hidden key together with a key of one byte.
const FITS: usize = 4_083;

/// Returns names on both sides of the limit, whose digests are in another order than they are.
fn names() -> Vec<String> {
    let long = ["", "a", "b", "ba", "c", "d"].map(|end| "m".repeat(FITS) + end);
    long.into_iter().chain(["a", "n", "z"].map(str::to_owned)).collect()
}

/// Returns the sorted set `z`, after checking its names, order and ranks.
fn checked_members(view: &Transaction<'_>, run: u64) -> Vec<(f64, String)> {
    let set = view.collection(b"z", ValueType::SortedSet).expect("a sorted set");
    let members: Vec<_> =
        set.range(0..set.len()).map(|it| (it.score(), it.name().escape_ascii().to_string())).collect();
    assert!(members.is_sorted_by(|left, right| left < right), "seed {run}: the order is wrong");
    for (rank, (_, name)) in members.iter().enumerate() {
        assert!(names().contains(name), "seed {run}: a member has lost its name");
        assert_eq!(set.rank(name.as_bytes()), Some(rank), "seed {run}");
    }
    members
}

async fn write_randomly(node: &Node, random: &Random, run: u64) {
    let names = names();
    let draw = |_| {
        (random.below(4), names[random.below(names.len() as u64) as usize].clone(), random.below(2) as f64)
    };
    let steps: Vec<_> = (0..4).map(draw).collect();
    let written = node.tree.transact(move |it| {
        for (kind, name, score) in &steps {
            let name = name.as_bytes();
            match kind {
                0 => _ = it.set_score(b"z", name, *score)?,
                1 => _ = it.increment_score(b"z", name, *score)?,
                2 => _ = it.remove(b"z", ValueType::SortedSet, name)?,
                // The empty key fails, which takes the first write back.
                _ => _ = it.atomically(|it| it.set_score(b"z", name, *score).and_then(|_| it.delete(b""))),
            }
            checked_members(it, run);
        }
        Ok(checked_members(it, run))
    });
    let expected = written.await.expect("written").value;
    assert!(node.tree.view(|view| checked_members(view, run)) == expected, "seed {run}");
}

#[tokio::test(start_paused = true)]
async fn long_members_stay_in_order_through_merges_seeds_and_crashes() {
    for run in 0..4 {
        let ([mut a, b, mut c], random) = (three_nodes().await, Random::from_seed(run));
        for _ in 0..12 {
            write_randomly(&a, &random, run).await;
            write_randomly(&b, &random, run).await;
            if random.chance(0.5) {
                exchange(&[&a, &b]).await;
            }
        }
        exchange(&[&a, &b]).await;
        seed(&c.tree, &a.tree).await.expect("seeded");
        a.crash().await;
        c.crash().await;
        assert_same(&[&a, &b, &c]);
        let expected = b.tree.view(|view| checked_members(view, run));
        for node in [&a, &c] {
            assert!(node.tree.view(|view| checked_members(view, run)) == expected, "seed {run}");
            assert!(node.tree.features().contains(&"long-members"), "seed {run}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_increment_that_survives_a_removal_keeps_the_long_name() {
    let ([a, b, _c], name) = (three_nodes().await, "f".repeat(FITS + 1));
    a.tree.set_fields("m", [(name.clone(), "10")]).await.expect("written");
    exchange(&[&a, &b]).await;
    a.tree.delete("m").await.expect("deleted");
    b.tree.merge("m", MergeOperation::IncrementField(name.clone().into(), 2)).await.expect("incremented");
    exchange(&[&a, &b]).await;
    let fields = a.tree.elements("m", None, 10).await.expect("listed");
    assert!(matches!(&fields[..], [field] if field.name == name && field.value == "2"));
    assert!(a.tree.elements("m", Some(name.as_bytes()), 10).await.expect("listed").is_empty());
}

#[tokio::test(start_paused = true)]
async fn only_a_name_that_older_versions_refused_needs_the_feature() {
    let [a, ..] = three_nodes().await;
    for (length, needs_feature) in [(FITS, false), (FITS + 1, true)] {
        a.tree.add("s", ["m".repeat(length)]).await.expect("added");
        assert_eq!(a.tree.features().contains(&"long-members"), needs_feature);
    }
}
