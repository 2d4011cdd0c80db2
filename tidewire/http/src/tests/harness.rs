//! The test fixture: a server for a site with one tree, and a client that sends raw bytes.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::{Cluster, ClusterConfig};
use tidewire_core::disk::MemDisk;
use tidewire_core::limits::{Limits, MemoryBound};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::Tree;

use crate::api::Api;
use crate::{HttpConfig, HttpServer};

/// What a server is made of: a site in memory with the tree `orders`, and the server's own tasks and settings.
pub(super) struct Parts {
    pub(super) tree: Tree,
    pub(super) disk: MemDisk,
    pub(super) tasks: Tasks,
    pub(super) site: Arc<Cluster>,
    pub(super) config: HttpConfig,
    memory: Arc<MemoryBound>,
}

impl Parts {
    pub(super) async fn new(threads: Threads) -> Self {
        // The log is trimmed only when a test asks for it.
        let limits = Limits { max_record_bytes: 64 * 1024, gc_floor: Duration::ZERO, ..Limits::default() };
        let config = HttpConfig::new("127.0.0.1:0".parse().expect("an address"), &limits);
        let (disk, memory) = (MemDisk::new(), limits.memory.clone());
        let mut settings = ClusterConfig::new("eu-west", "/data");
        settings.trees.push(TreeConfig::new("orders"));
        let builder = Cluster::builder(settings).in_memory().disk(Arc::new(disk.clone())).limits(limits);
        let builder = match threads {
            Threads::Spawn => builder,
            Threads::Inline => builder.simulated(Duration::from_millis(1)),
        };
        let site = Arc::new(builder.open().await.expect("the site opens"));
        let tree = site.find_tree("orders").expect("it is configured");
        Self { tree, disk, tasks: Tasks::new(threads), site, config, memory }
    }

    /// The API without a socket.
    pub(super) fn api(&self) -> Api {
        Api::new(self.site.clone(), self.config.clone(), self.tasks.clone(), 1_024)
    }

    pub(super) async fn serve(self) -> Served {
        let server = HttpServer::start(self.config.clone(), self.site.clone(), &self.tasks).await;
        Served { address: server.expect("it binds").address(), parts: self }
    }

    /// Makes the site believe that it has reached its memory limit.
    pub(super) fn fill_memory(&self) {
        self.memory.resize(&MemoryBound::new(1 << 30, || Some(1 << 30)));
    }

    /// Tells the server to stop, as the site does at a shutdown.
    pub(super) fn begin_stop(&self) {
        self.site.stop_token().cancel();
    }

    /// Waits until the server has stopped, and then stops the site.
    pub(super) async fn stop(&self) {
        self.begin_stop();
        self.tasks.join().await;
        self.site.abort().await;
        assert_eq!([self.tasks.panics(), self.site.tasks().panics()].concat(), [""; 0]);
    }
}

/// A running server.
pub(super) struct Served {
    pub(super) address: SocketAddr,
    pub(super) parts: Parts,
}

/// What the server answered.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    head: String,
    pub(super) body: Vec<u8>,
}

impl Answer {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let lines = self.head.lines().filter_map(|line| line.split_once(": "));
        lines.into_iter().find(|(present, _)| present.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    pub(super) fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    pub(super) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).expect("text")
    }

    /// The message of an error; checks status and kind.
    pub(super) fn refused(&self, status: u16, kind: &str) -> String {
        assert_eq!(self.status, status, "{self:?} {}", String::from_utf8_lossy(&self.body));
        let json = self.json();
        assert_eq!(json["error"]["kind"], kind, "{json}");
        json["error"]["message"].as_str().expect("a message").to_owned()
    }
}

impl Served {
    pub(super) async fn start() -> Self {
        Parts::new(Threads::Spawn).await.serve().await
    }

    pub(super) async fn stop(self) {
        self.parts.stop().await;
    }

    pub(super) fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.address).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
        stream
    }

    /// One request on a connection of its own, its target sent as it is.
    pub(super) fn send(&self, request: &str, headers: &[(&str, &str)], body: &[u8]) -> Answer {
        let mut head = format!("{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n");
        for (name, value) in headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        let chunked = headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("transfer-encoding"));
        if !chunked && !body.is_empty() {
            head.push_str(&format!("Content-Length: {}\r\n", body.len()));
        }
        let mut stream = self.connect();
        stream.write_all(format!("{head}\r\n").as_bytes()).expect("sent");
        stream.write_all(body).expect("sent");
        read_answer(stream)
    }

    pub(super) fn get(&self, target: &str) -> Answer {
        self.send(&format!("GET {target}"), &[], b"")
    }

    pub(super) fn put(&self, key: &str, value: &[u8]) -> Answer {
        self.send(&format!("PUT /v1/trees/orders/keys/{key}"), &[], value)
    }

    pub(super) fn post_batch(&self, json: &str) -> Answer {
        self.send("POST /v1/trees/orders/batch", &[("Content-Type", "application/json")], json.as_bytes())
    }
}

/// Sends a request as it is, without the headers that a client adds.
pub(super) fn raw(server: &Served, request: &str) -> Answer {
    let mut stream = server.connect();
    stream.write_all(request.as_bytes()).expect("sent");
    read_answer(stream)
}

/// Reads an answer up to the end of the connection.
pub(super) fn read_answer(mut stream: TcpStream) -> Answer {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).expect("an answer");
    let end = bytes.windows(4).position(|four| four == b"\r\n\r\n").expect("a whole head");
    let head = String::from_utf8(bytes[..end].to_vec()).expect("ASCII");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
    Answer { status, head, body: bytes[end + 4..].to_vec() }
}

/// Percent-encodes every byte.
pub(super) fn encoded(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("%{byte:02X}")).collect()
}
