//! Webhooks, with a receiver in memory. No test here opens a connection.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_cluster::status::problem_kinds::{CONSUMER_POSITION_LOST, WEBHOOK_FAILING};
use tidewire_cluster::{ErrorDetail, ErrorKind, Source};
use tidewire_core::tree::{WebhookAllowList, WebhookReply, WebhookSender, WebhookUrl, WebhookWake};
use tidewire_tests::{ProblemFilter, ProblemQueries, World, virtual_time};
use tokio::time::{Instant, sleep};

use super::{SECOND, TREE, all_streams, cluster, create, started};

const ORIGIN: &str = "https://worker.example";
const SILENT_ORIGIN: &str = "https://silent.example";

/// Records each wake, and replies after 100 ms. Without a reply, it fails.
#[derive(Debug, Default)]
struct Receiver {
    reply: Mutex<Option<WebhookReply>>,
    wakes: Mutex<Vec<(Instant, WebhookWake)>>,
}

#[async_trait]
impl WebhookSender for Receiver {
    async fn send(&self, url: &WebhookUrl, wake: &WebhookWake) -> Result<WebhookReply, String> {
        self.wakes.lock().push((Instant::now(), wake.clone()));
        sleep(if url.origin() == SILENT_ORIGIN { 9_999 * SECOND } else { SECOND / 10 }).await;
        self.reply.lock().ok_or_else(|| "status 503".to_owned())
    }
}

fn serve(world: &World, at: usize, receiver: &Arc<Receiver>) {
    let allowed = WebhookAllowList::parse(&[ORIGIN.to_owned(), SILENT_ORIGIN.to_owned()]);
    cluster(world, at).send_webhooks(allowed.expect("valid"), receiver.clone());
}

async fn world_with_webhook(sites: usize, reply: Option<WebhookReply>) -> (World, Arc<Receiver>) {
    let (world, receiver) =
        (started(1, sites).await, Arc::new(Receiver { reply: reply.into(), ..Receiver::default() }));
    (0..sites).for_each(|at| serve(&world, at, &receiver));
    create(&world.tree(0), "c", all_streams(false).with_webhook(ORIGIN, false)).await;
    (world, receiver)
}

fn is_pending(world: &World, at: usize, path: &str) -> bool {
    world.tree(at).consumer("c").stream(path).expect("readable").is_pending
}

#[test]
fn only_the_listed_scheme_host_and_port_are_allowed() {
    let parse = |entries: &[&str]| {
        WebhookAllowList::parse(&Vec::from_iter(entries.iter().map(|it| (*it).to_owned())))
    };
    let list = parse(&[ORIGIN, "http://127.0.0.1:*", "http://[::1]:81/"]).expect("valid");
    for url in [
        "HTTPS://Worker.Example:443/a?b=@c",
        "https://worker.example?a",
        "http://127.0.0.1:9",
        "http://[0::1]:81",
    ] {
        assert!(list.check(url).is_ok() && WebhookAllowList::default().check(url).is_err(), "{url}");
    }
    for rest in [
        ":444",
        ":",
        ":+443",
        ":65979",
        ".other.example",
        "@other.example",
        ":443@other.example",
        "#",
        "\\",
        "/a b",
    ] {
        assert!(list.check(&format!("{ORIGIN}{rest}")).is_err(), "{rest}");
    }
    for url in
        ["", "http://worker.example:443", "https://a.worker.example", "http://localhost:9", "http://[::1]:82"]
    {
        assert!(list.check(url).is_err(), "{url}");
    }
    for entry in [
        "http://worker.example",
        "https://worker.example:*",
        "https://*.example",
        "https://worker.example/a",
        "*",
    ] {
        assert!(parse(&[entry]).is_err(), "{entry}");
    }
}

#[test]
fn a_webhook_backs_off_across_a_restart_and_continues_after_five_minutes() {
    virtual_time(async {
        let (mut world, receiver) = world_with_webhook(1, None).await;
        for minute in 0..5 {
            // Neither new streams nor a restart shorten the delay.
            world.tree(0).stream(format!("of/{minute}")).append("item").await.expect("appended");
            sleep(60 * SECOND).await;
            world.sites[0].crash().await;
            world.start(0).await;
            serve(&world, 0, &receiver);
            cluster(&world, 0).demand_problem(WEBHOOK_FAILING, &["status 503"]);
        }
        *receiver.reply.lock() = Some(WebhookReply::Done);
        sleep(75 * SECOND).await;
        assert!((0..5).all(|minute| !is_pending(&world, 0, &format!("of/{minute}"))));
        assert_eq!(cluster(&world, 0).problem_text(ProblemFilter::consumer("c")), "");
        for (pair, delay) in receiver.wakes.lock().windows(2).zip([1, 2, 4, 8, 16, 32, 60, 60, 60]) {
            let waited = pair[1].0 - pair[0].0;
            assert!(
                (SECOND * delay * 4 / 5..SECOND * delay * 6 / 5 + 3 * SECOND).contains(&waited),
                "{waited:?}"
            );
        }
    });
}

#[test]
fn an_accepted_wake_keeps_its_lease_until_it_expires() {
    virtual_time(async {
        let (world, receiver) = world_with_webhook(1, Some(WebhookReply::Accepted)).await;
        let (consumer, epochs) = (world.tree(0).consumer("c"), || {
            Vec::from_iter(receiver.wakes.lock().iter().map(|it| it.1.epoch))
        });
        let tail =
            [("of/a".to_owned(), world.tree(0).stream("of/a").append("item").await.expect("appended"))];
        assert_eq!(consumer.claim("outsider").await.expect_err("refused").kind(), ErrorKind::Invalid);
        for _ in 0..5 {
            sleep(SECOND).await;
            consumer.acknowledge(epochs()[0], &[], false).await.expect("renewed");
        }
        sleep(4 * SECOND).await;
        assert_eq!(epochs().len(), 2);
        let late = consumer.acknowledge(epochs()[0], &tail, true).await.expect_err("replaced");
        assert_eq!(late.detail(), Some(ErrorDetail::Fenced));

        // A receiver that releases every lease without progress is called once a second.
        for _ in 0..50 {
            _ = consumer.acknowledge(epochs().pop().expect("a wake"), &[], true).await;
            sleep(SECOND / 10).await;
        }
        assert!((5..9).contains(&epochs().len()), "{:?}", epochs());
    });
}

#[test]
fn done_hides_no_lost_position_and_survives_a_deleted_stream() {
    virtual_time(async {
        let (world, _receiver) = world_with_webhook(1, Some(WebhookReply::Done)).await;
        let (tree, consumer) = (world.tree(0), world.tree(0).consumer("c"));
        consumer.pause("").await.expect("paused");
        for path in ["of/a", "of/a", "of/b", "of/c"] {
            tree.stream(path).append("item").await.expect("appended");
        }
        tree.stream("of/a").trim(2).await.expect("trimmed");
        consumer.resume().await.expect("resumed");
        sleep(SECOND / 20).await;
        tree.stream("of/b").delete().await.expect("deleted");
        sleep(SECOND).await;
        assert!(is_pending(&world, 0, "of/a") && !is_pending(&world, 0, "of/c"));
        cluster(&world, 0).demand_problem(CONSUMER_POSITION_LOST, &["of/a"]);
        consumer.skip_in("of/a", "").await.expect("skipped");
        sleep(SECOND).await;
        assert!(!is_pending(&world, 0, "of/a"));
    });
}

#[test]
fn an_idle_webhook_is_called_at_once_while_another_receiver_hangs() {
    virtual_time(async {
        let (world, receiver) = world_with_webhook(1, Some(WebhookReply::Done)).await;
        let tree = world.tree(0);
        for number in 0..40 {
            create(&tree, &format!("s{number}"), Source::stream("s").with_webhook(SILENT_ORIGIN, false))
                .await;
        }
        sleep(100 * SECOND).await;
        assert!(tree.consumer_admin().active_consumers().is_empty());
        tree.stream("s").append("item").await.expect("appended");
        sleep(SECOND).await;
        assert_eq!(receiver.wakes.lock().len(), 32);
        tree.stream("of/a").append("item").await.expect("appended");
        sleep(SECOND / 20).await;
        assert_eq!(receiver.wakes.lock().len(), 33);
        sleep(300 * SECOND).await;
        cluster(&world, 0).demand_problem(WEBHOOK_FAILING, &["did not respond in time"]);
    });
}

#[test]
fn the_heir_of_a_lost_site_sends_its_webhooks() {
    virtual_time(async {
        let (mut world, _receiver) = world_with_webhook(2, Some(WebhookReply::Done)).await;
        sleep(100 * SECOND).await;
        world.sites[0].crash().await;
        world.tree(1).stream("of/b").append("item").await.expect("appended");
        cluster(&world, 1).seal_peer("a").await.expect("sealed");
        assert!(is_pending(&world, 1, "of/b"));
        cluster(&world, 1).take_consumer_over(TREE, "c").await.expect("taken over");
        sleep(SECOND).await;
        assert!(!is_pending(&world, 1, "of/b"));
    });
}
