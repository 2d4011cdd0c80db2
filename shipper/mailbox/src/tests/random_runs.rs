//! Random writes, stops and crashes of three sites in a line, over mailboxes with every kind of fault.

use std::time::Duration;

use tidewire_core::random::Random;
use tidewire_core::testing::Seeds;
use tokio::time::sleep;

use super::site::{Run, converge, link, sites};
use crate::MailboxFaults;

const FAULTS: MailboxFaults = MailboxFaults {
    lose: 0.05,
    delay: 0.2,
    repeat: 0.1,
    truncate: 0.03,
    alter: 0.03,
    fail: 0.1,
    max_delay: Duration::from_secs(8),
};

/// Makes a random write, and returns by how much it has raised the counter.
async fn write(run: &Run, step: u64, random: &Random) -> u64 {
    let key = format!("key-{}", random.below(8));
    match random.below(5) {
        0 => _ = run.orders().delete(key).await.unwrap(),
        1 => run.put_in_both_trees(&format!("batch-{step}")).await,
        2 => _ = run.orders().put(key, vec![step as u8; 6_000]).await.unwrap(),
        _ => return run.orders().increment("count", 1).await.map(|_| 1).unwrap(),
    }
    0
}

async fn run_seed(seed: u64, has_rollbacks: bool) {
    let (random, mut all) = (Random::from_seed(seed), sites(["a", "b", "c"], seed));
    for site in &mut all {
        (site.settings.bundle_bytes, site.settings.idle_every) = (4 << 10, Duration::from_secs(20));
        site.settings.resend_after = Duration::from_secs(3);
    }
    let [a, b, c] = &mut all;
    let mailboxes = [link(a, b), link(b, a), link(b, c), link(c, b)];
    mailboxes.iter().for_each(|mailbox| mailbox.set_faults(FAULTS, random.fork()));
    let (mut runs, mut count): ([Option<Run>; 3], u64) = Default::default();
    for step in 0..80 {
        let at = random.below(3) as usize;
        match (runs[at].take(), random.below(10)) {
            (None, _) => {
                // Both links have a current release at one end, and the middle site goes back and forth.
                all[at].is_older_release = at == 1 && has_rollbacks && random.chance(0.5);
                runs[at] = Some(all[at].start().await);
            }
            (Some(run), 0) => all[at].stop(run).await,
            (Some(run), 1) => all[at].crash(run).await,
            (Some(run), _) => {
                count += write(&run, step, &random).await;
                runs[at] = Some(run);
            }
        }
        sleep(Duration::from_millis(random.below(40).pow(2))).await;
        for run in runs.iter().flatten() {
            let batches = |at: usize| run.trees[at].scan(b"batch-", None, 100).len();
            assert_eq!(batches(0), batches(1), "seed {seed}: a batch is not whole");
        }
    }
    mailboxes.iter().for_each(|mailbox| mailbox.set_faults(MailboxFaults::default(), random.fork()));
    for (site, run) in all.iter().zip(&mut runs) {
        if run.is_none() {
            *run = Some(site.start().await);
        }
    }
    let runs: Vec<&Run> = runs.iter().flatten().collect();
    converge(&runs, 600).await;
    assert!(runs.iter().all(|run| !run.has_kept_bundles()), "seed {seed}: no site has lost a write");
    let total =
        runs[0].orders().fetch("count").await.unwrap().map_or_else(|| "0".into(), |total| total.value);
    assert_eq!(total, count.to_string(), "seed {seed}");
}

fn run_seeds(claim: &'static str, has_rollbacks: bool) {
    let mut seeds = Seeds::fixed(claim, 2);
    while let Some(seed) = seeds.next() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(run_seed(seed, has_rollbacks));
        seeds.did(80);
    }
}

#[test]
fn sites_converge_through_faulty_mailboxes_and_crashes() {
    run_seeds("sites_converge_through_faulty_mailboxes_and_crashes", false);
}

#[test]
fn sites_converge_while_one_is_upgraded_and_rolled_back() {
    run_seeds("sites_converge_while_one_is_upgraded_and_rolled_back", true);
}
