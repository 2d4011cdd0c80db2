//! Tests of pipelines that mix writes, reads and transactions, and of what the next command of a connection sees.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::AccessToken;
use tidewire_cluster::{Cluster, ClusterConfig};
use tidewire_core::disk::{DiskFaults, DiskOperation, FaultyDisk, MemDisk};
use tidewire_core::limits::Limits;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Embedded, PATIENCE, exchange, until};
use crate::{RedisConfig, RedisServer};

/// Starts a site on a disk that counts its syncs and can fail them.
pub(super) async fn on_faulty_disk() -> (Embedded, DiskFaults) {
    let (dir, faults) = (tempfile::tempdir().expect("a directory"), DiskFaults::from_seed(1));
    let disk = FaultyDisk::over_memory(MemDisk::new(), faults.clone());
    let builder = Cluster::builder(ClusterConfig::new("a", dir.path())).in_memory().disk(Arc::new(disk));
    let cluster = builder.open().await.expect("the site opens");
    cluster.tree("t").await.expect("the tree opens");
    let config = RedisConfig::new(([127, 0, 0, 1], 0).into(), &Limits::default());
    let event_loop = RedisServer::event_loop().expect("threads");
    let server = RedisServer::start_loading(config, event_loop).await.expect("a free port");
    let site = Embedded { cluster, server, _dir: dir };
    site.attach();
    (site, faults)
}

/// Checks that the next reply is an error with the code `ERR`.
async fn expect_error(client: &mut TcpStream) {
    exchange(client, "", "-ERR ").await;
    let rest = async { while client.read_u8().await.expect("an open connection") != b'\n' {} };
    timeout(PATIENCE, rest).await.expect("in time");
}

#[tokio::test]
async fn writes_share_their_syncs_with_the_reads_and_transactions_between_them() {
    let (site, faults) = on_faulty_disk().await;
    let mut client = site.connect().await;
    exchange(&mut client, "INCR first|", ":1|").await;
    for (request, replies) in [
        ("GET k#|SET k# 1|GET k#|", "$-1|+OK|$1|1|"),
        ("INCR n#|TTL n#|", ":1|:-1|"),
        ("MULTI|INCR n#|GET n#|EXEC|", "+OK|+QUEUED|+QUEUED|*2|:2|$1|2|"),
        ("HSET h# f v|MULTI|HLEN h#|EXEC|DEL h#|EXISTS h#|", ":1|+OK|+QUEUED|*1|:1|:1|:0|"),
    ] {
        let pipeline: String = (0..100).map(|number| request.replace('#', &number.to_string())).collect();
        let before = faults.count(DiskOperation::Sync);
        exchange(&mut client, &pipeline, &replies.repeat(100)).await;
        let syncs = faults.count(DiskOperation::Sync) - before;
        assert!((1..=10).contains(&syncs), "{request} took {syncs} syncs");
    }
    site.stop().await;
}

#[tokio::test]
async fn long_reads_end_a_batch_so_that_other_writers_get_their_turn() {
    let (site, faults) = on_faulty_disk().await;
    let (mut client, push) = (site.connect().await, format!("RPUSH l{}|", " x".repeat(1_000)));
    for part in 1..=20 {
        exchange(&mut client, &push, &format!(":{part}000|")).await;
    }
    let before = faults.count(DiskOperation::Sync);
    let request = format!("SET a v|{}SET b v|", "LPOS l y|".repeat(75));
    exchange(&mut client, &request, &format!("+OK|{}+OK|", "$-1|".repeat(75))).await;
    assert!(faults.count(DiskOperation::Sync) - before >= 2);
    site.stop().await;
}

#[tokio::test]
async fn no_reply_shows_a_write_whose_sync_has_failed() {
    let (site, faults) = on_faulty_disk().await;
    let mut client = site.connect().await;
    exchange(&mut client, "SET k old|", "+OK|").await;
    faults.fail_nth(DiskOperation::Sync, 1);
    exchange(&mut client, "SET k new|GET k|MULTI|GET k|SET other v|EXEC|EXISTS other|", "").await;
    expect_error(&mut client).await;
    exchange(&mut client, "", "$3|old|+OK|+QUEUED|+QUEUED|").await;
    expect_error(&mut client).await;
    exchange(&mut client, "SET k newer|GET k|", ":0|+OK|$5|newer|").await;
    site.stop().await;
}

#[tokio::test]
async fn replies_stay_in_order_when_a_transaction_after_a_write_ends_in_another_way() {
    let site = Embedded::start(|_| {}).await;
    let mut client = site.connect().await;
    let aborted = "-ERR wrong number of arguments for 'get' command|+QUEUED|\
                   -EXECABORT Transaction discarded because of previous errors.|";
    for (request, replies) in [
        ("MULTI|EXEC|", "+OK|*0|".to_owned()),
        ("MULTI|DEL k|DISCARD|", "+OK|+QUEUED|+OK|".to_owned()),
        ("MULTI|DEL k|GET|DEL k|EXEC|", format!("+OK|+QUEUED|{aborted}")),
        ("MULTI|MULTI|GET k|EXEC|", "+OK|-ERR MULTI calls can not be nested|+QUEUED|*1|$1|v|".to_owned()),
        ("MULTI|UNWATCH|GET k|EXEC|", "+OK|+QUEUED|+QUEUED|*2|+OK|$1|v|".to_owned()),
        ("WATCH k|SET k v|MULTI|DEL k|EXEC|", "+OK|+OK|+OK|+QUEUED|*-1|".to_owned()),
    ] {
        exchange(&mut client, &format!("SET k v|{request}GET k|"), &format!("+OK|{replies}$1|v|")).await;
    }
    site.stop().await;
}

#[tokio::test]
async fn the_replies_of_a_mixed_pipeline_may_exceed_the_memory_budget_together() {
    let site = Embedded::start(|config| config.max_buffer_bytes = 256 * 1024).await;
    let (mut client, value) = (site.connect().await, "v".repeat(50_000));
    site.cluster.tree("t").await.expect("open").put("large", value.clone()).await.expect("written");
    let large = format!("$50000|{value}|");
    let request = "SET k v|GET large|GET large|GET large|MULTI|GET large|SET k w|EXEC|GET k|";
    let replies = format!("+OK|{large}{large}{large}+OK|+QUEUED|+QUEUED|*2|{large}+OK|$1|w|");
    exchange(&mut client, &request.repeat(10), &replies.repeat(10)).await;
    site.stop().await;
}

#[tokio::test]
async fn a_pipeline_that_waits_for_its_client_stops_when_the_token_is_revoked() {
    let token =
        AccessToken { name: "app".into(), secrets: vec!["secret".into()], role: Role::Write, trees: vec![] };
    let site = Embedded::start(|config| config.tokens = vec![token]).await;
    let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
    tree.put("k", "v".repeat(500_000)).await.expect("written");
    exchange(&mut client, "AUTH secret|", "+OK|").await;
    // The commands fit into one read, and their replies do not fit into the buffers of the socket.
    exchange(&mut client, &format!("SET early v|{}SET late v|", "GET k|".repeat(120)), "+OK|").await;
    site.server.tokens().replace(Vec::new());
    // The connections share a thread, so this reply shows that the pipeline is waiting. Reading at once could keep it running.
    exchange(&mut site.connect().await, "GET k|", "-NOAUTH").await;
    let rest = timeout(PATIENCE, tokio::io::copy(&mut client, &mut tokio::io::sink())).await;
    rest.expect("in time").expect("closed cleanly");
    assert!(tree.get("early").is_some() && tree.get("late").is_none());
    site.stop().await;
}

#[tokio::test]
async fn a_chain_of_blocked_moves_ends_before_the_next_command_of_the_pusher() {
    let site = Embedded::start(|_| {}).await;
    let blocked = || site.server.state.blocked_clients.load(Ordering::Relaxed);
    let mut pusher = site.connect().await;
    // The second chain is a cycle.
    for last in ["d", "a"] {
        let mut movers = Vec::new();
        for (from, to) in [("a", "b"), ("b", "c"), ("c", last)] {
            let mut mover = site.connect().await;
            exchange(&mut mover, &format!("BLMOVE {from} {to} RIGHT LEFT 0|"), "").await;
            movers.push(mover);
        }
        until("all are blocked", || blocked() == 3).await;
        exchange(&mut pusher, &format!("RPUSH a x|LPOP {last}|"), ":1|$1|x|").await;
        for mover in &mut movers {
            exchange(mover, "", "$1|x|").await;
        }
    }
    site.stop().await;
}

#[cfg(feature = "lua")]
#[tokio::test]
async fn a_blocked_client_is_served_before_the_command_after_a_script_that_computes_its_key() {
    let site = Embedded::start(|_| {}).await;
    let (mut worker, mut producer) = (site.connect().await, site.connect().await);
    let blocked = || site.server.state.blocked_clients.load(Ordering::Relaxed);
    let script = "EVAL \"return redis.call('RPUSH', 'jobs:' .. 1, 'x')\" 0";
    for (request, expected) in [
        ("SCRIPT|LPOP jobs:1|", ":1|$-1|"),
        ("SCRIPT|LLEN jobs:1|", ":1|:0|"),
        ("SCRIPT|DBSIZE|", ":1|:0|"),
        ("MULTI|SCRIPT|EXEC|LPOP jobs:1|", "+OK|+QUEUED|*1|:1|$-1|"),
    ] {
        exchange(&mut worker, "BLPOP jobs:1 0|", "").await;
        until("it blocks", || blocked() == 1).await;
        exchange(&mut producer, &request.replace("SCRIPT", script), expected).await;
        exchange(&mut worker, "", "*2|$6|jobs:1|$1|x|").await;
        until("it is served", || blocked() == 0).await;
    }
    site.stop().await;
}
