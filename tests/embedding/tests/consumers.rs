//! Handlers: the same code on several sites, failures, and shutdown.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use tidewire::consumers::{ConsumerOptions, ConsumerState, Handling, Outcome};
use tidewire::{BoxError, Cluster, ClusterConfig, Effects, Error, ErrorKind, Peer, Source, TestSites, Tree};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

#[derive(serde::Deserialize)]
struct Order {
    cents: String,
}

fn price(order: &Order) -> Result<i64, std::num::ParseIntError> {
    order.cents.parse()
}

async fn open(names: &[&str]) -> Result<(TestSites, Tree), Error> {
    let sites = TestSites::open(names, &["shop"]).await?;
    let shop = sites["eu"].tree("shop").await?;
    Ok((sites, shop))
}

fn paid() -> Source {
    Source::pattern("paid/*").home("eu")
}

async fn pay(site: &Cluster, orders: u32) -> Result<(), Error> {
    let stream = site.tree("shop").await?.stream(format!("paid/{}", site.id()));
    for _ in 0..orders {
        stream.append(r#"{"cents":"1"}"#).await?;
    }
    Ok(())
}

async fn bill(site: &Cluster, source: Source) -> Result<Handling, Error> {
    let billing = site.tree("shop").await?.consumer("billing");
    billing
        .run(source, async |order: Order, effects| {
            effects.increment("revenue", price(&order)?);
            Ok(())
        })
        .await
}

async fn bill_raw(site: &Cluster, source: Source) -> Result<Handling, Error> {
    let shop = site.tree("shop").await?;
    shop.consume("billing", source, async |_, effects| {
        effects.increment("revenue", 1);
        Outcome::Ack
    })
    .await
}

async fn revenue(site: &Cluster) -> Result<u32, BoxError> {
    let found = site.tree("shop").await?.fetch("revenue").await?;
    Ok(found.map_or(Ok(0), |found| serde_json::from_slice(&found.value))?)
}

fn problems(site: &Cluster) -> String {
    site.status().health.reasons.join("\n")
}

async fn demand_one_bill_each(
    start: impl AsyncFn(&Cluster, Source) -> Result<Handling, Error>,
) -> Result<(), BoxError> {
    for starts_cut in [false, true] {
        let (mut sites, _) = open(&["eu", "us"]).await?;
        pay(&sites["eu"], 20).await?;
        sites.settle().await?;
        if starts_cut {
            sites.cut("eu", "us");
        }
        tokio::try_join!(start(&sites["us"], paid()), start(&sites["eu"], paid()))?;
        pay(&sites["us"], 10).await?;
        sleep(60 * SECOND).await;
        sites.heal();
        sites.settle().await?;
        assert_eq!(revenue(&sites["us"]).await?, 30);

        sites["eu"].move_consumer("shop", "billing", "us").await?;
        for name in ["eu", "us"] {
            pay(&sites[name], 5).await?;
            sites.restart(name).await?;
            start(&sites[name], paid()).await?;
            pay(&sites[name], 5).await?;
            sites.cut("eu", "us");
            sites.crash(name).await?;
            start(&sites[name], paid()).await?;
            sleep(40 * SECOND).await;
            sites.heal();
            sites.settle().await?;
        }
        sleep(60 * SECOND).await;
        for site in [&sites["eu"], &sites["us"]] {
            let info = site.tree("shop").await?.consumer("billing").info()?.ok_or("no consumer")?;
            assert_eq!((revenue(site).await?, &*info.home, &*problems(site)), (50, "us", ""));
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn run_on_two_sites_bills_each_order_once() -> Result<(), BoxError> {
    demand_one_bill_each(bill).await
}

#[tokio::test(start_paused = true)]
async fn consume_on_two_sites_bills_each_order_once() -> Result<(), BoxError> {
    demand_one_bill_each(bill_raw).await
}

#[tokio::test(start_paused = true)]
async fn another_site_waits_quietly_and_then_works() -> Result<(), BoxError> {
    let (sites, shop) = open(&["eu", "us"]).await?;
    bill(&sites["us"], paid()).await?.stop().await;
    bill(&sites["us"], paid()).await?;
    pay(&sites["us"], 3).await?;
    sleep(120 * SECOND).await;
    assert_eq!((shop.consumer("billing").info()?, &*problems(&sites["us"])), (None, ""));
    shop.consumer("billing").create(ConsumerOptions::new(paid())).await?;
    sites.settle().await?;
    assert_eq!(revenue(&sites["eu"]).await?, 3);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_waiting_handler_reports_a_different_source() -> Result<(), BoxError> {
    let (sites, _) = open(&["eu", "us"]).await?;
    bill(&sites["us"], Source::stream("refunds").home("eu")).await?;
    bill(&sites["eu"], paid()).await?;
    sleep(120 * SECOND).await;
    assert!(problems(&sites["us"]).contains("different options"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_home_can_start_before_its_peer() -> Result<(), BoxError> {
    let config = ClusterConfig::new("eu", "unused");
    let site = Cluster::builder(config).in_memory().simulated(Duration::from_millis(2)).open().await?;
    site.tree("shop").await?;
    site.add_peer(Peer::new("us", "mem://us")).await?;
    bill(&site, paid()).await?;
    sleep(120 * SECOND).await;
    assert!(!problems(&site).contains("its handler cannot start"));
    pay(&site, 1).await?;
    sleep(10 * SECOND).await;
    assert_eq!(revenue(&site).await?, 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_missing_or_unknown_home_is_refused() -> Result<(), BoxError> {
    let (sites, shop) = open(&["eu", "us"]).await?;
    for (source, advice) in [(paid().home("ue"), "(eu, us)"), (Source::pattern("paid/*"), "Source::home")] {
        let error = bill(&sites["eu"], source).await.unwrap_err();
        assert!(error.kind() == ErrorKind::Invalid && error.to_string().contains(advice), "{error}");
    }
    shop.consumer("billing").create(ConsumerOptions::new(paid().home("us"))).await.unwrap_err();
    for source in [paid(), paid().home("retired"), Source::pattern("paid/*")] {
        bill(&sites["eu"], source).await?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn failed_attempts_back_off_and_leave_no_effects() -> Result<(), BoxError> {
    let (sites, shop) = open(&["eu"]).await?;
    let (began, (attempts, times)) = (Instant::now(), std::sync::mpsc::channel());
    shop.consumer("billing")
        .run(Source::pattern("paid/*"), async move |order: Order, effects| {
            attempts.send(began.elapsed().as_secs())?;
            effects.increment("revenue", 1);
            effects.put_json("bill", "draft")?;
            effects.put_json("bill", &[price(&order)?])?;
            if began.elapsed() < 150 * SECOND { Err("no service".into()) } else { Ok(()) }
        })
        .await?;
    pay(&sites["eu"], 1).await?;
    sleep(300 * SECOND).await;
    assert_eq!(Vec::from_iter(times.try_iter()), [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    assert_eq!(revenue(&sites["eu"]).await?, 1);
    assert_eq!(shop.fetch("bill").await?.unwrap().value, "[1]");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn an_undecodable_item_holds_up_only_its_stream() -> Result<(), BoxError> {
    let (sites, shop) = open(&["eu", "us"]).await?;
    shop.stream("paid/eu").append("not JSON").await?;
    pay(&sites["eu"], 1).await?;
    pay(&sites["us"], 2).await?;
    bill(&sites["eu"], paid()).await?;
    sleep(60 * SECOND).await;
    assert_eq!(revenue(&sites["eu"]).await?, 2);
    let reported = problems(&sites["eu"]);
    assert!(reported.contains("cannot decode") && reported.contains("tidewire consumers skip"), "{reported}");
    shop.consumer("billing").skip_in("paid/eu", "malformed").await?;
    sites.settle().await?;
    assert_eq!(revenue(&sites["eu"]).await?, 3);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn adding_endless_retries_ends_only_a_pause_after_failures() -> Result<(), BoxError> {
    for is_by_operator in [false, true] {
        let (sites, shop) = open(&["eu"]).await?;
        let billing = shop.consumer("billing");
        billing.create(ConsumerOptions { lease_millis: 5_000, ..ConsumerOptions::new(paid()) }).await?;
        if is_by_operator {
            billing.pause("audit").await?;
        }
        pay(&sites["eu"], 1).await?;
        let failing = shop.consume("billing", paid(), async |_, _| Outcome::failed("no service")).await?;
        sleep(60 * SECOND).await;
        failing.stop().await;
        bill_raw(&sites["eu"], paid().retry_forever()).await?;
        sleep(SECOND).await;
        let info = billing.info()?.unwrap();
        assert!(info.options.source.retries_forever() && info.options.lease_millis == 5_000);
        assert_eq!(
            info.state,
            if is_by_operator { ConsumerState::Paused("audit".into()) } else { ConsumerState::Idle }
        );
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_released_item_backs_off_and_lets_other_streams_pass() -> Result<(), BoxError> {
    for (site, source) in [("eu", paid()), ("us", paid()), ("eu", paid().shared())] {
        let (sites, shop) = open(&["eu", "us"]).await?;
        shop.consumer("billing").create(ConsumerOptions::new(source.clone())).await?;
        shop.stream("paid/early").append("not yet").await?;
        let (calls, called) = std::sync::mpsc::channel();
        let shop = sites[site].tree("shop").await?;
        shop.consume("billing", source, move |delivery, effects| {
            _ = calls.send(());
            effects.increment("revenue", 1);
            async move { if delivery.stream == "paid/early" { Outcome::Release } else { Outcome::Ack } }
        })
        .await?;
        sleep(10 * SECOND).await;
        assert!((5..15).contains(&called.try_iter().count()));
        pay(&sites["eu"], 3).await?;
        sleep(2 * SECOND).await;
        assert_eq!(revenue(&sites["eu"]).await?, 3);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_finishes_the_item_and_releases_the_lease() -> Result<(), BoxError> {
    for site in ["eu", "us"] {
        let (mut sites, shop) = open(&["eu", "us"]).await?;
        pay(&sites["eu"], 5).await?;
        sites.settle().await?;
        shop.consumer("billing").create(ConsumerOptions::new(paid())).await?;
        let mails = Arc::new(AtomicU64::new(0));
        for round in 1..=3 {
            let sent = mails.clone();
            let handler = move |_: Order, effects: Effects| {
                sent.fetch_add(1, SeqCst);
                async move {
                    sleep(4 * SECOND).await;
                    effects.increment("revenue", 1);
                    Ok(())
                }
            };
            sites[site].tree("shop").await?.consumer("billing").run(paid(), handler).await?;
            sleep(3 * SECOND).await;
            sites.restart(site).await?;
            assert_eq!((mails.load(SeqCst), revenue(&sites["eu"]).await?), (round.into(), round), "{site}");
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_abandons_a_handler_that_hangs() -> Result<(), BoxError> {
    let (mut sites, shop) = open(&["eu"]).await?;
    pay(&sites["eu"], 1).await?;
    let hanging = shop.consume("billing", paid(), |_, _| std::future::pending()).await?;
    sleep(SECOND).await;
    // The default drain budget is 75 s.
    tokio::time::timeout(76 * SECOND, sites.restart("eu")).await??;
    hanging.stop().await;
    bill(&sites["eu"], paid()).await?;
    sleep(SECOND).await;
    assert_eq!(revenue(&sites["eu"]).await?, 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_claims_and_refuses_new_handlers() -> Result<(), BoxError> {
    let (sites, shop) = open(&["eu"]).await?;
    let billing = shop.consumer("billing");
    billing.create(ConsumerOptions::new(paid())).await?;
    let (claimed, stopped) =
        tokio::join!(billing.claim_within("worker", Duration::MAX), sites["eu"].shutdown());
    stopped?;
    assert!(claimed.unwrap_err().is_shutting_down());
    assert!(billing.run(paid(), async |_: Order, _| Ok(())).await.unwrap_err().is_shutting_down());
    assert!(billing.info()?.is_some());
    Ok(())
}
