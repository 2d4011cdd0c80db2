//! What the data directories of a release contain: every kind of write and of order that leaves something on disk.

use std::net::TcpListener;

use serde_json::json;

use super::super::eventually;
use super::super::server::Server;
use super::pair::Pair;
use super::{runtime, streams};

/// Written while a sink is paused.
pub(super) fn late_keys() -> impl Iterator<Item = String> {
    (0..50).map(|number| format!("late-{number:02}"))
}

fn put(site: &Server, tree: &str, key: &str, value: &[u8]) {
    let (status, said) = site.api().on(tree).put(key, value).expect("the server answers");
    assert_eq!(status, 200, "{tree}/{key}: {said}");
}

/// Runs a command that has to succeed, and returns its output.
pub(super) fn order(site: &Server, args: &[&str]) -> String {
    let (code, said) = site.tidewire(args);
    assert_eq!(code, Some(0), "{args:?}: {said}");
    said
}

fn snapshot(site: &Server, tree: &str) {
    let (status, said) = site.api().admin("POST", &format!("/v1/admin/trees/{tree}/snapshot"));
    assert_eq!(status, 200, "{tree}: {said}");
}

/// Fills two servers that run.
pub(super) fn write(pair: &Pair) {
    let (eu, us) = (&pair.eu, &pair.us);
    put(eu, "orders", "mark", b"before everything else");
    keys_and_values(eu, us);
    pair.settle();
    snapshot(eu, "orders");
    deletes_and_deadlines(eu, us);
    pair.settle();
    order(eu, &["sinks", "pause", "rests"]);
    for key in late_keys() {
        put(us, "orders", &key, b"while a sink is paused");
    }
    put(eu, "orders", "too-long-for-us", &[b'x'; 5000]);
    put(eu, "orders", "behind-it", b"arrives");
    eventually("what is too long becomes a dead letter", 60, || {
        let letters = us.api().json("/v1/admin/trees/orders/dead-letters")?;
        (!letters["dead_letters"].as_array()?.is_empty()).then_some(())
    });
    other_trees(eu, us);
    streams::write(pair);
    runtime::write(pair);
    pair.settle();
    order(eu, &["backup", "whole"]);
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", silent.local_addr().expect("it is bound"));
    for (peer, what) in [("ap", "pause"), ("za", "seal")] {
        order(eu, &["peers", "add", peer, &url]);
        order(eu, &["peers", what, peer]);
    }
    pair.settle();
}

/// Overwritten on both sides, in batches, empty, long, and no text.
fn keys_and_values(eu: &Server, us: &Server) {
    for number in 0..300 {
        let site = if number % 2 == 0 { eu } else { us };
        put(site, "orders", &format!("order-{:03}", number % 120), format!("state {number}").as_bytes());
    }
    let set = |number| json!({"op": "set", "key": format!("batch/{number}"), "value": "one"});
    let delete = |number| json!({"op": "delete", "key": format!("batch/{number}")});
    assert!(eu.api().on("orders").wrote_operations(&(0..20).map(set).collect::<Vec<_>>()));
    assert!(us.api().on("orders").wrote_operations(&(5..15).map(delete).collect::<Vec<_>>()));
    let every_byte: Vec<u8> = (0..=255).collect();
    put(eu, "orders", "%C3%B6%2F%25%2F%00%20odd", &every_byte);
    put(eu, "orders", "%FF%FE", b"a key that is no text");
    put(eu, "orders", "empty", b"");
    put(eu, "orders", "long", &b"0123456789".repeat(350));
}

/// Deleted one by one and by range, written again, and with a time to live that is over, or far away.
fn deletes_and_deadlines(eu: &Server, us: &Server) {
    for number in (0..40).step_by(3) {
        order(us, &["delete", "orders", &format!("order-{number:03}")]);
    }
    assert!(eu.api().on("orders").deleted_range("order-050", "order-070"));
    put(us, "orders", "order-055", b"after the range");
    order(eu, &["put", "orders", "ten-years", "stays", "--ttl", "3650d"]);
    order(eu, &["put", "orders", "a-second", "goes", "--ttl", "1s"]);
    eventually("a value expires", 30, || eu.api().on("orders").value("a-second").is_none().then_some(()));
}

/// One with fewer partitions and two snapshots, one of which both hold a part.
fn other_trees(eu: &Server, us: &Server) {
    for number in 0..200 {
        put(eu, "events", &format!("event-{number:03}"), &vec![b'e'; number % 50]);
        put(us, "held", &format!("eu%2F{}", number % 40), number.to_string().as_bytes());
    }
    snapshot(us, "events");
    snapshot(us, "events");
    assert!(eu.api().on("events").deleted_range("event-190", "event-200"));
}
