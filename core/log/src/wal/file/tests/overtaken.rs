//! Tests of a repair that proceeds while a write is hanging in the disk.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use super::rig::{DIR, Rig};
use crate::disk::{Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk, OpenMode};
use crate::error::StorageError;
use crate::id::Lsn;
use crate::wal::{Completion, RedoStorage, WalStorage};

const OPERATIONS: [DiskOperation; 5] = [
    DiskOperation::Open,
    DiskOperation::Write,
    DiskOperation::Sync,
    DiskOperation::SyncDir,
    DiskOperation::Rename,
];

type Answer = Arc<Mutex<Option<Result<(), StorageError>>>>;

fn completion() -> (Completion, Answer) {
    let told = Answer::default();
    let tell = told.clone();
    (Completion::new(move |answer| *tell.lock() = Some(answer)), told)
}

/// How the next group gets its room.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Room {
    NewFile,
    Spare,
    Zeros,
}

/// What the tests go through.
#[derive(Clone, Copy, Debug)]
struct Case {
    room: Room,
    /// Whether the test gives up on the write, as a writer does after its deadline.
    given_up: bool,
    operation: DiskOperation,
    nth: u64,
}

/// A log whose next group needs room, and the groups it holds.
fn full(case: Case, disk: &MemDisk, faults: &DiskFaults) -> (Rig, Vec<(Lsn, Lsn)>) {
    let disk = Arc::new(FaultyDisk::new(Arc::new(disk.clone()), faults.clone()));
    let mut rig = Rig::open(disk.clone()).expect("opens");
    let groups = if case.room == Room::Zeros { 3 } else { 6 };
    let held = (0..groups).map(|_| rig.append(1, 300).expect("appends")).collect();
    if case.room == Room::Spare {
        disk.open(&Path::new(DIR).join("00000000000000000900.spare"), OpenMode::CreateNew).expect("created");
        rig = Rig::open(disk).expect("opens");
    }
    (rig, held)
}

/// Appends a group, and has the log repaired while the disk is busy with one of its calls. Answers whether it came to that.
fn overtaken(case: Case, rig: &mut Rig, faults: &DiskFaults, held: &mut Vec<(Lsn, Lsn)>) -> bool {
    let group = rig.group(1, 300);
    let (done, answer) = completion();
    let (outcome, repaired, storage) = (done.fate().clone(), Answer::default(), rig.storage.clone());
    let (told, landed) = (repaired.clone(), answer.clone());
    faults.before_nth(case.operation, case.nth, move || {
        let landed = landed.lock().is_some();
        if !landed && (!case.given_up || outcome.give_up()) {
            let (done, answer) = completion();
            storage.reconcile(done);
            *told.lock() = answer.lock().take();
        }
    });
    let place = (group.first_lsn(), group.next_lsn());
    rig.next_lsn = group.next_lsn();
    rig.storage.append(Arc::new(group), done);
    faults.heal();
    let appended = answer.lock().take().expect("files answer before they return");
    let repaired = repaired.lock().take();
    if let Some(repaired) = &repaired {
        assert!(repaired.is_ok(), "{case:?}: the disk works for others");
        assert!(appended.is_err(), "{case:?}: a repair has gone on without it");
    }
    if appended.is_ok() {
        rig.next_group = rig.next_group.next();
        held.push(place);
    }
    repaired.is_some()
}

async fn readable(rig: &Rig) -> Vec<(Lsn, Lsn)> {
    let groups = rig.read_all(Lsn::ZERO).await.expect("readable");
    groups.iter().map(|group| (group.first_lsn(), group.next_lsn())).collect()
}

#[tokio::test]
async fn f25_a_write_that_a_repair_overtakes_leaves_no_trace_whatever_it_was_doing_then() {
    let mut met = BTreeMap::<_, u32>::new();
    let rooms = [Room::NewFile, Room::Spare, Room::Zeros];
    for (room, given_up) in rooms.into_iter().flat_map(|room| [(room, false), (room, true)]) {
        for operation in OPERATIONS {
            for nth in 1..20 {
                let case = Case { room, given_up, operation, nth };
                let (disk, faults) = (MemDisk::new(), DiskFaults::from_seed(1));
                let (mut rig, mut held) = full(case, &disk, &faults);
                if !overtaken(case, &mut rig, &faults, &mut held) {
                    continue;
                }
                *met.entry(operation).or_default() += 1;
                assert_eq!(readable(&rig).await, held, "{case:?}");
                for seed in 0..3 {
                    let opened = Rig::open(Arc::new(disk.copy().crash(seed))).expect("opens");
                    assert_eq!(opened.shown, held, "{case:?}: after a crash");
                }
                let opened = Rig::open(Arc::new(disk.copy())).expect("opens");
                assert_eq!(opened.shown, held, "{case:?}: after a stop");
                for at in 0..8 {
                    held.push(rig.append(1, 100 + 40 * at).expect("the log goes on"));
                    assert_eq!(readable(&rig).await, held, "{case:?}");
                    let opened = Rig::open(Arc::new(disk.copy().crash(at as u64))).expect("opens");
                    assert_eq!(opened.shown, held, "{case:?}: what was written after it");
                }
            }
        }
    }
    let all = OPERATIONS.iter().all(|operation| met.get(operation).is_some_and(|met| *met >= 2));
    assert!(all && met[&DiskOperation::Write] >= 16, "calls of the disk that were overtaken: {met:?}");
}

/// If both added a segment after the same one, a restart would find only one of the two.
#[test]
fn a_roll_that_a_repair_overtakes_while_it_syncs_earlier_groups_adds_no_segment() {
    let faults = DiskFaults::from_seed(1);
    let mut rig =
        Rig::open(Arc::new(FaultyDisk::new(Arc::new(MemDisk::new()), faults.clone()))).expect("opens");
    let group = rig.group(1, 300);
    rig.storage.append_unsynced(&group, &rig.storage.plan(&group).expect("it fits"), completion().0);
    (rig.next_lsn, rig.next_group) = (group.next_lsn(), rig.next_group.next());
    let (storage, (sender, repair)) = (rig.storage.clone(), std::sync::mpsc::sync_channel(1));
    faults.before_nth(DiskOperation::Sync, 1, move || {
        let (epoch, repaired) = (storage.segments.read().epoch, storage.clone());
        #[expect(
            clippy::disallowed_methods,
            reason = "the repair has to wait for the sync, and the test joins it"
        )]
        sender.send(std::thread::spawn(move || repaired.cut())).expect("the test waits");
        while storage.segments.read().epoch == epoch {
            std::thread::yield_now();
        }
    });
    let before = rig.storage.segments.read().next_number;
    rig.append(1, 1_000).expect_err("the repair has continued without it");
    repair.recv().expect("started").join().expect("joined").expect("repaired");
    assert_eq!(rig.storage.segments.read().next_number.0, before.0 + 1);
}
