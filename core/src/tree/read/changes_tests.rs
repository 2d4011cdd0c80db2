//! Tests change readers that fall behind a trimmed log, are disconnected, and resume.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::contract::ChangeView;
use crate::disk::MemDisk;
use crate::error::ErrorDetail;
use crate::id::Version;
use crate::random::Random;
use crate::record::Kind;
use crate::tree::tests::Site;
use crate::tree::{Change, Changes, Event, Members, ReadPosition, ReapTerms, Start, Tree};

type Rows = BTreeMap<Bytes, (Bytes, Version)>;

fn site(seed: u64) -> Site {
    let mut site = Site::new("a", seed);
    site.limits.snapshot_log_bytes = u64::MAX;
    site.limits.snapshot_bytes_per_second = 0;
    site
}

fn held(tree: &Tree) -> Rows {
    tree.scan(b"", None, usize::MAX).into_iter().map(|row| (row.key, (row.value, row.version))).collect()
}

/// Lets the log forget all that opening the tree does not need.
async fn trim(tree: &Tree) {
    for _ in 0..2 {
        tree.snapshot().await.expect("written");
    }
    tree.trim(tree.checkpoint()).await.expect("trimmed");
}

/// A consumer that keeps a copy: it applies each change in turn, and knows nothing else.
#[derive(Default)]
struct Mirror {
    rows: Rows,
    told: usize,
    gaps: usize,
}

impl Mirror {
    fn apply(&mut self, seed: u64, change: &Change) {
        self.told += usize::from(change.dot.is_none());
        match change.kind {
            Kind::Set => {
                let row = (Bytes::copy_from_slice(&change.value), change.version);
                let last = self.rows.insert(Bytes::copy_from_slice(&change.key), row);
                let back = last.filter(|(_, last)| *last > change.version);
                assert_eq!(back, None, "seed {seed}: {:?} goes back", change.key);
            }
            Kind::Delete => _ = self.rows.remove(&change.key),
            Kind::DeleteRange => {
                let end = change.end_key.as_ref().expect("a range has an end");
                let range = (Bound::Included(&change.key), Bound::Excluded(end));
                let gone: Vec<Bytes> =
                    self.rows.range::<Bytes, _>(range).map(|(key, _)| key.clone()).collect();
                gone.iter().for_each(|key| _ = self.rows.remove(key));
                self.gaps += usize::from(change.dot.is_none());
            }
            Kind::Mark => panic!("maintenance is left out"),
        }
    }

    /// Reads until there is nothing more.
    async fn catch_up(&mut self, seed: u64, reading: &mut Changes) {
        while let Some(event) = next(seed, reading).await {
            if let Event::Change(change) = event {
                self.apply(seed, &change);
            }
        }
    }
}

/// The next event; None if none comes.
async fn next(seed: u64, reading: &mut Changes) -> Option<Event> {
    let event = tokio::time::timeout(Duration::from_secs(2), reading.next()).await.ok()?;
    Some(event.unwrap_or_else(|error| panic!("seed {seed}: {error}")))
}

#[tokio::test(start_paused = true)]
async fn from_the_beginning_brings_every_key_though_the_log_was_trimmed() {
    let mut site = site(1);
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    for key in 0..200 {
        tree.put(format!("k{key:03}"), vec![b'v'; 100]).await.expect("put");
    }
    trim(&tree).await;
    assert!(tree.bounds().first.get() > 50, "{:?}", tree.bounds());
    tree.put("k007", "again").await.expect("put");
    let (mut mirror, mut reading) = (Mirror::default(), tree.changes(Start::Beginning));
    let Event::Change(first) = reading.next().await.expect("a row") else { panic!("a row comes first") };
    assert_eq!((&first.key[..], first.dot), (&b"k000"[..], None));
    let mut anew = tree.changes(Start::At(first.cursor));
    mirror.catch_up(1, &mut anew).await;
    assert_eq!(mirror.rows, held(&tree), "the cursor of a row begins the rows anew");
    assert_eq!(mirror.gaps, 0, "who has nothing has nothing to drop");
    let mut rest = Mirror::default();
    rest.apply(1, &first);
    rest.catch_up(1, &mut tree.changes_from(reading.position().clone())).await;
    assert_eq!(rest.rows, held(&tree));
    assert_eq!(rest.told, mirror.told, "its position goes on behind it");
}

#[tokio::test(start_paused = true)]
async fn the_deleted_ranges_among_snapshot_rows_do_not_show_the_keys_of_streams() {
    let (mut here, mut there) = (site(1), Site::new("b", 2));
    let tree = here.open(Arc::new(MemDisk::new())).await.expect("opens");
    let sender = there.open(Arc::new(MemDisk::new())).await.expect("opens");
    tree.put("k", "v").await.expect("put");
    for item in 0..20 {
        tree.stream("mail").append(item.to_string()).await.expect("appended");
    }
    tree.put(&b"\xff\xff"[..], "after the streams").await.expect("put");
    let mut reading = tree.changes(Start::Now);
    crate::tree::replication::seed::tests::seed(&tree, &sender).await.expect("seeded");
    let mut starts = Vec::new();
    while let Some(Event::Change(change)) = next(1, &mut reading).await {
        starts.push(change.key);
    }
    assert_eq!(starts, [&b"\0"[..], b"k", b"k\0", b"\xff\xff", b"\xff\xff\0"]);
}

#[tokio::test(start_paused = true)]
async fn a_page_with_a_limit_of_zero_advances() {
    let mut site = site(1);
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    for key in ["a", "b"] {
        tree.put(key, "v").await.expect("put");
    }
    for limits in [(0, 100), (100, 0), (0, 0)] {
        let first = tree.fetch_page(b"", None, limits).await.expect("read");
        let second = tree.page(b"", Some(b"a"), limits);
        assert_eq!((first.rows.len(), first.more, second.rows.len(), second.more), (1, true, 1, false));
    }
}

/// Readers stop, are cut off anywhere and come back by the text of their position, while the tree is written, trimmed, reaped
/// and opened again. Their copies end as the tree.
#[tokio::test(start_paused = true)]
async fn a_copy_that_follows_the_changes_is_what_the_tree_holds_whatever_the_log_forgot() {
    let (mut told, mut gaps, mut within) = (0, 0, 0);
    for seed in 0..120 {
        let (mut site, mut disk, random) = (site(seed), MemDisk::new(), Random::from_seed(seed));
        let mut tree = site.open(Arc::new(disk.clone())).await.expect("opens");
        let (mut mirror, mut reading) = (Mirror::default(), Some(tree.changes(Start::Beginning)));
        let mut position = reading.as_ref().expect("reads").position().to_string();
        for step in 0..250_u64 {
            let key = format!("k{:02}", random.below(40));
            match random.below(20) {
                0..=7 => _ = tree.put(key, format!("{step} ").repeat(30)).await.expect("put"),
                8 | 9 => _ = tree.delete(key).await.expect("deleted"),
                10 => _ = tree.delete_range(key.clone(), format!("{key}~")).await.expect("deleted"),
                11 => trim(&tree).await,
                12 => {
                    tree.declare_members(Members::default());
                    tokio::time::sleep(Duration::from_millis(random.below(30))).await;
                    tree.reap(&ReapTerms::default()).await.expect("reaped");
                }
                13 => reading = None,
                14 if random.chance(0.2) => {
                    (reading, disk) = (None, disk.crash(step));
                    drop(tree);
                    tree = site.open(Arc::new(disk.clone())).await.expect("opens");
                }
                _ => {
                    let resumed: ReadPosition = position.parse().expect("its own text");
                    within += usize::from(reading.is_none() && resumed.rows.is_some());
                    let reading = reading.get_or_insert_with(|| tree.changes_from(resumed));
                    for _ in 0..random.below(12) {
                        match next(seed, reading).await {
                            Some(Event::Change(change)) => mirror.apply(seed, &change),
                            Some(Event::Resolved { .. }) => {}
                            None => break,
                        }
                        position = reading.position().to_string();
                    }
                }
            }
        }
        let resumed = position.parse().expect("its own text");
        let mut reading = reading.unwrap_or_else(|| tree.changes_from(resumed));
        mirror.catch_up(seed, &mut reading).await;
        assert_eq!(mirror.rows, held(&tree), "seed {seed}");
        (told, gaps) = (told + mirror.told, gaps + mirror.gaps);
    }
    assert!(told > 300 && gaps > 100 && within > 5, "{told} rows, {gaps} gaps, {within} cuts within rows");
}

/// Reads like a format without ranges, into the set of keys `copy`. Returns `false` if the reader was refused.
async fn follow_keys(tree: &Tree, reading: &mut Changes, copy: &mut BTreeSet<Bytes>) -> bool {
    loop {
        match tokio::time::timeout(Duration::from_secs(2), reading.next()).await {
            Err(_) => return true,
            Ok(Err(error)) => {
                assert_eq!(error.detail(), Some(ErrorDetail::FellOff), "{error}");
                return false;
            }
            Ok(Ok(Event::Resolved { .. })) => {}
            Ok(Ok(Event::Change(change))) => match change.kind {
                Kind::Set if !tree.is_forgotten(&change) => _ = copy.insert(change.key),
                Kind::DeleteRange => {
                    let removed = tree.removed(&change, None, usize::MAX);
                    copy.retain(|key| !removed.contains(key));
                }
                _ => _ = copy.remove(&change.key),
            },
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_reader_without_ranges_gets_every_delete_or_is_refused() {
    let (mut resumed, mut refused) = (0, 0);
    for seed in 0..20 {
        let (mut site, random) = (site(seed), Random::from_seed(seed));
        let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
        tree.declare_members(Members::default());
        let (mut position, mut copy) = (tree.changes(Start::Beginning).position().clone(), BTreeSet::new());
        let mut has_reaped = false;
        for _ in 0..120 {
            let key = format!("k{}", random.below(9));
            match random.below(14) {
                0..=6 => _ = tree.put(key, vec![b'v'; 400]).await.expect("put"),
                7 => _ = tree.delete(key).await.expect("deleted"),
                8 | 9 => _ = tree.delete_range(key, "l").await.expect("deleted"),
                10 => trim(&tree).await,
                11 => {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    tree.reap(&ReapTerms::default()).await.expect("reaped");
                    has_reaped = true;
                }
                _ => {
                    let mut reading = tree.changes_from(position).without_ranges();
                    if follow_keys(&tree, &mut reading, &mut copy).await {
                        resumed += 1;
                    } else {
                        assert!(has_reaped, "seed {seed}: nothing was forgotten");
                        refused += 1;
                        (reading, copy) = (tree.changes(Start::Beginning).without_ranges(), BTreeSet::new());
                        assert!(
                            follow_keys(&tree, &mut reading, &mut copy).await,
                            "seed {seed}: from the beginning"
                        );
                    }
                    assert_eq!(copy, held(&tree).into_keys().collect(), "seed {seed}");
                    (position, has_reaped) = (reading.position().clone(), false);
                }
            }
        }
    }
    assert!(resumed > 0 && refused > 0, "{resumed} readers resumed, and {refused} were refused");
}

#[tokio::test(start_paused = true)]
async fn a_reader_without_ranges_follows_a_seed_only_if_it_is_connected() {
    let (mut here, mut there) = (site(1), Site::new("b", 2));
    let tree = here.open(Arc::new(MemDisk::new())).await.expect("opens");
    let sender = there.open(Arc::new(MemDisk::new())).await.expect("opens");
    tree.put("own", "v").await.expect("put");
    sender.put("seeded", "v").await.expect("put");
    let (mut connected, mut copy) = (tree.changes(Start::Now).without_ranges(), BTreeSet::new());
    let away = connected.position().clone();
    crate::tree::replication::seed::tests::seed(&tree, &sender).await.expect("seeded");
    assert!(follow_keys(&tree, &mut connected, &mut copy).await);
    assert_eq!(copy, held(&tree).into_keys().collect());
    assert!(!follow_keys(&tree, &mut tree.changes_from(away).without_ranges(), &mut copy).await);
}
