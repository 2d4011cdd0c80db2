//! Tests of resending keys to a sink that fails, or that delivers only some keys.

use async_trait::async_trait;

use super::{Bench, seconds};
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::{Batch, Cursor, KeyRange};
use crate::sink::{Sink, SinkCall, SinkContext, SinkFault};

/// Delivers keys with an even number.
struct Even(Box<dyn Sink>);

#[async_trait]
impl Sink for Even {
    fn wants(&self, key: &[u8]) -> bool {
        key.last().is_some_and(|digit| digit % 2 == 0)
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.0.resume(ctx).await
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        assert!(batch.rows().iter().all(|row| self.wants(&row.key)), "a row that it does not deliver");
        self.0.write(batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        self.0.durable().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.0.sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.0.close().await
    }
}

#[tokio::test(start_paused = true)]
async fn only_keys_that_a_sink_delivers_count_as_sent() {
    let bench = Bench::new();
    bench.put(0, 10);
    let even: Box<dyn Sink> = Box::new(Even(Box::new(bench.destination.sink())));
    let sink = bench.spawn_with("out", Box::new(bench.faults.wrap(even))).await;
    seconds(3).await;
    for (keys, sent) in [(KeyRange::one("k3"), 0), (KeyRange::one("k4"), 1), (KeyRange::with_prefix("k"), 5)]
    {
        assert_eq!(sink.resend(keys.clone()).await.expect("answered").keys, sent, "{keys:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_successful_resend_ends_a_series_of_failures() {
    let bench = Bench::new();
    bench.put(0, 1);
    let sink = bench.spawn("out").await;
    seconds(3).await;
    let runs = bench.faults.calls(SinkCall::Resume);
    bench.faults.order_next(SinkCall::Sync, 1, SinkFault::Fail(SinkErrorKind::Transient));
    assert_eq!(sink.resend(KeyRange::one("k0")).await.expect("retried").keys, 1);
    assert!(bench.faults.calls(SinkCall::Resume) > runs, "the first attempt has failed");
    assert_eq!(sink.status().failures, 0);
}
