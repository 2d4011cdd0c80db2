//! Tests of lists, uploads and downloads, on files with made-up contents.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::disk::{
    Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk, OpenMode, read_whole, write_atomically,
};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Incarnation};
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};

use super::layout::is_append_only;
use super::list::{ListedFile, Piece};
use super::*;
use crate::journaled::{Contents, CutFile, LocalDir, Metadata};
use crate::protocol::Place;
use crate::store::{Fault, FaultyStore, MemStore, NamedStore, RequestKind, StoreFaults};

const SEGMENT: &str = "trees/t/wal/00000000000000000001.seg";
const SNAPSHOT: &str = "trees/t/snapshots/00000000000000000000.snap";
const SEED: &str = "trees/t/SEED";

/// An owner's files, and the store that they are uploaded to.
struct Rig {
    disk: MemDisk,
    files: BTreeMap<&'static str, Vec<u8>>,
    log: u64,
    list: CheckpointList,
    objects: MemStore,
    faults: StoreFaults,
    store: PieceStore,
    random: Random,
}

fn path(relative: &str) -> PathBuf {
    Path::new("/data").join(relative)
}

fn write(disk: &dyn Disk, relative: &str, bytes: &[u8]) {
    disk.create_dir_all(path(relative).parent().unwrap()).unwrap();
    write_atomically(disk, &path(relative), bytes).unwrap();
}

fn flip(disk: &dyn Disk, relative: &str, offset: usize) {
    let byte = !read_whole(disk, &path(relative)).unwrap()[offset];
    let file = disk.open(&path(relative), OpenMode::Write).unwrap();
    file.write_all_at(&mut [IoSlice::new(&[byte])], offset as u64).unwrap();
}

fn local_dir(disk: impl Disk) -> LocalDir {
    disk.create_dir_all(Path::new("/data")).unwrap();
    LocalDir {
        disk: Arc::new(disk),
        root: "/data".into(),
        limits: Limits::tiny(),
        tasks: Tasks::new(Threads::Inline),
    }
}

impl Rig {
    fn new() -> Self {
        let (objects, random) = (MemStore::new(), Random::from_seed(1));
        let store = FaultyStore::new(Arc::new(objects.clone()), 1);
        let faults = store.faults();
        let named = NamedStore { name: "bucket".to_owned(), store: Arc::new(store) };
        let store = PieceStore::new(Place::new(named, ClusterId::new("eu").unwrap()), &random);
        let (disk, files, list) = (MemDisk::new(), BTreeMap::new(), CheckpointList::default());
        Self { disk, files, log: 7, list, objects, faults, store, random }
    }

    fn grow(&mut self, relative: &'static str, bytes: usize) {
        let contents = self.files.entry(relative).or_default();
        contents.extend((0..bytes).map(|_| self.random.next_u64().to_le_bytes()[0]));
        // A real segment may have preallocated space or stale bytes after its end.
        let padding = if relative == SEGMENT { 300 } else { 0 };
        write(&self.disk, relative, &[contents.clone(), vec![0; padding]].concat());
    }

    async fn upload_with(&mut self, trust: Trust) -> Result<u64, Error> {
        let cut_file = |(relative, bytes): (&&str, &Vec<u8>)| {
            let contents = if is_append_only(relative) {
                let file = self.disk.open(&path(relative), OpenMode::Read).unwrap();
                Contents::AppendOnly { file, length: bytes.len() as u64, log: Incarnation::new(self.log) }
            } else {
                Contents::Small(bytes.clone().into())
            };
            CutFile { path: (*relative).to_owned(), contents }
        };
        let files: Vec<_> = self.files.iter().map(cut_file).collect();
        let tuning = Tuning { piece_bytes: 1000, short_pieces: 4, ..Tuning::default() };
        let upload = Upload {
            store: &self.store,
            epoch: 1,
            trust,
            tuning: &tuning,
            tasks: &Tasks::new(Threads::Inline),
        };
        upload.run(&files, &mut self.list).await
    }

    async fn upload(&mut self) -> u64 {
        self.upload_with(Trust::SameFiles).await.unwrap()
    }

    async fn try_download(&self, dir: &LocalDir) -> Result<u64, Error> {
        let list = Arc::new(self.list.clone());
        Download {
            dir,
            store: &self.store,
            list: &list,
            reserve_bytes: 500,
            verifies_log_ends: false,
            progress: &|_| {},
        }
        .run()
        .await
    }

    /// Downloads the checkpoint, checks the files, and returns the bytes fetched.
    async fn download(&self, dir: &LocalDir) -> u64 {
        let fetched = self.try_download(dir).await.unwrap();
        for (relative, bytes) in &self.files {
            assert!(read_whole(dir.disk.as_ref(), &path(relative)).unwrap() == *bytes, "{relative} differs");
        }
        fetched
    }

    fn lengths(&self, relative: &str) -> Vec<u64> {
        self.list.files[relative].pieces.iter().map(|piece| piece.length).collect()
    }
}

#[test]
fn a_list_has_a_fixed_encoding_and_any_damage_is_noticed() {
    let piece =
        Piece { object: "eu/pieces/0000000001-00000000000000aa".to_owned(), length: 5, checksum: 0xbeef };
    let file = ListedFile { log: 7, fingerprint: 9, pieces: vec![piece] };
    let list = CheckpointList { files: [(SEGMENT.to_owned(), file)].into() };
    let text = list.encode();
    let expected = "tidewire checkpoint 1\n\
        file trees/t/wal/00000000000000000001.seg 0000000000000007 0000000000000009\n\
        piece eu/pieces/0000000001-00000000000000aa 5 0000000000000000000000000000beef\n\
        end ";
    assert!(text.starts_with(expected), "{text}");
    assert_eq!(CheckpointList::decode(text.as_bytes()), Ok(list));
    for index in 0..text.len() {
        let mut damaged = text.clone().into_bytes();
        damaged[index] ^= 1;
        assert!(CheckpointList::decode(&damaged).is_err(), "byte {index}");
        assert!(CheckpointList::decode(&text.as_bytes()[..index]).is_err(), "{index} bytes");
    }
}

#[test]
fn a_list_cannot_name_a_file_outside_the_trees() {
    for path in
        ["../SEED", "/etc/SEED", "VERSION", "NODE", "trees/../SEED", "trees/t/../SEED", "trees/t/wal/notes"]
    {
        let list = CheckpointList { files: [(path.to_owned(), ListedFile::default())].into() };
        assert!(CheckpointList::decode(list.encode().as_bytes()).unwrap_err().contains(path));
    }
}

#[test]
fn metadata_survives_encoding_and_a_truncated_file_is_rejected() {
    let metadata: Metadata = [("a".to_owned(), Bytes::new()), ("b/c".to_owned(), "value".into())].into();
    let Contents::Small(bytes) = metadata_file(&metadata).contents else { panic!("it is small") };
    assert_eq!(&bytes[..], b"\x01\0\0\0a\0\0\0\0\x03\0\0\0b/c\x05\0\0\0value");
    assert_eq!(decode_metadata(bytes.clone()), Some(metadata));
    assert!((10..bytes.len()).all(|length| decode_metadata(bytes.slice(..length)).is_none()));
}

#[tokio::test(start_paused = true)]
async fn only_what_a_file_has_gained_is_uploaded_and_downloaded() {
    let (mut rig, standby) = (Rig::new(), local_dir(MemDisk::new()));
    rig.grow(SEGMENT, 2500);
    rig.grow(SEED, 40);
    assert_eq!((rig.upload().await, rig.download(&standby).await), (2540, 2540));
    assert_eq!(rig.lengths(SEGMENT), [1000, 1000, 500]);
    assert_eq!((rig.upload().await, rig.download(&standby).await), (0, 0));

    rig.grow(SEGMENT, 100);
    rig.files.insert(SEED, vec![1; 40]);
    assert_eq!((rig.upload().await, rig.download(&standby).await), (140, 140));
}

#[tokio::test(start_paused = true)]
async fn short_pieces_are_merged_and_a_standby_does_not_fetch_them_again() {
    let (mut rig, standby) = (Rig::new(), local_dir(MemDisk::new()));
    rig.grow(SEGMENT, 1000);
    for round in 0..20 {
        rig.grow(SEGMENT, 100);
        rig.upload().await;
        assert_eq!(rig.download(&standby).await, if round == 0 { 1100 } else { 100 });
        assert!(rig.lengths(SEGMENT).iter().filter(|length| **length < 1000).count() <= 4);
    }
    assert_eq!(rig.lengths(SEGMENT)[..2], [1000, 1000]);
}

#[tokio::test(start_paused = true)]
async fn local_damage_never_replaces_stored_pieces() {
    // The first offset is in the fingerprint. The second is noticed only when the pieces are merged.
    for offset in [10, 200] {
        let mut rig = Rig::new();
        for _ in 0..4 {
            rig.grow(SEGMENT, 100);
            rig.upload().await;
        }
        let stored = rig.list.clone();
        rig.grow(SEGMENT, 100);
        flip(&rig.disk, SEGMENT, offset);
        let error = rig.upload_with(Trust::SameFiles).await.unwrap_err();
        assert!(error.kind() == ErrorKind::Corrupt && error.to_string().contains(SEGMENT), "{error}");
        assert_eq!(rig.list, stored);
    }
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_was_created_again_shares_nothing_with_the_old_one() {
    let (mut rig, standby) = (Rig::new(), local_dir(MemDisk::new()));
    rig.grow(SEGMENT, 1500);
    rig.grow(SNAPSHOT, 200);
    rig.upload().await;
    rig.download(&standby).await;

    (rig.files, rig.log) = (BTreeMap::new(), 8);
    rig.grow(SEGMENT, 1600);
    assert_eq!((rig.upload().await, rig.download(&standby).await), (1600, 1600));
    assert!(!standby.disk.exists(&path(SNAPSHOT)).unwrap());

    // A former owner has replaced a file that its STORED still lists.
    write(standby.disk.as_ref(), SEGMENT, &[3; 1600]);
    assert_eq!(rig.download(&standby).await, 1600);
}

#[tokio::test(start_paused = true)]
async fn prepared_pieces_are_reused_only_as_far_as_they_match() {
    let mut rig = Rig::new();
    rig.grow(SEGMENT, 3500);
    rig.upload_with(Trust::Nothing).await.unwrap();
    rig.files.get_mut(SEGMENT).unwrap()[2500] ^= 1;
    rig.grow(SEGMENT, 0);
    assert_eq!(rig.upload_with(Trust::Nothing).await.unwrap(), 1500);
    rig.download(&local_dir(MemDisk::new())).await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_upload_keeps_its_finished_files_and_few_pieces_are_in_memory() {
    let mut rig = Rig::new();
    rig.grow(SNAPSHOT, 1000);
    rig.grow(SEGMENT, 20_000);
    let faults = rig.faults.clone();
    faults.hold(RequestKind::Put, "pieces");
    assert!(tokio::time::timeout(Duration::from_secs(1), rig.upload()).await.is_err());
    assert_eq!(faults.held(), 4);
    faults.release();

    faults.set_delay(Duration::from_millis(10), Duration::from_millis(10));
    let fill_up = async {
        tokio::time::sleep(Duration::from_millis(35)).await;
        faults.set_full(true);
    };
    assert!(tokio::join!(rig.upload_with(Trust::SameFiles), fill_up).0.is_err());
    faults.heal();
    faults.fail_next(RequestKind::Put, "pieces", Fault::After);
    assert_eq!(rig.upload().await, 20_000);
    rig.download(&local_dir(MemDisk::new())).await;
}

#[tokio::test(start_paused = true)]
async fn a_former_owner_keeps_its_files_and_loses_what_the_checkpoint_lacks() {
    let mut rig = Rig::new();
    rig.grow(SEGMENT, 2500);
    rig.upload().await;
    let gone = ["INTENTS", SNAPSHOT, "trees/t/wal/00000000000000000009.spare", "trees/other/wal/MANIFEST"];
    let kept = ["sink.jsonl", "trees/t/wal/notes.txt", "trees/lost+found/file"];
    gone.iter().chain(&kept).for_each(|relative| write(&rig.disk, relative, b"x"));

    assert_eq!(rig.download(&local_dir(rig.disk.clone())).await, 0);
    assert!(gone.iter().all(|relative| !rig.disk.exists(&path(relative)).unwrap()));
    assert!(kept.iter().all(|relative| rig.disk.exists(&path(relative)).unwrap()));
}

#[tokio::test(start_paused = true)]
async fn listed_pieces_are_not_read_again_until_stored_is_removed() {
    let (mut rig, standby) = (Rig::new(), local_dir(MemDisk::new()));
    rig.grow(SEGMENT, 3000);
    rig.upload().await;
    rig.download(&standby).await;
    flip(standby.disk.as_ref(), SEGMENT, 1500);
    assert_eq!(rig.try_download(&standby).await.unwrap(), 0);
    forget_stored(&standby).unwrap();
    assert_eq!(rig.download(&standby).await, 1000);
}

#[tokio::test(start_paused = true)]
async fn a_missing_or_damaged_piece_is_named() {
    let mut rig = Rig::new();
    rig.grow(SEGMENT, 1500);
    rig.upload().await;
    let object = rig.list.files[SEGMENT].pieces[1].object.clone();
    for problem in ["is damaged", "is missing"] {
        match problem {
            "is damaged" => rig.objects.insert(&object, vec![0; 500]),
            _ => drop(rig.objects.remove(&object)),
        }
        let error = rig.try_download(&local_dir(MemDisk::new())).await.unwrap_err();
        let message = error.to_string();
        assert_eq!(error.kind(), ErrorKind::Corrupt);
        assert!([&object, SEGMENT, problem].iter().all(|part| message.contains(part)), "{message}");
    }
}

/// A busy owner replaces its small files faster than a new standby can read all local files again.
#[tokio::test(start_paused = true)]
async fn a_download_of_an_outdated_checkpoint_keeps_what_is_still_there() {
    let (mut rig, standby) = (Rig::new(), local_dir(MemDisk::new()));
    rig.grow(SEED, 30);
    rig.grow(SEGMENT, 3000);
    rig.upload().await;
    rig.objects.remove(&rig.list.files[SEED].pieces[0].object);
    assert_eq!(rig.try_download(&standby).await.unwrap_err().kind(), ErrorKind::Corrupt);
    assert_eq!(super::stored_file::load_stored(&standby).files.keys().collect::<Vec<_>>(), [SEGMENT]);

    rig.grow(SEED, 10);
    rig.upload().await;
    assert_eq!(rig.download(&standby).await, 40);
}

#[tokio::test(start_paused = true)]
async fn a_download_that_does_not_fit_fetches_nothing() {
    let (mut rig, disk) = (Rig::new(), MemDisk::new());
    rig.grow(SEGMENT, 3000);
    rig.upload().await;
    disk.set_quota(3400);
    let error = rig.try_download(&local_dir(disk.clone())).await.unwrap_err();
    assert!(error.to_string().contains("3500 bytes are needed"), "{error}");
    assert_eq!((rig.faults.counts().get, disk.used()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_download_recovers_from_a_power_failure_at_any_write_or_sync() {
    let (mut rig, warm) = (Rig::new(), MemDisk::new());
    rig.grow(SEGMENT, 1500);
    rig.upload().await;
    rig.download(&local_dir(warm.clone())).await;
    rig.grow(SEGMENT, 2200);
    rig.grow(SNAPSHOT, 1200);
    rig.grow(SEED, 30);
    rig.upload().await;
    for operation in [DiskOperation::Write, DiskOperation::Sync, DiskOperation::SyncDir] {
        for nth in 1.. {
            let (disk, faults) = (warm.copy(), DiskFaults::from_seed(nth));
            faults.fail_nth(operation, nth);
            let dir = local_dir(FaultyDisk::new(Arc::new(disk.clone()), faults));
            let is_done = rig.try_download(&dir).await.is_ok();
            let fetched = rig.download(&local_dir(disk.crash(nth))).await;
            if is_done {
                assert!(nth > 2 && fetched == 0, "{operation:?}");
                break;
            }
        }
    }
}
