//! Checks the tree against a small model of the acknowledged writes.
//!
//! The test mixes writes, batches, range deletes, pages from another site, snapshots, trims, failing operations, full
//! disks, kills and power failures in random order. The limits are small enough that segments are constantly rolled
//! over, trimmed and reused.

use super::run::{Other, Run};
use crate::testing::Seeds;

const STEPS: u32 = 120;

async fn whole_run(seed: u64) -> Run {
    let mut run = Run::new(seed, Other::new(seed, 40).await, |disk, _, _| disk).await;
    for _ in 0..STEPS {
        run.step().await;
    }
    run.crash().await;
    run
}

/// A snapshot that could not be removed stood in for one that could not be read, which went; then writes were said to
/// be lost because the last one could not be read for once.
#[tokio::test(start_paused = true)]
async fn seeds_in_which_a_snapshot_that_was_not_read_was_taken_for_damaged() {
    for seed in [8_200_287, 8_103_299] {
        whole_run(seed).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_tree_agrees_with_a_small_model_through_faults_trims_snapshots_and_crashes() {
    let mut seeds =
        Seeds::fixed("the_tree_agrees_with_a_small_model_through_faults_trims_snapshots_and_crashes", 16);
    let (mut figures, mut trimmed) = ([0; 4], 0);
    while let Some(seed) = seeds.next() {
        let run = whole_run(seed).await;
        seeds.did(run.writes());
        trimmed += u64::from(run.tree.bounds().first > crate::id::Lsn::ZERO);
        for (sum, figure) in figures.iter_mut().zip(run.figures) {
            *sum += figure;
        }
    }
    let count = seeds.taken();
    println!(
        "{} acknowledged, {} failed, {} of them in doubt, {} openings by a snapshot, {trimmed} of {count} logs trimmed",
        figures[0], figures[1], figures[3], figures[2]
    );
    if count >= 10 {
        assert!(
            figures[1] * 100 > figures[0] && figures[2] > count && trimmed * 2 > count,
            "the run is too tame"
        );
    }
    assert!(count < 50 || figures[3] > 0, "no write was ever in doubt");
}
