//! Prints a checksum of the trace of each simulated seed: `cargo run -p tidewire-tests --example traces -- 200 > before`.
//!
//! A change that only moves or renames code leaves every line as it was.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use tidewire_tests::{Plan, World, virtual_time};

fn main() {
    let seeds = std::env::args().nth(1).and_then(|count| count.parse().ok()).unwrap_or(200_u64);
    for seed in 0..seeds {
        let sites = 2 + usize::try_from(seed % 2).expect("0 or 1");
        let (duration, fault_every) = (Duration::from_secs(3), Duration::from_millis(250));
        let plan = Plan { sites, writers: 2, keys: 2 + seed % 17, duration, fault_every };
        let (writes, trace) = virtual_time(async {
            let mut world = World::new(seed, sites);
            let writes = world.run(&plan).await;
            (writes, world.trace)
        });
        let mut hasher = DefaultHasher::new();
        trace.hash(&mut hasher);
        println!("{seed} {writes} writes {} events {:016x}", trace.len(), hasher.finish());
    }
}
