//! Webhooks among faults, moves, seeds and changing allow lists. The receivers are in memory.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_core::random::Random;
use tidewire_core::tree::{WebhookAllowList, WebhookReply, WebhookSender, WebhookUrl, WebhookWake};
use tidewire_tests::{ProblemFilter, ProblemQueries, World, enough_seeds, seeds, virtual_time};
use tokio::time::{sleep, timeout};

use super::{SECOND, STREAMS, TREE, all_streams, cluster, create, index, owed_items};

/// The name and the origin of each webhook.
const WEBHOOKS: [(&str, &str); 3] =
    [("x", "https://one.example"), ("y", "https://one.example:8443"), ("z", "https://two.example")];

/// What the receivers have seen.
#[derive(Debug, Default)]
struct Journal {
    unlisted: Vec<String>,
    wakes: Vec<WebhookWake>,
    /// The consumer, the stream and the number of each item that was processed.
    processed: BTreeSet<(String, String, u64)>,
}

impl Journal {
    fn process(&mut self, wake: &WebhookWake) {
        for stream in &wake.streams {
            let [done, last] = [stream.acknowledged, stream.last].map(|at| at.map_or(0, |at| at.number));
            self.processed
                .extend((done + 1..=last).map(|number| (wake.consumer.clone(), stream.path.clone(), number)));
        }
    }
}

#[derive(Debug)]
struct Receivers {
    listed: Vec<String>,
    is_reliable: bool,
    journal: Arc<Mutex<Journal>>,
    random: Random,
}

#[async_trait]
impl WebhookSender for Receivers {
    async fn send(&self, url: &WebhookUrl, wake: &WebhookWake) -> Result<WebhookReply, String> {
        self.journal
            .lock()
            .unlisted
            .extend(Some(url.origin()).filter(|origin| !self.listed.contains(origin)));
        self.journal.lock().wakes.push(wake.clone());
        sleep(Duration::from_millis(self.random.below(900))).await;
        match self.random.below(5) {
            0 if !self.is_reliable => Err("status 500".to_owned()),
            1 if !self.is_reliable => Ok(WebhookReply::Accepted),
            _ => {
                self.journal.lock().process(wake);
                Ok(WebhookReply::Done)
            }
        }
    }
}

/// Gives a site a random allow list and failing receivers, or a complete list and reliable ones.
fn serve(world: &World, at: usize, journal: &Arc<Mutex<Journal>>, is_reliable: bool) {
    let origins = WEBHOOKS.iter().filter(|_| is_reliable || world.random.chance(0.7));
    let listed: Vec<String> = origins.map(|(_, origin)| (*origin).to_owned()).collect();
    let allowed = WebhookAllowList::parse(&listed).expect("valid");
    let receivers = Receivers { listed, is_reliable, journal: journal.clone(), random: world.random.fork() };
    cluster(world, at).send_webhooks(allowed, Arc::new(receivers));
}

/// Sends the callback for one of the latest wakes, which a later one may have replaced.
async fn call_back(world: &World, at: usize, journal: &Mutex<Journal>) {
    let Some(wake) = journal.lock().wakes.iter().rev().nth(index(&world.random, 5)).cloned() else { return };
    let is_replaced =
        journal.lock().wakes.iter().any(|it| it.consumer == wake.consumer && it.epoch > wake.epoch);
    if !is_replaced {
        journal.lock().process(&wake);
    }
    let tails = Vec::from_iter(wake.streams.iter().filter_map(|it| Some((it.path.clone(), it.last?))));
    let result = world.tree(at).consumer(&*wake.consumer).acknowledge(wake.epoch, &tails, true).await;
    assert!(
        !is_replaced || result.is_err(),
        "seed {}: a replaced lease has acknowledged {wake:?}",
        world.seed
    );
}

async fn act(world: &World, at: usize, journal: &Arc<Mutex<Journal>>) {
    let (tree, other, (name, _)) =
        (world.tree(at), index(&world.random, 3), WEBHOOKS[index(&world.random, 3)]);
    match world.random.below(20) {
        0..8 => _ = tree.stream(STREAMS[at]).append("item").await,
        8..12 => call_back(world, at, journal).await,
        12..15 => serve(world, at, journal, false),
        15 => _ = tree.consumer(name).skip_in(STREAMS[other], "").await,
        16 => _ = tree.consumer(name).resume().await,
        _ => _ = cluster(world, at).move_consumer(TREE, name, world.sites[other].id().as_str()).await,
    }
}

async fn run(seed: u64) -> usize {
    let (mut world, journal) = (World::of_three(seed).await, Arc::default());
    for (at, (name, origin)) in WEBHOOKS.into_iter().enumerate() {
        serve(&world, at, &journal, false);
        create(&world.tree(at), name, all_streams(false).with_webhook(format!("{origin}/hook"), false)).await;
    }
    for step in 0..150 {
        match step % 50 {
            20 | 30 => world.fault().await,
            45 => world.heal().await,
            _ => sleep(Duration::from_millis(world.random.below(400))).await,
        }
        let at = index(&world.random, 3);
        if world.sites[at].is_up() {
            _ = timeout(2 * SECOND, act(&world, at, &journal)).await;
        }
    }
    world.recover().await;
    (0..3).for_each(|at| serve(&world, at, &journal, true));
    sleep(80 * SECOND).await;
    let away = index(&world.random, 3);
    let writer = (away + 1) % 3;
    world.isolate(away);
    _ = world.tree(writer).stream(STREAMS[writer]).append("in a seed").await;
    world.outlast_the_logs(writer).await;
    world.recover().await;
    sleep(10 * SECOND).await;

    let journal = journal.lock();
    assert!(journal.unlisted.is_empty(), "seed {seed}: calls to unlisted {:?}", journal.unlisted);
    for (name, _) in WEBHOOKS {
        for (path, number) in owed_items(&world.tree(0), name) {
            let item = (name.to_owned(), path, number);
            assert!(journal.processed.contains(&item), "seed {seed}: {item:?} was never processed");
        }
        for at in 0..3 {
            assert_eq!(cluster(&world, at).problem_text(ProblemFilter::consumer(name)), "", "seed {seed}");
        }
    }
    journal.wakes.len()
}

#[test]
fn webhooks_miss_no_item_and_reach_no_unlisted_address() {
    let wakes: usize = seeds(3).map(|seed| virtual_time(run(seed))).sum();
    assert!(wakes > 30 || !enough_seeds(3), "only {wakes} wakes");
}
