//! The checks of the simulation. A function that checks an invariant has its name, which also starts its messages.

use std::collections::BTreeSet;

use tidewire_cluster::status::{HealthState, Status};
use tidewire_cluster::{Cluster, ClusterId, Hlc, Tree};
use tidewire_core::record::FramedBlock;
use tidewire_core::tree::LogView;
use tidewire_tests::nodes::NODE_SITE;
use tidewire_tests::stream_items;

use super::clients::both_trees;
use super::ledger::{Event, Kind, Ledger, LogHistory, Outcome, Term, Write};
use super::{COUNTER, REGISTER, SCRATCH, SECOND, SET, STREAM, marker, own_key};
use crate::merged::edits::{contents, text};
use crate::transfers::checks::is_seeded_up_to;

/// Checks that a site has each acknowledged write for which `is_due` holds, and no refused write.
pub(super) fn an_answered_write_survives_the_loss_of_every_disk(
    writes: &[Write],
    cluster: &Cluster,
    is_due: impl Fn(&Write) -> bool,
) {
    const NAME: &str = "an_answered_write_survives_the_loss_of_every_disk";
    let [tree, second] = both_trees(cluster);
    let (items, _) = stream_items(&tree, STREAM);
    let appended: BTreeSet<&[u8]> = items.values().map(|item| &item[..]).collect();
    assert_eq!(appended.len(), items.len(), "{NAME}: an item is in the stream twice");
    for (number, write) in writes.iter().enumerate() {
        let is_present = match write.kind {
            Kind::Append => appended.contains(number.to_string().as_bytes()),
            _ => tree.get(marker(number)).is_some(),
        };
        assert!(
            !is_present || write.outcome != Outcome::Refused,
            "{NAME}: refused {number} exists: {write:?}"
        );
        if write.outcome != Outcome::Acknowledged || !is_due(write) {
            continue;
        }
        let is_complete = match write.kind {
            Kind::Pair | Kind::Saga => second.get(marker(number)).is_some(),
            Kind::Delete(put) => tree.get(own_key(put)).is_none(),
            Kind::Append => {
                write.position.and_then(|at| items.get(&at)).is_some_and(|item| *item == number.to_string())
            }
            Kind::Put | Kind::Condition | Kind::Merge => true,
        };
        assert!(is_present && is_complete, "{NAME}: {} lacks write {number}: {write:?}", cluster.id());
    }
}

/// Checks a cluster that has just been opened against everything that earlier owners have done.
pub(super) fn check_takeover(ledger: &mut Ledger, cluster: &Cluster, term: Term) {
    let is_earlier = |write: &Write| write.term.is_some_and(|of| of < term);
    an_answered_write_survives_the_loss_of_every_disk(&ledger.writes, cluster, is_earlier);
    check_contents(&ledger.writes, cluster);
    for (log, tree) in ledger.logs.iter_mut().zip(both_trees(cluster)) {
        let end = tree.end();
        let first = *log.incarnation.get_or_insert(end.incarnation);
        assert_eq!(first, end.incarnation, "a_tree_has_one_history: {term:?} has a new log");
        let shown = log.ends.range(..term).map(|(_, end)| *end).max();
        assert!(shown <= Some(end.lsn), "a_tree_has_one_history: {term:?} ends at {end}, before {shown:?}");
    }
    if let Some((_, exists)) = ledger.scratch.known.filter(|(of, _)| *of < term) {
        let found =
            cluster.find_tree(SCRATCH).map(|tree| tidewire_tests::values(&tree).into_keys().collect());
        let expected = exists.then(|| vec![ledger.scratch.commands.to_string().into_bytes()]);
        assert_eq!(found, expected, "{term:?} does not have the last change to the list of trees");
    }
}

/// Checks a block that a reader has received against those that it or other readers have received at that position.
pub(super) fn a_tree_has_one_history(log: &mut LogHistory, tree: &Tree, framed: &FramedBlock) {
    let (at, block) = (framed.frame.first_lsn, &framed.block);
    if let Some(earlier) = log.blocks.insert(at, block.bytes().clone()) {
        assert!(
            earlier == block.bytes(),
            "a_tree_has_one_history: two blocks at {at} in {}",
            tree.identity().tree
        );
        return;
    }
    if block.origin() == tree.identity().cluster.tag() {
        let closed = log.closed.range(..=at).map(|(_, closed)| *closed).max().unwrap_or(Hlc::ZERO);
        for record in block.records() {
            let hlc = record.expect("a valid record").hlc;
            assert!(
                hlc > closed,
                "a_tree_has_one_history: {hlc} at {at} is below the closed timestamp {closed}"
            );
        }
    }
}

/// Checks that a site does not mistake a takeover for a restored log or for a second copy of its peer.
pub(super) fn check_links(status: &Status) {
    for reason in status.peers.iter().filter_map(|link| link.reason.as_deref()) {
        assert!(
            !reason.contains("log_went_back") && !reason.contains("two processes"),
            "a_tree_has_one_history: {} says: {reason}",
            status.cluster
        );
    }
}

/// Checks a successful read of a write that was acknowledged before the read began.
pub(super) fn a_read_is_fresh_on_every_node(
    ledger: &mut Ledger,
    term: Option<Term>,
    number: usize,
    found: bool,
) {
    if term > ledger.suspected {
        assert!(found, "a_read_is_fresh_on_every_node: {term:?} lacks write {number}");
        ledger.count(Event::FreshRead);
    }
}

/// Returns the timestamp up to which a tree says that the site with nodes will write nothing more.
pub(super) fn closed_timestamp(tree: &Tree) -> Hlc {
    tree.frontier().get(ClusterId::new(NODE_SITE).expect("a valid name").tag())
}

pub(super) fn no_closed_timestamp_lies_above_the_stored_ceiling(tree: &Tree, ceiling: u64) {
    let closed = closed_timestamp(tree);
    assert!(
        closed.get() <= ceiling,
        "no_closed_timestamp_lies_above_the_stored_ceiling: {} shows {}, but the ceiling is {ceiling}",
        tree.identity().cluster,
        closed.get()
    );
}

/// What an owner relies on at one moment, so that the store must have it too.
#[derive(Debug)]
pub(super) struct Reliance {
    snapshot: Option<u64>,
    /// The markers of both sites, including those that only a seed has brought.
    markers: BTreeSet<Vec<u8>>,
}

impl Reliance {
    pub(super) fn of(tree: &Tree) -> Self {
        // The rows of an unfinished seed are visible, but nothing relies on them yet.
        let rows = if is_seeding(tree) { Vec::new() } else { tree.scan(b"write/", None, usize::MAX) };
        let markers = rows.into_iter().map(|row| row.key.to_vec()).collect();
        Self { snapshot: tree.last_snapshot().map(|snapshot| snapshot.number), markers }
    }
}

/// Checks a tree that was opened from a copy of the store against what the owner had when the copy was made.
pub(super) fn a_seed_or_snapshot_counts_only_once_it_is_stored(owner: &Reliance, copy: &Tree) {
    const NAME: &str = "a_seed_or_snapshot_counts_only_once_it_is_stored";
    let stored = copy.last_snapshot().map(|snapshot| snapshot.number);
    assert!(stored >= owner.snapshot, "{NAME}: the store has {stored:?}, the owner had {:?}", owner.snapshot);
    let missing = owner.markers.iter().find(|key| copy.get(key).is_none());
    assert_eq!(missing.map(|key| String::from_utf8_lossy(key)), None, "{NAME}: the store lacks a key");
}

pub(super) fn is_seeding(tree: &Tree) -> bool {
    tree.is_being_seeded() || tree.seed_wish().is_some()
}

/// Checks that batches and sagas are whole, and that the register, the counter and the set match the markers exactly.
pub(super) fn check_contents(writes: &[Write], cluster: &Cluster) {
    let (id, [first, second]) = (cluster.id(), both_trees(cluster));
    if is_seeding(&first) || is_seeding(&second) {
        return;
    }
    let (mut conditions, mut merges) = (0, BTreeSet::new());
    for (number, write) in writes.iter().enumerate() {
        let found = first.get(marker(number));
        match write.kind {
            Kind::Condition if found.is_some() => conditions += 1,
            Kind::Merge if found.is_some() => _ = merges.insert(number),
            Kind::Pair | Kind::Saga => {
                let is_whole = match (found, second.get(marker(number))) {
                    (Some(part), None) => is_seeded_up_to(&first, part.version),
                    (None, Some(part)) => is_seeded_up_to(&second, part.version),
                    _ => true,
                };
                assert!(is_whole, "{id} shows write {number} in one tree only: {write:?}");
            }
            _ => {}
        }
    }
    let number = |key: &str| text(&first, key).map_or(0, |text| text.parse::<usize>().expect("a number"));
    assert_eq!(number(REGISTER), conditions, "on {id}, two conditional writes saw the same value");
    assert_eq!(number(COUNTER), merges.iter().sum::<usize>(), "the counter on {id}");
    let members = contents(&first, SET).into_iter().map(|(member, _)| member.parse().expect("a number"));
    assert_eq!(members.collect::<BTreeSet<usize>>(), merges, "the set on {id}");
}

/// Checks that an open cluster reports it when it has acknowledged no write for ten seconds.
pub(super) fn check_health(ledger: &mut Ledger, cluster: &Cluster, term: Term) {
    if ledger.is_open && ledger.stuck_since.get(&term).is_some_and(|since| since.elapsed() > 10 * SECOND) {
        let health = cluster.status().health;
        assert_ne!(health.state, HealthState::Ok, "the writes of {term:?} are stuck in silence");
        ledger.count(Event::StuckAndReported);
    }
}
