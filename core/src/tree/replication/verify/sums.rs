//! Sums over the live entries of each range of keys, of one moment.

use tokio::time::Instant;

use super::ranges::{KeyRanges, RangeSum};
use crate::error::{Error, ErrorKind};
use crate::record::Interest;
use crate::tree::Tree;

/// Entries that are summed under one lock.
const SUMMED_AT_ONCE: usize = 4_096;

/// What is compared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SumTerms {
    /// The ranges.
    pub ranges: KeyRanges,
    /// Entries that have expired by then do not count. In milliseconds since 1970.
    pub at_ms: u64,
    /// The keys that the other site holds: no others count.
    pub interest: Interest,
}

/// The sums of a site.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeSums {
    /// The keys that it holds.
    pub interest: Interest,
    /// One for each range.
    pub sums: Vec<RangeSum>,
}

/// What must not change while entries are read: two histories in one list would make differences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tree) struct Era {
    epoch: u64,
    interest: Interest,
}

impl Tree {
    /// The present era, if the tree can be compared.
    pub(in crate::tree) fn era(&self) -> Result<Era, Error> {
        let (seeds, name) = (&self.0.seeds, &self.0.identity.tree);
        if seeds.wish().is_some() || !seeds.holes().is_empty() || seeds.is_joining() || self.is_dropping() {
            let cluster = &self.0.identity.cluster;
            let said =
                format!("tree {name} of {cluster} is being seeded, or gives up keys: compare it afterwards");
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        Ok(Era { epoch: seeds.epoch(), interest: self.interest() })
    }

    /// Checks that an era has not ended.
    pub(in crate::tree) fn check_era(&self, era: &Era) -> Result<(), Error> {
        if self.era()? == *era {
            return Ok(());
        }
        let said =
            format!("tree {} was seeded, or holds other keys since: compare again", self.0.identity.tree);
        Err(Error::new(ErrorKind::Unavailable, said))
    }

    /// Sums the live entries of each range, of one moment. Reads the whole state, in steps between which writes go on.
    ///
    /// # Errors
    /// `Busy` soon after a long comparison, `Unavailable` while the tree is seeded or stops.
    #[doc(hidden)]
    pub async fn range_sums(&self, terms: &SumTerms) -> Result<RangeSums, Error> {
        let mut turn = self.0.applied.comparing.turn(false).await?;
        let (tree, asked) = (self.clone(), terms.clone());
        let summing = async move {
            let era = tree.era()?;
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
            tree.check_era(&era)?;
            Ok(RangeSums { interest: era.interest, sums })
        };
        self.0.tasks.finish(format!("sum ranges of {}", self.0.identity.tree), summing).await
    }
}
