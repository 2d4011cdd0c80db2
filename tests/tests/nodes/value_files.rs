//! Values on disk in a site that is kept in a store.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::ErrorKind;
use tidewire_core::disk::{Disk, DiskOperation};
use tidewire_tests::nodes::{DiskFate, NodePlan};
use tidewire_tests::{costly_seeds, virtual_time};

use super::clients::both_trees;
use super::run::Run;
use super::{SECOND, STEPS, random_plan, small_plan};
use crate::value_copies::{fill, flip, key, locate, value};

const DIR: &str = "/data/node/trees/t";

fn on_disk(mut plan: NodePlan) -> NodePlan {
    plan.limits.values_on_disk = true;
    plan.limits.value_buffer_bytes = 8 * 1024;
    plan
}

async fn demand_values(run: &mut Run, numbers: impl IntoIterator<Item = u64>) {
    let [tree, _] = both_trees(&run.await_owner().await.1.cluster);
    for number in numbers {
        let found = tree.fetch(key(number)).await.expect("the value is readable");
        assert!(found.is_some_and(|found| found.value == value(number)), "value {number}");
    }
    assert!(tree.value_usage().values > 0, "no value is on disk");
}

#[test]
fn values_on_disk_survive_faults_commands_and_the_loss_of_every_disk() {
    for seed in costly_seeds(1) {
        virtual_time(Box::pin(async {
            let mut run = Run::start(seed, 3, on_disk(random_plan(seed))).await;
            fill(&both_trees(&run.await_owner().await.1.cluster)[0], 0..20).await;
            let acknowledged = Arc::new(Mutex::new(Vec::from_iter(0..20)));
            run.ledger.lock().is_open = true;
            for _ in 0..STEPS {
                if let Some((_, owner)) = run.world.owner() {
                    let ([tree, _], acknowledged) = (both_trees(&owner.cluster), acknowledged.clone());
                    let numbers = [(); 8].map(|()| run.world.random.below(60));
                    owner.tasks.spawn("values", async move {
                        for number in numbers {
                            let is_written = tree.put(key(number), value(number)).await.is_ok();
                            acknowledged.lock().extend(is_written.then_some(number));
                        }
                    });
                }
                run.pass(Duration::from_millis(run.world.random.below(3_000))).await;
                if run.world.random.chance(0.5) {
                    run.random_command().await;
                } else {
                    run.random_fault().await;
                }
            }
            run.finish().await;
            let numbers = acknowledged.lock().clone();
            demand_values(&mut run, numbers).await;
        }));
    }
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    FlippedBeforeUpload,
    FlippedAfterUpload,
    Removed,
}

#[test]
fn an_owner_with_a_damaged_value_file_restores_it_from_the_store() {
    for damage in [Damage::FlippedBeforeUpload, Damage::FlippedAfterUpload, Damage::Removed] {
        virtual_time(Box::pin(async {
            let mut run = Run::start(1, 1, on_disk(small_plan())).await;
            let (_, owner) = run.await_owner().await;
            let ([tree, _], disk) = (both_trees(&owner.cluster), run.world.nodes[0].disk().clone());
            fill(&tree, 0..20).await;
            tree.snapshot().await.expect("written");
            match damage {
                Damage::FlippedBeforeUpload => {
                    tree.put(key(20), value(20)).await.expect("written");
                    run.world.nodes[0]
                        .disk_faults()
                        .before_nth(DiskOperation::SyncDir, 1, move || drop(flip(&disk, DIR, 20)));
                    tree.spill_values().await.expect("spilled");
                }
                Damage::FlippedAfterUpload => {
                    fill(&tree, 20..21).await;
                    flip(&disk, DIR, 7);
                    tree.fetch(key(7)).await.expect_err("the value is damaged");
                }
                Damage::Removed => {
                    disk.remove(&locate(&disk, DIR, 7).0).expect("removed");
                    fill(&tree, 20..21).await;
                }
            }
            let cause = tokio::time::timeout(20 * SECOND, owner.cluster.resigned()).await;
            assert_eq!(cause.map(|cause| cause.kind()), Ok(ErrorKind::Corrupt), "{damage:?}");
            run.pass(10 * SECOND).await;
            demand_values(&mut run, 0..21).await;
            run.world.nodes[0].crash(DiskFate::Wiped).await;
            run.start_nodes();
            demand_values(&mut run, 0..21).await;
        }));
    }
}
