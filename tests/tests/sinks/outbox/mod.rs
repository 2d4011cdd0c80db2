//! Claims about sinks that deliver stream items.

mod from_log;
mod from_state;
mod random;
mod restored_destination;
mod restored_owner;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::status::problem_kinds::SINK_HALTED;
use tidewire_core::limits::Limits;
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, StreamPosition};
use tidewire_tests::{SharedSink, World};

use super::owners::{SINK, TREE, cluster, demand_sink_problem, seconds, state};

/// The positions and values of each stream's items, in the order of their arrival.
type Arrivals = BTreeMap<String, Vec<(StreamPosition, Bytes)>>;

/// Returns a sink of the streams under `out/`, owned by `a`, which commits after every batch and page.
fn outbox() -> SharedSink {
    let mut sink = SharedSink::new(SINK, "a", 2);
    sink.options.settings.streams = vec!["out/**".to_owned()];
    sink.options.settings.pump.window_bytes = 1;
    sink
}

fn keeping_tombstones() -> Limits {
    Limits { reap_after: Duration::from_hours(1), ..Limits::tiny() }
}

/// Groups changes by stream, and fails if one is not the append of an item.
fn arrivals(changes: &[Change]) -> Arrivals {
    let mut arrivals = Arrivals::new();
    for change in changes {
        assert!(change.kind == Kind::Set && change.key.starts_with(b"out/"), "{change:?}");
        let (path, position) = change.stream_item().expect("the key of an item");
        arrivals
            .entry(path.to_owned())
            .or_default()
            .push((position.parse().expect("a position"), change.value.clone()));
    }
    arrivals
}

fn numbers(sink: &SharedSink, path: &str) -> Vec<u64> {
    let items = arrivals(&sink.destination.changes()).remove(path).unwrap_or_default();
    items.iter().map(|(position, _)| position.number).collect()
}

async fn append(world: &World, at: usize, path: &str, count: usize) {
    for _ in 0..count {
        world.tree(at).stream(path).append("event").await.expect("appended");
    }
}

async fn trim(world: &World, at: usize, path: &str, before: u64) {
    world.tree(at).stream(path).trim(before).await.expect("trimmed");
}

/// Waits until the owner is in this state, and has stayed there for a few seconds. Returns the owner.
async fn await_owner(world: &World, sink: &SharedSink, wanted: &str) -> usize {
    let mut stable = 0;
    for waited in 0.. {
        seconds(1).await;
        let owner = sink.owner(world).filter(|at| state(sink, world, *at) == wanted);
        stable = if owner.is_some() { stable + 1 } else { 0 };
        if stable == 3 {
            break;
        }
        let all: Vec<_> = world.sites.iter().map(|site| sink.status(site)).collect();
        assert!(waited < 120, "seed {}: the sink is not {wanted}: {all:#?}", world.seed);
    }
    sink.owner(world).expect("it runs")
}

/// Waits until the sink has caught up, and fails unless exactly these items of a stream have arrived.
async fn demand_items(world: &World, sink: &SharedSink, path: &str, expected: impl IntoIterator<Item = u64>) {
    await_owner(world, sink, "caught_up").await;
    assert_eq!(numbers(sink, path), expected.into_iter().collect::<Vec<_>>(), "seed {}: {path}", world.seed);
}

async fn demand_halt(world: &World, sink: &SharedSink, parts: &[&str]) {
    demand_sink_problem(world, await_owner(world, sink, "halted").await, SINK_HALTED, parts);
}

async fn accept(world: &World, at: usize) {
    cluster(world, at).accept_sink(TREE, SINK).await.expect("accepted");
}

async fn restart(world: &mut World, sink: &SharedSink, at: usize) {
    world.kill_and_start(at).await;
    sink.add_to(&world.sites[at]).await;
}
