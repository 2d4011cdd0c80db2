//! `evict_above`: a cache stays within its budget, loses its oldest keys first, and harms no source or sink.

use tidewire_cluster::config::ByteSize;
use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{ErrorKind, Tree};
use tidewire_core::limits::{Limits, MAX_ATTACHMENTS};
use tidewire_core::sink::MemDestination;
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::sleep;

use super::{SECOND, enable_merged_values, pick, started};
use crate::sources::Upstream;

const BUDGET: u64 = 64 << 10;
const VALUE: &[u8] = &[b'v'; 1_000];

/// Starts two sites, of which those in `evicting` have the budget. Tombstones stay for a minute.
async fn cache(seed: u64, evicting: &[usize]) -> World {
    let mut world = World::with_limits(seed, 2, &Limits { reap_after: 60 * SECOND, ..Limits::tiny() });
    for at in evicting {
        world.sites[*at].configure(|tree| tree.evict_above = Some(ByteSize::new(BUDGET)));
    }
    let mut world = started(world).await;
    enable_merged_values(&mut world).await;
    world
}

/// Writes twice the budget, and waits for longer than health needs to report a problem.
async fn overfill(tree: &Tree) {
    for number in 0..128 {
        tree.put(format!("key-{number}"), VALUE).await.expect("written");
    }
    sleep(10 * SECOND).await;
}

fn obstacle(world: &World) -> Option<String> {
    let problems = world.cluster(0).problems();
    problems.iter().find(|problem| problem.is(problem_kinds::EVICTION_BLOCKED)).map(ToString::to_string)
}

#[test]
fn two_sites_that_are_offered_ten_times_their_budget_keep_the_newest_keys() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = cache(seed, &[0, 1]).await;
            for number in 0..900 {
                let (tree, key) = (world.tree(pick(&world.random, 2)), format!("key-{number}"));
                match pick(&world.random, 3) {
                    0 => drop(tree.put(key, VALUE).await.expect("written")),
                    1 => drop(tree.increment(key, 1).await.expect("written")),
                    _ => drop(tree.set_fields(key, [("field", VALUE)]).await.expect("written")),
                }
                sleep(SECOND / 50).await;
                match number {
                    300 => world.isolate(0),
                    600 => world.recover().await,
                    _ => {}
                }
            }
            world.recover().await;
            for tree in [world.tree(0), world.tree(1)] {
                assert!(
                    (BUDGET * 3 / 4..=BUDGET).contains(&tree.live_bytes()),
                    "seed {seed}: {}",
                    tree.live_bytes()
                );
                let has = |number: usize| tree.get(format!("key-{number}")).is_some();
                assert!((870..900).all(has) && !(0..700).any(has), "seed {seed}");
            }
        });
    }
}

#[test]
fn expired_keys_are_evicted_before_older_ones() {
    virtual_time(async {
        let world = cache(1, &[0]).await;
        let tree = world.tree(0);
        for group in ["old", "expired", "new"] {
            for number in 0..22 {
                let key = format!("{group}-{number}");
                tree.put(key.clone(), VALUE).await.expect("written");
                if group == "expired" {
                    tree.expire(key, SECOND).await.expect("written");
                }
            }
            sleep(2 * SECOND).await;
        }
        assert!(tree.eviction().evicted_keys() > 0 && tree.live_bytes() <= BUDGET);
        assert_eq!(tree.scan(b"old", None, 100).len(), 22);
    });
}

#[test]
fn every_site_names_the_one_that_evicts_and_it_continues_after_a_restart_in_an_outage() {
    virtual_time(async {
        let mut world = cache(1, &[0]).await;
        for at in 0..2 {
            assert_eq!(world.cluster(at).status().evicting_sites["t"], [("a".to_owned(), BUDGET)].into());
        }
        world.sites[1].stop().await;
        world.sites[0].stop().await;
        world.start(0).await;
        overfill(&world.tree(0)).await;
        assert!(world.tree(0).live_bytes() <= BUDGET);
    });
}

#[test]
fn only_the_home_evicts_and_only_by_its_own_budget() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &Limits::tiny());
        for site in &mut world.sites {
            site.configure(|tree| tree.home = Some("a".to_owned()));
        }
        world.sites[1].configure(|tree| tree.evict_above = Some(ByteSize::new(BUDGET)));
        let mut world = started(world).await;
        sleep(10 * SECOND).await;
        overfill(&world.tree(0)).await;
        assert_eq!(world.tree(0).eviction().evicted_keys(), 0);
        assert!(
            world.cluster(1).problems().iter().any(|problem| problem.is(problem_kinds::EVICTION_BLOCKED))
        );
        world.sites[0].configure(|tree| tree.evict_above = Some(ByteSize::new(BUDGET)));
        world.sites[0].reload().await.expect("reloaded");
        sleep(10 * SECOND).await;
        assert!(world.tree(1).live_bytes() <= BUDGET && world.tree(1).eviction().evicted_keys() == 0);
        assert_eq!(world.cluster(1).status().evicting_sites["t"], [("a".to_owned(), BUDGET)].into());
    });
}

#[test]
fn a_sink_on_any_site_needs_consent() {
    virtual_time(async {
        let (mut world, destination) = (cache(1, &[0]).await, MemDestination::default());
        let refused = world.cluster(0).add_sink("t", "out", destination.stateful_sink()).await;
        assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::Invalid));
        world.cluster(1).add_sink("t", "out", destination.stateful_sink()).await.expect("added");
        sleep(5 * SECOND).await;
        overfill(&world.tree(0)).await;
        assert_eq!(world.tree(0).eviction().evicted_keys(), 0);
        assert!(obstacle(&world).is_some_and(|why| why.contains("on b, the tree has a sink")));

        world.sites[0].configure(|tree| tree.evict_from_sinks = Some(true));
        assert!(world.sites[0].reload().await.expect("reloaded").needs_restart.is_empty());
        sleep(10 * SECOND).await;
        assert!(world.tree(1).live_bytes() <= BUDGET && obstacle(&world).is_none());
    });
}

#[test]
fn a_source_on_any_site_prevents_eviction_even_while_that_site_is_away() {
    virtual_time(async {
        let mut world = cache(1, &[0]).await;
        let refused = world.cluster(0).add_source("t", "in", Upstream::default()).await;
        assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::Invalid));
        world.cluster(1).add_source("t", "in", Upstream::default()).await.expect("added");
        sleep(5 * SECOND).await;
        overfill(&world.tree(0)).await;
        assert!(obstacle(&world).is_some_and(|why| why.contains("on b, the tree has a source")));
        world.sites[1].stop().await;
        world.sites[0].stop().await;
        world.start(0).await;
        sleep(10 * SECOND).await;
        assert!(obstacle(&world).is_some_and(|why| why.contains("b has not reported")));
        assert_eq!(world.tree(0).scan(b"key-", None, 200).len(), 128);
    });
}

#[test]
fn a_sink_that_cannot_be_announced_to_an_evicting_site_is_reported_until_it_is() {
    virtual_time(async {
        let world = cache(1, &[1]).await;
        sleep(30 * SECOND).await;
        let fill_report = |text: &'static str| {
            for number in 0..MAX_ATTACHMENTS {
                // The last ones do not fit.
                drop(world.tree(0).reports().attach_bytes(&format!("filler-{number}"), text.into()));
            }
        };
        fill_report("x");
        world.cluster(0).add_sink("t", "out", MemDestination::new().sink()).await.expect("added");
        sleep(10 * SECOND).await;
        assert!(obstacle(&world).is_some_and(|problem| problem.contains("cannot announce")));

        fill_report("");
        sleep(10 * SECOND).await;
        assert_eq!(obstacle(&world), None);
        overfill(&world.tree(1)).await;
        assert_eq!(world.tree(1).eviction().evicted_keys(), 0);
    });
}

#[test]
fn eviction_next_to_a_peer_that_cannot_report_has_a_notice() {
    for budget in [None, Some(ByteSize::new(BUDGET))] {
        virtual_time(async {
            let mut world = World::new(0, 2);
            world.follow_by_mailbox(0, 1, 3_600 * SECOND);
            world.sites[0].configure(|tree| tree.evict_above = budget);
            world.start_all().await;
            sleep(10 * SECOND).await;
            let problems = world.cluster(0).problems();
            let has_notice = problems.iter().any(|problem| problem.is(problem_kinds::LOSS_CHECK_UNAVAILABLE));
            assert_eq!(has_notice, budget.is_some(), "{problems:?}");
        });
    }
}
