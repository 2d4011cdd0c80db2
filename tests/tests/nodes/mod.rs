//! A site that runs on three nodes and two stores, next to an ordinary peer, under faults and operator commands.

mod budget;
mod clients;
mod commands;
mod faults;
mod fitness;
mod invariants;
mod ledger;
mod losses;
mod repairs;
mod run;
mod scenarios;
mod value_files;
mod webhooks;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_site::store::Latency;
use tidewire_tests::nodes::NodePlan;
use tidewire_tests::{CoveringSeeds, costly_seeds, enough_seeds, virtual_time};

use ledger::Event;
use run::Run;

const SECOND: Duration = Duration::from_secs(1);
const SINK: &str = "out";
const STREAM: &str = crate::streams::consumer_failover::STREAMS[0];
const REGISTER: &str = "register";
const COUNTER: &str = "counter";
const SET: &str = "set";
/// The tree that operators create and delete.
const SCRATCH: &str = "scratch";

const SEEDS: u64 = 6;
const STEPS: usize = 30;

/// Returns the key that shows whether a write happened.
fn marker(number: usize) -> String {
    format!("write/{number}")
}

/// Returns the key that a put sets and a later write may delete.
fn own_key(number: usize) -> String {
    format!("key/{number}")
}

/// Returns settings under which logs are trimmed, checkpoints written and garbage collected within seconds.
fn small_plan() -> NodePlan {
    let limits = Limits {
        snapshot_log_bytes: 32 * 1024,
        snapshot_chunk_bytes: 4 * 1024,
        gc_floor: 2 * SECOND,
        gc_ceiling: 6 * SECOND,
        reap_after: Duration::from_hours(1),
        commit_deadline: 5 * SECOND,
        drain_budget: 3 * SECOND,
        lease_ttl: 6 * SECOND,
        ..Limits::tiny()
    };
    NodePlan { limits, lease: 2 * SECOND, tiny_checkpoints: true, ..NodePlan::default() }
}

fn random_plan(seed: u64) -> NodePlan {
    let (random, mut plan) = (Random::from_seed(!seed), small_plan());
    if random.chance(0.4) {
        (plan.latency, plan.lease) = (Latency::Database, SECOND);
    } else if random.chance(0.3) {
        (plan.lease, plan.limits.commit_deadline) = (5 * SECOND, 15 * SECOND);
    }
    plan.separate_files = random.chance(0.2);
    plan
}

/// Runs one seed, and returns how often each event occurred, and the trace.
async fn simulate(seed: u64, steps: usize) -> (BTreeMap<Event, u64>, Vec<String>) {
    let mut run = Run::start(seed, 3, random_plan(seed)).await;
    run.ledger.lock().is_open = true;
    for _ in 0..steps {
        // Between the phases of a takeover or a command, a short pause lets the next step hit them halfway.
        let longest_millis = if run.world.random.chance(0.3) { 300 } else { 4_000 };
        run.pass(Duration::from_millis(run.world.random.below(longest_millis))).await;
        if run.world.random.chance(0.55) {
            run.random_command().await;
        } else {
            run.random_fault().await;
        }
    }
    run.finish().await;
    budget::check_request_rates(&run);
    let ledger = run.ledger.lock();
    (ledger.events.clone(), ledger.trace.clone())
}

#[test]
fn a_site_of_nodes_keeps_its_invariants() {
    let (mut seeds, mut failed) = (CoveringSeeds::new(SEEDS), Vec::new());
    let mut totals: BTreeMap<Event, u64> = Event::REQUIRED.map(|event| (event, 0)).into();
    while let Some(seed) = seeds.next_seed(failed.is_empty() && totals.values().any(|count| *count == 0)) {
        // A long run lists all failing seeds instead of stopping at the first.
        match catch_unwind(AssertUnwindSafe(|| virtual_time(Box::pin(simulate(seed, STEPS))))) {
            Ok((events, _)) => {
                events.into_iter().for_each(|(event, count)| *totals.entry(event).or_default() += count)
            }
            Err(_) => failed.push(seed),
        }
    }
    println!("{totals:?}");
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    assert!(totals.values().all(|count| *count > 0) || !enough_seeds(SEEDS), "too little happened");
}

#[test]
fn nodes_leave_the_same_trace_for_the_same_seed() {
    for seed in costly_seeds(1) {
        let [(_, first), (_, second)] = [(); 2].map(|()| virtual_time(Box::pin(simulate(seed, STEPS / 2))));
        let difference = first.iter().zip(&second).find(|(first, second)| first != second);
        assert_eq!((difference, first.len()), (None, second.len()), "seed {seed}");
    }
}
