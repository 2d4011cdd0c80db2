//! `serve --isolated` serves its data, contacts nothing, and keeps its writes from ever leaving the directory.

use std::net::{TcpListener, TcpStream};

use serde_json::json;

use super::{assert_fails, backup, pair, restore, section, serve_with, share, text, tidewire};
use crate::processes::dumped_streams::run;
use crate::processes::redis_port::{add_redis_port, client::RespClient};
use crate::processes::server::Server;
use crate::processes::{TREE, eventually, pause};

fn assert_quiet(server: &Server) {
    let status = server.api().json("/v1/status").expect("a status");
    assert!(status["problems"].as_array().is_none_or(Vec::is_empty), "{status}");
    assert!(!server.log().contains("WARN") && !server.log().contains("ERROR"));
}

#[track_caller]
fn assert_only_isolated(server: &Server) {
    assert_fails(tidewire(&["serve", "-c", text(&server.config())]), 1, "start it with --isolated");
}

fn stop(server: &mut Server) {
    server.terminate();
    assert!(server.ended(60).success());
}

#[test]
fn an_isolated_copy_contacts_nothing_that_is_stored_configured_added_or_reloaded() {
    let outside = TcpListener::bind("127.0.0.1:0").expect("a free port");
    outside.set_nonblocking(true).expect("a socket");
    let port = outside.local_addr().expect("bound").port();
    let (url, mut real, mut copy) = (format!("http://127.0.0.1:{port}"), Server::new("a"), Server::new("a"));
    let sink = |name: &str| format!("[[sinks]]\nname = '{name}'\ntree = 't'\ntype = 'http'\nurl = '{url}'\n");
    let (key_file, key) =
        (real.dir().join("webhook.pem"), rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519));
    std::fs::write(&key_file, key.expect("a key").serialize_pem()).expect("written");
    let settings = format!(
        "{}\n[streams]\nwebhook_allow = ['{url}']\nwebhook_key_files = [{key_file:?}]\n",
        section(&real.dir().join("backups"))
    );
    real.configure(&[], &settings);
    real.start();
    let webhook = json!({"type": "webhook", "pattern": "mail", "webhook": {"url": url}}).to_string();
    let headers = [("Content-Type", "application/json")];
    let subscribed =
        real.api().send("PUT", "/v1/trees/t/streams/__ds/subscriptions/hook", &headers, &webhook);
    assert_eq!(subscribed.expect("a response").0, 201);
    let file = real.dir().join("sink.toml");
    std::fs::write(&file, sink("stored")).expect("written");
    run(&real, &["sinks", "add", text(&file)]);
    run(&real, &["peers", "add", "b", &url]);
    assert!(real.api().wrote("old", "1"));
    backup(&real);
    real.kill();
    while outside.accept().is_ok() {}

    let output = restore(&real, "daily", &copy, &["--alone"]);
    assert!(output.contains("peer b, sink stored") && output.contains("serve --isolated"), "{output}");
    copy.configure(&[("c", port)], &(settings.clone() + &sink("listed")));
    serve_with(&mut copy, "--isolated");
    copy.configure(&[("d", port)], &(settings + &sink("reloaded")));
    copy.reload();
    for command in [
        &["peers", "add", "e", &url][..],
        &["sinks", "add", text(&file)],
        &["backup", "daily"],
        &["gc", TREE],
    ] {
        assert_fails(copy.tidewire(command), 1, "--isolated");
    }
    assert!(copy.api().value("old").is_some() && copy.api().wrote("new", "1"));
    run(&copy, &["streams", "append", "mail", "one"]);
    run(&copy, &["trees", "list"]);
    pause(2_000);
    assert!(TcpStream::connect(("127.0.0.1", copy.replication_port())).is_err());
    assert_quiet(&copy);
    stop(&mut copy);
    assert_only_isolated(&copy);
    assert!(outside.accept().is_err(), "the copy has connected");
    restore(&real, "daily", &copy, &["--alone"]);
    serve_with(&mut copy, "--isolated");
    stop(&mut copy);
    copy.start();
    assert!(run(&copy, &["sinks", "list"]).contains("stored") && copy.api().peer("b", "send").is_some());
}

#[test]
fn an_unfinished_restore_is_read_only_in_isolation_and_catches_up_later() {
    let (mut a, b) = pair();
    backup(&a);
    share(&a, &b, "later");
    a.kill();
    restore(&a, "daily", &a, &[]);
    let members = a.dir().join("members.toml");
    std::fs::write(&members, "an isolated start does not read this").expect("written");
    serve_with(&mut a, "--isolated");
    std::fs::remove_file(members).expect("removed");
    assert!(run(&a, &["dump", TREE, "-"]).contains("first") && a.api().value("later").is_none());
    assert_fails(a.tidewire(&["put", TREE, "k", "v"]), 3, "without --alone");
    assert_eq!(a.api().json("/v1/status").expect("a status")["health"]["state"], "ok");
    stop(&mut a);
    a.start();
    share(&a, &b, "new");
    assert!(a.api().value("later").is_some());
}

#[test]
fn the_settings_of_a_drill_take_no_keys_and_no_log_from_the_site() {
    let (mut a, mut b) = pair();
    b.kill();
    assert!(a.api().wrote("unsent", "1"));
    stop(&mut a);
    b.start();
    a.configure(&[], "[log]\nwal_retention = '1m'");
    a.hold(&["other"]);
    serve_with(&mut a, "--isolated");
    let log = &a.api().json("/v1/status").expect("a status")["trees"][0]["log"];
    assert_eq!(log["pinned_by"]["consumer"], "peer b", "{log}");
    assert_eq!(log["collector_off"], true);
    stop(&mut a);
    a.configure(&[("b", b.replication_port())], "");
    a.start();
    assert!(a.api().value("first").is_some());
    eventually("the peer gets the write", 60, || b.api().value("unsent"));
}

#[test]
fn a_write_marks_a_drill_through_crashes_and_further_drills() {
    let ((a, b), mut copy) = (pair(), Server::new("a"));
    backup(&a);
    restore(&a, "daily", &copy, &["--alone"]);
    copy.configure(&[("b", b.replication_port())], "");
    serve_with(&mut copy, "--isolated");
    run(&copy, &["delete", TREE, "first"]);
    copy.kill();
    assert_only_isolated(&copy);
    serve_with(&mut copy, "--isolated");
    assert!(copy.api().value("first").is_none());
    stop(&mut copy);
    assert_only_isolated(&copy);
    share(&a, &b, "later");
    assert!(a.api().value("first").is_some() && b.api().value("first").is_some());
}

#[test]
fn an_isolated_copy_answers_redis_reads_of_a_tree_whose_home_is_elsewhere() {
    let (a, b) = pair();
    for server in [&a, &b] {
        run(server, &["trees", "create", "jobs", "home=b"]);
    }
    eventually("the home starts", 60, || b.api().on("jobs").wrote("k", "v").then_some(()));
    eventually("the write arrives", 60, || a.api().on("jobs").value("k"));
    backup(&a);
    for options in [&["--alone"][..], &[]] {
        let mut copy = Server::new("a");
        restore(&a, "daily", &copy, options);
        copy.configure(&[("b", b.replication_port())], "[redis]\ndatabases = ['jobs']");
        let port = add_redis_port(&copy, "");
        serve_with(&mut copy, "--isolated");
        let mut client = RespClient::connect(port);
        client.check(&[("GET k", "$1 v")]);
        assert!(client.call("SET k w").contains("isolated"));
        assert_quiet(&copy);
    }
}

#[test]
fn an_isolated_start_refuses_a_rejoin_and_a_site_in_a_store() {
    let server = Server::new("a");
    let (config, store) = (server.config(), server.dir().join("store"));
    assert_fails(tidewire(&["serve", "--isolated", "--rejoin", "-c", text(&config)]), 2, "--rejoin");
    server.configure(
        &[],
        &format!("[stores.main]\ntype = 'dir'\npath = {store:?}\n[site]\nstore = 'main'\nnode = 'one'"),
    );
    assert_fails(tidewire(&["serve", "--isolated", "-c", text(&config)]), 2, "--isolated");
    assert!(!store.exists() && !server.data_dir().exists());
}
