//! The writers of counters and collections, and the promises about those values.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::{Batch, Tree};
use tidewire_core::random::Random;
use tokio::time::sleep;

use super::ledger::{Ledger, Write};
use super::run::{Fate, PARTIAL, Run};
use crate::merged::edits::text;
use crate::merged::tally::{Tally, WriteOptions, demand_none};
use crate::streams::consumer_failover::STREAMS;

/// The prefixes of the merged values. The site with fewer keys holds the first.
pub(super) const PREFIXES: [&str; 2] = ["eu-merged/", "us-merged/"];

/// Writes the merged values of the current round. Each write's marker gets the same promises as any other key.
pub(super) async fn write_merged(tree: Tree, ledger: Arc<Mutex<Ledger>>, random: Random) {
    loop {
        sleep(Duration::from_millis(1 + random.below(2_500))).await;
        let tally = {
            let ledger = ledger.lock();
            let current = ledger.tallies.last().filter(|_| ledger.is_open);
            current.map(|tallies| tallies[usize::from(random.chance(0.7))].clone())
        };
        let Some(tally) = tally else { continue };
        if let Some((key, version)) = tally.write(&tree, random.fork(), WriteOptions::default()).await {
            ledger.lock().writes.push(Write::acknowledged(&tree, key, version));
        }
    }
}

fn executions_key(path: &str) -> String {
    format!("{}executions/{path}", PREFIXES[1])
}

/// Adds an increment to the effects of an item of the stream `path`.
pub(super) fn count_execution(effects: &mut Batch, path: &str) {
    effects.increment(executions_key(path), 1);
}

impl Run {
    /// Gives a round its own merged values, so that writes which the operator drops do not weaken later checks.
    pub(super) fn begin_merged_values(&self) {
        let mut ledger = self.ledger.lock();
        let tallies = PREFIXES.map(|prefix| Tally::new(&format!("{prefix}{}/", ledger.issued)));
        ledger.tallies.push(tallies);
    }

    /// Each merged value is exactly what the writes whose markers have survived make of it.
    pub(super) fn check_merged_values(&self) {
        let (seed, heir, mut ledger) =
            (self.world.seed, self.world.tree(self.round.heir), self.ledger.lock());
        // The operator may have dropped one record of a write and kept its marker, or the other way round.
        let dropped = ledger.tallies.pop_if(|_| self.round.has_dropped);
        for tree in self.full_members().into_iter().map(|at| self.world.tree(at)) {
            for tally in dropped.iter().flatten() {
                demand_none(seed, &tally.check_plausible(&tree));
            }
            for tally in ledger.tallies.iter().flatten() {
                demand_none(seed, &tally.check_result(&tree, true));
                assert_eq!(tally.values(&tree), tally.values(&heir), "{} differs", tree.identity().cluster);
            }
        }
        // The site with fewer keys keeps the writes of a destroyed site that only it had.
        let has_same_writes = self.round.fate != Fate::Destroyed && !self.round.has_dropped;
        if self.members.contains(&PARTIAL) && has_same_writes {
            let ([held, other], partial) =
                (ledger.tallies.last().expect("a round"), self.world.tree(PARTIAL));
            assert_eq!(held.values(&partial), held.values(&heir), "the site with fewer keys differs");
            assert!(
                other.values(&partial).values().all(Vec::is_empty),
                "a site has keys outside its interest"
            );
        }
    }

    /// The consumer has incremented once for each effect that it has committed, on whichever sites it ran.
    pub(super) fn check_counted_effects(&self) {
        if self.round.has_dropped || !self.dropped_earlier.is_empty() {
            return;
        }
        let tree = self.world.tree(self.round.heir);
        for path in STREAMS {
            let effects = tree.scan(format!("effect/{path}/").as_bytes(), None, usize::MAX).len();
            assert_eq!(
                text(&tree, &executions_key(path)),
                Some(effects.to_string()),
                "the executions in {path}"
            );
        }
    }
}
