//! The faults and commands that happen while the clients make transfers.

use tidewire_core::disk::DiskOperation;

use super::ledger::{Occurrence, Outcome};
use super::run::Run;
use super::{SECOND, SITES, TREES, pick, up_to};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Cut,
    CutOneWay,
    CutTree,
    /// Cuts the link of one tree, and then reseeds another tree, which thereby gets ahead.
    SeedAhead,
    BreakLinks,
    Disturb,
    HealLinks,
    SetClock,
    FailDisk,
    Kill,
    Shutdown,
    StartAll,
    Reseed,
    Backup,
}

/// Each step with the number of times that a run takes it.
const STEPS: [(Step, usize); 14] = [
    (Step::Cut, 2),
    (Step::CutOneWay, 1),
    (Step::CutTree, 3),
    (Step::SeedAhead, 2),
    (Step::BreakLinks, 1),
    (Step::Disturb, 1),
    (Step::HealLinks, 5),
    (Step::SetClock, 1),
    (Step::FailDisk, 3),
    (Step::Kill, 5),
    (Step::Shutdown, 1),
    (Step::StartAll, 3),
    (Step::Reseed, 1),
    (Step::Backup, 5),
];
/// A restore is tried before each of the last steps, until one succeeds.
const STEPS_WITH_RESTORE: usize = 14;

impl Run {
    /// Takes all steps in a random order.
    pub(super) async fn inject_faults(&mut self) {
        let mut steps: Vec<Step> = STEPS.iter().flat_map(|(step, times)| vec![*step; *times]).collect();
        while !steps.is_empty() {
            if steps.len() <= STEPS_WITH_RESTORE && self.world.random.chance(0.4) {
                self.try_restore().await;
            }
            let step = steps.swap_remove(pick(&self.world.random, steps.len()));
            self.take(step).await;
            let longest = if self.world.random.chance(0.3) { 20 } else { 700 };
            self.pass(up_to(&self.world.random, longest)).await;
        }
    }

    /// Takes a step on a random site, or on a link to it.
    async fn take(&mut self, step: Step) {
        let random = self.world.random.fork();
        let at = pick(&random, SITES);
        let senders: Vec<usize> = (0..SITES).filter(|from| self.shape.sends(*from, at)).collect();
        let (from, tree) = (senders[pick(&random, senders.len())], pick(&random, 3));
        let (here, there) = (self.world.sites[at].id().clone(), self.world.sites[from].id().clone());
        self.note(&format!("{step:?}: site {at}, from site {from}, tree {}", TREES[tree]));
        self.start(at).await;
        match step {
            Step::Cut => {
                self.world.network.cut(&there, &here);
                self.count(Occurrence::Cut);
            }
            Step::CutOneWay => self.world.network.cut_one_way(&there, &here),
            Step::CutTree => self.cut_tree(from, at, tree).await,
            Step::SeedAhead => {
                self.cut_tree(from, at, tree).await;
                self.reseed(at, from, (tree + 1) % 3).await;
            }
            Step::BreakLinks => self.world.network.break_links(&there, &here),
            Step::Disturb => self.world.disturb(at, from),
            Step::HealLinks => {
                self.world.network.heal_all();
                self.world.heal_trees();
            }
            Step::SetClock => {
                self.world.sites[at]
                    .clock
                    .set_offset(i64::try_from(random.below(4_000)).expect("small") - 2_000);
            }
            Step::FailDisk => self.fail_disk(at).await,
            Step::Kill => {
                self.kill_during_batch(at).await;
                if random.chance(0.6) {
                    self.start(at).await;
                }
            }
            Step::Shutdown => {
                self.begin_batch(at).await;
                // The clients keep running. A shutdown reports an error if the disk has failed.
                if self.world.cluster(at).shutdown().await.is_ok() {
                    self.count(Occurrence::Shutdown);
                }
                self.kill(at).await;
            }
            Step::StartAll => self.start_all().await,
            Step::Reseed => self.reseed(at, from, tree).await,
            Step::Backup => self.begin_backup(at),
        }
    }

    /// Starts a batch across all trees, and waits for up to the time that it takes. Returns its number.
    async fn begin_batch(&mut self, at: usize) -> usize {
        let (client, first) = (self.client(at), self.ledger.lock().transfers.len());
        self.tasks[at].spawn(async move { client.transfer(TREES.to_vec()).await });
        tokio::time::sleep(SECOND / 1_000 + up_to(&self.world.random, 8)).await;
        let ledger = self.ledger.lock();
        let is_it = |number: &usize| {
            ledger.transfers[*number].origin == at && ledger.transfers[*number].trees == TREES
        };
        (first..ledger.transfers.len()).find(is_it).expect("the batch has begun")
    }

    pub(super) async fn kill_during_batch(&mut self, at: usize) {
        let number = self.begin_batch(at).await;
        self.kill(at).await;
        let is_unanswered = self.ledger.lock().transfers[number].outcome == Outcome::Unknown;
        self.ledger.lock().count_many(Occurrence::KillDuringBatch, u64::from(is_unanswered));
    }

    /// Cuts one tree's link, and makes the sender write a batch whose other parts arrive.
    async fn cut_tree(&mut self, from: usize, to: usize, tree: usize) {
        self.start(from).await;
        self.world.cut_tree(from, to, TREES[tree]);
        self.count(Occurrence::TreeCut);
        self.begin_batch(from).await;
        self.pass(SECOND / 8).await;
        let held = self.held_parts(to) as u64;
        self.ledger.lock().count_many(Occurrence::HeldPart, held);
    }

    /// Fails one of the next writes or syncs, which are usually those of a batch.
    async fn fail_disk(&mut self, at: usize) {
        let (faults, random) = (self.world.sites[at].faults.clone(), &self.world.random);
        let operation = if random.chance(0.5) { DiskOperation::Sync } else { DiskOperation::Write };
        let (before, nth) = (faults.count(operation), 1 + random.below(4));
        faults.fail_nth(operation, nth);
        self.begin_batch(at).await;
        self.ledger
            .lock()
            .count_many(Occurrence::DiskFailure, u64::from(faults.count(operation) >= before + nth));
    }

    async fn reseed(&self, at: usize, from: usize, tree: usize) {
        // The request fails if the disk has a fault.
        _ = self.world.cluster(at).reseed(self.world.sites[from].id().as_str(), Some(TREES[tree])).await;
    }
}
