//! Carries large values, a seed and forwarded appends between two sites, each through an outage of their medium.

use std::time::Duration;

use tidewire::plugin::Random;
use tidewire::{Bytes, Cluster, Peer, StreamStart, Tree};
use tokio::time::{sleep, timeout};

/// The time limit for anything that must happen.
const PATIENCE: Duration = Duration::from_secs(300);

/// The sites `europe` and `america`, whose addresses on the medium are their names.
pub(crate) struct TwoSites<F> {
    pub(crate) europe: Cluster,
    pub(crate) america: Cluster,
    /// Starts or stops the medium, which is down at first.
    pub(crate) set_medium_up: F,
    pub(crate) value_bytes: usize,
    /// The number of values in each phase.
    pub(crate) values: u64,
}

/// Returns bytes that depend on `seed` and on their position, and cannot be compressed.
pub(crate) fn noise(seed: u64, size: usize) -> Bytes {
    let random = Random::from_seed(seed);
    let mut bytes = Vec::with_capacity(size + 8);
    while bytes.len() < size {
        bytes.extend_from_slice(&random.next_u64().to_le_bytes());
    }
    Bytes::from(bytes).slice(..size)
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let waiting = async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(timeout(PATIENCE, waiting).await.is_ok(), "waited in vain until {what}");
}

fn reports_outage(site: &Cluster) -> bool {
    site.problems().iter().any(|problem| problem.kind == "transport_unreachable")
}

fn seed_bytes_sent(site: &Cluster) -> f64 {
    let metrics = site.metrics().render();
    let lines = metrics.lines().filter(|line| line.starts_with("tidewire_seed_sent_bytes_total"));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
}

impl<F: FnMut(bool)> TwoSites<F> {
    pub(crate) async fn carry_everything(mut self) {
        let here = self.europe.tree("orders").await.expect("a tree opens");
        let there = self.america.tree("orders").await.expect("a tree opens");
        self.europe.add_peer(Peer::new("america", "america")).await.expect("a valid peer");
        self.america.add_peer(Peer::new("europe", "europe")).await.expect("a valid peer");
        self.end_outage().await;

        self.carry_values(&here, &there).await;
        self.carry_a_seed(&here, &there).await;
        self.carry_appends(&here, &there).await;

        for site in [&self.europe, &self.america] {
            until("both sites are healthy", || site.problems().is_empty()).await;
            assert!(!site.metrics().render().lines().any(is_count_of_damage), "a frame was damaged");
        }
        assert_eq!(here.digest().digest, there.digest().digest);
        self.europe.shutdown().await.expect("a clean shutdown");
        self.america.shutdown().await.expect("a clean shutdown");
    }

    /// Starts the medium again, once both sites have reported that it is down.
    async fn end_outage(&mut self) {
        until("health reports the outage", || reports_outage(&self.europe) && reports_outage(&self.america))
            .await;
        (self.set_medium_up)(true);
    }

    async fn write(&self, tree: &Tree, numbers: std::ops::Range<u64>) {
        for number in numbers {
            tree.put(number.to_string(), noise(number, self.value_bytes)).await.expect("a local write");
        }
    }

    async fn expect(&self, tree: &Tree, numbers: std::ops::Range<u64>) {
        for number in numbers {
            let arrival = async {
                loop {
                    match tree.fetch(number.to_string()).await {
                        Ok(Some(found)) => break found,
                        _ => sleep(Duration::from_millis(10)).await,
                    }
                }
            };
            let found = timeout(PATIENCE, arrival).await.expect("the value arrives");
            assert!(found.value == noise(number, self.value_bytes), "the value {number} has changed");
        }
    }

    async fn carry_values(&mut self, here: &Tree, there: &Tree) {
        self.write(here, 0..1).await;
        self.expect(there, 0..1).await;
        self.write(here, 1..self.values - 1).await;
        (self.set_medium_up)(false);
        self.write(here, self.values - 1..self.values).await;
        self.end_outage().await;
        self.expect(there, 0..self.values).await;
    }

    async fn carry_a_seed(&mut self, here: &Tree, there: &Tree) {
        // These values are written while nothing replicates, so only the seed can bring them.
        let numbers = self.values..2 * self.values;
        self.europe.pause_peer("america").await.expect("a known peer");
        self.write(here, numbers.clone()).await;
        self.america.reseed("europe", None).await.expect("a known peer");
        let before = seed_bytes_sent(&self.europe);
        self.europe.resume_peer("america").await.expect("a known peer");
        until("the seed begins", || seed_bytes_sent(&self.europe) > before).await;
        (self.set_medium_up)(false);
        assert!(there.seed_wish().is_some(), "the seed was complete before the outage");
        self.end_outage().await;
        until("the seed is complete", || there.seed_wish().is_none()).await;
        self.expect(there, numbers).await;
    }

    async fn carry_appends(&mut self, here: &Tree, there: &Tree) {
        let size = self.value_bytes;
        let item = |attempt: u64| noise(1_000_000 + attempt, size);
        here.stream("mail").append(item(0)).await.expect("a local append");
        until("the stream arrives", || there.stream("mail").existing().is_ok()).await;

        let (stream, mut acknowledged, mut attempts) = (there.stream("mail"), vec![0], 0);
        while (acknowledged.len() as u64) < self.values {
            attempts += 1;
            assert!(attempts < 200, "forwarded appends keep failing");
            let outage = async {
                if attempts == 3 {
                    sleep(Duration::from_millis(2)).await;
                    (self.set_medium_up)(false);
                    self.end_outage().await;
                }
            };
            match tokio::join!(stream.append(item(attempts)), outage).0 {
                Ok(_) => acknowledged.push(attempts),
                Err(_) => sleep(Duration::from_secs(1)).await,
            }
        }
        assert!(attempts > 3, "there was no outage");

        // An append that failed may have been stored, but only whole, once and in its place.
        for tree in [here, there] {
            let mut reader = tree.stream("mail").read(StreamStart::Beginning).expect("the stream exists");
            let mut next = None;
            for attempt in 0..=attempts {
                if next.is_none() {
                    next = Some(timeout(PATIENCE, reader.next()).await.expect("an item").expect("an item"));
                }
                let is_stored = next.take_if(|next| next.value == item(attempt)).is_some();
                assert!(
                    is_stored || !acknowledged.contains(&attempt),
                    "append {attempt} is missing or changed"
                );
            }
        }
    }
}

fn is_count_of_damage(line: &str) -> bool {
    line.starts_with("tidewire_damaged_frames_total") && !line.ends_with(" 0")
}
