//! The rules by which blocks of change events reach their sink exactly once.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::id::{ClusterId, Hlc, Incarnation, SessionNumber, SinkName};
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_core::reports::{LocalProgress, ReportBoard};
use tidewire_core::sink::{BlockFollower, BlockProgress, EventBlock};
use tidewire_core::transport::ReportLink;
use tidewire_core::tree::{ApplyTarget, LogView, SourceKeys};
use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::testing::BlockSink;
use crate::{BlockLimits, BlockWriter, Confirmed, SourcePhase};

const EVENT_BYTES: usize = 1_000;
const LIMITS: BlockLimits = BlockLimits { budget: 4_500, collect_every: 1 << 20, copy_log: 50_000 };
const SECOND: Duration = Duration::from_secs(1);

/// A source whose positions count from 1 to `end`.
#[derive(Default)]
struct CountingSource {
    end: u64,
    phase: SourcePhase,
    connections: AtomicU64,
    written: AtomicU64,
    confirmed: Mutex<Option<Confirmed>>,
}

fn number(position: &[u8]) -> u64 {
    String::from_utf8_lossy(position).parse().unwrap_or(0)
}

#[async_trait]
impl Source for CountingSource {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let mut writer = BlockWriter::start_with(ctx, LIMITS).await;
        self.connections.fetch_add(1, Relaxed);
        *self.confirmed.lock() = Some(writer.delivered());
        ctx.reporter().set_phase(self.phase);
        for next in number(&writer.position().unwrap_or_default()) + 1..=self.end {
            writer.write(ctx, vec![7; EVENT_BYTES].into(), next.to_string().into()).await?;
            self.written.store(next, Relaxed);
        }
        std::future::pending().await
    }
}

impl CountingSource {
    fn confirmed(&self) -> u64 {
        number(&self.confirmed.lock().as_ref().and_then(Confirmed::get).unwrap_or_default())
    }
}

async fn start(end: u64) -> (SourceRig, Arc<CountingSource>) {
    let source = Arc::new(CountingSource { end, phase: SourcePhase::Streaming, ..CountingSource::default() });
    let mut rig = SourceRig::new().await;
    rig.start(source.clone()).await;
    (rig, source)
}

async fn deliver_until(sink: &mut BlockSink, position: u64) {
    while number(&sink.progress().position) < position {
        timeout(3_600 * SECOND, sink.deliver()).await.expect("the source continues");
    }
}

fn positions(sink: &BlockSink) -> Vec<u64> {
    sink.blocks.iter().filter(|block| !block.is_first).map(|block| number(&block.position)).collect()
}

fn site(name: &str) -> ClusterId {
    ClusterId::new(name).expect("the name is valid")
}

/// Sends the report of a sink on `from` to the rig, which may be a peer that is limited to some keys.
fn send_report(rig: &SourceRig, from: &str, epoch: u64, progress: &str, is_limited: bool) {
    let (board, session) = (Arc::new(ReportBoard::new(site(from), Hlc::new(1))), SessionNumber::new(1));
    board.declare_limited(is_limited.then(|| site("here")).into_iter().collect());
    assert!(board.report_delivery(
        &SinkName::new("events").expect("valid"),
        SourceRig::SOURCE,
        epoch,
        progress
    ));
    board.publish(LocalProgress::default(), Hlc::new(2 + epoch));
    let own = LogView::report_board(rig.tree()).expect("a tree has reports");
    let mut receiver = ReportLink::new(own, site(from), session, true);
    for frame in ReportLink::new(board, site("here"), session, true).frames() {
        receiver.receive(&frame).expect("the report is valid");
    }
}

#[test]
fn blocks_and_progress_keep_their_encodings() {
    let block = EventBlock { run: 2, number: 3, is_first: true, position: "at".into(), events: "e".into() };
    let bytes = Bytes::from_static(b"\x01\x01\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x02\0\0\0ate");
    assert_eq!((block.encode(), EventBlock::decode(bytes.clone()).ok()), (bytes.clone(), Some(block)));
    assert!((0..bytes.len() - 1).all(|length| EventBlock::decode(bytes.slice(..length)).is_err()));
    assert!(EventBlock::decode([&[2], &bytes[1..]].concat().into()).is_err());
    let progress = BlockProgress { sink_run: 1, source_run: 2, number: 16, position: "\na".into() };
    assert_eq!((&*progress.to_string(), "1:2:10:0a61".parse().ok()), ("1:2:10:0a61", Some(progress)));
    assert!(["", "1:2:3", "1:2:3:a", "1:2:3:aäb"].iter().all(|text| text.parse::<BlockProgress>().is_err()));
}

#[test]
fn a_follower_accepts_only_the_block_that_continues_its_progress() {
    let committed = BlockProgress { sink_run: 1, source_run: 7, number: 4, position: "a".into() };
    let mut follower = BlockFollower::new(Some(committed), &Random::from_seed(1));
    for (case, (run, number, is_first, position), is_accepted) in [
        ("the run from before the restart", (7, 5, false, "b"), false),
        ("a start at another position", (8, 5, true, "z"), false),
        ("a start from an old report", (8, 4, true, "a"), false),
        ("a start", (8, 5, true, "a"), true),
        ("a repeat", (8, 5, true, "a"), false),
        ("a gap", (8, 7, false, "c"), false),
        ("another run", (7, 6, false, "b"), false),
        ("the next block", (8, 6, false, "b"), true),
        ("a successor", (9, 7, true, "b"), true),
    ] {
        let block = EventBlock { run, number, is_first, position: position.into(), events: Bytes::new() };
        assert_eq!(follower.accept(&block), is_accepted, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_waits_for_its_sink_and_starts_as_soon_as_that_follows_it() {
    let (rig, source) = start(3).await;
    sleep(100 * SECOND).await;
    assert_eq!(rig.report().state, SourceState::Waiting);
    assert!(rig.report().problem.is_some_and(|problem| problem.contains("its sink")));
    let (mut sink, began) = (BlockSink::new(rig.tree(), SourceRig::SOURCE), Instant::now());
    sleep(SECOND).await;
    assert_eq!(source.connections.load(Relaxed), 0);
    deliver_until(&mut sink, 3).await;
    assert!(began.elapsed() < 2 * SECOND);
    sleep(1_000 * SECOND).await;
    let report = rig.report();
    assert_eq!(
        (report.state, report.reason, source.connections.load(Relaxed)),
        (SourceState::Running, None, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn a_stalled_sink_stops_the_log_and_the_confirmations() {
    let (rig, source) = start(100).await;
    let mut sink = BlockSink::new(rig.tree(), SourceRig::SOURCE);
    deliver_until(&mut sink, 2).await;
    sleep(SECOND).await;
    let before = rig.tree().bounds().retained_bytes;
    sleep(31 * SECOND).await;
    assert!(rig.report().problem.is_some(), "a new run does not hide the stall");
    sleep(3_600 * SECOND).await;
    assert_eq!((source.written.load(Relaxed), source.confirmed(), rig.position()), (6, 2, Some("2".into())));
    assert!(rig.tree().bounds().retained_bytes - before < 4_000);
    let began = Instant::now();
    deliver_until(&mut sink, 100).await;
    assert!(began.elapsed() < 5 * SECOND);
    assert_eq!(positions(&sink), Vec::from_iter(1..=100));
}

#[tokio::test(start_paused = true)]
async fn restarts_and_lost_blocks_are_repaired_quietly() {
    for seed in 0..10 {
        let ((mut rig, source), random) = (start(100).await, Random::from_seed(seed));
        let mut sink = BlockSink::new(rig.tree(), SourceRig::SOURCE);
        for position in (5..=100).step_by(5) {
            sleep(Duration::from_millis(random.below(10))).await;
            let (fault, began) = (random.below(4), Instant::now());
            match fault {
                0 => sink.lose_blocks(),
                1 => sink.restart(rig.tree()),
                2 => rig.start(source.clone()).await,
                _ => {
                    rig.crash().await;
                    rig.start(source.clone()).await;
                    sink.restart(rig.tree());
                }
            }
            deliver_until(&mut sink, position).await;
            assert!(began.elapsed() < if fault == 0 { 31 * SECOND } else { SECOND }, "seed {seed}");
            assert!(source.confirmed() <= position && rig.report().failures == 0, "seed {seed}");
        }
        assert_eq!(positions(&sink), Vec::from_iter(1..=100), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_destination_without_progress_continues_from_the_stored_position() {
    let (rig, _) = start(20).await;
    deliver_until(&mut BlockSink::new(rig.tree(), SourceRig::SOURCE), 10).await;
    sleep(SECOND).await;
    let mut sink = BlockSink::new(rig.tree(), SourceRig::SOURCE);
    deliver_until(&mut sink, 20).await;
    assert_eq!(positions(&sink), Vec::from_iter(11..=20));
}

#[tokio::test(start_paused = true)]
async fn blocks_are_hidden_and_the_last_one_is_deleted() {
    let (rig, _) = start(3).await;
    deliver_until(&mut BlockSink::new(rig.tree(), SourceRig::SOURCE), 3).await;
    let key = SourceKeys::new(SourceRig::SOURCE).block(&site("here"));
    assert!(rig.tree().get(&key).is_some() && rig.contents().is_empty() && rig.history().await.is_empty());
    rig.wait_until("the block is deleted", |rig| rig.tree().get(&key).is_none()).await;
}

#[tokio::test(start_paused = true)]
async fn a_second_sink_stops_the_source_until_it_is_removed() {
    let ((rig, source), second) = (start(20).await, SinkName::new("second").expect("valid"));
    let mut sink = BlockSink::new(rig.tree(), SourceRig::SOURCE);
    deliver_until(&mut sink, 2).await;
    sleep(SECOND).await;
    rig.tree().reports().report_delivery(&second, SourceRig::SOURCE, 1, "1:0:0:");
    assert!(timeout(60 * SECOND, deliver_until(&mut sink, 20)).await.is_err());
    assert!(
        source.confirmed() == 2 && rig.report().problem.is_some_and(|text| text.contains("only one sink"))
    );
    rig.tree().reports().withdraw_sink_state(&second);
    deliver_until(&mut sink, 20).await;
    assert_eq!(positions(&sink), Vec::from_iter(1..=20));
}

#[tokio::test(start_paused = true)]
async fn only_the_highest_owner_among_the_writing_sites_is_believed() {
    let (rig, _) = start(20).await;
    for (name, epoch, progress) in
        [("former", 1, "1:0:90:"), ("current", 2, "2:0:5:"), ("reader", 3, "3:0:7:")]
    {
        if name != "reader" {
            rig.tree().enroll(&site(name), Incarnation::new(1)).await.expect("enrolled");
        }
        send_report(&rig, name, epoch, progress, false);
        sleep(SECOND).await;
    }
    let stored =
        rig.tree().get(SourceKeys::new(SourceRig::SOURCE).block(&site("here"))).expect("a first block");
    assert_eq!(EventBlock::decode(stored.value).expect("readable").number, 6);
}

#[tokio::test(start_paused = true)]
async fn a_limited_peer_gets_reports_without_positions() {
    let rig = SourceRig::new().await;
    send_report(&rig, "there", 1, "1:0:5:ab", true);
    let board = rig.tree().reports();
    assert_eq!((board.received().len(), board.deliveries(SourceRig::SOURCE).len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_copy_pauses_until_the_log_has_shrunk() {
    let limits = Limits { segment_bytes_min: 4_096, segment_bytes_max: 8_192, ..Limits::default() };
    let mut rig = SourceRig::with_limits(limits).await;
    rig.start(CountingSource { end: 50, phase: SourcePhase::Snapshot, ..CountingSource::default() }).await;
    let mut sink = BlockSink::new(rig.tree(), SourceRig::SOURCE);
    assert!(timeout(100 * SECOND, deliver_until(&mut sink, 50)).await.is_err());
    assert!(rig.report().problem.is_some_and(|problem| problem.contains("the copy is paused")));
    for _ in 0..2 {
        rig.tree().snapshot().await.expect("written");
    }
    rig.tree().trim(rig.tree().checkpoint()).await.expect("trimmed");
    deliver_until(&mut sink, 50).await;
    assert_eq!((sink.blocks.len(), rig.report().problem), (51, None));
}

#[tokio::test(start_paused = true)]
async fn the_largest_block_is_stored_and_a_larger_one_halts() {
    let mut rig = SourceRig::new().await;
    let mut sink = BlockSink::new(rig.tree(), SourceRig::SOURCE);
    let script = run_script(&mut rig, |ctx| {
        Box::pin(async move {
            let mut writer = BlockWriter::start_with(ctx, LIMITS).await;
            writer.write(ctx, vec![0; writer.max_bytes() - 1].into(), "1".into()).await?;
            writer.write(ctx, vec![0; writer.max_bytes()].into(), "2".into()).await
        })
    });
    let (reason, ()) = tokio::join!(script, deliver_until(&mut sink, 1));
    assert!(reason.contains("max_record_bytes"), "{reason}");
}
