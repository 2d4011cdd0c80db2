//! A loss that a sink cannot rule out stays in health until the operator ends the report.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_cluster::status::problem_kinds::{SINK_FAILING, SINK_INCOMPLETE, SINK_LATE_WRITES};
use tidewire_cluster::{SinkOptions, Start};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::id::Version;
use tidewire_core::limits::MAX_ATTACHMENTS;
use tidewire_core::meta::{MetaChange, MetaStore as _};
use tidewire_core::sink::{Findings, MemDestination, MemSink, Sink, SinkContext, StatefulSink};
use tidewire_core::tree::ChangeView as _;
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::SECOND;

fn note_risk(findings: &Findings) {
    findings
        .note_risk("unlisted_keys", || ("may have left deleted keys".to_owned(), "grant Read".to_owned()));
}

/// Refuses to list its keys. With `has_risk`, it notes a risk in every run.
struct RiskySink {
    inner: MemSink,
    has_risk: bool,
    /// Set if the sink is stateful. It is notified when the sink refuses to list its keys.
    listing: Option<Arc<Notify>>,
}

#[async_trait::async_trait]
impl Sink for RiskySink {
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        if self.has_risk && ctx.restart.is_accepted {
            ctx.findings
                .note_risk("skipped_keys", || ("may have skipped keys".to_owned(), "reset".to_owned()));
        } else if self.has_risk {
            note_risk(&ctx.findings);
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

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        if self.listing.is_some() { Some(self) } else { None }
    }
}

#[async_trait::async_trait]
impl StatefulSink for RiskySink {
    fn state(&self) -> Bytes {
        Bytes::new()
    }

    async fn keys(&mut self, _: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        self.listing.as_ref().expect("stateful").notify_one();
        Err(SinkError::new(SinkErrorKind::Config, "the keys may not be read"))
    }
}

async fn add_sink(world: &World, at: usize, has_risk: bool) {
    let mut options = SinkOptions::default();
    options.settings.owner = Some(world.sites[0].id().clone());
    let sink = RiskySink { inner: MemDestination::new().sink(), has_risk, listing: None };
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

#[test]
fn a_risk_that_cannot_be_shared_or_stored_is_reported_and_retried() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.sites[1].allow_meta_faults();
        world.start_all().await;
        add_sink(&world, 0, true).await;
        add_sink(&world, 1, false).await;
        world.tree(0).put("k", "1").await.expect("written");
        assert!(is_reported(&world, 0).await);

        let fill_report = |text: &'static str| {
            for number in 0..MAX_ATTACHMENTS {
                // The last ones do not fit.
                drop(world.tree(0).reports().attach_bytes(&format!("filler-{number}"), text.into()));
            }
        };
        world.tree(0).reports().attach_bytes("risks", Bytes::new()).expect("removed");
        fill_report("x");
        // The next run notes a second risk, which the standby does not have.
        world.cluster(0).accept_sink("t", "out").await.expect("accepted");
        world.tree(0).put("k", "2").await.expect("written");
        assert!(is_reported(&world, 0).await);
        world.cluster(0).demand_problem(SINK_FAILING, &["possible losses", "cannot be shared"]);

        let faults = world.sites[1].meta_faults().expect("allowed");
        faults.fail_next_commits(u64::MAX);
        fill_report("");
        sleep(30 * SECOND).await;
        assert!(!world.cluster(0).has_problem(SINK_FAILING));
        world.cluster(1).demand_problem(SINK_FAILING, &["possible losses", "cannot be stored"]);

        faults.heal();
        sleep(90 * SECOND).await;
        assert!(!world.cluster(1).has_problem(SINK_FAILING));

        // Only the retry has stored the second risk on the standby.
        world.sites[0].crash().await;
        world.kill_and_start(1).await;
        add_sink(&world, 1, false).await;
        world.cluster(1).take_over_sink("t", "out").await.expect("taken over");
        assert!(is_reported(&world, 1).await);
        world.cluster(1).demand_problem(SINK_INCOMPLETE, &["may have skipped keys"]);
    });
}

#[test]
fn a_risk_outlasts_a_seed_and_a_restored_backup() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        // No other site has the sink, and no run after the restart notes the risk again.
        add_sink(&world, 0, true).await;
        world.tree(0).put("k", "1").await.expect("written");
        assert!(is_reported(&world, 0).await);
        world.kill_and_start(0).await;
        add_sink(&world, 0, false).await;
        assert!(is_reported(&world, 0).await);

        let before = world.tree(0).seeded();
        world.cluster(0).reseed("b", None).await.expect("requested");
        assert!(is_reported(&world, 0).await);
        assert!(world.tree(0).seeded() > before);

        let backup = world.sites[0].take_backup().await.expect("taken");
        world.sites[0].crash().await;
        world.sites[0].restore_backup(backup).await;
        world.start(0).await;
        add_sink(&world, 0, false).await;
        assert!(is_reported(&world, 0).await);
        world.cluster(0).demand_problem(SINK_INCOMPLETE, &["deleted keys", "grant Read"]);
    });
}

#[test]
fn the_risk_of_a_refused_listing_survives_an_immediate_crash() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.start_all().await;
        let sink = |listing| RiskySink { inner: MemDestination::new().sink(), has_risk: false, listing };
        let listing = Arc::new(Notify::new());
        world.tree(0).put("k", "1").await.expect("written");
        let first = sink(Some(listing.clone()));
        world.cluster(0).add_sink_with("t", "out", first, SinkOptions::default()).await.expect("added");
        // The crash falls between two of the rounds in which the site stores all findings.
        sleep(SECOND).await;
        world.cluster(0).reset_sink("t", "out", Start::Beginning).await.expect("reset");
        timeout(90 * SECOND, listing.notified()).await.expect("asked for its keys");
        sleep(SECOND).await;

        world.kill_and_start(0).await;
        world.cluster(0).add_sink_with("t", "out", sink(None), SinkOptions::default()).await.expect("added");
        assert!(is_reported(&world, 0).await);
        world.cluster(0).demand_problem(SINK_INCOMPLETE, &["could not list", "sinks accept out"]);
        world.cluster(0).accept_sink("t", "out").await.expect("accepted");
        assert!(!is_reported(&world, 0).await);
    });
}

fn reported_causes(world: &World, at: usize) -> Vec<String> {
    world.cluster(at).problems_like(SINK_INCOMPLETE).into_iter().filter_map(|problem| problem.cause).collect()
}

async fn accept_last(world: &World, at: usize) {
    let last = world.cluster(at).problems_like(SINK_INCOMPLETE).pop().expect("a report");
    world.cluster(at).accept_problem(&last.id).await.expect("accepted");
    world.cluster(at).accept_problem(&last.id).await.expect_err("it has ended");
}

/// Starts two sites. The first has these entries for the sink, in the form of an older release.
async fn upgraded_world(entries: &[(&str, &'static str)]) -> World {
    let mut world = World::new(1, 2);
    world.sites[0].allow_meta_faults();
    world.start_all().await;
    let puts = entries.iter().map(|(key, value)| MetaChange::put(format!("sink-gaps/t/out/{key}"), *value));
    world.sites[0].meta_faults().expect("allowed").commit(puts.collect()).await.expect("stored");
    world.tree(0).put("k", "1").await.expect("written");
    world
}

#[test]
fn one_accepted_risk_stays_ended_after_a_restart_and_a_takeover_while_another_remains() {
    virtual_time(async {
        let mut world = upgraded_world(&[("marks", "\n\n\nold\thas lost rows\treset\t1")]).await;
        // Every run on either site finds the evidence of the accepted risk again.
        add_sink(&world, 0, true).await;
        add_sink(&world, 1, true).await;
        assert!(is_reported(&world, 0).await);
        assert_eq!(reported_causes(&world, 0), ["sink.other_loss", "sink.unlisted_keys"]);
        let other = world.cluster(0).problems_like(SINK_INCOMPLETE).remove(0);
        accept_last(&world, 0).await;

        world.kill_and_start(0).await;
        add_sink(&world, 0, true).await;
        for at in [0, 1] {
            world.cluster(at).take_over_sink("t", "out").await.expect("the owner");
            world.tree(at).put("k", "2").await.expect("written");
            assert!(is_reported(&world, at).await);
            assert_eq!(reported_causes(&world, at), ["sink.other_loss"]);
        }
        world.cluster(1).accept_problem(&other.id).await.expect("the ID is the same on the successor");
        assert!(!is_reported(&world, 1).await);
    });
}

#[test]
fn each_loss_that_an_older_release_has_stored_is_accepted_singly() {
    virtual_time(async {
        let risk = "\n\n\nunshared_state\tcannot check\treset\t1";
        let mut world = upgraded_world(&[("deletes", ""), ("shared", "cart"), ("marks", risk)]).await;
        let causes = ["sink.missed_deletes", "sink.shared_row", "sink.unshared_state"];
        for remaining in (0..=causes.len()).rev() {
            world.kill_and_start(0).await;
            add_sink(&world, 0, false).await;
            let has_any = is_reported(&world, 0).await;
            assert_eq!(reported_causes(&world, 0), causes[..remaining]);
            if has_any {
                accept_last(&world, 0).await;
            }
        }
    });
}
