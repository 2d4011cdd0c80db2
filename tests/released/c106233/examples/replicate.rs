//! Replicates a tree between two sites, and uses a token to read on one site a write made on the other.
//!
//! `cargo run -p tidewire-examples --example replicate`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::path::Path;
use std::time::Duration;

use tidewire::prelude::*;

#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
enum State {
    Paid,
    Shipped,
}

/// Opens a site called `name` that listens on a free loopback port.
async fn open(name: &str, dir: &Path) -> Result<Cluster, BoxError> {
    let config = ClusterConfig::new(name, dir.join(name));
    Ok(Cluster::builder(config).listen("127.0.0.1:0".parse()?).open().await?)
}

/// Returns the peer entry that other sites use to reach `cluster`.
fn as_peer(cluster: &Cluster) -> Result<Peer, BoxError> {
    let address = cluster.replication_address().ok_or("the site has no replication address")?;
    Ok(Peer::new(cluster.id().as_str(), format!("http://{address}")))
}

#[tokio::main]
pub(crate) async fn main() -> Result<(), BoxError> {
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
    let version = here.typed("order/").put("17", &State::Paid).await?;
    let carried = here.token(version).to_string();

    // On us-east, wait up to 10 seconds for the write to arrive, then read it.
    let token: Token = carried.parse()?;
    there.wait_for(&token, Duration::from_secs(10)).await?;
    assert_eq!(there.typed("order/").get("17").await?, Some(State::Paid));

    // This write depends causally on the first one, so no site shows it without the first.
    let version = there.typed("order/").put("17", &State::Shipped).await?;
    here.wait_for(&there.token(version), Duration::from_secs(10)).await?;
    assert_eq!(here.typed("order/").get("17").await?, Some(State::Shipped));

    // Equal digests show that both sites have the same data.
    let (ours, theirs) = (here.digest(), there.digest());
    println!("digest {:032x} on eu-west, {:032x} on us-east", ours.digest, theirs.digest);
    assert_eq!(ours.digest, theirs.digest);

    europe.shutdown().await?;
    america.shutdown().await?;
    Ok(())
}
