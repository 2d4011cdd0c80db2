//! Tests of a Redis server that is embedded in this process, for the cases that need small limits or control of time.

mod commands;
mod data;
mod pipelines;
mod refusals;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tempfile::TempDir;
use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::AccessToken;
use tidewire_cluster::{Cluster, ClusterConfig};
use tidewire_core::limits::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{RedisConfig, RedisServer};

const PATIENCE: Duration = Duration::from_secs(20);

struct Embedded {
    cluster: Cluster,
    server: RedisServer,
    _dir: TempDir,
}

impl Embedded {
    async fn loading(change: impl FnOnce(&mut RedisConfig)) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let mut site = ClusterConfig::new("a", dir.path());
        site.listen.replication = ([127, 0, 0, 1], 0).into();
        let cluster = Cluster::open(site).await.expect("the site opens");
        cluster.tree("t").await.expect("the tree opens");
        let mut config = RedisConfig::new(([127, 0, 0, 1], 0).into(), &Limits::default());
        change(&mut config);
        let event_loop = RedisServer::event_loop().expect("threads");
        let server = RedisServer::start_loading(config, event_loop).await.expect("a free port");
        Self { cluster, server, _dir: dir }
    }

    async fn start(change: impl FnOnce(&mut RedisConfig)) -> Self {
        let embedded = Self::loading(change).await;
        embedded.attach();
        embedded
    }

    fn attach(&self) {
        self.server.attach(Arc::new(self.cluster.clone()), self.cluster.tasks());
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.server.address()).await.expect("it listens")
    }

    async fn stop(self) {
        timeout(PATIENCE, self.cluster.shutdown()).await.expect("in time").expect("a clean shutdown");
        assert_eq!(self.cluster.tasks().panics(), [""; 0]);
        assert_eq!(self.server.state.memory.used(), 0);
    }
}

/// Sends a request and checks the next bytes that arrive. `|` stands for a line break in both.
async fn exchange(client: &mut TcpStream, request: &str, expected: &str) {
    let (request, expected) = (request.replace('|', "\r\n"), expected.replace('|', "\r\n"));
    let mut reply = vec![0; expected.len()];
    let exchanged = async {
        client.write_all(request.as_bytes()).await?;
        client.read_exact(&mut reply).await
    };
    let result = timeout(PATIENCE, exchanged).await;
    let reply = String::from_utf8_lossy(&reply);
    assert!(reply == expected, "{request:.80}: {result:?}, {reply:.200}");
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            sleep(Duration::from_millis(2)).await;
        }
    };
    timeout(PATIENCE, waiting).await.expect(what);
}

#[tokio::test]
async fn a_connection_gets_loading_and_then_follows_the_trees_of_the_site() {
    let site = Embedded::loading(|config| config.databases = vec!["t".into(), "later".into()]).await;
    let mut client = site.connect().await;
    let loading = "-LOADING Redis is loading the dataset in memory|";
    exchange(&mut client, "SET k v|PING|SELECT 1|", &format!("{loading}{loading}+OK|")).await;
    site.attach();
    let missing = "-ERR database 1 is the tree later, which does not exist; create it with `tidewire trees create later`|";
    for _ in 0..2 {
        exchange(&mut client, "GET k|", missing).await;
        site.cluster.tree("later").await.expect("created");
        exchange(&mut client, "GET k|SET k 1|SET k 2|GET k|", "$-1|+OK|+OK|$1|2|").await;
        site.cluster.delete_tree("later", true).await.expect("deleted");
    }
    site.stop().await;
}

#[tokio::test]
async fn wait_fails_once_when_a_written_tree_is_deleted_and_then_ignores_it() {
    let site = Embedded::start(|config| config.databases = vec!["t".into(), "other".into()]).await;
    site.cluster.tree("other").await.expect("created");
    let mut client = site.connect().await;
    exchange(&mut client, "SELECT 1|SET k v|SELECT 0|WAIT 1 0|", "+OK|+OK|+OK|").await;
    until("it blocks", || site.server.state.blocked_clients.load(Ordering::Relaxed) == 1).await;
    site.cluster.delete_tree("other", true).await.expect("deleted");
    exchange(&mut client, "", "-ERR tree other was deleted|").await;
    exchange(&mut client, "WAIT 0 0|SET k v|WAIT 1 1|", ":0|+OK|:0|").await;
    site.stop().await;
}

#[tokio::test]
async fn a_blocked_command_ends_when_its_client_leaves_or_the_site_stops() {
    let site = Embedded::start(|_| {}).await;
    let (mut leaving, mut staying) = (site.connect().await, site.connect().await);
    for client in [&mut leaving, &mut staying] {
        exchange(client, "SET k v|BLPOP l 0|PING|", "+OK|").await;
    }
    let blocked = || site.server.state.blocked_clients.load(Ordering::Relaxed);
    until("both are blocked", || blocked() == 2).await;
    leaving.write_all(&b"PING\r\n".repeat(10_000)).await.expect("sent");
    drop(leaving);
    until("the disconnect is noticed", || blocked() == 1).await;
    site.stop().await;
    assert_eq!(staying.read(&mut [0]).await.expect("closed cleanly"), 0);
}

#[tokio::test]
async fn a_client_may_send_a_long_pipeline_before_it_reads() {
    let site = Embedded::start(|_| {}).await;
    let value = format!("$100000|{}|", "v".repeat(100_000));
    exchange(&mut site.connect().await, &format!("*2|$4|ECHO|{value}").repeat(250), &value.repeat(250)).await;
    site.stop().await;
}

#[tokio::test]
async fn large_requests_and_replies_share_one_budget_and_small_ones_need_none() {
    let site = Embedded::start(|config| config.max_buffer_bytes = 256 * 1024).await;
    let value = "v".repeat(100_000);
    site.cluster.tree("t").await.expect("open").put("large", value.clone()).await.expect("written");
    let (mut stalled, mut other) = (site.connect().await, site.connect().await);
    let upload = format!("*2|$4|ECHO|$200000|{value}");
    exchange(&mut stalled, &upload, "").await;
    until("the upload is buffered", || site.server.state.memory.used() > 200_000).await;

    let full = "-ERR too many large requests and replies are in progress; retry in a moment|";
    exchange(&mut other, "GET large|PING|", &format!("{full}+PONG|")).await;
    exchange(&mut site.connect().await, &upload, full).await;
    drop(stalled);
    until("the budget is free again", || site.server.state.memory.used() == 0).await;
    exchange(&mut other, "GET large|", &format!("$100000|{value}|")).await;
    site.stop().await;
}

#[tokio::test]
async fn at_the_client_limit_idle_clients_stay_and_strangers_give_way() {
    let token =
        AccessToken { name: "app".into(), secrets: vec!["secret".into()], role: Role::Read, trees: vec![] };
    let site = Embedded::start(|config| (config.max_clients, config.tokens) = (2, vec![token])).await;
    let mut idle = site.connect().await;
    exchange(&mut idle, "AUTH secret|", "+OK|").await;
    let mut strangers = Vec::new();
    for _ in 0..50 {
        strangers.push(site.connect().await);
    }
    let mut second = site.connect().await;
    exchange(&mut second, "AUTH secret|", "+OK|").await;
    exchange(&mut site.connect().await, "AUTH secret|", "-ERR max number of clients reached|").await;
    exchange(&mut idle, "PING|", "+PONG|").await;
    site.stop().await;
}
