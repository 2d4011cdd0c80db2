//! A seed never leaves half of a batch visible in silence. Each file checks one invariant.

mod exactness;
mod readiness;
mod reads;

use tidewire_cluster::{Batch, Tree};
use tidewire_core::random::Random;
use tidewire_core::tree::Row;

const ACCOUNTS: u64 = 40;
/// The sum of all balances.
const TOTAL: i64 = 4_000;

fn account(number: u64) -> String {
    format!("account {number:02}")
}

/// Encodes a balance with a fixed length, so that a transfer moves no account to another chunk of a seed.
fn encode(balance: i64) -> String {
    format!("{balance:+060}")
}

fn decode(value: &[u8]) -> i64 {
    std::str::from_utf8(value).unwrap().parse().unwrap()
}

fn total(rows: &[Row]) -> i64 {
    rows.iter().map(|row| decode(&row.value)).sum()
}

fn accounts(tree: &Tree) -> Vec<Row> {
    tree.scan(b"account", None, usize::MAX)
}

async fn open_accounts(tree: &Tree) {
    let mut batch = Batch::new();
    for number in 0..ACCOUNTS {
        batch.put(account(number), encode(100));
    }
    tree.commit(batch).await.unwrap();
}

/// Moves a random amount from one of the first accounts to one of the last, in one batch.
async fn transfer(tree: &Tree, random: &Random) {
    let (amount, mut batch) = (1 + i64::try_from(random.below(9)).unwrap(), Batch::new());
    for (number, change) in [(random.below(10), -amount), (ACCOUNTS - 1 - random.below(10), amount)] {
        let balance = decode(&tree.get(account(number)).unwrap().value);
        batch.put(account(number), encode(balance + change));
    }
    tree.commit(batch).await.unwrap();
}
