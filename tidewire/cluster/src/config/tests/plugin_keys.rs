//! A plugin sink keeps its own settings `owner` and `min_replicas`, which version 0.2 passed to it.

use serde::Deserialize;
use tidewire_core::sink::{MemDestination, Sink};

use crate::config::Types;
use crate::config::file::{LoadedConfig, parse_with};
use crate::config::print::render;

#[derive(Deserialize)]
struct Repository {
    owner: String,
}

fn load(settings: &str) -> (LoadedConfig, Types) {
    let sink = || Box::new(MemDestination::new().sink()) as Box<dyn Sink>;
    let mut types = Types::default();
    types.add_sink("repository", move |Repository { owner }| {
        assert_eq!(owner, "Acme Ltd");
        Ok(sink())
    });
    types.add_sink("anything", move |_: toml::Table| Ok(sink()));
    let start = "[cluster]\nid = \"a\"\n[[trees]]\nname = \"t\"\n[[sinks]]\nname = \"s\"\ntree = \"t\"\n";
    let loaded = parse_with(&format!("{start}{settings}"), std::iter::empty(), &types);
    (loaded.map_err(|error| error.to_string()).expect("a valid configuration"), types)
}

#[test]
fn a_plugin_keeps_only_the_key_that_it_declares() {
    let (loaded, types) = load("type = \"repository\"\nowner = \"Acme Ltd\"\nmin_replicas = 2\n");
    let sink = &loaded.config.sinks[0];
    assert_eq!((sink.owner.as_deref(), sink.min_replicas, sink.settings.len()), (None, 2, 1));
    let shown = render(&loaded, &types);
    assert_eq!(shown.matches("owner = \"Acme Ltd\"").count(), 1, "{shown}");
}

#[test]
fn a_plugin_that_accepts_any_key_keeps_both_whatever_their_types() {
    let (loaded, types) = load("type = \"anything\"\nowner = 7\nmin_replicas = \"all\"\n");
    let sink = &loaded.config.sinks[0];
    assert_eq!((sink.owner.as_deref(), sink.min_replicas, sink.settings.len()), (None, 1, 2));
    let shown = render(&loaded, &types);
    assert!(shown.contains("min_replicas = \"all\""), "{shown}");
}
