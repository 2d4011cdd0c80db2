//! Tests the outcome for each key when a seed is merged with the local state.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::findings::DeleteHorizons;
use super::rules::{KeyStatus, MergeChoice, MergeRules, comes_too_late, joined};
use crate::causal::{OriginMarks, Watermark, Watermarks};
use crate::contract::Progress;
use crate::dead_letters::DroppedWrites;
use crate::disk::MemDisk;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId, Version};
use crate::record::{Coverage, Interest};
use crate::tree::store::{NewEntry, RangeDeletion, RangeTombstones};
use crate::tree::tests::{Site, ready_groups};
use crate::tree::{ApplyTarget, Imported, LateRows, Members, ReapTerms, SeedReader, Tree};

const ME: OriginTag = OriginTag::new(1);
const GIVER: OriginTag = OriginTag::new(2);
const THIRD: OriginTag = OriginTag::new(3);
const KEY: &[u8] = b"k";

fn version(origin: OriginTag, hlc: u64) -> Version {
    Version { hlc: Hlc::new(hlc), origin }
}

fn live(origin: OriginTag, hlc: u64) -> Option<KeyStatus> {
    Some(KeyStatus { version: version(origin, hlc), live: true, expires: false })
}

fn grave(origin: OriginTag, hlc: u64) -> Option<KeyStatus> {
    Some(KeyStatus { version: version(origin, hlc), live: false, expires: false })
}

fn marks(next: u64, hlc: u64) -> OriginMarks {
    let mut marks = OriginMarks::new(Incarnation::new(7), 1);
    marks.advance(PartitionId::ZERO, Offset::new(next), Hlc::new(hlc));
    marks
}

fn progress(frontier: &[(OriginTag, u64)], mine: (u64, u64)) -> Progress {
    let mut watermarks = Watermarks::default();
    watermarks.insert(ME, marks(mine.0, mine.1));
    let frontier = frontier.iter().map(|(origin, hlc)| (*origin, Hlc::new(*hlc))).collect();
    Progress { frontier, watermarks, reaped: Hlc::ZERO }
}

/// Here the third cluster is complete up to 10, at the giver up to 50; of this cluster the giver has what it wrote up
/// to 20, of 40.
fn rules() -> MergeRules {
    MergeRules {
        scope: crate::tree::SeedScope::Whole,
        own: ME,
        partitions: 1,
        mine: progress(&[(THIRD, 10), (ME, 45)], (8, 40)),
        theirs: progress(&[(THIRD, 50), (GIVER, 60), (ME, 45)], (4, 20)),
        gone_back: BTreeSet::new(),
        ranges: RangeTombstones::default(),
        widening: None,
        dropped_here: DroppedWrites::default(),
        dropped_there: DroppedWrites::default(),
        horizons: DeleteHorizons { reaped: Hlc::MAX, missing: Hlc::MAX, is_chosen: false },
    }
}

fn buried(origin: OriginTag, hlc: u64) -> MergeChoice {
    MergeChoice::Grave(version(origin, hlc), Lsn::ZERO)
}

#[test]
fn f44_the_newer_of_both_stays() {
    let rules = rules();
    assert_eq!(rules.resolve(KEY, live(THIRD, 60), live(GIVER, 59)), MergeChoice::Here);
    assert_eq!(rules.resolve(KEY, live(THIRD, 9), live(GIVER, 59)), MergeChoice::Row);
    assert_eq!(rules.resolve(KEY, None, live(GIVER, 59)), MergeChoice::Row);
    assert_eq!(rules.resolve(KEY, live(THIRD, 9), grave(GIVER, 59)), MergeChoice::Row);
    assert_eq!(rules.resolve(KEY, live(THIRD, 55), None), MergeChoice::Here, "the giver has not seen it yet");
    assert_eq!(rules.resolve(KEY, live(THIRD, 40), live(THIRD, 40)), MergeChoice::Here, "the same");
}

#[test]
fn f45_what_the_giver_covers_and_lacks_or_holds_lower_is_dead() {
    let rules = rules();
    assert_eq!(rules.resolve(KEY, live(THIRD, 50), None), buried(THIRD, 50));
    assert_eq!(rules.resolve(KEY, live(THIRD, 50), live(THIRD, 49)), MergeChoice::Row);
    assert_eq!(rules.resolve(KEY, live(THIRD, 50), grave(THIRD, 49)), MergeChoice::Row);
    assert_eq!(
        rules.resolve(KEY, grave(THIRD, 50), None),
        MergeChoice::Here,
        "graves leave by reaping alone"
    );
    // The giver was seeded itself, by a cluster that had removed the tombstone.
    assert_eq!(rules.resolve(KEY, live(THIRD, 50), grave(THIRD, 50)), MergeChoice::Row);
    assert_eq!(rules.resolve(KEY, grave(THIRD, 50), live(THIRD, 50)), MergeChoice::Here);
}

#[test]
fn what_was_deleted_here_does_not_come_back() {
    let rules = rules();
    assert_eq!(rules.resolve(KEY, None, live(THIRD, 10)), MergeChoice::Nothing, "covered here, and not here");
    assert_eq!(rules.resolve(KEY, None, live(THIRD, 11)), MergeChoice::Row);
    assert_eq!(rules.resolve(KEY, None, live(ME, 40)), MergeChoice::Nothing);
}

#[test]
fn an_old_tombstone_does_not_let_back_in_what_was_deleted_here() {
    let mut rules = rules();
    rules.mine.reaped = Hlc::new(10);
    assert_eq!(rules.resolve(KEY, grave(GIVER, 5), live(THIRD, 9)), MergeChoice::Here);
    assert_eq!(rules.resolve(KEY, grave(GIVER, 5), live(THIRD, 11)), MergeChoice::Row);
}

#[test]
fn a_new_value_replaces_a_newer_tombstone_only_if_the_sender_has_had_and_reaped_it() {
    let mut rules = rules();
    assert_eq!(rules.resolve(KEY, grave(GIVER, 30), live(THIRD, 20)), MergeChoice::Here, "not reaped");
    rules.theirs.reaped = Hlc::new(30);
    assert_eq!(rules.resolve(KEY, grave(GIVER, 30), live(THIRD, 20)), MergeChoice::Row);
    assert_eq!(rules.resolve(KEY, grave(GIVER, 30), live(THIRD, 10)), MergeChoice::Here, "deleted here");
    assert_eq!(rules.resolve(KEY, grave(ME, 30), live(THIRD, 20)), MergeChoice::Here, "never sent");
    assert_eq!(rules.resolve(KEY, live(ME, 30), live(THIRD, 20)), MergeChoice::Here, "no tombstone");
    rules.dropped_there.insert_span(GIVER, Hlc::new(30), Hlc::new(30));
    assert_eq!(rules.resolve(KEY, grave(GIVER, 30), live(THIRD, 20)), MergeChoice::Here, "dropped there");
}

#[test]
fn what_one_side_has_dropped_the_other_one_keeps_and_gives_back() {
    let mut rules = rules();
    rules.dropped_there.insert(version(THIRD, 50), KEY);
    assert_eq!(rules.resolve(KEY, live(THIRD, 50), None), MergeChoice::Here);
    assert_eq!(
        rules.resolve(KEY, live(THIRD, 50), live(THIRD, 9)),
        MergeChoice::Here,
        "the giver has what was before it"
    );
    assert_eq!(rules.resolve(KEY, live(THIRD, 50), grave(GIVER, 59)), MergeChoice::Row, "deleted since");
    assert_eq!(rules.resolve(KEY, live(THIRD, 49), None), buried(THIRD, 49), "another write");
    rules.dropped_here.insert(version(THIRD, 9), KEY);
    assert_eq!(rules.resolve(KEY, None, live(THIRD, 9)), MergeChoice::Row);
    assert_eq!(rules.resolve(KEY, None, live(THIRD, 8)), MergeChoice::Nothing);
}

#[test]
fn a_write_of_this_cluster_above_the_givers_watermark_is_never_dead() {
    let mut rules = rules();
    assert_eq!(
        rules.resolve(KEY, live(ME, 21), None),
        MergeChoice::Here,
        "though the giver's frontier covers it"
    );
    assert_eq!(rules.resolve(KEY, live(ME, 20), None), buried(ME, 20));
    // A log that went back: the marks of the two sides do not mean the same writes.
    rules.gone_back.insert(PartitionId::ZERO);
    assert_eq!(rules.resolve(KEY, live(ME, 20), None), MergeChoice::Here);
    assert_eq!(rules.resolve(KEY, None, live(ME, 30)), MergeChoice::Row, "it was lost here");
    // A side that removed a tombstone knew the delete: the other side, which still has the key, missed it.
    (rules.theirs.reaped, rules.mine.reaped) = (Hlc::new(20), Hlc::new(10));
    assert_eq!(rules.resolve(KEY, live(ME, 20), None), buried(ME, 20));
    assert_eq!(rules.resolve(KEY, live(ME, 21), None), MergeChoice::Here);
    assert_eq!(rules.resolve(KEY, None, live(ME, 10)), MergeChoice::Nothing, "it died here");
    assert_eq!(rules.resolve(KEY, None, live(ME, 11)), MergeChoice::Row);
    // It is complete beyond what it knows of the old log: what is written here since, by a slow clock, it never had.
    rules.theirs.reaped = Hlc::new(35);
    assert_eq!(rules.resolve(KEY, live(ME, 20), None), buried(ME, 20));
    assert_eq!(rules.resolve(KEY, live(ME, 21), None), MergeChoice::Here);
}

#[test]
fn what_nothing_waited_for_comes_too_late() {
    let mut mine = progress(&[(THIRD, 10), (ME, 45)], (8, 40));
    mine.reaped = Hlc::new(30);
    assert!(comes_too_late(&mine, ME, version(GIVER, 30)), "nothing of it was heard");
    assert!(!comes_too_late(&mine, ME, version(GIVER, 31)), "newer than all that is forgotten");
    assert!(comes_too_late(&mine, ME, version(THIRD, 11)), "sealed out when it was complete up to 10");
    assert!(!comes_too_late(&mine, ME, version(THIRD, 10)), "covered, so it is not taken in any case");
    assert!(!comes_too_late(&mine, ME, version(ME, 30)), "own writes are measured by their marks");
}

pub(in crate::tree) async fn seed(to: &Tree, from: &Tree) -> Result<Imported, Error> {
    let mut reader = from.seeds().give_seed(&to.interest(), None).expect("given");
    let mut staging = to.seeds().stage_seed(&from.0.identity.cluster, &[]).await.expect("staged");
    staging.dropped(reader.dropped()).expect("a list");
    while let Some(piece) = reader.next().await.expect("read") {
        staging.write(piece).await.expect("staged");
    }
    staging.import().await
}

#[tokio::test(start_paused = true)]
async fn f45_a_seed_does_not_bring_back_what_is_forgotten_here_and_nothing_of_it_is_taken() {
    let [mut here, mut there, mut away] = [("a", 1), ("b", 2), ("z", 3)].map(|(name, n)| Site::new(name, n));
    let tree = here.open(Arc::new(MemDisk::new())).await.expect("opens");
    let giver = there.open(Arc::new(MemDisk::new())).await.expect("opens");
    let other = away.open(Arc::new(MemDisk::new())).await.expect("opens");
    let (b, z) = (ClusterId::new("b").expect("a name"), ClusterId::new("z").expect("a name"));
    other.put("k", "old").await.expect("written");
    giver.enroll(&z, other.identity().incarnation).await.expect("enrolled");
    giver.apply(ready_groups(&other).await).await.expect("applied");
    tokio::time::sleep(Duration::from_secs(60)).await;
    // Nobody here waits for z.
    tree.declare_members(Members::default());
    tree.delete("k").await.expect("deleted");
    assert_eq!(tree.reap(&ReapTerms::default()).await.expect("reaped").gone.tombstones, 1);
    tokio::time::sleep(Duration::from_secs(1)).await;
    giver.put("more", "newer than all that is forgotten").await.expect("written");
    for (name, origin) in [(&b, &giver), (&z, &other)] {
        tree.enroll(name, origin.identity().incarnation).await.expect("enrolled");
    }
    let before = tree.progress();
    let refused = seed(&tree, &giver).await.expect_err("it might bring k back");
    assert_eq!(refused.kind(), ErrorKind::Conflict);
    let late = std::error::Error::source(&refused).and_then(|cause| cause.downcast_ref::<LateRows>());
    assert_eq!(late, Some(&LateRows { origin: "z".to_owned(), rows: 1, reaped: before.reaped }));
    assert_eq!((tree.get("k"), tree.get("more"), tree.progress()), (None, None, before));
    // The way out that it names.
    giver.put("k", "anew").await.expect("written");
    seed(&tree, &giver).await.expect("taken");
    assert_eq!(tree.get("k").map(|value| value.value), Some("anew".into()));
    assert!(tree.get("more").is_some());
}

#[tokio::test(start_paused = true)]
async fn a_seed_of_more_origins_than_there_can_be_is_refused_whole() {
    let [mut here, mut there] = [("a", 1), ("b", 2)].map(|(name, n)| Site::new(name, n));
    let tree = here.open(Arc::new(MemDisk::new())).await.expect("opens");
    let giver = there.open(Arc::new(MemDisk::new())).await.expect("opens");
    let name = ClusterId::new("b").expect("a name");
    tree.enroll(&name, giver.identity().incarnation).await.expect("enrolled");
    giver.put("k", "v").await.expect("written");
    for origin in 1..5_000_u64 {
        let version = Version { hlc: Hlc::new(origin), origin: OriginTag::new(origin) };
        let (key, lsn) = (origin.to_be_bytes(), Lsn::ZERO);
        giver.0.applied.write().overwrite(&NewEntry::new(&key, Some(b"v"), None, version, lsn));
    }
    assert_eq!(seed(&tree, &giver).await.expect_err("refused").kind(), ErrorKind::Corrupt);
    assert_eq!(tree.get("k"), None);
}

#[tokio::test(start_paused = true)]
async fn a_giver_that_lacks_what_was_passed_over_is_found_out_by_its_first_bytes_unless_its_origin_is_sealed_out()
 {
    let [mut here, mut there, mut away] = [("a", 1), ("b", 2), ("z", 3)].map(|(name, n)| Site::new(name, n));
    here.interest = Interest::new(["eu/"]).expect("a prefix");
    let disk = MemDisk::new();
    let tree = here.open(Arc::new(disk.clone())).await.expect("opens");
    let giver = there.open(Arc::new(MemDisk::new())).await.expect("opens");
    let other = away.open(Arc::new(MemDisk::new())).await.expect("opens");
    let (b, z) = (ClusterId::new("b").expect("a name"), ClusterId::new("z").expect("a name"));
    other.put("us/z", "passed over").await.expect("written");
    for number in 0..200 {
        giver.put(format!("us/{number}"), vec![1; 100]).await.expect("written");
    }
    for (name, origin) in [(&b, &giver), (&z, &other)] {
        tree.enroll(name, origin.identity().incarnation).await.expect("enrolled");
    }
    let mut left_out = ready_groups(&other).await;
    for group in &mut left_out {
        for (block, _) in &mut group.blocks {
            *block = Coverage::of(block).cover(group.origin, group.incarnation);
        }
    }
    tree.apply(left_out).await.expect("applied");
    drop(tree);
    here.interest = Interest::all();
    let tree = here.open(Arc::new(disk.crash(1))).await.expect("opens");
    tree.declare_members(Members::default());

    let refused = async |tree: &Tree| {
        let mut reader = giver.seeds().give_seed(&Interest::all(), None).expect("given");
        let mut staging = tree.seeds().stage_seed(&giver.0.identity.cluster, &[]).await.expect("staged");
        for pieces in 1.. {
            let piece = reader.next().await.expect("read").expect("it is not over");
            if let Err(error) = staging.write(piece).await {
                assert!(pieces < 10, "of about a hundred: {pieces}");
                return error;
            }
        }
        unreachable!("it is refused")
    };
    let error = refused(&tree).await;
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    let said = error.to_string();
    assert!(said.contains("b has not yet received writes from z") && said.contains("peers seal z"), "{said}");
    let since = tree.seed_lacks()[0].since_ms;
    tokio::time::sleep(Duration::from_secs(9)).await;
    refused(&tree).await;
    let lacks = tree.seed_lacks();
    assert_eq!((lacks.len(), lacks[0].since_ms), (1, since), "since when it was first seen");

    tree.declare_members(Members { sealed: [z.clone()].into(), ..Members::default() });
    assert!(tree.seed_lacks().is_empty());
    seed(&tree, &giver).await.expect("nobody waits for z");
    assert!(tree.seed_wish().is_none() && tree.get("us/7").is_some() && tree.get("us/z").is_none());

    // What it wrote is covered here: it comes with another seed or never.
    assert!(!tree.let_return(&b).await.expect("stored") && tree.let_return(&z).await.expect("stored"));
    tree.declare_members(Members::default());
    assert!(refused(&tree).await.to_string().contains("writes from z"));
    giver.enroll(&z, other.identity().incarnation).await.expect("enrolled");
    giver.apply(ready_groups(&other).await).await.expect("applied");
    seed(&tree, &giver).await.expect("taken");
    assert!(tree.seed_wish().is_none() && tree.get("us/z").is_some());
}

#[test]
fn a_range_deletes_what_either_side_has_below_it() {
    let mut rules = rules();
    rules.ranges.insert(b"a", b"z", RangeDeletion { version: version(GIVER, 58), lsn: Lsn::ZERO });
    assert_eq!(rules.resolve(KEY, live(THIRD, 55), None), buried(GIVER, 58));
    assert_eq!(rules.resolve(KEY, None, live(THIRD, 55)), buried(GIVER, 58));
    assert_eq!(rules.resolve(KEY, None, live(THIRD, 59)), MergeChoice::Row);
    assert_eq!(rules.resolve(KEY, grave(THIRD, 55), None), MergeChoice::Here);
    assert_eq!(rules.resolve(b"zz", live(THIRD, 55), None), MergeChoice::Here);
}

#[test]
fn positions_are_joined_by_what_reaches_further() {
    let mine = progress(&[(THIRD, 10), (ME, 90)], (8, 40));
    let theirs = progress(&[(THIRD, 50), (ME, 45)], (4, 20));
    let both = joined(&mine, &Progress { reaped: Hlc::new(9), ..theirs.clone() }, 1);
    assert_eq!(both.reaped, Hlc::new(9), "what the giver has reaped is not here either");
    assert_eq!((both.frontier.get(THIRD), both.frontier.get(ME)), (Hlc::new(50), Hlc::new(90)));
    let mark = |progress: &Progress| progress.watermarks.origin(ME).expect("known").get(PartitionId::ZERO);
    assert_eq!(mark(&both), Watermark { next: Offset::new(8), hlc: Hlc::new(40) });
    // A log that went back, and was written to since: what the giver has there counts, HLC and all.
    let went_back = progress(&[], (3, 99));
    assert_eq!(mark(&joined(&went_back, &theirs, 1)), Watermark { next: Offset::new(4), hlc: Hlc::new(20) });
}
