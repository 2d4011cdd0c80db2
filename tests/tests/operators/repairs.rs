//! The step that damages a key on one site and repairs it from another.
//!
//! Only one key is ever damaged, and no client uses it. A repair may fail, and a seed may spread the damage, so the key
//! is written again when the faults have ended.

use tidewire_cluster::{Difference, Error, KeyDifference, Prefer, RepairOptions, RepairOutcome};

use super::TREE;
use super::run::Run;
use super::steps::Step;

const DAMAGED_KEY: &str = "repair/probe";

/// Returns whether a difference is one that a correct system never has.
pub(super) fn is_unexpected(found: &KeyDifference) -> bool {
    found.key != DAMAGED_KEY
        && found.difference.is_some_and(|difference| difference != Difference::DeadLetter)
}

impl Run {
    pub(super) fn repair(&mut self, at: usize, other: usize) {
        let (cluster, peer, differences) = (self.cluster(at), self.id(other), self.differences.clone());
        let damage = [tidewire_cluster::Tree::flip_value, tidewire_cluster::Tree::lose_key]
            [usize::from(self.world.random.chance(0.5))];
        damage(&self.world.tree(at), DAMAGED_KEY.as_bytes());
        self.has_intact_probe = false;
        let arguments = format!("from {peer}");
        let command = async move {
            let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
            let report = cluster.repair(TREE, peer.as_str(), &options).await?;
            let unexpected = report.keys.iter().filter(|key| is_unexpected(&key.found));
            differences.lock().extend(unexpected.map(|key| format!("{key:?}")));
            Ok::<_, Error>(report.count(RepairOutcome::Repaired))
        };
        self.issue((Step::Repair, at, arguments.as_str()), |repaired| *repaired > 0, command);
    }

    /// Writes the key that repairs damage, unless it is known to be intact on every site.
    pub(super) async fn rewrite_probe(&mut self, at: usize) {
        if !self.has_intact_probe {
            let client = self.world.sites[at].client();
            self.has_intact_probe = client.tree.put(DAMAGED_KEY, client.padded("intact")).await.is_ok();
        }
    }
}
