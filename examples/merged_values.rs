//! Two sites change the same counter and the same set at once, and no write is lost.
//!
//! `cargo run -p tidewire-examples --example merged_values`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::path::Path;
use std::time::Duration;

use tidewire::prelude::*;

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
    let (europe, america) = (open("eu-west", dir.path()).await?, open("us-east", dir.path()).await?);
    let (here, there) = (europe.tree("shop").await?, america.tree("shop").await?);

    // The sites are not connected yet, so neither sees the writes of the other.
    here.increment("views", 3).await?;
    there.increment("views", 4).await?;
    let ours = here.add("cart-17", ["book"]).await?.version.ok_or("nothing was written")?;
    let theirs = there.add("cart-17", ["pen"]).await?.version.ok_or("nothing was written")?;

    // Connect them, and wait until each has the last write of the other.
    europe.add_peer(as_peer(&america)?).await?;
    america.add_peer(as_peer(&europe)?).await?;
    here.wait_for(&there.token(theirs), Duration::from_secs(10)).await?;
    there.wait_for(&here.token(ours), Duration::from_secs(10)).await?;

    // With plain values, one site's view count and one site's cart would have been lost.
    for tree in [&here, &there] {
        let views = tree.fetch("views").await?.ok_or("the counter is missing")?.value;
        let cart: Vec<_> =
            tree.elements("cart-17", None, 10).await?.into_iter().map(|item| item.name).collect();
        println!("{views:?} views, from {:?}; the cart has {cart:?}", tree.site_totals("views").await?);
        assert_eq!(views, "7");
        assert_eq!(cart, ["book", "pen"]);
    }

    europe.shutdown().await?;
    america.shutdown().await?;
    Ok(())
}
