//! The conformance suite and the check notice stores that break one rule each.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::tasks::panic_text;

use crate::store::*;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Defect {
    IgnoresAbsence,
    IgnoresTags,
    /// Checks the condition and writes in two steps.
    RacySwap,
    CachesReads,
    PeeksEarly,
    SkipsMissing,
    KeepsDeleted,
    TruncatesLarge,
    ListsUnsorted,
    ListsFromStart,
}

struct BrokenStore {
    defect: Defect,
    inner: MemStore,
    cache: Mutex<BTreeMap<String, (Bytes, Tag)>>,
}

impl BrokenStore {
    fn new(defect: Defect) -> Self {
        Self { defect, inner: MemStore::new(), cache: Mutex::default() }
    }
}

#[async_trait]
impl Store for BrokenStore {
    async fn put(&self, name: &str, mut bytes: Bytes) -> Result<(), StoreError> {
        if self.defect == Defect::TruncatesLarge {
            bytes.truncate(1 << 20);
        }
        self.inner.put(name, bytes).await
    }

    async fn put_then_peek(
        &self,
        name: &str,
        bytes: Bytes,
        other: &str,
    ) -> Result<Option<Bytes>, StoreError> {
        let early = self.inner.peek(other).filter(|_| self.defect == Defect::PeeksEarly);
        self.put(name, bytes).await.map(|()| early)
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        let current = || self.inner.peek(name).map(|bytes| Tag::checksum(&bytes));
        let seen = match (self.defect, &seen) {
            (Defect::IgnoresAbsence, None) | (Defect::IgnoresTags, Some(_)) => current(),
            (Defect::RacySwap, _) if current() == seen => {
                tokio::task::yield_now().await;
                current()
            }
            _ => seen,
        };
        self.inner.swap(name, seen, bytes).await
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        let object = self.inner.get(name).await?;
        if self.defect != Defect::CachesReads {
            return Ok(object);
        }
        Ok(object.map(|object| self.cache.lock().entry(name.to_owned()).or_insert(object).clone()))
    }

    async fn get_many(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let mut objects = self.inner.get_many(names).await?;
        objects.retain(|object| object.is_some() || self.defect != Defect::SkipsMissing);
        Ok(objects)
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        if self.defect == Defect::KeepsDeleted { Ok(()) } else { self.inner.delete(name).await }
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        let mut names =
            self.inner.list(prefix, if self.defect == Defect::ListsFromStart { "" } else { after }).await?;
        if self.defect == Defect::ListsUnsorted {
            names.reverse();
        }
        Ok(names)
    }

    fn location(&self) -> String {
        self.inner.location()
    }
}

#[tokio::test]
async fn the_conformance_suite_names_each_broken_rule() {
    for (defect, rule) in [
        (Defect::IgnoresAbsence, "must not replace one"),
        (Defect::IgnoresTags, "must refuse an outdated tag"),
        (Defect::RacySwap, "8 of 8 concurrent conditional writes"),
        (Defect::CachesReads, "must return the latest put"),
        (Defect::KeepsDeleted, "a deleted object must read as None"),
        (Defect::TruncatesLarge, "a large object was read back with different bytes"),
        (Defect::PeeksEarly, "a peek must come after its put"),
        (Defect::SkipsMissing, "with None for a missing one"),
        (Defect::ListsUnsorted, "in byte order"),
        (Defect::ListsFromStart, "must start after"),
    ] {
        let panic = AssertUnwindSafe(store_conformance(&BrokenStore::new(defect))).catch_unwind().await;
        let message = panic_text(panic.expect_err("the store is broken").as_ref());
        assert!(message.contains(rule), "{defect:?}: {message}");
    }
}

#[tokio::test]
async fn the_short_check_refuses_each_store_that_could_lose_writes() {
    for (defect, step) in [
        (Defect::IgnoresAbsence, "only one writer creates an object"),
        (Defect::IgnoresTags, "only one writer replaces a version"),
        (Defect::RacySwap, "only one writer creates an object"),
        (Defect::CachesReads, "a read sees the latest write"),
        (Defect::KeepsDeleted, "a deleted object is gone"),
    ] {
        let report =
            check(&BrokenStore::new(defect), CheckDepth::Short, &Random::from_seed(1)).await.unwrap();
        assert!(report.to_string().contains(&format!("FAILED  {step}")), "{defect:?}: {report}");
        assert!(report.to_result().unwrap_err().to_string().contains("not safe for a site"));
    }
}

#[tokio::test]
async fn every_wrapper_passes_a_read_of_several_objects_on() {
    let faulty = FaultyStore::new(Arc::new(BrokenStore::new(Defect::SkipsMissing)), 1);
    let named =
        NamedStore { name: "main".to_owned(), store: Arc::new(PrefixedStore::new(Arc::new(faulty), "eu")) };
    let store = Patience::default().wrap(&StoreMetrics::new(&Metrics::default()).wrap(&named)).store;
    store.put("b", "x".into()).await.unwrap();
    // Only the innermost store's own method leaves out the missing object.
    assert_eq!(store.get_many(&["a", "b"].map(String::from)).await.unwrap(), [Some(Bytes::from("x"))]);
}
