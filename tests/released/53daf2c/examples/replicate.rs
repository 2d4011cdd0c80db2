//! Replicates a tree between two sites, and uses a token to read on one site a write made on the other.
//!
//! `cargo run -p tidewire-examples --example replicate`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use tidewire::{Cluster, ClusterConfig, Peer, Token};

/// Opens a site called `name` that listens on a free loopback port.
async fn open(name: &str, dir: &Path) -> Result<Cluster, Box<dyn Error>> {
    let mut config = ClusterConfig::new(name, dir.join(name));
    config.listen.replication = "127.0.0.1:0".parse()?;
    Ok(Cluster::open(config).await?)
}

/// Returns the peer entry that other sites use to reach `cluster`.
fn as_peer(cluster: &Cluster) -> Result<Peer, Box<dyn Error>> {
    let address = cluster.replication_address().ok_or("the site has no replication address")?;
    Ok(Peer::new(cluster.id().as_str(), format!("http://{address}")))
}

#[tokio::main]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let europe = open("eu-west", dir.path()).await?;
    let america = open("us-east", dir.path()).await?;

    // A tree is replicated when both sites have it open with the same number of partitions.
    let here = europe.tree("orders").await?;
    let there = america.tree("orders").await?;

    // Each site must list the other, because a site refuses unknown peers.
    europe.add_peer(as_peer(&america)?).await?;
    america.add_peer(as_peer(&europe)?).await?;

    // Write on eu-west. The token represents the write and everything that eu-west had seen. It is plain text, so it
    // can travel with a request.
    let version = here.put("order-17", "paid").await?;
    let carried = here.token(version).to_string();

    // On us-east, wait up to 10 seconds for the write to arrive, then read it.
    let token: Token = carried.parse()?;
    there.wait_for(&token, Duration::from_secs(10)).await?;
    let found = there.get("order-17").ok_or("order-17 is missing on us-east")?;
    println!("us-east has {} at {}", String::from_utf8_lossy(&found.value), found.version.hlc);

    // This write depends causally on the first one, so no site shows it without the first.
    let version = there.put("order-17", "shipped").await?;
    here.wait_for(&there.token(version), Duration::from_secs(10)).await?;
    let found = here.get("order-17").ok_or("order-17 is missing on eu-west")?;
    assert_eq!(&found.value[..], b"shipped");

    // Equal digests show that both sites have the same data.
    let (ours, theirs) = (here.digest(), there.digest());
    println!("digest {:032x} on eu-west, {:032x} on us-east", ours.digest, theirs.digest);
    assert_eq!(ours.digest, theirs.digest);

    europe.shutdown().await?;
    america.shutdown().await?;
    Ok(())
}
