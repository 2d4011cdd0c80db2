//! Tests writes whose dead letters were dropped. A seed never deletes them on another site, and can restore them.

use crate::tree::Batch;
use std::sync::Arc;
use std::time::Duration;

use super::tests::seed;
use crate::dead_letters::Letter;
use crate::disk::MemDisk;
use crate::health::CauseId;
use crate::id::{Hlc, TreeTag};
use crate::record::{Coverage, Interest};
use crate::tree::tests::{Site, letter_of, ready_groups};
use crate::tree::{ApplyTarget, Members, Operation, ReapTerms, SeedReader, Tree, loss_causes};

/// A cluster that wrote a batch with `big` in it.
async fn origin(site: &mut Site) -> Tree {
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    tree.put("first", "1").await.expect("put");
    let batch = ["x", "big", "y"].map(|key| Operation::Set(key.into(), "v".into()));
    tree.commit(Batch::from_iter(batch)).await.expect("batch");
    tree.put("last", "1").await.expect("put");
    tree
}

/// An empty cluster that knows these others.
async fn open(site: &mut Site, disk: &MemDisk, others: &[&Tree]) -> Tree {
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    for other in others {
        let identity = other.identity();
        tree.enroll(&identity.cluster, identity.incarnation).await.expect("enrolls");
    }
    tree
}

/// Applies what `a` wrote, but for `big`, whose dead letter is dropped.
async fn drop_big(tree: &Tree, a: &Tree, change: impl FnOnce(Letter) -> Letter) {
    let groups = ready_groups(a).await;
    let letter = change(letter_of(&groups, "big"));
    tree.park(vec![letter.clone()]).await.expect("parks");
    tree.apply(groups).await.expect("applies");
    tree.drop_letter(letter.dot()).await.expect("drops");
}

fn dropped(tree: &Tree) -> usize {
    tree.0.letters.as_ref().expect("it keeps them").dropped().get().len()
}

#[tokio::test(start_paused = true)]
async fn what_was_dropped_stays_elsewhere_and_the_list_goes_on_with_each_seed_until_one_brings_it() {
    let [mut at_a, mut at_b, mut at_c, mut at_d] =
        [("a", 1), ("b", 2), ("c", 3), ("d", 4)].map(|(name, n)| Site::new(name, n));
    let a = origin(&mut at_a).await;
    let disk = MemDisk::new();
    let (b, giver) = (open(&mut at_b, &MemDisk::new(), &[&a]).await, open(&mut at_c, &disk, &[&a]).await);
    b.apply(ready_groups(&a).await).await.expect("applies");
    drop_big(&giver, &a, |letter| letter).await;
    for _ in 0..2 {
        giver.put("own", "v").await.expect("put");
        giver.snapshot().await.expect("snapshot");
    }
    giver.kill().await;
    let c = open(&mut at_c, &disk.crash(7), &[]).await;
    let d = open(&mut at_d, &MemDisk::new(), &[&a, &b, &c]).await;
    for (taker, giver) in [(&b, &c), (&a, &c), (&d, &c), (&b, &d), (&a, &d)] {
        for known in [&a, &b, &c, &d] {
            let identity = known.identity();
            if identity == taker.identity() {
                continue;
            }
            taker.enroll(&identity.cluster, identity.incarnation).await.expect("enrolls");
        }
        seed(taker, giver).await.expect("seeded");
        assert!(a.get("big").is_some() && b.get("big").is_some(), "from {}", giver.identity().cluster);
    }
    assert!(d.get("x").is_some() && d.get("big").is_none() && dropped(&d) == 1, "it took the list over");
    assert_eq!((dropped(&a), dropped(&b), dropped(&c)), (0, 0, 1));
    let notes = [&a, &b, &c, &d].map(|tree| tree.loss_notes().all().remove(&loss_causes::INHERITED_DROP.id));
    assert_eq!(notes, [None, None, None, Some("\"big\"".to_owned())]);
    d.loss_notes().accept_all(d.size().log.next).await.expect("accepted");
    seed(&d, &b).await.expect("seeded");
    seed(&c, &d).await.expect("seeded");
    assert!(d.get("big").is_some() && c.get("big").is_some());
    assert_eq!((dropped(&c), dropped(&d)), (0, 0), "nothing is missing any more");
    assert!(!d.loss_notes().all().contains_key(&loss_causes::INHERITED_DROP.id));
}

#[tokio::test(start_paused = true)]
async fn f45_a_key_that_was_dropped_and_deleted_since_is_dead_for_those_that_are_seeded() {
    let [mut at_a, mut at_b, mut at_c] = [("a", 1), ("b", 2), ("c", 3)].map(|(name, n)| Site::new(name, n));
    let a = origin(&mut at_a).await;
    let b = open(&mut at_b, &MemDisk::new(), &[&a]).await;
    let c = open(&mut at_c, &MemDisk::new(), &[&a]).await;
    b.apply(ready_groups(&a).await).await.expect("applies");
    drop_big(&c, &a, |letter| letter).await;
    let known = ready_groups(&a).await.len();
    a.delete("big").await.expect("deleted");
    c.apply(ready_groups(&a).await.split_off(known)).await.expect("applies");
    tokio::time::sleep(Duration::from_secs(60)).await;
    c.declare_members(Members::default());
    assert_eq!(c.reap(&ReapTerms::default()).await.expect("reaped").gone.tombstones, 1);
    assert_eq!(dropped(&c), 0, "what became of the key is known");
    b.enroll(&c.identity().cluster, c.identity().incarnation).await.expect("enrolls");
    assert!(b.get("big").is_some());
    seed(&b, &c).await.expect("seeded");
    assert!(b.get("big").is_none() && b.get("x").is_some());
}

#[tokio::test(start_paused = true)]
async fn of_what_could_not_be_read_a_seed_deletes_nothing_that_its_block_may_have_held() {
    let [mut at_a, mut at_b, mut at_c] = [("a", 1), ("b", 2), ("c", 3)].map(|(name, n)| Site::new(name, n));
    let a = origin(&mut at_a).await;
    let b = open(&mut at_b, &MemDisk::new(), &[&a]).await;
    let c = open(&mut at_c, &MemDisk::new(), &[&a]).await;
    b.apply(ready_groups(&a).await).await.expect("applies");
    let first = a.get("x").expect("there").version.hlc;
    drop_big(&c, &a, |letter| Letter { bytes: "?".into(), hlc: first, ..letter }).await;
    let list = c.0.letters.as_ref().expect("it keeps them").dropped().get();
    let of = |key: &str| list.contains(a.get(key).expect("there").version, key.as_bytes());
    assert!(of("big") && of("y") && !of("first") && !of("last"), "the span of its block: {list:?}");
    assert!(first > Hlc::ZERO && c.get("y").is_some());
    b.enroll(&c.identity().cluster, c.identity().incarnation).await.expect("enrolls");
    seed(&b, &c).await.expect("seeded");
    assert!(b.get("big").is_some());
    seed(&c, &b).await.expect("seeded");
    assert!(c.get("big").is_some() && dropped(&c) == 0);
}

/// Opens a site that holds only `x`, and gives it the writes of `a`. If `is_filtered`, they arrive without their records.
async fn narrow(site: &mut Site, a: &Tree, giver: &Tree, is_filtered: bool) -> Tree {
    site.interest = Interest::new(["x"]).expect("a prefix");
    let tree = open(site, &MemDisk::new(), &[a, giver]).await;
    let mut groups = ready_groups(a).await;
    for group in groups.iter_mut().filter(|_| is_filtered) {
        for (block, _) in &mut group.blocks {
            *block = Coverage::of(block).cover(group.origin, group.incarnation);
        }
    }
    tree.apply(groups).await.expect("applies");
    tree
}

#[tokio::test(start_paused = true)]
async fn a_widened_site_lacks_the_added_keys_that_its_sender_has_dropped() {
    let [mut at_a, mut at_b, mut at_c] = [("a", 1), ("b", 2), ("c", 3)].map(|(name, n)| Site::new(name, n));
    let a = origin(&mut at_a).await;
    let c = open(&mut at_c, &MemDisk::new(), &[&a]).await;
    drop_big(&c, &a, |letter| letter).await;
    let b = narrow(&mut at_b, &a, &c, false).await;
    b.hold(Interest::all()).await.expect("widened");
    seed(&b, &c).await.expect("seeded");
    assert!(b.get("y").is_some() && b.get("big").is_none());
    for other in [&b, &c] {
        a.enroll(&other.identity().cluster, other.identity().incarnation).await.expect("enrolls");
    }
    seed(&a, &b).await.expect("seeded");
    assert!(a.get("big").is_some(), "the seed has deleted the only copy");
}

#[tokio::test(start_paused = true)]
async fn a_sealed_site_keeps_the_writes_that_a_widened_site_went_without() {
    let [mut at_a, mut at_b, mut at_c] = [("a", 1), ("b", 2), ("c", 3)].map(|(name, n)| Site::new(name, n));
    let a = at_a.open(Arc::new(MemDisk::new())).await.expect("opens");
    a.put("only-here", "1").await.expect("put");
    let c = open(&mut at_c, &MemDisk::new(), &[&a]).await;
    let b = narrow(&mut at_b, &a, &c, true).await;
    b.hold(Interest::all()).await.expect("widened");
    b.declare_members(Members { sealed: [a.identity().cluster.clone()].into(), ..Members::default() });
    seed(&b, &c).await.expect("seeded");
    let listed =
        |interest: Interest| !b.seeds().give_seed(&interest, None).expect("given").dropped().is_empty();
    assert!(listed(Interest::all()) && !listed(Interest::new(["x"]).expect("a prefix")));
    for other in [&b, &c] {
        a.enroll(&other.identity().cluster, other.identity().incarnation).await.expect("enrolls");
    }
    seed(&a, &b).await.expect("seeded");
    assert!(a.get("only-here").is_some(), "the seed has deleted the only copy");

    assert!(b.let_return(&a.identity().cluster).await.expect("stored"));
    assert_eq!(dropped(&b), 0, "the keys count as incomplete instead");
    assert!(!has_note(&b, loss_causes::INHERITED_DROP.id));
    seed(&b, &a).await.expect("seeded");
    assert!(b.get("only-here").is_some() && !listed(Interest::all()));
}

#[tokio::test(start_paused = true)]
async fn a_seed_spares_a_dropped_write_whose_loss_was_accepted() {
    let [mut at_a, mut at_b] = [("a", 1), ("b", 2)].map(|(name, n)| Site::new(name, n));
    let a = origin(&mut at_a).await;
    let b = open(&mut at_b, &MemDisk::new(), &[&a]).await;
    drop_big(&b, &a, |letter| letter).await;
    assert_eq!(b.letters().unaccepted_drops().len(), 1);
    b.letters().accept_drops(&b.letters().unaccepted_drops()).await.expect("accepted");
    assert!(b.letters().unaccepted_drops().is_empty());
    a.enroll(&b.identity().cluster, b.identity().incarnation).await.expect("enrolls");
    seed(&a, &b).await.expect("seeded");
    assert!(a.get("big").is_some() && dropped(&b) == 1);
}

fn has_note(tree: &Tree, kind: CauseId) -> bool {
    tree.loss_notes().all().contains_key(&kind)
}

#[tokio::test(start_paused = true)]
async fn writes_that_a_returning_site_will_not_send_again_are_reported() {
    let [mut at_a, mut at_b] = [("a", 1), ("b", 2)].map(|(name, n)| Site::new(name, n));
    let a = origin(&mut at_a).await;
    let b = open(&mut at_b, &MemDisk::new(), &[&a]).await;
    let (letters, sealed) = (b.0.letters.as_ref().expect("it keeps them"), a.identity().origin());
    letters
        .dropped()
        .change(|list| list.insert_span(sealed, Hlc::new(1), Hlc::new(2)))
        .await
        .expect("stored");
    b.let_return(&a.identity().cluster).await.expect("stored");
    assert!(has_note(&b, loss_causes::INHERITED_DROP.id));
    b.letters().accept_drops(&b.letters().unaccepted_drops()).await.expect("accepted");
    b.loss_notes().accept_all(b.size().log.next).await.expect("accepted");
    b.let_return(&a.identity().cluster).await.expect("stored");
    assert!(!has_note(&b, loss_causes::INHERITED_DROP.id));
}

#[tokio::test(start_paused = true)]
async fn incomplete_batches_that_do_not_fit_in_a_seed_are_reported() {
    for count in [256, 257] {
        let [mut at_a, mut at_b] = [("a", 1), ("b", 2)].map(|(name, n)| Site::new(name, n));
        let a = origin(&mut at_a).await;
        let b = open(&mut at_b, &MemDisk::new(), &[&a]).await;
        for tag in 1..=count {
            a.partners().note_lone_part(a.identity().origin(), TreeTag::new(tag), Hlc::MAX);
        }
        seed(&b, &a).await.expect("seeded");
        assert_eq!((has_note(&b, loss_causes::UNLISTED_BATCHES.id), dropped(&b)), (count > 256, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn partners_that_do_not_fit_in_a_seed_are_reported() {
    let mut site = Site::new("a", 1);
    let tree = origin(&mut site).await;
    for count in [4_095, 4_097] {
        tree.partners().note_partners(&(1..=count).map(TreeTag::new).collect()).await.expect("noted");
        assert_eq!(has_note(&tree, loss_causes::TOO_MANY_PARTNERS.id), count > 4_096);
    }
}
