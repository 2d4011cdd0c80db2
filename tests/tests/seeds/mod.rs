//! What a site sends in seeds: batches stay whole, interrupted seeds resume, and a restricted peer sees no other keys.

mod breaks;
mod differences;
mod equality;
mod lost_values;
mod model;
mod rate_limit;
mod read_prefixes;
mod whole_batches;

use std::time::Duration;

use tidewire_core::tree::{SeedReader, Staging};
use tidewire_tests::World;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const SENDER: usize = 0;
const RECEIVER: usize = 1;

/// The ways in which a seed is interrupted.
#[derive(Clone, Copy, Debug)]
enum Break {
    Reset,
    Outage,
    Kill(usize),
    Restart(usize),
    Pause,
}

const BREAKS: [Break; 7] = [
    Break::Reset,
    Break::Kill(SENDER),
    Break::Kill(RECEIVER),
    Break::Outage,
    Break::Restart(SENDER),
    Break::Restart(RECEIVER),
    Break::Pause,
];

/// The sender's counters, added up over its runs.
#[derive(Debug, Default)]
struct Totals {
    sent_bytes: u64,
    resumed: u64,
}

impl Totals {
    /// Adds the counters of the sender's current run. Call this once per run.
    fn add_run(&mut self, world: &World) {
        self.sent_bytes += world.sites[SENDER].counter("tidewire_seed_sent_bytes_total");
        self.resumed += world.sites[SENDER].counter("tidewire_seeds_resumed_total");
    }
}

async fn interrupt(world: &mut World, kind: Break, totals: &mut Totals) {
    let [sender, receiver] = [SENDER, RECEIVER].map(|at| world.sites[at].id().clone());
    match kind {
        Break::Reset => world.network.break_links(&sender, &receiver),
        Break::Outage => {
            world.network.cut(&sender, &receiver);
            sleep(35 * SECOND).await;
            world.network.heal(&sender, &receiver);
        }
        Break::Pause => {
            world.cluster(SENDER).pause_peer(receiver.as_str()).await.unwrap();
            sleep(3 * SECOND).await;
            world.cluster(SENDER).resume_peer(receiver.as_str()).await.unwrap();
        }
        Break::Kill(at) | Break::Restart(at) => {
            if at == SENDER {
                totals.add_run(world);
            }
            if matches!(kind, Break::Kill(_)) {
                world.sites[at].crash().await;
            } else {
                world.sites[at].stop().await;
            }
            world.start(at).await;
        }
    }
}

/// Passes on up to `pieces` pieces. Returns whether the seed is complete.
async fn transfer(reader: &mut dyn SeedReader, staging: &mut dyn Staging, pieces: u64) -> bool {
    for _ in 0..pieces {
        let Some(piece) = reader.next().await.unwrap() else { return true };
        if let Some(point) = reader.take_resume_point() {
            staging.note_resume_point(point);
        }
        staging.write(piece).await.unwrap();
    }
    false
}

/// Lets only `window` bytes travel at a time, so that a seed takes long enough to be interrupted.
fn slow_down(world: &World, window: usize) {
    let delay = Duration::from_millis(20);
    world.network.clone().with_window(window).set_default(delay, delay, 0.0);
}

/// Returns the number of bytes of a seed that the receiver has stored.
fn staged(world: &World) -> u64 {
    world.tree(RECEIVER).seeds().partial_seed().map_or(0, |seed| seed.point.bytes)
}

/// Returns bytes that do not compress.
fn noise(world: &World, length: usize) -> Vec<u8> {
    (0..length / 8).flat_map(|_| world.random.next_u64().to_le_bytes()).collect()
}

async fn until(world: &World, what: &str, holds: impl Fn() -> bool) {
    world.eventually(300 * SECOND, Duration::from_millis(10), what, holds).await;
}
