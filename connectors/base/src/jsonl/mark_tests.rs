//! Tests `resolved` marks in a file: their place, torn marks, rotation, idle trees, snapshot rows and dead letters.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::disk::{Disk, MemDisk, OpenMode, read_whole};
use tidewire_core::feed::{Batch, Resolved, SnapshotPosition};
use tidewire_core::id::{Hlc, Lsn, SinkName};
use tidewire_core::meta::MemMeta;
use tidewire_core::sink::{DeadLetter, DeadLetters, MemFeed, Sink, SinkContext};
use tidewire_core::tree::{ChangeView as _, LogView as _};

use super::tests::{context, later, sink_on};
use super::{JsonlConfig, JsonlSink};

const PATH: &str = "/out/orders.jsonl";

fn with_marks(disk: &MemDisk, path: &str) -> JsonlSink {
    JsonlSink::on(Arc::new(disk.clone()), JsonlConfig { resolved: true, ..JsonlConfig::new(path) })
        .expect("valid")
}

/// Returns the key of each change, and the timestamp of each mark.
fn lines(disk: &MemDisk, path: &str) -> String {
    let text = String::from_utf8(read_whole(disk, Path::new(path)).expect("a file")).expect("text");
    let summary = |line: &str| {
        let line: serde_json::Value = serde_json::from_str(line).expect("JSON");
        let mark = line["resolved"].as_object().and_then(|origins| origins.values().next());
        mark.unwrap_or(&line["key"]).as_str().expect("text").to_owned()
    };
    text.lines().map(summary).collect::<Vec<_>>().join(" ")
}

/// Lets a second pass, and tells the sink that the tree is idle up to `closed`.
async fn idle(sink: &mut JsonlSink, log: &MemFeed, closed: u64) {
    tokio::time::sleep(Duration::from_secs(1)).await;
    let resolved = Resolved { closed: Hlc::new(closed), tails: log.tails() };
    sink.write(Batch::idle(log.end(), resolved)).await.expect("written");
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_lags_marks_only_what_it_has_written_and_marks_are_off_by_default() {
    for (has_marks, expected) in [(true, "a b 20 c 30"), (false, "a b c")] {
        let (log, disk) = (MemFeed::sample(), MemDisk::new());
        let mut sink = if has_marks { with_marks(&disk, PATH) } else { sink_on(&disk) };
        sink.resume(&context(&log)).await.expect("resumes");
        log.put("a", 1);
        for (at, (key, closed)) in (0..).zip([(Some("b"), 20), (Some("c"), 30), (None, 30)]) {
            key.into_iter().for_each(|key| log.put(key, 1));
            log.promise(log.identity().origin(), Hlc::new(closed));
            tokio::time::sleep(Duration::from_secs(1)).await;
            sink.write(log.whole().slice(Lsn::new(at), Lsn::new(at + 1))).await.expect("written");
        }
        assert_eq!(lines(&disk, PATH), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_tree_gets_durable_marks_also_after_a_rotation() {
    let (log, disk) = (MemFeed::sample(), MemDisk::new());
    let mut sink = with_marks(&disk, PATH);
    sink.resume(&context(&log)).await.expect("resumes");
    for closed in [5, 5, 6] {
        idle(&mut sink, &log, closed).await;
    }
    assert_eq!(lines(&disk.copy().crash(1), PATH), "5 6");
    disk.rename(Path::new(PATH), Path::new("/out/old")).expect("rotated");
    idle(&mut sink, &log, 7).await;
    assert_eq!(lines(&disk, PATH), "7");
}

#[tokio::test(start_paused = true)]
async fn a_torn_mark_is_removed_and_a_file_that_ends_in_a_mark_can_be_moved() {
    let (log, disk) = (MemFeed::sample(), MemDisk::new());
    let mut sink = with_marks(&disk, PATH);
    sink.resume(&context(&log)).await.expect("resumes");
    idle(&mut sink, &log, 5).await;
    sink.close().await.expect("closed");
    let (mark, ctx) = (read_whole(&disk, Path::new(PATH)).expect("a file"), later(&log, &sink));
    for length in 1..mark.len() - 1 {
        disk.open(Path::new(PATH), OpenMode::Write).expect("a file").append(&mark[..length]).expect("room");
        let mut without_marks = sink_on(&disk);
        without_marks.resume(&ctx).await.expect("resumes");
        without_marks.close().await.expect("closed");
        assert_eq!(lines(&disk, PATH), "5", "cut after {length} bytes");
    }
    disk.rename(Path::new(PATH), Path::new("/out/moved")).expect("moved");
    with_marks(&disk, "/out/moved").resume(&ctx).await.expect("it is the same file");
}

#[tokio::test(start_paused = true)]
async fn snapshot_rows_and_dead_letters_hold_marks_back() {
    let (log, disk) = (MemFeed::sample(), MemDisk::new());
    log.put("rejected", 1);
    let change = log.try_decode(&log.whole(), Lsn::ZERO).expect("readable values").remove(0);
    let letter = DeadLetter {
        at: log.whole().start(),
        kind: change.kind,
        key: change.key.clone(),
        end_key: None,
        value: change.value.clone(),
        deadline_ms: None,
        version: change.version,
        dot: change.dot.expect("a dot"),
        error: "rejected".into(),
        parked_ms: 0,
    };
    let (tree, name) = (log.identity().tree, SinkName::new("out").expect("a name"));
    let letters =
        Arc::new(DeadLetters::open(Arc::new(MemMeta::new()), &tree, &name, 9_999).await.expect("opens"));
    letters.park(&letter).await.expect("stored");
    let ctx = SinkContext { owes_rows: true, dead_letters: Some(letters.clone()), ..context(&log) };
    let (mut sink, written) = (with_marks(&disk, PATH), change.version.hlc.get());
    sink.resume(&ctx).await.expect("resumes");
    idle(&mut sink, &log, written + 1).await;
    assert_eq!(lines(&disk, PATH), "");

    let complete = SnapshotPosition { seed: ctx.seed, after: None, complete: true };
    sink.write(Batch::of_rows(Vec::new(), log.end()).up_to(complete)).await.expect("written");
    idle(&mut sink, &log, written + 2).await;
    idle(&mut sink, &log, written + 3).await;
    letters.give_up(&letter).await.expect("dropped");
    idle(&mut sink, &log, written + 4).await;
    assert_eq!(lines(&disk, PATH), format!("{} {}", written - 1, written + 4));
}

#[tokio::test(start_paused = true)]
async fn a_truncation_after_a_stop_is_not_reported_if_only_marks_were_recent() {
    let start = Hlc::from_millis(2_000).get();
    for (seconds, is_reported) in [(2, true), (8, false)] {
        let (log, disk) = (MemFeed::sample(), MemDisk::new());
        let mut sink = with_marks(&disk, PATH);
        let ctx = later(&log, &sink);
        sink.resume(&ctx).await.expect("resumes");
        log.put("a", 1);
        sink.write(log.whole()).await.expect("written");
        sink.sync().await.expect("synced");
        for second in 1..=seconds {
            idle(&mut sink, &log, start + second).await;
        }
        sink.close().await.expect("closed");
        assert!(lines(&disk, PATH).ends_with(&format!(" {}", start + seconds)), "the last line is a mark");
        disk.open(Path::new(PATH), OpenMode::Write).expect("a file").set_len(0).expect("truncated");
        with_marks(&disk, PATH).resume(&ctx).await.expect("resumes");
        assert_eq!(ctx.findings.gap().is_some(), is_reported, "after {seconds} s");
    }
}
