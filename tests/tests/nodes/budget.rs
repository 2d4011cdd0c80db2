//! The number of requests that a site sends to its store, which on a bucket is what it costs.

use std::time::Duration;

use tidewire_site::store::{Latency, RequestCounts};
use tidewire_tests::nodes::NodePlan;
use tidewire_tests::virtual_time;
use tokio::time::sleep;

use super::SECOND;
use super::ledger::Kind;
use super::run::Run;

const SECONDS_PER_MONTH: f64 = 30.0 * 86_400.0;

fn counts(run: &Run) -> Vec<RequestCounts> {
    run.world.nodes.iter().flat_map(|node| node.store_faults()).map(|faults| faults.counts()).collect()
}

/// Returns the price of all requests so far on S3, in dollars: 5 for a million writes or listings, and 0.4 for a million
/// reads. Deletions are free.
fn price(run: &Run) -> f64 {
    let of = |counts: &RequestCounts| {
        (counts.put + counts.swap + counts.list) as f64 * 5.0 + counts.get as f64 * 0.4
    };
    counts(run).iter().map(of).sum::<f64>() / 1e6
}

/// Checks that no fault of a random run has made the nodes flood their stores.
pub(super) fn check_request_rates(run: &Run) {
    let rate = counts(run).iter().map(RequestCounts::total).sum::<u64>() as f64
        / run.world.began.elapsed().as_secs_f64();
    let most = if run.world.plan.latency == Latency::Bucket { 80.0 } else { 200.0 };
    assert!(rate < most, "requests_stay_within_their_budget: {rate:.0} requests a second");
}

/// Returns the monthly price of a period in which a write begins after every `pause`.
async fn monthly_price(run: &mut Run, period: Duration, pause: Option<Duration>) -> f64 {
    let (_, owner) = run.await_owner().await;
    let (before, client, writers) = (price(run), run.client(&owner), owner.tasks.part());
    if let Some(pause) = pause {
        let tasks = writers.clone();
        writers.spawn("load", async move {
            loop {
                let client = client.clone();
                tasks.spawn("write", async move { _ = client.write(Kind::Put).await });
                sleep(pause).await;
            }
        });
    }
    sleep(period).await;
    writers.abort_and_join().await;
    (price(run) - before) / period.as_secs_f64() * SECONDS_PER_MONTH
}

/// An owner and a standby have the default settings, a peer, a sink and a consumer.
#[test]
fn requests_stay_within_their_budget() {
    virtual_time(Box::pin(async {
        let mut run = Run::start(0, 2, NodePlan::default()).await;
        run.pass(20 * SECOND).await;
        let idle = monthly_price(&mut run, 120 * SECOND, None).await;
        let light = monthly_price(&mut run, 60 * SECOND, Some(SECOND)).await;
        let busy = monthly_price(&mut run, 10 * SECOND, Some(SECOND / 50)).await;
        println!(
            "dollars a month: {idle:.1} when idle, {light:.1} for a write a second, {busy:.1} under load"
        );
        for (price, budget) in [(idle, 12.0), (light, 26.0), (busy, 155.0)] {
            assert!((0.5 * budget..1.15 * budget).contains(&price), "${price:.1} is far from ${budget}");
        }
    }));
}
