//! Reads and sinks on a node whose lease has expired.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;
use tidewire_core::sink::{MemDestination, Pump, PumpSettings, RetrySignal};
use tidewire_core::tree::Condition;
use tokio::time::sleep;

use super::rig::{LEASE, TestSite, is_waiting};
use crate::store::RequestKind;

#[tokio::test(start_paused = true)]
async fn a_deposed_node_answers_nothing_from_memory() {
    let site = TestSite::new().await;
    let old = site.take_over().await;
    let tree = old.tree("orders").await;
    tree.put("key", "old").await.unwrap();
    tree.add("set", ["member"]).await.unwrap();
    old.faults.set_held(true);
    let new = site.take_over().await;
    new.tree("orders").await.delete("key").await.unwrap();

    assert!(!tree.has_lease() && !old.has_resigned());
    // The calls run together, so that they are decided before the clock's ceiling or the deadline stops the node.
    let results: [Result<(), Error>; 8] = {
        let (a, b, c, d, e, f, g, h) = tokio::join!(
            Box::pin(tree.fetch("key")),
            Box::pin(tree.fetch_page(b"", None, (10, 1_000))),
            Box::pin(tree.fetch_typed_page(b"", None, (10, 1_000))),
            Box::pin(tree.element("set", "member")),
            Box::pin(tree.elements("set", None, 10)),
            Box::pin(tree.last_write(b"key")),
            Box::pin(tree.put_if("key", "new", Condition::Absent)),
            Box::pin(tree.transact(|_| Ok(()))),
        );
        [
            a.map(drop),
            b.map(drop),
            c.map(drop),
            d.map(drop),
            e.map(drop),
            f.map(drop),
            g.map(drop),
            h.map(drop),
        ]
    };
    for (index, result) in results.into_iter().enumerate() {
        assert_eq!(result.map_err(|error| error.kind()), Err(ErrorKind::Unavailable), "call {index}");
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
    node.faults.hold(RequestKind::Swap, "descriptor");
    while tree.has_lease() {
        sleep(Duration::from_millis(10)).await;
    }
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
