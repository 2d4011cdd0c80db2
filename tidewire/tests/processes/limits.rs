//! Reloaded limits, saturation and the counts of abandoned work, as the operator of a real server sees them.
#![expect(clippy::disallowed_methods, reason = "sets up files beside a real process")]

use std::io::{Read, Write};
use std::net::TcpStream;

use super::redis_port::add_redis_port;
use super::redis_port::client::RespClient;
use super::server::Server;

#[test]
fn sighup_changes_the_memory_limit_and_explains_what_needs_a_restart() {
    let mut server = Server::new("a");
    let port = add_redis_port(&server, "");
    server.start();
    let original = std::fs::read_to_string(server.config()).expect("a configuration");
    let reload = |settings: &str| {
        let text = original.replace("[limits]\n", &format!("[limits]\n{settings}\n"));
        std::fs::write(server.config(), text).expect("written");
        server.reload();
    };
    let limit = || server.api().counter("tidewire_memory_limit_bytes").map(|bytes| bytes as u64);
    let default = limit().expect("a server limits its memory");

    reload("max_memory_bytes = '64MiB'\nmax_record_bytes = '2MiB'");
    let log = server.log();
    let warning = log.lines().find(|line| line.contains("needs a restart")).expect("a warning");
    assert!(warning.contains("limits.max_record_bytes") && warning.contains("dead letters"), "{warning}");
    assert_eq!(limit(), Some(64 << 20));
    assert!(RespClient::connect(port).call("CONFIG GET maxmemory").contains("67108864"));
    let (api, value) = (server.api(), vec![b'x'; 900_000]);
    let is_refused = |number: usize| matches!(api.put(&format!("k{number}"), &value), Ok((503, _)));
    assert!((0..100).any(is_refused), "the new limit is enforced");

    reload("max_memory_bytes = '0B'");
    assert_eq!(limit(), None);
    reload("");
    assert_eq!(limit(), Some(default));
    assert!(server.api().wrote("k", "v"));
}

#[test]
fn a_request_that_a_shutdown_cuts_is_logged_and_shown_after_the_restart() {
    let mut server = Server::new("a");
    let port = add_redis_port(&server, "");
    server.start();
    let saturation = server.api().json("/v1/trees/t/saturation").expect("a response");
    assert_eq!(
        (saturation["percent"].as_u64(), saturation["capacity_bytes"].as_u64()),
        (Some(0), Some(4 << 20))
    );
    assert_eq!(server.api().admin("GET", "/v1/trees/other/saturation").0, 404);

    let connect = || TcpStream::connect(("127.0.0.1", server.http_port())).expect("it listens");
    let (_idle, mut upload) = (connect(), connect());
    let head = "PUT /v1/trees/t/keys/k HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n";
    upload.write_all(head.as_bytes()).expect("sent");
    upload.read_exact(&mut [0; 12]).expect("the server waits for the body");
    // This client stops reading, with far more replies left than its socket can buffer.
    assert!(server.api().wrote("large", &"x".repeat(900_000)));
    let mut pipeline = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    pipeline.write_all("GET large\r\n".repeat(100).as_bytes()).expect("sent");
    pipeline.read_exact(&mut [0; 8]).expect("the first reply begins");
    server.terminate();
    assert_eq!(server.ended(60).code(), Some(0));
    assert!(server.log().contains("the shutdown abandoned unfinished work"), "{}", server.log());

    server.start();
    let (_, status) = server.tidewire(&["status"]);
    assert!(status.contains("the last shutdown abandoned 2 requests, 2 connections\n"), "{status}");
    let (_, metrics) = server.api().admin("GET", "/metrics");
    assert!(metrics.contains("tidewire_shutdown_abandoned_total{kind=\"requests\"} 2"), "{metrics}");
}

#[test]
fn commands_name_the_log_provider_of_a_tree() {
    let mut server = Server::new("a");
    server.start();
    let (code, output) = server.tidewire(&["trees", "add", "u", "log_provider=table"]);
    assert!(code != Some(0) && output.contains("allowed: \"files\""), "{output}");
    assert_eq!(server.tidewire(&["trees", "add", "u", "log_provider=files"]).0, Some(0));
    let (_, list) = server.tidewire(&["trees", "list"]);
    assert!(list.contains(r#"tree "u" has log_provider = "files""#), "{list}");
    server.kill();

    // This is all that a custom server leaves on the disk for a tree without snapshots.
    let remote = server.data_dir().join("trees/remote");
    std::fs::create_dir(&remote).expect("created");
    std::fs::write(remote.join("LOG_PROVIDER"), "table\n").expect("written");
    for (dir, code) in [(server.data_dir(), 0), (remote, 2)] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_tidewire"));
        let output = command.args(["wal", "verify"]).arg(dir).output().expect("it runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(text.contains("tree remote: not checked, because the log provider table"), "{text}");
        assert_eq!(output.status.code(), Some(code), "{text}");
    }
}
