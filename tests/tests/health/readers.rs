//! Long faults of sinks and consumers.

use std::future::{pending, ready};

use tidewire_cluster::status::{ProblemKind, ProblemSubject, problem_kinds};
use tidewire_cluster::{Claimed, ConsumerOptions, Outcome, Source};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor, KeyRange};
use tidewire_core::health::Cause;
use tidewire_core::id::SinkInstance;
use tidewire_core::sink::{MemDestination, MemSink, Sink, SinkCall, SinkContext, SinkFault, SinkFaults};
use tidewire_core::tree::PutOptions;
use tidewire_tests::{ProblemFilter, ProblemQueries, WorkKind, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, STUCK_SECONDS, demand_recovery, demand_stall, health, watched, write_for};

fn of_sink(kind: ProblemKind) -> ProblemFilter {
    ProblemFilter::of(kind, ProblemSubject::of_tree("t").sink("out"))
}

fn of_consumer(kind: ProblemKind) -> ProblemFilter {
    ProblemFilter::of(kind, ProblemSubject::of_tree("t").consumer("jobs"))
}

#[test]
fn f42_a_sink_is_reported_whichever_of_its_calls_fails_or_hangs() {
    let faults = [
        (SinkFault::Hang, "stalled"),
        (SinkFault::Fail(SinkErrorKind::Destination), "an injected fault"),
        (SinkFault::Fail(SinkErrorKind::Config), "halted"),
        (SinkFault::Fail(SinkErrorKind::Record), "an injected fault"),
    ];
    for call in [SinkCall::Resume, SinkCall::Write] {
        for (fault, cause) in faults {
            virtual_time(async {
                let (world, script) = (watched(World::new(1, 1)).await, SinkFaults::new());
                script.order_next(call, 1_000, fault);
                world.sites[0].add_sink("out", &script).await;
                write_for(&world, &[0], STUCK_SECONDS).await;
                demand_stall(&world, 0, WorkKind::Sink, ProblemFilter::sink("out"), &[cause]);
            });
        }
    }
}

#[test]
fn f42_a_hung_sink_is_reported_within_a_minute_whatever_its_stall_after() {
    for call in [SinkCall::Resume, SinkCall::Write] {
        virtual_time(async {
            let (world, script) = (watched(World::new(1, 1)).await, SinkFaults::new());
            script.order_next(call, 1_000, SinkFault::Hang);
            let mut options = tidewire_cluster::SinkOptions::default();
            options.settings.stall_after = 3_600 * SECOND;
            let sink = script.wrap(MemDestination::new().sink());
            let cluster = world.sites[0].cluster().expect("it runs");
            cluster.add_sink_with("t", "out", sink, options).await.expect("added");
            write_for(&world, &[0], 59).await;
            let problems = cluster.problems();
            assert!(
                matches!(&problems[..], [problem] if ProblemFilter::sink("out").matches(problem)),
                "{call:?}: {problems:?}"
            );
        });
    }
}

#[test]
fn a_sink_without_lag_is_reported_if_its_first_attempt_at_a_delete_or_resend_hangs() {
    for (call, expires) in [(SinkCall::Write, true), (SinkCall::Sync, true), (SinkCall::Sync, false)] {
        virtual_time(async {
            let (world, script) = (watched(World::new(1, 1)).await, SinkFaults::new());
            let mut options = tidewire_cluster::SinkOptions::default();
            options.settings.stall_after = 3_600 * SECOND;
            options.settings.expiry_deletes = expires;
            let sink = script.wrap(MemDestination::new().sink());
            let cluster = world.sites[0].cluster().expect("it runs");
            cluster.add_sink_with("t", "out", sink, options).await.expect("added");
            let ttl = expires.then_some(10 * SECOND);
            world.tree(0).put_with("k", "1", PutOptions { ttl }).await.expect("written");
            sleep(5 * SECOND).await;
            assert_eq!(health(&world, 0).reasons, [""; 0]);

            script.order_next(call, 1_000, SinkFault::Hang);
            if !expires {
                cluster.resend_sink("t", "out", KeyRange::one("k")).await.expect_err("it hangs");
            }
            sleep(45 * SECOND).await;
            assert!(
                cluster.has_problem(of_sink(problem_kinds::SINK_UNRESPONSIVE)),
                "{call:?}, {expires}: {:?}",
                cluster.problems()
            );
        });
    }
}

/// Takes 20 seconds for a batch, and blames a quota.
struct Throttled(MemSink);

#[async_trait::async_trait]
impl Sink for Throttled {
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        ctx.delay.set("a quota".to_owned(), 3_600 * SECOND);
        self.0.resume(ctx).await
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        if !batch.groups().is_empty() {
            sleep(20 * SECOND).await;
        }
        self.0.write(batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        self.0.durable().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.0.sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.0.close().await
    }
}

#[test]
fn a_throttled_sink_is_reported_only_while_it_is_far_behind() {
    virtual_time(async {
        let world = watched(World::new(1, 1)).await;
        let cluster = world.cluster(0);
        let (sink, options) =
            (Throttled(MemDestination::new().sink()), tidewire_cluster::SinkOptions::default());
        cluster.add_sink_with("t", "out", sink, options).await.expect("added");
        sleep(30 * SECOND).await;
        world.tree(0).put("k", "1").await.expect("written");
        for (seconds, is_reported) in [(10, false), (8, true), (30, false)] {
            sleep(seconds * SECOND).await;
            let is_slowed = cluster.has_problem(of_sink(problem_kinds::SINK_SLOWED));
            assert_eq!(is_slowed, is_reported, "{:?}", cluster.problems());
        }
    });
}

/// Reports a gap until it is reset or accepted.
struct Flawed(MemSink, Option<SinkInstance>);

#[async_trait::async_trait]
impl Sink for Flawed {
    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        let mut cannot_read = Cause::new("flawed.cannot_read", problem_kinds::SINK_CANNOT_READ, "");
        (cannot_read.message, cannot_read.remedy) = ("sink {sink} may not read", "grant Read");
        ctx.findings.set_notice(&cannot_read, true, &[]);
        if *self.1.get_or_insert(ctx.instance) == ctx.instance {
            ctx.findings
                .note_risk("old_values", || ("has left old values".to_owned(), "use a new topic".to_owned()));
        } else {
            ctx.findings.end_risk("old_values");
        }
        self.0.resume(ctx).await
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.0.write(batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        self.0.durable().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.0.sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        self.0.close().await
    }
}

#[test]
fn a_gap_that_a_sink_finds_in_its_destination_is_reported_until_it_is_accepted() {
    virtual_time(async {
        let world = watched(World::new(1, 1)).await;
        let cluster = world.cluster(0);
        let (sink, options) =
            (Flawed(MemDestination::new().sink(), None), tidewire_cluster::SinkOptions::default());
        cluster.add_sink_with("t", "out", sink, options).await.expect("added");
        world.tree(0).put("k", "1").await.expect("written");
        sleep(10 * SECOND).await;
        cluster.demand_problem(problem_kinds::SINK_INCOMPLETE, &["use a new topic", "sinks accept out"]);
        cluster.accept_sink("t", "out").await.expect("accepted");
        world.tree(0).put("k", "2").await.expect("written");
        sleep(10 * SECOND).await;
        assert!(!cluster.has_problem(problem_kinds::SINK_INCOMPLETE), "{:?}", cluster.problems());
        cluster.demand_problem(problem_kinds::SINK_CANNOT_READ, &["sink out", "grant Read"]);
        cluster.demand_problem(problem_kinds::LOSS_CHECK_UNAVAILABLE, &["sink out", "author of the plugin"]);
    });
}

#[test]
fn a_paused_sink_with_pending_records_is_reported_and_leaves_the_site_ready() {
    virtual_time(async {
        let mut world = watched(World::new(2, 1)).await;
        world.sites[0].add_sink("out", &SinkFaults::new()).await;
        let cluster = world.sites[0].cluster().expect("it runs").clone();
        cluster.pause_sink("t", "out").await.expect("paused");
        write_for(&world, &[0], STUCK_SECONDS).await;
        demand_stall(
            &world,
            0,
            WorkKind::Sink,
            of_sink(problem_kinds::SINK_STALLED),
            &["is paused", "`tidewire sinks resume out --tree t`"],
        );
        assert_eq!(cluster.readiness(true).problems, []);
        cluster.resume_sink("t", "out").await.expect("resumed");
        demand_recovery(&mut world).await;
    });
}

#[test]
fn the_dead_letters_of_a_sink_are_reported() {
    virtual_time(async {
        let (world, script) = (watched(World::new(3, 1)).await, SinkFaults::new());
        script.reject(|change| change.key == "bad");
        let mut options = tidewire_cluster::SinkOptions::default();
        options.settings.pump.on_poison = tidewire_cluster::plugin::OnPoison::DeadLetter;
        let sink = script.wrap(MemDestination::new().sink());
        world.sites[0]
            .cluster()
            .expect("it runs")
            .add_sink_with("t", "out", sink, options)
            .await
            .expect("added");
        world.tree(0).put("bad", "1").await.expect("written");
        write_for(&world, &[0], 60).await;
        let cluster = world.cluster(0);
        cluster
            .demand_problem(of_sink(problem_kinds::SINK_DEAD_LETTERS), &["dead-letters list t --sink out"]);
        assert_eq!(cluster.problems().len(), 1, "{:?}", cluster.problems());
    });
}

/// Runs a consumer with this handler over one item, and demands a problem of this kind that names `cause`.
fn demand_stuck_consumer<W>(handler: fn() -> W, kind: ProblemKind, cause: &str)
where
    W: Future<Output = Outcome> + Send + 'static,
{
    virtual_time(async {
        let world = watched(World::new(4, 1)).await;
        world.sites[0].consume("jobs", handler).await;
        world.tree(0).stream("jobs").append("item").await.expect("appended");
        sleep(70 * SECOND).await;
        demand_stall(&world, 0, WorkKind::Consumer, of_consumer(kind), &[cause, "`tidewire consumers "]);
        world.tree(0).consumer("jobs").skip("").await.expect("skipped");
        assert_eq!(health(&world, 0).reasons, [""; 0]);
    });
}

#[test]
fn a_consumer_whose_handler_hangs_fails_or_postpones_is_reported() {
    demand_stuck_consumer(pending, problem_kinds::CONSUMER_STALLED, "has not finished its item");
    demand_stuck_consumer(
        || ready(Outcome::failed("no printer")),
        problem_kinds::CONSUMER_PAUSED,
        "is paused",
    );
    let retry_later = || ready(Outcome::Retry { error: "no paper".to_owned(), after: Some(3_600 * SECOND) });
    demand_stuck_consumer(retry_later, problem_kinds::CONSUMER_STALLED, "failed: no paper");
    let postpone = || async {
        sleep(SECOND).await;
        Outcome::Release
    };
    demand_stuck_consumer(postpone, problem_kinds::CONSUMER_STALLED, "has completed no item");
}

#[test]
fn a_slow_consumer_and_one_without_a_worker_are_healthy() {
    virtual_time(async {
        let world = watched(World::new(5, 1)).await;
        let slow = || async {
            sleep(40 * SECOND).await;
            Outcome::Ack
        };
        world.sites[0].consume("jobs", slow).await;
        let unattended = ConsumerOptions::new(Source::stream("jobs"));
        world.tree(0).consumer("nightly").create(unattended).await.expect("created");
        for _ in 0..4 {
            world.tree(0).stream("jobs").append("item").await.expect("appended");
        }
        for _ in 0..50 {
            sleep(3 * SECOND).await;
            assert_eq!(health(&world, 0).reasons, [""; 0]);
        }
    });
}

#[test]
fn a_worker_that_disappears_with_an_item_is_reported_but_not_one_that_releases_it() {
    for source in [Source::pattern("job*"), Source::pattern("job*").shared()] {
        virtual_time(async {
            let world = watched(World::new(7, 1)).await;
            let consumer = world.tree(0).consumer("jobs");
            consumer.create(ConsumerOptions::new(source)).await.expect("created");
            world.tree(0).stream("jobs").append("item").await.expect("appended");
            let claimed = consumer.claim("polite").await.expect("claimed");
            let Claimed::Leased(lease) = claimed else { panic!("no lease") };
            consumer.acknowledge(lease.epoch, &[], true).await.expect("released");
            sleep(700 * SECOND).await;
            assert_eq!(health(&world, 0).reasons, [""; 0]);

            consumer.claim("killed").await.expect("claimed");
            for seconds in [60, 900] {
                sleep(seconds * SECOND).await;
                world.cluster(0).demand_problem(
                    of_consumer(problem_kinds::CONSUMER_STALLED),
                    &["the worker \"killed\" has not finished"],
                );
            }
            consumer.skip("").await.expect("skipped");
            assert_eq!(health(&world, 0).reasons, [""; 0]);
        });
    }
}

#[test]
fn a_worker_that_only_renews_its_lease_is_reported_while_an_item_is_pending() {
    virtual_time(async {
        let world = watched(World::new(6, 1)).await;
        let (stream, consumer) = (world.tree(0).stream("jobs"), world.tree(0).consumer("jobs"));
        consumer.create(ConsumerOptions::new(Source::stream("jobs"))).await.expect("created");
        let first = stream.append("item").await.expect("appended");
        let Claimed::Leased(lease) = consumer.claim("w1").await.expect("claimed") else { panic!("no lease") };
        consumer.acknowledge(lease.epoch, &[("jobs".to_owned(), first)], false).await.expect("acknowledged");
        let problems_after = async |seconds: u32| {
            for _ in 0..seconds / 10 {
                consumer.renew(lease.epoch).expect("renewed");
                sleep(10 * SECOND).await;
            }
            world.cluster(0).problems()
        };
        assert_eq!(problems_after(90).await, [], "there is nothing to do");
        stream.append("item").await.expect("appended");
        assert_eq!(problems_after(20).await, [], "the idle time does not count");
        problems_after(40).await;
        world.cluster(0).demand_problem(
            of_consumer(problem_kinds::CONSUMER_STALLED),
            &["the worker \"w1\" has not finished"],
        );
    });
}

#[test]
fn after_a_long_pause_a_worker_gets_the_usual_time_for_its_item() {
    virtual_time(async {
        let world = watched(World::new(8, 1)).await;
        let consumer = world.tree(0).consumer("jobs");
        consumer.create(ConsumerOptions::new(Source::stream("jobs"))).await.expect("created");
        world.sites[0].watch_consumer("jobs", &["jobs"]);
        consumer.pause("maintenance").await.expect("paused");
        world.tree(0).stream("jobs").append("item").await.expect("appended");
        sleep(70 * SECOND).await;
        demand_stall(&world, 0, WorkKind::Consumer, of_consumer(problem_kinds::CONSUMER_PAUSED), &[]);

        consumer.resume().await.expect("resumed");
        consumer.claim("killed").await.expect("claimed");
        sleep(10 * SECOND).await;
        assert_eq!(health(&world, 0).reasons, [""; 0]);
        sleep(60 * SECOND).await;
        demand_stall(
            &world,
            0,
            WorkKind::Consumer,
            of_consumer(problem_kinds::CONSUMER_STALLED),
            &["the worker \"killed\" has not finished"],
        );
        world.demand_no_silent_stall();
    });
}
