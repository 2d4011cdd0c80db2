//! The slow network and the paused processes of the randomized model.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::random::Random;
use tokio::time::{Instant, sleep, sleep_until};

use super::rig::ms;
use crate::store::{Latency, Store, StoreError, Swapped, Tag};

/// What delays one node. A paused node neither sends nor receives anything, although its timers still fire.
pub(super) struct Delays {
    random: Random,
    paused_until: Mutex<Instant>,
    is_healed: AtomicBool,
}

impl Delays {
    pub(super) fn new(random: Random) -> Arc<Self> {
        Arc::new(Self { random, paused_until: Mutex::new(Instant::now()), is_healed: AtomicBool::new(false) })
    }

    pub(super) fn pause(&self, millis: u64) {
        *self.paused_until.lock() = Instant::now() + ms(millis);
    }

    pub(super) fn heal(&self) {
        self.is_healed.store(true, Ordering::Relaxed);
    }

    pub(super) async fn until_awake(&self) {
        let until = *self.paused_until.lock();
        if until > Instant::now() {
            sleep_until(until).await;
        }
    }

    async fn deliver<T>(&self, request: impl Future<Output = T>) -> T {
        self.until_awake().await;
        let response = request.await;
        if !self.is_healed.load(Ordering::Relaxed) && self.random.chance(0.08) {
            sleep(ms(self.random.below(4_000))).await;
        }
        self.until_awake().await;
        response
    }
}

/// A store whose responses sometimes take seconds, as seen by a node that is sometimes paused.
pub(super) struct DelayedStore(pub(super) Arc<dyn Store>, pub(super) Arc<Delays>);

#[async_trait]
impl Store for DelayedStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.1.deliver(self.0.put(name, bytes)).await
    }

    async fn put_then_peek(
        &self,
        name: &str,
        bytes: Bytes,
        other: &str,
    ) -> Result<Option<Bytes>, StoreError> {
        self.put(name, bytes).await?;
        // Both ways to confirm a slot occur, in any order.
        if self.1.random.chance(0.5) { Ok(self.get(other).await?.map(|(bytes, _)| bytes)) } else { Ok(None) }
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        self.1.deliver(self.0.swap(name, seen, bytes)).await
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        self.1.deliver(self.0.get(name)).await
    }

    async fn get_many(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        // A store may end its response after any object.
        let count = names.len().min(1 + self.1.random.below(64) as usize);
        self.1.deliver(self.0.get_many(&names[..count])).await
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.1.deliver(self.0.delete(name)).await
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        self.1.deliver(self.0.list(prefix, after)).await
    }

    fn location(&self) -> String {
        self.0.location()
    }

    fn latency(&self) -> Latency {
        self.0.latency()
    }
}
