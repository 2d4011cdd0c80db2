//! Tests the JSON lines sink on a shared file: content from other programs, a second sink, and log rotation.

use std::fs::Permissions;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use tidewire_core::disk::{
    Disk, DiskFaults, DiskFile, DiskOperation, FaultyDisk, MemDisk, OpenMode, RealDisk, read_whole,
};
use tidewire_core::error::SinkErrorKind;
use tidewire_core::sink::{MemFeed, Sink};
use tidewire_core::tree::LogView as _;
use tokio::time::timeout;

use super::kept_lines::RECENT_BYTES;
use super::tests::{context, later, sink_on};
use super::{JsonlConfig, JsonlSink};

const PATH: &str = "/out/orders.jsonl";

fn path() -> &'static Path {
    Path::new(PATH)
}

fn disk_with(content: &[u8]) -> MemDisk {
    let disk = MemDisk::new();
    disk.create_dir_all(Path::new("/out")).expect("made");
    create(&disk, content);
    disk
}

fn create(disk: &dyn Disk, content: &[u8]) -> Arc<dyn DiskFile> {
    let file = disk.open(path(), OpenMode::CreateNew).expect("new");
    file.append(content).expect("there is room");
    file
}

/// The keys of the lines of a file, `-` for each line that is no change.
fn keys(disk: &dyn Disk, path: &str) -> String {
    let text = read_whole(disk, Path::new(path)).expect("it is there");
    let text = String::from_utf8(text).expect("text");
    assert!(text.is_empty() || text.ends_with('\n'), "an unfinished line: {text}");
    let key = |line: &str| {
        let json = serde_json::from_str::<serde_json::Value>(line).unwrap_or_default();
        json["key"].as_str().unwrap_or("-").to_owned()
    };
    text.lines().map(key).collect::<Vec<_>>().join(" ")
}

/// A log, and what a sink does with it.
struct Trial {
    log: MemFeed,
    sink: JsonlSink,
}

impl Trial {
    /// A sink that is new to the file.
    async fn on(disk: &MemDisk) -> Self {
        let mut trial = Self { log: MemFeed::sample(), sink: sink_on(disk) };
        trial.sink.resume(&context(&trial.log)).await.expect("resumes");
        trial
    }

    /// A sink that wrote to the file in an earlier run.
    async fn again_on(disk: &MemDisk) -> Self {
        let mut trial = Self { log: MemFeed::sample(), sink: sink_on(disk) };
        trial.sink.resume(&later(&trial.log, &trial.sink)).await.expect("resumes");
        trial
    }

    async fn write(&mut self, key: &str) {
        let from = self.log.end().lsn;
        self.log.put(key, 10);
        let batch = self.log.whole().slice(from, self.log.end().lsn);
        self.sink.write(batch).await.expect("written");
    }

    async fn deliver(&mut self, key: &str) {
        self.write(key).await;
        assert_eq!(self.sink.sync().await.expect("synced"), self.log.end());
    }

    /// Waits so many seconds while nothing is outstanding.
    async fn rest(&mut self, seconds: u64) {
        let waited = timeout(Duration::from_secs(seconds), self.sink.durable()).await;
        waited.expect_err("nothing is outstanding");
    }
}

#[tokio::test]
async fn what_somebody_else_wrote_stays_and_its_last_line_is_completed() {
    let change = br#"{"tree":"orders","key":"whole","op":"set"}"#;
    let contents: [&[u8]; 9] = [
        b"",
        b"a line\n",
        b"one\ntwo without a break",
        b"{\"customers\": [1, 2, 3]}",
        b"{\"tree\": \"oak",
        b"{\"tree\":\"copy\",\"key\":\"of another tree",
        b"\0\0\0\0",
        b"a line\n\0\0",
        change,
    ];
    for content in contents {
        let disk = disk_with(content);
        Trial::again_on(&disk).await.deliver("k").await;
        let found = read_whole(&disk, path()).expect("it is there");
        let break_after = !content.is_empty() && !content.ends_with(b"\n");
        let expected =
            [content, if break_after { &b"\n"[..] } else { b"" }, b"{\"tree\":\"orders\",\"key\":\"k\""]
                .concat();
        assert!(
            found.starts_with(&expected),
            "{:?}: {:?}",
            content.escape_ascii().to_string(),
            found.escape_ascii().to_string()
        );
    }
}

#[tokio::test]
async fn only_a_torn_line_that_the_sink_wrote_is_cut() {
    let whole = "{\"tree\":\"orders\",\"key\":\"whole\"}\n";
    for torn in [
        "{",
        "{\"tree\":\"ord",
        "{\"tree\":\"orders\",\"key_base64\":\"",
        "{\"tree\":\"orders\",\"key\":\"a\0\0",
        "\0\0\0",
    ] {
        let disk = disk_with(format!("{whole}{torn}").as_bytes());
        Trial::again_on(&disk).await.deliver("k").await;
        assert_eq!(keys(&disk, PATH), "whole k", "{torn:?}");
        // One that is new to the file would not deliver it again.
        let disk = disk_with(format!("{whole}{torn}").as_bytes());
        Trial::on(&disk).await.deliver("k").await;
        assert_eq!(keys(&disk, PATH), "whole - k", "{torn:?}");
    }
}

#[tokio::test]
async fn a_second_sink_on_the_file_halts_with_the_reason_and_may_have_it_afterwards() {
    let disk = MemDisk::new();
    let mut first = Trial::on(&disk).await;
    first.deliver("a").await;
    let mut second = sink_on(&disk);
    let error = second.resume(&context(&first.log)).await.expect_err("it is in use");
    assert_eq!(error.kind(), SinkErrorKind::Config);
    assert!(error.to_string().contains(PATH) && error.to_string().contains("another sink"), "{error}");
    first.sink.close().await.expect("closed");
    second.resume(&context(&first.log)).await.expect("it is free");
}

#[tokio::test]
async fn durable_data_is_at_the_configured_path_when_the_file_is_moved() {
    let disk = MemDisk::new();
    let mut trial = Trial::on(&disk).await;
    trial.deliver("a").await;
    trial.write("b").await;
    disk.rename(path(), Path::new("/out/1")).expect("moved");
    trial.deliver("c").await;
    assert_eq!((keys(&disk, "/out/1"), keys(&disk, PATH)), ("a b c".to_owned(), "b c".to_owned()));
    disk.rename(path(), Path::new("/out/2")).expect("moved");
    create(&disk, b"made by somebody else\n");
    trial.deliver("d").await;
    assert_eq!(keys(&disk, PATH), "- d", "a new file that is there already is used");
}

#[tokio::test]
async fn durable_data_is_at_the_configured_path_when_the_file_is_removed() {
    let disk = MemDisk::new();
    let mut trial = Trial::on(&disk).await;
    trial.write("a").await;
    trial.write("b").await;
    disk.remove(path()).expect("removed");
    assert_eq!(trial.sink.durable().await.expect("durable"), trial.log.end());
    assert_eq!(keys(&disk.crash(3), PATH), "a b", "the new name is durable as well");
}

#[tokio::test(start_paused = true)]
async fn what_a_copy_may_have_missed_comes_again_when_the_file_is_replaced_or_removed() {
    for is_replaced in [true, false] {
        let disk = MemDisk::new();
        let mut trial = Trial::on(&disk).await;
        trial.deliver("old").await;
        trial.rest(6).await;
        trial.deliver("between").await;
        disk.remove(path()).expect("removed");
        if is_replaced {
            create(&disk, b"a copy without the last line\n");
        }
        trial.rest(20).await;
        let copy = if is_replaced { "- " } else { "" };
        assert_eq!(keys(&disk, PATH), format!("{copy}between"), "though nothing more was written");
        trial.deliver("after").await;
        assert_eq!(keys(&disk.crash(3), PATH), format!("{copy}between after"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_that_is_emptied_goes_on_at_its_new_end_with_what_a_copy_may_have_missed() {
    let disk = MemDisk::new();
    let mut trial = Trial::on(&disk).await;
    trial.deliver("old").await;
    trial.rest(6).await;
    let others = disk.open(path(), OpenMode::Write).expect("it is there");
    others.set_len(0).expect("emptied");
    trial.deliver("a").await;
    assert_eq!(keys(&disk, PATH), "a", "a copy has what was durable for long");
    trial.write("b").await;
    others.set_len(0).expect("emptied before a write");
    trial.write("c").await;
    assert_eq!(keys(&disk, PATH), "a b c", "in the order of the log");
    others.set_len(0).expect("emptied before a sync");
    trial.sink.sync().await.expect("synced");
    assert_eq!(keys(&disk, PATH), "a b c");
    others.set_len(0).expect("emptied soon after a sync, and nothing more comes");
    trial.rest(20).await;
    assert_eq!(keys(&disk, PATH), "a b c");
    others.set_len(0).expect("emptied long after it");
    trial.rest(20).await;
    assert_eq!(keys(&disk, PATH), "");
}

#[tokio::test]
async fn lines_stay_whole_beside_what_others_append() {
    let disk = MemDisk::new();
    let mut trial = Trial::on(&disk).await;
    trial.deliver("a").await;
    disk.open(path(), OpenMode::Write).expect("it is there").append(b"a note").expect("there is room");
    trial.deliver("b").await;
    assert_eq!(keys(&disk, PATH), "a - b");
}

#[tokio::test]
async fn after_a_failed_sync_nothing_is_answered_until_it_is_written_again() {
    let faults = DiskFaults::from_seed(1);
    let disk = MemDisk::new();
    let faulty = FaultyDisk::over_memory(disk.clone(), faults.clone());
    let mut sink = JsonlSink::on(Arc::new(faulty), JsonlConfig::new(PATH)).expect("a path");
    let log = MemFeed::sample();
    log.put("a", 10);
    sink.resume(&context(&log)).await.expect("resumes");
    sink.write(log.whole()).await.expect("written");
    faults.fail_nth(DiskOperation::Sync, 1);
    sink.sync().await.expect_err("the disk failed");
    sink.sync().await.expect_err("what the failed sync lost is still not there");
    sink.close().await.expect("closed");
    sink.resume(&context(&log)).await.expect("resumes");
    sink.write(log.whole()).await.expect("written");
    sink.sync().await.expect("synced");
    assert!(keys(&disk.crash(3), PATH).ends_with('a'));
}

#[tokio::test]
async fn the_real_disk_keeps_a_file_whole_as_the_one_in_memory_does() {
    let dir = std::env::temp_dir().join(format!("tidewire-jsonl-{}", std::process::id()));
    let at = |name: &str| dir.join(name).to_str().expect("text").to_owned();
    let (file, moved) = (at("out.jsonl"), at("out.jsonl.1"));
    RealDisk.create_dir_all(&dir).expect("made");
    RealDisk.open(Path::new(&file), OpenMode::CreateNew).expect("new").append(b"a note").expect("written");
    let new = || JsonlSink::new(JsonlConfig::new(&file)).expect("a path");
    let mut trial = Trial { log: MemFeed::sample(), sink: new() };
    trial.sink.resume(&context(&trial.log)).await.expect("resumes");
    trial.deliver("a").await;
    let error = new().resume(&context(&trial.log)).await.expect_err("it is in use");
    assert_eq!(error.kind(), SinkErrorKind::Config, "{error}");
    let rights = |path: &str| std::fs::metadata(path).expect("it is there").permissions().mode() & 0o777;
    std::fs::set_permissions(&file, Permissions::from_mode(0o604)).expect("set");
    RealDisk.rename(Path::new(&file), Path::new(&moved)).expect("moved");
    trial.deliver("b").await;
    assert_eq!(rights(&file), 0o604, "the readers of the file before can read the new one");
    assert_eq!((keys(&RealDisk, &moved), keys(&RealDisk, &file)), ("- a b".to_owned(), "b".to_owned()));
    RealDisk.open(Path::new(&file), OpenMode::Write).expect("it is there").set_len(0).expect("emptied");
    trial.deliver("c").await;
    assert_eq!(keys(&RealDisk, &file), "a b c", "a copy may lack what was written lately");
    std::fs::remove_dir_all(&dir).expect("removed");
}

#[tokio::test(start_paused = true)]
async fn a_truncation_is_reported_only_if_the_recent_lines_were_too_many_to_keep() {
    for (bytes, seconds, is_moved, is_reported) in [
        (RECENT_BYTES + 1, 1, false, true),
        (RECENT_BYTES + 1, 6, false, false),
        (RECENT_BYTES + 1, 1, true, false),
        (100, 1, false, false),
    ] {
        let disk = MemDisk::new();
        let mut trial = Trial { log: MemFeed::sample(), sink: sink_on(&disk) };
        let ctx = context(&trial.log);
        trial.sink.resume(&ctx).await.expect("resumes");
        trial.sink.output.append(&ctx.tasks, vec![b'\n'; bytes]).await.expect("written");
        trial.deliver("before").await;
        trial.rest(seconds).await;
        if is_moved {
            disk.rename(path(), Path::new("/out/1")).expect("moved");
        } else {
            disk.open(path(), OpenMode::Write).expect("it is there").set_len(0).expect("emptied");
        }
        trial.deliver("after").await;
        assert_eq!(
            ctx.findings.gap().is_some(),
            is_reported,
            "{bytes} bytes, {seconds} s, moved: {is_moved}"
        );
    }
}

fn truncate(disk: &MemDisk) -> Arc<dyn DiskFile> {
    let file = disk.open(path(), OpenMode::Write).expect("it is there");
    file.set_len(0).expect("emptied");
    file
}

#[tokio::test(start_paused = true)]
async fn a_truncation_just_before_a_stop_or_between_runs_repeats_only_recent_lines() {
    for (seconds, is_before_stop, expected) in
        [(2, true, "a"), (2, false, "a"), (6, true, ""), (6, false, "")]
    {
        let disk = MemDisk::new();
        let mut trial = Trial { log: MemFeed::sample(), sink: sink_on(&disk) };
        let ctx = later(&trial.log, &trial.sink);
        trial.sink.resume(&ctx).await.expect("resumes");
        trial.deliver("a").await;
        trial.rest(seconds).await;
        if is_before_stop {
            truncate(&disk);
        }
        trial.sink.close().await.expect("closed");
        if is_before_stop {
            assert_eq!(keys(&disk, PATH), expected, "there may be no next run");
        } else {
            truncate(&disk);
        }
        trial.sink.resume(&ctx).await.expect("resumes");
        assert_eq!(keys(&disk, PATH), expected, "{seconds} s, before the stop: {is_before_stop}");
        assert_eq!(ctx.findings.gap(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_run_reports_a_truncation_and_the_next_one_repeats_the_lines() {
    for is_truncated in [true, false] {
        let (faults, disk) = (DiskFaults::from_seed(1), MemDisk::new());
        let faulty = FaultyDisk::over_memory(disk.clone(), faults.clone());
        let sink = JsonlSink::on(Arc::new(faulty), JsonlConfig::new(PATH)).expect("a path");
        let mut trial = Trial { log: MemFeed::sample(), sink };
        let ctx = later(&trial.log, &trial.sink);
        trial.sink.resume(&ctx).await.expect("resumes");
        trial.deliver("a").await;
        faults.fail_nth(DiskOperation::Sync, 1);
        trial.sink.output.sync(&ctx.tasks).await.expect_err("the disk failed");
        if is_truncated {
            truncate(&disk);
        }
        trial.sink.close().await.expect("closed");
        assert_eq!(ctx.findings.gap().is_some(), is_truncated);
        trial.sink.resume(&ctx).await.expect("resumes");
        assert_eq!(keys(&disk, PATH), "a");
    }
}

#[tokio::test(start_paused = true)]
async fn a_truncation_is_noticed_although_another_program_writes_past_the_former_size() {
    let disk = MemDisk::new();
    let mut trial = Trial::on(&disk).await;
    trial.deliver("a").await;
    truncate(&disk).append(&[b'x'; 2_000]).expect("there is room");
    trial.deliver("b").await;
    assert_eq!(keys(&disk, PATH), "- a b");
    truncate(&disk).append(&[b'x'; 8_000]).expect("there is room");
    trial.rest(6).await;
    assert_eq!(keys(&disk, PATH), "- a b", "also while the sink is idle");
}

#[tokio::test(start_paused = true)]
async fn recent_lines_are_repeated_after_a_deletion_between_runs_but_not_after_a_move() {
    for (is_moved, is_replaced) in [(false, false), (false, true), (true, false), (true, true)] {
        let disk = MemDisk::new();
        let mut trial = Trial::again_on(&disk).await;
        trial.deliver("a").await;
        trial.sink.close().await.expect("closed");
        if is_moved {
            disk.rename(path(), Path::new("/out/1")).expect("moved");
        } else {
            disk.remove(path()).expect("removed");
        }
        if is_replaced {
            create(&disk, b"");
        }
        trial.sink.resume(&later(&trial.log, &trial.sink)).await.expect("resumes");
        assert_eq!(keys(&disk, PATH), if is_moved { "" } else { "a" }, "replaced: {is_replaced}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_process_reports_a_truncation_only_if_the_copy_lacks_recent_lines() {
    for (is_copied, seconds, is_reported) in [(false, 1, true), (true, 1, false), (false, 6, false)] {
        for (is_killed, restarts_first) in [(true, false), (true, true), (false, false), (false, true)] {
            let disk = MemDisk::new();
            let mut trial = Trial { log: MemFeed::sample(), sink: sink_on(&disk) };
            let ctx = later(&trial.log, &trial.sink);
            trial.sink.resume(&ctx).await.expect("resumes");
            trial.deliver("a").await;
            let copy = disk.open(Path::new("/out/orders.jsonl.1"), OpenMode::CreateNew).expect("new");
            copy.append(&read_whole(&disk, path()).expect("it is there")).expect("there is room");
            if !is_copied {
                trial.deliver("b").await;
            }
            trial.rest(seconds).await;
            if !is_killed {
                trial.sink.close().await.expect("closed");
            }
            trial.sink = sink_on(&disk);
            if restarts_first {
                trial.sink.resume(&ctx).await.expect("resumes");
                assert_eq!(ctx.findings.gap(), None);
                truncate(&disk);
            } else {
                truncate(&disk);
                trial.sink.resume(&ctx).await.expect("resumes");
            }
            trial.rest(6).await;
            let case = (is_copied, seconds, is_killed, restarts_first);
            assert_eq!(ctx.findings.gap().is_some(), is_reported, "{case:?}");
            assert_eq!(ctx.findings.note("tail"), None, "{case:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_compressed_copy_is_reported_only_if_it_lacks_the_last_lines() {
    // The copy is exact, is longer, is shorter, or has the same length and other content.
    for (missing_bytes, added) in [(0_usize, ""), (0, "{\"other\":1}\n"), (1, ""), (1, "x")] {
        let disk = MemDisk::new();
        let mut trial = Trial { log: MemFeed::sample(), sink: sink_on(&disk) };
        let ctx = later(&trial.log, &trial.sink);
        trial.sink.resume(&ctx).await.expect("resumes");
        trial.deliver("a").await;
        trial.deliver("b").await;
        trial.sink.close().await.expect("closed");

        let lines = read_whole(&disk, path()).expect("it is there");
        rotate_to_gzip(&disk, &[&lines[..lines.len() - missing_bytes], added.as_bytes()].concat());
        sink_on(&disk).resume(&ctx).await.expect("resumes");
        assert_eq!(ctx.findings.gap().is_some(), missing_bytes > 0, "{missing_bytes} {added}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_compressed_copy_with_the_lines_of_two_processes_is_not_reported() {
    let disk = MemDisk::new();
    let mut trial = Trial { log: MemFeed::sample(), sink: sink_on(&disk) };
    let ctx = later(&trial.log, &trial.sink);
    for key in ["a", "b"] {
        trial.sink = sink_on(&disk);
        trial.sink.resume(&ctx).await.expect("resumes");
        trial.deliver(key).await;
    }
    rotate_to_gzip(&disk, &read_whole(&disk, path()).expect("it is there"));
    trial.rest(6).await;
    assert_eq!(ctx.findings.gap(), None);
    assert_eq!(keys(&disk, PATH), "b");
}

/// Writes `content` to a compressed copy, and truncates the file.
fn rotate_to_gzip(disk: &MemDisk, content: &[u8]) {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(content).expect("compressed");
    let copy = disk.open(Path::new("/out/orders.jsonl.1.gz"), OpenMode::CreateNew).expect("new");
    copy.append(&encoder.finish().expect("compressed")).expect("there is room");
    truncate(disk);
}

#[tokio::test(start_paused = true)]
async fn nodes_that_take_turns_with_files_of_their_own_report_no_loss() {
    let (first, second) = (MemDisk::new(), MemDisk::new());
    let mut trial = Trial { log: MemFeed::sample(), sink: sink_on(&first) };
    let ctx = later(&trial.log, &trial.sink);
    for (disk, key) in [(&first, "a"), (&second, "b"), (&first, "c")] {
        trial.sink = sink_on(disk);
        trial.sink.resume(&ctx).await.expect("resumes");
        trial.deliver(key).await;
        trial.sink.close().await.expect("closed");
        assert!(ctx.findings.note("tail").is_some());
        assert_eq!(ctx.findings.gap(), None, "{key}");
    }
    assert_eq!(keys(&first, PATH), "a c");
}

#[tokio::test(start_paused = true)]
async fn the_next_process_reports_lines_that_were_only_partly_repeated() {
    for (is_interrupted, expected) in [(true, "a"), (false, "a b")] {
        let (faults, disk) = (DiskFaults::from_seed(1), disk_with(b"an older line\n"));
        let faulty = FaultyDisk::over_memory(disk.clone(), faults.clone());
        let sink = JsonlSink::on(Arc::new(faulty), JsonlConfig::new(PATH)).expect("a path");
        let mut trial = Trial { log: MemFeed::sample(), sink };
        let ctx = later(&trial.log, &trial.sink);
        trial.sink.resume(&ctx).await.expect("resumes");
        trial.deliver("a").await;
        trial.deliver("b").await;
        let stored = ctx.findings.note("tail");
        truncate(&disk);
        let (image, live) = (Arc::new(std::sync::OnceLock::new()), disk.clone());
        let taken = image.clone();
        faults.before_nth(DiskOperation::Write, 2, move || _ = taken.set(live.copy()));
        trial.sink.output.sync(&ctx.tasks).await.expect("repeats the lines");
        let left = if is_interrupted { image.get().expect("two writes").clone() } else { disk.copy() };
        assert_eq!(keys(&left, PATH), expected);
        ctx.findings.set_note("tail", stored.as_deref());
        trial.sink = sink_on(&left);
        trial.sink.resume(&ctx).await.expect("resumes");
        assert_eq!(ctx.findings.gap().is_some(), is_interrupted);
        assert_eq!(left.list(Path::new("/out")).expect("listed"), ["orders.jsonl"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_marker_that_cannot_be_created_never_hides_missing_lines() {
    let (faults, disk) = (DiskFaults::from_seed(1), MemDisk::new());
    let faulty = Arc::new(FaultyDisk::over_memory(disk.clone(), faults.clone()));
    let sink = || JsonlSink::on(faulty.clone(), JsonlConfig::new(PATH)).expect("a path");
    let mut trial = Trial { log: MemFeed::sample(), sink: sink() };
    let ctx = later(&trial.log, &trial.sink);
    trial.sink.resume(&ctx).await.expect("resumes");
    trial.deliver("a").await;
    let first_line = read_whole(&disk, path()).expect("it is there");
    trial.deliver("b").await;
    let file = truncate(&disk);
    // The file is opened for appending and for reading, and then the marker.
    faults.fail_nth(DiskOperation::Open, 3);
    trial.sink.output.sync(&ctx.tasks).await.expect_err("there is no marker");
    assert_eq!(keys(&disk, PATH), "");

    // A process that may not create files leaves this behind if it is killed after the first line.
    file.append(&first_line).expect("there is room");
    faults.fill();
    trial.sink = sink();
    assert_eq!(ctx.findings.gap(), None);
    trial.sink.resume(&ctx).await.expect("resumes");
    assert!(ctx.findings.gap().is_some());
}
