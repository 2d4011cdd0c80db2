//! The cost of the protocol's requests on S3.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::rig::{TestSite, ms, submit};

const MEASURED: Duration = Duration::from_secs(120);
const MONTH: Duration = Duration::from_secs(30 * 24 * 3_600);
/// The list prices of S3 Standard in dollars.
const PRICE_OF_A_WRITE: f64 = 0.005 / 1_000.0;
const PRICE_OF_A_READ: f64 = 0.000_4 / 1_000.0;

/// Returns the monthly cost of an owner and a standby, with one entry submitted in each `interval`.
async fn monthly_cost(interval: Option<Duration>) -> f64 {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let owner = a.own().await;
    let clock = a.open_clock(&owner).await;
    clock.ready().await.unwrap();
    a.faults.set_delay(ms(10), ms(60));
    b.faults.set_delay(ms(10), ms(60));
    let before = a.faults.counts();

    let write = async {
        loop {
            // An idle cluster still uses its clock to close timestamps.
            sleep(interval.unwrap_or(ms(250))).await;
            clock.ready().await.unwrap();
            if interval.is_some() {
                submit(&owner, "entry");
            }
        }
    };
    let apply = async { while owner.journal().confirmed().await.is_ok() {} };
    let mut standby = b.standby();
    let watch = async { while !standby.poll().await.unwrap().claimable {} };
    let _measured = timeout(MEASURED, async { tokio::join!(write, apply, watch) }).await;
    assert!(owner.lease().is_valid());

    let (after, watching) = (a.faults.counts(), b.faults.counts());
    assert_eq!((after.list, watching.total()), (0, watching.get));
    let swaps = after.swap - before.swap;
    assert!((95..=97).contains(&swaps), "four swaps in each lease, whatever the load: {swaps}");
    let (writes, reads) = (after.put + swaps, after.get - before.get + watching.get);
    (writes as f64 * PRICE_OF_A_WRITE + reads as f64 * PRICE_OF_A_READ) * MONTH.div_duration_f64(MEASURED)
}

#[tokio::test(start_paused = true)]
async fn requests_stay_within_their_budget() {
    for (interval, budget) in [(None, 12.6), (Some(ms(1_000)), 26.6), (Some(ms(10)), 155.0)] {
        let cost = monthly_cost(interval).await;
        println!("one write in {interval:?}: ${cost:.2} a month");
        assert!((0.9 * budget..=budget).contains(&cost), "${cost:.2} with one write in {interval:?}");
    }
}
