//! [`Reader`]: checks what one site shows.
//!
//! The simulation has one thread, so nothing changes between the reads of one check. A check that finds a transfer in one
//! tree and not in another therefore stands for a reader in either order.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_cluster::{Cluster, Event, Start, Tree, Version};
use tidewire_core::random::Random;
use tidewire_core::tree::LogView;
use tokio::time::sleep;

use super::ledger::{ACCOUNTS, Ledger, MARKERS, Occurrence, Outcome, SharedLedger, account, marker};
use super::{SECOND, SITES, TREES, up_to};

/// Returns whether a tree says that it is partially seeded up to a write. Only then may it show that write before the
/// other trees of its batch do.
pub(crate) fn is_seeded_up_to(tree: &Tree, version: Version) -> bool {
    tree.partially_seeded().is_some_and(|frontier| version.hlc <= frontier.get(version.origin))
}

/// Returns how many parts a site says that it holds back for their other trees.
pub(crate) fn held_parts(cluster: &Cluster) -> usize {
    cluster.status().trees.iter().map(|tree| tree.held_parts.len()).sum()
}

/// Returns the balance of an account, or `None` if it was never written.
pub(super) fn balance(tree: &Tree, account: &str) -> Option<i64> {
    tree.get(account).map(|found| String::from_utf8_lossy(&found.value).parse().expect("a number"))
}

fn number_of(key: &[u8]) -> Option<usize> {
    std::str::from_utf8(key).ok()?.strip_prefix(MARKERS)?.parse().ok()
}

/// How much of a transfer a site shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shown {
    Nothing,
    /// Only partially seeded trees have it.
    Part,
    Whole,
}

/// The trees of a running site.
#[derive(Clone)]
pub(super) struct Reader {
    /// The site, for messages.
    name: String,
    trees: [Tree; 3],
}

impl Reader {
    pub(super) fn new(name: String, cluster: &Cluster) -> Self {
        Self { name, trees: TREES.map(|tree| cluster.find_tree(tree).expect("the site has this tree")) }
    }

    pub(super) fn tree(&self, name: &str) -> &Tree {
        &self.trees[TREES.iter().position(|tree| *tree == name).expect("a known tree")]
    }

    pub(super) fn trees(&self) -> &[Tree] {
        &self.trees
    }

    /// Checks that the site shows all parts of a transfer with one version, or none.
    pub(super) fn check(&self, ledger: &mut Ledger, number: usize) -> Shown {
        let (transfer, key) = (&ledger.transfers[number], marker(number));
        let part = |tree: &&'static str| Some((*tree, self.tree(tree).get(&key)?.version));
        let parts: Vec<(&str, Version)> = transfer.trees.iter().filter_map(part).collect();
        let Some((_, version)) = parts.first() else { return Shown::Nothing };
        let describe = || {
            let seeds: Vec<_> = self.trees.iter().map(Tree::partially_seeded).collect();
            format!(
                "{} shows {parts:?} of transfer {number}: {transfer:?}; partial seeds: {seeds:?}",
                self.name
            )
        };
        assert!(transfer.outcome != Outcome::Hidden, "a write is visible without a commit: {}", describe());
        assert!(parts.iter().all(|part| part.1 == *version), "the versions differ: {}", describe());
        if parts.len() == transfer.trees.len() {
            return Shown::Whole;
        }
        let is_excused = parts.iter().all(|(tree, version)| is_seeded_up_to(self.tree(tree), *version));
        assert!(is_excused, "a batch is not whole: {}", describe());
        ledger.count(Occurrence::PartAheadInSeed);
        Shown::Part
    }

    /// Checks the transfers that the site `at` has not shown yet, and the totals.
    pub(super) fn look(&self, ledger: &mut Ledger, at: usize) {
        for number in ledger.awaited[at].clone() {
            if self.check(ledger, number) == Shown::Whole {
                ledger.awaited[at].remove(&number);
                ledger.shown[at].insert(number);
            }
        }
        self.check_totals(ledger);
    }

    /// Checks that the accounts of each owner add up to zero. A seed changes the accounts of one tree on its own.
    fn check_totals(&self, ledger: &mut Ledger) {
        let trees = &self.trees[..2];
        if trees.iter().any(|tree| tree.partially_seeded().is_some() || tree.seed_wish().is_some()) {
            return;
        }
        for owner in 0..SITES {
            let accounts = ACCOUNTS.map(|name| account(owner, name));
            let of_tree = |tree| accounts.each_ref().map(|account| balance(tree, account).unwrap_or(0));
            let balances: Vec<[i64; 3]> = trees.iter().map(of_tree).collect();
            let total: i64 = balances.iter().flatten().sum();
            assert_eq!(total, 0, "{}: the accounts of site {owner} are {balances:?}", self.name);
        }
        ledger.count(Occurrence::CheckOfTotals);
    }

    /// Checks every transfer and every balance, and that the `required` transfers are whole. Returns all that are.
    pub(super) fn audit(&self, ledger: &mut Ledger, required: &BTreeSet<usize>) -> BTreeSet<usize> {
        let whole: BTreeSet<usize> = (0..ledger.transfers.len())
            .filter(|number| self.check(ledger, *number) == Shown::Whole)
            .collect();
        let lost: Vec<_> =
            required.difference(&whole).map(|number| (number, &ledger.transfers[*number])).collect();
        assert!(lost.is_empty(), "{} lacks {} transfers, first {:?}", self.name, lost.len(), lost.first());
        for name in TREES.into_iter().filter(|name| self.tree(name).seed_wish().is_none()) {
            self.check_balances(ledger, name);
        }
        self.check_totals(ledger);
        whole
    }

    /// Checks that each balance is the sum of the transfers whose markers are in its tree.
    fn check_balances(&self, ledger: &Ledger, name: &str) {
        let (tree, mut expected, mut unsettled) = (self.tree(name), BTreeMap::new(), BTreeSet::new());
        // A seed is read while its sender writes. Its newest rows agree with the others only once the log has followed.
        let frontier = tree.frontier();
        let is_ahead =
            |version: Version| version.hlc > frontier.get(version.origin) && is_seeded_up_to(tree, version);
        for row in tree.scan(MARKERS.as_bytes(), None, usize::MAX) {
            let transfer = &ledger.transfers[number_of(&row.key).expect("a marker")];
            for entry in transfer.entries.iter().filter(|entry| entry.tree == name) {
                *expected.entry(entry.account.as_str()).or_insert(0) += entry.amount;
                unsettled.extend(is_ahead(row.version).then_some(entry.account.as_str()));
            }
        }
        for account in (0..SITES).flat_map(|owner| ACCOUNTS.map(|name| account(owner, name))) {
            if unsettled.contains(account.as_str())
                || tree.get(&account).is_some_and(|found| is_ahead(found.version))
            {
                continue;
            }
            let expected = expected.get(account.as_str()).copied();
            assert_eq!(balance(tree, &account), expected, "{}: {account} in tree {name}", self.name);
        }
    }

    /// Looks at the site at random times.
    pub(super) async fn poll(self, ledger: SharedLedger, at: usize, random: Random) {
        let mut last = None;
        loop {
            sleep(SECOND / 1_000 + up_to(&random, 60)).await;
            let now = self.trees.each_ref().map(|tree| (tree.end(), tree.partially_seeded()));
            if last.as_ref() != Some(&now) {
                last = Some(now);
                self.look(&mut ledger.lock(), at);
            }
        }
    }

    /// Follows the changes of one tree, and reads the other trees as soon as a marker arrives.
    pub(super) async fn follow(self, ledger: SharedLedger, name: &'static str) {
        loop {
            let mut changes = self.tree(name).changes(Start::Now);
            while let Ok(event) = changes.next().await {
                let Event::Change(change) = event else { continue };
                let Some(number) = number_of(&change.key) else { continue };
                let mut ledger = ledger.lock();
                let shown = self.check(&mut ledger, number);
                assert!(shown != Shown::Nothing, "{}: only the changes of {name} have {change:?}", self.name);
                ledger.count(Occurrence::CheckAfterChange);
            }
            // The log was trimmed or cannot be read, or the site is stopping.
            drop(changes);
            sleep(SECOND / 20).await;
        }
    }
}
