//! Stores that lose objects or go back in time. Each test covers one rule by which nodes notice or repair that.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::error::ErrorKind;
use tokio::time::sleep;

use super::rig::{Machine, Serving, TestSite, assert_fails, sleep_seconds};
use crate::store::{Fault, Listing, RequestKind};

impl TestSite {
    /// Starts a site whose keys `0..10` are in a checkpoint, and whose keys `10..20` are in 20 slots after it.
    pub(super) async fn serving() -> (Self, Machine, Serving) {
        let site = Self::new().await;
        let machine = site.machine("a");
        let serving = machine.serve().await;
        serving.write(0..10).await;
        serving.ownership.checkpoint().await.unwrap();
        // The next renewal is more than a second away, so the descriptor does not record the following slots yet.
        sleep(Duration::from_millis(1_300)).await;
        serving.write(10..20).await;
        (site, machine, serving)
    }

    /// Deletes the slot that has `later` others after it, and returns its name.
    pub(super) fn lose_slot(&self, later: usize) -> String {
        let name = self.objects("main", "journal").into_iter().nth_back(later).unwrap();
        self.stores["main"].remove(&name);
        name
    }

    /// Flips a bit in the first object of a folder.
    fn damage(&self, folder: &str) {
        let name = self.objects("main", folder).swap_remove(0);
        let mut bytes = self.stores["main"].peek(&name).unwrap().to_vec();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        self.stores["main"].insert(&name, bytes);
    }

    /// Rewrites the descriptor as a node of version 0.3 does, without the fields that it does not know.
    fn drop_evidence(&self) {
        self.stores["main"].insert("eu/descriptor", self.descriptor("main").unwrap().encode());
    }

    /// Lets new nodes take over in turn.
    async fn take_over_times(&self, count: usize) {
        for _ in 0..count {
            self.machine("other").acquire().await.unwrap().release(None).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_takeover_refuses_a_journal_that_ends_before_its_recorded_end() {
    let (site, machine, _serving) = TestSite::serving().await;
    sleep_seconds(2).await;
    drop(machine);
    let (complete, lost) = (site.fork(), site.lose_slot(0));
    let slots = site.objects("main", "journal");
    // The first claim must not erase the recorded end for the second.
    for name in ["b", "c"] {
        assert_fails(site.machine(name).acquire().await, ErrorKind::Corrupt, &lost);
    }
    assert_eq!(site.objects("main", "journal"), slots);

    site.stores["main"].insert(&lost, complete.stores["main"].peek(&lost).unwrap());
    site.assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn a_slot_four_places_after_a_missing_one_proves_a_gap_and_a_nearer_one_does_not() {
    let (original, machine, _serving) = TestSite::serving().await;
    drop(machine);
    original.drop_evidence();
    let site = original.fork();
    let lost = site.lose_slot(4);
    assert_fails(site.machine("b").acquire().await, ErrorKind::Corrupt, &lost);

    // An intact store looks like this if three slots overtook the first unconfirmed one.
    original.lose_slot(3);
    original.assert_has(0..18).await;
}

#[tokio::test(start_paused = true)]
async fn a_standby_refuses_a_journal_that_ends_before_its_own_mark() {
    let (site, owner, _serving) = TestSite::serving().await;
    let standby = site.machine("b");
    standby.stand_by(3).await;
    drop(owner);
    let standby = site.restart(standby);
    site.drop_evidence();
    let lost = site.lose_slot(0);
    assert_fails(standby.acquire().await, ErrorKind::Corrupt, &lost);
}

#[tokio::test(start_paused = true)]
async fn an_owner_repairs_the_loss_of_any_new_object_after_its_next_swap() {
    for listing in [Listing::Exact, Listing::Lagging] {
        for kind in ["journal/", "pieces/", "checkpoints/"] {
            let (site, machine, serving) = TestSite::serving().await;
            machine.faults["main"].set_listing(listing);
            let before = site.objects("main", kind);
            // The object disappears while the swap that relies on it is on its way.
            machine.faults["main"].fail_next(RequestKind::Swap, "", Fault::Slow(Duration::from_millis(900)));
            let lose = async {
                while site.objects("main", kind) == before {
                    sleep(Duration::from_millis(10)).await;
                }
                let name =
                    site.objects("main", kind).into_iter().rfind(|name| !before.contains(name)).unwrap();
                site.stores["main"].remove(&name);
            };
            let store = async {
                serving.write(20..21).await;
                if kind != "journal/" {
                    serving.ownership.checkpoint().await.unwrap();
                }
            };
            tokio::join!(store, lose);
            sleep_seconds(6).await;
            assert!(
                machine.node.lost_objects() > 0 && serving.ownership.audit_status().lost.is_empty(),
                "{kind}"
            );
            site.fork().assert_has(0..21).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_owner_repairs_the_loss_of_all_old_objects_and_reports_it_until_then() {
    let (site, machine, serving) = TestSite::serving().await;
    sleep_seconds(5).await;
    let objects = ["journal", "pieces", "checkpoints"].map(|kind| site.objects("main", kind)).concat();
    objects.iter().for_each(|name| drop(site.stores["main"].remove(name)));
    machine.faults["main"].hold(RequestKind::Put, "pieces/");
    sleep(site.tuning.collect_every).await;
    assert_eq!(serving.ownership.audit_status().lost, BTreeSet::from_iter(objects));

    machine.faults["main"].release();
    sleep_seconds(5).await;
    assert_eq!(serving.ownership.audit_status().lost, BTreeSet::new());
    site.fork().assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_repairs_a_damaged_object_that_no_node_has_read() {
    for kind in ["journal/", "pieces/", "checkpoints/"] {
        let (site, machine, serving) = TestSite::serving().await;
        sleep_seconds(5).await;
        site.damage(kind);
        sleep(site.tuning.collect_every + 2 * site.tuning.note_every).await;
        assert_eq!(
            (machine.node.lost_objects(), serving.ownership.audit_status().lost.len()),
            (1, 0),
            "{kind}"
        );
        site.fork().assert_has(0..20).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_owner_replaces_an_object_that_a_working_store_cannot_read() {
    let (site, machine, _serving) = TestSite::serving().await;
    sleep_seconds(5).await;
    let piece = site.objects("main", "pieces/").swap_remove(0);
    (0..100).for_each(|_| machine.faults["main"].fail_next(RequestKind::Get, &piece, Fault::Before));
    sleep(site.tuning.collect_every + 6 * site.tuning.note_every).await;
    assert_eq!((machine.node.lost_objects(), site.stores["main"].peek(&piece)), (1, None));
    site.fork().assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_repairs_a_damaged_object_that_a_standby_names_without_delay() {
    let (site, machine, _serving) = TestSite::serving().await;
    sleep_seconds(5).await;
    site.damage("pieces/");
    let standby = site.machine("b");
    standby.stand_by(70).await;
    assert_eq!((machine.node.lost_objects(), standby.node.view().problem), (1, None));
    drop(machine);
    standby.serve().await.assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_repairs_the_store_before_it_hands_over() {
    let (site, machine, serving) = TestSite::serving().await;
    sleep_seconds(5).await;
    site.objects("main", "pieces").iter().for_each(|name| drop(site.stores["main"].remove(name)));
    serving.ownership.repair_store().await.unwrap();
    drop(machine);
    site.assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn a_deposed_owner_does_not_take_the_deletes_of_its_successor_for_a_loss() {
    let (site, former, _serving) = TestSite::serving().await;
    former.faults["main"].hold(RequestKind::List, "journal/");
    sleep_seconds(2).await;
    former.faults["main"].hold(RequestKind::Swap, "");
    let successor = site.machine("b");
    let serving = successor.serve().await;
    serving.ownership.checkpoint().await.unwrap();
    sleep(Duration::from_millis(100)).await;
    former.faults["main"].release();
    former.faults["main"].hold(RequestKind::Swap, "");
    sleep_seconds(1).await;
    assert_eq!(former.node.lost_objects(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_refusal_of_a_store_that_went_back_survives_restarts_and_later_owners() {
    let (site, owner, serving) = TestSite::serving().await;
    let (older, mut standby) = (site.stores["main"].snapshot(), site.machine("b"));
    serving.write(20..25).await;
    let roll_back = async {
        sleep_seconds(4).await;
        site.stores["main"].restore(&older);
    };
    assert_fails(tokio::join!(standby.acquire(), roll_back).0, ErrorKind::Refused, "--from-node");
    assert!(serving.ownership.resigned().await.to_string().contains("gone back"));
    let mut owner = owner;
    // A node without a past cannot know. Its takeovers raise the revision, and push the mark out of the history.
    for takeovers in [0, 3, 33] {
        site.take_over_times(takeovers).await;
        (owner, standby) = (site.restart(owner), site.restart(standby));
        for machine in [&owner, &standby] {
            assert_fails(machine.acquire().await, ErrorKind::Refused, "older copy");
            machine.node.close().await;
        }
    }

    let newcomer = site.machine("c");
    let _serving = newcomer.serve().await;
    sleep_seconds(600).await;
    let problems: Vec<_> =
        newcomer.node.view().standbys.into_iter().filter_map(|note| note.problem).collect();
    assert!(problems.len() == 2 && problems[0].contains("older copy"), "{problems:?}");
}

#[tokio::test(start_paused = true)]
async fn a_rollback_to_before_the_first_owner_is_refused_whatever_epoch_comes_next() {
    let site = TestSite::new().await;
    let (created, machine) = (site.stores["main"].snapshot(), site.machine("a"));
    machine.serve().await.write(0..1).await;
    machine.node.close().await;
    for _ in 0..6 {
        site.stores["main"].restore(&created);
        let newcomer = site.machine("b");
        let _serving = newcomer.serve().await;
        sleep_seconds(30).await;
        let former = site.machine_on("a", machine.disk.copy(), std::sync::Arc::default());
        assert_fails(former.acquire().await, ErrorKind::Refused, "lacks the journal");
    }
}

#[tokio::test(start_paused = true)]
async fn an_owner_with_a_full_disk_still_refuses_a_store_that_went_back() {
    let (site, machine, serving) = TestSite::serving().await;
    sleep_seconds(2).await;
    let older = site.stores["main"].snapshot();
    machine.disk.set_quota(machine.disk.used());
    sleep_seconds(3).await;
    site.stores["main"].restore(&older);
    serving.ownership.resigned().await;
    assert_fails(machine.acquire().await, ErrorKind::Refused, "older copy");
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_resigned_notices_a_tail_that_its_successor_could_not_know_of() {
    let (site, former, serving) = TestSite::serving().await;
    former.node.close().await;
    drop(serving);
    site.lose_slot(0);
    site.take_over_times(1).await;
    let former = site.restart(former);
    let before = former.data_files();
    assert_fails(former.acquire().await, ErrorKind::Refused, "ends before slot");
    assert_eq!(former.data_files(), before);
}

#[tokio::test(start_paused = true)]
async fn an_intact_store_is_accepted_after_a_long_absence_and_after_takeovers_by_version_0_3() {
    for (takeovers, is_mixed) in [(3, false), (40, false), (3, true)] {
        let (site, machine, _serving) = TestSite::serving().await;
        sleep_seconds(2).await;
        let machine = site.restart(machine);
        site.take_over_times(takeovers).await;
        if is_mixed {
            site.drop_evidence();
            site.take_over_times(1).await;
        }
        machine.serve().await.assert_has(0..20).await;
        assert_eq!(machine.node.nodes_with_skipped_check().contains("a"), takeovers > 32 || is_mixed);
        machine.node.close().await;
        // A restart ends the notice, and a new node has nothing to check.
        for machine in [site.restart(machine), site.machine("new")] {
            let _ownership = machine.acquire().await.unwrap();
            assert!(machine.node.nodes_with_skipped_check().is_empty());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_former_owner_keeps_its_files_while_the_store_lacks_their_writes() {
    let (original, machine, _serving) = TestSite::serving().await;
    sleep_seconds(2).await;
    let machine = original.restart(machine);
    let slots = original.objects("main", "journal");
    let list = original.descriptor("main").unwrap().checkpoint.unwrap().object;
    let text = String::from_utf8(original.stores["main"].peek(&list).unwrap().to_vec()).unwrap();
    let metadata = text.split("file META").nth(1).unwrap().split_whitespace().nth(3).unwrap().to_owned();
    for (object, is_damaged) in [
        (&metadata, true),
        (&metadata, false),
        (&slots[0], false),
        (&slots[19], false),
        (&slots[7], true),
        (&list, false),
    ] {
        let site = original.fork();
        let former = site.machine_on("a", machine.disk.copy(), std::sync::Arc::default());
        let (before, bytes) = (former.data_files(), site.stores["main"].remove(object).unwrap());
        if is_damaged {
            site.stores["main"].insert(object, "damaged");
        }
        former.stand_by(30).await;
        let problem = former.node.view().problem.unwrap();
        assert!(problem.contains(object) && problem.contains("--from-node"), "{problem}");
        assert_eq!(former.data_files(), before);
        let former = site.restart(former);
        assert_fails(former.export().await, ErrorKind::Corrupt, object);
        assert_eq!(former.data_files(), before);

        site.stores["main"].insert(object, bytes);
        site.restart(former).serve().await.assert_has(0..20).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_descriptor_that_is_deleted_after_a_move_is_not_replaced_by_the_one_in_the_fence() {
    let (site, first, serving) = TestSite::serving().await;
    serving.ownership.move_to("next", None).await.unwrap();
    drop(first);
    site.machine("b").serve().await.write(20..25).await;
    site.stores["next"].remove("eu/descriptor");
    assert_fails(site.machine("c").acquire().await, ErrorKind::Corrupt, "eu/descriptor");
    assert_eq!(site.descriptor("next"), None);
}

#[tokio::test(start_paused = true)]
async fn two_claims_of_the_same_descriptor_get_different_epochs() {
    let original = TestSite::new().await;
    let mut epochs = BTreeSet::new();
    for _ in 0..5 {
        epochs.insert(original.fork().machine("a").acquire().await.unwrap().owner().epoch());
    }
    assert!(epochs.len() == 5 && epochs.iter().all(|epoch| (1..=65_536).contains(epoch)), "{epochs:?}");
}
