//! Trees with a home: only one site writes at a time, and it has every earlier write.

mod former_workers;
mod freeing;
mod heirs;
mod late_copies;
mod moves;
mod random_steps;
mod sagas;
mod settings;

use std::time::Duration;

use tidewire_cluster::retirement::{
    RetireOptions, RetirementReport, RetirementState, ReturnMode, ReturnSummary,
};
use tidewire_cluster::{Cluster, ErrorKind, TreeHome};
use tidewire_core::limits::Limits;
use tidewire_core::testing::eventually;
use tidewire_tests::{Site, World};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const NAMES: [&str; 4] = ["a", "b", "c", "d"];

fn account(world: &World) -> String {
    let describe = |cluster: &Cluster| {
        let status = cluster.status();
        format!("\n{}: {:?} {:?}", cluster.id(), status.homes, status.problems)
    };
    let sites: String = world.sites.iter().filter_map(Site::cluster).map(describe).collect();
    format!("seed {}:{sites}", world.seed)
}

async fn until(world: &World, what: &str, holds: impl Fn() -> bool) {
    eventually(120 * SECOND, SECOND / 100, holds, || format!("{what}; {}", account(world))).await;
}

/// Returns whether `home` accepts writes, and all other running sites name it.
fn is_home(world: &World, home: usize) -> bool {
    let expected =
        |at| if at == home { TreeHome::Here } else { TreeHome::Elsewhere(world.sites[home].id().clone()) };
    let agrees =
        |(at, site): (usize, &Site)| site.tree().map_or(at != home, |tree| tree.home() == expected(at));
    world.sites.iter().enumerate().all(agrees)
}

async fn until_home(world: &World, home: usize) {
    until(world, &format!("{} is the home", NAMES[home]), || is_home(world, home)).await;
}

fn set_home(site: &mut Site, home: Option<&str>) {
    site.configure(|tree| tree.home = home.map(str::to_owned));
}

/// Starts a mesh whose links do not forward, with `a` as its home.
async fn mesh(seed: u64, sites: usize, configure: impl FnOnce(&mut World)) -> World {
    let mut world = World::with_limits(seed, sites, &Limits::tiny());
    world.sites.iter_mut().for_each(|site| set_home(site, Some("a")));
    configure(&mut world);
    world.start_all().await;
    sleep(3 * SECOND).await;
    until_home(&world, 0).await;
    world
}

async fn put(world: &World, at: usize, key: &'static str) {
    world.tree(at).put(key, "v").await.expect("written");
}

async fn demand_refusal(world: &World, at: usize) {
    let written = world.tree(at).put("refused", "v").await;
    assert!(written.as_ref().is_err_and(|error| error.is_not_home()), "{written:?}; {}", account(world));
}

async fn move_tree(world: &World, from: usize, to: usize) {
    let moved = world.cluster(from).move_tree("t", NAMES[to]).await.expect("moved");
    assert!(moved.changed && moved.waiting.is_none() && is_home(world, to), "{moved:?}; {}", account(world));
}

/// Runs a move only until the home has stored it, so that no other site knows of it yet.
async fn begin_move(world: &World, from: usize, to: usize) {
    let (cluster, home) = (world.cluster(from), world.tree(from).follow_home());
    tokio::select! { biased;
        moved = cluster.move_tree("t", NAMES[to]) => panic!("{moved:?}"),
        () = home.changed() => {}
    }
}

/// Runs `peers resume --complete` on the site `at`.
async fn complete_return(world: &World, at: usize, site: usize) -> ReturnSummary {
    let mut mode = ReturnMode::Begin;
    for _ in 0..1_000 {
        let summary = world.cluster(at).complete_return(NAMES[site], mode).await.expect("a summary");
        if summary.state != RetirementState::InProgress {
            return summary;
        }
        mode = ReturnMode::Continue;
    }
    panic!("the command does not end; {}", account(world))
}

/// Returns whether a site's health asks for the replacement of its own copy.
fn is_late(world: &World, at: usize) -> bool {
    let remedy = format!("stop {}, move trees/t", NAMES[at]);
    world.cluster(at).status().problems.iter().any(|problem| problem.to_string().contains(&remedy))
}

/// Follows the remedy for a late copy.
async fn rejoin(world: &mut World, at: usize) {
    // A simulated site has no peers in its configuration.
    for peer in world.cluster(at).peers().into_iter().filter_map(|member| member.peer) {
        world.cluster(at).remove_peer(&peer.id).await.expect("removed");
        world.cluster(at).keep_peer(peer).await.expect("stored");
    }
    world.sites[at].stop().await;
    world.sites[at].move_tree_away("t");
    world.sites[at].rejoins = true;
    world.start(at).await;
}

async fn retire(world: &World, heir: usize, lost: usize, accept_loss: bool) -> RetirementReport {
    let options = RetireOptions { accept_loss, ..RetireOptions::default() };
    for _ in 0..20 {
        match world.cluster(heir).retire_peers(&[NAMES[lost]], &options).await {
            Ok(summary) if summary.state == RetirementState::Complete => return summary,
            Err(error) if error.kind() != ErrorKind::Conflict => panic!("{error}; {}", account(world)),
            _ => sleep(2 * SECOND).await,
        }
    }
    panic!("the retirement does not complete; {}", account(world))
}
