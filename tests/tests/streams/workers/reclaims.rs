//! A replaced lease commits nothing, among reclaims, expiry, operator commands, moves and faults.

use std::time::Duration;

use tidewire_cluster::{Batch, Claimed, Consumer, Lease, Outcome};
use tidewire_core::random::Random;
use tidewire_tests::{enough_seeds, seeds, virtual_time};
use tokio::time::{sleep, timeout};

use super::{SECOND, STREAMS, TREE, all_streams, cluster, create, index, owed_items, started};

/// A lease that was granted and has not been used yet.
struct GrantedLease {
    worker: &'static str,
    lease: Lease,
    is_replaced: bool,
}

#[derive(Default)]
struct Workers {
    is_shared: bool,
    granted: Vec<GrantedLease>,
    /// The number of attempts to commit under a replaced lease.
    late_commits: u64,
}

impl Workers {
    async fn claim(&mut self, consumer: &Consumer, worker: &'static str) {
        let Ok(Claimed::Leased(lease)) = consumer.claim(worker).await else { return };
        for earlier in &mut self.granted {
            if !self.is_shared || earlier.lease.next.stream == lease.next.stream {
                assert!(earlier.lease.epoch < lease.epoch, "epochs increase");
                earlier.is_replaced = true;
            }
        }
        self.granted.push(GrantedLease { worker, lease, is_replaced: false });
    }

    async fn reclaim(&mut self, consumer: &Consumer, worker: &str) {
        if consumer.reclaim(worker).await.is_ok() {
            self.granted.iter_mut().for_each(|granted| granted.is_replaced |= granted.worker == worker);
        }
    }

    async fn settle(&mut self, consumer: &Consumer, random: &Random) {
        if self.granted.is_empty() {
            return;
        }
        let GrantedLease { worker, lease, is_replaced } =
            self.granted.swap_remove(index(random, self.granted.len()));
        let (path, position, mut effects) = (&lease.next.stream, lease.next.item.position, Batch::new());
        effects.put(format!("done/{path}/{}/{}", position.number, lease.epoch), "");
        if is_replaced {
            effects.put("late", "");
            self.late_commits += 1;
        }
        let outcome = if random.chance(0.2) { Outcome::failed("by chance") } else { Outcome::Ack };
        let race = async {
            if random.chance(0.2) {
                self.reclaim(consumer, worker).await;
            }
        };
        let ((), settled) =
            futures::join!(race, consumer.settle(lease.epoch, (path, position), &outcome, effects, false));
        assert!(!is_replaced || settled.is_err(), "a replaced lease has settled {lease:?}");
    }
}

async fn run(seed: u64) -> u64 {
    let (mut world, is_shared) = (started(seed, 3).await, seed.is_multiple_of(2));
    let (mut workers, random) = (Workers { is_shared, ..Workers::default() }, world.random.fork());
    create(&world.tree(0), "c", all_streams(is_shared)).await;
    for step in 0..200 {
        match step % 50 {
            20 | 30 => world.fault().await,
            45 => world.heal().await,
            _ => sleep(Duration::from_millis(random.below(300))).await,
        }
        let (at, other, worker) = (index(&random, 3), index(&random, 3), ["one", "two"][index(&random, 2)]);
        let Some(tree) = world.sites[at].tree() else { continue };
        let consumer = tree.consumer("c");
        let action = async {
            match random.below(24) {
                0..5 => _ = tree.stream(STREAMS[at]).append("item").await,
                5..12 => workers.claim(&consumer, worker).await,
                12..15 => workers.reclaim(&consumer, worker).await,
                15..21 => workers.settle(&consumer, &random).await,
                21 => _ = consumer.skip_in(STREAMS[other], "").await,
                22 => _ = consumer.retry_forever().await,
                _ => _ = cluster(&world, at).move_consumer(TREE, "c", world.sites[other].id().as_str()).await,
            }
        };
        _ = timeout(2 * SECOND, action).await;
    }
    world.recover().await;
    sleep(30 * SECOND).await;
    let tree = world.tree(0);
    tree.consumer("c").retry_forever().await.expect("resumed");
    let handling = tree.consume("c", all_streams(is_shared), |delivery, effects| async move {
        effects.put(format!("done/{}/{}/last", delivery.stream, delivery.item.position.number), "");
        Outcome::Ack
    });
    handling.await.expect("it starts");
    sleep(60 * SECOND).await;
    world.demand_convergence(120 * SECOND).await;
    assert!(tree.get("late").is_none(), "seed {seed}: a replaced lease has committed");
    let (owed, effects) =
        (owed_items(&tree, "c"), |prefix: &str| tree.scan(prefix.as_bytes(), None, 999).len());
    for (path, number) in &owed {
        assert_eq!(effects(&format!("done/{path}/{number}/")), 1, "seed {seed}: item {number} of {path}");
    }
    assert_eq!(effects("done/"), owed.len(), "seed {seed}: a skipped item had effects");
    workers.late_commits
}

#[test]
fn a_replaced_lease_commits_nothing() {
    let late_commits: u64 = seeds(4).map(|seed| virtual_time(run(seed))).sum();
    assert!(late_commits > 5 || !enough_seeds(4), "only {late_commits} attempts");
}
