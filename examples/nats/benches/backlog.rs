//! Measures how fast a backlog replicates over NATS and over gRPC, in turns, between two sites in this process.
//!
//! `scripts/nats bench [ENTRIES [ROUNDS]]`

#[path = "../tests/server.rs"]
mod server;

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use server::NatsServer;
use tidewire::plugin::Random;
use tidewire::{Batch, Cluster, ClusterConfig, Peer};

const VALUE_BYTES: usize = 256;
const BATCH_ENTRIES: usize = 500;
const PATIENCE: Duration = Duration::from_secs(600);

/// Returns the entries per second over NATS if there is a server, and otherwise over gRPC.
async fn measure(nats: Option<&NatsServer>, entries: usize) -> Result<f64, Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let open = async |name: &str| -> Result<(Cluster, Peer), Box<dyn Error>> {
        let mut config = ClusterConfig::new(name, folder.path().join(name));
        config.listen.replication = "127.0.0.1:0".parse()?;
        let builder = Cluster::builder(config);
        if let Some(nats) = nats {
            let transport = Arc::new(tidewire_nats::transport(nats.config(name))?);
            return Ok((builder.transport(transport).open().await?, Peer::new(name, name)));
        }
        let site = builder.open().await?;
        let url = format!("http://{}", site.replication_address().ok_or("the site does not listen")?);
        Ok((site, Peer::new(name, url)))
    };
    let ((europe, to_europe), (america, to_america)) = (open("europe").await?, open("america").await?);
    let (here, there) = (europe.tree("orders").await?, america.tree("orders").await?);
    america.add_peer(to_europe).await?;
    europe.add_peer(to_america).await?;
    let mut last = here.put("first", "").await?;
    there.wait_for(&here.token(last), PATIENCE).await?;

    europe.pause_peer("america").await?;
    let random = Random::from_seed(1);
    for first in (0..entries).step_by(BATCH_ENTRIES) {
        let mut batch = Batch::new();
        for number in first..entries.min(first + BATCH_ENTRIES) {
            let value = (0..VALUE_BYTES / 8).flat_map(|_| random.next_u64().to_le_bytes());
            batch.put(format!("order-{number:09}"), value.collect::<Vec<_>>());
        }
        last = here.commit(batch).await?.version;
    }
    let started = Instant::now();
    europe.resume_peer("america").await?;
    there.wait_for(&here.token(last), PATIENCE).await?;
    let rate = entries as f64 / started.elapsed().as_secs_f64();
    assert_eq!(here.digest().digest, there.digest().digest);
    europe.shutdown().await?;
    america.shutdown().await?;
    Ok(rate)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut numbers =
        std::env::args().skip(1).filter(|argument| argument != "--bench").map(|text| text.parse());
    let (entries, rounds) = (numbers.next().unwrap_or(Ok(1_000_000))?, numbers.next().unwrap_or(Ok(7))?);
    let mut server = NatsServer::new();
    server.start();
    let mut ratios = Vec::new();
    for round in 1..=rounds.max(1) {
        // Each goes first in every other round.
        let mut rates = [0.0; 2];
        for index in [round % 2, 1 - round % 2] {
            rates[index] = measure([None, Some(&server)][index], entries).await?;
        }
        let [grpc, nats] = rates;
        println!(
            "round {round}: gRPC {grpc:.0} entries/s, NATS {nats:.0} entries/s, ratio {:.2}",
            nats / grpc
        );
        ratios.push(nats / grpc);
    }
    ratios.sort_by(f64::total_cmp);
    println!("NATS reaches {:.2} times the rate of gRPC (median)", ratios[ratios.len() / 2]);
    Ok(())
}
