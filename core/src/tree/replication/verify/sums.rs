//! Computes the checksum of the live entries in each key range, at a single point in time.

use futures::future::BoxFuture;
use tokio::time::Instant;

use super::Comparisons;
use crate::error::{Error, ErrorKind};
use crate::record::Interest;
use crate::tree::store::{RangeSum, SumTerms};

/// Entries that are summed under one lock.
const SUMMED_AT_ONCE: usize = 4_096;

/// The range checksums of one site.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeSums {
    /// The keys that the site stores.
    pub interest: Interest,
    /// The checksum of each range, by index.
    pub sums: Vec<RangeSum>,
}

/// The state that must not change while entries are read. A listing that mixed two histories would show false
/// differences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tree) struct Era {
    epoch: u64,
    interest: Interest,
}

impl<'a> Comparisons<'a> {
    /// Returns the current era, or an error if the tree cannot be compared at the moment.
    pub(in crate::tree) fn era(self) -> Result<Era, Error> {
        let (seeds, name) = (self.seeds, &self.identity.tree);
        if seeds.wish().is_some()
            || !seeds.holes().is_empty()
            || seeds.is_joining()
            || self.tree.is_dropping()
        {
            let cluster = &self.identity.cluster;
            let said =
                format!("tree {name} on {cluster} is being seeded or is dropping keys; try again later");
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        Ok(Era { epoch: seeds.epoch(), interest: self.tree.interest() })
    }

    /// Checks that an era has not ended.
    pub(in crate::tree) fn check_era(self, era: &Era) -> Result<(), Error> {
        if self.era()? == *era {
            return Ok(());
        }
        let said = format!("tree {} was seeded or its interest changed; try again", self.identity.tree);
        Err(Error::new(ErrorKind::Unavailable, said))
    }

    /// Computes the checksum of the live entries in each range, at a single point in time.
    ///
    /// This reads the whole state. It works in steps, so writes continue in the meantime.
    ///
    /// # Errors
    /// Returns `Busy` shortly after a long comparison, and `Unavailable` while the tree is being seeded or shutting
    /// down.
    pub async fn range_sums(self, terms: &SumTerms) -> Result<RangeSums, Error> {
        self.range_sums_boxed(terms).await
    }

    #[inline(never)]
    fn range_sums_boxed(self, terms: &'a SumTerms) -> BoxFuture<'a, Result<RangeSums, Error>> {
        Box::pin(async move {
            let mut turn = self.state.pace.turn(false).await?;
            let (tree, asked) = (self.tree.clone(), terms.clone());
            let summing = async move {
                let era = tree.comparisons().era()?;
                let applied = tree.0.applied.clone();
                let summed = tree.0.tasks.blocking(move || {
                    let _one = applied.digesting.lock();
                    let began = Instant::now();
                    applied.read().begin_sums(asked);
                    loop {
                        if let Some(sums) = applied.read().sum_some(SUMMED_AT_ONCE) {
                            return (sums, began.elapsed());
                        }
                    }
                });
                let (sums, took) = summed.await?;
                turn.summed(took);
                tree.comparisons().check_era(&era)?;
                Ok(RangeSums { interest: era.interest, sums })
            };
            self.tasks.finish(format!("sum ranges of {}", self.identity.tree), summing).await
        })
    }
}
