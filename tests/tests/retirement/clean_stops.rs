//! The heir of a sink without fencing doubts the destination, unless the owner has stopped cleanly and left nothing behind.

use tidewire_cluster::retirement::RetireOptions;
use tidewire_cluster::status::problem_kinds::SINK_MAY_DIFFER;
use tidewire_core::sink::MemDestination;
use tidewire_tests::{ProblemQueries, SharedSink, World, seeds, virtual_time};
use tokio::time::sleep;

use super::{SECOND, account, cluster, mesh, put, retire_completely};

const HEIR: usize = 0;
const OWNER: usize = 1;
const THIRD: usize = 2;

/// Sites that all have a sink, which `b` owns.
struct Deployment {
    world: World,
    destination: MemDestination,
    streams: Vec<String>,
}

impl Deployment {
    async fn new(world: World, streams: Vec<String>) -> Self {
        let sites = Self { world, destination: MemDestination::new(), streams };
        for at in 0..sites.world.sites.len() {
            sites.add_sink(at).await;
        }
        sleep(10 * SECOND).await;
        sites.write().await;
        sleep(10 * SECOND).await;
        sites
    }

    async fn add_sink(&self, at: usize) {
        let mut options = SharedSink::new("out", "b", 1).options;
        options.settings.streams.clone_from(&self.streams);
        let site = cluster(&self.world, at);
        site.add_sink_with("t", "out", self.destination.sink(), options).await.expect("a new sink");
    }

    /// Makes one change that the sink delivers.
    async fn write(&self) {
        if self.streams.is_empty() {
            put(&self.world, OWNER, "k").await;
        } else {
            self.world.tree(OWNER).stream("out/s").append("event").await.expect("appended");
        }
    }

    async fn stop(&mut self, at: usize) {
        self.world.sites[at].stop().await;
        sleep(2 * SECOND).await;
    }

    async fn restart(&mut self, at: usize) {
        if self.world.sites[at].is_up() {
            self.world.sites[at].crash().await;
        }
        self.world.start(at).await;
        self.add_sink(at).await;
        sleep(10 * SECOND).await;
    }

    async fn retire(&self, lost: &[&str]) {
        retire_completely(&self.world, HEIR, lost, &RetireOptions::default()).await;
        sleep(20 * SECOND).await;
    }

    async fn demand_quiet_retirement(&self) {
        self.retire(&["b"]).await;
        assert_eq!(cluster(&self.world, HEIR).problems(), [], "{}", account(&self.world));
    }

    async fn demand_doubt(&self, lost: &[&str]) {
        self.retire(lost).await;
        assert!(cluster(&self.world, HEIR).has_problem(SINK_MAY_DIFFER), "{}", account(&self.world));
    }
}

/// Runs a scenario with a sink of keys, and with one of stream items.
fn scenario(sites: usize, run: impl AsyncFn(&mut Deployment)) {
    for seed in seeds(2) {
        for streams in [Vec::new(), vec!["out/**".to_owned()]] {
            virtual_time(async {
                run(&mut Deployment::new(mesh(seed, sites, |_| {}).await, streams).await).await
            });
        }
    }
}

#[test]
fn a_stop_right_after_a_write_causes_neither_a_doubt_nor_a_repeat() {
    for count in [2, 3] {
        scenario(count, async |sites| {
            sites.write().await;
            sites.stop(OWNER).await;
            sites.demand_quiet_retirement().await;
            assert_eq!(sites.destination.changes().len(), 2);
        });
    }
}

#[test]
fn the_heir_remembers_the_last_of_several_stops_across_a_restart() {
    scenario(2, async |sites| {
        sites.stop(OWNER).await;
        sites.restart(OWNER).await;
        sites.write().await;
        sites.stop(OWNER).await;
        sites.restart(HEIR).await;
        sites.demand_quiet_retirement().await;
    });
}

#[test]
fn an_heir_that_was_down_learns_of_the_stop_from_a_third_site() {
    scenario(3, async |sites| {
        sites.stop(HEIR).await;
        sites.write().await;
        sites.stop(OWNER).await;
        sites.restart(HEIR).await;
        sites.demand_quiet_retirement().await;
    });
}

#[test]
fn a_stop_is_announced_through_a_mailbox() {
    virtual_time(async {
        let world = mesh(1, 2, |world| drop(world.link_by_mailboxes(HEIR, OWNER))).await;
        let mut sites = Deployment::new(world, Vec::new()).await;
        sleep(120 * SECOND).await;
        sites.stop(OWNER).await;
        sleep(120 * SECOND).await;
        let heir = cluster(&sites.world, HEIR);
        assert_eq!(heir.take_over_sink("t", "out").await.expect("a standby").waiting, None);
        assert!(!heir.has_problem(SINK_MAY_DIFFER));
    });
}

#[test]
fn the_crash_of_an_idle_owner_is_doubted() {
    scenario(2, async |sites| {
        sites.world.sites[OWNER].crash().await;
        sites.demand_doubt(&["b"]).await;
    });
}

#[test]
fn a_clean_stop_with_writes_that_no_peer_has_is_doubted() {
    scenario(2, async |sites| {
        sites.world.isolate(OWNER);
        sites.write().await;
        sites.stop(OWNER).await;
        sites.demand_doubt(&["b"]).await;
    });
}

#[test]
fn an_owner_that_ran_again_is_doubted_although_a_third_site_still_reports_its_stop() {
    scenario(3, async |sites| {
        sites.stop(OWNER).await;
        sites.world.isolate(THIRD);
        sites.restart(OWNER).await;
        sites.world.sites[OWNER].crash().await;
        sites.restart(HEIR).await;
        sites.world.network.heal_all();
        sleep(40 * SECOND).await;
        sites.demand_doubt(&["b"]).await;
    });
}

#[test]
fn a_later_run_that_only_a_third_site_saw_is_known_from_its_reports_or_its_writes() {
    for loses_reports in [false, true] {
        scenario(3, async |sites| {
            sites.stop(OWNER).await;
            sites.stop(HEIR).await;
            sites.restart(OWNER).await;
            if loses_reports {
                put(&sites.world, OWNER, "later").await;
                sleep(2 * SECOND).await;
            }
            sites.world.sites[OWNER].crash().await;
            if loses_reports {
                sites.restart(THIRD).await;
            }
            sites.restart(HEIR).await;
            sites.demand_doubt(&["b"]).await;
        });
    }
}

#[test]
fn the_doubt_of_an_owner_does_not_end_with_its_clean_stop() {
    scenario(3, async |sites| {
        sites.world.sites[OWNER].crash().await;
        cluster(&sites.world, THIRD).take_over_sink("t", "out").await.expect("a standby");
        sleep(10 * SECOND).await;
        sites.stop(THIRD).await;
        sites.demand_doubt(&["b", "c"]).await;
    });
}
