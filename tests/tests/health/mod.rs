//! Health reports all work that is stuck, with its cause, and nothing else.

mod backups;
mod batches;
mod clones;
mod damaged_trees;
mod links;
mod long_faults;
mod losses;
mod metrics;
mod narrowing;
mod problems;
mod readers;
mod recreated_logs;
mod risks;
mod shared_states;
mod shortened_logs;
mod unknown_callers;
mod writers;

use std::time::Duration;

use tidewire_cluster::status::{Health, HealthState};
use tidewire_tests::{ProblemFilter, ProblemQueries, WorkKind, World};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
/// Long enough for the watcher to see a minute without progress.
const STUCK_SECONDS: u64 = 66;

/// Starts the sites and the watcher, and waits for the links.
async fn watched(mut world: World) -> World {
    world.start_all().await;
    world.watch_stalls();
    sleep(SECOND).await;
    world
}

fn health(world: &World, at: usize) -> Health {
    world.sites[at].cluster().expect("it runs").status().health
}

/// Writes once a second on each running site in `sites`, without waiting for the results.
async fn write_for(world: &World, sites: &[usize], seconds: u64) {
    let mut writes = JoinSet::new();
    for second in 0..seconds {
        for at in sites.iter().filter(|at| world.sites[**at].is_up()) {
            writes.spawn(world.sites[*at].put(format!("key-{at}"), second.to_string()));
        }
        sleep(SECOND).await;
    }
}

/// Demands that the watcher has seen work of this kind stuck on a site, and that the site reports a problem that
/// matches `filter` and explains it with all `texts`.
#[track_caller]
fn demand_stall(world: &World, at: usize, kind: WorkKind, filter: impl Into<ProblemFilter>, texts: &[&str]) {
    assert!(world.stalls().contains(&(at, kind)), "{kind:?} on site {at} is not among {:?}", world.stalls());
    world.cluster(at).demand_problem(filter, texts);
    // A timestamp of the hybrid clock has 18 digits, and means nothing to an operator.
    let reasons: Vec<String> = world.cluster(at).problems().iter().map(ToString::to_string).collect();
    let mut numbers = reasons.iter().flat_map(|reason| reason.split(|letter: char| !letter.is_ascii_digit()));
    assert!(numbers.all(|number| number.len() != 18), "a clock reading: {reasons:#?}");
}

/// Ends all faults of the network, the disks and the metadata, and demands that every site becomes healthy.
async fn demand_recovery(world: &mut World) {
    world.heal().await;
    world.demand_convergence(120 * SECOND).await;
    let all = |world: &World| (0..world.sites.len()).map(|at| health(world, at)).collect::<Vec<_>>();
    let end = Instant::now() + 90 * SECOND;
    while all(world).iter().any(|health| health.state != HealthState::Ok)
        || (0..world.sites.len()).any(|at| !world.cluster(at).readiness(true).ready)
    {
        assert!(
            Instant::now() < end,
            "seed {}: the faults are over, but health is {:#?}",
            world.seed,
            all(world)
        );
        sleep(SECOND).await;
    }
}
