//! [`TreeCopier`]: copies the keys and streams of one tree into another, for a source of the type `trees`.
//!
//! Each write of the original becomes one batch, which also holds the [position](crate::contract::collected). The copier
//! takes the writes from the log (`log`), or from the state if the log lacks some (`rows`). Both go in each origin's order,
//! so another site can continue from any batch. Changes without a write, such as an expiry, a repair or the late batches of
//! a former owner, are corrected by comparing the two trees (`comparison`).

mod batch;
mod comparison;
mod log;
mod position;
mod rows;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

pub use self::batch::CopiedBatch;
pub use self::position::CollectedTree;
use super::handle::Tree;
use super::streams::StreamCopy;
use crate::contract::collected::TreePosition;
use crate::error::{Error, ErrorKind};
use crate::feed::FeedError;

/// How often a copier checks whether a seed is complete.
const SEED_POLL: Duration = Duration::from_millis(200);

/// The current activity of a copier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyActivity {
    /// It has copied everything, or follows the log.
    Following,
    /// It waits for the rest of a seed.
    Waiting,
    /// It copies snapshot rows.
    Copying,
    /// It compares the copy with the tree.
    Comparing,
}

/// The source for which a copier works.
#[async_trait]
pub trait CopyOutput: Send + Sync {
    /// Queues a batch. Batches are stored in order, and none after one that failed.
    async fn write(&self, batch: CopiedBatch);

    /// Waits until the batches that are queued now have been stored.
    async fn flush(&self);

    /// Reports the activity of the copier of `tree`.
    fn show(&self, tree: &str, activity: CopyActivity);

    /// Reports that `count` items of a stream were trimmed before they could be copied.
    fn note_gap(&self, path: &str, count: u64);
}

/// The settings and resources that all copiers of one run of a source share.
pub struct CopyTerms<'a> {
    /// The epoch of the source's owner.
    pub epoch: u32,
    /// A number that changes when the source is reset, after which every tree is compared.
    pub series: u64,
    /// Whether deletes and expiries are copied.
    pub deletes: bool,
    /// Limits the number of trees that are scanned at the same time.
    pub scans: Semaphore,
    /// Takes the batches.
    pub output: &'a dyn CopyOutput,
}

/// Copies one tree.
pub struct TreeCopier<'a> {
    terms: &'a CopyTerms<'a>,
    pair: &'a CollectedTree,
    /// The position after the last queued batch.
    position: TreePosition,
    /// The checksum of the other sites' positions when the copier started.
    other_positions: u64,
    /// The collected streams that were written lately, by the path of the original.
    streams: BTreeMap<String, StreamCopy>,
    /// The earliest time for the next search for expired values.
    next_search: Instant,
}

impl<'a> TreeCopier<'a> {
    /// Copies a tree until the future is dropped. No batch of an earlier call may be queued.
    ///
    /// # Errors
    /// Fails if the tree is closed, or has a write that cannot be read or does not fit into the copy.
    pub async fn run(terms: &'a CopyTerms<'a>, pair: &'a CollectedTree) -> Result<Infallible, Error> {
        let (tree, streams) = (&pair.tree, BTreeMap::new());
        if tree.0.partial_interest.get().is_some() {
            return Err(Error::new(
                ErrorKind::Refused,
                "this site holds only some of its keys; remove its `interest`",
            ));
        }
        let (position, other_positions) = (pair.position_for(terms.epoch)?, pair.other_positions());
        let mut copier =
            Self { terms, pair, position, other_positions, streams, next_search: Instant::now() };
        tokio::select! { biased;
            gone = tree.gone() => Err(gone),
            failed = copier.copy() => failed,
        }
    }

    async fn copy(&mut self) -> Result<Infallible, Error> {
        let tree = &self.pair.tree;
        loop {
            while !is_settled(tree) {
                self.show(CopyActivity::Waiting);
                sleep(SEED_POLL).await;
            }
            let seeds = tree.0.seeds.epoch();
            let Some(from) = self.pair.place_in_log(&self.position) else {
                self.copy_rows().await?;
                continue;
            };
            let reader = tree.small_feed(from);
            // The reader notices only the seeds that follow its creation.
            if tree.0.seeds.epoch() == seeds
                && let Err(FeedError::Failed(error)) = self.follow(reader).await
            {
                return Err(error);
            }
        }
    }

    fn show(&self, activity: CopyActivity) {
        self.terms.output.show(self.pair.name(), activity);
    }
}

/// Returns whether the state of a tree has exactly the writes that its watermarks cover.
fn is_settled(tree: &Tree) -> bool {
    if tree.0.seeds.is_joining() || tree.partially_seeded().is_some() {
        return false;
    }
    let (floors, state) = (tree.0.seeds.floors(), tree.0.applied.read());
    floors.iter().all(|((origin, partition), floor)| {
        floor.next
            <= state.progress().watermarks.origin(origin).map(|it| it.get(partition).next).unwrap_or_default()
    })
}
