//! [`RecentWrites`]: waits out the limit of one write per second and object.
//!
//! Cloudflare R2 and Google Cloud Storage reject a write that follows the previous one too soon, with status 429. Such a
//! request had no effect, so it is safe to repeat. A store that throttles for any other reason gets no extra request.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::failure::Failure;

const WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a write is remembered. This includes time for the next one to be rejected.
const REMEMBERED: Duration = Duration::from_secs(3);

struct Write {
    name: String,
    sent_at: Instant,
    ended_at: Instant,
}

/// The writes that a store has processed in the last few seconds, oldest first.
#[derive(Default)]
pub(super) struct RecentWrites(Mutex<VecDeque<Write>>);

impl RecentWrites {
    /// Sends a write of `name`, and repeats it up to twice if it followed this client's previous one too soon.
    pub(super) async fn send<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        name: &str,
        send: impl Fn() -> F,
    ) -> Result<T, Failure> {
        let mut repeats = 0;
        loop {
            let sent_at = Instant::now();
            let result = send().await;
            match &result {
                Err(failure) if failure.is_rate_limit() && repeats < 2 => {
                    let Some(allowed_at) = self.next_chance(name, sent_at) else { return result };
                    repeats += 1;
                    sleep_until(allowed_at).await;
                }
                Err(failure) if !failure.is_failed_condition() => return result,
                _ => {
                    self.record(name, sent_at);
                    return result;
                }
            }
        }
    }

    /// Returns when to repeat a write that was sent at `rejected`, or `None` if no recent write explains the rejection.
    fn next_chance(&self, name: &str, rejected: Instant) -> Option<Instant> {
        let writes = self.0.lock();
        let previous = writes.iter().rev().find(|write| write.name == name)?;
        // The store counts from some moment between these two. Always waiting for the later one would add the latency to
        // each renewal of a lease, so that the renewals would fall further and further behind.
        [previous.sent_at, previous.ended_at]
            .into_iter()
            .map(|at| at + WRITE_INTERVAL)
            .find(|at| *at > rejected)
    }

    fn record(&self, name: &str, sent_at: Instant) {
        let mut writes = self.0.lock();
        while writes.front().is_some_and(|write| write.ended_at.elapsed() > REMEMBERED) {
            writes.pop_front();
        }
        writes.push_back(Write { name: name.to_owned(), sent_at, ended_at: Instant::now() });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use async_trait::async_trait;
    use bytes::Bytes;
    use hyper::StatusCode;
    use tidewire_core::random::Random;
    use tidewire_site::store::{CheckDepth, MemStore, Store, StoreError, Swapped, Tag, check};
    use tokio::time::sleep;

    use super::*;

    fn too_many_requests() -> Failure {
        Failure::from_response(StatusCode::TOO_MANY_REQUESTS, b"")
    }

    /// A store with the limit, and its client. Even refused swaps and deletes count as writes.
    #[derive(Default)]
    struct LimitedStore {
        objects: MemStore,
        written_at: Mutex<BTreeMap<String, Instant>>,
        recent: RecentWrites,
    }

    impl LimitedStore {
        async fn admit(&self, name: &str) -> Result<(), StoreError> {
            let request = || async {
                sleep(Duration::from_millis(150)).await;
                let previous = self.written_at.lock().get(name).copied();
                let is_allowed = previous.is_none_or(|at| at.elapsed() >= WRITE_INTERVAL);
                if is_allowed {
                    self.written_at.lock().insert(name.to_owned(), Instant::now());
                }
                sleep(Duration::from_millis(150)).await;
                is_allowed.then_some(()).ok_or_else(too_many_requests)
            };
            let result = self.recent.send(name, request).await;
            result.map_err(|failure| StoreError::new(failure.kind(), failure.to_string()))
        }
    }

    #[async_trait]
    impl Store for LimitedStore {
        async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
            self.admit(name).await?;
            self.objects.put(name, bytes).await
        }

        async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
            self.admit(name).await?;
            self.objects.swap(name, seen, bytes).await
        }

        async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
            self.objects.get(name).await
        }

        async fn delete(&self, name: &str) -> Result<(), StoreError> {
            self.admit(name).await?;
            self.objects.delete(name).await
        }

        async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
            self.objects.list(prefix, after).await
        }

        fn location(&self) -> String {
            "s3://bucket".to_owned()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_with_the_limit_passes_the_check() {
        for depth in [CheckDepth::Short, CheckDepth::Full] {
            let report = check(&LimitedStore::default(), depth, &Random::from_seed(1)).await.unwrap();
            assert!(report.passed(), "{report:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_renewals_of_a_lease_recover_from_a_write_that_had_to_wait() {
        let store = LimitedStore::default();
        store.admit("lease").await.unwrap();
        let mut took = Duration::ZERO;
        for _ in 0..10 {
            let start = Instant::now();
            store.admit("lease").await.unwrap();
            took = start.elapsed();
            sleep_until(start + Duration::from_millis(1_250)).await;
        }
        assert!(took < Duration::from_millis(700), "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_that_throttles_everything_gets_no_storm_of_requests() {
        let (recent, requests) = (RecentWrites::default(), AtomicUsize::new(0));
        let throttled = || async {
            requests.fetch_add(1, Ordering::Relaxed);
            Err::<(), _>(too_many_requests())
        };
        recent.send("a", || async { Ok(()) }).await.unwrap();
        for (name, total) in [("b", 1), ("a", 3), ("a", 4)] {
            recent.send(name, throttled).await.unwrap_err();
            assert_eq!(requests.load(Ordering::Relaxed), total);
        }
    }
}
