//! [`OtherWrites`]: batches across two trees, each of which also increments a counter.

use tidewire_cluster::{Batch, Tree};
use tidewire_tests::{Site, World};
use tokio::time::timeout;

use super::SECOND;

/// The trees of the batches. They are separate from `t`, whose checks know only plain values.
pub(super) const OTHER_TREES: [&str; 2] = ["u", "v"];

/// Each batch sets a marker key of its own in both trees, so the markers determine the counter.
#[derive(Default)]
pub(super) struct OtherWrites {
    attempts: u64,
    acknowledged: Vec<String>,
    last_failure: String,
}

fn markers(tree: &Tree) -> Vec<String> {
    let rows = tree.scan(b"marker/", None, usize::MAX);
    rows.iter()
        .map(|row| String::from_utf8_lossy(&row.key).into_owned())
        .filter(|key| key.starts_with("marker/"))
        .collect()
}

impl OtherWrites {
    pub(super) async fn write(&mut self, world: &World, at: usize) {
        let Some(cluster) = world.sites[at].cluster() else { return };
        self.attempts += 1;
        let (marker, mut first, mut second) =
            (format!("marker/{}", self.attempts), Batch::new(), Batch::new());
        first.put(marker.clone(), "").increment("counter", 1);
        second.put(marker.clone(), "");
        let committing = cluster.batch(OTHER_TREES.into_iter().zip([first, second]));
        match timeout(5 * SECOND, committing).await {
            Ok(Ok(_)) => self.acknowledged.push(marker),
            Ok(Err(error)) => self.last_failure = error.to_string(),
            Err(elapsed) => self.last_failure = elapsed.to_string(),
        }
    }

    /// Returns why the last batch failed, if none has been committed.
    pub(super) fn why_none_committed(&self) -> Option<&str> {
        self.acknowledged.is_empty().then_some(&self.last_failure)
    }

    /// Fails if a running site shows one part of a batch without the other, or has counted a batch twice or not at all.
    pub(super) fn demand_whole_batches(&self, world: &World) {
        for cluster in world.sites.iter().filter_map(Site::cluster) {
            let [first, second] = OTHER_TREES.map(|name| cluster.find_tree(name).expect("every site has it"));
            // A tree that has failed in the middle of a batch refuses reads, and a seed may run ahead.
            let is_exempt = |tree: &Tree| {
                tree.failure().is_some() || tree.is_being_seeded() || tree.partially_seeded().is_some()
            };
            if is_exempt(&first) || is_exempt(&second) {
                continue;
            }
            let (seed, site, shown) = (world.seed, cluster.id(), markers(&first));
            assert_eq!(shown, markers(&second), "seed {seed}: {site} shows a part of a batch");
            let counter =
                first.get("counter").map(|found| String::from_utf8_lossy(&found.value).into_owned());
            assert_eq!(
                counter.as_deref().unwrap_or("0"),
                shown.len().to_string(),
                "seed {seed}: the counter on {site}, which shows {shown:?} of {:?}: {}",
                self.acknowledged,
                world.account()
            );
        }
    }

    pub(super) fn demand_all_present(&self, world: &World) {
        assert_eq!(self.why_none_committed(), None, "seed {}: no batch was committed", world.seed);
        for (at, name) in (0..world.sites.len()).flat_map(|at| OTHER_TREES.map(|name| (at, name))) {
            let shown = markers(&world.tree_named(at, name));
            let lost = self.acknowledged.iter().find(|marker| !shown.contains(marker));
            assert_eq!(lost, None, "seed {}: tree {name} on site {at} lacks a batch", world.seed);
        }
    }
}
