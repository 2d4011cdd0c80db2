//! Batches across trees as steps, and the promise that every site shows both parts of a batch or neither.

use tidewire_cluster::{Batch, Condition, Error, MergeOperation, Tree, Version};

use super::ledger::Write;
use super::run::{PARTIAL, Run};
use super::steps::Step;
use super::{SECOND_TREE, TREE};
use crate::transfers::checks::{held_parts, is_seeded_up_to};

/// A key that one batch or saga writes in both trees.
#[derive(Debug)]
pub(super) struct Pair {
    pub(super) key: String,
    /// False while it belongs to a saga that no client has tried to commit.
    pub(super) may_be_visible: bool,
    /// The number of steps of its saga, or zero if that saga is left to expire.
    pub(super) saga_steps: usize,
    /// Whether its site refuses to end its saga, because that site was retired and readmitted. The saga has to expire.
    pub(super) is_orphaned: bool,
    /// Whether a partially seeded tree has shown one part without the other.
    was_seeded_ahead: bool,
}

/// Returns the writes of a pair for the first and the second tree.
pub(super) fn parts_of(key: &str) -> Vec<(String, Batch)> {
    let (mut first, mut second) = (Batch::new(), Batch::new());
    first.require(key.to_owned(), Condition::Absent).put(key.to_owned(), "first part");
    second.put(key.to_owned(), "second part").increment("eu/pair-count", 1);
    second.merge("eu/pair-keys", MergeOperation::Add(vec![key.to_owned().into()]));
    vec![(TREE.to_owned(), first), (SECOND_TREE.to_owned(), second)]
}

fn has_dead_letter(tree: &Tree, key: &str) -> bool {
    tree.dead_letters().iter().any(|letter| letter.parsed().any(|record| record.key == key.as_bytes()))
}

impl Run {
    /// Adds a pair to the ledger, and returns its number and key. The site with fewer keys holds half of all pairs.
    pub(super) fn add_pair(&self, may_be_visible: bool, saga_steps: usize) -> (usize, String) {
        let pairs = &mut self.ledger.lock().pairs;
        let number = pairs.len();
        let key = format!("{}/pair/{number}", if self.world.random.chance(0.5) { "eu" } else { "us" });
        pairs.push(Pair {
            key: key.clone(),
            may_be_visible,
            saga_steps,
            is_orphaned: false,
            was_seeded_ahead: false,
        });
        (number, key)
    }

    /// Starts a batch, which may include the scratch tree. Its first part gets the same promises as any other key.
    pub(super) fn write_pair(&mut self, at: usize) -> Option<()> {
        let (cluster, tree, ledger) = (self.cluster(at), self.world.tree(at), self.ledger.clone());
        let (_, key) = self.add_pair(true, 0);
        let mut parts = parts_of(&key);
        if let Some(scratch) = self.scratch_tree.clone().filter(|_| self.world.random.chance(0.7)) {
            let mut third = Batch::new();
            third.put(key.clone(), "third part");
            parts.push((scratch, third));
        }
        let arguments = format!("{key} in {} trees", parts.len());
        self.issue((Step::Batch, at, arguments.as_str()), |_| true, async move {
            let version = cluster.batch(parts).await?.version;
            ledger.lock().writes.push(Write::acknowledged(&tree, key, version));
            Ok::<_, Error>(version)
        });
        Some(())
    }

    /// Cuts the links of one tree from a site to one or all of its peers, and writes a batch there.
    pub(super) fn cut_tree(&mut self, at: usize) -> Option<()> {
        let (tree, mut others) = (self.pick(&[TREE, SECOND_TREE])?, self.members_except(at));
        if self.world.random.chance(0.6) {
            others = vec![self.pick(&others)?];
        }
        for other in others {
            self.world.cut_tree(at, other, tree);
            self.done(Step::CutTree, &format!("{tree} from {} to {}", self.id(at), self.id(other)));
        }
        self.write_pair(at)
    }

    /// Checks that a running site shows no prepared write, and both parts of each pair or neither.
    pub(super) fn check_pairs(&self, at: usize) {
        let (id, [first, second]) = (self.id(at), self.both_trees(at));
        for pair in &mut self.ledger.lock().pairs {
            let found = (first.get(&pair.key), second.get(&pair.key));
            assert!(
                pair.may_be_visible || matches!(found, (None, None)),
                "{id} shows the uncommitted {pair:?}"
            );
            let (ahead, behind, version) = match found {
                (Some(part), None) => (&first, &second, part.version),
                (None, Some(part)) => (&second, &first, part.version),
                _ => continue,
            };
            if is_seeded_up_to(ahead, version) {
                pair.was_seeded_ahead = true;
                continue;
            }
            let is_dropped = [&self.round.dropped_keys, &self.dropped_earlier]
                .iter()
                .any(|keys| keys.contains(pair.key.as_bytes()));
            let is_whole_nowhere = pair.was_seeded_ahead && self.has_lost_writes(version);
            assert!(
                is_dropped || is_whole_nowhere || has_dead_letter(behind, &pair.key),
                "{id} shows {pair:?} of {} only in tree {}",
                ahead.origin_name(version.origin),
                ahead.identity().tree
            );
        }
    }

    /// Returns whether the site that made a write was lost or restored, so that its other parts may never arrive.
    fn has_lost_writes(&self, version: Version) -> bool {
        let origin = (0..PARTIAL).find(|at| self.id(*at).tag() == version.origin).expect("a site wrote it");
        self.states[origin].was_lost || self.states[origin].was_restored
    }

    /// Describes the first thing about batches and sagas that is not yet as it has to be at the end of a round.
    pub(super) fn unfinished_batches(&self) -> Option<String> {
        let digest = |at: usize| self.world.tree_named(at, SECOND_TREE).digest().digest;
        for at in self.members.iter().copied() {
            let (id, cluster) = (self.id(at), self.cluster(at));
            if at != PARTIAL && digest(at) != digest(self.round.heir) {
                return Some(format!("the digest of the second tree differs on {id}"));
            }
            if let Some(tree) = self.both_trees(at).iter().find(|tree| tree.partially_seeded().is_some()) {
                return Some(format!(
                    "{} is partially seeded on {id}: {:?}",
                    tree.identity().tree,
                    tree.partially_seeded()
                ));
            }
            if held_parts(&cluster) > 0 {
                return Some(format!("{id} holds parts back"));
            }
            if let Some(saga) = self.sagas_to_end(at).first() {
                return Some(format!("{id} has the open {saga:?}"));
            }
        }
        None
    }
}
