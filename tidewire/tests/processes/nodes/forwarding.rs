//! A standby forwards HTTP requests to the owner.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::exchange::{Exchange, call};
use super::{SharedStore, await_log, await_takeovers, edit, freeze, signal, start_cluster};
use crate::processes::eventually;
use crate::processes::redis_port::add_redis_port;
use crate::processes::redis_port::client::RespClient;

const TEXT: &str = "Content-Type: text/plain";

#[test]
fn a_standby_answers_probes_itself_and_forwards_everything_else() {
    let store = SharedStore::new();
    let [owner, standby] = store.pair("");
    let owner_url = format!("http://127.0.0.1:{}", owner.http_port());
    let written = call(&standby, "PUT /v1/trees/t/keys/a%2Fb", &[], "one").check(200, "version");
    assert_eq!(written.header("tidewire-owner"), Some(owner_url.as_str()));
    let read = call(&owner, "GET /v1/trees/t/keys/a%2Fb", &[], "").check(200, "one");
    assert_eq!(read.header("tidewire-owner"), None);
    let head = call(&standby, "HEAD /v1/trees/t/keys/a%2Fb", &[], "");
    assert_eq!((head.header("content-length"), head.header("etag")), (Some("3"), read.header("etag")));
    call(&standby, "PUT /v1/trees/t/keys/a%2Fb", &["If-None-Match: *"], "two").check(412, "condition_failed");
    call(&standby, "PUT /v1/trees/t/keys/a#b", &[], "two").check(400, "'#'");
    call(&standby, "PUT /v1/trees/t/keys/a", &["Tidewire-Typo: 1"], "two").check(400, "is unknown");
    call(&standby, "GET /v1/status", &[], "").check(200, "\"role\":\"owner\"");

    let large = "0123456789".repeat(90_000);
    call(&standby, "PUT /v1/trees/t/keys/large", &[], &large).check(200, "version");
    let chunked = format!("{:x}\r\n{large}\r\n1\r\n!\r\n0\r\n\r\n", large.len());
    call(&standby, "PUT /v1/trees/t/keys/chunked", &["Transfer-Encoding: chunked"], &chunked)
        .check(200, "version");
    assert!(standby.api().value("large") == Some(large.clone()));
    assert!(standby.api().value("chunked") == Some(format!("{large}!")));
    call(&standby, "PUT /v1/trees/t/keys/huge", &[], &large.repeat(3)).check(413, "too_large");

    for (node, path, status, text) in [
        (&standby, "/healthz", 200, "ok"),
        (&standby, "/readyz", 200, "\"ready\":true"),
        (&standby, "/readyz?owner", 503, "standby"),
        (&standby, "/readyz?owner", 503, "\"kind\":\"not_owner\""),
        (&owner, "/readyz?owner", 200, "\"ready\":true"),
        (&standby, "/metrics", 200, "tidewire_forwarded_requests_total{outcome=\"outcome_unknown\"} 0"),
        (&owner, "/metrics", 200, "tidewire_forwarded_requests_total{outcome=\"answered\"} 0"),
    ] {
        assert_eq!(
            call(node, &format!("GET {path}"), &[], "").check(status, text).header("tidewire-owner"),
            None
        );
    }
    // A forwarded request is neither passed on again, nor served by another cluster that now has the address.
    call(&standby, "PUT /v1/trees/t/keys/k", &["Tidewire-Forwarded: 1 eu"], "v").check(421, "does not serve");
    call(&owner, "PUT /v1/trees/t/keys/k", &["Tidewire-Forwarded: 1 us"], "v").check(421, "does not serve");
    call(&owner, "GET /v1/trees/t/keys/k", &[], "").check(404, "no such key");
}

#[test]
fn streams_changes_and_consumers_work_through_a_standby() {
    let store = SharedStore::new();
    let [_owner, standby] = store.pair("");
    let created = call(&standby, "PUT /v1/stream/mail", &[TEXT], "").check(201, "");
    let location = format!("http://127.0.0.1:{}/v1/stream/mail", standby.http_port());
    assert_eq!(created.header("location"), Some(location.as_str()));
    let end = created.header("stream-next-offset").expect("an offset");
    let poll =
        Exchange::start(&standby, &format!("GET /v1/stream/mail?offset={end}&live=long-poll"), &[], "");
    let mut events =
        Exchange::start(&standby, &format!("GET /v1/stream/mail?offset={end}&live=sse"), &[], "");
    let mut changes = Exchange::start(&standby, "GET /v1/trees/t/changes?from=beginning", &[], "");
    for number in 0..3 {
        call(&standby, "POST /v1/stream/mail", &[TEXT], &format!("item-{number}")).check(204, "");
        events.read_until(&format!("item-{number}"));
        call(&standby, &format!("PUT /v1/trees/t/keys/key-{number}"), &[], "v").check(200, "");
        changes.read_until(&format!("key-{number}"));
    }
    poll.finish().check(200, "item-0");

    let consumer = "/v1/stream/__ds/subscriptions/sender";
    let settings = r#"{"type":"pull-wake","streams":["mail"],"from":"beginning"}"#;
    call(&standby, &format!("PUT {consumer}"), &[], settings).check(201, "");
    let claimed = call(&standby, &format!("POST {consumer}/claim"), &[], r#"{"worker":"w","item":true}"#);
    let (token, ack) = acknowledgement(&claimed.check(200, "item-0").body);
    call(&standby, &format!("POST {consumer}/ack"), &[&token], &ack).check(200, "item-1");
}

/// Returns the header and the body that acknowledge the item of a claim.
pub(super) fn acknowledgement(claim: &str) -> (String, String) {
    let claim: Value = serde_json::from_str(claim).expect("JSON");
    let acks = [json!({"stream": claim["next"]["stream"], "offset": claim["next"]["offset"]})];
    let body =
        json!({"wake_id": claim["wake_id"], "generation": claim["generation"], "acks": acks, "item": true});
    (format!("Authorization: Bearer {}", claim["token"].as_str().expect("a token")), body.to_string())
}

#[test]
fn requests_wait_for_the_takeover_when_the_owner_is_killed() {
    let store = SharedStore::new();
    let [mut owner, standby] = store.pair("");
    assert!(standby.api().wrote("before", "kept"));
    let mut changes = Exchange::start(&standby, "GET /v1/trees/t/changes?from=beginning", &[], "");
    changes.read_until("before");
    owner.kill();
    assert!(!changes.finish().body.ends_with("0\r\n\r\n"), "a broken stream must not look complete");
    call(&standby, "GET /readyz", &[], "").check(503, "");
    let read = Exchange::start(&standby, "GET /v1/trees/t/keys/before", &[], "");
    let large = Exchange::start(&standby, "PUT /v1/trees/t/keys/large", &[], &"x".repeat(70_000));
    call(&standby, "PUT /v1/trees/t/keys/after", &[], "v").check(200, "version");
    read.finish().check(200, "kept");
    large.finish().check(200, "version");
}

#[test]
fn a_read_is_fresh_on_every_node() {
    let store = SharedStore::new();
    let nodes = ["a", "b"].map(|name| store.node("eu", name, ""));
    let [owner_redis, standby_redis] = nodes.each_ref().map(|node| add_redis_port(node, ""));
    let [owner, standby] = start_cluster(nodes);
    assert!(standby.api().wrote("k", "old"));
    let commands = ["GET k", "KEYS *", "DBSIZE", "SET k other NX GET", "MULTI\r\nGET k\r\nEXEC"];
    let mut direct = commands.map(|_| RespClient::connect(owner_redis));
    direct.iter_mut().for_each(|client| client.check(&[("GET k", "$3 old")]));
    let mut passed_on = RespClient::connect(standby_redis);
    passed_on.check(&[("GET k", "$3 old")]);
    let mut changes = Exchange::start(&standby, "GET /v1/trees/t/changes?from=beginning", &[], "");
    changes.read_until("\"k\"");

    freeze(&owner);
    let read = Exchange::start(&standby, "GET /v1/trees/t/keys/k", &[], "");
    let increment = r#"{"op":"increment","by":1}"#;
    call(&standby, "POST /v1/trees/t/keys/count", &[], increment).check(504, "outcome_unknown");
    read.finish().check(200, "old");
    changes.finish();
    assert_eq!(passed_on.reply(), "", "the connection closes");
    await_takeovers(&standby, 1);
    assert!(standby.api().wrote("k", "new") && standby.api().wrote("later", "new"));

    // These requests are already waiting when the former owner wakes up.
    let reads = ["keys/k", "keys/later", "keys", "digest"]
        .map(|path| Exchange::start(&owner, &format!("GET /v1/trees/t/{path}"), &[], ""));
    for (client, command) in direct.iter_mut().zip(commands) {
        client.send(format!("{command}\r\n").as_bytes());
    }
    signal(&owner, Signal::CONT);
    for (read, text) in reads.into_iter().zip(["new", "new", "later", "\"entries\":2"]) {
        read.finish().check(200, text);
    }
    for (client, command) in direct.iter_mut().zip(commands) {
        let replies = client.rest();
        let is_data = |line: &str| line.starts_with(['$', '*', ':']);
        assert!(!replies.lines().any(is_data), "{command}: {replies}");
    }
    await_log(&owner, "standing by", 2);
    call(&owner, "GET /v1/trees/t/keys/count", &[], "").check(404, "no such key");
}

#[test]
fn a_standby_says_why_it_cannot_reach_the_owner() {
    let store = SharedStore::new();
    let nodes = ["a", "b"].map(|name| store.node("eu", name, ""));
    edit(&nodes[0], &format!("url = \"http://127.0.0.1:{}\"\n", nodes[0].http_port()), "");
    let [_owner, mut standby] = start_cluster(nodes);
    eventually("the standby knows the owner", 10, || {
        let readiness = call(&standby, "GET /readyz", &[], "").check(503, "");
        readiness.body.contains("site.url").then_some(())
    });
    call(&standby, "GET /readyz", &[], "").check(503, "\"kind\":\"owner_unavailable\"");
    let write = Exchange::start(&standby, "PUT /v1/trees/t/keys/k", &[], "v");
    // A process that is stopping waits for a shorter time.
    standby.terminate();
    let refused = write.finish().check(503, "site.url");
    assert!(refused.body.contains("not processed") && refused.header("retry-after").is_some(), "{refused:?}");
    assert!(standby.ended(60).success());
}
