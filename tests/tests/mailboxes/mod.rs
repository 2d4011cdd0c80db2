//! Replication through mailboxes keeps the invariants of live links, whatever happens to the bundles.

mod earlier_lives;
mod restarts;
mod run;
mod steps;
mod trees;

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_tests::{CoveringSeeds, Mix, Topology, Workload, enough_seeds, seeds, virtual_time};

use self::run::MailboxRun;
use self::steps::Step;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn mailbox_links_keep_the_invariants_in_every_topology() {
    const SEEDS: u64 = 7;
    let required =
        ["missing", "truncated", "altered", "foreign", "resend", "seed", "gap filled by the operator"];
    let (mut seeds, mut seen) = (CoveringSeeds::new(SEEDS), BTreeSet::new());
    let is_missing = |seen: &BTreeSet<String>| required.iter().any(|name| !seen.contains(*name));
    while let Some(seed) = seeds.next_seed(is_missing(&seen)) {
        virtual_time(async {
            let topology = Topology::ALL[usize::try_from(seed).expect("a small seed") % Topology::ALL.len()];
            let mut run = MailboxRun::of_topology(seed, topology);
            run.world.start_all().await;
            run.world.watch_stalls();
            let workload =
                Workload::start_slow(run.writers(), 2 + seed % 11, Mix::Everything, &run.world.random);
            for _ in 0..24 {
                run.step(&Step::ALL).await;
            }
            let (unanswered, (acknowledged, _)) = (workload.unanswered(), workload.stop().await);
            run.heal_mailboxes();
            run.converge().await;
            // The first batch needs to hear from every peer, which faults can prevent for a whole run.
            if let Some(reason) = run.other_writes.why_none_committed() {
                println!("no batch was committed during the faults: {reason}");
                run.other_writes.write(&run.world, 0).await;
                run.converge().await;
            }
            run.demand_invariants(&acknowledged, &unanswered).await;
            seen.append(&mut run.seen);
        });
    }
    assert!(!enough_seeds(SEEDS) || !is_missing(&seen), "only these occurred: {seen:?}");
}

#[test]
fn mailbox_links_keep_the_invariants_with_a_restart_after_each_step() {
    for seed in seeds(2) {
        virtual_time(async {
            let topology = Topology::ALL[usize::try_from(seed).expect("a small seed") % Topology::ALL.len()];
            let mut run = MailboxRun::of_topology(seed, topology);
            run.world.start_all().await;
            let workload =
                Workload::start_slow(run.writers(), 2 + seed % 11, Mix::Everything, &run.world.random);
            for _ in 0..10 {
                run.step(&Step::OF_MAILBOXES).await;
                for at in 0..run.world.sites.len() {
                    match run.world.random.chance(0.3) {
                        true => run.world.sites[at].crash().await,
                        false => run.world.sites[at].stop().await,
                    }
                    run.world.start(at).await;
                }
            }
            let (unanswered, (acknowledged, _)) = (workload.unanswered(), workload.stop().await);
            run.heal_mailboxes();
            run.converge().await;
            run.other_writes.write(&run.world, 0).await;
            run.converge().await;
            run.demand_invariants(&acknowledged, &unanswered).await;
        });
    }
}

#[test]
fn mailbox_peers_that_never_run_together_converge() {
    for seed in seeds(4) {
        virtual_time(async {
            let mut run = MailboxRun::of_two_sites(seed);
            run.world.start(run.follower).await;
            let workload =
                Workload::start_slow(run.writers(), 2 + seed % 11, Mix::Everything, &run.world.random);
            for turn in 0..8 {
                run.world.start(turn % 2).await;
                for _ in 0..3 {
                    run.step(&Step::OF_MAILBOXES).await;
                }
                match run.world.random.chance(0.3) {
                    true => run.world.sites[turn % 2].crash().await,
                    false => run.world.sites[turn % 2].stop().await,
                }
            }
            let (unanswered, (acknowledged, _)) = (workload.unanswered(), workload.stop().await);
            run.heal_mailboxes();
            run.converge_in_turns().await;
            // The sites agree already. The checks need all of them at once.
            run.converge().await;
            run.demand_invariants(&acknowledged, &unanswered).await;
        });
    }
}
