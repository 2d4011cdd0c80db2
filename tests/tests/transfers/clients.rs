//! [`Client`]: makes transfers between the accounts of one site.

use tidewire_cluster::{Batch, Cluster, Condition, Error, ErrorDetail, ErrorKind};
use tidewire_core::random::Random;
use tidewire_tests::SimClock;
use tokio::time::{sleep, timeout};

use super::checks::{Reader, Shown, balance};
use super::ledger::{ACCOUNTS, Entry, Occurrence, Outcome, SharedLedger, Transfer, account, marker};
use super::{SECOND, TREES, pick, up_to};

/// The writes of a transfer, by tree.
pub(super) type Parts = Vec<(&'static str, Batch)>;

/// Returns whether an error is one that a fault or a full queue may cause.
pub(super) fn is_temporary(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::Busy)
}

pub(super) struct Client {
    pub(super) at: usize,
    pub(super) cluster: Cluster,
    pub(super) clock: SimClock,
    pub(super) reader: Reader,
    pub(super) ledger: SharedLedger,
    pub(super) random: Random,
}

impl Client {
    pub(super) async fn run(self) {
        loop {
            // Short pauses make the clients of a site compete for its accounts.
            sleep(up_to(&self.random, if self.random.chance(0.3) { 4 } else { 400 })).await;
            let is_open = self.ledger.lock().is_open;
            if !is_open {
                sleep(SECOND / 10).await;
                self.end_saga().await;
                continue;
            }
            match self.random.below(12) {
                0 => self.put().await,
                1 | 2 => self.transfer(vec![TREES[pick(&self.random, 2)]]).await,
                3 | 4 => self.begin_saga().await,
                5 | 6 => self.end_saga().await,
                // This caller goes away without an answer.
                7 => _ = timeout(up_to(&self.random, 6), self.transfer(self.some_trees())).await,
                _ => self.transfer(self.some_trees()).await,
            }
        }
    }

    /// Returns the two trees with accounts in a random order, and sometimes the third tree too.
    pub(super) fn some_trees(&self) -> Vec<&'static str> {
        let first = pick(&self.random, 2);
        let third = self.random.chance(0.25).then_some(TREES[2]);
        [TREES[first], TREES[1 - first]].into_iter().chain(third).collect()
    }

    /// Adds a transfer from the first of `trees` to the second, or within a single tree. Returns its number and its writes.
    pub(super) fn plan(&self, trees: Vec<&'static str>, outcome: Outcome) -> (usize, Parts) {
        let amount = 1 + i64::try_from(self.random.below(1_000)).expect("small");
        // The two accounts differ, because a batch may put a key only once.
        let from = pick(&self.random, 3);
        let to =
            if trees.len() == 1 { (from + 1 + pick(&self.random, 2)) % 3 } else { pick(&self.random, 3) };
        // The conditions of a saga are checked by its commit and have mostly failed by then, so most sagas use counters.
        let uses_counters = outcome == Outcome::Hidden && trees.len() > 1 && self.random.chance(0.7);
        let (from, to) = if uses_counters { (2, 2) } else { (from, to) };
        let entry =
            |tree, index: usize, amount| Entry { tree, account: account(self.at, ACCOUNTS[index]), amount };
        let entries = vec![entry(trees[0], from, -amount), entry(trees[1 % trees.len()], to, amount)];
        let mut parts: Parts = trees.iter().map(|tree| (*tree, Batch::new())).collect();
        let mut ledger = self.ledger.lock();
        for (tree, batch) in &mut parts {
            batch.put(marker(ledger.transfers.len()), amount.to_string());
            entries.iter().filter(|entry| entry.tree == *tree).for_each(|entry| self.book(entry, batch));
        }
        (ledger.add(Transfer { origin: self.at, trees, entries, outcome }), parts)
    }

    /// Adds an entry to a batch: an increment, or a put on the condition that the balance is still the one that was read.
    fn book(&self, entry: &Entry, batch: &mut Batch) {
        let key = entry.account.clone();
        if key.ends_with(ACCOUNTS[2]) {
            batch.increment(key, entry.amount);
            return;
        }
        let before = balance(self.reader.tree(entry.tree), &key);
        let condition =
            before.map_or(Condition::Absent, |before| Condition::Value(before.to_string().into()));
        batch.require(key.clone(), condition).put(key, (before.unwrap_or(0) + entry.amount).to_string());
    }

    pub(super) async fn transfer(&self, trees: Vec<&'static str>) {
        let (number, mut parts) = self.plan(trees, Outcome::Unknown);
        let (what, result) = match parts.len() {
            1 => {
                let (tree, batch) = parts.remove(0);
                (Occurrence::WriteInOneTree, self.reader.tree(tree).commit(batch).await.map(drop))
            }
            2 => (Occurrence::BatchInTwoTrees, self.cluster.batch(parts).await.map(drop)),
            _ => (Occurrence::BatchInThreeTrees, self.cluster.batch(parts).await.map(drop)),
        };
        self.note_answer(number, what, result);
    }

    /// Writes only a marker, with a value that is large enough to make logs roll over.
    async fn put(&self) {
        let tree = TREES[pick(&self.random, 3)];
        let transfer =
            Transfer { origin: self.at, trees: vec![tree], entries: Vec::new(), outcome: Outcome::Unknown };
        let number = self.ledger.lock().add(transfer);
        let result = self.reader.tree(tree).put(marker(number), vec![b'x'; 200]).await;
        self.note_answer(number, Occurrence::WriteInOneTree, result.map(drop));
    }

    fn note_answer(&self, number: usize, what: Occurrence, result: Result<(), Error>) {
        let Err(error) = result else { return self.acknowledge(number, what) };
        let mut ledger = self.ledger.lock();
        match error.detail() {
            Some(ErrorDetail::OutcomeUnknown) => return ledger.count(Occurrence::UnknownOutcome),
            Some(ErrorDetail::ConditionFailed) => ledger.count(Occurrence::FailedCondition),
            _ => assert!(is_temporary(&error), "transfer {number} on site {} failed: {error:?}", self.at),
        }
        ledger.refuse(number);
    }

    /// Notes that a transfer was acknowledged, and checks that its site shows it.
    pub(super) fn acknowledge(&self, number: usize, what: Occurrence) {
        let mut ledger = self.ledger.lock();
        let shown = self.reader.check(&mut ledger, number);
        assert_eq!(shown, Shown::Whole, "site {} has acknowledged transfer {number}", self.at);
        ledger.transfers[number].outcome = Outcome::Acknowledged;
        ledger.shown[self.at].insert(number);
        ledger.count(what);
    }
}
