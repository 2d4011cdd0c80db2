//! [`PoisonSearch`]: finds the record that a destination rejects by bisecting a range of the log. It does no I/O.

use crate::feed::Batch;
use crate::id::Lsn;

/// A range of the log that contains a rejected record. Pieces of it are written and synced one at a time. A rejected
/// piece is halved, so a range of n records takes about log2(n) runs. It takes one if the sink names the record.
#[derive(Debug)]
pub(super) struct PoisonSearch {
    until: Lsn,
    size: u64,
    offered: Option<(Lsn, u64)>,
    /// The record that was found last.
    found: Option<Lsn>,
    /// The record that the sink has blamed last.
    suspect: Option<Lsn>,
}

/// The conclusion from a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refused {
    /// The record is in the last piece, so smaller pieces follow.
    Narrowed,
    /// It is this record.
    Found(Lsn),
    /// Nothing was offered: no record is to blame.
    Nothing,
}

impl PoisonSearch {
    /// A stretch that ends before `until`, of `records` at most.
    pub(super) fn new(until: Lsn, records: u64) -> Self {
        Self { until, size: (records / 2).max(1), offered: None, found: None, suspect: None }
    }

    /// Gives the record that the sink blames a piece of its own. It counts as rejected only if it fails there.
    pub(super) fn suspect(&mut self, lsn: Option<Lsn>) {
        self.suspect = lsn;
    }

    /// Returns the end of the range, after which normal delivery resumes.
    pub(super) fn until(&self) -> Lsn {
        self.until
    }

    /// The next piece of a batch, from a position: as many records as may be offered at once.
    pub(super) fn piece(&mut self, batch: &Batch, from: Lsn) -> Batch {
        if self.found.take_if(|found| *found < from).is_some() {
            // The record was accepted or skipped. The remaining records may all be fine, so use large pieces again.
            self.size = self.until.since(from).max(1);
        }
        let rest = batch.slice(from, batch.end().lsn);
        let end = rest.lsn_of(self.size);
        match self.suspect {
            Some(suspect) if suspect > from => rest.slice(from, end.min(suspect)),
            Some(suspect) if suspect == from => rest.slice(from, end.min(suspect.next())),
            _ => rest.slice(from, end),
        }
    }

    /// A piece is handed over.
    pub(super) fn offer(&mut self, piece: &Batch) {
        self.offered = Some((piece.lsn_of(0), piece.records()));
    }

    /// Records that the last piece is durable.
    pub(super) fn taken(&mut self) {
        self.offered = None;
    }

    /// Records that the last piece was rejected.
    pub(super) fn refused(&mut self) -> Refused {
        match self.offered.take() {
            None => Refused::Nothing,
            Some((lsn, 0 | 1)) => {
                (self.size, self.found) = (1, Some(lsn));
                Refused::Found(lsn)
            }
            Some((_, records)) => {
                self.size = records / 2;
                Refused::Narrowed
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::sink::MemFeed;

    #[test]
    fn a_record_that_the_sink_blames_is_found_in_one_run_and_a_wrong_suspect_is_not_rejected() {
        let log = MemFeed::sample();
        (0..200).for_each(|n| log.put(&format!("k{n}"), 1));
        let (batch, bad) = (log.whole(), Lsn::new(137));
        for (suspect, most_runs) in [(137, 1), (0, 8), (136, 8), (138, 8), (500, 8)] {
            let mut search = PoisonSearch::new(batch.end().lsn, 200);
            search.suspect(Some(Lsn::new(suspect)));
            let (mut at, mut runs) = (Lsn::ZERO, 0);
            let found = loop {
                let piece = search.piece(&batch, at);
                search.offer(&piece);
                if piece.end().lsn <= bad {
                    search.taken();
                    at = piece.end().lsn;
                    continue;
                }
                runs += 1;
                if let Refused::Found(lsn) = search.refused() {
                    break lsn;
                }
            };
            assert!(found == bad && runs <= most_runs, "suspect {suspect}: found {found} in {runs} runs");
        }
    }

    proptest! {
        #[test]
        fn exactly_the_bad_records_are_found_each_in_few_runs(
            records in 1_u64..200,
            bad in proptest::collection::btree_set(0_u64..200, 1..5),
        ) {
            let bad: BTreeSet<u64> = bad.into_iter().filter(|lsn| *lsn < records).collect();
            let log = MemFeed::sample();
            (0..records).for_each(|n| log.put(&format!("k{n}"), 1));
            let batch = log.whole();
            let mut isolation = PoisonSearch::new(batch.end().lsn, records);
            let (mut at, mut found, mut runs) = (Lsn::ZERO, BTreeSet::new(), 0);
            while at < isolation.until() {
                if found.contains(&at.get()) {
                    at = at.next();
                    continue;
                }
                let piece = isolation.piece(&batch, at);
                isolation.offer(&piece);
                if (piece.start().lsn.get()..piece.end().lsn.get()).any(|lsn| bad.contains(&lsn)) {
                    runs += 1;
                    if let Refused::Found(lsn) = isolation.refused() {
                        found.insert(lsn.get());
                    }
                } else {
                    isolation.taken();
                    at = piece.end().lsn;
                }
            }
            prop_assert!(runs <= bad.len() * 10, "{runs} runs");
            prop_assert_eq!(found, bad);
        }
    }
}
