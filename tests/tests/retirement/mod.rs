//! Retiring, sealing and readmitting sites.

mod clean_stops;
mod held_parts;
mod late_seeds;
mod levelling;
mod members_file;
mod notices;
mod obstacles;
mod restored_letters;
mod restored_streams;
mod restores;
mod returns;
mod sagas;
mod sealing;

use std::time::Duration;

use tidewire_cluster::retirement::{RetireOptions, RetirementReport, RetirementStage, RetirementState};
use tidewire_cluster::status::HealthState;
use tidewire_cluster::{Cluster, ErrorKind};
use tidewire_core::limits::Limits;
use tidewire_core::testing::eventually;
use tidewire_tests::World;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

fn cluster(world: &World, at: usize) -> Cluster {
    world.sites[at].cluster().expect("it runs").clone()
}

/// Returns the number of keys with a prefix on a running site.
fn count(world: &World, at: usize, prefix: &str) -> usize {
    world.tree(at).scan(prefix.as_bytes(), None, usize::MAX).len()
}

async fn put(world: &World, at: usize, key: &str) {
    world.tree(at).put(key.to_owned(), "v").await.expect("written");
}

fn cut(world: &World, one: usize, other: usize) {
    world.network.cut(world.sites[one].id(), world.sites[other].id());
}

fn stage(world: &World, at: usize, lost: &str) -> Option<RetirementStage> {
    let retirements = world.sites[at].cluster()?.retirements();
    retirements.into_iter().find(|retired| retired.id == lost).map(|retired| retired.stage)
}

fn is_healthy(world: &World, at: usize) -> bool {
    cluster(world, at).status().health.state == HealthState::Ok
}

/// Describes all running sites, for a failing test.
fn account(world: &World) -> String {
    let describe = |cluster: &Cluster| {
        format!("\n{}: {:?} {:?}", cluster.id(), cluster.retirements(), cluster.problems())
    };
    let sites: String = world.sites.iter().filter_map(|site| site.cluster()).map(describe).collect();
    format!("seed {}:{sites}{}", world.seed, world.account())
}

async fn until(world: &World, what: &str, holds: impl Fn() -> bool) {
    eventually(90 * SECOND, SECOND / 4, holds, || format!("{what}; {}", account(world))).await;
}

/// Starts a mesh whose links do not forward, and lets the sites meet.
async fn mesh(seed: u64, sites: usize, configure: impl FnOnce(&mut World)) -> World {
    let mut world = World::with_limits(seed, sites, &Limits::tiny());
    configure(&mut world);
    world.start_all().await;
    sleep(2 * SECOND).await;
    world
}

/// Kills the last site. All sites have its write `lost/1`, and only `holder` has `lost/2`.
async fn lose_last_site(world: &mut World, holder: usize) {
    let lost = world.sites.len() - 1;
    put(world, lost, "lost/1").await;
    sleep(SECOND).await;
    (0..lost).filter(|at| *at != holder).for_each(|at| cut(world, at, lost));
    put(world, lost, "lost/2").await;
    sleep(SECOND).await;
    world.sites[lost].crash().await;
    world.network.heal_all();
    sleep(SECOND).await;
}

/// Runs the command until the links to the lost sites have timed out and it has a result.
async fn retire(world: &World, at: usize, lost: &[&str], options: &RetireOptions) -> RetirementReport {
    for _ in 0..60 {
        match cluster(world, at).retire_peers(lost, options).await {
            Ok(report) if report.state != RetirementState::InProgress => return report,
            Err(error) if error.kind() != ErrorKind::Conflict => panic!("{error}; {}", account(world)),
            _ => sleep(2 * SECOND).await,
        }
    }
    panic!("the command has no result; {}", account(world))
}

async fn retire_completely(
    world: &World,
    at: usize,
    lost: &[&str],
    options: &RetireOptions,
) -> RetirementReport {
    let report = retire(world, at, lost, options).await;
    assert_eq!(report.state, RetirementState::Complete, "{report:?}; {}", account(world));
    report
}

fn accepting_loss() -> RetireOptions {
    RetireOptions { accept_loss: true, ..RetireOptions::default() }
}
