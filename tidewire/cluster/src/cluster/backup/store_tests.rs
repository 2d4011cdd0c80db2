//! Tests for backups in a store: failing requests, concurrent writers, damage and restores.

use std::collections::BTreeSet;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::disk::{Disk, MemDisk, OpenMode, RealDisk};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::testing::TestClock;
use tidewire_core::transport::MemNetwork;
use tidewire_core::wal::file::CopiedFile;
use tidewire_site::store::{Fault, FaultyStore, MemStore, RequestKind, Store, StoreFaults};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::storage::{BackupDestination, PIECE_BYTES};
use super::writer::BackupWriter;
use super::{BackupList, StoreBackup, check, restore};
use crate::cluster::Cluster;
use crate::config::ClusterConfig;

fn daily(store: impl Store, seed: u64) -> StoreBackup {
    StoreBackup::new(Arc::new(store), "a", "daily", Random::from_seed(seed), CancellationToken::new())
}

fn faulty(store: &MemStore, seed: u64) -> (FaultyStore, StoreFaults) {
    let faulty = FaultyStore::new(Arc::new(store.clone()), seed);
    let faults = faulty.faults();
    (faulty, faults)
}

/// Writes a backup of files with these contents, and uses `seed` as its time.
async fn write(store: impl Store, seed: u64, contents: &[&[u8]]) -> Result<BackupList, Error> {
    let mut destination = Box::new(daily(store, seed));
    let previous = destination.begin().await?;
    let mut writer = BackupWriter::new(destination, previous.as_deref(), Tasks::new(Threads::Inline));
    let result = async {
        for (index, content) in contents.iter().enumerate() {
            let file = MemDisk::new().open(Path::new("/file"), OpenMode::CreateNew).expect("opened");
            file.write_all_at(&mut [IoSlice::new(content)], 0).expect("written");
            let file = CopiedFile { place: String::new(), file, bytes: content.len() as u64, is_fixed: true };
            writer.copy(format!("trees/t/{index}"), &file).await?;
        }
        writer.finish("a".to_owned(), seed).await
    };
    let result = result.await;
    if result.is_err() {
        writer.give_up().await;
    }
    result
}

async fn intact(store: &MemStore) -> BackupList {
    check(&daily(store.clone(), 0)).await.expect("the backup is intact")
}

fn piece_names(store: &MemStore) -> Vec<String> {
    store.names().into_iter().filter(|name| name.starts_with("_backups/a/daily/files/")).collect()
}

/// Asserts that one more backup succeeds, and leaves only its own files.
async fn assert_recovers(store: &MemStore) {
    write(store.clone(), 99, &[b"kept", b"last"]).await.expect("a backup");
    assert_eq!(intact(store).await.written_ms, 99);
    assert_eq!(piece_names(store).len(), 2, "{:?}", store.names());
}

/// Returns a store with a first backup, and the number of requests that [`second`] sends to it.
async fn first() -> (MemStore, u64) {
    let store = MemStore::new();
    write(store.clone(), 1, &[b"kept", b"first", b"removed"]).await.expect("a backup");
    let (copy, faults) = faulty(&store.snapshot(), 0);
    second(copy).await.expect("a backup");
    (store, faults.counts().total())
}

async fn second(store: FaultyStore) -> Result<BackupList, Error> {
    write(store, 2, &[b"kept", b"second"]).await
}

#[tokio::test(start_paused = true)]
async fn a_backup_survives_the_failure_of_any_one_request() {
    let (start, requests) = first().await;
    let late = |millis| Fault::Late(Duration::from_millis(millis));
    for fault in [Fault::Before, Fault::After, late(100), late(60_000), Fault::Hang] {
        for number in 1..=requests {
            let store = start.snapshot();
            let (failing, faults) = faulty(&store, number);
            faults.fail_nth(number, fault);
            let list = second(failing).await.unwrap_or_else(|error| panic!("{fault:?} at {number}: {error}"));
            sleep(Duration::from_secs(100)).await;
            assert_eq!(intact(&store).await, list, "{fault:?} at {number}");
            assert_recovers(&store).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_that_is_cut_at_any_request_leaves_a_complete_one() {
    let (start, requests) = first().await;
    let mut survivors = BTreeSet::new();
    for fault in [Fault::Before, Fault::After, Fault::Late(Duration::from_secs(600))] {
        // After 7 failures the writer gives up but can still delete. After 1,000 it can do nothing, as after a crash.
        for (cut, failures) in (1..=requests).flat_map(|cut| [(cut, 7), (cut, 1_000)]) {
            let store = start.snapshot();
            let (failing, faults) = faulty(&store, cut);
            faults.fail_nth(cut, fault);
            (1..failures).for_each(|later| faults.fail_nth(cut + later, Fault::Before));
            let result = second(failing).await;
            assert!(result.is_err() || intact(&store).await.written_ms == 2, "{fault:?} at {cut}");
            sleep(Duration::from_secs(1_000)).await;
            survivors.insert((result.is_ok(), intact(&store).await.written_ms));
            assert_recovers(&store).await;
        }
    }
    assert_eq!(survivors, [(false, 1), (false, 2), (true, 2)].into());
}

#[tokio::test(start_paused = true)]
async fn a_writer_that_pauses_at_any_request_cannot_damage_the_backups_of_another() {
    let (start, requests) = first().await;
    let mut outcomes = BTreeSet::new();
    // The other writer commits either during the pause, or after the paused one has cleaned up.
    for (pause, commit_delay) in (1..=requests).flat_map(|pause| [(pause, 0), (pause, 30)]) {
        let store = start.snapshot();
        let ((paused, faults), (other, other_faults)) = (faulty(&store, 1), faulty(&store, 2));
        faults.fail_nth(pause, Fault::Slow(Duration::from_secs(3)));
        other_faults.fail_next(RequestKind::Swap, "BACKUP", Fault::Slow(Duration::from_secs(commit_delay)));
        let (one, two) = tokio::join!(second(paused), async {
            sleep(Duration::from_secs(1)).await;
            write(other, 3, &[b"other", b"first"]).await
        });
        let kept = intact(&store).await;
        assert!([&one, &two].iter().any(|result| result.as_ref().is_ok_and(|list| *list == kept)), "{pause}");
        outcomes.insert([one, two].map(|result| result.err().map(|error| error.kind().name())));
        assert_recovers(&store).await;
    }
    let lost = Some(ErrorKind::Conflict.name());
    assert_eq!(outcomes, [[None, None], [lost, None], [None, lost]].into());
}

#[tokio::test(start_paused = true)]
async fn a_large_file_is_stored_in_pieces_and_copied_again_only_if_one_is_damaged() {
    let store = MemStore::new();
    let large = vec![7; usize::try_from(PIECE_BYTES).expect("small") + 5];
    let backup =
        async |seed| write(store.clone(), seed, &[&large, b"changes".repeat(seed as usize).as_slice()]).await;
    let number = backup(1).await.expect("a backup").files[0].number;
    assert_eq!(piece_names(&store).len(), 3);
    assert_eq!(backup(2).await.expect("a backup").files[0].number, number);

    let tail = format!("_backups/a/daily/files/{number}-1");
    for damage in [Some(vec![7; 4]), Some(vec![7; 6]), Some(vec![8; 5]), None] {
        match damage {
            Some(bytes) => store.put(&tail, bytes.into()).await.expect("written"),
            None => store.delete(&tail).await.expect("deleted"),
        }
        let error = check(&daily(store.clone(), 0)).await.expect_err("damaged");
        assert!(error.kind() == ErrorKind::Corrupt && error.to_string().contains("trees/t/0"), "{error}");
    }
    assert_ne!(backup(3).await.expect("a backup").files[0].number, number);
    intact(&store).await;
    store.put("_backups/a/daily/BACKUP", Bytes::from("damaged")).await.expect("written");
    assert_recovers(&store).await;
}

#[tokio::test(start_paused = true)]
async fn a_store_that_is_full_or_ignores_conditions_keeps_the_previous_backup() {
    let (store, _) = first().await;
    let (full, faults) = faulty(&store, 1);
    faults.set_full(true);
    assert!(second(full).await.expect_err("full").to_string().contains("the store is full"));
    let (careless, faults) = faulty(&store, 1);
    faults.set_ignore_conditions(true);
    second(careless).await.expect_err("refused");
    assert_eq!((intact(&store).await.written_ms, piece_names(&store).len()), (1, 3));
}

fn config(data_dir: &Path) -> ClusterConfig {
    let mut config = ClusterConfig::new("a", data_dir);
    config.backup.store = Some("bucket".to_owned());
    config.listen.replication = "127.0.0.1:0".parse().expect("an address");
    config
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_site_is_restored_from_a_store_and_an_empty_one_cannot_replace_its_backup() {
    let (folder, store) = (tempfile::tempdir().expect("a folder"), MemStore::new());
    store.put("a/descriptor", Bytes::from("of the site")).await.expect("written");
    let open = async |name: &str| {
        let builder = Cluster::builder(config(&folder.path().join(name)));
        builder.named_store("bucket", Arc::new(store.clone())).open().await.expect("opens")
    };
    let cluster = open("first").await;
    cluster.tree("t").await.expect("created").put("k", "v").await.expect("written");
    let first = cluster.backup("daily").await.expect("a backup");
    let second = cluster.backup("daily").await.expect("a backup");
    assert!(second["copied_bytes"].as_u64() < first["copied_bytes"].as_u64(), "{first} {second}");
    cluster.shutdown().await.expect("a clean stop");

    let empty = open("empty").await;
    assert_eq!(empty.backup("daily").await.expect_err("not its backup").kind(), ErrorKind::Conflict);
    empty.shutdown().await.expect("a clean stop");

    restore(&RealDisk, &daily(store.clone(), 0), &folder.path().join("restored"), true)
        .await
        .expect("restored");
    let restored = open("restored").await;
    assert!(restored.tree("t").await.expect("it is there").get("k").is_some());
    restored.backup("daily").await.expect("a restored copy may replace the backup");
    restored.shutdown().await.expect("a clean stop");
    let others: Vec<String> =
        store.names().into_iter().filter(|name| !name.starts_with("_backups/a/")).collect();
    assert_eq!(others, ["a/descriptor"]);
}

#[tokio::test(start_paused = true)]
async fn the_age_of_the_last_backup_survives_a_failed_one_and_a_restart() {
    let (store, faults) = faulty(&MemStore::new(), 1);
    let (store, disk, meta) = (Arc::new(store), Arc::new(MemDisk::new()), Arc::new(MemMeta::new()));
    let wall = Arc::new(TestClock::running(1_800_000_000_000));
    let open = async || {
        let endpoint = MemNetwork::new(&Random::from_seed(1)).endpoint(&ClusterId::new("a").expect("a name"));
        let builder = Cluster::builder(config(Path::new("/data"))).named_store("bucket", store.clone());
        let builder = builder.disk(disk.clone()).meta(meta.clone()).transport(Arc::new(endpoint));
        builder.wall(wall.clone()).simulated(Duration::from_millis(3)).open().await.expect("opens")
    };
    let shown = |cluster: &Cluster| {
        let text = cluster.metrics().render();
        ["tidewire_backup_age_seconds", "tidewire_backup_failing"].map(|name| {
            let line = text.lines().find(|line| line.starts_with(name)).expect("a series");
            line.rsplit(' ').next().and_then(|value| value.parse::<u64>().ok()).expect("a number")
        })
    };
    let cluster = open().await;
    sleep(Duration::from_secs(100)).await;
    assert_eq!(shown(&cluster), [100, 0], "without a backup, the age counts from the start");
    cluster.backup("daily").await.expect("a backup");
    assert_eq!(shown(&cluster), [0, 0]);
    for number in 1..=1_000 {
        faults.fail_nth(number, Fault::Before);
    }
    cluster.backup("daily").await.expect_err("the store fails");
    let [age, failing] = shown(&cluster);
    assert!(age >= 15 && failing == 1, "{age} {failing}");
    cluster.shutdown().await.expect("a clean stop");
    drop(cluster);
    let cluster = open().await;
    assert!((age..age + 10).contains(&shown(&cluster)[0]));
    assert_eq!(shown(&cluster)[1], 1, "a restart does not hide the failure");
    cluster.shutdown().await.expect("a clean stop");
}

#[tokio::test(start_paused = true)]
async fn a_store_that_hangs_does_not_delay_a_shutdown() {
    let (store, faults) = faulty(&MemStore::new(), 1);
    let endpoint = MemNetwork::new(&Random::from_seed(1)).endpoint(&ClusterId::new("a").expect("a name"));
    let cluster = Cluster::builder(config(Path::new("/data")))
        .named_store("bucket", Arc::new(store))
        .disk(Arc::new(MemDisk::new()))
        .meta(Arc::new(MemMeta::new()))
        .transport(Arc::new(endpoint))
        .simulated(Duration::from_millis(3))
        .open()
        .await
        .expect("opens");
    cluster.tree("t").await.expect("created").put("k", "v").await.expect("written");
    faults.hold(RequestKind::Put, "_backups/");
    assert_eq!(cluster.backup("daily").await.expect("it is running")["done"], false);
    let began = Instant::now();
    cluster.shutdown().await.expect("a clean stop");
    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
}
