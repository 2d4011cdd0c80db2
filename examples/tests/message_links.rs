//! Runs two sites over `MessageLinks` on a faulty medium, in virtual time, with the scenario of the NATS transport.

#[path = "../nats/tests/two_sites.rs"]
mod two_sites;

use std::sync::Arc;
use std::time::Duration;

use tidewire::plugin::testing::MemMedium;
use tidewire::plugin::{Random, WallClock};
use tidewire::{Cluster, ClusterConfig};
use tokio::time::Instant;
use two_sites::TwoSites;

#[derive(Debug)]
struct VirtualClock(Instant);

impl WallClock for VirtualClock {
    fn now_millis(&self) -> u64 {
        1_780_000_000_000 + self.steady_millis()
    }

    fn steady_millis(&self) -> u64 {
        u64::try_from(self.0.elapsed().as_millis()).expect("the test is short")
    }
}

#[tokio::test(start_paused = true)]
async fn sites_replicate_over_tiny_messages_that_are_lost_repeated_and_reordered() {
    let seed = std::env::var("TIDEWIRE_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("TIDEWIRE_SEED={seed}");
    let (random, clock) = (Random::from_seed(seed), Arc::new(VirtualClock(Instant::now())));
    let medium = MemMedium::new(&random);
    medium.set_faults(|faults| {
        (faults.loss, faults.damage, faults.repeats) = (0.005, 0.001, 0.01);
        (faults.delay, faults.jitter) = (Duration::from_millis(10), Duration::from_millis(2));
        (faults.max_message_bytes, faults.is_down) = (Some(200), true);
    });
    let open = async |name: &str| {
        let transport = Arc::new(medium.transport(name, 200).unwrap());
        let site = Cluster::builder(ClusterConfig::new(name, name)).transport(transport).in_memory();
        site.wall(clock.clone())
            .random(random.fork())
            .simulated(Duration::from_millis(1))
            .open()
            .await
            .unwrap()
    };
    let (europe, america) = (open("europe").await, open("america").await);
    let set_medium_up = |is_up: bool| medium.set_faults(|faults| faults.is_down = !is_up);
    TwoSites { europe, america, set_medium_up, value_bytes: 200_000, values: 5 }.carry_everything().await;
}
