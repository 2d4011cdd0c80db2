//! Transfers that are prepared as sagas, and later committed, aborted or left to expire.

use std::time::Duration;

use tidewire_cluster::{ErrorDetail, ErrorKind, Saga, SagaState};
use tidewire_core::clock::WallClock;
use tidewire_core::id::BootId;
use tokio::time::Instant;

use super::clients::{Client, is_temporary};
use super::ledger::{Occurrence, Outcome};
use super::{SECOND, pick};

/// How long after its deadline a saga is expected to stay expired, even if the site's clock is set back.
const EXPIRY_MARGIN_MS: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Commit,
    Abort,
    Expire,
}

/// A saga whose steps were all acknowledged.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenSaga {
    ending: Ending,
    steps: usize,
    /// The run of the site that prepared it.
    boot: BootId,
    /// The earliest time at which a client ends it.
    due: Instant,
    /// Whether its site was restored since, which may have lost some of its steps.
    pub(super) may_be_incomplete: bool,
}

fn name(number: usize) -> String {
    format!("transfer-{number}")
}

impl Client {
    /// Prepares a transfer in one step, or in a step for each tree.
    pub(super) async fn begin_saga(&self) {
        let (ending, timeout, wait) = match self.random.below(6) {
            0 => (Ending::Abort, 3_600 * SECOND, Duration::ZERO),
            1 => (Ending::Expire, SECOND / 4, Duration::ZERO),
            2 => (Ending::Commit, 3_600 * SECOND, 3 * SECOND),
            _ => (Ending::Commit, 3_600 * SECOND, Duration::ZERO),
        };
        let mut trees = self.some_trees();
        trees.truncate(if self.random.chance(0.15) { 1 } else { 3 });
        let (number, parts) = self.plan(trees, Outcome::Hidden);
        let steps: Vec<_> =
            parts.chunks(if self.random.chance(0.5) { 1 } else { 3 }).map(<[_]>::to_vec).collect();
        let (count, boot) = (steps.len(), self.cluster.boot());
        let prepared = async {
            let saga = self.cluster.saga(&name(number), timeout).await?;
            for (step, parts) in steps.into_iter().enumerate() {
                saga.prepare(&format!("step-{step}"), parts).await?;
            }
            Ok::<_, tidewire_cluster::Error>(())
        };
        if let Err(error) = prepared.await {
            // Whatever was prepared stays invisible, and is aborted at the end of the run.
            let has_expired = ending == Ending::Expire && error.kind() == ErrorKind::Conflict;
            assert!(is_temporary(&error) || has_expired, "cannot prepare transfer {number}: {error:?}");
            return;
        }
        let saga =
            OpenSaga { ending, steps: count, boot, due: Instant::now() + wait, may_be_incomplete: false };
        self.ledger.lock().sagas[self.at].insert(number, saga);
    }

    /// Tries to end one saga. It stays in the ledger until that succeeds, so commits are repeated, also concurrently.
    pub(super) async fn end_saga(&self) {
        let mut due: Vec<_> = self.ledger.lock().sagas[self.at].clone().into_iter().collect();
        due.retain(|(_, open)| open.due <= Instant::now());
        let Some(&(number, open)) = due.get(pick(&self.random, due.len())) else { return };
        let has_ended = match (self.cluster.find_saga(&name(number), None), open.ending) {
            (Ok(saga), Ending::Commit) => self.commit(&saga, number, open).await,
            (Ok(saga), Ending::Abort) => self.abort(&saga, number, open).await,
            (Ok(saga), Ending::Expire) => self.commit_too_late(&saga, number, open).await,
            (Err(error), _) if is_temporary(&error) => false,
            (Err(error), _) => {
                assert!(
                    open.may_be_incomplete,
                    "site {} has lost the saga of transfer {number}: {error}",
                    self.at
                );
                true
            }
        };
        if has_ended {
            self.ledger.lock().sagas[self.at].remove(&number);
        }
    }

    /// Returns whether the saga has ended, like the other two ways to end it.
    async fn commit(&self, saga: &Saga, number: usize, open: OpenSaga) -> bool {
        if self.ledger.lock().transfers[number].outcome == Outcome::Hidden {
            self.ledger.lock().transfers[number].outcome = Outcome::Unknown;
        }
        let result =
            if open.may_be_incomplete { saga.commit_steps(open.steps).await } else { saga.commit().await };
        let Err(error) = result else {
            let is_same_run = open.boot == self.cluster.boot();
            let what =
                if is_same_run { Occurrence::SagaCommitted } else { Occurrence::SagaCommittedAfterRestart };
            self.acknowledge(number, what);
            return true;
        };
        if is_temporary(&error) {
            return false;
        }
        let mut ledger = self.ledger.lock();
        let current = ledger.sagas[self.at].get_mut(&number);
        // Another client may have seen the condition fail, and aborted the saga.
        let is_given_up = current.as_ref().is_none_or(|current| current.ending == Ending::Abort);
        let is_expected =
            error.detail() == Some(ErrorDetail::ConditionFailed) || open.may_be_incomplete || is_given_up;
        assert!(is_expected, "cannot commit transfer {number}: {error:?}");
        if let Some(current) = current {
            current.ending = Ending::Abort;
        }
        false
    }

    async fn abort(&self, saga: &Saga, number: usize, open: OpenSaga) -> bool {
        match saga.abort().await {
            Ok(_) => {
                let mut ledger = self.ledger.lock();
                ledger.refuse(number);
                ledger.count(Occurrence::SagaAborted);
                true
            }
            Err(error) if is_temporary(&error) => false,
            Err(error) => {
                // A commit of another client may have come first.
                let is_committed = self.ledger.lock().transfers[number].outcome != Outcome::Hidden
                    && saga.info().is_ok_and(|info| info.state == SagaState::Committed);
                assert!(is_committed || open.may_be_incomplete, "cannot abort transfer {number}: {error:?}");
                true
            }
        }
    }

    async fn commit_too_late(&self, saga: &Saga, number: usize, open: OpenSaga) -> bool {
        if saga.info().is_ok_and(|info| self.clock.now_millis() < info.deadline_ms + EXPIRY_MARGIN_MS) {
            return false;
        }
        let error = saga.commit().await.expect_err("the saga has expired");
        if is_temporary(&error) {
            return false;
        }
        let has_expired = saga.info().is_ok_and(|info| info.state == SagaState::Expired);
        assert!(has_expired || open.may_be_incomplete, "transfer {number}: {error:?}, {:?}", saga.info());
        let mut ledger = self.ledger.lock();
        ledger.refuse(number);
        ledger.count(Occurrence::SagaExpired);
        true
    }
}
