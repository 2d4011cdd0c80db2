//! Requests made from the server's own description of its API, right and wrong ones.
//!
//! A plain run makes a fixed number of them. `TIDEWIRE_REQUESTS` makes it continue for that many seconds.

mod client;
mod consumers;
mod making;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use tidewire_core::random::Random;

use self::client::{Answer, ask};
use self::making::{Call, Description, Operation};
use super::server::Server;
use super::{eventually, now, pause, random, time_limit};

/// Senders at the same time.
const AT_A_TIME: usize = 4;
/// The least number of requests from each sender.
const REQUESTS: usize = 100;
/// No answer may take longer.
const PATIENCE_SECONDS: usize = 5;
/// The limit for retiring a site, which waits up to 40 s for peers that earlier requests have made unreachable.
/// Completing its return waits 8 s for them. A comparison waits up to 20 s for its turn, and 10 s for writes in transit.
const PEER_PATIENCE_SECONDS: usize = 45;
/// What one server and a sink into a file never get to, with the reason.
const OUT_OF_REACH: [(&str, &str); 23] = [
    ("acceptProblem", "no example knows the ID of a problem"),
    ("acknowledgeWake", "no webhook is allowed"),
    ("acknowledgeWakeOfDefaultTree", "no webhook is allowed"),
    ("acknowledgeChanges", "no example knows a cursor of this log"),
    ("takeOverSink", "no other site shares the sink"),
    ("moveTree", "the tree has no home"),
    ("setEdge", "the peer is no edge site"),
    ("renewEdge", "the peer is no edge site"),
    ("skipSinkRecord", "a file takes every record"),
    ("getSinkDeadLetter", "a file takes every record"),
    ("dropSinkDeadLetter", "a file takes every record"),
    ("replaySinkDeadLetter", "a file takes every record"),
    ("pauseSource", "a source needs Kafka or PostgreSQL"),
    ("resumeSource", "a source needs Kafka or PostgreSQL"),
    ("removeSource", "a source needs Kafka or PostgreSQL"),
    ("resetSource", "a source needs Kafka or PostgreSQL"),
    ("resyncSource", "a source needs PostgreSQL"),
    ("takeOverSource", "a source needs Kafka or PostgreSQL"),
    ("resendBundles", "no peer has a mailbox"),
    ("listNodes", "the site is not kept in a store"),
    ("handOverSite", "the site is not kept in a store"),
    ("moveToStore", "the site is not kept in a store"),
    ("reclaimStore", "the site is not kept in a store"),
];

/// A server with everything that the examples of its description name: the trees `orders` and `stock`, the sink
/// `to-file`, the peer `us-east`, and dead letters that came from it.
fn world() -> (Server, Server) {
    let (mut server, mut peer) = (Server::new("eu-west"), Server::new("us-east"));
    let tree = "[[trees]]\nname = \"orders\"\n[[trees]]\nname = \"stock\"\n";
    let (file, backups) = (server.dir().join("orders.jsonl"), server.dir().join("backups"));
    let more = format!(
        "{tree}[[sinks]]\nname = \"to-file\"\ntree = \"orders\"\ntype = \"jsonl\"\npath = {file:?}\n[streams]\ntree = \"orders\"\nlong_poll = \"1s\"\n[backup]\ndir = {backups:?}\n"
    );
    server
        .configure(&[("us-east", peer.replication_port())], &format!("max_record_bytes = \"4KiB\"\n{more}"));
    peer.configure(&[("eu-west", server.replication_port())], tree);
    server.start();
    peer.start();
    let there = peer.api().on("orders");
    let large = "x".repeat(10_000);
    assert!(["large-1", "large-2", "large-3"].iter().all(|key| there.wrote(key, &large)));
    assert!(there.wrote("behind", "1"));
    let here = server.api().on("orders");
    eventually("what stands behind the dead letters arrives", 60, || here.value("behind"));
    // Then they can be applied after all.
    server.kill();
    server.configure(&[("us-east", peer.replication_port())], &more);
    server.start();
    (server, peer)
}

/// The dot of a dead letter that is there, as parts of a path.
fn letter(server: &Server) -> Option<[String; 3]> {
    let letters = server.api().json("/v1/admin/trees/orders/dead-letters")?;
    let dot = letters["dead_letters"].as_array()?.first()?["dot"].as_str()?.to_owned();
    let mut parts = dot.split('/').map(str::to_owned);
    Some([parts.next()?, parts.next()?, parts.next()?])
}

/// Checks what holds of every answer.
fn check(call: &Call, answer: &Answer, kinds: &BTreeSet<String>) {
    let shown = || format!("{call}\n{} {}", answer.status, String::from_utf8_lossy(&answer.body));
    let waits_for_peers =
        ["/retire", "/complete", "/verify", "/repair"].iter().any(|verb| call.target.contains(verb));
    let patience = time_limit(if waits_for_peers { PEER_PATIENCE_SECONDS } else { PATIENCE_SECONDS });
    assert!(answer.took < patience, "{:?}: {}", answer.took, shown());
    assert_ne!(answer.status, 500, "{}", shown());
    if answer.status >= 400 && call.method != "HEAD" && !call.target.starts_with("/readyz") {
        let said: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let kind = said["error"]["kind"].as_str().unwrap_or_default();
        assert!(kinds.contains(kind), "an error that the description does not have: {}", shown());
    }
}

/// Calls each operation by its example until it has been answered with success.
fn reach_all(server: &Server, description: &Description, kinds: &BTreeSet<String>) {
    let reachable = description.operations.iter().filter(|operation| {
        operation.can_succeed() && OUT_OF_REACH.iter().all(|(name, _)| *name != operation.name)
    });
    let (about_letters, others): (Vec<_>, Vec<_>) =
        reachable.partition(|operation| operation.name.ends_with("DeadLetter"));
    reach(server, description, kinds, &about_letters);
    // A dead letter may hide a rival of a new consumer, whose first claim would then wait for 30 s.
    let replay = about_letters.into_iter().find(|operation| operation.name == "replayDeadLetter");
    while letter(server).is_some() {
        reach(server, description, kinds, &[replay.expect("an operation")]);
    }
    let mut turns: [Vec<_>; 4] = Default::default();
    for operation in others {
        let turn = match operation.method.as_str() {
            "PUT" => 0,
            _ if consumers::is_about_one(operation) => 0,
            // They need a link to the peer, and others cut that.
            _ if ["verifyTree", "repairTree", "moveStreams", "moveConsumer"]
                .contains(&operation.name.as_str()) =>
            {
                1
            }
            _ if operation.name.ends_with("Saga") => 1,
            "DELETE" => 3,
            _ => 2,
        };
        turns[turn].push(operation);
    }
    for operations in turns {
        reach(server, description, kinds, &operations);
    }
}

/// Repeats the examples of `operations` until each has succeeded.
fn reach(server: &Server, description: &Description, kinds: &BTreeSet<String>, operations: &[&Operation]) {
    let mut left: Vec<_> = operations.iter().map(|operation| (*operation, String::new())).collect();
    for round in 0..100 {
        left.retain_mut(|(operation, said)| {
            for before in description.before(operation) {
                let mut call = before.example(letter(server));
                if operation.name == "abortSaga" {
                    // The saga of the other examples gets committed.
                    call.target = call.target.replace("checkout-20", "checkout-21");
                }
                ask(server.http_port(), &call);
            }
            let call = if consumers::is_about_one(operation) {
                consumers::prepared_example(server.http_port(), description, operation)
            } else {
                operation.example(letter(server))
            };
            let answer = ask(server.http_port(), &call);
            check(&call, &answer, kinds);
            *said = format!("{call}: {} {}", answer.status, String::from_utf8_lossy(&answer.body));
            !(200..300).contains(&answer.status)
        });
        if left.is_empty() {
            break;
        }
        pause(if round < 10 { 50 } else { 300 });
    }
    let left: Vec<_> = left.iter().map(|(operation, said)| format!("{}: {said}", operation.name)).collect();
    assert!(
        left.is_empty(),
        "their examples never succeed: mend \"example\" in tidewire/http/src/openapi.json, let `world` make what they name, or say in OUT_OF_REACH why they cannot:\n{}",
        left.join("\n")
    );
}

fn send(
    port: u16,
    random: &Random,
    description: &Description,
    kinds: &BTreeSet<String>,
    time: Duration,
) -> usize {
    let (begun, mut count) = (now(), 0);
    while count < REQUESTS || begun.elapsed() < time {
        let call = description.any_call(random);
        check(&call, &ask(port, &call), kinds);
        count += 1;
    }
    count
}

#[test]
fn requests_made_from_the_description_never_break_the_server() {
    let random = random("requests_made_from_the_description_never_break_the_server");
    let seconds = std::env::var("TIDEWIRE_REQUESTS").ok().map(|text| text.parse().expect("seconds"));
    let time = seconds.map_or(Duration::ZERO, Duration::from_secs);
    let (mut server, peer) = world();
    let description = server.api().json("/openapi.json").expect("a description");
    let address = format!("http://127.0.0.1:{}", peer.replication_port());
    let silent_broker = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let broker = silent_broker.local_addr().expect("an address").to_string();
    let description = Description::new(description, &address, &broker);
    let kinds = description.error_kinds();
    reach_all(&server, &description, &kinds);
    let (port, begun) = (server.http_port(), now());
    let count: usize = std::thread::scope(|scope| {
        let senders = (0..AT_A_TIME).map(|_| {
            let (random, description, kinds) = (random.fork(), &description, &kinds);
            scope.spawn(move || send(port, &random, description, kinds, time))
        });
        let senders: Vec<_> = senders.collect();
        senders.into_iter().map(|sender| sender.join().expect("every answer is sound")).sum()
    });
    println!("{count} requests in {:?}", begun.elapsed());
    assert!(server.runs() && !server.log().contains("panicked"), "{}", server.log());
    assert!(server.api().wrote("k", "v"), "it goes on");
}
