//! Tests of the rules for notices and levelling that need no running sites.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_core::id::{ClusterId, Hlc, TreeName};
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
use tidewire_core::record::Interest;
use tidewire_core::transport::wire;

use super::bulletin::{Bulletin, Inquiry, SurvivorPosition};
use super::estate::Estate;
use super::levelling::{Situation, Step, Survivor, TreeSurvey};
use super::notice::Notice;
use super::progress::Progress;
use super::store;
use super::table::{HeardNotices, NoticeTable, SortedNotices};
use crate::cluster::owned_work::WorkKind;
use crate::retirement::{NameList, RetirementStage};

fn id(name: &str) -> ClusterId {
    ClusterId::new(name).expect("a name")
}

fn retires(number: u32, by: &str, site: &str) -> Notice {
    Notice { number, by: id(by), site: id(site), retires: true, heir: id(by), after: 0, accept_loss: false }
}

fn table(notices: &[Notice]) -> NoticeTable {
    let mut table = NoticeTable::default();
    for notice in notices {
        table.insert(table.successor(notice.clone(), false));
    }
    table
}

/// Sorts notices that the peer `relay` delivers.
fn sort(table: &NoticeTable, notices: &[Notice]) -> SortedNotices {
    let heard: HeardNotices = notices.iter().map(|notice| (notice.clone(), [id("relay")].into())).collect();
    table.sort(&heard, |_, _| true)
}

fn survivor(site: &str, writes: u64, notices: &[Notice]) -> Survivor {
    let standings = [(id("c"), SurvivorPosition { writes, ..SurvivorPosition::default() })].into();
    let bulletin = Bulletin { notices: notices.to_vec(), standings, ..Bulletin::default() };
    Survivor { site: id(site), interest: Interest::all(), bulletin }
}

/// Returns the progress of retiring `c` as `a` sees it, and the step that `a` takes.
fn decide(notices: &[Notice], writes: u64, other: Survivor) -> (Progress, Option<Step>) {
    let (tree, own) = (TreeName::new("t").expect("a name"), survivor("a", writes, notices));
    let survey = TreeSurvey { tree, participants: vec![id("c")], own, others: vec![other] };
    let (table, me) = (table(notices), id("a"));
    let record = table.get(&id("c")).expect("c is retired");
    let progress = Progress::of(record, &table, &[survey]);
    let (levels, quiet) = (&progress.levels[..], Duration::from_secs(600));
    let step = Situation { me: &me, heir: &me, record, levels, quiet, is_any_unsealed: true }.next_step();
    (progress, step)
}

#[test]
fn the_highest_number_wins_and_the_name_breaks_ties() {
    let known = table(&[retires(2, "b", "c")]);
    let readmission = |number, by| Notice::readmission(number, &id(by), &id("c"));
    for (notice, wins) in [
        (readmission(1, "z"), false),
        (retires(2, "a", "c"), false),
        (retires(2, "d", "c"), true),
        (readmission(3, "a"), true),
    ] {
        assert_eq!(
            sort(&known, std::slice::from_ref(&notice)).accepted.len(),
            usize::from(wins),
            "{notice:?}"
        );
    }
}

#[test]
fn only_the_earlier_notices_of_a_retired_site_count() {
    let (earlier, retirement, later) = (retires(1, "b", "x"), retires(2, "a", "b"), retires(3, "b", "y"));
    let known = table(&[retirement]);
    let sorted = sort(&known, &[earlier.clone(), later.clone(), retires(1, "b", "a")]);
    assert_eq!((sorted.accepted, sorted.ignored.len()), (vec![earlier], 2));

    let both = [Notice::readmission(3, &id("a"), &id("b")), Notice { number: 4, ..later }];
    assert_eq!(sort(&known, &both).accepted, both);
}

#[test]
fn a_readmission_leaves_a_seal_alone_that_no_retirement_made() {
    let readmission = Notice::readmission(2, &id("a"), &id("c"));
    assert_eq!(table(&[]).successor(readmission.clone(), true).stage, RetirementStage::Complete);
    assert_eq!(table(&[retires(1, "a", "c")]).successor(readmission, true).stage, RetirementStage::Announced);
}

#[test]
fn a_survivor_counts_only_once_it_refuses_every_lost_site_in_this_retirement() {
    let notices = [Notice { after: 2, ..retires(3, "a", "c") }, retires(3, "a", "d")];
    assert_eq!(decide(&notices, 5, survivor("b", 5, &notices)).1, Some(Step::Seal));
    assert_eq!(decide(&notices, 5, survivor("b", 5, &notices[..1])).1, None, "d may still forward more");
    let before_readmission = [retires(1, "a", "c"), retires(3, "a", "d")];
    assert_eq!(decide(&notices, 5, survivor("b", 5, &before_readmission)).1, None);
}

#[test]
fn half_of_a_seeded_batch_is_an_obstacle_unless_a_survivor_has_come_as_far() {
    let notices = [retires(1, "a", "c")];
    for (needed, expected) in [(0, Some(Step::Seal)), (9, Some(Step::Seal)), (10, None)] {
        let mut other = survivor("b", 5, &notices);
        let standing = other.bulletin.standings.get_mut(&id("c")).expect("a standing");
        (standing.applied_up_to, standing.needed_up_to) = (Hlc::new(9), Hlc::new(needed));
        assert_eq!(Bulletin::from_wire(&other.bulletin.to_wire()), other.bulletin);
        assert_eq!(decide(&notices, 5, other).1, expected);
    }
}

#[test]
fn bulletins_and_refusals_are_read_back_and_invalid_notices_are_dropped() {
    let notice = Notice { heir: id("b"), ..retires(7, "a", "c") };
    assert_eq!(Notice::from_refusal(&notice.refusal()), Some(notice.clone()));
    assert!(notice.refusal().starts_with("c was retired by a (notice 7, heir b)"));

    let mut bulletin =
        survivor("a", 3, &[notice.clone(), Notice::readmission(8, &id("a"), &id("d"))]).bulletin;
    bulletin.inquiry = Some(Inquiry { id: 9, sites: [id("e")].into() });
    let (mut sent, valid) = (bulletin.to_wire(), notice.to_wire());
    sent.notices.extend([
        wire::RetirementNotice { site: "Not a name".into(), ..valid.clone() },
        wire::RetirementNotice { by: "c".into(), ..valid.clone() },
        wire::RetirementNotice { heir: "c".into(), ..valid.clone() },
        wire::RetirementNotice { number: 0, ..valid },
    ]);
    assert_eq!(Bulletin::from_wire(&sent), bulletin);
}

#[tokio::test]
async fn records_are_stored_and_an_unreadable_one_is_an_error() {
    let (meta, mut record) = (MemMeta::new(), table(&[]).successor(retires(1, "a", "c"), true));
    let estate = Estate { streams: NameList::new(vec!["s".to_owned()]), ..Estate::default() };
    record.estates = BTreeMap::from([("my.tree".to_owned(), estate)]);
    (record.inherited_at, record.paused_sinks) = (Some(3), vec![("t".to_owned(), "out".to_owned())]);
    store::save(&meta, std::slice::from_ref(&record)).await.expect("stored");
    assert_eq!(store::load(&meta).await.expect("read").get(&id("c")), Some(&record));

    meta.commit(vec![MetaChange::put("retirement/d", "stage = 7")]).await.expect("stored");
    assert!(store::load(&meta).await.expect_err("unreadable").to_string().contains("retirement/d"));
}

#[test]
fn an_estate_keeps_the_longest_list_of_each_kind_and_stores_it() {
    let list = |names: &[&str]| NameList::new(names.iter().map(ToString::to_string).collect());
    let mut estate = Estate::default();
    estate.add(WorkKind::Source, list(&["in", "shop"]));
    estate.add(WorkKind::Source, list(&["shop"]));
    assert_eq!(estate, Estate { sources: list(&["in", "shop"]), ..Estate::default() });
    assert_eq!(toml::from_str(&toml::to_string(&estate).expect("TOML")), Ok(estate));
    let of_an_older_release = "[sinks]\ncount = 1\nnames = [\"out\"]\n";
    assert_eq!(
        toml::from_str(of_an_older_release),
        Ok(Estate { sinks: list(&["out"]), ..Estate::default() })
    );
}

#[test]
fn a_part_passes_alone_only_if_a_survivor_shows_it_in_reports_that_describe_one_moment() {
    let notices = [retires(1, "a", "c")];
    let survey = |tree: &str, applied_up_to: u64, all_trees: u64| {
        let mut other = survivor("b", 0, &notices);
        let standing = SurvivorPosition {
            applied_up_to: Hlc::new(applied_up_to),
            all_trees,
            ..SurvivorPosition::default()
        };
        other.bulletin.standings.insert(id("c"), standing);
        let (tree, own) = (TreeName::new(tree).expect("a name"), survivor("a", 0, &notices));
        TreeSurvey { tree, participants: vec![id("c")], own, others: vec![other] }
    };
    let table = table(&notices);
    let shown = |surveys: [TreeSurvey; 2], accepts_outdated| {
        let progress = Progress::of(table.get(&id("c")).expect("c is retired"), &table, &surveys);
        let shown = progress.shown_parts(accepts_outdated);
        surveys.map(|survey| shown[&survey.tree.tag()].get())
    };
    assert_eq!(shown([survey("t", 20, 30), survey("u", 10, 30)], false), [20, 10]);
    assert_eq!(
        shown([survey("t", 20, 40), survey("u", 10, 20)], false),
        [0, 0],
        "the report on u is outdated"
    );
    assert_eq!(shown([survey("t", 20, 40), survey("u", 10, 20)], true), [20, 10]);
}
