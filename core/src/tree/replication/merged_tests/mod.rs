//! Tests merged values in seeds, dead letters and restored copies, on trees whose records are passed on by hand.

mod copies;
mod letters;
mod long_members;
mod readmission;
mod reaping;
mod redis_streams;
mod rival_consumers;
mod seeds;

use std::sync::Arc;

use crate::disk::MemDisk;
use crate::health::CauseId;
use crate::id::Lsn;
use crate::record::ReadyGroup;
use crate::record::merged::{HiddenKey, Part, contributions, element_value};
use crate::tree::tests::Site;
use crate::tree::{ApplyTarget, LogView, Members, ReapTerms, Tree};

/// A site with its disk and its open tree.
struct Node {
    site: Site,
    disk: MemDisk,
    tree: Tree,
}

/// Opens three sites that know each other.
async fn three_nodes() -> [Node; 3] {
    let open = async |name, seed| {
        let (mut site, disk) = (Site::new(name, seed), MemDisk::new());
        let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
        tree.declare_members(Members::default());
        Node { site, disk, tree }
    };
    let nodes = [open("a", 1).await, open("b", 2).await, open("c", 3).await];
    for node in &nodes {
        for other in
            nodes.iter().map(|other| other.tree.identity()).filter(|other| *other != node.tree.identity())
        {
            node.tree.enroll(&other.cluster, other.incarnation).await.expect("enrolled");
        }
    }
    nodes
}

impl Node {
    /// Opens the tree again from `disk`.
    async fn reopen(&mut self, disk: MemDisk) {
        self.tree.kill().await;
        self.tree = self.site.open(Arc::new(disk.clone())).await.expect("opens again");
        self.tree.declare_members(Members::default());
        self.disk = disk;
    }

    async fn crash(&mut self) {
        self.reopen(self.disk.crash(1)).await;
    }

    async fn increment(&self, key: &'static str, by: i64) {
        self.tree.increment(key, by).await.expect("incremented");
    }

    async fn add(&self, key: &'static str, member: &'static str) {
        self.tree.add(key, [member]).await.expect("added");
    }

    async fn remove(&self, key: &'static str, member: &'static str) {
        self.tree.remove(key, [member]).await.expect("removed");
    }

    fn has_noted(&self, kind: CauseId) -> bool {
        self.tree.loss_notes().all().contains_key(&kind)
    }

    /// Gets the writes of `other` from a seed or from its log.
    async fn receive(&self, other: &Self, is_seed: bool) {
        if is_seed {
            super::seed::tests::seed(&self.tree, &other.tree).await.expect("seeded");
        } else {
            other.send_to(self).await;
        }
    }

    fn text(&self, key: &str) -> String {
        self.tree.get(key).map(|found| String::from_utf8_lossy(&found.value).into_owned()).unwrap_or_default()
    }

    /// Returns which of the members `w`, `x`, `y` and `z` a set has.
    fn members(&self, key: &str) -> String {
        let has = |member: &&str| self.live(key, Part::Set, member) > 0;
        ["w", "x", "y", "z"].into_iter().filter(has).collect()
    }

    fn field(&self, key: &str, name: &str) -> String {
        let state = self.tree.0.applied.read();
        let value = state.find(&hidden_key(key, Part::Map, name)).and_then(|entry| entry.resident());
        String::from_utf8_lossy(&element_value(value.unwrap_or_default())).into_owned()
    }

    /// Returns the number of live contributions in an entry.
    fn live(&self, key: &str, part: Part, name: &str) -> usize {
        let state = self.tree.0.applied.read();
        let value = state.find(&hidden_key(key, part, name)).and_then(|entry| entry.resident());
        contributions(value.unwrap_or_default()).live().count()
    }

    /// Reaps, and returns the number of removed contributions that are left.
    async fn reap(&self) -> u64 {
        self.tree.reap(&ReapTerms::default()).await.expect("reaped");
        self.tree.0.applied.read().contribution_counts().removed
    }

    /// Returns the groups of this site's own writes that `other` lacks.
    async fn groups_for(&self, other: &Self) -> Vec<ReadyGroup> {
        let (origin, incarnation) = (self.tree.identity().origin(), self.tree.identity().incarnation);
        let (progress, mut groups) = (other.tree.progress(), Vec::new());
        let covered = |partition| progress.watermarks.origin(origin).map(|marks| marks.get(partition).next);
        let (mut at, end) = (Lsn::ZERO, LogView::end(&self.tree).lsn);
        while at < end {
            for group in self.tree.0.applied.log.read(at, 1 << 20).await.expect("readable") {
                at = group.next_lsn();
                for framed in group.blocks().iter().filter(|framed| framed.block.origin() == origin) {
                    if framed.block.runs().any(|run| Some(run.end()) > covered(run.partition)) {
                        let (closed, blocks) = (framed.frame.closed, vec![(framed.block.clone(), 0)]);
                        groups.push(ReadyGroup { origin, incarnation, closed, blocks });
                    }
                }
            }
        }
        groups
    }

    /// Sends this site's own writes to `other`, followed by a heartbeat.
    async fn send_to(&self, other: &Self) {
        let closed = self.tree.local_closed().await;
        other.tree.apply(self.groups_for(other).await).await.expect("applied");
        other.tree.advance(self.tree.identity().origin(), closed);
        other.tree.0.clock.observe(closed);
    }
}

fn hidden_key(key: &str, part: Part, name: &str) -> Vec<u8> {
    let mut hidden = Vec::new();
    HiddenKey::encode(&mut hidden, key.as_bytes(), part, name.as_bytes());
    hidden
}

/// Has each of the nodes send its writes to the others, twice, so that all frontiers cover all of them.
async fn exchange(nodes: &[&Node]) {
    for from in nodes.iter().chain(nodes) {
        for to in nodes.iter().filter(|to| to.site.name != from.site.name) {
            from.send_to(to).await;
        }
    }
}

fn assert_same(nodes: &[&Node]) {
    let digests: Vec<_> = nodes.iter().map(|node| node.tree.digest().digest).collect();
    assert!(digests.windows(2).all(|pair| pair[0] == pair[1]), "{digests:x?}");
}
