//! A loss that a sink cannot rule out stays in health until the operator ends the report.

use tidewire_cluster::status::problem_kinds::{SINK_INCOMPLETE, SINK_LATE_WRITES};
use tidewire_cluster::{SinkOptions, Start};
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::sink::{MemDestination, MemSink, Sink, SinkContext};
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::SECOND;

struct RiskySink {
    inner: MemSink,
    has_risk: bool,
}

#[async_trait::async_trait]
impl Sink for RiskySink {
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        if self.has_risk {
            ctx.findings.note_risk("may have left deleted keys".to_owned(), "grant Read".to_owned());
        }
        self.inner.resume(ctx).await
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.inner.write(batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        self.inner.durable().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.inner.sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.inner.close().await
    }
}

async fn add_sink(world: &World, at: usize, has_risk: bool) {
    let mut options = SinkOptions::default();
    options.settings.owner = Some(world.sites[0].id().clone());
    let sink = RiskySink { inner: MemDestination::new().sink(), has_risk };
    world.cluster(at).add_sink_with("t", "out", sink, options).await.expect("added");
}

async fn is_reported(world: &World, at: usize) -> bool {
    sleep(90 * SECOND).await;
    assert!(!world.cluster(at).has_problem(SINK_LATE_WRITES));
    world.cluster(at).has_problem(SINK_INCOMPLETE)
}

#[test]
fn a_risk_outlasts_restarts_and_takeovers_until_the_sink_is_accepted_or_reset() {
    for accepts in [true, false] {
        virtual_time(async {
            let mut world = World::new(1, 2);
            world.start_all().await;
            add_sink(&world, 0, true).await;
            add_sink(&world, 1, false).await;
            world.tree(0).put("k", "1").await.expect("written");
            assert!(is_reported(&world, 0).await);

            // The successor has only what it stored as a standby.
            world.sites[0].crash().await;
            world.kill_and_start(1).await;
            add_sink(&world, 1, false).await;
            assert!(!is_reported(&world, 1).await, "only the owner reports it");
            world.cluster(1).take_over_sink("t", "out").await.expect("taken over");
            assert!(is_reported(&world, 1).await);
            world.cluster(1).demand_problem(SINK_INCOMPLETE, &["deleted keys", "grant Read"]);

            if accepts {
                world.cluster(1).accept_sink("t", "out").await.expect("accepted");
            } else {
                world.cluster(1).reset_sink("t", "out", Start::Beginning).await.expect("reset");
            }
            world.start(0).await;
            add_sink(&world, 0, false).await;
            assert!(!is_reported(&world, 1).await, "the former owner does not bring it back");
        });
    }
}
