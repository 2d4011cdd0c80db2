//! What operators add to a running server in the data of a release: a tree, a named reader, a sink, a dump and a backup.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::ops::Range;
use std::time::Duration;

use serde_json::Value;

use super::super::eventually;
use super::super::server::Server;
use super::clock::RecordedClock;
use super::contents::order;
use super::pair::{Pair, TREES};

const TREE: &str = "added";
/// In the folder of the first server.
pub(super) const DUMP: &str = "added.jsonl.zst";

fn keys(numbers: Range<u32>) -> Vec<String> {
    numbers.map(|number| format!("key-{number:02}")).collect()
}

fn keys_of(changes: &[Value]) -> Vec<String> {
    changes.iter().map(|change| change["key"].as_str().expect("a key").to_owned()).collect()
}

fn path(site: &Server, file: &str) -> String {
    site.dir().join(file).display().to_string()
}

/// The destination of the HTTP sink.
struct Webhook(TcpListener);

impl Webhook {
    fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        listener.set_nonblocking(true).expect("a socket");
        Self(listener)
    }

    fn url(&self) -> String {
        format!("http://{}/", self.0.local_addr().expect("it is bound"))
    }

    /// Acknowledges one request, if there is one, and returns its changes.
    fn accept(&self) -> Option<Vec<Value>> {
        let (mut socket, _) = self.0.accept().ok()?;
        socket.set_nonblocking(false).expect("a socket");
        socket.set_read_timeout(Some(Duration::from_secs(30))).expect("a socket");
        let mut request = BufReader::new(&socket);
        let head: Vec<String> =
            request.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok())?;
        let changes = serde_json::from_reader(request.take(length)).expect("an array of changes");
        socket.write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n").expect("the sink listens");
        Some(changes)
    }

    /// The keys that arrive, up to the request that has `last`.
    fn receive_until(&self, last: &str) -> Vec<String> {
        let mut received = Vec::new();
        eventually(&format!("the sink delivers {last}"), 60, || {
            received.extend(keys_of(&self.accept()?));
            received.iter().any(|key| key == last).then_some(())
        });
        received
    }
}

/// Writes 20 keys to a new tree. The named reader stops after 5 of them, and the sink is paused after 10.
pub(super) fn write(pair: &Pair) {
    let eu = &pair.eu;
    for site in [eu, &pair.us] {
        order(site, &["trees", "create", TREE]);
    }
    let api = eu.api().on(TREE);
    let put =
        |numbers| keys(numbers).iter().for_each(|key| assert!(api.wrote(key, &format!("value of {key}"))));
    put(0..10);
    let webhook = Webhook::new();
    let settings =
        format!("name = \"hook\"\ntree = \"{TREE}\"\ntype = \"http\"\nurl = \"{}\"\n", webhook.url());
    std::fs::write(path(eu, "sink.toml"), settings).expect("written");
    order(eu, &["sinks", "add", &path(eu, "sink.toml")]);
    assert_eq!(webhook.receive_until("key-09"), keys(0..10));
    pair.settle();
    order(eu, &["sinks", "pause", "hook"]);
    put(10..20);
    let changes = api.changes("from=beginning&as=audit&ttl=3650d");
    let cursor = changes[4]["cursor"].as_str().expect("a cursor");
    let (status, body) = api.admin("POST", &format!("/v1/trees/{TREE}/readers/audit?cursor={cursor}"));
    assert!((200..300).contains(&status), "{status} {body}");
    order(eu, &["dump", TREE, &path(eu, DUMP)]);
}

/// Checks on unpacked servers that the reader and the sink resume at their positions, and that the dump loads.
pub(super) fn resume(pair: &Pair) {
    let eu = &pair.eu;
    let api = eu.api().on(TREE);
    assert_eq!(keys_of(&api.changes("as=audit")), keys(5..20), "the named reader resumes");

    // The recorded port is gone, so the sink has to accept another destination.
    let webhook = Webhook::new();
    order(eu, &["sinks", "change", "hook", &format!("url={}", webhook.url())]);
    order(eu, &["sinks", "accept", "hook"]);
    order(eu, &["sinks", "resume", "hook"]);
    assert_eq!(webhook.receive_until("key-19"), keys(10..20), "the sink resumes");
    pair.settle();

    for site in [eu, &pair.us] {
        order(site, &["trees", "create", "loaded"]);
    }
    order(eu, &["load", "loaded", &path(eu, DUMP)]);
    assert_eq!(eu.api().on("loaded").scan(), api.scan(), "the dump loads");
}

/// Restores the backup of a stopped server into a new directory, and starts a server without peers there.
pub(super) fn restore(site: &Server, clock: &RecordedClock) -> Server {
    let mut restored = Server::new(site.id());
    restored.set_environment(clock.environment());
    let output = restored
        .command()
        .args(["restore", &path(site, "backups/whole"), "--alone", "--data-dir"])
        .arg(restored.data_dir())
        .output()
        .expect("the binary starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    restored.configure(&[], TREES);
    restored.start();
    restored
}
