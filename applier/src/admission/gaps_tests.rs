//! Tests when a gap leads to a request for forwarding, to a seed, or to neither.

use tidewire_core::causal::OriginMarks;
use tidewire_core::id::{Hlc, Incarnation, Offset, PartitionId};

use super::*;
use crate::protocol::holdings::Holding;

const SECOND: Duration = Duration::from_secs(1);

fn id(name: &str) -> ClusterId {
    ClusterId::new(name).unwrap()
}

fn tags<T: FromIterator<OriginTag>>(names: &[&str]) -> T {
    names.iter().map(|name| id(name).tag()).collect()
}

fn holdings(name: &str, records: u64) -> Holdings {
    let holding = Holding { name: id(name), records, carried: false };
    Holdings { origins: [(id(name).tag(), holding)].into(), ..Holdings::default() }
}

/// The progress of a site that has this many records of `lost`.
fn having(records: u64) -> Progress {
    let (mut progress, mut marks) = (Progress::default(), OriginMarks::new(Incarnation::new(1), 1));
    marks.advance(PartitionId::new(0), Offset::new(records), Hlc::ZERO);
    progress.watermarks.insert(id("lost").tag(), marks);
    progress
}

/// A table in which the peer `relay` has announced 10 records of `lost`.
fn announced(rules: OriginRules, on_demand: bool, is_new: bool) -> (Gaps, Instant) {
    let (now, nothing) = (Instant::now(), Watermarks::default());
    let mut gaps = Gaps::new(5 * SECOND, &nothing);
    gaps.set_rules(rules, &nothing, now);
    let terms = SourceTerms { is_complete: true, can_seed: true, on_demand, ..SourceTerms::default() };
    gaps.connected(&id("relay"), terms, !is_new);
    gaps.hear(&id("relay"), holdings("lost", 10), &nothing, now);
    (gaps, now)
}

fn peers(names: &[&str]) -> OriginRules {
    OriginRules { senders: tags(names), ..OriginRules::default() }
}

#[test]
fn a_gap_is_overdue_once_it_has_not_shrunk_and_its_origin_has_been_silent() {
    let (mut gaps, start) = announced(peers(&["relay", "lost"]), true, false);
    assert_eq!(gaps.overdue(&having(0), start + 4 * SECOND), Overdue::default());
    assert_eq!(gaps.overdue(&having(1), start + 6 * SECOND), Overdue::default(), "a record has arrived");
    gaps.connected(&id("lost"), SourceTerms::default(), true);
    gaps.hear(&id("lost"), holdings("lost", 10), &having(1).watermarks, start + 10 * SECOND);
    assert_eq!(gaps.overdue(&having(1), start + 14 * SECOND), Overdue::default(), "its link is only slow");
    let expected = Overdue { origins: tags(&["lost"]), seed_from: Vec::new() };
    assert_eq!(gaps.overdue(&having(1), start + 15 * SECOND), expected);
    assert_eq!(gaps.overdue(&having(10), start + 60 * SECOND), Overdue::default());
}

#[test]
fn sealed_and_barred_origins_and_peers_that_do_not_send_leave_no_gap() {
    let (lost, relay) = (tags::<crate::admission::origin_set::OriginSet>(&["lost"]), peers(&["relay"]));
    for rules in [
        OriginRules { sealed: lost.clone(), ..relay.clone() },
        OriginRules { barred: lost.clone(), ..relay.clone() },
        OriginRules { non_senders: lost, ..relay },
    ] {
        let (mut gaps, start) = announced(rules.clone(), true, false);
        assert_eq!(gaps.overdue(&having(0), start + 60 * SECOND), Overdue::default(), "{rules:?}");
    }
}

#[test]
fn only_a_new_tree_requests_a_seed_for_writes_that_cannot_be_forwarded_and_only_once() {
    let sealed = OriginRules { sealed: tags(&["lost"]), ..peers(&["relay"]) };
    for (rules, on_demand, is_new, seeds) in [
        (peers(&["relay"]), true, true, false),
        (peers(&["relay"]), false, true, true),
        (peers(&["relay"]), false, false, false),
        (sealed, true, true, true),
    ] {
        let (mut gaps, start) = announced(rules.clone(), on_demand, is_new);
        let later = start + 60 * SECOND;
        let seed_from = gaps.overdue(&having(0), later).seed_from;
        assert_eq!(seed_from == [id("relay")], seeds, "{rules:?} {on_demand} {is_new}");
        gaps.seed_ended(&id("relay"), &having(0).watermarks);
        assert!(gaps.overdue(&having(0), later).seed_from.is_empty());
        assert!(gaps.may_seed(&id("relay"), id("lost").tag(), &having(3)), "this is another gap");
    }
}

#[test]
fn a_new_tree_waits_30_s_for_a_listed_origin_before_it_requests_a_seed() {
    let (mut gaps, start) = announced(peers(&["relay", "lost"]), false, true);
    assert!(gaps.overdue(&having(0), start + 29 * SECOND).seed_from.is_empty());
    assert_eq!(gaps.overdue(&having(0), start + 30 * SECOND).seed_from, [id("relay")]);
}

#[test]
fn no_seed_is_requested_that_would_be_refused() {
    let (relay, lost) = (id("relay"), id("lost").tag());
    let (gaps, _) = announced(peers(&["relay"]), true, false);
    assert!(gaps.may_seed(&relay, lost, &having(0)));
    assert!(!gaps.may_seed(&relay, lost, &Progress { reaped: Hlc::new(9), ..having(0) }));
    let (gaps, _) = announced(OriginRules { barred: tags(&["lost"]), ..peers(&["relay"]) }, true, false);
    assert!(!gaps.may_seed(&relay, id("another").tag(), &having(0)));
}

#[test]
fn the_first_waiting_write_of_an_origin_shows_whether_a_seed_would_be_stale() {
    let (relay, lost) = (id("relay"), id("lost").tag());
    let here = Progress { reaped: Hlc::new(9), ..having(0) };
    let (mut gaps, _) = announced(peers(&["relay"]), true, false);
    for (first_write, may_seed) in [(9, false), (10, true)] {
        gaps.note_waiting([(lost, Hlc::new(first_write))].into_iter());
        assert_eq!(gaps.may_seed(&relay, lost, &here), may_seed);
    }
}

#[test]
fn the_first_announcement_decides_when_a_site_has_caught_up() {
    let (mut gaps, start) = announced(peers(&["relay", "silent"]), true, true);
    gaps.hear(&id("relay"), holdings("lost", 500), &having(4).watermarks, start);
    assert_eq!(gaps.initial_backlog(&id("relay"), &having(4)), Some(6));
    assert_eq!(gaps.initial_backlog(&id("relay"), &having(10)), Some(0));
    assert_eq!(gaps.initial_backlog(&id("silent"), &having(10)), None);
}

#[test]
fn records_that_a_restored_peer_has_lost_are_not_awaited() {
    let (mut gaps, start) = announced(peers(&["relay"]), true, true);
    let (relay, here) = (id("relay"), having(4));
    gaps.hear(&relay, holdings("lost", 7), &here.watermarks, start);
    assert_eq!(gaps.initial_backlog(&relay, &here), Some(3));
    gaps.hear(&relay, holdings("relay", 1), &here.watermarks, start);
    assert_eq!(gaps.initial_backlog(&relay, &here), Some(0));
    assert!(!gaps.is_expected(id("lost").tag(), &here.watermarks));
    gaps.hear(&relay, holdings("lost", 12), &here.watermarks, start);
    assert_eq!(gaps.initial_backlog(&relay, &here), Some(6), "the peer has recovered them");
}
