//! Tests conditional writes. No update is lost, and a rejection is based only on durable writes.

use super::*;
use crate::error::{Error, ErrorDetail};
use crate::id::Version;

const ABSENT: Condition = Condition::Absent;

fn has_failed<T>(written: &Result<T, Error>) -> bool {
    written.as_ref().is_err_and(|error| error.detail() == Some(ErrorDetail::ConditionFailed))
}

#[tokio::test(start_paused = true)]
async fn a_write_happens_only_if_what_it_asks_for_holds() {
    let (mut site, disk) = (Site::new("a", 1), MemDisk::new());
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    let first = tree.put_if("k", "1", ABSENT).await.expect("it is absent");
    let value = |value: &'static str| Condition::Value(value.into());
    for broken in [ABSENT, value("2"), Condition::Version(Version { hlc: Hlc::new(1), ..first })] {
        assert!(has_failed(&tree.put_if("k", "x", broken.clone()).await), "{broken:?}");
    }
    for broken in [Condition::Present, value(""), Condition::Version(first)] {
        assert!(has_failed(&tree.put_if("other", "x", broken.clone()).await), "{broken:?}");
    }
    let second = tree.put_if("k", "2", Condition::Version(first)).await.expect("nobody wrote since");
    tree.put_if("k", "3", value("2")).await.expect("it has that value");
    assert!(has_failed(&tree.put_if("k", "x", Condition::Version(second)).await));

    // All conditions, on keys that the batch need not write; all operations or none.
    let guarded = |keys: &[&'static str]| {
        let mut batch: Batch = keys.iter().map(|key| Operation::Set((*key).into(), "b".into())).collect();
        batch.require("k", value("3")).require("lock", ABSENT);
        batch
    };
    tree.commit(guarded(&["lock", "x"])).await.expect("both hold");
    assert!(has_failed(&tree.commit(guarded(&["y"])).await));
    assert_eq!(tree.get("y"), None);
    assert_eq!(tree.commit_strictly(Batch::new()).await.expect_err("empty").kind(), ErrorKind::Invalid);

    let brief = PutOptions::ttl(Duration::from_millis(5));
    tree.put_with("brief", "1", brief).await.expect("written");
    assert!(has_failed(&tree.put_if("brief", "2", ABSENT).await));
    tokio::time::sleep(Duration::from_millis(10)).await;
    tree.put_if("brief", "2", ABSENT).await.expect("an expired value is not there");
}

#[tokio::test(start_paused = true)]
async fn of_writes_that_ask_for_the_same_one_happens_whatever_is_written_beside_them() {
    for seed in 0..40 {
        let (mut site, disk) = (Site::new("a", seed), MemDisk::new());
        let tree = site.open(Arc::new(disk)).await.expect("opens");
        let random = Random::from_seed(seed);
        for round in 0..20 {
            let key = format!("k{round}");
            let held = random.chance(0.5);
            let before = async {
                if held {
                    tree.put(key.clone(), "before").await.expect("written");
                }
            };
            let asking = (0..8).map(|n| tree.put_if(key.clone(), format!("{n}"), ABSENT));
            let beside = (0..4).map(|n| tree.put(format!("beside{n}"), "1"));
            let (asked, written, ()) =
                tokio::join!(futures::future::join_all(asking), futures::future::join_all(beside), before);
            assert!(written.iter().all(Result::is_ok));
            let won: Vec<_> = asked.iter().filter_map(|written| written.as_ref().ok()).collect();
            assert!(asked.iter().all(|written| written.is_ok() || has_failed(written)), "{asked:?}");
            let value = tree.get(&key).expect("it has a value");
            // The plain write may come before them, and then none of them happens, or after the one that does.
            assert!(won.len() == 1 || held && won.is_empty(), "seed {seed}: {} of them", won.len());
            assert!(held || value.version == *won[0]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_fails_with_the_write_that_it_rests_on() {
    let (mut site, disk, faults) = (Site::new("a", 3), MemDisk::new(), DiskFaults::from_seed(3));
    let tree = site.open(Arc::new(FaultyDisk::over_memory(disk, faults.clone()))).await.expect("opens");
    tree.put("first", "1").await.expect("written");
    faults.fail_nth(DiskOperation::Sync, 1);
    let (written, asked) = tokio::join!(tree.put("k", "1"), tree.put_if("k", "2", ABSENT));
    written.expect_err("the disk failed");
    let error = asked.expect_err("so did what the answer would rest on");
    assert_ne!(error.detail(), Some(ErrorDetail::ConditionFailed), "{error}");
}

/// Adds one, as often as it takes. Answers whether that is known to have happened.
async fn increment(tree: &Tree, key: &str) -> Result<(), Error> {
    loop {
        let found = tree.get(key);
        let (count, condition) = match &found {
            Some(found) => {
                let count = std::str::from_utf8(&found.value).expect("a number").parse::<u64>();
                (count.expect("a number"), Condition::Version(found.version))
            }
            None => (0, ABSENT),
        };
        match tree.put_if(key.to_owned(), (count + 1).to_string(), condition).await {
            Ok(_) => return Ok(()),
            Err(error) if error.detail() == Some(ErrorDetail::ConditionFailed) => {}
            Err(error) => return Err(error),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_increment_is_lost_or_done_twice_through_failing_disks_and_crashes() {
    let (mut done, mut doubted) = (0, 0);
    for seed in 0..60 {
        let (mut site, mut disk) = (Site::new("a", seed), MemDisk::new());
        let (mut least, mut most) = (0_u64, 0_u64);
        for round in 0..3 {
            let faults = DiskFaults::from_seed(seed * 7 + round);
            let opened = site.open(Arc::new(FaultyDisk::over_memory(disk.clone(), faults.clone()))).await;
            let tree = opened.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            let random = Random::from_seed(seed * 31 + round);
            let adding = (0..16).map(|_| async {
                let mut counts = (0, 0);
                for _ in 0..10 {
                    match increment(&tree, "count").await {
                        Ok(()) => counts.0 += 1,
                        Err(_) => counts.1 += 1,
                    }
                }
                counts
            });
            let beside = async {
                for step in 0..40 {
                    if random.chance(0.1) {
                        faults.fail_nth(DiskOperation::Sync, 1 + random.below(3));
                    }
                    let _ = tree.put(format!("beside{step}"), "1").await;
                    let _ = tree.delete_range("beside", "beside9").await;
                }
            };
            let (counts, ()) = tokio::join!(futures::future::join_all(adding), beside);
            let (sure, doubtful) = counts.iter().fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
            (least, most) = (least + sure, most + sure + doubtful);
            (done, doubted) = (done + sure, doubted + doubtful);
            faults.heal();
            tree.abandon();
            drop(tree);
            disk = disk.crash(seed + round);
        }
        let tree = site.open(Arc::new(disk)).await.expect("opens");
        let count =
            tree.get("count").map_or(0, |found| String::from_utf8_lossy(&found.value).parse().unwrap());
        assert!((least..=most).contains(&count), "seed {seed}: {count} is not within {least} to {most}");
    }
    assert!(done > 0 && doubted > 0, "{done} done, {doubted} in doubt");
}
