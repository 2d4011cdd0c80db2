//! Tests digests that are computed in steps while the tree accepts writes.

use crate::tree::Batch;
use std::sync::Arc;
use std::time::Duration;

use crate::disk::MemDisk;
use crate::random::Random;
use crate::tree::lifecycle::reaping::ReapTerms;
use crate::tree::store::Graves;
use crate::tree::tests::Site;
use crate::tree::{Members, Operation, PutOptions, Tree};

async fn write(tree: &Tree, random: &Random) {
    let key = format!("k{:03}", random.below(200));
    match random.below(12) {
        0..=3 => _ = tree.put(key, vec![7; random.below(20) as usize]).await.expect("put"),
        4 | 5 => _ = tree.delete(key).await.expect("deleted"),
        6 => _ = tree.delete_range(key.clone(), format!("{}~", &key[..3])).await,
        7 | 8 => {
            let ttl = PutOptions::ttl(Duration::from_millis(1 + random.below(40)));
            tree.put_with(key.clone(), "short", ttl).await.expect("put");
            if random.chance(0.4) {
                tree.expire(key, Duration::from_millis(40 + random.below(100))).await.expect("extended");
            }
        }
        9 => _ = tree.persist(key).await.expect("persisted"),
        _ => {
            let sets = (0..5).map(|at| Operation::Set(format!("{key}{at}").into(), "v".into()));
            tree.commit(Batch::from_iter(sets)).await.expect("written");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_digest_in_steps_is_that_of_its_last_moment_whatever_is_written_and_reaped_meanwhile() {
    let (mut went, mut most_steps) = (Graves::default(), 0);
    for seed in 0..60 {
        let (mut site, random) = (Site::new("a", seed), Random::from_seed(seed));
        site.limits.snapshot_log_bytes = u64::MAX;
        site.limits.reap_slots = 16;
        let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
        tree.declare_members(Members::default());
        for _ in 0..6 {
            for _ in 0..40 {
                write(&tree, &random).await;
            }
            tokio::time::sleep(Duration::from_millis(random.below(30))).await;
            let now = tree.0.clock.wall_millis();
            tree.0.applied.read().begin_digest(now);
            for steps in 1.. {
                let digest = {
                    let state = tree.0.applied.read();
                    state.digest_some(7).map(|digest| (digest, state.digest(now)))
                };
                if let Some((digest, whole)) = digest {
                    assert_eq!(digest, whole, "seed {seed}, {steps} steps");
                    most_steps = most_steps.max(steps);
                    break;
                }
                write(&tree, &random).await;
                if random.chance(0.1) {
                    went += tree.reap(&ReapTerms::default()).await.expect("reaped").gone;
                }
            }
            let (digest, now) = (tree.digest(), tree.0.clock.wall_millis());
            let whole = tree.0.applied.read().digest(now);
            assert_eq!(digest.digest, whole, "seed {seed}: nobody writes");
        }
    }
    assert!(most_steps > 20 && went.tombstones > 100 && went.expired > 20, "{most_steps}, {went:?}");
}

#[tokio::test(start_paused = true)]
async fn a_digest_looks_at_few_entries_under_one_lock_and_at_fewer_large_ones() {
    let tree = Site::new("a", 1).open(Arc::new(MemDisk::new())).await.expect("opens");
    for at in 0..40 {
        let sets = (0..20).map(|key| Operation::Set(format!("{at}/{key}").into(), "v".into()));
        tree.commit(Batch::from_iter(sets)).await.expect("written");
    }
    let steps = |most| {
        let state = tree.0.applied.read();
        state.begin_digest(0);
        1 + std::iter::repeat_with(|| state.digest_some(most)).take_while(Option::is_none).count()
    };
    assert_eq!((steps(100), steps(usize::MAX)), (8, 1));
    let larger = crate::tree::store::DIGEST_STEP_BYTES / 2;
    for at in 0..4 {
        let (key, value) = (format!("large {at}"), vec![1; larger]);
        let version =
            crate::id::Version { hlc: crate::id::Hlc::new(1), origin: crate::id::OriginTag::new(1) };
        let fresh = crate::tree::store::NewEntry::new(
            key.as_bytes(),
            Some(&value),
            None,
            version,
            crate::id::Lsn::ZERO,
        );
        tree.0.applied.write().overwrite(&fresh);
    }
    assert_eq!(steps(usize::MAX), 2, "two of half the bound, and two");
}
