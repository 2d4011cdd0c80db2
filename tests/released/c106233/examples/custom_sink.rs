//! A sink that keeps a search index up to date. It handles overwrites, deletes and repeated deliveries alike.
//!
//! `cargo run -p tidewire-examples --example custom_sink`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::collections::{BTreeMap, BTreeSet};

use tidewire::prelude::*;
use tokio::sync::watch;

/// The words of each text. This stands for a search server, which would store them durably.
struct Index(watch::Sender<BTreeMap<Bytes, BTreeSet<String>>>);

impl Destination<String> for Index {
    async fn apply(&mut self, updates: Vec<Update<String>>) -> Result<(), BoxError> {
        self.0.send_modify(|index| {
            for update in updates {
                match update {
                    Update::Put { key, value, .. } => {
                        index.insert(key, value.split(' ').map(String::from).collect())
                    }
                    Update::Delete { key, .. } => index.remove(&key),
                };
            }
        });
        Ok(())
    }
}

#[tokio::main]
pub(crate) async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let builder = Cluster::builder(ClusterConfig::new("eu-west", dir.path())).listen("127.0.0.1:0".parse()?);
    let site = builder.open().await?;
    let texts = site.tree("library").await?.typed::<String>("text/");

    let index = Index(watch::Sender::default());
    let mut search = index.0.subscribe();
    texts.deliver_to("search", index).await?;

    texts.put("one", &"the tide comes".into()).await?;
    texts.delete("one").await?;
    texts.put("two", &"the tide goes".into()).await?;

    let found = search.wait_for(|index| index.values().any(|words| words.contains("goes"))).await?.clone();
    println!("{found:?}");
    assert_eq!(found.len(), 1);
    Ok(site.shutdown().await?)
}
