//! Tests of the three results of a write that fails: `LOADING`, `ERR` and a closed connection.

use tidewire_core::disk::DiskOperation;
use tidewire_core::error::{Error, ErrorKind};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::pipelines::on_faulty_disk;
use super::{Embedded, PATIENCE, exchange};

/// Each way to write, with the replies that come before its result.
const WRITES: &[(&str, &str)] = &[
    ("LLEN l|RPUSH l y|", ":1|"),
    ("MULTI|RPUSH l y|EXEC|", "+OK|+QUEUED|"),
    ("WATCH l|MULTI|RPUSH l y|EXEC|", "+OK|+OK|+QUEUED|"),
    ("SREM absent x|", ""),
    ("MULTI|SREM absent x|EXEC|", "+OK|+QUEUED|"),
    ("BLPOP l 0|", ""),
    ("FLUSHDB|", ""),
    #[cfg(feature = "lua")]
    ("EVAL \"redis.pcall('RPUSH', 'l', 'y') return 1\" 0|", ""),
];

async fn expect_close(client: &mut TcpStream) {
    let mut rest = String::new();
    timeout(PATIENCE, client.read_to_string(&mut rest)).await.expect("in time").expect("closed cleanly");
    assert_eq!(rest, "");
}

#[tokio::test]
async fn a_refusal_writes_nothing_and_its_code_says_whether_to_retry() {
    let site = Embedded::start(|_| {}).await;
    let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
    exchange(&mut client, "RPUSH l x|", ":1|").await;
    let refusal = Error::new(ErrorKind::Unavailable, "why");
    for (error, code) in [(refusal.clone(), "LOADING"), (refusal.needing_operator(), "ERR")] {
        tree.set_gate(tidewire_core::tree::GateReason::Isolated, Some(error));
        for (request, earlier) in WRITES {
            exchange(&mut client, &format!("{request}LLEN l|"), &format!("{earlier}-{code} why|:1|")).await;
        }
    }
    site.stop().await;
}

#[tokio::test]
async fn a_shutdown_or_an_unknown_outcome_closes_the_connection_after_the_earlier_replies() {
    let site = Embedded::start(|config| config.databases = vec!["t".into(), "other".into()]).await;
    let other = site.cluster.tree("other").await.expect("created");
    exchange(&mut site.connect().await, "RPUSH l x|", ":1|").await;
    for error in [Error::shutting_down(), Error::outcome_unknown("no answer")] {
        site.cluster
            .tree("t")
            .await
            .expect("open")
            .set_gate(tidewire_core::tree::GateReason::Isolated, Some(error));
        for (request, earlier) in WRITES {
            let mut client = site.connect().await;
            exchange(&mut client, &format!("{request}LLEN l|SELECT 1|SET late v|"), earlier).await;
            expect_close(&mut client).await;
        }
    }
    assert!(other.get("late").is_none());
    site.stop().await;
}

#[tokio::test]
async fn a_full_disk_keeps_its_explanation() {
    let (site, faults) = on_faulty_disk().await;
    faults.fill();
    let tree = site.cluster.tree("t").await.expect("open");
    tree.put("k", "v").await.expect_err("the disk is full");
    exchange(&mut site.connect().await, "SET k v|", "-ERR the disk is full").await;
    faults.heal();
    site.stop().await;
}

#[tokio::test]
async fn a_removal_that_is_refused_halfway_does_not_get_loading() {
    for request in ["DEL l|", "FLUSHDB|"] {
        let (site, faults) = on_faulty_disk().await;
        let (tree, mut client) = (site.cluster.tree("t").await.expect("open"), site.connect().await);
        for part in 1..=25 {
            exchange(&mut client, &format!("RPUSH l{}|", " x".repeat(1_000)), &format!(":{part}000|")).await;
        }
        let refuse = move || {
            tree.set_gate(tidewire_core::tree::GateReason::Isolated, Some(Error::home_waiting("not ready")))
        };
        faults.before_nth(DiskOperation::Sync, 1, refuse);
        exchange(&mut client, request, "").await;
        expect_close(&mut client).await;
        site.stop().await;
    }
}
