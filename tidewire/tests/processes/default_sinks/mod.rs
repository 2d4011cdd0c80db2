//! With only its required settings, every built-in sink of keys keeps its destination equal to the tree, or halts with
//! advice that restores that.

mod destinations;

use serde_json::Value;
use tidewire_core::random::Random;

use self::destinations::{Destinations, SINKS};
use super::server::Server;
use super::{eventually, pause};

fn run(server: &Server, arguments: &[&str]) {
    let (code, output) = server.tidewire(arguments);
    assert_eq!(code, Some(0), "{arguments:?}: {output}");
}

/// Writes new keys, and overwrites, deletes and expires keys of this round and of the one before.
fn write_round(server: &Server, tree: &str, round: u32) {
    let (api, value) = (server.api().on(tree), format!("round {round}"));
    eventually("the site accepts writes", 120, || api.wrote("overwritten", &value).then_some(()));
    for name in ["kept", "deleted", "range/1", "range/2", "expired"] {
        assert!(api.wrote(&format!("{round}/{name}"), &value));
    }
    let earlier = round - 1;
    run(server, &["delete", tree, &format!("{earlier}/deleted")]);
    assert!(api.deleted_range(&format!("{earlier}/range/"), &format!("{earlier}/range0")));
    run(server, &["put", tree, &format!("{earlier}/expired"), &value, "--ttl", "1s"]);
    eventually("the value expires", 60, || api.value(&format!("{earlier}/expired")).is_none().then_some(()));
}

/// Returns the name of each halted sink, and its message.
fn halts(server: &Server) -> Vec<(String, String)> {
    let listed = server.api().json("/v1/admin/sinks").unwrap_or_default();
    let text = |field: &Value| field.as_str().unwrap_or_default().to_owned();
    let halted = listed["sinks"].as_array().into_iter().flatten().filter(|sink| sink["state"] == "halted");
    halted.map(|sink| (text(&sink["name"]), sink.to_string())).collect()
}

/// Waits until the site has the writes of `round`, and every destination equals it.
fn await_equal(server: &Server, tree: &str, round: u32, destinations: &Destinations) {
    let (api, mut last) = (server.api().on(tree), Vec::new());
    eventually("the site has its data", 120, || api.value(&format!("{round}/kept")));
    eventually(&format!("every destination equals the tree after round {round}"), 240, || {
        pause(300);
        let expected = api.scan();
        let contents = SINKS.iter().map(|sink| (sink, destinations.contents(server, sink)));
        let different = Vec::from_iter(contents.filter(|(_, keys)| *keys != expected));
        assert_eq!(halts(server), []);
        if different != last {
            println!("round {round}: the tree has {expected:?}, unlike {different:?}");
        }
        last = different;
        last.is_empty().then_some(())
    });
}

/// Replaces the data directory with the backup of that name.
fn lose_and_restore(server: &mut Server, backup: &str) {
    server.kill();
    std::fs::remove_dir_all(server.data_dir()).expect("removed");
    let mut restore = server.command();
    restore
        .arg("restore")
        .arg(server.dir().join("backups").join(backup))
        .arg("--data-dir")
        .arg(server.data_dir());
    let output = restore.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    server.start();
}

#[test]
#[ignore = "needs stores and Kafka: scripts/test services"]
fn needs_stores_every_sink_with_only_its_required_settings_equals_its_tree() {
    // The topic is named after the tree, and other tests use the same broker.
    let tree = &format!("defaults{:x}", Random::from_os().id());
    let (mut a, mut b, mut destinations) = (Server::new("a"), Server::new("b"), Destinations::new(tree));
    let tree_section = format!("[[trees]]\nname = '{tree}'\n");
    let sections = format!("[backup]\ndir = 'backups'\n{tree_section}{}", destinations.sections());
    a.configure(&[], &sections);
    a.start();
    for round in 1..=2 {
        write_round(&a, tree, round);
        await_equal(&a, tree, round, &destinations);
    }

    write_round(&a, tree, 3);
    run(&a, &["put", tree, "2/kept", "expires during the outage", "--ttl", "1s"]);
    a.kill();
    pause(1_000);
    a.start();
    await_equal(&a, tree, 3, &destinations);

    // A site without peers loses the writes after its backup, which the destinations already have.
    run(&a, &["backup", "alone"]);
    write_round(&a, tree, 4);
    await_equal(&a, tree, 4, &destinations);
    lose_and_restore(&mut a, "alone");
    let halted =
        eventually("every sink halts", 120, || Some(halts(&a)).filter(|all| all.len() == SINKS.len()));
    for (sink, message) in halted {
        if message.contains("clear the destination") {
            destinations.clear(&a, &sink);
        }
        let advice = message.split('`').find_map(|command| command.strip_prefix("tidewire sinks reset "));
        let advice = advice.unwrap_or_else(|| panic!("no reset is advised: {message}"));
        run(&a, &["sinks", "reset"].into_iter().chain(advice.split(' ')).collect::<Vec<_>>());
    }
    eventually("every sink runs", 120, || halts(&a).is_empty().then_some(()));
    await_equal(&a, tree, 3, &destinations);

    b.configure(&[("a", a.replication_port())], &tree_section);
    b.start();
    a.configure(&[("b", b.replication_port())], &sections);
    a.reload();
    eventually("the peer has the data", 120, || b.api().on(tree).value("3/kept"));
    a.kill();
    write_round(&b, tree, 4);
    a.start();
    run(&a, &["peers", "reseed", "b"]);
    eventually("a seed", 120, || a.api().counter("tidewire_reseeds_total").filter(|seeds| *seeds > 0.0));
    await_equal(&a, tree, 4, &destinations);

    // This time the peer has the later writes, so no sink halts.
    run(&a, &["backup", "with-peer"]);
    write_round(&a, tree, 5);
    await_equal(&a, tree, 5, &destinations);
    eventually("the peer has every write", 120, || {
        (b.api().on(tree).scan() == a.api().on(tree).scan()).then_some(())
    });
    lose_and_restore(&mut a, "with-peer");
    write_round(&a, tree, 6);
    await_equal(&a, tree, 6, &destinations);

    // The tree forgets a delete while it has no sinks. Those that can list their keys remove it when they return.
    a.configure(&[("b", b.replication_port())], &format!("[backup]\ndir = 'backups'\n{tree_section}"));
    a.reload();
    SINKS.iter().for_each(|sink| run(&a, &["sinks", "remove", sink]));
    run(&a, &["delete", tree, "6/kept"]);
    eventually("the delete is forgotten", 240, || {
        pause(1_000);
        [&a, &b].iter().for_each(|site| run(site, &["gc", tree]));
        let changes = a.api().on(tree).all_changes();
        changes.iter().all(|change| change["key"] != "6/kept").then_some(())
    });
    ["jsonl", "http"].iter().for_each(|sink| destinations.clear(&a, sink));
    a.configure(&[("b", b.replication_port())], &sections);
    a.reload();
    await_equal(&a, tree, 5, &destinations);
}
