//! Destinations, and the sink that runs them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tidewire::plugin::testing::{DeliveredChange, SinkRig, sink_conformance, sink_range_deletes};
use tidewire::plugin::{DestinationSink, Sink, async_trait};
use tidewire::prelude::*;
use tokio::time::sleep;

#[derive(Clone, Default)]
struct Table<T>(Arc<Mutex<Contents<T>>>);

#[derive(Default)]
struct Contents<T> {
    rows: BTreeMap<Bytes, T>,
    call_sizes: Vec<usize>,
    is_down: bool,
}

impl<T> Table<T> {
    fn lock(&self) -> MutexGuard<'_, Contents<T>> {
        self.0.lock().expect("not poisoned")
    }
}

impl<T: Send + 'static> Destination<T> for Table<T> {
    async fn apply(&mut self, updates: Vec<Update<T>>) -> Result<(), BoxError> {
        let mut table = self.lock();
        if table.is_down {
            return Err("the table is down".into());
        }
        table.call_sizes.push(updates.len());
        for update in updates {
            match update {
                Update::Put { key, value, .. } => table.rows.insert(key, value),
                Update::Delete { key, .. } => table.rows.remove(&key),
            };
        }
        Ok(())
    }
}

#[async_trait]
impl SinkRig for Table<Bytes> {
    async fn sink(&self) -> Box<dyn Sink> {
        Box::new(DestinationSink::new(self.clone()))
    }

    async fn held(&self) -> Vec<DeliveredChange> {
        let rows = self.lock().rows.clone();
        rows.into_iter().map(|(key, value)| DeliveredChange { key, value: Some(value) }).collect()
    }

    fn keeps_history(&self) -> bool {
        false
    }
}

#[tokio::test]
async fn the_adapter_passes_the_sink_suites() {
    let rig = async || Box::new(Table::default()) as Box<dyn SinkRig>;
    sink_conformance(rig).await;
    sink_range_deletes(rig).await;
}

#[tokio::test(start_paused = true)]
async fn calls_are_bounded_and_split_ranges_but_no_batch() -> Result<(), BoxError> {
    let (sites, table) = (TestSites::open(&["eu"], &["shop"]).await?, Table::default());
    let shop = sites["eu"].tree("shop").await?;
    for first in 0..8 {
        let mut batch = Batch::new();
        (0..300).for_each(|second| _ = batch.put(format!("k{first}/{second}"), "v"));
        shop.commit(batch).await?;
    }
    shop.deliver_to("table", table.clone()).await?;
    sites.settle().await?;
    shop.delete_range("k", "l").await?;
    sites.settle().await?;
    assert_eq!(table.lock().call_sizes, [1_200, 1_200, 1_000, 1_000, 400]);
    assert!(table.lock().rows.is_empty());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn delivery_survives_errors_and_a_restart_and_deletes_what_expires() -> Result<(), BoxError> {
    let (mut sites, table) = (TestSites::open(&["eu"], &["shop"]).await?, Table::default());
    let shop = sites["eu"].tree("shop").await?;
    shop.deliver_to("table", table.clone()).await?;
    assert!(shop.deliver_to("table", table.clone()).await.is_err());
    table.lock().is_down = true;
    shop.commit(Batch::new().put("kept", "1").put_for("brief", "1", Duration::from_secs(600))).await?;
    assert!(sites.settle().await.unwrap_err().to_string().contains("the table is down"));
    table.lock().is_down = false;
    sites.settle().await?;

    sites.restart("eu").await?;
    assert!(shop.deliver_to("other", table.clone()).await.unwrap_err().is_shutting_down());
    sites["eu"].tree("shop").await?.deliver_to("table", table.clone()).await?;
    sleep(Duration::from_secs(600)).await;
    assert_eq!(table.lock().call_sizes, [2, 1]);
    assert!(table.lock().rows.keys().eq(["kept"]));
    assert_eq!(sites["eu"].problems(), []);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_bad_value_holds_up_a_typed_destination_until_it_is_replaced() -> Result<(), BoxError> {
    let (sites, table) = (TestSites::open(&["eu"], &["shop"]).await?, Table::<u32>::default());
    let shop = sites["eu"].tree("shop").await?;
    shop.typed("n/").deliver_to("table", table.clone()).await?;
    shop.commit(Batch::new().put("other", "text").put("n/a", "\"secret\"").put("n/b", "2")).await?;
    let error = sites.settle().await.unwrap_err().to_string();
    assert!(error.contains("n/a") && !error.contains("secret"), "{error}");
    shop.put("n/a", "1").await?;
    sites.settle().await?;
    assert_eq!(table.lock().rows, [("a".into(), 1), ("b".into(), 2)].into());
    Ok(())
}
