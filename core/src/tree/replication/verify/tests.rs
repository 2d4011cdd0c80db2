//! Tests the comparison of two trees in one process.

use crate::tree::Batch;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use super::*;
use crate::disk::MemDisk;
use crate::error::{Error, ErrorKind};
use crate::id::ClusterId;
use crate::record::Interest;
use crate::tree::store::{KeyRanges, SumTerms};
use crate::tree::tests::{Site, ready_groups};
use crate::tree::{ApplyTarget, Members, PutOptions, Tree};

/// The other tree, without a link between the two.
pub(in crate::tree) struct Near(pub(in crate::tree) Tree);

#[async_trait]
impl Replica for Near {
    fn site(&self) -> &ClusterId {
        &self.0.identity().cluster
    }

    async fn range_sums(&self, terms: &SumTerms) -> Result<RangeSums, Error> {
        self.0.comparisons().range_sums(terms).await
    }

    async fn list_ranges(&self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<Listing, Error> {
        self.0.comparisons().list_ranges(terms, ranges).await
    }

    fn check_repair_support(&self) -> Result<(), Error> {
        Ok(())
    }

    async fn list_keys(&self, terms: &SumTerms, keys: &[bytes::Bytes]) -> Result<Listing, Error> {
        self.0.comparisons().list_keys(terms, keys).await
    }
}

/// Applies what a tree has written since, and its promise.
pub(in crate::tree) async fn ship(from: &Tree, to: &Tree, sent: &mut usize) {
    let groups = ready_groups(from).await;
    let (me, new) = (from.identity(), groups[*sent..].to_vec());
    *sent = groups.len();
    to.enroll(&me.cluster, me.incarnation).await.expect("known");
    to.apply(new).await.expect("applied");
    to.advance(me.origin(), from.0.writer.local_promise().await.expect("nothing is in flight"));
}

fn keys(differences: &[KeyDifference]) -> Vec<(String, &'static str)> {
    let name = |found: &KeyDifference| found.difference.map_or("on its way", Difference::name);
    differences.iter().map(|found| (String::from_utf8_lossy(&found.key).into_owned(), name(found))).collect()
}

#[tokio::test(start_paused = true)]
async fn what_was_lost_or_changed_is_named_and_what_is_on_its_way_is_not() {
    let (mut a, mut b) = (Site::new("a", 1), Site::new("b", 2));
    let a = a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = b.open(Arc::new(MemDisk::new())).await.expect("opens");
    let mut sent = 0;
    for number in 0..300 {
        a.put(format!("k{number:03}"), format!("{number}")).await.expect("put");
    }
    a.delete_range("k250", "k260").await.expect("deleted");
    ship(&a, &b, &mut sent).await;
    let equal = a.comparisons().compare(&Near(b.clone())).await.expect("compared");
    assert_eq!((equal.keys, equal.differences.len(), equal.on_their_way.len()), (290, 0, 0));

    assert!(b.flip_value(b"k007") && b.lose_write(b"k100") && !b.flip_value(b"k255"));
    a.put("k001", "new").await.expect("put");
    a.delete("k002").await.expect("deleted");
    a.put("newer", "new").await.expect("put");
    for (one, two) in [(&a, &b), (&b, &a)] {
        let found = one.comparisons().compare(&Near(two.clone())).await.expect("compared");
        let differences = [("k007".to_owned(), "corrupt"), ("k100".to_owned(), "different")];
        assert_eq!(keys(&found.differences), differences);
        let way = ["k001", "k002", "newer"].map(|key| (key.to_owned(), "on its way"));
        assert_eq!(keys(&found.on_their_way), way);
    }
    ship(&a, &b, &mut sent).await;
    let found = a.comparisons().compare(&Near(b.clone())).await.expect("compared");
    assert_eq!((found.differences.len(), found.on_their_way.len()), (2, 0));
    assert!(a.0.applied.read().sum_some(1).is_none(), "nobody sums while nobody compares");
}

#[tokio::test(start_paused = true)]
async fn only_keys_that_both_hold_are_compared() {
    let (mut a, mut b, mut c) = (Site::new("a", 1), Site::new("b", 2), Site::new("c", 3));
    b.interest = Interest::new(["x"]).expect("a prefix");
    c.interest = Interest::new(["y"]).expect("a prefix");
    let a = a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = b.open(Arc::new(MemDisk::new())).await.expect("opens");
    let c = c.open(Arc::new(MemDisk::new())).await.expect("opens");
    for key in ["x1", "x2", "y1"] {
        a.put(key, "v").await.expect("put");
    }
    ship(&a, &b, &mut 0).await;
    let found = a.comparisons().compare(&Near(b.clone())).await.expect("compared");
    assert_eq!((found.keys, found.differences.len(), found.on_their_way.len()), (2, 0, 0));
    assert!(b.lose_write(b"x2"));
    assert_eq!(
        keys(&a.comparisons().compare(&Near(b.clone())).await.expect("compared").differences).len(),
        1
    );
    assert_eq!(
        b.comparisons().compare(&Near(c)).await.expect_err("no common keys").kind(),
        ErrorKind::Conflict
    );
}

#[tokio::test(start_paused = true)]
async fn a_full_list_leaves_out_whole_ranges_and_the_next_one_brings_them() {
    let (mut a, mut b) = (Site::new("a", 1), Site::new("b", 2));
    (a.limits.reap_slots, b.limits.reap_slots) = (4_096, 4_096);
    let a = a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = b.open(Arc::new(MemDisk::new())).await.expect("opens");
    for batch in 0..40 {
        let key = |number: u32| format!("{:04}{}", batch * 20 + number, "-".repeat(3_000));
        let sets = (0..20).map(|number| crate::tree::Operation::Set(key(number).into(), "v".into()));
        a.commit(Batch::from_iter(sets)).await.expect("written");
    }
    let ranges = KeyRanges::for_keys(800);
    let terms = SumTerms { ranges, ..SumTerms::default() };
    let all: BTreeSet<u32> = (0..u32::try_from(ranges.count()).expect("few")).collect();
    let list = a.comparisons().list_ranges(&terms, &all).await.expect("listed");
    assert!(!list.ranges.is_empty() && list.ranges.len() < all.len() && list.rows.len() < 400);
    assert!(list.rows.iter().all(|row| list.ranges.contains(&ranges.of(&row.key))));
    // All of a is on its way to b.
    let found = a.comparisons().compare(&Near(b)).await.expect("compared");
    assert!(found.differences.is_empty());
    let (seen, left_out) = (found.on_their_way.len(), usize::try_from(found.left_out).expect("few"));
    assert!(seen > list.rows.len() * 3 / 2, "{seen} keys, {} in a list", list.rows.len());
    assert!((700..900).contains(&(seen + left_out)), "{seen} and {left_out}");
}

/// A tree that lists once, and rests for long then.
struct Tired(Near, std::sync::atomic::AtomicBool);

#[async_trait]
impl Replica for Tired {
    fn site(&self) -> &ClusterId {
        self.0.site()
    }

    async fn range_sums(&self, terms: &SumTerms) -> Result<RangeSums, Error> {
        self.0.range_sums(terms).await
    }

    async fn list_ranges(&self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<Listing, Error> {
        if self.1.swap(true, std::sync::atomic::Ordering::Relaxed) {
            return Err(Error::new(ErrorKind::Busy, "it rests"));
        }
        self.0.list_ranges(terms, ranges).await
    }
}

#[tokio::test(start_paused = true)]
async fn what_was_found_is_told_though_nobody_may_look_again() {
    let (mut a, mut b) = (Site::new("a", 1), Site::new("b", 2));
    let a = a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = b.open(Arc::new(MemDisk::new())).await.expect("opens");
    for number in 0..9 {
        a.put(format!("k{number}"), "v").await.expect("put");
    }
    ship(&a, &b, &mut 0).await;
    assert!(b.lose_write(b"k3"));
    a.put("newer", "v").await.expect("put");
    let found = a.comparisons().compare(&Tired(Near(b), false.into())).await.expect("compared");
    assert_eq!(keys(&found.differences), [("k3".to_owned(), "different")]);
    assert_eq!(keys(&found.on_their_way), [("newer".to_owned(), "on its way")]);
}

#[tokio::test(start_paused = true)]
async fn renewed_values_are_compared_and_repaired_after_their_first_deadline() {
    let (mut a, mut b) = (Site::new("a", 1), Site::new("b", 2));
    let a = a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = b.open(Arc::new(MemDisk::new())).await.expect("opens");
    for key in ["expired", "extended", "lost", "persisted"] {
        a.put_with(key, "v", PutOptions::ttl(Duration::from_secs(5))).await.expect("put");
    }
    for key in ["extended", "lost"] {
        a.expire(key, Duration::from_hours(24)).await.expect("extended");
    }
    a.persist("persisted").await.expect("persisted");
    ship(&a, &b, &mut 0).await;
    tokio::time::sleep(Duration::from_secs(6)).await;
    let peer = Near(b.clone());
    assert!(b.lose_key(b"expired"));
    let found = a.comparisons().compare(&peer).await.expect("compared");
    assert_eq!((found.differences, found.on_their_way, found.left_out), (vec![], vec![], 0));
    assert_eq!(a.digest().digest, b.digest().digest);

    assert!(b.flip_value(b"extended") && b.flip_value(b"persisted") && b.lose_key(b"lost"));
    assert_ne!(a.digest().digest, b.digest().digest);
    let damaged = [("extended", "corrupt"), ("lost", "different"), ("persisted", "corrupt")];
    let found = a.comparisons().compare(&peer).await.expect("compared");
    assert_eq!(keys(&found.differences), damaged.map(|(key, reason)| (key.to_owned(), reason)));
    let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
    let report =
        b.comparisons().repair_from(&Near(a.clone()), &options, &BTreeSet::new()).await.expect("repaired");
    assert_eq!((report.count(RepairOutcome::Repaired), b.digest().digest), (3, a.digest().digest));
    assert_eq!(b.get("lost"), a.get("lost"));
}

#[tokio::test(start_paused = true)]
async fn a_value_that_a_range_delete_failed_to_remove_is_a_difference() {
    let (mut a, mut b) = (Site::new("a", 1), Site::new("b", 2));
    let a = a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = b.open(Arc::new(MemDisk::new())).await.expect("opens");
    let mut sent = 0;
    a.put("k1", "v").await.expect("put");
    ship(&a, &b, &mut sent).await;
    let revert = b.save_entry(b"k1").expect("an entry");
    a.delete_range("k", "l").await.expect("deleted");
    ship(&a, &b, &mut sent).await;
    revert();
    let found = a.comparisons().compare(&Near(b)).await.expect("compared");
    assert_eq!(keys(&found.differences), [("k1".to_owned(), "different")]);
}

/// A peer whose listings say whose writes it refuses, as they do on a link.
struct Marking(Near);

#[async_trait]
impl Replica for Marking {
    fn site(&self) -> &ClusterId {
        self.0.site()
    }

    async fn range_sums(&self, terms: &SumTerms) -> Result<RangeSums, Error> {
        self.0.range_sums(terms).await
    }

    async fn list_ranges(&self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<Listing, Error> {
        let mut listing = self.0.list_ranges(terms, ranges).await?;
        self.0.0.comparisons().mark_refusals(&mut listing);
        Ok(listing)
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_key_is_found_although_the_sites_have_different_heartbeats_of_a_retired_site() {
    let (mut a, mut b) = (Site::new("a", 1), Site::new("b", 2));
    let a = a.open(Arc::new(MemDisk::new())).await.expect("opens");
    let b = b.open(Arc::new(MemDisk::new())).await.expect("opens");
    let (retired, version) = (ClusterId::new("c").expect("a name"), a.put("k", "v").await.expect("put"));
    ship(&a, &b, &mut 0).await;
    a.advance(b.identity().origin(), version.hlc);
    b.advance(retired.tag(), version.hlc);
    for tree in [&a, &b] {
        tree.declare_members(Members { sealed: [retired.clone()].into(), ..Members::default() });
    }
    b.0.applied.write().raise_reaped(version.hlc);
    assert!(b.lose_key(b"k"));
    let found = a.comparisons().compare(&Marking(Near(b))).await.expect("compared");
    assert_eq!(keys(&found.differences), [("k".to_owned(), "deleted_or_lost")]);
}
