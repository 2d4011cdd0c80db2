//! Transfers between accounts in two trees stay whole on three sites, whatever happens to the sites and their links.
//!
//! Each account is written by one site and starts at zero. A transfer writes a marker key in every tree that it changes,
//! so the markers show whether it is whole, and they determine the balance of every account.

mod backups;
pub(crate) mod checks;
mod clients;
mod faults;
mod ledger;
mod run;
mod sagas;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use tidewire_core::random::Random;
use tidewire_tests::{CoveringSeeds, enough_seeds, virtual_time};

use ledger::Occurrence;
use run::Run;

const SECOND: Duration = Duration::from_secs(1);
const SITES: usize = 3;
/// The first two trees have the accounts. Some transfers also write to the third.
const TREES: [&str; 3] = ["t", "savings", "audit"];
/// One seed for each way in which the sites are linked.
const SEEDS: u64 = 4;

fn pick(random: &Random, count: usize) -> usize {
    usize::try_from(random.below(count as u64)).expect("small")
}

/// Returns a random time of less than `millis` milliseconds.
fn up_to(random: &Random, millis: u64) -> Duration {
    Duration::from_millis(random.below(millis))
}

async fn simulate(seed: u64) -> BTreeMap<Occurrence, u64> {
    let mut run = Run::begin(seed).await;
    run.inject_faults().await;
    run.finish().await
}

/// Returns what has to occur and has not, given how often each thing has.
fn missing(total: &BTreeMap<Occurrence, u64>) -> Vec<Occurrence> {
    let is_long = total.get(&Occurrence::Run).is_some_and(|runs| *runs >= 50);
    let rare = Occurrence::RARE.into_iter().filter(|_| is_long);
    Occurrence::COMMON.into_iter().chain(rare).filter(|what| !total.contains_key(what)).collect()
}

#[test]
fn a_batch_is_whole() {
    let (mut total, mut failed) = (BTreeMap::<Occurrence, u64>::new(), Vec::new());
    let mut seeds = CoveringSeeds::new(SEEDS);
    while let Some(seed) = seeds.next_seed(!missing(&total).is_empty() && failed.is_empty()) {
        // A long run lists all failing seeds instead of stopping at the first.
        match catch_unwind(AssertUnwindSafe(|| virtual_time(Box::pin(simulate(seed))))) {
            Ok(counts) => {
                counts.into_iter().for_each(|(what, count)| *total.entry(what).or_insert(0) += count)
            }
            Err(_) => failed.push(seed),
        }
    }
    println!("{total:?}");
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    let missing = missing(&total);
    assert!(missing.is_empty() || !enough_seeds(SEEDS), "these never occurred: {missing:?}");
}
