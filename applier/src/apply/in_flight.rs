//! [`InFlight`]: the batches submitted to the tree that have not completed yet, in order.
//!
//! The next batches are queued while the tree makes one durable, so the tree and the links do not wait for each other.

use std::collections::{BTreeSet, VecDeque};
use std::future::poll_fn;

use tidewire_core::causal::VersionVector;
use tidewire_core::error::Error;
use tidewire_core::id::OriginTag;
use tidewire_core::tree::{Applied, Applying};
use tidewire_core::wal::Chain;
use tokio::time::Instant;

use crate::admission::batch::Batch;

struct One {
    batch: Batch,
    applying: Applying,
    since: Instant,
}

/// Batches in flight into the tree.
#[derive(Default)]
pub(crate) struct InFlight(VecDeque<One>);

impl InFlight {
    pub(crate) fn push(&mut self, batch: Batch, applying: Applying) {
        self.0.push_back(One { batch, applying, since: Instant::now() });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Bytes of all of them.
    pub(crate) fn bytes(&self) -> u64 {
        self.0.iter().map(|one| one.batch.bytes).sum()
    }

    /// The chain that the next batch names as its predecessor.
    pub(crate) fn chain(&self) -> Option<Chain> {
        self.0.back().map(|one| one.applying.chain)
    }

    /// Returns when the oldest batch reached the front of the queue.
    pub(crate) fn since(&self) -> Option<Instant> {
        self.0.front().map(|one| one.since)
    }

    /// Whether a group of an origin is in flight.
    pub(crate) fn holds(&self, origin: OriginTag) -> bool {
        self.0.iter().any(|one| one.batch.holds(origin))
    }

    /// The origins of the groups in flight.
    pub(crate) fn origins(&self) -> BTreeSet<OriginTag> {
        self.0.iter().flat_map(|one| &one.batch.groups).map(|queued| queued.group.origin).collect()
    }

    /// Returns `frontier` as it will be once all batches in flight are applied.
    pub(crate) fn frontier_after(&self, mut frontier: VersionVector) -> VersionVector {
        for queued in self.0.iter().flat_map(|one| &one.batch.groups) {
            frontier.raise(queued.group.origin, queued.group.closed);
        }
        frontier
    }

    /// Waits for the oldest batch to complete. Never returns if there is none. Cancel-safe.
    pub(crate) async fn next(&mut self) -> (Batch, Result<Applied, Error>) {
        let answer = poll_fn(|context| match self.0.front_mut() {
            Some(one) => one.applying.answer.as_mut().poll(context),
            None => std::task::Poll::Pending,
        });
        let answer = answer.await;
        let one = self.0.pop_front().expect("it has just answered");
        // Time spent waiting for this batch does not count as a delay of the next one.
        self.0.iter_mut().take(1).for_each(|next| next.since = Instant::now());
        (one.batch, answer)
    }
}
