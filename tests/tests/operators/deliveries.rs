//! The steps that skip items, reclaim leases, turn on endless retries, change webhooks and accept a sink's destination.
//!
//! The main consumer must process every item, so skips and retries concern a second one, whose workers fail.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_cluster::{Batch, Claimed, ConsumerOptions, ConsumerState, Outcome, Source, Tree};
use tidewire_core::random::Random;
use tidewire_core::tree::{WebhookAllowList, WebhookReply, WebhookSender, WebhookUrl, WebhookWake};
use tidewire_tests::stream_items;
use tokio::time::sleep;

use super::ledger::Ledger;
use super::run::{Fate, Run};
use super::steps::Step;
use super::{CONSUMER, SECOND, SINK, TREE};
use crate::streams::consumer_failover::STREAMS;

pub(super) const DELIVERY_STEPS: [Step; 6] = [
    Step::SkipInStream,
    Step::Reclaim,
    Step::RetryForever,
    Step::Subscribe,
    Step::Unsubscribe,
    Step::AcceptSink,
];

/// The names of the failing consumer and of the webhooks start with this.
const EXTRA: &str = "extra-";
const FAILING: &str = "extra-failing";
const WEBHOOK: &str = "extra-webhook-";
/// No connection is made, because the receiver is in memory.
const ORIGIN: &str = "https://worker.example";

/// The consumer, the stream and the number of each item that a worker or a receiver has processed.
pub(super) type ProcessedItems = Arc<Mutex<BTreeSet<(String, String, u64)>>>;

#[derive(Debug)]
struct Receiver {
    processed: ProcessedItems,
    random: Random,
}

#[async_trait]
impl WebhookSender for Receiver {
    async fn send(&self, _: &WebhookUrl, wake: &WebhookWake) -> Result<WebhookReply, String> {
        sleep(Duration::from_millis(self.random.below(500))).await;
        if self.random.chance(0.1) {
            return Err("status 500".to_owned());
        }
        for stream in &wake.streams {
            let [done, last] = [stream.acknowledged, stream.last].map(|at| at.map_or(0, |at| at.number));
            let items = (done + 1..=last).map(|number| (wake.consumer.clone(), stream.path.clone(), number));
            self.processed.lock().extend(items);
        }
        Ok(WebhookReply::Done)
    }
}

/// Fails at every second item until the faults of a round have ended.
async fn work_and_fail(tree: Tree, ledger: Arc<Mutex<Ledger>>, processed: ProcessedItems) {
    let (consumer, worker) = (tree.consumer(FAILING), tree.identity().cluster.to_string());
    loop {
        let Ok(Claimed::Leased(lease)) = consumer.claim_within(&worker, SECOND).await else {
            sleep(SECOND).await;
            continue;
        };
        let mut next = Some(lease.next);
        while let Some(delivery) = next.take() {
            let (path, position) = (delivery.stream.as_str(), delivery.item.position);
            let fails = position.number.is_multiple_of(2) && ledger.lock().is_open;
            if !fails {
                processed.lock().insert((FAILING.to_owned(), path.to_owned(), position.number));
            }
            sleep(Duration::from_millis(10)).await;
            let outcome = if fails { Outcome::failed("an even item") } else { Outcome::Ack };
            next = consumer
                .settle(lease.epoch, (path, position), &outcome, Batch::new(), !fails)
                .await
                .unwrap_or(None);
        }
    }
}

fn options(source: Source) -> ConsumerOptions {
    ConsumerOptions { lease_millis: 2_000, ..ConsumerOptions::new(source) }
}

impl Run {
    pub(super) async fn create_failing_consumer(&self) {
        if self.processed.is_some() {
            let source = Source::pattern("of/*");
            let source = if self.world.random.chance(0.5) { source.shared() } else { source };
            self.world.tree(0).consumer(FAILING).create(options(source)).await.expect("created");
        }
    }

    /// Starts a site's failing worker, and lets it send webhooks.
    pub(super) fn start_deliveries(&mut self, at: usize) {
        let Some(processed) = self.processed.clone() else { return };
        let receiver = Receiver { processed: processed.clone(), random: self.world.random.fork() };
        let allowed = WebhookAllowList::parse(&[ORIGIN.to_owned()]).expect("valid");
        self.cluster(at).send_webhooks(allowed, Arc::new(receiver));
        let worker = work_and_fail(self.world.tree(at), self.ledger.clone(), processed);
        self.states[at].clients.spawn(worker);
    }

    /// Draws one of the [`DELIVERY_STEPS`] if the run has them. Returns `None` if it is not possible now.
    pub(super) fn random_delivery_step(&mut self, excluded: &BTreeSet<Step>) -> Option<()> {
        self.processed.as_ref()?;
        let step = self.pick(&DELIVERY_STEPS).filter(|step| !excluded.contains(step))?;
        let at = self.pick(&self.running(&self.full_members()))?;
        let tree = self.world.tree(at);
        let (failing, mut webhooks) =
            (tree.consumer(FAILING), tree.consumers(WEBHOOK, None, 2).expect("readable"));
        match step {
            Step::SkipInStream => {
                let path = self.pick(&STREAMS)?;
                self.issue((step, at, path), |_| true, async move { failing.skip_in(path, "").await });
            }
            Step::Reclaim => {
                // The worker keeps running, so the effects of the main consumer show whether its lease has ended.
                let (name, worker) =
                    (self.pick(&[CONSUMER, FAILING])?, self.id(self.pick(&self.full_members())?));
                let arguments = format!("{name} from {worker}");
                let command = async move { tree.consumer(name).reclaim(worker.as_str()).await };
                self.issue((step, at, arguments.as_str()), |_| true, command);
            }
            Step::RetryForever => {
                self.issue((step, at, ""), |_| true, async move { failing.retry_forever().await })
            }
            Step::Subscribe if webhooks.len() < 2 => {
                let name = format!("{WEBHOOK}{}", self.world.random.next_u64());
                let (webhook, source) =
                    (tree.consumer(&*name), Source::pattern("of/*").with_webhook(ORIGIN, false));
                let command = async move { webhook.create(options(source)).await };
                self.issue((step, at, name.as_str()), |is_new| *is_new, command);
            }
            Step::Unsubscribe if webhooks.len() == 2 => {
                let name = webhooks.pop()?.name;
                let webhook = tree.consumer(&*name);
                self.issue((step, at, name.as_str()), |_| true, async move { webhook.remove().await });
            }
            Step::AcceptSink => return self.accept_sink(),
            _ => return None,
        }
        Some(())
    }

    /// Accepts a destination that is up to date. Any other would be allowed to differ from the tree afterwards.
    fn accept_sink(&mut self) -> Option<()> {
        let at = self.sink.owner(&self.world)?;
        let has_caught_up = self.sink.status(&self.world.sites[at])?.state == "caught_up";
        (has_caught_up && self.round.fate == Fate::Present && self.round.restored.is_none()).then_some(())?;
        // Like a reset, the command discards the position in the destination, so changes may be repeated.
        self.check_sink_so_far();
        self.was_sink_reset = true;
        let cluster = self.cluster(at);
        self.issue(
            (Step::AcceptSink, at, ""),
            |_| true,
            async move { cluster.accept_sink(TREE, SINK).await },
        );
        Some(())
    }

    /// Resumes the extra consumers of a site, and restarts them where they have lost their position.
    pub(super) fn attend_to_deliveries(&mut self, at: usize) {
        let (tree, id) = (self.world.tree(at), self.id(at));
        let all = tree.consumers(EXTRA, None, usize::MAX).expect("readable");
        for info in all.into_iter().filter(|info| info.home == id.as_str()) {
            let (consumer, step) =
                (tree.consumer(&*info.name), (Step::ResumeConsumer, at, info.name.as_str()));
            let lost = info.stuck_streams.iter().find(|it| it.is_lost).map(|it| it.path.clone());
            if let Some(path) = lost.or_else(|| info.fell_off_in.clone()) {
                self.issue(step, |_| false, async move { consumer.restart(&path, None).await });
            } else if matches!(info.state, ConsumerState::Paused(_)) || !info.stuck_streams.is_empty() {
                self.issue(step, |_| false, async move { consumer.resume().await });
            }
        }
    }

    /// Describes an item that an extra consumer has neither processed nor listed as skipped.
    pub(super) fn unfinished_deliveries(&self) -> Option<String> {
        let (processed, tree) = (self.processed.as_ref()?.lock(), self.world.tree(self.round.heir));
        let has_dropped = !self.round.dropped_keys.is_empty() || !self.dropped_earlier.is_empty();
        for info in tree.consumers(EXTRA, None, usize::MAX).expect("readable") {
            // A dropped dead letter may have been the record of a skip.
            if has_dropped && info.name == FAILING {
                continue;
            }
            let skipped = tree.consumer(&*info.name).skipped(usize::MAX).expect("readable");
            for path in STREAMS {
                let is_done = |number: u64| {
                    processed.contains(&(info.name.clone(), path.to_owned(), number))
                        || skipped.iter().any(|it| it.stream == path && it.position.number == number)
                };
                if let Some(position) = stream_items(&tree, path).0.into_keys().find(|at| !is_done(at.number))
                {
                    return Some(format!("item {position} of {path} has not reached {info:?}"));
                }
            }
        }
        None
    }
}
