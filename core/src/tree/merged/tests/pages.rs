//! Tests the pages of a tree whose merged values lie between plain values, tombstones and expired values.

use super::*;
use crate::tree::store::SCANNED;

#[tokio::test(start_paused = true)]
async fn a_page_does_not_walk_the_tombstones_beyond_its_end() {
    const KEYS: usize = 2_000;
    let (_site, tree) = open("a", 1).await;
    let key = |number: usize| format!("k{number:04}").into_bytes();
    // Every key has a tombstone. Then most of them become counters, and a few become plain values.
    for number in 0..KEYS {
        tree.put(key(number), "old").await.expect("put");
        tree.delete(key(number)).await.expect("deleted");
        if number % 97 == 0 {
            tree.put(key(number), "new").await.expect("put");
        } else if number % 5 != 0 {
            tree.increment(key(number), 1).await.expect("counted");
        }
    }
    let expected: Vec<Vec<u8>> =
        (0..KEYS).filter(|number| number % 97 == 0 || number % 5 != 0).map(key).collect();
    for limits in [(50, usize::MAX), (usize::MAX, 300), (300, usize::MAX), (usize::MAX, usize::MAX)] {
        let (mut found, before) = (Vec::<Vec<u8>>::new(), SCANNED.get());
        loop {
            let page = tree.page(b"k", found.last().map(Vec::as_slice), limits);
            found.extend(page.rows.iter().map(|row| row.key.to_vec()));
            if !page.more {
                break;
            }
        }
        assert!(found == expected, "{limits:?}: {} of {} keys", found.len(), expected.len());
        let visited = SCANNED.get() - before;
        assert!((KEYS as u64..4 * KEYS as u64).contains(&visited), "{limits:?}: visited {visited} entries");
    }
}

fn job(number: u64) -> Vec<u8> {
    format!("job/{number:05}").into_bytes()
}

/// Returns a time that the test does not reach, so that only a scan's own `now` decides what has expired.
fn in_hours(tree: &Tree, hours: u64) -> u64 {
    (tree.0.clock.shown_millis() / 3_600_000 + 100 + hours) * 3_600_000
}

#[derive(Clone, Copy, Debug)]
enum Write {
    Put(Expiry),
    Increment,
    Add,
    Expire(Option<u64>),
    Delete,
}

async fn write_all(tree: &Tree, numbers: std::ops::Range<u64>, writes: &[Write]) {
    for number in numbers {
        for write in writes.iter().copied() {
            let key = job(number);
            let step = move |transaction: &mut Transaction<'_>| {
                // A write to a value of another type is refused, and changes nothing.
                let _ = match write {
                    Write::Put(expiry) => transaction.put(&key, b"1", expiry),
                    Write::Increment => transaction.increment(&key, 1).map(drop),
                    Write::Add => transaction.add(&key, b"member").map(drop),
                    Write::Expire(deadline) => transaction.expire(&key, deadline).map(drop),
                    Write::Delete => transaction.delete(&key).map(drop),
                };
                Ok(())
            };
            tree.transact(step).await.expect("written");
        }
    }
}

fn keys_at(tree: &Tree, after: Option<&[u8]>, rows: usize, now: u64) -> Vec<Vec<u8>> {
    tree.0.applied.prepare_scan(b"job/", after, (rows, usize::MAX), || now);
    let (found, _) = tree.0.applied.read().scan_visible(b"job/", after, (rows, usize::MAX), now);
    found.into_iter().map(|row| row.key.to_vec()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_page_does_not_walk_the_dead_keys_before_it_whatever_ended_them() {
    const DEAD: u64 = 9_000;
    for case in 0..5 {
        let (_site, tree) = open("a", 1).await;
        tree.declare_has_peers(true);
        let (deadline, now) = (in_hours(&tree, 1), in_hours(&tree, 2));
        let cases = [
            &[Write::Put(Expiry::At(deadline))][..],
            &[Write::Put(Expiry::Never), Write::Expire(Some(deadline))],
            &[Write::Increment, Write::Expire(Some(deadline))],
            &[Write::Increment, Write::Delete],
            &[Write::Add, Write::Delete],
        ];
        let writes = cases[case];
        write_all(&tree, 0..DEAD, writes).await;
        write_all(&tree, DEAD..DEAD + 1, &[Write::Put(Expiry::Never)]).await;
        let before = SCANNED.get();
        assert_eq!(keys_at(&tree, None, 1, now), [job(DEAD)], "{writes:?}");
        let visited = SCANNED.get() - before;
        assert!(visited < 200, "{writes:?}: visited {visited} keys");
    }
}

#[tokio::test(start_paused = true)]
async fn no_visible_key_is_jumped_over_whatever_is_written_and_wherever_the_clock_goes() {
    const KEYS: u64 = 1_500;
    for seed in 0..2 {
        let ((_site, tree), random) = (open("a", seed).await, Random::from_seed(seed));
        let times = [0, 1, 2, 3, 4].map(|hours| in_hours(&tree, hours));
        let time = || times[random.below(5) as usize];
        // Only a tree with this many dead keys is surveyed. They sort after the others.
        write_all(&tree, 50_000..58_200, &[Write::Put(Expiry::At(times[0]))]).await;
        write_all(&tree, 0..KEYS / 2, &[Write::Put(Expiry::At(times[1]))]).await;
        write_all(&tree, KEYS / 2..KEYS, &[Write::Increment, Write::Expire(Some(times[1]))]).await;
        for _ in 0..150 {
            let write = [
                Write::Put(Expiry::At(time())),
                Write::Put(Expiry::Never),
                Write::Increment,
                Write::Add,
                Write::Expire(Some(time())),
                Write::Expire(None),
                Write::Delete,
            ][random.below(7) as usize];
            let first = random.below(KEYS);
            write_all(&tree, first..first + 1, &[write]).await;
            let now = time();
            let is_visible = |key: &Vec<u8>| tree.0.applied.read().visible(key, || now).is_some();
            let expected = Vec::from_iter((0..KEYS).map(job).filter(is_visible));
            assert!(keys_at(&tree, None, usize::MAX, now) == expected, "seed {seed}, {write:?} of {first}");
            // Otherwise the stretches would soon be too short to be remembered.
            write_all(&tree, first..first + 1, &[Write::Expire(Some(times[1]))]).await;
        }
    }
}
