//! [`check`], which tests whether a store gives the guarantees that a site depends on.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tidewire_core::random::Random;
use tokio::time::Instant;

use super::contract::{Store, Swapped, Tag};
use super::error::{StoreError, StoreErrorKind};
use super::report::{CheckReport, CheckStep, RequestLatency};
use super::request::RequestKind;

const FOLDER: &str = "checks/";
const SMALL_BYTES: usize = 1024;
/// Larger than a full journal slot, and than the request limit of many proxies.
const LARGE_BYTES: usize = 8 << 20;

const CREATE: &str = "only one writer creates an object";
const REPLACE: &str = "only one writer replaces a version";
const READ: &str = "a read sees the latest write";
const DELETE: &str = "a deleted object is gone";
const LARGE: &str = "an object of 8 MiB is stored intact";

/// How thoroughly [`check`] tests a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckDepth {
    /// About 20 requests, for the start of a node.
    Short,
    /// About 500 requests and one large object, for an operator.
    Full,
}

/// Races writers on both kinds of condition, reads after each write, and measures latency.
///
/// The check writes objects with random names in the folder `checks/`, and deletes them again. Several checks can run
/// at once, also on a store that is in use.
///
/// # Errors
/// Fails if a request fails before any guarantee is broken. A store that breaks a guarantee gives a report that has not
/// [`passed`](CheckReport::passed).
pub async fn check(store: &dyn Store, depth: CheckDepth, random: &Random) -> Result<CheckReport, StoreError> {
    let (rounds, writers, names) = match depth {
        CheckDepth::Short => (1, 4, &[CREATE, REPLACE, READ, DELETE][..]),
        CheckDepth::Full => (20, 8, &[CREATE, REPLACE, READ, DELETE, LARGE][..]),
    };
    let id = random.next_u64();
    let objects: Vec<String> = (0..rounds).map(|round| format!("{FOLDER}{id:016x}-{round}")).collect();
    let steps = names.iter().map(|&name| CheckStep { name, failure: None }).collect();
    let mut checker = Checker { store, random, writers, steps, samples: Vec::new() };
    if let Err(error) = checker.run(&objects, depth).await {
        // Best effort, and concurrent so that a store that is down costs only one more timeout.
        join_all(objects.iter().map(|name| store.delete(name))).await;
        // A store that lets writers overlap may then fail to read their object. The broken guarantee matters more.
        checker.steps.retain(|step| step.failure.is_some());
        if checker.steps.is_empty() {
            return Err(error);
        }
    }
    let latencies = RequestKind::ALL.into_iter().filter_map(|kind| checker.latency(kind)).collect();
    Ok(CheckReport { location: store.location(), steps: checker.steps, latencies })
}

struct Checker<'a> {
    store: &'a dyn Store,
    random: &'a Random,
    writers: usize,
    steps: Vec<CheckStep>,
    samples: Vec<(RequestKind, Duration)>,
}

impl Checker<'_> {
    async fn run(&mut self, objects: &[String], depth: CheckDepth) -> Result<(), StoreError> {
        let store = self.store;
        let mut first_tags = Vec::new();
        for name in objects {
            self.expect_object(READ, name, None).await?;
            first_tags.push(self.race(CREATE, name, None).await?);
        }
        self.wait_before_rewrite().await;
        for (name, tag) in objects.iter().zip(&first_tags).filter(|(_, tag)| tag.is_some()) {
            self.race(REPLACE, name, tag.clone()).await?;
        }
        self.wait_before_rewrite().await;
        for (name, tag) in objects.iter().zip(first_tags) {
            self.expect_refusal(CREATE, name, None, "a write for a new object replaced an existing one")
                .await?;
            if tag.is_some() {
                self.expect_refusal(REPLACE, name, tag, "a write for an outdated version succeeded").await?;
            }
            let bytes = self.content(SMALL_BYTES);
            self.timed(RequestKind::Put, store.put(name, bytes.clone())).await?;
            self.expect_object(READ, name, Some(&bytes)).await?;
        }
        // A listing may lag, so this only shows that it is permitted.
        self.timed(RequestKind::List, store.list(FOLDER, "")).await?;
        if let (CheckDepth::Full, Some(name)) = (depth, objects.first()) {
            self.wait_before_rewrite().await;
            let bytes = self.content(LARGE_BYTES);
            store.put(name, bytes.clone()).await?;
            if store.get(name).await?.is_none_or(|(read, _)| read != bytes) {
                self.fail(LARGE, "a large object was read back with different bytes");
            }
        }
        self.wait_before_rewrite().await;
        for name in objects {
            self.timed(RequestKind::Delete, store.delete(name)).await?;
            self.expect_object(DELETE, name, None).await?;
        }
        Ok(())
    }

    /// Google Cloud Storage allows one write per second to each object.
    async fn wait_before_rewrite(&self) {
        if self.store.location().starts_with("gs://") {
            tokio::time::sleep(Duration::from_millis(1100)).await;
        }
    }

    /// Sends concurrent swaps with the same condition, and returns the tag that the object has afterwards.
    async fn race(&mut self, step: &str, name: &str, seen: Option<Tag>) -> Result<Option<Tag>, StoreError> {
        let store = self.store;
        let contents: Vec<Bytes> = (0..self.writers).map(|_| self.content(SMALL_BYTES)).collect();
        let results =
            join_all(contents.iter().map(|bytes| store.swap(name, seen.clone(), bytes.clone()))).await;
        let (mut winners, mut temporary_error) = (Vec::new(), None);
        for (bytes, result) in contents.iter().zip(results) {
            match result {
                Ok(Swapped::Written(tag)) => winners.push((bytes, tag)),
                Ok(Swapped::Refused) => {}
                // Cloud stores may tell the losers of a race to try again.
                Err(error) if error.kind() == StoreErrorKind::Unavailable => temporary_error = Some(error),
                Err(error) => return Err(error),
            }
        }
        match (winners.as_slice(), temporary_error) {
            ([], Some(error)) => return Err(error),
            ([(bytes, written)], _) => {
                let read = self.expect_object(READ, name, Some(bytes)).await?;
                if read.as_ref() != Some(written) {
                    self.fail(READ, "a read returned a different version than the write before it");
                }
                return Ok(read);
            }
            _ => {}
        }
        let (count, writers) = (winners.len(), self.writers);
        self.fail(
            step,
            &format!("{count} of {writers} concurrent conditional writes succeeded instead of one"),
        );
        Ok(store.get(name).await?.map(|(_, tag)| tag))
    }

    async fn expect_refusal(
        &mut self,
        step: &str,
        name: &str,
        seen: Option<Tag>,
        failure: &str,
    ) -> Result<(), StoreError> {
        let (store, bytes) = (self.store, self.content(SMALL_BYTES));
        if self.timed(RequestKind::Swap, store.swap(name, seen, bytes)).await? != Swapped::Refused {
            self.fail(step, failure);
        }
        Ok(())
    }

    /// Reads an object, compares it with `expected`, and returns its tag.
    async fn expect_object(
        &mut self,
        step: &str,
        name: &str,
        expected: Option<&Bytes>,
    ) -> Result<Option<Tag>, StoreError> {
        let store = self.store;
        let (bytes, tag) = self.timed(RequestKind::Get, store.get(name)).await?.unzip();
        match (bytes.as_ref(), expected) {
            (Some(_), None) => self.fail(step, "a read returned an object that should not exist"),
            (None, Some(_)) => self.fail(step, "a read did not find an object that had just been written"),
            (read, _) if read != expected => {
                self.fail(step, "a read did not return the bytes of the latest write")
            }
            _ => {}
        }
        Ok(tag)
    }

    async fn timed<T>(&mut self, kind: RequestKind, request: impl Future<Output = T>) -> T {
        let start = Instant::now();
        let result = request.await;
        self.samples.push((kind, start.elapsed()));
        result
    }

    fn fail(&mut self, step: &str, failure: &str) {
        if let Some(step) = self.steps.iter_mut().find(|known| known.name == step) {
            step.failure.get_or_insert_with(|| failure.to_owned());
        }
    }

    /// Returns bytes that differ from those of every other write.
    fn content(&self, length: usize) -> Bytes {
        self.random.next_u64().to_le_bytes().repeat(length / 8).into()
    }

    fn latency(&self, kind: RequestKind) -> Option<RequestLatency> {
        let samples = self.samples.iter().filter(|(sampled, _)| *sampled == kind);
        let mut millis: Vec<f64> = samples.map(|(_, duration)| duration.as_secs_f64() * 1000.0).collect();
        millis.sort_by(f64::total_cmp);
        let max_ms = *millis.last()?;
        Some(RequestLatency { kind, requests: millis.len(), median_ms: millis[millis.len() / 2], max_ms })
    }
}
