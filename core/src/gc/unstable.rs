//! Keeps the writes of other origins in the log until every site has them.

use super::retention::{Holder, Retention};
use crate::id::Lsn;
use crate::tree::Tree;

impl Retention {
    /// Extends the retention to the writes of other origins that some site lacks, except those below `aged`. The holder
    /// is then called `site NAME`. Returns the position at which the log may be trimmed.
    pub fn keep_unstable(&mut self, tree: &Tree, aged: Lsn) -> Lsn {
        let Some((first, site)) = tree.stability().first_unstable() else { return self.keep };
        let (from, holder) = if aged > first {
            (aged, Holder::Age)
        } else {
            (first, Holder::Consumer(format!("site {site}")))
        };
        if from > self.keep || from >= tree.bounds().next {
            return self.keep;
        }
        // `from` is only the start of a segment. A holder with an exact position in that segment is more informative.
        let is_exact = matches!(self.holder, Holder::Consumer(_) | Holder::DeadLetters);
        if !is_exact || tree.bounds_after_trim(from).first < tree.bounds_after_trim(self.keep).first {
            (self.keep, self.holder) = (from, holder);
        }
        from
    }
}
