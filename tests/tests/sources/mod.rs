//! A source with an owner on three sites.

mod change_events;
mod scenarios;
mod steps;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::plugin::{
    ChangeView, LogView, Source, SourceBatch, SourceContext, SourceError, SourcePhase, SourceSettings,
    async_trait,
};
use tidewire_cluster::status::{SourceStatus, causes};
use tidewire_cluster::{Bytes, Cluster, ClusterId, Limits, Tree};
use tidewire_core::feed::FeedSource;
use tidewire_core::sink::causes::OTHER_LOSS;
use tidewire_core::testing::eventually;
use tidewire_source::SourceFinding;
use tidewire_tests::World;
use tokio::time::{Instant, sleep};

const TREE: &str = "t";
const SOURCE: &str = "in";
const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    /// Rises with each reset. Keys and positions start with it, so that a repetition after a reset is no duplicate.
    generation: u64,
    /// The number of transactions.
    end: u64,
    confirmed: u64,
    has_discarded_rows: bool,
    /// Whether each resync counts as a loss.
    reports_resyncs: bool,
}

/// A system like a replication slot that all sites can reach. Transaction N sets the keys `GENERATION/N` and `last`.
#[derive(Clone, Default)]
pub(crate) struct Upstream(Arc<Mutex<Slot>>);

fn parse_position(position: &[u8]) -> (u64, u64) {
    let (generation, number) =
        std::str::from_utf8(position).expect("text").split_once('/').expect("two parts");
    (generation.parse().expect("a number"), number.parse().expect("a number"))
}

#[async_trait]
impl Source for Upstream {
    fn findings(&self, _position: &[u8], timeline: &[u8]) -> Vec<SourceFinding> {
        let notice = self.slot().has_discarded_rows.then(|| {
            SourceFinding::new(
                causes::find("source.discarded_rows").expect("a cause"),
                &[("message", &"rows of table items")],
            )
        });
        // Any cause that can be accepted will do, and those of sources need their connectors.
        let loss = (self.slot().reports_resyncs && !timeline.is_empty())
            .then(|| SourceFinding::new(&OTHER_LOSS, &[("message", &timeline.len())]));
        notice.into_iter().chain(loss).collect()
    }

    fn accept(&self, _finding: &SourceFinding, _position: &mut Bytes, timeline: &mut Bytes) {
        timeline.clear();
    }

    fn timeline_for_resync(
        &self,
        timeline: &[u8],
        _table: Option<&str>,
    ) -> Result<Bytes, tidewire_core::error::Error> {
        Ok([timeline, b"+"].concat().into())
    }

    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let start = (self.slot().generation, 0);
        let (generation, mut number) = ctx.position().map_or(start, |position| parse_position(&position));
        ctx.reporter().set_phase(SourcePhase::Streaming);
        loop {
            let slot = self.slot();
            if slot.generation != generation || slot.confirmed > number {
                return Err(SourceError::halt("the slot no longer has the position"));
            }
            if let Some(position) = ctx.confirmed().get() {
                self.0.lock().confirmed = slot.confirmed.max(parse_position(&position).1);
            }
            if number == slot.end {
                sleep(SECOND / 5).await;
                continue;
            }
            number += 1;
            let (mut batch, position) = (SourceBatch::new(), format!("{generation}/{number}"));
            batch.put(position.clone(), "").put("last", position.clone()).set_position(position);
            ctx.write(batch).await?;
        }
    }

    async fn reset(&self) -> Result<(), SourceError> {
        let mut slot = self.0.lock();
        (slot.generation, slot.confirmed) = (slot.generation + 1, 0);
        Ok(())
    }
}

impl Upstream {
    fn slot(&self) -> Slot {
        *self.0.lock()
    }

    fn produce(&self, transactions: u64) {
        self.0.lock().end += transactions;
    }

    /// Adds the source, whose first owner is `a`, to each running site that does not have it.
    async fn add_to_all(&self, world: &World) {
        for cluster in world.sites.iter().filter_map(|site| site.cluster()) {
            if cluster.sources().is_empty() {
                let mut settings = SourceSettings::default();
                settings.owner = ClusterId::new("a").ok();
                cluster.add_source_with(TREE, SOURCE, self.clone(), settings).await.expect("a new source");
            }
        }
    }

    fn is_confirmed(&self) -> bool {
        self.slot().confirmed == self.slot().end
    }

    fn has_reached(&self, tree: &Tree) -> bool {
        let Slot { generation, end, .. } = self.slot();
        tree.get("last").is_some_and(|last| last.value == format!("{generation}/{end}"))
    }

    /// Waits until the running sites have everything. Checks that their logs have each transaction once, and in order.
    async fn demand_each_once(&self, world: &World) {
        let trees: Vec<Tree> = world.sites.iter().filter_map(|site| site.tree()).collect();
        until(world, "all sites have everything", || {
            self.is_confirmed() && trees.iter().all(|it| self.has_reached(it))
        })
        .await;
        let Slot { generation, end, .. } = self.slot();
        for tree in &trees {
            let keys = changed_keys(tree).await;
            let positions = keys.iter().filter(|key| *key != "last").map(|key| parse_position(key));
            let numbers: Vec<u64> =
                positions.filter(|(of, _)| *of == generation).map(|(_, number)| number).collect();
            assert_eq!(numbers, (1..=end).collect::<Vec<_>>(), "{}", account(world));
        }
    }
}

/// Returns the keys that a sink would see, in order.
async fn changed_keys(tree: &Tree) -> Vec<Bytes> {
    let (mut reader, end, mut keys) = (tree.feed(LogView::first(tree)), LogView::end(tree), Vec::new());
    while reader.cursor().lsn < end.lsn {
        let batch = reader.next().await.expect("readable");
        keys.extend(
            tree.try_decode(&batch, batch.start().lsn)
                .expect("readable values")
                .into_iter()
                .map(|change| change.key),
        );
    }
    keys
}

/// Starts three sites that keep their whole logs, and waits until `a` has confirmed five transactions.
async fn three_sites(seed: u64) -> (World, Upstream) {
    let limits = Limits { gc_floor: Duration::ZERO, ..Limits::tiny() };
    let (mut world, upstream) = (World::with_default_peers(seed, 3, &limits), Upstream::default());
    world.start_all().await;
    upstream.produce(5);
    upstream.add_to_all(&world).await;
    upstream.demand_each_once(&world).await;
    (world, upstream)
}

fn cluster(world: &World, at: usize) -> &Cluster {
    world.sites[at].cluster().expect("it runs")
}

fn status(world: &World, at: usize) -> SourceStatus {
    cluster(world, at).sources().remove(0)
}

fn account(world: &World) -> String {
    let sources: Vec<_> = world.sites.iter().map(|site| site.cluster().map(Cluster::sources)).collect();
    format!("seed {}: {sources:#?}", world.seed)
}

async fn until(world: &World, what: &str, holds: impl Fn() -> bool) {
    eventually(120 * SECOND, SECOND / 10, holds, || format!("{what}; {}", account(world))).await;
}
