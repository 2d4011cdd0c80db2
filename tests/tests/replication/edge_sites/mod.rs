//! Sites that only dial out: their links work like any others, their absence is no problem, and their number costs them nothing.

mod fleet;
mod reversed_links;

use std::time::Duration;

use tidewire_cluster::config::Dial;
use tidewire_cluster::{Cluster, Tree};
use tidewire_tests::World;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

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
