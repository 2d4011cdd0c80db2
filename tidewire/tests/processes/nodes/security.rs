//! Tokens, host names and TLS hold for forwarded requests.

use std::path::Path;
use std::process::Command;

use super::exchange::call;
use super::forwarding::acknowledgement;
use super::{SharedStore, add_listen_settings, await_log, edit, start_cluster};
use crate::processes::certificates::certificates;
use crate::processes::pause;
use crate::processes::redis_port::add_redis_port;
use crate::processes::redis_port::client::RespClient;
use crate::processes::server::Server;

const WRITER: &str = "Authorization: Bearer a-token-that-writes";
const READER: &str = "Authorization: Bearer a-token-that-reads";
const KEY: &str = "/v1/trees/t/keys/k";

/// Gives a node a token that reads everything and one that writes the tree `t`, each in a file of its own.
fn add_tokens(node: &Server) {
    let [reader, writer] = ["reader", "writer"].map(|name| node.dir().join(name));
    std::fs::write(&reader, "a-token-that-reads").expect("written");
    std::fs::write(&writer, "a-token-that-writes").expect("written");
    let tokens = format!(
        "[[tokens]]\nname = 'r'\nfile = {reader:?}\n[[tokens]]\nname = 'w'\nfile = {writer:?}\nrole = 'write'\ntrees = ['t']\n"
    );
    edit(node, "[[trees]]\n", &format!("{tokens}[[trees]]\n"));
}

#[test]
fn a_forwarded_request_needs_a_token_that_both_nodes_accept() {
    let store = SharedStore::new();
    let nodes = ["a", "b"].map(|name| store.node("eu", name, ""));
    nodes.iter().for_each(add_tokens);
    let [_, redis] = nodes.each_ref().map(|node| add_redis_port(node, ""));
    let [owner, standby] = start_cluster(nodes);
    let (put, get) = (format!("PUT {KEY}"), format!("GET {KEY}"));
    call(&standby, &put, &[], "v").check(401, "a token is needed");
    call(&standby, &put, &[READER], "v").check(403, "may read");
    call(&standby, &put, &[WRITER], "v").check(200, "version");
    call(&owner, &put, &["Tidewire-Forwarded: 1 eu"], "v").check(401, "a token is needed");
    RespClient::connect(redis).check(&[
        ("GET k", "-NOAUTH"),
        ("AUTH a-token-that-reads", "+OK"),
        ("GET k", "$1 v"),
        ("DEL k", "-NOPERM"),
    ]);

    // A worker acknowledges with its claim token alone, which only the owner can verify.
    let consumer = "/v1/stream/__ds/subscriptions/sender";
    call(&standby, "PUT /v1/stream/mail", &[WRITER, "Content-Type: text/plain"], "item").check(201, "");
    let settings = r#"{"type":"pull-wake","streams":["mail"],"from":"beginning"}"#;
    call(&standby, &format!("PUT {consumer}"), &[WRITER], settings).check(201, "");
    let claimed =
        call(&standby, &format!("POST {consumer}/claim"), &[WRITER], r#"{"worker":"w","item":true}"#);
    let (claim, ack) = acknowledgement(&claimed.check(200, "token").body);
    call(&standby, &get, &[&claim], "").check(401, "unknown access token");
    call(&standby, &format!("POST {consumer}/ack"), &["Authorization: Bearer 1.00"], &ack).check(401, "");
    call(&standby, &format!("POST {consumer}/ack"), &[&claim], &ack).check(200, "\"ok\":true");

    for (node, file, token) in [(&standby, "reader", READER), (&owner, "writer", WRITER)] {
        call(&standby, &get, &[token], "").check(200, "v");
        std::fs::write(node.dir().join(file), "a-token-that-replaces-it").expect("written");
        node.hang_up();
        await_log(node, "access tokens read again", 1);
        call(&standby, &get, &[token], "").check(401, "unknown access token");
    }
}

#[test]
fn an_owner_without_tokens_does_not_open_a_standby_that_has_them() {
    let store = SharedStore::new();
    let nodes = ["a", "b"].map(|name| store.node("eu", name, ""));
    add_tokens(&nodes[1]);
    let [_, redis] = nodes.each_ref().map(|node| add_redis_port(node, ""));
    let [_owner, standby] = start_cluster(nodes);
    call(&standby, &format!("GET {KEY}"), &[], "").check(401, "a token is needed");
    call(&standby, &format!("GET {KEY}"), &[READER], "").check(404, "no such key");
    call(&standby, "GET /v1/status", &[WRITER], "").check(403, "the same tokens");
    let ack = "POST /v1/stream/__ds/subscriptions/sender/ack";
    call(&standby, ack, &["Authorization: Bearer 1.00"], "{}").check(403, "the same tokens");
    RespClient::connect(redis).check(&[("GET k", "-ERR this node requires a password")]);
}

#[test]
fn both_nodes_check_the_host_and_the_origin_of_a_forwarded_request() {
    let store = SharedStore::new();
    let nodes = ["a", "b"].map(|name| store.node("eu", name, ""));
    add_listen_settings(
        &nodes[0],
        "names = ['site.example', 'a.example']\ncors_origins = ['https://app.example']",
    );
    add_listen_settings(
        &nodes[1],
        "names = ['site.example', 'b.example']\ncors_origins = ['https://app.example']",
    );
    let [_owner, standby] = start_cluster(nodes);
    let put = format!("PUT {KEY}");
    call(&standby, &put, &["Host: site.example", "Origin: http://site.example"], "v").check(200, "version");
    for host in ["Host: a.example", "Host: b.example", "Host: other.example"] {
        call(&standby, &put, &[host], "v").check(403, "listen.names");
    }
    call(&standby, &put, &["Origin: https://other.example"], "v").check(403, "another origin");
    let allowed = call(&standby, &put, &["Origin: https://app.example"], "v").check(200, "version");
    assert_eq!(allowed.header("access-control-allow-origin"), Some("https://app.example"));
    let preflight = ["Origin: https://app.example", "Access-Control-Request-Method: PUT"];
    call(&standby, &format!("OPTIONS {KEY}"), &preflight, "").check(204, "");
}

/// Configures a node with TLS on both ports, and returns its Redis port. The certificate names only `host`.
fn secure(store: &SharedStore, name: &str, authority: &Path, host: &str) -> (Server, u16) {
    let tls = certificates(&["issue", "eu", "--dns", host], authority).1;
    let node = store.node("eu", name, &tls);
    edit(&node, "url = \"http:", "url = \"https:");
    let redis = add_redis_port(&node, "http_tls = true\nredis_tls = true");
    // Each node keeps its own copy, so that the next one can be issued under the same name.
    for file in ["eu.crt", "eu.key"] {
        std::fs::rename(authority.join(file), node.dir().join(file)).expect("renamed");
        edit(&node, &authority.join(file).to_string_lossy(), &node.dir().join(file).to_string_lossy());
    }
    (node, redis)
}

#[test]
fn nodes_forward_over_tls_only_to_a_certificate_of_their_site() {
    let (store, folder) = (SharedStore::new(), tempfile::tempdir().expect("a directory"));
    let [authority, other_authority] = ["own", "other"].map(|name| folder.path().join(name));
    assert!(certificates(&["init"], &authority).0 && certificates(&["init"], &other_authority).0);
    // The owner's certificate names its cluster, but not the host in its URL.
    let (owner, _) = secure(&store, "a", &authority, "a.example");
    let (standby, redis) = secure(&store, "b", &authority, "127.0.0.1");
    let (outsider, outsider_redis) = secure(&store, "c", &other_authority, "127.0.0.1");
    let [_owner, standby, mut outsider] = start_cluster([owner, standby, outsider]);

    let ca = authority.join("ca.crt");
    let mut put = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    put.args(["put", "t", "k", "v", "--url", &format!("https://127.0.0.1:{}", standby.http_port()), "--ca"])
        .arg(&ca);
    let output = put.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    RespClient::connect_tls(redis, &ca).check(&[("GET k", "$1 v")]);

    // The node with the other authority does not trust the owner. Stopping it ends the client's wait.
    let client = std::thread::scope(|scope| {
        let client = scope
            .spawn(|| RespClient::connect_tls(outsider_redis, &other_authority.join("ca.crt")).call("GET k"));
        pause(1_500);
        outsider.terminate();
        client.join().expect("a reply")
    });
    assert!(client.starts_with("-LOADING") && client.contains("certificate"), "{client}");
    assert!(outsider.ended(60).success());
}

#[test]
fn nodes_with_one_certificate_trust_each_other_and_a_standby_reloads_it() {
    let (store, folder) = (SharedStore::new(), tempfile::tempdir().expect("a directory"));
    let authority = folder.path().join("authority");
    assert!(certificates(&["init"], &authority).0);
    assert!(certificates(&["issue", "clients", "--dns", "127.0.0.1"], &authority).0);
    let [certificate, key, ca] = ["clients.crt", "clients.key", "ca.crt"].map(|name| authority.join(name));
    // Neither node is configured with the authority.
    let nodes = ["a", "b"].map(|name| store.node("eu", name, ""));
    let listen = format!("redis_tls = true\ncertificate = {certificate:?}\nkey = {key:?}");
    let [_, redis] = nodes.each_ref().map(|node| add_redis_port(node, &listen));
    let nodes = start_cluster(nodes);
    RespClient::connect_tls(redis, &ca).check(&[("SET k v", "+OK")]);

    for file in [&certificate, &key] {
        std::fs::remove_file(file).expect("it exists");
    }
    assert!(certificates(&["issue", "clients", "--dns", "127.0.0.1"], &authority).0);
    for node in &nodes {
        node.hang_up();
        await_log(node, "the certificate was read again", 1);
    }
    RespClient::connect_tls(redis, &ca).check(&[("GET k", "$1 v")]);
}
