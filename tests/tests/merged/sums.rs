//! Counters and collections equal what was acknowledged, whatever happens to the sites and their links.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use futures::future::join_all;
use tidewire_cluster::ErrorKind;
use tidewire_cluster::config::Consistency;
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MetaChange, MetaStore};
use tidewire_tests::{Site, Topology, World, enough_seeds, forgetful, seeds, virtual_time};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::tally::{Tally, WriteOptions, demand_none};
use super::{PATIENCE, SECOND, pick, reseed, short_logs, skew_clock, started};

/// The largest record that the last site accepts in the test with dead letters.
const SMALL_RECORD: usize = 2 * 1024;

/// What the runs of one test went through.
#[derive(Debug, Default)]
struct Coverage {
    additions: usize,
    removals: usize,
    crashes: u32,
    reseeds: u64,
    reaped: u64,
    dead_letters: usize,
}

struct Run {
    world: World,
    tally: Tally,
    writes: JoinSet<()>,
    /// The share of map fields that get a value larger than [`SMALL_RECORD`].
    large_share: f64,
    /// Whether reseeds are among the faults.
    asks_for_seeds: bool,
    /// The sites for which a reseed was requested.
    reseeded: BTreeSet<usize>,
}

impl Run {
    /// Starts the sites with slow links. With every fifth seed, they apply writes without waiting for dependencies.
    async fn start(mut world: World) -> Self {
        if world.seed % 5 == 4 {
            for site in &mut world.sites {
                site.configure(|tree| tree.consistency = Consistency::Eventual);
            }
        }
        world.network.set_default(Duration::ZERO, Duration::from_millis(world.random.below(120)), 0.0);
        Self {
            world: started(world).await,
            tally: Tally::new(""),
            writes: JoinSet::new(),
            large_share: 0.0,
            asks_for_seeds: true,
            reseeded: BTreeSet::new(),
        }
    }

    /// Starts a few writes on one site at once, so that they are decided in the same round.
    fn start_writes(&mut self, at: usize) {
        let (Some(tree), random) = (self.world.sites[at].tree(), &self.world.random) else { return };
        for _ in 0..=random.below(4) {
            let padding = if random.chance(self.large_share) { SMALL_RECORD } else { 0 };
            let options = WriteOptions { is_direct: random.chance(0.3), padding };
            // Some callers go away before they get an answer.
            let patience =
                if random.chance(0.05) { Duration::from_millis(random.below(4)) } else { PATIENCE };
            let (tally, tree, random) = (self.tally.clone(), tree.clone(), random.fork());
            self.writes
                .spawn(async move { _ = timeout(patience, tally.write(&tree, random, options)).await });
        }
    }

    /// Writes on random sites for about 300 ms, and checks all sites. The last writes are still in progress afterwards.
    async fn write_for_a_while(&mut self) {
        for _ in 0..4 {
            let longest = if self.world.random.chance(0.4) { 4 } else { 250 };
            sleep(Duration::from_millis(self.world.random.below(longest))).await;
            self.start_writes(pick(&self.world.random, self.world.sites.len()));
        }
        sleep(Duration::from_millis(self.world.random.below(5))).await;
        self.check_progress();
    }

    fn check_progress(&self) {
        for tree in self.world.sites.iter().filter_map(Site::tree) {
            demand_none(self.world.seed, &self.tally.check_progress(&tree));
        }
    }

    /// Alternates writes with cuts, crashes, disk faults, clock jumps, snapshots and reseeds.
    async fn write_among_faults(&mut self, steps: u32) {
        for _ in 0..steps {
            self.write_for_a_while().await;
            let world = &mut self.world;
            let (at, other) =
                (pick(&world.random, world.sites.len()), pick(&world.random, world.sites.len()));
            match (world.random.below(12), world.sites[at].cluster().cloned()) {
                (0, _) => world.isolate(at),
                (1 | 2, _) => world.heal().await,
                (3, _) => skew_clock(world, at),
                (4, Some(_)) => {
                    let patience = Duration::from_millis(world.random.below(200));
                    _ = timeout(patience, world.tree(at).snapshot()).await;
                }
                (5, Some(_)) => world.kill_and_start(at).await,
                (6, Some(cluster)) if self.asks_for_seeds && sends_to(world, other, at) => {
                    // The request fails if the disk has a fault.
                    _ = cluster.reseed(world.sites[other].id().as_str(), None).await;
                    self.reseeded.insert(at);
                }
                _ => world.fault().await,
            }
        }
    }

    async fn finish_writes(&mut self) {
        while let Some(ended) = self.writes.join_next().await {
            ended.expect("no write panics");
        }
    }

    /// Ends all faults, and checks that every site has the right values.
    async fn settle(&mut self) {
        self.world.heal().await;
        self.finish_writes().await;
        self.world.demand_convergence(PATIENCE).await;
        self.check_result();
    }

    fn check_result(&self) {
        let (seed, first) = (self.world.seed, self.tally.values(&self.world.tree(0)));
        for tree in self.world.sites.iter().filter_map(Site::tree) {
            demand_none(seed, &self.tally.check_result(&tree, false));
            assert_eq!(self.tally.values(&tree), first, "seed {seed}: {} differs", tree.identity().cluster);
        }
    }

    /// Checks the result, and checks it again after the sites have reaped and after they have restarted.
    async fn end(mut self, coverage: &mut Coverage) {
        self.settle().await;
        sleep(2 * SECOND).await;
        self.check_result();
        let (additions, removals) = self.tally.acknowledged();
        coverage.additions += additions;
        coverage.removals += removals;
        coverage.crashes += self.world.faults[1];
        coverage.reseeds += self.world.counters("tidewire_reseeds_total").iter().sum::<u64>();
        coverage.reaped += self.world.counters("tidewire_reaped_total").iter().sum::<u64>();
        for at in 0..self.world.sites.len() {
            self.world.kill_and_start(at).await;
            self.check_result();
        }
    }
}

fn sends_to(world: &World, from: usize, to: usize) -> bool {
    let peers = world.sites[from].cluster().map(|cluster| cluster.peers()).unwrap_or_default();
    let mut peers = peers.into_iter().filter_map(|member| member.peer);
    peers.any(|peer| peer.send && peer.id == world.sites[to].id().as_str())
}

/// Runs every seed, and lists all that fail instead of stopping at the first.
fn run_seeds(count: u64, run: impl AsyncFn(u64, &mut Coverage)) -> Coverage {
    let mut coverage = Coverage::default();
    let fails =
        |seed: &u64| catch_unwind(AssertUnwindSafe(|| virtual_time(run(*seed, &mut coverage)))).is_err();
    let failed: Vec<u64> = seeds(count).filter(fails).collect();
    println!("{coverage:?}");
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    assert!(coverage.additions > 0, "no write was acknowledged");
    coverage
}

#[test]
fn a_counter_is_the_sum_of_what_was_applied() {
    let coverage = run_seeds(4, async |seed, coverage| {
        let limits = if seed % 2 == 0 { forgetful() } else { short_logs() };
        let world = match seed % 3 {
            0 => World::with_limits(seed, 3, &limits),
            1 => World::with_default_peers(seed, 3, &limits),
            _ => {
                let topology = Topology::ALL[usize::try_from(seed / 3 % 7).expect("small")];
                World::of_topology_with(seed, topology, &limits)
            }
        };
        let mut run = Run::start(world).await;
        run.write_among_faults(24).await;
        run.end(coverage).await;
    });
    let Coverage { removals, crashes, reseeds, reaped, .. } = coverage;
    assert!(
        removals > 0 && crashes > 0 && reseeds > 0 && reaped > 0 || !enough_seeds(4),
        "too little happened"
    );
}

#[test]
fn increments_that_need_several_groups_each_see_those_before() {
    virtual_time(async {
        let world = started(World::with_limits(0, 2, &Limits { pending_records: 64, ..forgetful() })).await;
        let tree = world.tree(0);
        tree.increment("hits", 0).await.expect("written");
        let answers = join_all((0..300).map(|_| tree.increment("hits", 1))).await;
        let values: BTreeSet<i64> =
            answers.into_iter().map(|answer| answer.expect("written").value).collect();
        assert_eq!(values, (1..=300).collect());
    });
}

#[test]
fn a_counter_is_the_sum_of_what_was_applied_when_dead_letters_are_replayed_in_any_order() {
    let coverage = run_seeds(2, async |seed, coverage| {
        let mut world = World::with_limits(seed, 3, &forgetful());
        world.sites[2].limit(|limits| limits.max_record_bytes = SMALL_RECORD);
        let mut run = Run { large_share: 0.5, ..Run::start(world).await };
        run.write_among_faults(16).await;
        run.world.heal().await;
        run.finish_writes().await;
        sleep(20 * SECOND).await;
        run.world.sites[2].limit(|limits| limits.max_record_bytes = Limits::tiny().max_record_bytes);
        run.world.kill_and_start(2).await;
        let tree = run.world.tree(2);
        let mut letters = tree.dead_letters();
        coverage.dead_letters += letters.len();
        while !letters.is_empty() {
            run.write_for_a_while().await;
            let letter = letters.swap_remove(pick(&run.world.random, letters.len()));
            if let Err(error) = tree.replay_letter(letter.dot()).await {
                // A seed may have covered the write after its removal was reaped. The manual says to drop such a dead
                // letter, and the final check shows that this loses nothing.
                let is_stale = error.kind() == ErrorKind::Conflict && error.to_string().contains("stale");
                assert!(is_stale && run.reseeded.contains(&2), "seed {seed}: {error}");
                tree.drop_letter(letter.dot()).await.expect("dropped");
            }
        }
        run.end(coverage).await;
    });
    assert!(coverage.dead_letters > 0 || !enough_seeds(2), "nothing was parked");
}

#[test]
fn a_counter_is_the_sum_of_what_was_applied_when_a_site_returns_to_an_older_copy() {
    run_seeds(2, async |seed, coverage| {
        let limits = if seed % 4 < 2 { forgetful() } else { short_logs() };
        let mut run = Run::start(World::with_limits(seed, 3, &limits)).await;
        run.write_among_faults(5).await;
        run.world.heal().await;
        run.write_for_a_while().await;
        let copy = run.world.sites[0].backup();
        run.write_among_faults(5).await;
        // The peers get all writes of the site, so none is lost with its disk.
        run.settle().await;
        run.world.sites[0].crash().await;
        if seed % 2 == 0 {
            // `tidewire restore` leaves this note, and the site then accepts no writes until it has caught up.
            copy.1.commit(vec![MetaChange::put("restored", "1")]).await.expect("stored");
            run.world.sites[0].restore(copy);
            run.world.start(0).await;
        } else {
            run.world.sites[0].restore(copy);
            run.world.isolate(0);
            run.world.start(0).await;
            for _ in 0..8 {
                run.start_writes(0);
                run.start_writes(1 + pick(&run.world.random, 2));
                sleep(SECOND / 10).await;
            }
            run.world.network.heal_all();
            reseed(&run.world, 0, 1).await;
        }
        run.settle().await;
        run.write_among_faults(5).await;
        run.end(coverage).await;
    });
}

#[test]
fn a_counter_is_the_sum_of_what_was_applied_when_a_site_widens_its_interest() {
    run_seeds(1, async |seed, coverage| {
        let limits = if seed % 2 == 0 { forgetful() } else { short_logs() };
        let mut world = World::with_limits(seed, 3, &limits);
        world.hold(2, &["Counter-0.", "List", "marker/"]);
        let mut run = Run { asks_for_seeds: false, ..Run::start(world).await };
        run.write_among_faults(8).await;
        run.world.heal().await;
        if run.world.hold_now(2, &[]).await.is_err() {
            run.world.kill_and_start(2).await;
        }
        run.write_among_faults(8).await;
        run.end(coverage).await;
    });
}
