//! Embeds one site in a program: writes, reads, scans, follows changes and shuts down.
//!
//! `cargo run -p tidewire-examples --example embed`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::error::Error;

use tidewire::{Cluster, ClusterConfig, Event, Start};

#[tokio::main]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let mut config = ClusterConfig::new("eu-west", dir.path());
    config.listen.replication = "127.0.0.1:0".parse()?; // any free port; the default is 7400
    let cluster = Cluster::open(config).await?;

    // A tree is a sorted set of keys and values with its own log. It is created on first use.
    let orders = cluster.tree("orders").await?;
    orders.put("order-17", "open").await?;
    orders.put("order-18", "open").await?;
    let paid = orders.put("order-17", "paid").await?; // returns once the write is durable and visible

    // Reads are served from memory, so they are not async.
    let found = orders.get("order-17").ok_or("order-17 is missing after it was written")?;
    assert_eq!((&found.value[..], found.version), (&b"paid"[..], paid));
    for row in orders.scan(b"order-", None, 100) {
        println!("{} is {}", String::from_utf8_lossy(&row.key), String::from_utf8_lossy(&row.value));
    }

    // Changes arrive in the order of this site's log, and each carries a cursor. Pass the last cursor to `Start::At` to
    // resume after that change.
    let mut changes = orders.changes(Start::Beginning);
    let mut seen = 0;
    while seen < 3 {
        if let Event::Change(change) = changes.next().await? {
            println!(
                "{} changed at {}, cursor {}",
                String::from_utf8_lossy(&change.key),
                change.version.hlc,
                change.cursor
            );
            seen += 1;
        }
    }

    cluster.shutdown().await?;
    Ok(())
}
