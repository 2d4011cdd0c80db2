//! Every operator command is a random step, also in the middle of other commands, among cuts, crashes and restarts.
//!
//! A run has several rounds. In each round one site may be lost, permanently or for a while. After the random steps, the
//! operator finishes what is left by following the manual, and then all promises are checked.

mod batches;
mod checks;
mod clients;
mod commands;
mod deletes;
mod deliveries;
mod key_stream;
mod ledger;
mod limits;
mod merged;
mod partial_site;
mod recovery;
mod repairs;
mod run;
mod sagas;
mod steps;
mod trees;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use tidewire_tests::{CoveringSeeds, enough_seeds, virtual_time};

use deliveries::{DELIVERY_STEPS, ProcessedItems};
use run::Run;
use steps::{Step, all_steps};

const SECOND: Duration = Duration::from_secs(1);
const TREE: &str = "t";
/// The tree that batches across trees write in addition to the first.
const SECOND_TREE: &str = "u";
const CONSUMER: &str = "c";
const SINK: &str = "out";
/// The value with which every stream begins.
const FIRST_ITEM: &str = "first";

const SEEDS: u64 = 7;
const ROUNDS: usize = 2;
const STEPS_PER_ROUND: usize = 36;

/// Returns the steps that `TIDEWIRE_WITHOUT` names, separated by commas.
fn excluded_steps() -> BTreeSet<Step> {
    let names = std::env::var("TIDEWIRE_WITHOUT").unwrap_or_default();
    let find = |name: &str| {
        all_steps()
            .chain(DELIVERY_STEPS)
            .find(|step| format!("{step:?}") == name)
            .expect("TIDEWIRE_WITHOUT lists names of steps")
    };
    names.split(',').filter(|name| !name.is_empty()).map(find).collect()
}

/// Runs one seed, and returns the steps that succeeded.
async fn simulate(seed: u64, excluded: &BTreeSet<Step>) -> BTreeSet<Step> {
    take_steps(&mut Run::new(seed), excluded).await
}

async fn take_steps(run: &mut Run, excluded: &BTreeSet<Step>) -> BTreeSet<Step> {
    run.begin().await;
    run.rewrite_probe(0).await;
    for _ in 0..ROUNDS {
        if !excluded.contains(&Step::MoveTree) {
            run.begin_with_a_move().await;
        }
        run.begin_round();
        for _ in 0..STEPS_PER_ROUND {
            run.replace_late_victim().await;
            run.random_data_step(excluded).await;
            run.random_delivery_step(excluded);
            run.random_step(excluded).await;
        }
        run.recover().await;
        run.check_round().await;
    }
    if std::env::var_os("TIDEWIRE_SHOW_STEPS").is_some() {
        run.show();
    }
    run.journal.succeeded()
}

#[test]
fn every_promise_holds_with_operator_commands_as_random_steps() {
    let (excluded, mut seeds, mut failed) = (excluded_steps(), CoveringSeeds::new(SEEDS), Vec::new());
    let mut missing: Vec<Step> = all_steps().filter(|step| !excluded.contains(step)).collect();
    let is_narrowed = std::env::var_os("TIDEWIRE_WITHOUT").is_some();
    while let Some(seed) = seeds.next_seed(!missing.is_empty() && failed.is_empty() && !is_narrowed) {
        // A long run lists all failing seeds instead of stopping at the first.
        match catch_unwind(AssertUnwindSafe(|| virtual_time(Box::pin(simulate(seed, &excluded))))) {
            Ok(succeeded) => missing.retain(|step| !succeeded.contains(step)),
            Err(_) => failed.push(seed),
        }
    }
    println!("steps that never succeeded: {missing:?}");
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    assert!(missing.is_empty() || is_narrowed || !enough_seeds(SEEDS), "too little happened");
}

#[test]
fn operator_commands_keep_their_promises_with_values_on_disk() {
    let (mut seeds, mut values_on_disk) = (CoveringSeeds::new(2), 0);
    while let Some(seed) = seeds.next_seed(values_on_disk == 0) {
        virtual_time(Box::pin(async {
            let mut run = Run::new(seed);
            run.mixes_value_storage = true;
            take_steps(&mut run, &excluded_steps()).await;
            for at in run.running(&run.members) {
                values_on_disk += run.world.tree(at).value_usage().values;
            }
        }));
    }
    assert!(values_on_disk > 0 || !enough_seeds(2), "no value has moved to disk");
}

#[test]
fn operator_commands_keep_their_promises_with_skips_retries_and_webhooks() {
    let (excluded, mut seeds) = (excluded_steps(), CoveringSeeds::new(2));
    let mut missing = if excluded.is_empty() { DELIVERY_STEPS.to_vec() } else { Vec::new() };
    while let Some(seed) = seeds.next_seed(!missing.is_empty()) {
        let succeeded = virtual_time(Box::pin(async {
            let mut run = Run::new(seed);
            run.processed = Some(ProcessedItems::default());
            take_steps(&mut run, &excluded).await
        }));
        missing.retain(|step| !succeeded.contains(step));
    }
    assert!(missing.is_empty() || !enough_seeds(2), "these steps never succeeded: {missing:?}");
}
