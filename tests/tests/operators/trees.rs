//! The steps that create, move, delete, dump and load trees while batches and sagas are in progress.

use std::time::Duration;

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::HomeMove;
use tidewire_cluster::{Error, Tree, TreeHome};
use tidewire_tests::{World, values};
use tokio::time::sleep;

use super::run::{Fate, Run};
use super::steps::Step;
use super::{SECOND, SECOND_TREE};

const SCRATCH: &str = "scratch-";
/// If a scratch tree has a home, its name ends with this and the first home.
const HOME: &str = "-at-";

impl Run {
    /// Creates a third tree on all sites, or deletes it during a batch. Sites that are down follow when they start.
    pub(super) async fn change_scratch_tree(&mut self, step: Step, at: usize) -> Option<()> {
        (self.scratch_tree.is_some() == (step == Step::DeleteTree)).then_some(())?;
        if step == Step::DeleteTree {
            self.write_pair(at);
            self.pass(Duration::from_millis(self.world.random.below(12))).await;
            self.delete_scratch_tree().await;
        } else {
            self.create_scratch_tree(self.world.random.chance(0.5).then_some(at)).await;
        }
        Some(())
    }

    /// Begins half of the rounds with a home that is moving. It needs all sites to answer, which is rare later on.
    pub(super) async fn begin_with_a_move(&mut self) {
        if self.world.random.chance(0.5) {
            let sites = self.full_members();
            self.create_scratch_tree(Some(sites[0])).await;
            sleep(3 * SECOND).await;
            self.move_scratch_tree(sites[1]);
            sleep(Duration::from_millis(self.world.random.below(2_000))).await;
        }
    }

    async fn create_scratch_tree(&mut self, home: Option<usize>) {
        let home = home.map(|at| format!("{HOME}{}", self.id(at))).unwrap_or_default();
        self.scratch_tree = Some(format!("{SCRATCH}{}{home}", self.world.random.below(1_000_000)));
        self.align_running_sites().await;
    }

    /// Returns the sites that accept writes as the home of the scratch tree.
    fn scratch_homes(&self) -> Vec<(usize, Tree)> {
        let with_tree = |at| Some((at, self.cluster(at).find_tree(self.scratch_tree.as_ref()?)?));
        let trees = self.running(&self.members).into_iter().filter_map(with_tree);
        trees.filter(|(_, tree)| tree.home() == TreeHome::Here).collect()
    }

    /// Checks that the scratch tree has at most one home, apart from a lost site that may have been retired.
    pub(super) fn check_single_home(&self) {
        let counts = |at: &usize| *at != self.round.victim || self.round.fate == Fate::Present;
        let homes: Vec<usize> = self.scratch_homes().into_iter().map(|(at, _)| at).filter(counts).collect();
        assert!(homes.len() <= 1, "the sites {homes:?} are all the home of {:?}", self.scratch_tree);
    }

    /// Moves the home to `to`, which must start with every write that was acknowledged during the move.
    pub(super) fn move_scratch_tree(&mut self, to: usize) -> Option<()> {
        let (from, tree) = self.scratch_homes().into_iter().find(|(at, _)| *at != to)?;
        let (name, id, cluster) = (self.scratch_tree.clone()?, self.id(to), self.cluster(from));
        let (successor, prefix) = (self.cluster(to).find_tree(&name)?, self.world.random.next_u64());
        let has_moved: fn(&HomeMove) -> bool = |moved| moved.changed && moved.waiting.is_none();
        let arguments = format!("{name} to {id}");
        self.issue((Step::MoveTree, from, arguments.as_str()), has_moved, async move {
            let writes = async {
                let mut acknowledged = Vec::new();
                for number in 0..40 {
                    let key = format!("{prefix}/{number}");
                    if tree.put(key.clone(), "v").await.is_err() {
                        break;
                    }
                    acknowledged.push(key);
                    sleep(Duration::from_millis(number)).await;
                }
                acknowledged
            };
            let (moved, mut missing) = tokio::join!(cluster.move_tree(&name, id.as_str()), writes);
            let moved = moved?;
            if has_moved(&moved) && successor.home() == TreeHome::Here {
                missing.retain(|key| successor.get(key).is_none());
                assert!(missing.is_empty(), "{id} is the home of {name}, but lacks {missing:?}");
            }
            Ok::<_, Error>(moved)
        });
        Some(())
    }

    pub(super) async fn delete_scratch_tree(&mut self) {
        self.scratch_tree = None;
        self.align_running_sites().await;
    }

    async fn align_running_sites(&self) {
        for at in self.running(&self.members) {
            self.align_scratch_tree(at).await;
        }
    }

    /// Gives a running site the current scratch tree, and deletes earlier ones.
    pub(super) async fn align_scratch_tree(&self, at: usize) {
        let (id, cluster) = (self.id(at), self.cluster(at));
        let names = cluster.tree_members().into_iter().map(|tree| tree.name);
        for name in names.filter(|name| name.starts_with(SCRATCH) && Some(name) != self.scratch_tree.as_ref())
        {
            cluster.delete_tree(&name, true).await.expect("a scratch tree is deleted");
            self.done(Step::DeleteTree, &format!("{name} on {id}"));
        }
        if let Some(name) = self.scratch_tree.as_ref().filter(|name| cluster.find_tree(name).is_none()) {
            let verify_every = Some(std::time::Duration::ZERO.into());
            let home = name.split_once(HOME).map(|(_, home)| home.to_owned());
            let settings = TreeConfig { partitions: 4, verify_every, home, ..TreeConfig::new(name.as_str()) };
            cluster.create_tree(settings).await.expect("a scratch tree is created");
            self.done(Step::CreateTree, &format!("{name} on {id}"));
        }
    }

    /// Exports the second tree as `dump` does, and loads it into a new site. That site has no trace of any saga.
    pub(super) async fn dump_and_load(&self, at: usize) -> Option<()> {
        let source = self.world.tree_named(at, SECOND_TREE);
        // An export fails while the tree imports a seed.
        let streams = source.transfers().export_streams().ok()?.next_page().ok()?;
        assert!(streams.is_empty(), "a tree without streams exports {streams:?}");
        let (mut export, mut elements) = (source.transfers().export_collections(), Vec::new());
        while let Some(page) = Some(export.next_page().ok()?).filter(|page| !page.is_empty()) {
            elements.extend(page);
        }
        let dumped = values(&source);
        let mut world = World::new(self.world.seed, 1);
        world.start_all().await;
        let target = world.tree(0);
        for (key, value) in
            dumped.iter().filter(|(key, _)| elements.iter().all(|element| element.key != key[..]))
        {
            assert!(key.starts_with(b"eu/pair") || key.starts_with(b"us/pair"), "{key:?} is in a dump");
            target.put(key.clone(), value.clone()).await.expect("loaded");
        }
        target.transfers().import_collections(elements).await.expect("loaded");
        assert_eq!(values(&target), dumped, "a loaded tree differs from its dump");
        assert_eq!(target.open_saga_count(), 0, "a saga was loaded");
        world.sites[0].crash().await;
        self.done(Step::DumpAndLoad, &format!("of {}", self.id(at)));
        Some(())
    }
}
