//! Tests that configured sources follow the site from node to node.

use tidewire_source::Source;
use tidewire_source::testing::MemoryUpstream;

use super::rig::{Rig, config, eventually, has, within};
use crate::config::SourceConfig;

#[tokio::test(start_paused = true)]
async fn the_next_owner_continues_a_configured_source_from_its_position() {
    let (rig, upstream) = (Rig::new().await, MemoryUpstream::new());
    for node in ["a", "b", "c"] {
        let mut config = config(node);
        config.sources.push(SourceConfig::new("in", "orders", "memory"));
        let (mut builder, source) = (rig.builder(config), upstream.clone());
        builder
            .types
            .add_source("memory", move |_: toml::Table| Ok(Box::new(source.clone()) as Box<dyn Source>));
        let owner = within(60, builder.open()).await.expect("the site opens");
        let position = upstream.put(node, "v");
        eventually(30, || has(&owner, node) && upstream.confirmed() == position).await;
        assert!(has(&owner, "a"));
        assert_eq!(owner.status().sources[0].applied, 1, "nothing is applied again");
        owner.abort().await;
    }
}
