//! Three nodes of a site work under load on a real store, next to a peer site and an exactly-once Kafka sink. In each
//! round the owner is either killed and its disk wiped, or paused for three leases and woken.

mod clients;
mod losses;
mod nodes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::clients::{Clients, Ledger};
use self::nodes::{LEASE, Nodes, TREES};
use super::kafka::broker::Broker;
use super::kafka::read_until_quiet;
use super::{now, pause, random};

/// The limit for every wait. It allows for a busy machine, and for a node's pause of 30 s after a failed start.
const PATIENCE: Duration = Duration::from_secs(90);

#[test]
#[ignore = "needs stores and Kafka: scripts/test services"]
fn needs_stores_takeovers_lose_nothing_on_minio() {
    run("minio");
}

#[test]
#[ignore = "needs stores and Kafka: scripts/test services"]
fn needs_stores_takeovers_lose_nothing_on_azurite() {
    run("azurite");
}

#[test]
#[ignore = "needs stores and Kafka: scripts/test services"]
fn needs_stores_takeovers_lose_nothing_on_postgres() {
    run("postgres");
}

fn run(store: &str) {
    let rounds = std::env::var("TIDEWIRE_ROUNDS").ok().map_or(2, |text| text.parse().expect("a number"));
    let (random, broker, begun) = (random(store), Broker::given(), now());
    let mut nodes = Nodes::start(store, &broker);
    let clients = Clients::default();
    std::thread::scope(|scope| {
        let _running = clients.start(scope, &nodes);
        let kills_first = random.chance(0.5);
        for round in 0..rounds {
            if round > 0 && random.chance(0.3) {
                hand_over(&nodes);
            }
            clients.await_progress();
            nodes.await_deliveries();
            pause(random.below(500));
            let (owner, kills) = (nodes.await_owner(), (round % 2 == 0) == kills_first);
            let takeover = if kills { kill(&mut nodes, owner) } else { suspend(&nodes, owner, &clients) };
            println!(
                "round {round}: {} node {owner}, new owner after {takeover:.1?}",
                if kills { "killed" } else { "paused" }
            );
        }
        clients.await_progress();
    });

    let owner = nodes.await_owner();
    // This comes first, because it waits for the peer's last writes to arrive.
    nodes.check_peer(owner);
    let trees = TREES.map(|tree| nodes.api(owner).on(tree).scan());
    let ledger = clients.into_ledger();
    ledger.check(&trees);
    let messages = check_topic(&broker, &nodes, &trees[0], &ledger);
    nodes.await_health(owner);
    println!("passed on {store} in {:.1?}: {ledger}, {messages} messages", begun.elapsed());
}

/// Repeats a check until it passes. Fails with the last complaint if that takes too long.
fn wait_for<T>(what: &str, mut check: impl FnMut() -> Result<T, String>) -> T {
    let deadline = now() + PATIENCE;
    loop {
        match check() {
            Ok(value) => return value,
            Err(complaint) => assert!(now() < deadline, "not within {PATIENCE:?}: {what}: {complaint}"),
        }
        pause(50);
    }
}

/// Kills the owner, and starts it again on an empty disk once another node has taken over. Returns how long that took.
fn kill(nodes: &mut Nodes, owner: usize) -> Duration {
    let killed = now();
    nodes.kill_and_wipe(owner);
    nodes.await_successor(owner);
    let takeover = killed.elapsed();
    nodes.start_node(owner);
    takeover
}

/// Pauses the owner for at least three leases. Returns how long the takeover took.
///
/// A read and a write are waiting at the old owner when it wakes. By then the new owner has acknowledged writes, so a
/// response from the old state would be noticed.
fn suspend(nodes: &Nodes, owner: usize, clients: &Clients) -> Duration {
    let paused = now();
    nodes.pause(owner);
    let successor = nodes.await_successor(owner);
    let takeover = paused.elapsed();
    wait_for("the new owner acknowledges a write", || {
        clients.put(&nodes.api(successor)).then_some(()).ok_or_else(String::new)
    });
    pause(u64::try_from((3 * LEASE).saturating_sub(paused.elapsed()).as_millis()).expect("small"));
    std::thread::scope(|scope| {
        let (reader, writer) = (nodes.api(owner), nodes.api(owner));
        scope.spawn(move || clients.read_latest_key(&reader));
        scope.spawn(move || clients.put(&writer));
        pause(100);
        nodes.wake(owner);
    });
    takeover
}

/// A handover includes a checkpoint, which this light load would otherwise rarely cause.
fn hand_over(nodes: &Nodes) {
    let owner = nodes.await_owner();
    // It may be refused if a standby has only just started.
    let (status, _) = nodes.api(owner).admin("POST", "/v1/admin/nodes/handover");
    println!("         asked node {owner} for a handover: status {status}");
}

/// Checks that the topic has each change of the first tree once, and returns the number of messages.
fn check_topic(broker: &Broker, nodes: &Nodes, tree: &BTreeMap<String, String>, ledger: &Ledger) -> usize {
    // The peer has never restarted, so its log is an independent record of the changes.
    let changes = nodes.peer.api().all_changes();
    let dots: BTreeSet<&str> = changes.iter().map(|change| change["dot"].as_str().expect("a dot")).collect();
    assert!(dots.len() >= ledger.acknowledged(), "the peer's log has only {} changes", dots.len());
    let messages = read_until_quiet(broker, &nodes.topic, &dots, 3);
    let mut counts = BTreeMap::<_, usize>::new();
    for message in &messages {
        *counts.entry((message.headers["tw-dot"].as_str(), message.key.as_str())).or_default() += 1;
    }
    let wrong: Vec<_> =
        counts.iter().filter(|((dot, _), count)| **count > 1 || !dots.contains(dot)).collect();
    assert!(wrong.is_empty(), "changes that are repeated, or that the peer never got: {wrong:?}");
    let last_values: BTreeMap<String, String> =
        messages.iter().filter_map(|message| Some((message.key.clone(), message.value.clone()?))).collect();
    let different: Vec<_> = tree.iter().filter(|(key, value)| last_values.get(*key) != Some(value)).collect();
    assert!(
        different.is_empty() && last_values.len() == tree.len(),
        "the topic differs from the tree: {different:?}"
    );
    messages.len()
}
