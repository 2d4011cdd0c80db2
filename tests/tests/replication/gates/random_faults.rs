//! Adds, wipes, restores and rolls back sites while a client reads and writes conditionally.
//!
//! Every key is created once, and is on all running sites before the next fault. No site may therefore call one absent, or
//! create it again, once it knows that it is incomplete. The test reads that knowledge from the site's status and data,
//! and not from its gate.

use tidewire_cluster::status::Direction;
use tidewire_cluster::{Condition, ErrorDetail, ErrorKind};
use tidewire_core::disk::MemDisk;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::{Instant, sleep};

use super::{SECOND, has, short_retention, slow_down, within};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Add,
    Wipe,
    Restore,
    RollBack,
}

struct Run {
    world: World,
    /// The number of keys that have been created.
    keys: u64,
}

fn key(number: u64) -> String {
    format!("key {number}")
}

impl Run {
    fn running(&self) -> Vec<usize> {
        (0..self.world.sites.len()).filter(|at| self.world.sites[*at].is_up()).collect()
    }

    /// Creates keys on one site, and waits until all running sites have them.
    async fn create_keys(&mut self, at: usize) {
        for _ in 0..20 + self.world.random.below(40) {
            let created = self.world.tree(at).put_if(key(self.keys), vec![7; 100], Condition::Absent).await;
            created.unwrap_or_else(|error| panic!("seed {}: {error}", self.world.seed));
            self.keys += 1;
        }
        let have_all = || self.running().into_iter().all(|at| has(&self.world, at, &key(self.keys - 1)));
        within(&self.world, 60, "every site has the keys", have_all).await;
    }

    /// Applies a fault to a site, and starts it behind slow lines.
    async fn inflict(&mut self, fault: Fault, at: usize) {
        match fault {
            Fault::Add => {}
            Fault::Wipe => {
                self.world.sites[at].crash().await;
                self.world.sites[at].restore((MemDisk::new(), MemMeta::new()));
                self.world.sites[at].rejoins = true;
            }
            Fault::Restore => {
                let backup = self.world.sites[at].take_backup().await.expect("backed up");
                self.create_keys(at).await;
                self.world.sites[at].crash().await;
                self.world.sites[at].restore_backup(backup).await;
            }
            Fault::RollBack => {
                let copy = self.world.sites[at].backup();
                self.create_keys(at).await;
                self.world.sites[at].crash().await;
                self.world.sites[at].restore(copy);
            }
        }
        slow_down(&self.world, at, 2_000 + self.world.random.below(8_000));
        if fault != Fault::Wipe && self.world.random.chance(0.3) {
            self.world.isolate(at);
        }
        self.world.start(at).await;
    }

    fn knows_of_missing_data(&self, fault: Fault, at: usize) -> bool {
        let links = self.world.cluster(at).status().peers;
        let mut refusals =
            links.iter().filter(|link| link.direction == Direction::Send).flat_map(|link| &link.reason);
        match fault {
            Fault::Add => self.world.tree(at).size().entries > 0,
            Fault::Wipe => true,
            Fault::Restore | Fault::RollBack => {
                refusals.any(|reason| reason.contains("log_went_back") || reason.contains("its later writes"))
            }
        }
    }

    /// Uses a site for half a minute, during which its lines fail and recover. Returns the number of refused requests.
    async fn use_site(&mut self, fault: Fault, at: usize) -> u32 {
        let (began, mut knows, mut refused) = (Instant::now(), false, 0);
        while began.elapsed() < 30 * SECOND {
            knows |= self.knows_of_missing_data(fault, at);
            sleep(SECOND / 10).await;
            match self.world.random.below(20) {
                0 => self.world.isolate(at),
                1..=4 => self.world.network.heal_all(),
                _ => {}
            }
            if !knows {
                continue;
            }
            // The newest keys are the last to arrive.
            let (tree, key) = (self.world.tree(at), key(self.keys - 1 - self.world.random.below(20)));
            let exists = if self.world.random.chance(0.5) {
                tree.fetch(&key).await.map(|found| found.is_some())
            } else {
                match tree.put_if(key.clone(), "again", Condition::Absent).await {
                    Err(error) if error.detail() == Some(ErrorDetail::ConditionFailed) => Ok(true),
                    written => written.map(|_| false),
                }
            };
            match exists {
                Err(error) if error.kind() == ErrorKind::Unavailable => refused += 1,
                Ok(true) => {}
                wrong => panic!("seed {}: {key} after {fault:?}: {wrong:?}", self.world.seed),
            }
        }
        refused
    }

    async fn demand_open_gate(&mut self, at: usize) {
        self.world.network.heal_all();
        slow_down(&self.world, at, 10_000_000);
        let began = Instant::now();
        while let Err(error) = self.world.tree(at).put_if(key(self.keys), "v", Condition::Absent).await {
            assert!(
                began.elapsed() < 180 * SECOND,
                "seed {}: the gate stays closed: {error}",
                self.world.seed
            );
            sleep(SECOND).await;
        }
        self.keys += 1;
        for number in 0..self.keys {
            let found = self.world.tree(at).fetch(key(number)).await.expect("the gate is open");
            assert!(found.is_some_and(|found| found.value != "again"), "seed {}: {number}", self.world.seed);
        }
        self.world.demand_convergence(120 * SECOND).await;
        within(&self.world, 60, "the site is ready", || self.world.cluster(at).readiness(true).ready).await;
    }
}

#[test]
fn no_answer_comes_from_an_incomplete_tree_and_its_gate_opens_by_itself() {
    for seed in seeds(6) {
        virtual_time(async {
            let limits = if seed % 2 == 0 { short_retention() } else { Limits::tiny() };
            let mut run = Run { world: World::with_default_peers(seed, 3, &limits), keys: 0 };
            run.world.sites.iter_mut().for_each(|site| site.lists_peers = true);
            for at in 0..2 {
                run.world.start(at).await;
            }
            for at in 0..2 {
                run.create_keys(at).await;
            }
            let mut later = [Fault::Wipe, Fault::Restore, Fault::RollBack];
            later.rotate_left(usize::try_from(run.world.random.below(3)).expect("small"));
            let mut refused = 0;
            for fault in [Fault::Add].into_iter().chain(later) {
                let any = usize::try_from(run.world.random.below(3)).expect("small");
                let at = if fault == Fault::Add { 2 } else { any };
                run.inflict(fault, at).await;
                refused += run.use_site(fault, at).await;
                run.demand_open_gate(at).await;
            }
            println!("seed {seed}: {refused} requests were refused");
        });
    }
}
