//! Tests for `[stores.NAME]` and `backup.store`.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Deserialize;
use tidewire_connectors::stores::StoreConfig;
use tidewire_site::store::{MemStore, Store};

use crate::config::file::parse_with;
use crate::config::print::{example_with, render};
use crate::config::schema::stores::STORE_KEYS;
use crate::config::serde_names::field_names;
use crate::config::{ClusterConfig, Types, needs_restart};

const START: &str = "[cluster]\nid = 'a'\n";
const SHARED: &str = "[stores.shared]\ntype = 'dir'\npath = '/shared'\n";

fn parse(text: &str, types: &Types) -> Result<ClusterConfig, String> {
    let loaded = parse_with(&format!("{START}{text}"), std::iter::empty(), types);
    loaded.map(|loaded| loaded.config).map_err(|error| {
        let problems = error.problems().iter();
        problems.map(|problem| format!("{:?} {}: {}\n", problem.line, problem.key, problem.message)).collect()
    })
}

#[test]
fn each_mistake_is_reported_once_with_its_line() {
    for (text, expected) in [
        ("[stores.a]\npath = 'x'".to_owned(), "Some(3) stores.a.type: is missing"),
        (
            "[stores.a]\ntype = 'postgre'".to_owned(),
            "Some(4) stores.a.type: \"postgre\" is not known; did you",
        ),
        (format!("{SHARED}pth = 'x'"), "Some(6) stores.shared.pth: unknown key; did you mean \"path\""),
        (format!("{SHARED}timeout = 5"), "Some(6) stores.shared.timeout: "),
        (SHARED.replace("stores.shared", "stores.Big"), "Some(3) stores.Big: is not a valid name"),
        (
            "[stores]\ntype = 'dir'\n[backup]\nstore = 'a'".to_owned(),
            "Some(4) stores.type: belongs to no store",
        ),
        (
            format!("{SHARED}[backup]\nstore = 'share'"),
            "Some(7) backup.store: there is no store \"share\"; did",
        ),
        (
            format!("{SHARED}[backup]\nstore = 'shared'\ndir = 'x'"),
            "Some(7) backup.store: cannot be combined",
        ),
    ] {
        let error = parse(&text, &Types::default()).expect_err(&text);
        assert!(error.starts_with(expected) && error.lines().count() == 1, "{text}\n{error}");
    }
}

#[test]
fn a_secret_in_the_file_is_refused_and_not_quoted() {
    for settings in [
        "type = 'postgres'\nurl = 'postgres://user:hunter2@127.0.0.1/db'",
        "type = 'postgres'\nurl = 'postgres://user@127.0.0.1/db?password=hunter2'",
        "type = 'postgres'\nurl = 'postgres://user@127.0.0.1/db'\npassword = 'hunter2'",
        "type = 's3'\nurl = 's3://key:hunter2@bucket'\ncredentials = 'environment'",
        "type = 's3'\nurl = 's3://bucket'\nendpoint = 'http://key:hunter2@127.0.0.1:1'\ncredentials = 'environment'",
        "type = 'azure'\nurl = 'azure://account/container?sig=hunter2'\ncredentials = 'environment'",
    ] {
        let error = parse(&format!("[stores.a]\n{settings}"), &Types::default()).expect_err(settings);
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn the_shown_settings_parse_again_and_a_change_needs_a_restart() {
    let types = Types::default();
    let loaded = parse_with(&format!("{START}{SHARED}"), std::iter::empty(), &types).expect("valid");
    let shown = render(&loaded, &types);
    assert!(shown.lines().any(|line| line.starts_with("path =") && line.ends_with("# line 5")), "{shown}");
    assert_eq!(parse_with(&shown, std::iter::empty(), &types).expect("valid").config, loaded.config);
    let moved = parse(&SHARED.replace("/shared", "/other"), &types).expect("valid");
    assert_eq!(needs_restart(&loaded.config, &moved), ["stores.shared.path"]);
}

#[test]
fn a_program_can_add_a_store_or_a_type_of_store() {
    #[derive(Deserialize)]
    struct Shelf {
        row: u32,
    }
    let mut types = Types::default();
    types.add_store_type("shelf", |Shelf { row }| {
        Ok(Arc::new(MemStore::at(format!("mem://{row}"))) as Arc<dyn Store>)
    });
    types.add_store("given", Arc::new(MemStore::at("mem://given")));
    let config =
        parse("[stores.a]\ntype = 'shelf'\nrow = 7\n[backup]\nstore = 'given'", &types).expect("valid");
    let location = |name| types.open_store(&config, name).map(|named| named.store.location()).ok();
    assert_eq!(location("a").as_deref(), Some("mem://7"));
    assert_eq!(location("given").as_deref(), Some("mem://given"));
    assert_eq!(location("b"), None);
    assert!(example_with(&types).contains("# Keys for type = \"shelf\": row"));
}

#[test]
fn the_example_describes_every_key_of_a_store() {
    let fields: BTreeSet<&str> = field_names::<StoreConfig>().expect("a struct").iter().copied().collect();
    assert_eq!(STORE_KEYS.iter().map(|(key, _)| *key).collect::<BTreeSet<_>>(), fields);
}
