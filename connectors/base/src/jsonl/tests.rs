//! Tests the JSON lines sink: the conformance suite, a crash at any byte, and the content of lines.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use tidewire_core::disk::{Disk, MemDisk, OpenMode, read_whole};
use tidewire_core::error::SinkErrorKind;
use tidewire_core::id::Lsn;
use tidewire_core::random::Random;
use tidewire_core::record::Mutation;
use tidewire_core::sink::{DeliveredChange, MemFeed, Sink, SinkContext, SinkRig, StatefulSink, conformance};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::LogView;

use super::kept_lines::UNSYNCED_BYTES;
use super::{JsonlConfig, JsonlSink};
use crate::format::{ColumnType, FormatName};

const PATH: &str = "/out/orders.jsonl";

/// A file on a disk that loses what was not synced whenever a process ends.
struct Rig(Mutex<MemDisk>);

pub(super) fn sink_on(disk: &MemDisk) -> JsonlSink {
    JsonlSink::on(Arc::new(disk.clone()), JsonlConfig::new(PATH)).expect("a path")
}

fn lines(disk: &MemDisk) -> Vec<serde_json::Value> {
    let line = |line: &Vec<u8>| serde_json::from_slice(line).expect("each line is JSON");
    texts(disk).iter().map(line).collect()
}

fn texts(disk: &MemDisk) -> Vec<Vec<u8>> {
    if !disk.exists(Path::new(PATH)).expect("known") {
        return Vec::new();
    }
    let bytes = read_whole(disk, Path::new(PATH)).expect("readable");
    // A torn last line is cut off at the next start.
    let whole = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
    let lines = bytes[..whole].split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    lines.map(<[u8]>::to_vec).collect()
}

#[async_trait]
impl SinkRig for Rig {
    async fn sink(&self) -> Box<dyn Sink> {
        let mut disk = self.0.lock();
        *disk = disk.crash(7);
        Box::new(sink_on(&disk))
    }

    async fn held(&self) -> Vec<DeliveredChange> {
        let durable = self.0.lock().copy().crash(7);
        let held = |line: &serde_json::Value| DeliveredChange {
            key: line["key"].as_str().expect("a key").to_owned().into(),
            value: line["value"].as_str().map(|value| value.to_owned().into()),
        };
        // The suite hands no state on, so a torn line counts as somebody else's and stays.
        let whole = texts(&durable).into_iter().filter_map(|line| serde_json::from_slice(&line).ok());
        whole.map(|line| held(&line)).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn json_lines_in_a_file_keep_the_contract() {
    conformance(async || Box::new(Rig(Mutex::new(MemDisk::new()))) as Box<dyn SinkRig>).await;
}

pub(super) fn context(log: &MemFeed) -> SinkContext {
    let (log, start) = (Arc::new(log.clone()), log.whole().start());
    SinkContext::new("out", log.clone(), log, start, Tasks::new(Threads::Inline), Random::from_seed(1))
}

/// The context of a run after the first one.
pub(super) fn later(log: &MemFeed, sink: &JsonlSink) -> SinkContext {
    SinkContext { state: Some(sink.state()), ..context(log) }
}

#[tokio::test]
async fn a_line_that_a_crash_cut_short_is_gone_and_comes_again_whole() {
    let (log, disk) = (MemFeed::sample(), MemDisk::new());
    (0..3).for_each(|n| log.put(&format!("k{n}"), 40));
    let mut sink = sink_on(&disk);
    sink.resume(&context(&log)).await.expect("resumes");
    sink.write(log.whole()).await.expect("written");
    sink.sync().await.expect("synced");
    sink.close().await.expect("closed");
    let file = disk.open(Path::new(PATH), OpenMode::Write).expect("it is there");
    let whole = file.len().expect("known");
    for cut in [whole - 1, whole / 2, whole / 3 + 1, 1] {
        file.set_len(cut).expect("cut");
        let mut sink = sink_on(&disk);
        let mut ctx = later(&log, &sink);
        let kept = lines(&disk).len() as u64;
        ctx.checkpoint.lsn = Lsn::new(kept);
        sink.resume(&ctx).await.expect("resumes");
        sink.write(log.whole().slice(Lsn::new(kept), log.end().lsn)).await.expect("written");
        sink.sync().await.expect("synced");
        let mut keys: Vec<String> = lines(&disk).iter().map(|line| line["key"].to_string()).collect();
        if cut == whole - 1 {
            // A whole line that lacks its line break alone may be anybody's: it stays, and the change comes twice.
            assert_eq!(keys.pop().as_deref(), Some("\"k2\""));
        }
        assert_eq!(keys, ["\"k0\"", "\"k1\"", "\"k2\""], "cut at {cut}");
    }
}

#[tokio::test]
async fn a_line_says_what_happened_where_and_when_and_bytes_are_base64() {
    let (log, disk) = (MemFeed::sample(), MemDisk::new());
    let expiring = Mutation { deadline_ms: Some(99), ..Mutation::set("text", "ä") };
    log.push(&[expiring, Mutation::set(vec![0xff], vec![0xfe]), Mutation::delete_range("a", "b")]);
    let mut sink = sink_on(&disk);
    sink.resume(&context(&log)).await.expect("resumes");
    sink.write(log.whole()).await.expect("written");
    sink.sync().await.expect("synced");
    let lines = lines(&disk);
    assert_eq!(lines.len(), 3);
    let text = &lines[0];
    assert_eq!(
        (&text["tree"], &text["op"], &text["key"], &text["value"]),
        (&"orders".into(), &"set".into(), &"text".into(), &"ä".into())
    );
    assert_eq!(
        (&text["origin"], &text["deadline_ms"], text.get("value_base64")),
        (&"a".into(), &"99".into(), None)
    );
    assert!(
        text["dot"].as_str().expect("text").starts_with("a/")
            && text["version"].as_str().expect("text").ends_with("@a")
    );
    assert_eq!(lines[1]["key_base64"], STANDARD.encode([0xff]));
    assert_eq!((&lines[1]["value_base64"], lines[1].get("key")), (&STANDARD.encode([0xfe]).into(), None));
    assert_eq!(
        (&lines[2]["op"], &lines[2]["key"], &lines[2]["end_key"]),
        (&"delete_range".into(), &"a".into(), &"b".into())
    );
}

#[tokio::test]
async fn many_lines_are_synced_in_the_middle_of_a_batch_and_come_again_after_a_crash() {
    let (log, disk) = (MemFeed::sample(), MemDisk::new());
    log.put("k", 10);
    let mut sink = sink_on(&disk);
    let ctx = context(&log);
    sink.resume(&ctx).await.expect("resumes");
    let held = || read_whole(&disk.copy().crash(7), Path::new(PATH)).expect("readable").len();
    let piece = [&[b'x'; UNSYNCED_BYTES / 2 - 1][..], b"\n"].concat();
    sink.output.append(&ctx.tasks, piece.clone()).await.expect("appended");
    assert!(held() < UNSYNCED_BYTES, "nothing is synced yet");
    sink.output.append(&ctx.tasks, piece).await.expect("appended");
    assert_eq!(held(), UNSYNCED_BYTES);
    assert_eq!(sink.sync().await.expect("synced"), ctx.checkpoint, "the batch is not over");
}

#[tokio::test]
async fn no_line_of_a_large_batch_is_written_while_a_later_record_has_no_form() {
    let (log, disk) = (MemFeed::sample(), MemDisk::new());
    let value = |total: &str| format!(r#"{{"total":{total},"note":"{}"}}"#, "x".repeat(1_000));
    let good = (0..3_000).map(|n| Mutation::set(format!("{n:04}"), value("1"))).collect::<Vec<_>>();
    log.push(&good);
    let end = log.end().lsn;
    log.push(&[Mutation::set("bad", value("\"none\""))]);
    let columns = [("total".to_owned(), ColumnType::Long), ("note".to_owned(), ColumnType::String)];
    let config =
        JsonlConfig { format: Some(FormatName::Flat), columns: columns.into(), ..JsonlConfig::new(PATH) };
    let mut sink = JsonlSink::on(Arc::new(disk.clone()), config).expect("settings");
    sink.resume(&context(&log)).await.expect("resumes");
    let error = sink.write(log.whole()).await.expect_err("a record has no form");
    assert_eq!(error.kind(), SinkErrorKind::Record);
    assert_eq!(lines(&disk).len(), 0, "what was written would come again");
    // As the pump goes on: without that record.
    sink.close().await.expect("closed");
    sink.resume(&context(&log)).await.expect("resumes");
    sink.write(log.whole().slice(Lsn::ZERO, end)).await.expect("written");
    sink.sync().await.expect("synced");
    assert_eq!(lines(&disk).len(), 3_000);
}

#[tokio::test]
async fn a_full_disk_is_the_fault_of_the_destination_and_over_when_there_is_room() {
    let (log, disk) = (MemFeed::sample(), MemDisk::new());
    log.put("k", 5_000);
    let mut sink = sink_on(&disk);
    sink.resume(&context(&log)).await.expect("resumes");
    disk.set_quota(100);
    let error = sink.write(log.whole()).await.expect_err("full");
    assert_eq!(error.kind(), SinkErrorKind::Destination);
    assert!(error.to_string().contains(PATH), "{error}");
    disk.set_quota(u64::MAX);
    sink.close().await.expect("closed");
    sink.resume(&later(&log, &sink)).await.expect("resumes");
    sink.write(log.whole()).await.expect("there is room");
    sink.sync().await.expect("synced");
    assert_eq!(lines(&disk).len(), 1);
}
