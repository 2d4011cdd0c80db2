//! Embeds one site in a program: writes, reads, scans, follows changes and shuts down.
//!
//! `cargo run -p tidewire-examples --example embed`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use tidewire::prelude::*;

#[derive(Debug, serde::Serialize, serde::Deserialize)]
struct Order {
    paid: bool,
}

#[tokio::main]
pub(crate) async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let builder = Cluster::builder(ClusterConfig::new("eu-west", dir.path())).listen("127.0.0.1:0".parse()?);
    let site = builder.open().await?;

    // A tree is a sorted set of keys and values with its own log. It is created on first use.
    let orders = site.tree("shop").await?.typed::<Order>("order/");
    orders.put("17", &Order { paid: false }).await?; // returns once the write is durable and visible
    orders.put("18", &Order { paid: false }).await?;
    orders.update("17", |order| order.paid = true).await?;

    assert!(orders.get("17").await?.is_some_and(|order| order.paid));
    let all: Vec<_> = orders.scan().try_collect().await?;
    println!("{all:?}");

    // A new feed delivers the current values, and then each change.
    let mut feed = orders.follow("printer", None).await?;
    while let Some(step) = feed.try_next().await? {
        println!("{:?}", step.updates);
        feed.acknowledge(&step.position).await?;
        if step.caught_up {
            break;
        }
    }

    Ok(site.shutdown().await?)
}
