//! Compares the conflicts that a reader returns with a model that knows what each writer had seen, and with the count.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::contract::ApplyTarget;
use crate::disk::MemDisk;
use crate::id::OriginTag;
use crate::limits::MemoryBound;
use crate::random::Random;
use crate::record::{Kind, ReadyGroup};
use crate::testing::Seeds;
use crate::tree::store::State;
use crate::tree::tests::{Site, ready_groups};

/// A tree whose groups the test delivers by hand, in any order between origins.
struct Replica {
    site: Site,
    disk: MemDisk,
    tree: Tree,
    /// How many groups it has received from each origin.
    received: std::collections::BTreeMap<OriginTag, usize>,
}

impl Replica {
    async fn new(name: &'static str, seed: u64) -> Self {
        Self::of(Site::new(name, seed)).await
    }

    async fn of(mut site: Site) -> Self {
        let disk = MemDisk::new();
        site.limits.snapshot_log_bytes = u64::MAX;
        site.limits.snapshot_bytes_per_second = 0;
        let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
        Self { site, disk, tree, received: std::collections::BTreeMap::new() }
    }

    /// Applies up to `most` new groups of `sender`, and returns their versions.
    async fn receive(&mut self, sender: &Tree, most: usize) -> Vec<Version> {
        let identity = sender.identity();
        self.tree.enroll(&identity.cluster, identity.incarnation).await.expect("known");
        let own = |group: &ReadyGroup| group.blocks[0].0.origin() == identity.origin();
        let received = self.received.entry(identity.origin()).or_default();
        let mut versions = Vec::new();
        for group in ready_groups(sender).await.into_iter().filter(own).skip(*received).take(most) {
            versions.push(Version { hlc: group.blocks[0].0.first_hlc(), origin: group.origin });
            ApplyTarget::apply(&self.tree, vec![group]).await.expect("applied");
            *received += 1;
        }
        versions
    }
}

async fn read_all(mut conflicts: Conflicts) -> Vec<Conflict> {
    let mut all = Vec::new();
    while let ConflictEvent::Conflict(conflict) = conflicts.next().await.expect("readable") {
        all.push(*conflict);
    }
    all
}

/// Returns the key, the losing version and the winning version of each conflict.
fn outcomes(conflicts: &[Conflict]) -> Vec<(Bytes, Version, Version)> {
    conflicts.iter().map(|conflict| (conflict.key.clone(), conflict.lost.version, conflict.winner)).collect()
}

/// Returns the number of conflicts that a state counts when it applies the tree's log.
async fn counted(tree: &Tree) -> u64 {
    let identity = tree.identity();
    let (mut state, mut next, mut count) = (State::new(identity.origin(), identity.partitions), Lsn::ZERO, 0);
    while next < tree.bounds().next {
        let batch = tree.read_batch(next, STEP_BYTES).await.expect("readable").expect("retained");
        count += batch
            .groups()
            .iter()
            .map(|group| state.apply(group, |_| identity.incarnation).conflicts)
            .sum::<u64>();
        next = batch.end().lsn;
    }
    count
}

#[tokio::test(start_paused = true)]
async fn both_sites_show_the_same_loser_also_after_a_restart() {
    let (mut a, mut b) = (Replica::new("a", 1).await, Replica::new("b", 2).await);
    let lost = a.tree.put("k", "first").await.expect("put");
    tokio::time::sleep(Duration::from_secs(1)).await;
    let won = b.tree.put("k", "second").await.expect("put");
    let live = a.tree.conflicts(Start::Now);
    a.receive(&b.tree, 9).await;
    b.receive(&a.tree, 9).await;
    assert_eq!(
        outcomes(&read_all(live).await),
        [(Bytes::from("k"), lost, won)],
        "the loser precedes the start"
    );
    b.tree.put("k", "after both").await.expect("put");
    a.receive(&b.tree, 9).await;
    for replica in [&mut a, &mut b] {
        replica.tree.snapshot().await.expect("written");
        let tree = replica.site.open(Arc::new(replica.disk.crash(1))).await.expect("opens");
        let shown = read_all(tree.conflicts(Start::Beginning)).await;
        assert_eq!(outcomes(&shown), [(Bytes::from("k"), lost, won)], "on {}", replica.site.name);
        assert_eq!((shown[0].lost.kind, &shown[0].lost.value[..]), (Kind::Set, &b"first"[..]));
        assert_eq!(read_all(tree.conflicts(Start::At(shown[0].cursor))).await, []);
        let foreign = Cursor { lsn: Lsn::new(99), ..shown[0].cursor };
        let error = tree.conflicts(Start::At(foreign)).next().await.expect_err("past the end");
        assert_eq!(error.kind(), ErrorKind::Conflict);
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_that_arrives_after_the_write_that_overwrote_it_is_no_conflict() {
    let (a, mut b, mut c) =
        (Replica::new("a", 1).await, Replica::new("b", 2).await, Replica::new("c", 3).await);
    a.tree.put("k", "cause").await.expect("put");
    b.receive(&a.tree, 9).await;
    b.tree.put("k", "effect").await.expect("put");
    c.receive(&b.tree, 9).await;
    c.receive(&a.tree, 9).await;
    assert_eq!((read_all(c.tree.conflicts(Start::Beginning)).await, counted(&c.tree).await), (vec![], 0));
}

#[tokio::test(start_paused = true)]
async fn a_loser_is_shown_although_the_winner_was_trimmed() {
    let (a, mut b) = (Replica::new("a", 1).await, Replica::new("b", 2).await);
    let lost = a.tree.put("k", "first").await.expect("put");
    tokio::time::sleep(Duration::from_secs(1)).await;
    let won = b.tree.put("k", "second").await.expect("put");
    for key in 0..200 {
        b.tree.put(format!("filler {key}"), vec![b'v'; 100]).await.expect("put");
    }
    let overtaken = b.tree.conflicts(Start::Beginning);
    for _ in 0..2 {
        b.tree.snapshot().await.expect("written");
    }
    b.tree.trim(b.tree.checkpoint()).await.expect("trimmed");
    assert!(b.tree.bounds().first > Lsn::ZERO);
    b.receive(&a.tree, 9).await;
    assert_eq!(outcomes(&read_all(overtaken).await), [(Bytes::from("k"), lost, won)]);
}

#[tokio::test(start_paused = true)]
async fn a_reader_keeps_fewer_keys_when_memory_is_short() {
    static USED: AtomicU64 = AtomicU64::new(0);
    let memory = Arc::new(MemoryBound::new(1 << 30, || Some(USED.load(Ordering::Relaxed))));
    let mut site = Site::new("b", 2);
    site.limits.memory = memory.clone();
    let (a, mut b) = (Replica::new("a", 1).await, Replica::of(site).await);
    for number in 0..100 {
        b.tree.put(format!("{number:03000}"), "v").await.expect("put");
    }
    a.tree.delete_range("0", "1").await.expect("deleted");
    b.receive(&a.tree, 9).await;
    // Reads to the end, and returns the number of conflicts and whether the reader keeps more than the minimum.
    let read = async |mut reader: Conflicts| {
        let mut count = 0;
        while let ConflictEvent::Conflict(_) = reader.next().await? {
            count += 1;
        }
        Ok::<_, Error>((count, reader.finder.bytes() > LEAST_MEMORY_BYTES))
    };
    assert_eq!(read(b.tree.conflicts(Start::Beginning)).await.expect("readable"), (100, true));

    USED.store(1 << 30, Ordering::Relaxed);
    memory.look();
    let in_steps = |memory_bytes| {
        let reader = b.tree.feed_in_steps(b.tree.cursor_at(Lsn::ZERO), 200);
        Conflicts { memory_bytes, reader, ..b.tree.conflicts(Start::Beginning) }
    };
    assert_eq!(read(in_steps(MEMORY_BYTES)).await.expect("readable"), (100, false));
    assert!(read(in_steps(LEAST_MEMORY_BYTES)).await.is_err_and(|error| error.is_memory_full()));
}

/// A write of the model.
struct ModelWrite {
    version: Version,
    kind: Kind,
    keys: std::ops::Range<u8>,
    /// The writes that its site had at the time.
    seen: BTreeSet<Version>,
}

/// Returns the conflicts of a site that received the writes in the order of `arrivals`.
fn expected(writes: &[ModelWrite], arrivals: &[Version]) -> Vec<(Bytes, Version, Version)> {
    let arrived: Vec<&ModelWrite> = arrivals
        .iter()
        .map(|version| writes.iter().find(|write| write.version == *version).expect("written"))
        .collect();
    let mut conflicts = Vec::new();
    for (at, write) in arrived.iter().enumerate() {
        for key in write.keys.clone() {
            let earlier = arrived[..at].iter().filter(|other| other.keys.contains(&key));
            let Some(latest) = earlier.max_by_key(|other| other.version) else { continue };
            let concurrent = !write.seen.contains(&latest.version) && !latest.seen.contains(&write.version);
            if concurrent && (write.kind != Kind::DeleteRange || latest.kind == Kind::Set) {
                let (one, other) = (write.version, latest.version);
                conflicts.push((Bytes::from(vec![key]), one.min(other), one.max(other)));
            }
        }
    }
    conflicts
}

#[tokio::test(start_paused = true)]
async fn the_reader_and_the_count_match_the_model_for_any_order_and_any_memory() {
    let mut total = 0;
    // With seed 136, a key survives a range delete and is then forgotten.
    for seed in [136].into_iter().chain(Seeds::fixed("the_reader_and_the_count_match_the_model", 6)) {
        let random = Random::from_seed(seed);
        let below = |bound: u8| u8::try_from(random.below(bound.into())).expect("small");
        let mut replicas =
            [Replica::new("a", 1).await, Replica::new("b", 2).await, Replica::new("c", 3).await];
        let (mut writes, mut arrivals) = (Vec::new(), [Vec::new(), Vec::new(), Vec::new()]);
        for step in 0..120 {
            let (at, key) = (usize::from(below(3)), below(6));
            let tree = replicas[at].tree.clone();
            let (kind, end, written) = match below(10) {
                0..=3 => (Kind::Set, key + 1, tree.put(vec![key], step.to_string()).await),
                4 => (Kind::Delete, key + 1, tree.delete(vec![key]).await),
                5 => (Kind::DeleteRange, key + 3, tree.delete_range(vec![key], vec![key + 3]).await),
                _ => {
                    let sender = replicas[(at + 1 + usize::from(below(2))) % 3].tree.clone();
                    arrivals[at].extend(replicas[at].receive(&sender, 1 + usize::from(below(6))).await);
                    continue;
                }
            };
            let (version, seen) = (written.expect("written"), arrivals[at].iter().copied().collect());
            writes.push(ModelWrite { version, kind, keys: key..end, seen });
            arrivals[at].push(version);
        }
        for (Replica { tree, site, .. }, arrivals) in replicas.iter().zip(&arrivals) {
            let (expected, context) =
                (expected(&writes, arrivals), format!("seed {seed}, site {}", site.name));
            assert_eq!(counted(tree).await, expected.len() as u64, "{context}: the count");
            for memory_bytes in [MEMORY_BYTES, 600, 0] {
                let reader = tree.feed_in_steps(tree.cursor_at(Lsn::ZERO), 200);
                let shown =
                    read_all(Conflicts { memory_bytes, reader, ..tree.conflicts(Start::Beginning) }).await;
                assert_eq!(outcomes(&shown), expected, "{context}: with {memory_bytes} bytes");
                let Some(middle) = shown.get(shown.len() / 2) else { continue };
                let rest =
                    read_all(Conflicts { memory_bytes, ..tree.conflicts(Start::At(middle.cursor)) }).await;
                assert!(
                    rest.ends_with(&shown[shown.len() / 2 + 1..]),
                    "{context}: resuming skips a conflict"
                );
            }
            total += expected.len();
        }
    }
    assert!(total > 0, "no write lost");
}
