//! Tests of the notices about losses in a store that a node might miss.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::disk::MemDisk;
use tidewire_site::protocol::Descriptor;
use tidewire_site::store::{MemStore, Store, StoreError, StoreErrorKind, Swapped, Tag};
use tokio::time::{sleep, timeout};

use super::rig::{Rig, config, put, within};
use crate::config::{ClusterConfig, SiteSettings};
use crate::site::InitOptions;
use crate::status::problem_kinds::{LOSS_CHECK_UNAVAILABLE, STORE_NOT_SYNCHRONOUS};
use crate::status::{Health, HealthProblem, HealthState, ProblemKind};

struct ReplicatedStore {
    objects: MemStore,
    is_asynchronous: Mutex<Result<bool, StoreErrorKind>>,
}

#[async_trait::async_trait]
impl Store for ReplicatedStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.objects.put(name, bytes).await
    }

    async fn swap(&self, name: &str, seen: Option<Tag>, bytes: Bytes) -> Result<Swapped, StoreError> {
        self.objects.swap(name, seen, bytes).await
    }

    async fn get(&self, name: &str) -> Result<Option<(Bytes, Tag)>, StoreError> {
        self.objects.get(name).await
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.objects.delete(name).await
    }

    async fn list(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        self.objects.list(prefix, after).await
    }

    async fn replicates_asynchronously(&self) -> Result<bool, StoreError> {
        self.is_asynchronous.lock().map_err(|kind| StoreError::new(kind, "injected"))
    }

    fn location(&self) -> String {
        self.objects.location()
    }
}

#[track_caller]
fn assert_notice(problems: &[HealthProblem], expected: Option<ProblemKind>) {
    assert_eq!(problems.len(), usize::from(expected.is_some()), "{problems:?}");
    assert!(
        expected.is_none_or(|kind| problems[0].is(kind) && !problems[0].blocks_readiness),
        "{problems:?}"
    );
    assert_eq!(Health::of(problems).state, HealthState::Ok);
}

#[tokio::test(start_paused = true)]
async fn an_owner_gives_a_notice_while_its_store_replicates_asynchronously() {
    let rig = Rig::empty();
    let store =
        Arc::new(ReplicatedStore { objects: MemStore::new(), is_asynchronous: Mutex::new(Ok(false)) });
    let settings = || ClusterConfig { site: Some(SiteSettings::new("database", "a")), ..config("a") };
    let builder = || rig.builder(settings()).named_store("database", store.clone());
    builder().init_site(InitOptions::default()).await.expect("the site is created");
    let cluster = within(60, builder().open()).await.expect("it opens");
    for (result, expected) in [
        (Ok(true), Some(STORE_NOT_SYNCHRONOUS)),
        (Err(StoreErrorKind::Unavailable), Some(STORE_NOT_SYNCHRONOUS)),
        (Err(StoreErrorKind::Denied), Some(LOSS_CHECK_UNAVAILABLE)),
        (Ok(false), None),
    ] {
        *store.is_asynchronous.lock() = result;
        sleep(Duration::from_secs(61)).await;
        put(&cluster, "key").await;
        assert_notice(&cluster.problems(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_standby_that_cannot_check_the_store_gives_a_notice_until_it_restarts() {
    let (rig, disk) = (Rig::new().await, Arc::new(MemDisk::new()));
    let builder = || rig.builder(config("a")).disk(disk.clone());
    let first = within(60, builder().open()).await.expect("it opens");
    put(&first, "key").await;
    first.shutdown().await.expect("a handover");
    drop(first);
    rig.open(config("b")).await.shutdown().await.expect("a handover");
    // Release 0.3 writes the descriptor without its history.
    let stored = rig.first.peek("eu/descriptor").expect("it exists");
    rig.first.insert("eu/descriptor", Descriptor::decode(&stored).expect("it is valid").encode());
    let owner = rig.open(config("c")).await;
    for expected in [Some(LOSS_CHECK_UNAVAILABLE), None] {
        let standby = builder().node().await.expect("the settings are valid");
        assert!(timeout(Duration::from_secs(70), Box::pin(standby.acquire())).await.is_err());
        assert_notice(&standby.problems(), expected);
        assert_notice(&owner.problems(), expected);
        standby.close().await;
    }
}
