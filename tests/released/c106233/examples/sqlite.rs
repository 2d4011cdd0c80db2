//! Keeps a SQLite table up to date. Each transaction stores a step together with its position.
//!
//! `cargo run -p tidewire-examples --example sqlite`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::path::Path;

use rusqlite::{Connection, OptionalExtension};
use tidewire::prelude::*;

/// Updates the database until it has caught up. A service would leave out the `break`, and run until shutdown.
async fn catch_up(prices: &Typed<u32>, file: &Path) -> Result<Connection, BoxError> {
    let mut db = Connection::open(file)?;
    db.execute_batch(
        "CREATE TABLE IF NOT EXISTS prices (product TEXT PRIMARY KEY, cents INTEGER);
         CREATE TABLE IF NOT EXISTS feed (id INTEGER PRIMARY KEY, position TEXT)",
    )?;
    let saved: Option<String> = db.query_row("SELECT position FROM feed", (), |row| row.get(0)).optional()?;
    let mut feed = prices.follow("sqlite", saved.map(|text| text.parse()).transpose()?).await?;
    while let Some(step) = feed.try_next().await? {
        tokio::task::block_in_place(|| save(&mut db, &step))?;
        feed.acknowledge(&step.position).await?;
        if step.caught_up {
            break;
        }
    }
    Ok(db)
}

fn save(db: &mut Connection, step: &Step<u32>) -> Result<(), BoxError> {
    let tx = db.transaction()?;
    if step.starts_over {
        tx.execute("DELETE FROM prices", ())?;
    }
    for update in &step.updates {
        let product = str::from_utf8(update.key())?;
        match update {
            Update::Put { value, .. } => tx.execute("REPLACE INTO prices VALUES (?, ?)", (product, value))?,
            Update::Delete { .. } => tx.execute("DELETE FROM prices WHERE product = ?", [product])?,
        };
    }
    tx.execute("REPLACE INTO feed VALUES (1, ?)", [step.position.to_string()])?;
    Ok(tx.commit()?)
}

#[tokio::main]
pub(crate) async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let (config, file) = (ClusterConfig::new("eu-west", dir.path().join("site")), dir.path().join("shop.db"));
    let site = Cluster::builder(config).listen("127.0.0.1:0".parse()?).open().await?;
    let shop = site.tree("shop").await?;
    let prices = shop.typed::<u32>("price/");
    for (product, cents) in [("book", 1200), ("pen", 150), ("pencil", 80)] {
        prices.put(product, &cents).await?;
    }
    catch_up(&prices, &file).await?;

    // The database is closed during these writes. The range delete arrives as two deletes.
    prices.update("book", |cents| *cents -= 200).await?;
    shop.delete_range(prices.key("p"), prices.key("q")).await?;

    let db = catch_up(&prices, &file).await?;
    let left: (String, u32) = db.query_one("SELECT * FROM prices", (), |row| row.try_into())?;
    println!("the table has {left:?}");
    assert_eq!(left, ("book".to_owned(), 1000));
    Ok(site.shutdown().await?)
}
