//! A reader saves its position and resumes after a crash and a garbage collection, without missing a payment.
//!
//! Each payment has its own key. A feed that starts over gets the current values, and not those that were overwritten.
//!
//! `cargo run -p tidewire-examples --example resume_after_crash`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::collections::BTreeMap;

use tidewire::prelude::*;

/// A copy of the payments, and the position up to which it is complete. A real program stores both in one transaction,
/// as the example `sqlite` does.
#[derive(Default)]
struct Ledger {
    payments: BTreeMap<Bytes, u64>,
    position: Option<ReadPosition>,
}

impl Ledger {
    /// Reads until it has caught up, and returns the number of updates.
    async fn catch_up(&mut self, payments: &Typed<u64>) -> Result<usize, BoxError> {
        let (mut feed, mut count) = (payments.follow("ledger", self.position.clone()).await?, 0);
        while let Some(step) = feed.try_next().await? {
            if step.starts_over {
                self.payments.clear();
            }
            count += step.updates.len();
            for update in step.updates {
                match update {
                    Update::Put { key, value, .. } => self.payments.insert(key, value),
                    Update::Delete { key, .. } => self.payments.remove(&key),
                };
            }
            feed.acknowledge(self.position.insert(step.position)).await?;
            if step.caught_up {
                break;
            }
        }
        Ok(count)
    }
}

#[tokio::main]
pub(crate) async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let builder = Cluster::builder(ClusterConfig::new("eu-west", dir.path())).listen("127.0.0.1:0".parse()?);
    let (site, mut ledger) = (builder.clone().open().await?, Ledger::default());
    let payments = site.tree("bank").await?.typed("payment/");
    for amount in 1..=100_u64 {
        payments.put(amount.to_string(), &amount).await?;
        if amount == 40 {
            assert_eq!(ledger.catch_up(&payments).await?, 40);
        }
    }
    site.abort().await; // simulates a crash: peers are not notified and nothing more is stored
    drop((site, payments));

    let site = builder.open().await?;
    let payments = site.tree("bank").await?.typed("payment/");
    site.gc("bank", false).await?; // keeps the log that the ledger has not acknowledged
    assert_eq!(ledger.catch_up(&payments).await?, 60);

    let total: u64 = ledger.payments.values().sum();
    println!("{} payments, with a total of {total}", ledger.payments.len());
    assert_eq!(total, 5050);
    Ok(site.shutdown().await?)
}
