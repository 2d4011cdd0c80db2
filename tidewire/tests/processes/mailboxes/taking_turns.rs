//! Two sites that never run at the same time converge, and a third one follows them through a one-way mailbox.

use serde_json::json;

use super::{await_health, await_links, await_value, folder, peer, run, stop};
use crate::processes::eventually;
use crate::processes::server::Server;

const TREES: [&str; 2] = ["t", "stock"];

/// Creates the sites `a`, `b` and `c`. `kind` has the common keys of the mailboxes, and `address` quotes their names.
fn sites(kind: &str, more: &str, address: impl Fn(&str) -> String) -> [Server; 3] {
    let [a, b, c] = ["a", "b", "c"].map(Server::new);
    let [ab, ba, ac] = ["a-to-b", "b-to-a", "a-to-c"].map(address);
    let configure = |server: &Server, peers: &[(&str, String)]| {
        let peers: String =
            peers.iter().map(|(id, ways)| peer(server, id, &format!("{kind}, {ways}"))).collect();
        server.configure(&[], &format!("{more}{peers}[[trees]]\nname = \"stock\"\n"));
    };
    configure(&a, &[("b", format!("send = {ab}, receive = {ba}")), ("c", format!("send = {ac}"))]);
    configure(&b, &[("a", format!("send = {ba}, receive = {ab}"))]);
    configure(&c, &[("a", format!("receive = {ac}"))]);
    [a, b, c]
}

/// Runs one site alone. Its shutdown has to leave everything in the mailboxes.
fn turn<T>(server: &mut Server, work: impl FnOnce(&Server) -> T) -> T {
    server.start();
    let result = work(server);
    stop(server);
    result
}

/// Creates an order and takes a book from the stock, in one batch across trees.
fn order(server: &Server, key: &str) {
    let batch = json!({"trees": {
        "t": {"ops": [{"op": "set", "key": key, "value": "open"}]},
        "stock": {"ops": [{"op": "increment", "key": "book", "by": -1}]},
    }});
    let (status, answer) = server.api().post("/v1/batch", &[], &batch.to_string());
    assert_eq!(status, 200, "{answer}");
}

fn digests(server: &Server) -> [Option<(String, u64)>; 2] {
    TREES.map(|tree| server.api().on(tree).digest())
}

fn converge([mut a, mut b, mut c]: [Server; 3]) {
    turn(&mut a, |a| {
        for line in
            ["put t kept a", "put t deleted a", "put t range-1 a", "put t both a", "increment stock book 10"]
        {
            run(a, line);
        }
        order(a, "order-a");
    });
    assert!(!a.log().contains("abandoned"), "writes in a mailbox are not abandoned: {}", a.log());
    turn(&mut b, |b| {
        await_value(b, "t", "order-a", "open");
        assert_eq!(run(b, "get stock book"), "9", "the batch is whole");
        run(b, "delete t deleted");
        assert!(b.api().deleted_range("range-", "range."));
        run(b, "put t both b");
        order(b, "order-b");
    });
    turn(&mut a, |a| {
        run(a, "increment stock book 100");
        await_value(a, "t", "order-b", "open");
        await_value(a, "stock", "book", "108");
        run(a, "put t last a");
    });
    // The follower sees the writes of b only because a forwards them. It is killed once, and continues.
    c.start();
    await_value(&c, "t", "kept", "a");
    c.kill();
    let expected = turn(&mut b, |b| {
        await_value(b, "t", "last", "a");
        await_value(b, "stock", "book", "108");
        assert_eq!(run(b, "scan t"), "both\tb\nkept\ta\nlast\ta\norder-a\topen\norder-b\topen");
        digests(b)
    });
    assert!(expected.iter().all(Option::is_some));
    turn(&mut c, |c| {
        eventually("the follower has the same data", 60, || (digests(c) == expected).then_some(()));
        await_health(c);
    });
    turn(&mut a, |a| {
        assert_eq!(digests(a), expected);
        await_links(a, "b", "send", "receipts confirm everything", |link| {
            link["lag"]["entries"] == 0 && link["mailbox"]["receipted"].as_u64() > Some(0)
        });
        await_health(a);
        let status = a.api().json("/v1/status").expect("it answers");
        for tree in status["trees"].as_array().expect("trees") {
            let awaited = format!("{} {}", tree["stable"], tree["sites_without_report"]);
            assert!(!awaited.contains("\"c\""), "nothing waits for the follower: {awaited}");
        }
    });
}

#[test]
fn sites_that_take_turns_converge_through_a_directory() {
    let disk = tempfile::tempdir().expect("a directory");
    converge(sites("type = \"dir\"", "", |name| folder(disk.path(), name)));
}

#[test]
fn sites_that_take_turns_converge_through_a_store() {
    let disk = tempfile::tempdir().expect("a directory");
    let store = format!("[stores.shared]\ntype = \"dir\"\npath = {:?}\n", disk.path());
    converge(sites("type = \"store\", store = \"shared\"", &store, |name| format!("{name:?}")));
}

#[cfg(feature = "kafka")]
#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_sites_that_take_turns_converge_through_topics() {
    let broker = crate::processes::kafka::broker::Broker::given();
    let kind = format!("type = \"kafka\", brokers = {:?}", broker.address);
    converge(sites(&kind, "", |name| format!("\"{name}-{}\"", std::process::id())));
}
