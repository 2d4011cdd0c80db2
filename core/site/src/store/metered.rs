//! [`StoreMetrics`], which records the number, size and duration of a store's requests.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::metrics::Metrics;
use tidewire_core::metrics::series::{Counter, Histogram};
use tokio::time::Instant;

use super::contract::{Latency, NamedStore, Store, Swapped, Tag};
use super::error::StoreError;
use super::request::RequestKind;

tidewire_core::metrics! {
    /// The series of one kind of request to a store.
    struct RequestSeries by [store, kind] {
        /// Requests sent to a store. Cloud providers charge for each of them.
        requests: Counter = "tidewire_store_requests",
        /// Requests to a store that failed. A missing object or a refused swap is not a failure.
        failures: Counter = "tidewire_store_failures",
        /// Duration of a request to a store. This includes requests that failed or were abandoned.
        seconds: Histogram = "tidewire_store_request_seconds",
    }

    /// The traffic of a store in one direction.
    struct TrafficSeries by [store, direction] {
        /// Bytes written to or read from a store. The direction is `written` or `read`.
        bytes: Counter = "tidewire_store_bytes",
    }
}

/// The metric families of all stores.
#[derive(Clone, Debug)]
pub struct StoreMetrics(Metrics);

impl StoreMetrics {
    /// Reports to `metrics`.
    pub fn new(metrics: &Metrics) -> Self {
        Self(metrics.clone())
    }

    /// Returns the same store, with its requests recorded under its name.
    pub fn wrap(&self, named: &NamedStore) -> NamedStore {
        let store = Arc::new(self.meter(named.store.clone(), &named.name));
        NamedStore { name: named.name.clone(), store }
    }

    fn meter(&self, inner: Arc<dyn Store>, name: &str) -> MeteredStore {
        let series = RequestKind::ALL.map(|kind| RequestSeries::new(&self.0, [name, kind.as_str()]));
        let [written, read] =
            ["written", "read"].map(|direction| TrafficSeries::new(&self.0, [name, direction]).bytes);
        MeteredStore { inner, series, written, read }
    }
}

/// Records the duration when it is dropped, so that a request whose caller gave up still shows as slow.
struct RequestTimer<'a>(&'a Histogram, Instant);

impl Drop for RequestTimer<'_> {
    fn drop(&mut self) {
        self.0.observe(self.1.elapsed().as_secs_f64());
    }
}

/// Wraps a store and records its requests as metrics.
struct MeteredStore {
    inner: Arc<dyn Store>,
    series: [RequestSeries; 5],
    written: Counter,
    read: Counter,
}

impl MeteredStore {
    async fn record<T>(
        &self,
        kind: RequestKind,
        request: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        let series = &self.series[kind as usize];
        series.requests.inc();
        let _timer = RequestTimer(&series.seconds, Instant::now());
        request.await.inspect_err(|_| _ = series.failures.inc())
    }
}

#[async_trait]
impl Store for MeteredStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.written.inc_by(bytes.len() as u64);
        self.record(RequestKind::Put, self.inner.put(name, bytes)).await
    }

    async fn put_then_peek(
        &self,
        name: &str,
        bytes: Bytes,
        other: &str,
    ) -> Result<Option<Bytes>, StoreError> {
        self.written.inc_by(bytes.len() as u64);
        let peeked = self.record(RequestKind::Put, self.inner.put_then_peek(name, bytes, other)).await?;
        if let Some(bytes) = &peeked {
            self.series[RequestKind::Get as usize].requests.inc();
            self.read.inc_by(bytes.len() as u64);
        }
        Ok(peeked)
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        self.written.inc_by(bytes.len() as u64);
        self.record(RequestKind::Swap, self.inner.swap(name, seen, bytes)).await
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        let object = self.record(RequestKind::Get, self.inner.get(name)).await?;
        let length = object.as_ref().map_or(0, |(bytes, _)| bytes.len());
        self.read.inc_by(length as u64);
        tidewire_core::heap::count_shared_bytes(length);
        Ok(object)
    }

    async fn get_many(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let objects = self.record(RequestKind::Get, self.inner.get_many(names)).await?;
        let length: usize = objects.iter().flatten().map(Bytes::len).sum();
        self.read.inc_by(length as u64);
        tidewire_core::heap::count_shared_bytes(length);
        Ok(objects)
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.record(RequestKind::Delete, self.inner.delete(name)).await
    }

    async fn delete_many(&self, names: &[String]) -> Result<(), StoreError> {
        // Each object counts as a request, which is what it costs on a bucket.
        self.series[RequestKind::Delete as usize].requests.inc_by(names.len().saturating_sub(1) as u64);
        self.record(RequestKind::Delete, self.inner.delete_many(names)).await
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        self.record(RequestKind::List, self.inner.list(prefix, after)).await
    }

    async fn replicates_asynchronously(&self) -> Result<bool, StoreError> {
        self.inner.replicates_asynchronously().await
    }

    async fn synchronous_standbys(&self) -> Result<Option<String>, StoreError> {
        self.inner.synchronous_standbys().await
    }

    fn location(&self) -> String {
        self.inner.location()
    }

    fn latency(&self) -> Latency {
        self.inner.latency()
    }
}
