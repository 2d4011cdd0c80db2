//! The simulation harness: clusters in one thread, on virtual time, from one seed.
//!
//! A [`World`] holds sites with a disk in memory, metadata that survives, and a wall clock of their own, and a network
//! between them. It cuts and heals links, kills and restarts sites, runs writers, and at the end, with every fault off,
//! demands that all sites hold the same state and everything that was acknowledged.

mod appends;
mod arrivals;
mod change_events;
mod client;
mod clock;
mod counters;
mod demands;
mod history;
mod interests;
mod movable_work;
pub mod nodes;
mod owned_sink;
mod pending_work;
mod problems;
mod promises;
mod sequences;
mod several_trees;
mod sinks;
mod site;
mod site_work;
mod stall_watcher;
mod three_sites;
mod topology;
mod watch;
mod workload;
mod world;

use std::ops::Range;
use std::pin::Pin;

pub use appends::{Appends, CONTESTED, Items, stream_items};
pub use change_events::EventPipeline;
pub use client::Client;
pub use clock::SimClock;
pub use history::{Entry, History};
pub use owned_sink::SharedSink;
pub use pending_work::WorkKind;
pub use problems::{ProblemFilter, ProblemQueries};
pub use promises::demand_promises_kept;
pub use sequences::{Sequences, check_sequences};
pub use sinks::{forgetful, values};
pub use site::Site;
pub use site::edited_frames::edit_accepted_links;
pub use site::mailboxes::MailboxRoute;
pub use three_sites::{Endured, after_faults};
pub use topology::{Edge, Topology};
pub use watch::Watch;
pub use workload::{Acknowledged, Acknowledgement, Mix, Unanswered, Workload};
pub use world::{Plan, World};

/// The seeds of a random test: `TIDEWIRE_SEED` names the first, `TIDEWIRE_SEEDS` how many. Without them, only seed 0
/// runs, or `count` seeds from 0 if `TIDEWIRE_ALL_SEEDS` is set. `scripts/test all` sets it, because it optimizes the simulation.
///
/// Each is printed before it is used: the last one that a failing test shows is the one to see again.
pub fn seeds(count: u64) -> impl Iterator<Item = u64> {
    asked(count).inspect(|seed| show(*seed))
}

/// The seeds of a test that also checks that certain things occurred.
///
/// Any change of timing changes what a seed does, so a few fixed seeds would sometimes miss a rare event. These are the
/// seeds of [`seeds`], followed by further ones for as long as something is missing.
#[derive(Debug)]
pub struct CoveringSeeds {
    asked: Range<u64>,
    spare: Range<u64>,
}

impl CoveringSeeds {
    /// Enough to find an event that occurs with every fourth seed, with odds of 100,000 to 1.
    const SPARE: u64 = 40;

    /// There are no further seeds unless [`enough_seeds`] holds.
    pub fn new(count: u64) -> Self {
        let (asked, spare) = (asked(count), if enough_seeds(count) { Self::SPARE } else { 0 });
        Self { spare: asked.end..asked.end + spare, asked }
    }

    /// Returns the next seed. After those that were asked for, there is one only if `needs_more` is set.
    pub fn next_seed(&mut self, needs_more: bool) -> Option<u64> {
        let seed = self.asked.next().or_else(|| if needs_more { self.spare.next() } else { None });
        seed.inspect(|seed| show(*seed))
    }
}

/// The seeds of a claim that takes seconds with each: a tenth of those that [`seeds`] would be.
pub fn costly_seeds(count: u64) -> impl Iterator<Item = u64> {
    let asked = asked(count * 10);
    let tenth = (asked.end - asked.start).div_ceil(10);
    (asked.start..asked.start + tenth).inspect(|seed| show(*seed))
}

fn show(seed: u64) {
    println!("TIDEWIRE_SEED={seed}");
}

/// Whether `seeds(count)` are at least that many: fewer need not meet everything that the whole number does.
pub fn enough_seeds(count: u64) -> bool {
    let asked = asked(count);
    asked.end - asked.start >= count
}

fn asked(count: u64) -> Range<u64> {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    match number("TIDEWIRE_SEED") {
        Some(seed) => seed..seed + number("TIDEWIRE_SEEDS").unwrap_or(1),
        None if std::env::var_os("TIDEWIRE_ALL_SEEDS").is_some() => {
            0..number("TIDEWIRE_SEEDS").unwrap_or(count)
        }
        None => 0..number("TIDEWIRE_SEEDS").unwrap_or(1),
    }
}

/// Runs on one thread, on virtual time.
pub fn virtual_time<T>(run: impl Future<Output = T>) -> T {
    block_on(Box::pin(run))
}

/// Takes a trait object, so that Tokio's scheduler is not compiled again for every test.
fn block_on<T>(run: Pin<Box<dyn Future<Output = T> + '_>>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime").block_on(run)
}
