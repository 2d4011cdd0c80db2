//! Sites that only dial out: their links work like any others, their absence is no problem, and their number costs them nothing.

mod collecting;
mod fleet;
mod head_office;
mod restored_hub;
mod reversed_links;

use std::time::Duration;

use tidewire_cluster::config::{Dial, Forward, TreeRight};
use tidewire_cluster::{Cluster, Tree};
use tidewire_core::limits::Limits;
use tidewire_tests::{SimClock, Site, World};
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const WEEK: Duration = Duration::from_hours(7 * 24);
/// The tree that every simulated site has.
const CATALOGUE: &str = "t";

/// Returns `hubs` sites in a mesh, followed by `shops` sites with the settings that `tidewire invite --edge` writes.
fn fleet(hubs: usize, shops: usize) -> World {
    fleet_with(1, (hubs, shops), &Limits { reap_after: MINUTE, ..Limits::default() }, true)
}

/// Returns limits under which a few writes fill a segment, so that logs can be trimmed.
fn short_logs() -> Limits {
    Limits {
        reap_after: MINUTE,
        segment_bytes_min: 4 * 1024,
        segment_bytes_max: 16 * 1024,
        ..Limits::default()
    }
}

fn fleet_with(seed: u64, (hubs, shops): (usize, usize), limits: &Limits, shares_catalogue: bool) -> World {
    let mut world = World::with_default_peers(seed, hubs, limits);
    world.network.set_default(SECOND / 10, SECOND / 10, 0.0);
    for shop in hubs..hubs + shops {
        let (name, clock) = (format!("shop-{shop:03}"), SimClock::new(Instant::now(), 0));
        world.sites.push(Site::new(&name, &world.network, clock, world.random.fork(), limits.clone()));
        for site in (0..hubs).chain([shop]) {
            world.sites[site].add_tree(&name);
        }
        for hub in 0..hubs {
            for (site, other) in [(hub, shop), (shop, hub)] {
                let (id, is_hub) = (world.sites[other].id().clone(), site == hub);
                let right = |tree: &str, read, write| TreeRight { tree: tree.to_owned(), read, write };
                world.sites[site].link(&id, true, Forward::OnDemand);
                world.sites[site].exchange(&id, |peer| {
                    peer.rights = vec![right(&name, true, true)];
                    peer.rights.extend(shares_catalogue.then(|| right(CATALOGUE, is_hub, !is_hub)));
                    (peer.expect_every, peer.accept_forwarded) = (Some(WEEK.into()), !is_hub);
                });
            }
            reverse(&mut world, hub, shop);
        }
    }
    world
}

/// Makes `shop` open all connections with `hub`, from the next start.
fn reverse(world: &mut World, hub: usize, shop: usize) {
    let (hub_id, shop_id) = (world.sites[hub].id().clone(), world.sites[shop].id().clone());
    world.sites[hub].exchange(&shop_id, |peer| (peer.dial, peer.url) = (Dial::In, None));
    world.sites[shop].exchange(&hub_id, |peer| peer.dial = Dial::Out);
}

fn cluster(world: &World, at: usize) -> &Cluster {
    world.sites[at].cluster().expect("it runs")
}

fn tree(world: &World, at: usize) -> Tree {
    world.sites[at].tree().expect("it runs")
}

/// Returns the problems and notices of a site.
fn problems(world: &World, at: usize) -> Vec<String> {
    cluster(world, at).problems().iter().map(ToString::to_string).collect()
}

/// Returns the copy of a shop's tree on a site.
fn tree_of(world: &World, shop: usize, at: usize) -> Tree {
    cluster(world, at).find_tree(world.sites[shop].id().as_str()).expect("it has the tree")
}

fn demand_calm(world: &World) {
    for at in (0..world.sites.len()).filter(|at| world.sites[*at].is_up()) {
        assert_eq!(problems(world, at), [""; 0], "on {}", world.sites[at].id());
    }
}

/// Fills several segments of a tree's log under one key.
async fn fill_log(tree: &Tree) {
    for _ in 0..8 {
        tree.put("filler", vec![b'x'; 8 * 1024]).await.expect("written");
    }
}

/// Trims as much of a tree's log as its consumers allow, and returns whether it has lost its beginning.
async fn trim_log(cluster: &Cluster, tree: &Tree) -> bool {
    for _ in 0..2 {
        tree.snapshot().await.expect("taken");
    }
    cluster.gc(tree.identity().tree.as_str(), false).await.expect("collected");
    tree.size().log.first > tidewire_core::id::Lsn::ZERO
}
