//! Tests the pages of a tree whose merged values lie between plain values and tombstones.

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
