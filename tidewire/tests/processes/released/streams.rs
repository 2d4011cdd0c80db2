//! Streams and consumers in the data of a release: how they are written, what they show, and that they resume.

use serde_json::{Value, json};

use super::super::eventually;
use super::super::server::Server;
use super::contents::order;
use super::pair::Pair;

/// Created by command. It holds the streams, and the keys that their consumer writes.
const TREE: &str = "mail";
const PATHS: [&str; 6] = ["in/eu", "in/us", "in/moved", "in/fork", "in/closed", "in/trimmed"];

/// Runs a command on the tree and returns its output.
fn run(site: &Server, args: &[&str]) -> String {
    order(site, &[args, &["--tree", TREE]].concat())
}

/// Appends as an idempotent producer.
fn produce(site: &Server, sequence: u32) {
    let headers = [
        ("Content-Type", "text/plain"),
        ("Producer-Id", "till"),
        ("Producer-Epoch", "0"),
        ("Producer-Seq", &sequence.to_string()),
    ];
    let path = format!("/v1/trees/{TREE}/streams/in/eu");
    let (status, body) = site.api().post(&path, &headers, &format!("from the till {sequence}\n"));
    assert!([200, 204].contains(&status), "sequence {sequence}: {status} {body}");
}

/// Handles the pending items of a stream, writing the key `CONSUMER-NUMBER` for each.
fn consume(site: &Server, path: &str, consumer: &str) {
    let script = r#"echo "{\"op\":\"set\",\"key\":\"$0-$TIDEWIRE_NUMBER\",\"value\":\"open\"}""#;
    let output = site
        .command()
        .args(["consume", path, "--as", consumer, "--drain", "--write", "--tree", TREE])
        .args([
            "--url",
            &format!("http://127.0.0.1:{}", site.http_port()),
            "--",
            "sh",
            "-c",
            script,
            consumer,
        ])
        .output()
        .expect("the binary starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Writes streams of every kind, partly before a snapshot and partly after it, and two consumers.
pub(super) fn write(pair: &Pair) {
    let (eu, us) = (&pair.eu, &pair.us);
    for site in [eu, us] {
        order(site, &["trees", "create", TREE]);
    }
    pair.settle();
    for (site, path) in [(eu, "in/eu"), (us, "in/us"), (eu, "in/trimmed"), (eu, "in/moved")] {
        eventually("the site has heard from its peer and can create a stream", 60, || {
            (site.tidewire(&["streams", "append", path, "item 1", "--tree", TREE]).0 == Some(0)).then_some(())
        });
        for number in 2..=10 {
            run(site, &["streams", "append", path, &format!("item {number}")]);
        }
    }
    produce(eu, 0);
    run(eu, &["streams", "fork", "in/eu", "in/fork"]);
    run(eu, &["streams", "append", "in/fork", "only in the fork"]);
    run(eu, &["streams", "trim", "in/trimmed", "6"]);
    consume(eu, "in/eu", "billing");
    let (status, body) = eu.api().admin("POST", &format!("/v1/admin/trees/{TREE}/snapshot"));
    assert_eq!(status, 200, "{body}");
    run(eu, &["streams", "append", "in/eu", "not consumed yet"]);
    run(eu, &["streams", "append", "in/closed", "the last item"]);
    run(eu, &["streams", "close", "in/closed"]);
    consume(eu, "in/closed", "archive");
    run(eu, &["consumers", "pause", "archive", "--reason", "the archive is full"]);
    run(eu, &["streams", "move", "in/moved", "--to", "us"]);
    eventually("both sites show the same streams", 60, || {
        (run(eu, &["streams", "list", "--json"]) == run(us, &["streams", "list", "--json"])).then_some(())
    });
}

/// The items of every stream, and what the site says about each.
pub(super) fn stream_facts(site: &Server) -> Value {
    let listed = run(site, &["streams", "list", "--json"]);
    let listed = listed.lines().filter(|line| !line.starts_with("tidewire: warning: "));
    let listed: Vec<Value> = listed.map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let facts = |path: &str| {
        let info = listed.iter().find(|info| info["path"] == path).expect("the stream is listed");
        json!({"info": info, "items": run(site, &["streams", "read", path])})
    };
    PATHS.into_iter().map(|path| (path, facts(path))).collect()
}

/// The position of each consumer, and why one is paused.
pub(super) fn consumer_facts(site: &Server) -> Value {
    let show = |name| {
        serde_json::from_str::<Value>(&run(site, &["consumers", "show", name, "--json"])).expect("JSON")
    };
    let (billing, archive) = (show("billing"), show("archive"));
    json!({"billing": billing["streams"], "archive": archive["streams"], "paused": archive["now"]})
}

/// Continues the work of `write` on unpacked servers. `was` holds the recorded [`stream_facts`].
pub(super) fn resume(pair: &Pair, was: &Value) {
    let (eu, us) = (&pair.eu, &pair.us);
    produce(eu, 0);
    produce(eu, 1);
    let offset = was["in/eu"]["info"]["next_offset"].as_str().expect("an offset");
    let new = run(eu, &["streams", "read", "in/eu", "--from", offset]);
    assert_eq!(new, "from the till 1\n", "the offset is still valid, and the repeated append is dropped");

    let version = |key: &str| {
        let page = eu.api().json(&format!("/v1/trees/{TREE}/keys?prefix={key}")).expect("a page");
        page["entries"][0]["version"].as_str().expect("the key exists").to_owned()
    };
    let (before, last_bill) = (eu.api().on(TREE).scan(), version("billing-11"));
    consume(eu, "in/eu", "billing");
    let new: Vec<String> =
        eu.api().on(TREE).scan().into_keys().filter(|key| !before.contains_key(key)).collect();
    assert_eq!(new, ["billing-12", "billing-13"], "the consumer handles the pending items");
    assert_eq!(version("billing-11"), last_bill, "the consumer handles no item twice");

    for (site, path, number) in
        [(us, "in/us", 11), (us, "in/moved", 11), (eu, "in/trimmed", 11), (eu, "in/fork", 13)]
    {
        let position = run(site, &["streams", "append", path, "after the upgrade"]);
        assert!(position.trim_end().ends_with(&format!("_{number:016}")), "{path} continues at {position}");
    }
    eventually("the new item is replicated", 60, || {
        run(eu, &["streams", "read", "in/moved"]).ends_with("item 10\nafter the upgrade\n").then_some(())
    });
    let (code, message) = eu.tidewire(&["streams", "append", "in/closed", "too late", "--tree", TREE]);
    assert!(code == Some(1) && message.contains("closed"), "{message}");
}
