//! The number of requests that a site sends to its store, which on a bucket is what it costs.

use std::time::Duration;

use tidewire_site::store::{Latency, RequestCounts};
use tidewire_tests::nodes::{NODE_TREES, NodePlan, PEER_SITE};
use tidewire_tests::virtual_time;
use tokio::time::sleep;

use super::ledger::Kind;
use super::run::Run;
use super::{SECOND, SINK};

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

/// An owner and a standby have the default settings. The budgets are in dollars a month.
#[test]
fn requests_stay_within_their_budget() {
    virtual_time(Box::pin(async {
        let mut run = Run::start(0, 2, NodePlan::default()).await;
        run.pass(10 * SECOND).await;
        let idle = monthly_price(&mut run, 60 * SECOND, None).await;
        let busy = monthly_price(&mut run, 5 * SECOND, Some(SECOND / 25)).await;
        // While writes arrive, the peer and the sink each store their position once a second.
        let light_with_readers = monthly_price(&mut run, 30 * SECOND, Some(SECOND)).await;
        let (_, owner) = run.await_owner().await;
        owner.cluster.pause_sink(NODE_TREES[0], SINK).await.expect("the sink pauses");
        owner.cluster.pause_peer(PEER_SITE).await.expect("the peer pauses");
        let light = monthly_price(&mut run, 30 * SECOND, Some(SECOND)).await;
        let prices = [(idle, 12.0), (light, 26.0), (light_with_readers, 54.0), (busy, 155.0)];
        println!("prices and budgets: {prices:.1?}");
        assert!(
            prices.iter().all(|(price, budget)| (0.5 * budget..1.2 * budget).contains(price)),
            "{prices:.1?}"
        );
    }));
}
