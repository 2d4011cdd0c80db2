//! The owner follows the primary of a database.

use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;
use tidewire_core::latest::Latest;

use super::rig::{Machine, TestSite, sleep_seconds};
use crate::node::Role;
use crate::store::{Latency, MemStore};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Three nodes that hand the site over as servers do. Node `a` is the first owner.
struct Regions {
    site: TestSite,
    machines: [Machine; 3],
    /// The node that an operator wants as the next owner.
    wanted: Latest<Option<String>>,
}

impl Regions {
    async fn run(latency: Latency, script: impl AsyncFnOnce(&Self)) {
        let mut site = TestSite::without_cluster();
        site.stores.insert("main", MemStore::at("mem://main").with_latency(latency));
        site.machine("init").init().await.unwrap();
        let regions =
            Self { machines: NAMES.map(|name| site.machine(name)), site, wanted: Latest::new(None) };
        regions.move_primary("a");
        let script = async {
            sleep_seconds(20).await;
            assert_eq!(regions.owner(), ("a", 1));
            script(&regions).await;
        };
        let nodes = join_all(regions.machines.iter().map(|machine| Box::pin(regions.serve(machine))));
        tokio::select! { biased; () = script => {}, _ = nodes => unreachable!() }
    }

    async fn serve(&self, machine: &Machine) {
        while let Ok(ownership) = machine.node.acquire().await {
            let command = async {
                while self.wanted.get().is_none() {
                    sleep_seconds(1).await;
                }
                self.wanted.get()
            };
            let successor = tokio::select! { biased;
                successor = machine.judge(&ownership, false, 100_000) => successor,
                successor = command => successor,
            };
            self.wanted.set(None);
            ownership.release(successor.as_deref()).await.unwrap();
        }
    }

    fn set_delays(&self, delays: [(u64, u64); 3]) {
        for (machine, (min, max)) in self.machines.iter().zip(delays) {
            machine.faults["main"].set_delay(Duration::from_millis(min), Duration::from_millis(max));
        }
    }

    fn move_primary(&self, region: &str) {
        self.set_delays(NAMES.map(|name| if name == region { (1, 5) } else { (60, 80) }));
    }

    /// Returns the owner, and the number of takeovers so far.
    fn owner(&self) -> (&str, u64) {
        let owner = self.machines.iter().find(|machine| machine.node.view().role == Role::Owner).unwrap();
        (&owner.config.name, self.machines.iter().map(|machine| machine.node.view().takeovers).sum())
    }

    /// Like [`owner`](Self::owner), after a time in which no node may report anything.
    async fn owner_after(&self, seconds: u64) -> (&str, u64) {
        for _ in 0..seconds {
            sleep_seconds(1).await;
            for Machine { node, .. } in &self.machines {
                assert_eq!((node.unfit_nodes().len(), node.view().problem), (0, None));
            }
        }
        self.owner()
    }
}

#[tokio::test(start_paused = true)]
async fn the_owner_follows_each_switchover_within_two_minutes_without_an_alarm() {
    Regions::run(Latency::Database, async |regions| {
        for (takeovers, region) in (1..).zip(["c", "b", "a", "b"]) {
            regions.move_primary(region);
            assert_eq!(regions.owner_after(55).await.1, takeovers);
            assert_eq!(regions.owner_after(45).await, (region, takeovers + 1));
        }
        regions.move_primary("c");
        assert_eq!(regions.owner_after(150).await, ("b", 5), "frequent handovers lengthen the wait");
        assert_eq!(regions.owner_after(30).await, ("c", 6));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn equally_distant_nodes_never_trade_the_site() {
    Regions::run(Latency::Database, async |regions| {
        for delays in [[(1, 100); 3], [(60, 160); 3], [(150, 250); 3], [(75, 76), (60, 61), (60, 61)]] {
            regions.set_delays(delays);
            assert_eq!(regions.owner_after(1_800).await, ("a", 1), "{delays:?}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_busy_owner_is_not_mistaken_for_a_distant_one() {
    Regions::run(Latency::Database, async |regions| {
        // Most of its reads are slow, and for a while all of them are.
        for (delay, seconds) in [((1, 120), 600), ((200, 400), 40), ((1, 120), 600)] {
            regions.set_delays([delay, (1, 2), (1, 2)]);
            assert_eq!(regions.owner_after(seconds).await, ("a", 1));
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_manual_handover_stands_until_the_primary_moves() {
    for moves in [["c", "a"], ["b", "a"]] {
        Regions::run(Latency::Database, async |regions| {
            regions.wanted.set(Some("b".to_owned()));
            assert_eq!(regions.owner_after(600).await, ("b", 2));
            regions.machines[0].faults["main"].set_away(true);
            sleep_seconds(300).await;
            regions.machines[0].faults["main"].set_away(false);
            sleep_seconds(300).await;
            assert_eq!(regions.owner(), ("b", 2), "the closer node was only away for maintenance");
            for region in moves {
                regions.move_primary(region);
                assert_eq!(regions.owner_after(100).await.0, region);
            }
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_closest_node_gets_the_site_back_once_it_is_fit_and_has_the_same_settings() {
    Regions::run(Latency::Database, async |regions| {
        let near = &regions.machines[0];
        near.disk.set_quota(near.disk.used());
        sleep_seconds(200).await;
        assert_eq!(regions.owner().1, 2);
        near.node.set_settings_checksum(7);
        near.disk.set_quota(u64::MAX);
        sleep_seconds(200).await;
        assert_eq!(regions.owner().1, 2);
        near.node.set_settings_checksum(near.config.settings_checksum);
        assert_eq!(regions.owner_after(60).await, ("a", 3));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_older_node_without_a_distance_is_listed_but_not_taken_for_a_close_one() {
    Regions::run(Latency::Database, async |regions| {
        let store = &regions.site.stores["main"];
        regions.move_primary("elsewhere");
        for _ in 0..200 {
            let mut note: Value = serde_json::from_slice(&store.peek("eu/nodes/b").unwrap()).unwrap();
            note.as_object_mut().unwrap().remove("round_trip_ms").unwrap();
            note["name"] = "older".into();
            store.insert("eu/nodes/older", note.to_string());
            assert_eq!(regions.owner_after(1).await, ("a", 1));
        }
        assert_eq!(regions.machines[0].node.view().standbys.len(), 3);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_distance_from_a_bucket_moves_nothing() {
    Regions::run(Latency::Bucket, async |regions| {
        regions.move_primary("b");
        assert_eq!(regions.owner_after(300).await, ("a", 1));
    })
    .await;
}
