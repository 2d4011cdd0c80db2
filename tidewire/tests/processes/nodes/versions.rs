//! Nodes of two versions take over from each other, and are upgraded and set back on their own directories.

use std::path::PathBuf;

use super::super::versions::{OWN, other, start};
use super::super::{eventually, random, sized};
use super::{SharedStore, await_takeovers, with_config};

#[test]
fn nodes_of_neighbouring_versions_never_refuse_an_intact_store() {
    let (versions, random, store) =
        ([other(), PathBuf::from(OWN)], random("node versions"), SharedStore::new());
    let mut nodes = ["a", "b"].map(|name| store.node("eu", name, ""));
    assert_eq!(with_config(&nodes[0], &["site", "init"]).0, Some(0));
    start(&mut nodes[0], &versions[0]);
    await_takeovers(&nodes[0], 1);
    start(&mut nodes[1], &versions[1]);
    let (mut takeovers, mut keys) = ([1, 0], Vec::new());
    for round in 0..sized(2, 24) {
        let (owner, successor) = (round % 2, 1 - round % 2);
        for number in 0..=random.below(20) {
            let key = format!("key-{round}-{number}");
            eventually("a write succeeds", 30, || nodes[owner].api().wrote(&key, "x").then_some(()));
            keys.push(key);
        }
        if random.chance(0.5) {
            nodes[owner].kill();
        } else {
            nodes[owner].terminate();
            assert!(nodes[owner].ended(30).success());
        }
        takeovers[successor] += 1;
        await_takeovers(&nodes[successor], takeovers[successor]);
        assert_eq!(nodes[successor].api().scan().len(), keys.len());
        start(&mut nodes[owner], &versions[usize::from(random.chance(0.5))]);
    }
    for node in &nodes {
        let log = node.log();
        assert!(!log.contains("ERROR") && !log.contains("cannot take over"), "{log}");
    }
}
