//! The Redis port of a real server: tokens, TLS, bad input and shutdown.
#![expect(clippy::disallowed_methods, reason = "sets up files beside a real process")]

pub(super) mod client;
mod conditions;
pub(super) mod largest_write;
mod values_on_disk;

use std::process::Command;

use self::client::RespClient;
use super::certificates::certificates;
use super::server::{Server, free_port};

/// Adds a Redis port and further `[listen]` settings to a configured server, and returns the port.
pub(super) fn add_redis_port(server: &Server, listen: &str) -> u16 {
    let (port, text) = (free_port(), std::fs::read_to_string(server.config()).expect("a configuration"));
    let text = text.replace("[listen]\n", &format!("[listen]\nredis = \"127.0.0.1:{port}\"\n{listen}\n"));
    std::fs::write(server.config(), text).expect("written");
    port
}

#[test]
fn each_redis_command_needs_the_rights_of_its_token_until_that_is_revoked() {
    let mut server = Server::new("a");
    let [reader, writer] = ["reader", "writer"].map(|name| server.dir().join(name));
    std::fs::write(&reader, "a-token-that-reads").expect("written");
    std::fs::write(&writer, "a-token-that-writes").expect("written");
    let settings = format!(
        "[redis]\ndatabases = ['t', 'other']\n[[trees]]\nname = 'other'\n[[tokens]]\nname = 'r'\nfile = {reader:?}\n\
         [[tokens]]\nname = 'w'\nfile = {writer:?}\nrole = 'write'\ntrees = ['t']"
    );
    server.configure(&[], &settings);
    let port = add_redis_port(&server, "");
    server.start();
    let [mut reading, mut writing, mut stranger] = [port; 3].map(RespClient::connect);
    writing.check(&[
        ("GET k", "-NOAUTH"),
        ("HELLO 3", "-NOAUTH"),
        ("AUTH wrong", "-WRONGPASS"),
        ("HELLO 3 AUTH anyone a-token-that-writes", "%7 $6 server $5 redis $7 version $5 7.0.0"),
        ("GET k", "_"),
        ("SET k v", "+OK"),
        ("SELECT 1", "+OK"),
        ("GET k", "-NOPERM"),
        ("RESET", "+RESET"),
        ("GET k", "-NOAUTH"),
        ("AUTH a-token-that-writes", "+OK"),
    ]);
    reading.check(&[("AUTH a-token-that-reads", "+OK"), ("SET k w", "-NOPERM"), ("GET k", "$1 v")]);
    stranger.send(b"*1\r\n$20000\r\n");
    assert_eq!(stranger.reply(), "-ERR Protocol error: unauthenticated bulk length");

    std::fs::write(&writer, "another-token-that-writes").expect("written");
    server.hang_up();
    assert_eq!(writing.reply(), "", "the connection is closed");
    reading.check(&[("GET k", "$1 v"), ("AUTH a-token-that-writes", "-WRONGPASS")]);
    reading.check(&[("AUTH another-token-that-writes", "+OK"), ("SET k w", "+OK")]);
}

#[test]
fn the_redis_port_serves_tls_and_reloads_its_certificate() {
    let mut server = Server::new("a");
    let [old, new] = ["old", "new"].map(|name| server.dir().join(name));
    for authority in [&old, &new] {
        assert!(certificates(&["init"], authority).0);
        assert!(certificates(&["issue", "a", "--dns", "127.0.0.1"], authority).0);
    }
    let (certificate, key) = (old.join("a.crt"), old.join("a.key"));
    let port =
        add_redis_port(&server, &format!("redis_tls = true\ncertificate = {certificate:?}\nkey = {key:?}"));
    server.start();
    let mut client = RespClient::connect_tls(port, &old.join("ca.crt"));
    client.check(&[(format!("SET k {}", "v".repeat(200_000)).as_str(), "+OK")]);
    RespClient::connect(port).check(&[("PING", "-ERR this port requires TLS")]);

    std::fs::rename(new.join("a.crt"), certificate).expect("replaced");
    std::fs::rename(new.join("a.key"), key).expect("replaced");
    server.reload();
    RespClient::connect_tls(port, &new.join("ca.crt")).check(&[("PING", "+PONG")]);
    client.check(&[("GET k", "$200000 vvv")]);
}

#[test]
fn bad_redis_input_harms_only_its_connection_and_shutdown_closes_the_others() {
    let mut server = Server::new("a");
    let port = add_redis_port(&server, "");
    server.start();
    for bad in ["*x\r\n", "*1\r\n$99999999999\r\n", "GET \"k\r\n", "*1\r\n$3\r\nPING\r\n"] {
        let mut client = RespClient::connect(port);
        client.send(format!("SET k v\r\n{bad}SET k late\r\n").as_bytes());
        let replies = [client.reply(), client.reply(), client.reply()];
        assert!(replies[0] == "+OK" && replies[1].starts_with("-ERR Protocol error"), "{replies:?}");
        assert_eq!(replies[2], "");
    }
    let mut browser = RespClient::connect(port);
    browser.send(b"POST / HTTP/1.1\r\nHost: localhost\r\n\r\nSET k from-a-page\r\n");
    assert_eq!(browser.reply(), "");
    drop(browser);

    let mut client = RespClient::connect(port);
    client.check(&[
        ("NOPE a", "-ERR unknown command 'NOPE', with args beginning with: 'a' "),
        ("CLIENT MAINT_NOTIFICATIONS on", "-ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Try CLIENT HELP."),
        ("MONITOR", "-ERR 'monitor' is not supported"),
        ("GET", "-ERR wrong number of arguments for 'get' command"),
        ("GET k", "$1 v"),
    ]);
    assert!(client.call("INFO keyspace").contains("db0:keys=1,"));
    server.await_metric("tidewire_redis_commands_total", 10);
    server.await_metric("tidewire_redis_connections", 1);
    assert!(server.tidewire(&["status"]).1.contains(&format!("redis 127.0.0.1:{port}  connections 1")));
    let timed =
        || server.api().json("/v1/status").expect("a status")["latency"]["redis"]["requests"].as_u64();
    let before = timed().expect("commands were timed");
    client.call("BLPOP nothing 0.01");
    client.call("GET k");
    assert_eq!(timed(), Some(before + 1), "a blocking command does not count");

    let (rival, mut command) = (Server::new("b"), Command::new(env!("CARGO_BIN_EXE_tidewire")));
    command
        .arg("serve")
        .arg("-c")
        .arg(rival.config())
        .env("TIDEWIRE__LISTEN__REDIS", format!("127.0.0.1:{port}"));
    assert_eq!(command.output().expect("it runs").status.code(), Some(3), "the port is in use");

    server.terminate();
    assert_eq!(client.reply(), "");
    assert!(server.ended(20).success());
}
