//! Reads and sinks on a node whose lease has expired.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;
use tidewire_core::sink::{MemDestination, Pump, PumpSettings, RetrySignal};
use tidewire_core::tree::{Append, Batch, Condition};
use tokio::time::sleep;

use super::rig::{LEASE, TestSite, is_waiting};

/// Starts a call, and drops its value.
fn call<'a, T>(call: impl Future<Output = Result<T, Error>> + 'a) -> LocalBoxFuture<'a, Result<(), Error>> {
    Box::pin(async { call.await.map(drop) })
}

#[tokio::test(start_paused = true)]
async fn a_deposed_node_returns_no_stale_value() {
    let site = TestSite::new().await;
    let old = site.take_over().await;
    let tree = old.tree("orders").await;
    tree.put("key", "old").await.unwrap();
    old.faults.set_held(true);
    let new = site.take_over().await;
    new.tree("orders").await.delete("key").await.unwrap();
    assert!(tree.get("key").is_some() && !old.has_resigned());
    assert_eq!(tree.fetch("key").await.unwrap_err().kind(), ErrorKind::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_answered_from_memory_without_the_lease() {
    let node = TestSite::new().await.take_over().await;
    let (tree, other) = (node.tree("orders").await, node.tree("other").await);
    tree.put("key", "value").await.unwrap();
    tree.add("set", ["member"]).await.unwrap();
    let (missing, consumer) = (tree.stream("missing"), tree.consumer("missing"));
    let mut batch = Batch::new();
    batch.require("key", Condition::Absent).put("key", "new");
    let item = Append { items: vec!["item".into()], ..Append::default() };
    node.expire_lease();
    let calls = [
        call(tree.fetch("key")),
        call(tree.fetch_page(b"", None, (10, 1_000))),
        call(tree.fetch_typed_page(b"", None, (10, 1_000))),
        call(tree.element("set", "member")),
        call(tree.elements("set", None, 10)),
        call(tree.tracer().last_write(b"key")),
        call(tree.put_if("key", "new", Condition::Absent)),
        call(tree.transact(|_| Ok(()))),
        call(missing.write(item)),
        call(missing.delete()),
        call(consumer.claim("worker")),
        call(consumer.streams(10)),
        call(node.coordinator.commit(vec![(tree.clone(), batch.clone()), (other, batch)])),
    ];
    for (index, result) in join_all(calls).await.into_iter().enumerate() {
        let error = result.err().map(|error| (error.kind(), error.to_string()));
        let is_expected = |(kind, message): &(ErrorKind, String)| {
            *kind == ErrorKind::Unavailable && message.contains("lease") && !message.contains("ceiling")
        };
        assert!(error.as_ref().is_some_and(is_expected), "call {index}: {error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn reads_and_sinks_wait_for_the_lease_and_writes_do_not() {
    let node = TestSite::new().await.take_over().await;
    let (tree, destination) = (node.tree("orders").await, MemDestination::new());
    let pump = Pump {
        name: "sink".to_owned(),
        log: Arc::new(tree.clone()),
        settings: PumpSettings::default(),
        random: Random::from_seed(1),
        checkpoint: None,
        on_durable: Arc::new(|_| {}),
        letters: None,
        news: RetrySignal::default(),
        fill: None,
    };
    let _handle = pump.spawn(&node.dir.tasks, Box::new(destination.sink()));
    tree.put("first", "value").await.unwrap();
    sleep(Duration::from_millis(100)).await;
    node.expire_lease();
    tree.put("second", "value").await.unwrap();
    let mut read = pin!(tree.fetch("second"));
    let mut rejected = Box::pin(tree.put_if("first", "other", Condition::Absent));
    assert!(
        is_waiting(async {
            tokio::select! { biased; _ = &mut read => {}, _ = &mut rejected => {} }
        })
        .await
    );
    assert_eq!(destination.changes().len(), 1);

    node.faults.release();
    assert!(read.await.unwrap().is_some());
    assert_eq!(rejected.await.unwrap_err().kind(), ErrorKind::Conflict);
    sleep(LEASE).await;
    assert_eq!(destination.changes().len(), 2);
}
