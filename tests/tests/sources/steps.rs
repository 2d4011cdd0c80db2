//! Faults and commands in random order. Afterwards each change was applied once, or the source has halted and says why.

use tidewire_cluster::status::problem_kinds;
use tidewire_tests::{CoveringSeeds, ProblemQueries, enough_seeds, virtual_time};
use tokio::time::timeout;

use super::*;

const SEEDS: u64 = 6;

#[derive(Debug, Default)]
struct Coverage {
    kills: u32,
    resets: u32,
    planned_takeovers: u32,
    /// Rounds with a takeover among faults that ended without a halt.
    clean_failovers: u32,
    late_writes: u32,
}

impl Coverage {
    fn is_complete(&self) -> bool {
        [self.kills, self.resets, self.planned_takeovers, self.clean_failovers, self.late_writes]
            .iter()
            .all(|n| *n > 0)
    }
}

struct Run<'a> {
    world: World,
    upstream: Upstream,
    coverage: &'a mut Coverage,
    /// Whether this round had a takeover or a reset while sites may have been cut off.
    has_taken_risks: bool,
}

impl Run<'_> {
    /// Ends all faults, and leaves time for every link to reconnect.
    async fn heal(&mut self) {
        self.world.heal().await;
        self.upstream.add_to_all(&self.world).await;
        sleep(40 * SECOND).await;
        self.world.recover().await;
    }

    /// In a careful round, the operator moves or resets the source only while all sites are connected.
    async fn step(&mut self, is_careful: bool) {
        let random = self.world.random.clone();
        let (kind, at) = (random.below(12), usize::try_from(random.below(3)).expect("small"));
        if is_careful && kind >= 9 {
            self.heal().await;
        }
        self.upstream.produce(random.below(12));
        sleep(Duration::from_millis(random.below(220))).await;
        match (kind, self.world.sites[at].cluster().cloned()) {
            (0..5, _) | (_, None) => self.world.fault().await,
            (5, _) => self.world.isolate(at),
            (6, _) => self.world.kill_and_start(at).await,
            (7, Some(site)) => _ = site.pause_source(TREE, SOURCE).await,
            (8, Some(site)) => {
                _ = site.resume_source(TREE, SOURCE).await;
                if random.below(2) == 0 {
                    _ = site.resync_source(TREE, SOURCE, None).await;
                }
            }
            (9, Some(site)) => {
                self.has_taken_risks |= !is_careful;
                self.coverage.resets += u32::from(site.reset_source(TREE, SOURCE).await.is_ok());
            }
            (_, Some(site)) if is_careful => {
                site.resume_source(TREE, SOURCE).await.expect("resumed");
                let taken = site.take_over_source(TREE, SOURCE).await.expect("taken over");
                assert_eq!(taken.waiting, None, "{}", account(&self.world));
                self.coverage.planned_takeovers += u32::from(taken.from.is_some());
            }
            (_, Some(site)) => {
                self.has_taken_risks = true;
                let patience = Duration::from_millis(random.below(12_000));
                _ = timeout(patience, site.take_over_source(TREE, SOURCE)).await;
            }
        }
        self.upstream.add_to_all(&self.world).await;
        sleep(Duration::from_millis(random.below(1_500))).await;
    }

    async fn check(&mut self) {
        self.heal().await;
        let (world, upstream) = (&self.world, &self.upstream);
        for at in 0..3 {
            _ = cluster(world, at).resume_source(TREE, SOURCE).await;
        }
        upstream.produce(1);
        let halted = || (0..3).find(|at| status(world, *at).state == "halted");
        until(world, "the source halts or catches up", || halted().is_some() || upstream.is_confirmed())
            .await;
        if let Some(owner) = halted() {
            assert!(self.has_taken_risks, "it halted without a reason; {}", account(world));
            assert!(cluster(world, owner).has_problem(problem_kinds::SOURCE_HALTED), "a halt is a problem");
            // Only late writes make a source refuse to resume.
            let resumed = cluster(world, owner).resume_source(TREE, SOURCE).await;
            self.coverage.late_writes +=
                u32::from(resumed.is_err_and(|error| error.kind() == tidewire_cluster::ErrorKind::Conflict));
            cluster(world, owner).reset_source(TREE, SOURCE).await.expect("reset");
        } else {
            self.coverage.clean_failovers += u32::from(self.has_taken_risks);
        }
        upstream.demand_each_once(world).await;
        let states: Vec<String> = (0..3).map(|at| status(world, at).state).collect();
        assert_eq!(states.iter().filter(|state| *state == "standby").count(), 2, "{}", account(world));
        assert!((0..3).all(|at| status(world, at).problem.is_none()), "{}", account(world));
        self.has_taken_risks = false;
    }
}

#[test]
fn a_source_applies_each_change_once_or_halts() {
    let (mut coverage, mut seeds) = (Coverage::default(), CoveringSeeds::new(SEEDS));
    while let Some(seed) = seeds.next_seed(!coverage.is_complete()) {
        virtual_time(async {
            let (world, upstream) = three_sites(seed).await;
            let mut run = Run { world, upstream, coverage: &mut coverage, has_taken_risks: false };
            for is_careful in [true, false, false] {
                for _ in 0..12 {
                    run.step(is_careful).await;
                }
                run.check().await;
            }
            run.coverage.kills += run.world.faults[1];
        });
    }
    assert!(coverage.is_complete() || !enough_seeds(SEEDS), "too little happened: {coverage:?}");
}
