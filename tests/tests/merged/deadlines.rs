//! Deadlines that are extended on one site while other sites delete, replace or reap the value.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_cluster::{PutOptions, Tree};
use tidewire_core::random::Random;
use tidewire_tests::{World, forgetful, seeds, virtual_time};
use tokio::time::sleep;

use super::edits::{Edit, expire, text};
use super::{
    SECOND, demand_everywhere, enable_merged_values, pick, short_logs, skew_clock, started, three_sites,
    wait_until, write,
};

const HOUR: Duration = Duration::from_hours(1);
const KEYS: [&str; 4] = ["counted 1", "counted 2", "plain 1", "plain 2"];

/// Each put writes another multiple of this number, so a counter shows its start value.
const START_UNIT: u64 = 1_000;

/// What the writers have done to the plain values, each of which is unique.
#[derive(Debug, Default)]
struct Fates {
    puts: u64,
    /// The values that a site showed when it deleted or replaced them.
    deleted: BTreeSet<u64>,
}

fn start_value(text: Option<&str>) -> u64 {
    text.map_or(0, |text| text.parse::<u64>().expect("a number") / START_UNIT)
}

async fn random_write(tree: &Tree, fates: &mut Fates, random: &Random) {
    let key = KEYS[pick(random, KEYS.len())];
    let seen = start_value(text(tree, key).as_deref());
    let ttl = if random.chance(0.3) { HOUR } else { Duration::from_millis(200 + random.below(4_000)) };
    match random.below(10) {
        0 | 1 => {
            fates.puts += 1;
            let options = if random.chance(0.8) { PutOptions::ttl(ttl) } else { PutOptions::default() };
            tree.put_with(key, (fates.puts * START_UNIT).to_string(), options).await.expect("written");
            fates.deleted.insert(seen);
        }
        2 => {
            tree.delete(key).await.expect("deleted");
            fates.deleted.insert(seen);
        }
        3 | 4 if key.starts_with("counted") => Edit::Increment(1).apply(tree, key).await.expect("written"),
        _ => _ = expire(tree, key, ttl).await.expect("written"),
    }
}

async fn simulate(seed: u64) {
    let limits = if seed.is_multiple_of(2) { forgetful() } else { short_logs() };
    let (mut world, mut fates) = (started(World::with_limits(seed, 3, &limits)).await, Fates::default());
    enable_merged_values(&mut world).await;
    let longest_pause = [40, 150, 500][pick(&world.random, 3)];
    for _ in 0..80 {
        let at = pick(&world.random, 3);
        let other = world.sites[(at + 1 + pick(&world.random, 2)) % 3].id().clone();
        match world.random.below(30) {
            0 | 1 => world.isolate(at),
            2 | 3 => world.network.cut(world.sites[at].id(), &other),
            4..=6 => world.network.heal_all(),
            7 | 8 => skew_clock(&world, at),
            9 => world.kill_and_start(at).await,
            10 => {
                let cluster = world.sites[at].cluster().expect("it runs");
                cluster.reseed(other.as_str(), None).await.expect("requested");
            }
            11 if seed % 2 == 1 && world.random.chance(0.3) => world.outlast_the_logs(at).await,
            _ => {}
        }
        random_write(&world.tree(at), &mut fates, &world.random).await;
        sleep(Duration::from_millis(world.random.below(longest_pause))).await;
    }
    world.recover().await;
    // The sites must agree before and after the remaining deadlines pass, and after they have reaped.
    for _ in 0..4 {
        sleep(2 * SECOND).await;
        for key in KEYS {
            let shown = [0, 1, 2].map(|at| text(&world.tree(at), key));
            assert!(shown.iter().all(|text| *text == shown[0]), "seed {seed}: {key} differs: {shown:?}");
            let start = start_value(shown[0].as_deref());
            let is_back = start > 0 && fates.deleted.contains(&start);
            assert!(!is_back, "seed {seed}: {key} is {shown:?} although that was deleted");
        }
    }
}

/// Returns three sites that all have the key `k`, which `a` has written with this time to live.
async fn sites_with_value(ttl: Duration) -> World {
    let mut world = three_sites(0).await;
    world.tree(0).put_with("k", "5", PutOptions::ttl(ttl)).await.expect("written");
    demand_everywhere(&mut world, "k", Some("5")).await;
    world
}

async fn extend(world: &World, at: usize) {
    assert!(expire(&world.tree(at), "k", HOUR).await.expect("written"), "site {at} has the key");
}

/// Lets time pass while no site can reap, and checks what each site then returns for `k`. Reaping the expired value
/// would hide a wrong answer.
async fn demand_before_reaping(world: &World, after: Duration, expected: Option<&str>) {
    (0..3).for_each(|at| world.isolate(at));
    sleep(after).await;
    for at in 0..3 {
        assert_eq!(text(&world.tree(at), "k").as_deref(), expected, "site {at}");
    }
}

#[test]
fn a_longer_deadline_undoes_no_delete() {
    virtual_time(async {
        let mut world = sites_with_value(60 * SECOND).await;
        world.isolate(1);
        write(&world, 0, "k", Edit::Delete).await;
        sleep(SECOND).await;
        extend(&world, 1).await;
        demand_everywhere(&mut world, "k", None).await;
    });
    seeds(3).for_each(|seed| virtual_time(simulate(seed)));
}

#[test]
fn an_extension_does_not_apply_to_a_value_that_replaced_the_extended_one() {
    virtual_time(async {
        let mut world = sites_with_value(60 * SECOND).await;
        world.isolate(1);
        world.tree(0).put_with("k", "new", PutOptions::ttl(10 * SECOND)).await.expect("written");
        sleep(SECOND).await;
        extend(&world, 1).await;
        demand_everywhere(&mut world, "k", Some("new")).await;
        demand_before_reaping(&world, 10 * SECOND, None).await;
        demand_everywhere(&mut world, "k", None).await;
    });
}

#[test]
fn the_deadline_of_a_plain_value_does_not_hide_a_concurrent_increment() {
    virtual_time(async {
        let mut world = three_sites(0).await;
        world.isolate(1);
        world.tree(0).put_with("k", "5", PutOptions::ttl(10 * SECOND)).await.expect("written");
        write(&world, 1, "k", Edit::Increment(1)).await;
        demand_everywhere(&mut world, "k", Some("6")).await;
        demand_before_reaping(&world, 10 * SECOND, Some("1")).await;
        demand_everywhere(&mut world, "k", Some("1")).await;
    });
}

#[test]
fn an_extended_value_is_not_reaped_at_its_first_deadline() {
    virtual_time(async {
        let mut world = sites_with_value(5 * SECOND).await;
        extend(&world, 1).await;
        sleep(10 * SECOND).await;
        demand_everywhere(&mut world, "k", Some("5")).await;
    });
}

#[test]
fn expiry_waits_for_a_site_that_may_have_extended_the_deadline() {
    for is_counter in [false, true] {
        virtual_time(async {
            let mut world = three_sites(0).await;
            write(&world, 0, "k", if is_counter { Edit::Increment(5) } else { Edit::Put("5".to_owned()) })
                .await;
            assert!(expire(&world.tree(0), "k", 5 * SECOND).await.expect("written"));
            demand_everywhere(&mut world, "k", Some("5")).await;
            world.isolate(1);
            extend(&world, 1).await;
            sleep(10 * SECOND).await;
            assert_eq!(text(&world.tree(0), "k"), None, "a does not know of the extension");
            demand_everywhere(&mut world, "k", Some("5")).await;
        });
    }
}

#[test]
fn a_plain_value_is_not_reaped_while_its_first_extension_may_be_on_its_way() {
    virtual_time(async {
        let mut world = three_sites(0).await;
        let put = world.tree(0).put_with("k", "5", PutOptions::ttl(30 * SECOND)).await.expect("written");
        // Until a has all writes up to the put, the value's version protects it, whatever its deadline.
        world.tree(0).delete("other").await.expect("deleted");
        let is_past_the_put = || world.tree(0).last_reaping().is_some_and(|pass| pass.reaped >= put.hlc);
        wait_until(&world, "a has reaped up to the put", is_past_the_put).await;
        world.isolate(1);
        extend(&world, 1).await;
        sleep(60 * SECOND).await;
        assert_eq!(text(&world.tree(0), "k"), None, "a does not know of the extension");
        demand_everywhere(&mut world, "k", Some("5")).await;
    });
}

#[test]
fn a_site_with_a_slow_clock_cannot_extend_a_value_that_the_others_have_reaped() {
    virtual_time(async {
        let mut world = sites_with_value(3 * SECOND).await;
        world.sites[1].clock.set_offset(-8_000);
        let is_reaped = || world.sites[0].counter("tidewire_reaped_total") > 0;
        wait_until(&world, "a has reaped the value", is_reaped).await;
        assert!(!expire(&world.tree(1), "k", HOUR).await.expect("decided"), "the value has expired");
        demand_everywhere(&mut world, "k", None).await;
    });
}

#[test]
fn an_extension_is_judged_by_its_timestamp_and_not_by_a_slow_wall_clock() {
    virtual_time(async {
        let mut world = sites_with_value(3 * SECOND).await;
        // Nobody reaps the value while c is away.
        world.isolate(2);
        world.sites[1].clock.set_offset(-8_000);
        sleep(4 * SECOND).await;
        world.tree(0).put("later", "v").await.expect("written");
        wait_until(&world, "b has seen a later write", || text(&world.tree(1), "later").is_some()).await;
        assert_eq!(text(&world.tree(1), "k").as_deref(), Some("5"), "b's clock is before the deadline");
        assert!(!expire(&world.tree(1), "k", HOUR).await.expect("decided"), "the value has expired");
        demand_everywhere(&mut world, "k", None).await;
    });
}

#[test]
fn an_expired_collection_is_removed_from_every_site() {
    virtual_time(async {
        let mut world = three_sites(0).await;
        for at in 0..3 {
            write(&world, at, "k", Edit::Add(at.to_string())).await;
        }
        world.recover().await;
        assert!(expire(&world.tree(0), "k", 2 * SECOND).await.expect("written"));
        let names = ["tidewire_contributions", "tidewire_removed_contributions"];
        wait_until(&world, "nothing is left", || names.map(|name| world.counters(name)) == [[0; 3]; 2]).await;
        demand_everywhere(&mut world, "k", None).await;
        world.demand_stillness().await;
    });
}

#[test]
fn an_expired_value_is_removed_although_the_author_of_its_deadline_has_dropped_the_key() {
    virtual_time(async {
        let mut world = three_sites(0).await;
        write(&world, 1, "k", Edit::Increment(5)).await;
        write(&world, 1, "set", Edit::Add("x".to_owned())).await;
        world.recover().await;
        for key in ["k", "set"] {
            assert!(expire(&world.tree(0), key, 8 * SECOND).await.expect("written"));
        }
        world.recover().await;
        world.hold_now(0, &["other/"]).await.expect("narrowed");
        sleep(15 * SECOND).await;
        assert_eq!(world.counters("tidewire_contributions"), [0, 4, 4], "a has two hours to remove them");
        // Stopped sites make the two hours cheap to simulate.
        for site in &mut world.sites {
            site.crash().await;
        }
        sleep(2 * HOUR).await;
        world.heal().await;
        let names = ["tidewire_contributions", "tidewire_removed_contributions"];
        wait_until(&world, "nothing is left", || names.map(|name| world.counters(name)) == [[0; 3]; 2]).await;
    });
}

#[test]
fn a_new_counter_does_not_inherit_the_persistence_of_the_one_that_it_replaced() {
    virtual_time(async {
        let world = sites_with_value(HOUR).await;
        // Nobody cleans up while c is away.
        world.isolate(2);
        write(&world, 1, "k", Edit::Increment(1)).await;
        sleep(SECOND).await;
        world.isolate(1);
        world.tree(1).persist("k").await.expect("written");
        world.tree(0).put_with("k", "7", PutOptions::ttl(10 * SECOND)).await.expect("written");
        world.network.heal(world.sites[0].id(), world.sites[1].id());
        sleep(SECOND).await;
        assert_eq!(world.tree(0).increment("k", 1).await.expect("written").value, 8);
        sleep(10 * SECOND).await;
        assert_eq!([0, 1].map(|at| text(&world.tree(at), "k")), [None, None]);
    });
}
