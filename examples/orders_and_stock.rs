//! An order and its stock live in two trees, and a reader on either site never sees one without the other.
//!
//! `cargo run -p tidewire-examples --example orders_and_stock`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::path::Path;
use std::time::Duration;

use tidewire::prelude::*;

const WAIT: Duration = Duration::from_secs(10);

/// Opens a site with both trees. Also returns the peer entry that the other site uses to reach it.
async fn open(name: &str, dir: &Path) -> Result<(Cluster, Peer), BoxError> {
    let config = ClusterConfig::new(name, dir.join(name));
    let cluster = Cluster::builder(config).listen("127.0.0.1:0".parse()?).open().await?;
    cluster.tree("orders").await?;
    cluster.tree("stock").await?;
    let address = cluster.replication_address().ok_or("the site has no replication address")?;
    Ok((cluster, Peer::new(name, format!("http://{address}"))))
}

/// Returns the writes that create an order, unless it exists, and those that take its books from the stock.
fn order(key: &'static str, books: i64) -> [(&'static str, Batch); 2] {
    let (mut order, mut stock) = (Batch::new(), Batch::new());
    order.require(key, Condition::Absent).put(key, format!("{books} books"));
    stock.increment("book", -books);
    [("orders", order), ("stock", stock)]
}

#[tokio::main]
pub(crate) async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let (europe, to_europe) = open("eu-west", dir.path()).await?;
    let (america, to_america) = open("us-east", dir.path()).await?;
    europe.add_peer(to_america).await?;
    america.add_peer(to_europe).await?;
    let (orders, stock) = (europe.tree("orders").await?, europe.tree("stock").await?);
    let (far_orders, far_stock) = (america.tree("orders").await?, america.tree("stock").await?);

    // Each tree replicates by itself. Wait until a first write to each has arrived.
    far_orders.wait_for(&orders.token(orders.put("order-16", "1 book").await?), WAIT).await?;
    far_stock.wait_for(&stock.token(stock.put("book", "10").await?), WAIT).await?;

    // A batch writes both trees at once. Once the other site shows the order, it shows the new stock too.
    let placed = europe.batch(order("order-17", 2)).await?;
    far_orders.wait_for(&orders.token(placed.version), WAIT).await?;
    assert_eq!(far_stock.fetch("book").await?.ok_or("no stock")?.value, "8");

    // The order exists now, so repeating the batch changes neither tree.
    let refused = europe.batch(order("order-17", 2)).await.err().ok_or("the order was placed twice")?;
    println!("the second attempt was refused: {refused}");

    // A saga stores its writes, but readers do not see them until it commits.
    let saga = europe.saga("checkout-18", Duration::from_secs(60)).await?;
    saga.prepare("reserve", order("order-18", 3)).await?;
    assert_eq!(orders.fetch("order-18").await?, None);

    // This is where the shop would charge the customer, and call `saga.abort()` if that failed.
    let paid = saga.commit().await?;
    far_orders.wait_for(&orders.token(paid.version), WAIT).await?;
    let left = far_stock.fetch("book").await?.ok_or("no stock")?.value;
    println!("us-east has both orders, and {left:?} books left");
    assert_eq!(left, "5");

    europe.shutdown().await?;
    america.shutdown().await?;
    Ok(())
}
