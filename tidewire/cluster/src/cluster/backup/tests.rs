//! Tests for the contents of a backup, and for when a new one is started.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::disk::{Disk, MemDisk, OpenMode, RealDisk, read_whole};
use tidewire_core::error::ErrorKind;
use tidewire_core::id::ClusterId;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::record::Kind;
use tidewire_core::sink::TransactionalDestination;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::transport::MemNetwork;
use tidewire_core::tree::{Event, Start, Tree};
use tidewire_core::wal::file::CopiedFile;
use tokio::time::{Instant, sleep};

use super::list::BackupList;
use super::reader::read_meta;
use super::storage::BackupDestination;
use super::writer::BackupWriter;
use super::{DirectoryBackup, check, restore};
use crate::cluster::Cluster;
use crate::config::{ClusterConfig, TreeConfig};

fn directory(disk: Arc<dyn Disk>, path: &Path) -> DirectoryBackup {
    DirectoryBackup::new(disk, Tasks::new(Threads::Inline), path.to_owned())
}

fn daily(folder: &Path) -> DirectoryBackup {
    directory(Arc::new(RealDisk), &folder.join("backups/daily"))
}

#[tokio::test]
async fn a_file_of_the_backup_before_is_taken_over_only_if_it_is_the_same_and_whole() {
    let disk: Arc<dyn Disk> = Arc::new(MemDisk::new());
    let path = Path::new("/backup");
    disk.create_dir_all(&path.join("files")).expect("created");
    let backup = async |content: &str| {
        let from = Path::new("/from");
        let _ = disk.remove(from);
        let file = disk.open(from, OpenMode::CreateNew).expect("opened");
        file.write_all_at(&mut [IoSlice::new(content.as_bytes())], 0).expect("written");
        let bytes = content.len() as u64;
        let file = CopiedFile { place: "1.seg".to_owned(), file, bytes, is_fixed: true };
        let mut destination = Box::new(directory(disk.clone(), path));
        let previous = destination.begin().await.expect("begun");
        let mut writing = BackupWriter::new(destination, previous.as_deref(), Tasks::new(Threads::Inline));
        writing.copy("trees/t/1.seg".to_owned(), &file).await.expect("copied");
        writing.finish("a".to_owned(), 1).await.expect("whole");
        // This happens if the sync after the rename of the list fails.
        writing.give_up().await;
        let list = check(&directory(disk.clone(), path)).await.expect("it reads back");
        let stored = path.join(format!("files/{:08}", list.files[0].number));
        assert_eq!(read_whole(disk.as_ref(), &stored).expect("read"), content.as_bytes());
        stored
    };
    let first = backup("one history").await;
    assert_eq!(backup("one history").await, first, "nothing is new");
    let other = backup("the other 1").await;
    assert_ne!(other, first);
    let damaged = disk.open(&other, OpenMode::Write).expect("opened");
    damaged.write_all_at(&mut [IoSlice::new(b"x")], 3).expect("written");
    assert_ne!(backup("the other 1").await, other);
}

#[tokio::test(start_paused = true)]
async fn trees_that_come_and_go_are_in_a_backup_whole_or_not_at_all() {
    let disk = MemDisk::new();
    let id = ClusterId::new("a").expect("a name");
    let mut config = ClusterConfig::new("a", "/data");
    config.backup.dir = Some("/backups".into());
    let cluster = Cluster::builder(config)
        .disk(Arc::new(disk.clone()))
        .meta(Arc::new(MemMeta::new()))
        .transport(Arc::new(MemNetwork::new(&Random::from_seed(1)).endpoint(&id)))
        .simulated(Duration::from_millis(3))
        .open()
        .await
        .expect("opens");
    for number in 0..3 {
        let tree = cluster.create_tree(TreeConfig::new(format!("kept{number}"))).await.expect("created");
        tree.put("k", "v").await.expect("written");
    }
    for round in 0..20 {
        let comes_and_goes = async {
            sleep(Duration::from_millis(round)).await;
            cluster.create_tree(TreeConfig::new("late")).await.expect("created");
            sleep(Duration::from_millis(round % 4)).await;
            cluster.delete_tree("late", true).await.expect("deleted");
        };
        let (made, ()) = tokio::join!(cluster.backup("daily"), comes_and_goes);
        made.expect("a backup");
        let backup = directory(Arc::new(disk.clone()), Path::new("/backups/daily"));
        let list = BackupList::read(&backup).await.expect("a list");
        let meta = read_meta(&backup, &list).await.expect("whole");
        let named: Vec<&str> = meta.iter().filter_map(|(key, _)| key.strip_prefix("tree/")).collect();
        assert!(named.len() >= 3, "{named:?}");
        let mut files: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for file in &list.files {
            let place = file.place.strip_prefix("trees/").and_then(|place| place.split_once('/'));
            place.into_iter().for_each(|(tree, place)| files.entry(tree).or_default().push(place));
        }
        assert!(files.keys().eq(&named), "{named:?}, and files of {files:?}");
        for (tree, files) in files {
            let has = |start, end| files.iter().any(|file| file.starts_with(start) && file.ends_with(end));
            assert!(has("wal/", "MANIFEST") && has("wal/", ".seg"), "{tree} has {files:?}");
            assert!(!tree.starts_with("kept") || has("snapshots/", ".snap"), "{tree} has {files:?}");
        }
    }
    cluster.shutdown().await.expect("a clean stop");
}

async fn open(folder: &Path, data_dir: &str) -> Cluster {
    let mut config = ClusterConfig::new("a", folder.join(data_dir));
    config.backup.dir = Some(folder.join("backups"));
    config.listen.replication = "127.0.0.1:0".parse().expect("an address");
    Cluster::open(config).await.expect("opens")
}

async fn put(tree: &Tree, keys: std::ops::Range<u32>) {
    for key in keys {
        tree.put(format!("k{key:02}"), "v").await.expect("written");
    }
}

fn held(keys: std::ops::Range<u32>) -> Vec<String> {
    keys.map(|key| format!("k{key:02}")).collect()
}

/// Where a reader is that has everything.
async fn read_all(tree: &Tree) -> String {
    let mut reading = tree.changes(Start::Beginning);
    while !matches!(reading.next().await.expect("readable"), Event::Resolved { .. }) {}
    reading.position().to_string()
}

/// The keys that a reader has who had some at a position, and reads on from there.
async fn read_on(tree: &Tree, position: &str, mut keys: Vec<String>) -> Vec<String> {
    let mut reading = tree.changes_from(position.parse().expect("a position"));
    while let Event::Change(change) = reading.next().await.expect("readable") {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (key, end) = (text(&change.key), change.end_key.as_deref().map(text));
        keys.retain(|known| *known != key && end.as_ref().is_none_or(|end| *known < key || known >= end));
        if change.kind == Kind::Set {
            keys.push(key);
        }
    }
    keys.sort();
    keys
}

/// Waits for a state of the only sink, and answers the reason.
async fn in_state(cluster: &Cluster, state: &str) -> String {
    let begun = Instant::now();
    loop {
        let sink = cluster.status().sinks.remove(0);
        if sink.state == state {
            return sink.reason.unwrap_or_default();
        }
        assert!(begun.elapsed() < Duration::from_secs(30), "never {state}: {sink:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

#[cfg(feature = "jsonl")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_sink_halts_after_a_restore_without_peers_until_it_starts_over() {
    use tidewire_connectors::jsonl::{JsonlConfig, JsonlSink};

    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("out.jsonl");
    let sink = || JsonlSink::new(JsonlConfig::new(path.to_str().expect("text"))).expect("valid");
    let cluster = open(folder.path(), "first").await;
    cluster.add_sink("t", "out", sink()).await.expect("a new sink");
    put(&cluster.tree("t").await.expect("created"), 0..5).await;
    in_state(&cluster, "caught_up").await;
    cluster.backup("daily").await.expect("a backup");
    put(&cluster.tree("t").await.expect("it is there"), 5..10).await;
    cluster.shutdown().await.expect("a clean stop");

    restore(&RealDisk, &daily(folder.path()), &folder.path().join("second"), true).await.expect("restored");
    let cluster = open(folder.path(), "second").await;
    cluster.add_sink("t", "out", sink()).await.expect("it is known");
    let reason = in_state(&cluster, "halted").await;
    assert!(reason.contains("clear the destination") && reason.contains("sinks reset out"), "{reason}");
    RealDisk.remove(&path).expect("removed");
    cluster.reset_sink("t", "out", Start::Beginning).await.expect("reset");
    in_state(&cluster, "caught_up").await;
    cluster.shutdown().await.expect("a clean stop");
    let lines = String::from_utf8(read_whole(&RealDisk, &path).expect("written")).expect("text");
    assert!(lines.lines().count() == 5 && !lines.contains("k05"), "{lines}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_sink_and_no_reader_misses_changes_when_a_restored_log_has_passed_its_position() {
    let folder = tempfile::tempdir().expect("a folder");
    let destination = TransactionalDestination::new();
    let cluster = open(folder.path(), "first").await;
    let tree = cluster.tree("t").await.expect("created");
    cluster.add_sink("t", "out", destination.sink()).await.expect("a new sink");
    put(&tree, 0..5).await;
    in_state(&cluster, "caught_up").await;
    cluster.backup("daily").await.expect("a backup");
    put(&tree, 5..10).await;
    while destination.changes().len() < 10 {
        sleep(Duration::from_millis(20)).await;
    }
    let position = read_all(&tree).await;
    drop(tree);
    cluster.shutdown().await.expect("a clean stop");

    let (backup, restored) = (daily(folder.path()), folder.path().join("second"));
    restore(&RealDisk, &backup, &restored, true).await.expect("restored");
    let cluster = open(folder.path(), "second").await;
    let tree = cluster.tree("t").await.expect("it is there");
    // The sink, its destination and the reader are away meanwhile.
    put(&tree, 20..40).await;
    cluster.add_sink("t", "out", destination.sink()).await.expect("it is known");
    let reason = in_state(&cluster, "halted").await;
    assert!(reason.contains("changes that this tree lost"), "{reason}");
    assert_eq!(destination.changes().len(), 10, "nothing comes before an operator decides");
    cluster.accept_sink("t", "out").await.expect("accepted");
    in_state(&cluster, "caught_up").await;
    let changes = destination.changes();
    let last: Vec<_> = changes[changes.len() - 20..].iter().map(|change| change.key.clone()).collect();
    let expected: Vec<_> = (20..40).map(|key| format!("k{key:02}")).collect();
    assert_eq!(last, expected, "all that the tree has and the destination lacks");

    let keys = read_on(&tree, &position, held(0..10)).await;
    assert_eq!(
        keys,
        [held(0..5), held(20..40)].concat(),
        "what the tree lost is gone, and nothing is missing"
    );
    drop(tree);
    cluster.shutdown().await.expect("a clean stop");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_of_one_restored_copy_misses_nothing_of_the_next() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = open(folder.path(), "first").await;
    put(&cluster.tree("t").await.expect("created"), 0..5).await;
    cluster.backup("daily").await.expect("a backup");
    cluster.shutdown().await.expect("a clean stop");

    let backup = daily(folder.path());
    let mut reader: Option<(String, Vec<String>)> = None;
    for (name, written) in [("second", 10..20), ("third", 30..60), ("fourth", 60..99)] {
        restore(&RealDisk, &backup, &folder.path().join(name), true).await.expect("restored");
        let cluster = open(folder.path(), name).await;
        let tree = cluster.tree("t").await.expect("it is there");
        // The log grows past the place of the reader before it comes back.
        put(&tree, written.clone()).await;
        let expected = [held(0..5), held(written)].concat();
        if let Some((position, keys)) = reader {
            assert_eq!(read_on(&tree, &position, keys).await, expected, "{name}");
        }
        reader = Some((read_all(&tree).await, expected));
        drop(tree);
        cluster.shutdown().await.expect("a clean stop");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_after_an_abandoned_one_has_the_writes_in_between() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = open(folder.path(), "first").await;
    let tree = cluster.tree("t").await.expect("created");
    let backup = daily(folder.path());
    // The caller leaves after its first poll, and the backup finishes without it.
    let _abandoned = futures::FutureExt::now_or_never(cluster.backup("daily"));
    let begun = Instant::now();
    while BackupList::read(&backup).await.is_err() {
        assert!(begun.elapsed() < Duration::from_secs(60), "the backup never finished");
        sleep(Duration::from_millis(10)).await;
    }
    put(&tree, 0..1).await;
    assert_eq!(cluster.backup("daily").await.expect("a backup")["done"], true);
    drop(tree);
    cluster.shutdown().await.expect("a clean stop");
    restore(&RealDisk, &backup, &folder.path().join("second"), true).await.expect("restored");
    let cluster = open(folder.path(), "second").await;
    assert!(cluster.tree("t").await.expect("it is there").get("k00").is_some());
    cluster.shutdown().await.expect("a clean stop");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_same_site_or_its_restored_copy_replaces_a_backup() {
    let folder = tempfile::tempdir().expect("a folder");
    let backup = daily(folder.path());
    let try_backup = async |id: &str, data_dir: &str| {
        let mut config = ClusterConfig::new(id, folder.path().join(data_dir));
        config.backup.dir = Some(folder.path().join("backups"));
        config.listen.replication = "127.0.0.1:0".parse().expect("an address");
        let cluster = Cluster::open(config).await.expect("opens");
        let result = cluster.backup("daily").await;
        cluster.shutdown().await.expect("a clean stop");
        result.map(drop).map_err(|error| error.kind())
    };
    assert_eq!(try_backup("a", "first").await, Ok(()));
    let list = BackupList::read(&backup).await.expect("a list");
    assert_eq!(try_backup("b", "other site").await, Err(ErrorKind::Conflict));
    assert_eq!(try_backup("a", "empty disk").await, Err(ErrorKind::Conflict));
    assert_eq!(BackupList::read(&backup).await.expect("a list"), list);
    check(&backup).await.expect("it is intact");
    restore(&RealDisk, &backup, &folder.path().join("restored"), true).await.expect("restored");
    assert_eq!(try_backup("a", "restored").await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn backups_leave_room_for_the_site_on_its_disk() {
    let (disk, id) = (MemDisk::new(), ClusterId::new("a").expect("a name"));
    disk.set_quota(100 << 20);
    let mut config = ClusterConfig::new("a", "/data");
    config.backup.dir = Some("/backups".into());
    let cluster = Cluster::builder(config)
        .disk(Arc::new(disk.clone()))
        .meta(Arc::new(MemMeta::new()))
        .transport(Arc::new(MemNetwork::new(&Random::from_seed(1)).endpoint(&id)))
        .simulated(Duration::from_millis(3))
        .open()
        .await
        .expect("opens");
    let (tree, random) =
        (cluster.create_tree(TreeConfig::new("t")).await.expect("created"), Random::from_seed(2));
    let value: Vec<u8> = (0..100_000).flat_map(|_| random.next_u64().to_le_bytes()).collect();
    tree.put("large", value).await.expect("written");
    // This disk has no links, so each backup is a full copy.
    let mut count = 0;
    let error = loop {
        match cluster.backup(&format!("daily-{count}")).await {
            Ok(_) => count += 1,
            Err(error) => break error,
        }
    };
    assert!(count > 7 && error.to_string().contains("delete old backups"), "{count}: {error}");
    sleep(Duration::from_secs(30)).await;
    assert_eq!(cluster.problems(), []);
    tree.put("later", "v").await.expect("the site accepts writes");
    check(&directory(Arc::new(disk.clone()), Path::new("/backups/daily-1"))).await.expect("intact");
    cluster.shutdown().await.expect("a clean stop");
}
