//! How the parts of a batch across trees become visible on other sites.

mod holding;
mod partial_seeds;
mod partners;

use std::time::Duration;

use tidewire_cluster::Batch;
use tidewire_cluster::status::{HealthState, problem_kinds};
use tidewire_core::testing::eventually;
use tidewire_tests::{ProblemQueries, World};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// Adds the tree `u` to all sites, starts them, and lets them meet.
async fn start(mut world: World) -> World {
    world.add_trees(&["u"]);
    world.start_all().await;
    sleep(2 * SECOND).await;
    world
}

/// Sets `key` in all of `trees` with one batch.
async fn write(world: &World, at: usize, trees: &[&str], key: &str) {
    let mut part = Batch::new();
    part.put(key.to_owned(), "v");
    let parts: Vec<_> = trees.iter().map(|tree| (*tree, part.clone())).collect();
    world.cluster(at).batch(parts).await.expect("the batch is written");
}

fn has(world: &World, at: usize, tree: &str, key: &str) -> bool {
    world.tree_named(at, tree).get(key).is_some()
}

/// Returns whether the trees `t` and `u` show `key`.
fn shows(world: &World, at: usize, key: &str) -> [bool; 2] {
    ["t", "u"].map(|tree| has(world, at, tree, key))
}

fn is_partial(world: &World, at: usize, tree: &str) -> bool {
    world.tree_named(at, tree).partially_seeded().is_some()
}

/// Returns what a site says about the writes that it holds back.
fn held_back(world: &World, at: usize) -> String {
    world.cluster(at).problem_text(problem_kinds::WRITES_HELD_BACK)
}

fn is_healthy(world: &World, at: usize) -> bool {
    world.cluster(at).status().health.state == HealthState::Ok
}

/// Returns the number of records that a site has applied without their partners or dependencies.
fn applied_alone(world: &World, at: usize) -> u64 {
    let text = world.cluster(at).metrics().render();
    let series = text.lines().filter(|line| line.starts_with("tidewire_applied_without_dependencies_total{"));
    series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

fn account(world: &World) -> String {
    let running = (0..world.sites.len()).filter(|at| world.sites[*at].is_up());
    let problems: Vec<_> = running.map(|at| world.cluster(at).problems()).collect();
    format!("seed {}: {problems:#?} {}", world.seed, world.account())
}

async fn until(world: &World, what: &str, holds: impl Fn() -> bool) {
    eventually(120 * SECOND, SECOND / 10, holds, || format!("{what}; {}", account(world))).await;
}
