//! The conformance suite, which checks the requirements for a [`Source`] against the real system that it reads.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::sleep;

use super::SourceRig;
use crate::{Source, SourceState};

/// How long the suite gives a source to make a confirmation that it must not make.
const SETTLE: Duration = Duration::from_millis(300);
/// The number of batch boundaries from which the source has to resume.
const REWINDS: usize = 4;

/// Connects the suite to the system that a source reads, which must have no records at first.
#[async_trait]
pub trait SourceFixture: Send + Sync {
    /// Creates a source that reads the system from its beginning.
    fn source(&self) -> Box<dyn Source>;

    /// Commits a new record to the system, and returns the key and value that it must have in the tree. The `id` starts
    /// at 1 and rises with each call, and each record must have its own key.
    async fn produce(&self, id: u64) -> (Bytes, Bytes);

    /// Returns any value that changes when the system is told to discard records, or `None` if it never is.
    async fn acknowledged(&self) -> Option<Bytes> {
        None
    }
}

/// Checks every requirement of a [`Source`]. It takes a few seconds, and restarts the source about ten times.
///
/// # Panics
/// Panics with a message that names the requirement if the source violates one.
pub async fn check_source(fixture: impl SourceFixture) {
    let mut suite = Suite { fixture, rig: SourceRig::new().await, produced: Vec::new() };
    suite.check_existing_and_new_records().await;
    suite.check_restarts().await;
    suite.check_unconfirmed_positions().await;
    suite.check_reset().await;
}

struct Suite<F> {
    fixture: F,
    rig: SourceRig,
    produced: Vec<(Bytes, Bytes)>,
}

impl<F: SourceFixture> Suite<F> {
    async fn produce(&mut self, count: usize) {
        for _ in 0..count {
            self.produced.push(self.fixture.produce(self.produced.len() as u64 + 1).await);
        }
    }

    async fn wait_for(&self, requirement: &str, records: &[(Bytes, Bytes)]) {
        let has_all = |rig: &SourceRig| {
            let report = rig.report();
            assert_ne!(
                report.state,
                SourceState::Halted,
                "{requirement}: the source halted: {:?}",
                report.reason
            );
            records
                .iter()
                .all(|(key, value)| rig.tree().local_value(key).is_some_and(|found| found.value == value))
        };
        self.rig.wait_until(&format!("the tree has every record ({requirement})"), has_all).await;
    }

    /// Produces one more record, so that anything that the source repeats arrives before the check.
    async fn expect_each_once(&mut self, requirement: &str) {
        self.produce(1).await;
        self.wait_for(requirement, &self.produced).await;
        let history = self.rig.history().await;
        for (key, _) in &self.produced {
            let count = history.iter().filter(|(changed, value)| changed == key && value.is_some()).count();
            assert_eq!(count, 1, "{requirement}: the record {key:?} was written {count} times");
        }
    }

    async fn check_existing_and_new_records(&mut self) {
        self.produce(2).await;
        self.rig.start(self.fixture.source()).await;
        self.wait_for("a source reads existing records", &self.produced).await;
        self.produce(3).await;
        self.expect_each_once("a source follows new records").await;
    }

    async fn check_restarts(&mut self) {
        self.rig.start(self.fixture.source()).await;
        let is_running =
            |rig: &SourceRig| matches!(rig.report().state, SourceState::Running | SourceState::Halted);
        self.rig.wait_until("an idle source reports its phase", is_running).await;
        self.rig.stop().await;
        self.produce(2).await;
        self.rig.start(self.fixture.source()).await;
        self.expect_each_once("a source resumes after its position").await;
        self.produce(3).await;
        self.rig.crash().await;
        self.rig.start(self.fixture.source()).await;
        self.expect_each_once("a source resumes after a crash").await;
    }

    /// Loses the last batches as a failover can, as long as they are not confirmed.
    async fn check_unconfirmed_positions(&mut self) {
        self.rig.stop().await;
        self.rig.hold_confirmations(true);
        sleep(SETTLE).await;
        let (before, kept) = (self.fixture.acknowledged().await, self.rig.writes().await.len());
        let source: Arc<dyn Source> = self.fixture.source().into();
        self.rig.start(source.clone()).await;
        for _ in 0..2 {
            self.expect_each_once("a source reads on while nothing is confirmed").await;
        }
        sleep(SETTLE).await;
        let requirement = "a source confirms only what `confirmed` returns";
        assert_eq!(self.fixture.acknowledged().await, before, "{requirement}");
        let writes = self.rig.writes().await;
        for length in (kept..writes.len()).take(REWINDS) {
            self.rig.rewind(&writes[..length]).await;
            self.rig.start(source.clone()).await;
            self.expect_each_once("a source resumes exactly after any stored batch").await;
        }
        self.rig.hold_confirmations(false);
        for _ in 0..600 {
            if before.is_none() || self.fixture.acknowledged().await != before {
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
        assert_ne!(self.fixture.acknowledged().await, before, "a source passes confirmations on");
    }

    async fn check_reset(&mut self) {
        self.rig.stop().await;
        // The second reset finds nothing to release.
        for _ in 0..2 {
            self.rig.reset().await;
        }
        self.rig.start(self.fixture.source()).await;
        self.produce(1).await;
        self.wait_for("a source starts over after a reset", &self.produced).await;
        self.rig.stop().await;
    }
}
