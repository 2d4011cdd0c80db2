//! The state and the notes of a sink reach its next owner.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_cluster::SinkOptions;
use tidewire_cluster::status::problem_kinds::{SINK_INCOMPLETE, SINK_MAY_DIFFER};
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::id::Version;
use tidewire_core::limits::MAX_ATTACHMENTS;
use tidewire_core::sink::{MemDestination, MemSink, Sink, SinkContext, StatefulSink};
use tidewire_core::tree::ChangeView;
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::SECOND;

/// The state and the note with which the last run on any site began.
type LastStart = Arc<Mutex<(Option<Bytes>, Option<String>)>>;

/// Its state is the last value that it has delivered, and its note names the site that did so.
struct SharingSink {
    inner: MemSink,
    ctx: Option<SinkContext>,
    state: Option<Bytes>,
    last_start: LastStart,
}

#[async_trait::async_trait]
impl Sink for SharingSink {
    fn delivers_while_idle(&self) -> bool {
        true
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        ctx.findings.share_state();
        self.state = ctx.state.clone().or_else(|| ctx.inherited_state.clone());
        *self.last_start.lock() = (self.state.clone(), ctx.findings.note("site"));
        let ctx = self.ctx.insert(SinkContext { state: None, ..ctx.clone() });
        self.inner.resume(ctx).await
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        let ctx = self.ctx.as_ref().expect("resumed");
        for change in ctx.changes.try_decode(&batch, batch.start().lsn).expect("readable values") {
            self.state = Some(if change.value == "large" { vec![b'x'; 70_000].into() } else { change.value });
            ctx.findings.set_note("site", Some(ctx.cluster.as_str()));
        }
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
        Some(self)
    }
}

#[async_trait::async_trait]
impl StatefulSink for SharingSink {
    fn state(&self) -> Bytes {
        self.state.clone().unwrap_or_default()
    }

    async fn keys(&mut self, _: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        Ok(Vec::new())
    }
}

async fn add_sink(world: &World, at: usize, last_start: &LastStart) {
    let mut options = SinkOptions::default();
    options.settings.owner = Some(world.sites[0].id().clone());
    let sink = SharingSink {
        inner: MemDestination::new().sink(),
        ctx: None,
        state: None,
        last_start: last_start.clone(),
    };
    world.cluster(at).add_sink_with("t", "out", sink, options).await.expect("added");
}

/// Starts two sites with the sink, and writes a value.
async fn start(value: &'static str) -> (World, LastStart) {
    let (mut world, last_start) = (World::new(1, 2), LastStart::default());
    world.start_all().await;
    add_sink(&world, 0, &last_start).await;
    add_sink(&world, 1, &last_start).await;
    world.tree(0).put("k", value).await.expect("written");
    sleep(30 * SECOND).await;
    (world, last_start)
}

/// Returns what the new owner has started with.
async fn take_over(world: &World, at: usize, last_start: &LastStart) -> (Option<Bytes>, Option<String>) {
    *last_start.lock() = (None, None);
    world.cluster(at).take_over_sink("t", "out").await.expect("taken over");
    sleep(30 * SECOND).await;
    last_start.lock().clone()
}

#[test]
fn a_shared_state_moves_back_and_forth_until_the_sink_is_accepted() {
    virtual_time(async {
        let (world, last_start) = start("two\nlines").await;
        for at in [1, 0, 1] {
            assert_eq!(
                take_over(&world, at, &last_start).await,
                (Some("two\nlines".into()), Some("a".into()))
            );
        }
        world.tree(1).put("k", "newer").await.expect("written");
        sleep(30 * SECOND).await;
        assert_eq!(take_over(&world, 0, &last_start).await, (Some("newer".into()), Some("b".into())));

        let attachment =
            || world.tree(0).reports().own_report().expect("made").attachments["sink_states"].clone();
        let before = attachment();
        sleep(120 * SECOND).await;
        assert_eq!(attachment(), before, "an idle sink has nothing new to share");

        world.cluster(0).accept_sink("t", "out").await.expect("accepted");
        sleep(30 * SECOND).await;
        assert_eq!(take_over(&world, 1, &last_start).await, (None, Some("b".into())));
        assert!(!world.cluster(1).has_problem(SINK_INCOMPLETE));
    });
}

#[test]
fn a_shared_state_outlasts_the_loss_of_the_owner_and_a_crash_of_the_standby() {
    virtual_time(async {
        let (mut world, last_start) = start("state").await;
        world.sites[0].crash().await;
        world.kill_and_start(1).await;
        add_sink(&world, 1, &last_start).await;
        assert_eq!(take_over(&world, 1, &last_start).await, (Some("state".into()), Some("a".into())));
    });
}

#[test]
fn a_state_that_is_too_large_to_share_is_reported_after_a_takeover() {
    virtual_time(async {
        let (world, last_start) = start("large").await;
        assert!(!world.cluster(0).has_problem(SINK_INCOMPLETE));
        assert_eq!(take_over(&world, 1, &last_start).await.0, None);
        world.cluster(1).demand_problem(SINK_INCOMPLETE, &["too large to share"]);
        world.cluster(1).accept_sink("t", "out").await.expect("accepted");
        sleep(30 * SECOND).await;
        assert!(!world.cluster(1).has_problem(SINK_INCOMPLETE));
    });
}

#[test]
fn an_owner_whose_report_has_no_room_for_its_state_says_so_until_there_is_room() {
    virtual_time(async {
        let (world, last_start) = start("state").await;
        let fill_report = |text: &'static str| {
            for number in 0..MAX_ATTACHMENTS {
                // The last ones do not fit.
                drop(world.tree(0).reports().attach_bytes(&format!("filler-{number}"), text.into()));
            }
        };
        world.tree(0).reports().attach_bytes("sink_states", Bytes::new()).expect("removed");
        fill_report("x");
        world.tree(0).put("k", "newer").await.expect("written");
        sleep(30 * SECOND).await;
        world.cluster(0).demand_problem(SINK_INCOMPLETE, &["no room in the report of a"]);

        fill_report("");
        sleep(30 * SECOND).await;
        assert!(!world.cluster(0).has_problem(SINK_INCOMPLETE));
        assert_eq!(take_over(&world, 1, &last_start).await.0, Some("newer".into()));
    });
}

#[test]
fn a_shared_state_outlasts_a_seed_and_a_restored_backup_of_the_standby() {
    for is_restored in [false, true] {
        virtual_time(async {
            let (mut world, last_start) = start("state").await;
            let before = ChangeView::seeded(&world.tree(1));
            world.cluster(1).reseed("a", None).await.expect("requested");
            sleep(90 * SECOND).await;
            assert!(ChangeView::seeded(&world.tree(1)) > before);
            // The owner cannot report its state again.
            world.sites[0].crash().await;
            if is_restored {
                let backup = world.sites[1].take_backup().await.expect("taken");
                world.sites[1].crash().await;
                world.sites[1].restore_alone(backup).await;
                world.start(1).await;
            } else {
                world.kill_and_start(1).await;
            }
            add_sink(&world, 1, &last_start).await;
            assert_eq!(take_over(&world, 1, &last_start).await, (Some("state".into()), Some("a".into())));
        });
    }
}

#[test]
fn a_restarted_owner_with_an_interest_reports_only_deliveries_after_the_takeover() {
    for keeps_delivering in [false, true] {
        virtual_time(async {
            let (mut world, last_start) = (World::new(1, 2), LastStart::default());
            world.hold(0, &["k"]);
            world.hold(1, &["k"]);
            world.start_all().await;
            add_sink(&world, 0, &last_start).await;
            add_sink(&world, 1, &last_start).await;
            world.tree(0).put("k", "before").await.expect("written");
            sleep(30 * SECOND).await;
            world.isolate(0);
            take_over(&world, 1, &last_start).await;
            if keeps_delivering {
                world.tree(0).put("k", "after").await.expect("written");
                sleep(30 * SECOND).await;
            }
            world.kill_and_start(0).await;
            add_sink(&world, 0, &last_start).await;
            world.heal().await;
            sleep(90 * SECOND).await;
            assert_eq!(world.cluster(0).has_problem(SINK_MAY_DIFFER), keeps_delivering);
        });
    }
}
