//! Destinations, and the sink that runs them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tidewire::plugin::testing::{DeliveredChange, SinkRig, sink_conformance, sink_range_deletes};
use tidewire::plugin::{DestinationSink, Sink, async_trait};
use tidewire::prelude::*;
use tidewire::{ErrorKind, Start};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Default)]
struct Table<T>(Arc<Mutex<Contents<T>>>);

#[derive(Default)]
struct Contents<T> {
    rows: BTreeMap<Bytes, T>,
    call_sizes: Vec<usize>,
    is_down: bool,
    /// How long a call takes.
    delay: Duration,
}

/// An error whose message leaves out its cause, as those of most clients do.
#[derive(Debug)]
struct CausedError(&'static str, Option<Box<Self>>);

impl std::fmt::Display for CausedError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for CausedError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.1.as_deref().map(|cause| cause as _)
    }
}

impl<T> Table<T> {
    fn lock(&self) -> MutexGuard<'_, Contents<T>> {
        self.0.lock().expect("not poisoned")
    }
}

impl<T: Send + 'static> Destination<T> for Table<T> {
    async fn apply(&mut self, updates: Vec<Update<T>>) -> Result<(), BoxError> {
        let delay = self.lock().delay;
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let mut table = self.lock();
        if table.is_down {
            let refusal = CausedError("no connection", Some(Box::new(CausedError("port closed", None))));
            return Err(CausedError("the table is down", Some(Box::new(refusal))).into());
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
    assert!(error.contains("n/a") && error.contains("expected u32") && !error.contains("secret"), "{error}");
    shop.put("n/a", "1").await?;
    sites.settle().await?;
    assert_eq!(table.lock().rows, [("a".into(), 1), ("b".into(), 2)].into());
    Ok(())
}

async fn shop<T: Default>() -> Result<(TestSites, Tree, Table<T>), BoxError> {
    let sites = TestSites::open(&["eu"], &["shop"]).await?;
    let shop = sites["eu"].tree("shop").await?;
    Ok((sites, shop, Table::default()))
}

async fn put_rows(shop: &Tree, thousands: usize) -> Result<(), BoxError> {
    for first in 0..thousands {
        let mut batch = Batch::new();
        (0..1_000).for_each(|second| _ = batch.put(format!("k{first}/{second}"), "v"));
        shop.commit(batch).await?;
    }
    Ok(())
}

/// Writes a value that is no JSON, and lets the tree lose it in one of several ways.
pub(crate) async fn write_bad_value_and_remove_it(
    shop: &Tree,
    key: &'static str,
    remedy: &str,
) -> Result<(), BoxError> {
    match remedy {
        "expiry" => _ = shop.commit(Batch::new().put_for(key, "bad", 5 * SECOND)).await?,
        "same batch" => _ = shop.commit(Batch::new().put(key, "bad").delete(key)).await?,
        _ => _ = shop.put(key, "bad").await?,
    }
    sleep(2 * SECOND).await;
    match remedy {
        "delete" => _ = shop.delete(key).await?,
        "range" => _ = shop.delete_range(key, format!("{key}z")).await?,
        "new deadline" => _ = shop.expire(key, SECOND).await?,
        _ => {}
    }
    sleep(5 * SECOND).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_bad_value_holds_up_no_destination_once_the_tree_has_lost_it() -> Result<(), BoxError> {
    for remedy in ["delete", "range", "expiry", "new deadline", "same batch"] {
        let (sites, shop, table) = shop::<u32>().await?;
        shop.typed("n/").deliver_to("table", table.clone()).await?;
        shop.put("n/bad", "1").await?;
        sites.settle().await?;
        write_bad_value_and_remove_it(&shop, "n/bad", remedy).await?;
        shop.commit(Batch::new().put("n/good", "bad").put("n/good", "2")).await?;
        sites.settle().await.map_err(|error| format!("{remedy}: {error}"))?;
        assert_eq!(table.lock().rows, [("good".into(), 2)].into(), "{remedy}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn health_has_every_cause_of_an_error() -> Result<(), BoxError> {
    let (sites, shop, table) = shop::<Bytes>().await?;
    table.lock().is_down = true;
    shop.deliver_to("table", table).await?;
    shop.put("key", "1").await?;
    sleep(100 * SECOND).await;
    let problem = sites["eu"].problems().remove(0);
    assert!(
        problem.description.ends_with("failed: the table is down: no connection: port closed"),
        "{problem}"
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_advice_for_a_hung_call_ends_it() -> Result<(), BoxError> {
    let (sites, shop, table) = shop::<Bytes>().await?;
    table.lock().delay = 100_000 * SECOND;
    shop.deliver_to("table", table.clone()).await?;
    shop.put("key", "1").await?;
    sleep(60 * SECOND).await;
    table.lock().delay = Duration::ZERO;
    let problem = sites["eu"].problems().remove(0);
    assert!(problem.to_string().contains("`tidewire sinks restart table --tree shop`"), "{problem}");
    sites["eu"].restart_sink("shop", "table")?;
    sites.settle().await?;
    assert_eq!((table.lock().rows.len(), sites["eu"].problems()), (1, Vec::new()));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_delivers_to_a_destination_or_sink_that_was_just_attached() -> Result<(), BoxError> {
    let ((sites, shop, table), other) = (shop::<Bytes>().await?, Table::default());
    put_rows(&shop, 2).await?;
    shop.deliver_to("table", table.clone()).await?;
    sites["eu"].add_sink("shop", "other", DestinationSink::new(other.clone())).await?;
    let plain = tidewire::plugin::testing::MemDestination::new();
    sites["eu"].add_sink("shop", "plain", plain.sink()).await?;
    sites["eu"].shutdown().await?;
    assert_eq!([table.lock().rows.len(), other.lock().rows.len(), plain.held().len()], [2_000; 3]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_finishes_a_slow_snapshot() -> Result<(), BoxError> {
    let (sites, shop, table) = shop::<Bytes>().await?;
    shop.deliver_to("table", table.clone()).await?;
    put_rows(&shop, 4).await?;
    sites.settle().await?;
    table.lock().rows.clear();
    table.lock().delay = 8 * SECOND;
    sites["eu"].reset_sink("shop", "table", Start::Beginning).await?;
    sites["eu"].shutdown().await?;
    assert_eq!(table.lock().rows.len(), 4_000);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_retries_a_destination_that_is_backing_off() -> Result<(), BoxError> {
    let (sites, shop, table) = shop::<Bytes>().await?;
    table.lock().is_down = true;
    shop.deliver_to("table", table.clone()).await?;
    shop.put("key", "1").await?;
    sleep(600 * SECOND).await;
    table.lock().is_down = false;
    sites["eu"].shutdown().await?;
    assert_eq!(table.lock().rows.len(), 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_gives_up_on_a_destination_that_fails_hangs_or_is_too_slow() -> Result<(), BoxError> {
    for (is_down, delay, limit) in [(true, 0, 10), (false, 100_000, 40), (false, 20, 85)] {
        let (mut sites, shop, table) = shop::<Bytes>().await?;
        table.lock().is_down = is_down;
        table.lock().delay = delay * SECOND;
        put_rows(&shop, 6).await?;
        shop.deliver_to("table", table.clone()).await?;
        timeout(limit * SECOND, sites["eu"].shutdown()).await??;
        assert!(table.lock().rows.len() < 6_000);

        table.lock().is_down = false;
        table.lock().delay = Duration::ZERO;
        sites.restart("eu").await?;
        sites["eu"].tree("shop").await?.deliver_to("table", table.clone()).await?;
        sites.settle().await?;
        assert_eq!(table.lock().rows.len(), 6_000);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_wait_for_a_destination_ends_when_it_has_the_token() -> Result<(), BoxError> {
    let (sites, table) = (TestSites::open(&["eu", "us"], &["shop"]).await?, Table::<u32>::default());
    let (eu, us) = (sites["eu"].tree("shop").await?, sites["us"].tree("shop").await?);
    let wait = async |name| sites["us"].wait_for_sink("shop", name, &eu.current_token(), 100 * SECOND).await;
    table.lock().delay = 3 * SECOND;
    us.typed("n/").deliver_to("table", table.clone()).await?;
    eu.put("n/a", "1").await?;
    eu.typed::<u32>("n/").update("a", |value| *value += 1).await?;
    eu.put("other", "text").await?;
    wait("table").await?;
    assert_eq!(table.lock().rows, [("a".into(), 2)].into());

    // A snapshot starts at the end of the log.
    table.lock().rows.clear();
    sites["us"].reset_sink("shop", "table", Start::Beginning).await?;
    wait("table").await?;
    assert_eq!(table.lock().rows.len(), 1);

    table.lock().is_down = true;
    eu.put("n/b", "1").await?;
    let error = wait("table").await.unwrap_err();
    assert!(error.is_timeout() && error.to_string().contains("the table is down"), "{error}");
    assert_eq!(wait("unknown").await.unwrap_err().kind(), ErrorKind::NotFound);
    let (waited, stopped) = tokio::join!(wait("table"), sites["us"].shutdown());
    assert!(waited.unwrap_err().is_shutting_down());
    Ok(stopped?)
}
