//! Two hubs collect three shops through random kills, cuts, takeovers, trims and restores.

use tidewire_cluster::Batch;
use tidewire_cluster::status::problem_kinds;
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::MemMeta;
use tidewire_tests::{ProblemQueries, seeds, virtual_time};
use tokio::time::sleep;

use super::super::{demand_calm, trim_log};
use super::{Chain, MINUTE, SALES, SECOND, SOURCE, cluster, sale, tree_of};

const STEPS: u64 = 150;

struct Run {
    chain: Chain,
    backups: [Option<(MemDisk, MemMeta)>; 2],
}

impl Run {
    fn below(&self, count: usize) -> usize {
        usize::try_from(self.chain.world.random.below(count as u64)).expect("small")
    }

    fn is_whole(&self, hub: usize) -> bool {
        self.chain.world.sites[hub].cluster().is_some_and(|hub| {
            !hub.has_problem(problem_kinds::RESTORING) && !hub.has_problem(problem_kinds::RESTORE_BLOCKED)
        })
    }

    /// Writes to the tree of a shop, as its till or as a hub.
    async fn write(&self, step: u64) {
        let (world, shop) = (&self.chain.world, self.chain.hubs + self.below(3));
        if !world.sites[shop].is_up() {
            return;
        }
        let (own, mut batch) = (tree_of(world, shop, shop), Batch::new());
        let note = format!("note-{}", self.below(4));
        match self.below(10) {
            0 => _ = batch.put(note, step.to_string()),
            1 => _ = batch.put_for(note, step.to_string(), 3 * SECOND),
            2 => _ = batch.delete(note),
            3 => return own.delete_range("note-1", "note-3").await.map(drop).expect("deleted"),
            4 => _ = batch.put("filler", vec![b'a' + u8::try_from(step % 26).expect("small"); 6 * 1024]),
            _ => batch = sale(step),
        }
        own.commit(batch).await.expect("a shop always sells");
    }

    async fn disturb(&mut self) {
        let (hub, site, kind) = (self.below(2), self.below(5), self.below(16));
        println!("step {kind}: hub {hub}, site {site}");
        let (is_whole, is_other_whole) = (self.is_whole(hub), self.is_whole(1 - hub));
        let Chain { world, keys, receipts, .. } = &mut self.chain;
        match kind {
            0 | 1 if world.sites[site].is_up() => world.sites[site].crash().await,
            2 if site != hub => world.network.cut(world.sites[hub].id(), world.sites[site].id()),
            3 => world.network.cut(world.sites[0].id(), world.sites[1].id()),
            4 | 5 => world.network.heal_all(),
            // An operator's command may be refused.
            6 | 7 if is_whole => _ = cluster(world, hub).take_over_source(SALES, SOURCE).await,
            8 if is_whole => _ = keys.take_over(&world.sites[hub]).await,
            9 if is_whole => _ = receipts.take_over(&world.sites[hub]).await,
            10 if is_whole => self.backups[hub] = world.sites[hub].take_backup().await.ok(),
            11 if is_other_whole => {
                let Some(backup) = self.backups[hub].take() else { return };
                world.sites[hub].crash().await;
                world.sites[hub].restore_backup(backup).await;
                self.chain.start_site(hub).await;
            }
            12 if site >= 2 && world.sites[site].is_up() => {
                trim_log(cluster(world, site), &tree_of(world, site, site)).await;
            }
            _ => self.chain.start_all().await,
        }
    }
}

#[test]
fn every_sale_is_collected_and_delivered_once_whatever_happens_to_two_hubs() {
    for seed in seeds(30) {
        virtual_time(async {
            let mut run = Run { chain: Chain::start(seed, 2, 3).await, backups: [None, None] };
            for step in 0..STEPS {
                run.write(step).await;
                let pause = [5, 50, 300, 2_000][run.below(4)];
                sleep(SECOND / 1_000 * u32::try_from(run.below(pause)).expect("small")).await;
                if run.below(3) == 0 {
                    run.disturb().await;
                }
            }
            run.chain.world.network.heal_all();
            run.chain.start_all().await;
            sleep(2 * MINUTE).await;
            run.chain.demand_delivered_once().await;
            demand_calm(&run.chain.world);
        });
    }
}
