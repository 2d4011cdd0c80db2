//! Comparisons report damaged values, and repairs restore them.

use tidewire_cluster::status::HealthState;
use tidewire_cluster::{ErrorKind, Prefer, RepairOptions, RepairOutcome};
use tidewire_core::disk::Disk;
use tidewire_core::tree::Difference;
use tidewire_tests::{World, values, virtual_time};

use super::{DIRS, expected, files_in, filled, flip, key, until};

/// Repairs a site from the other one, and returns the outcomes in key order.
async fn repair(world: &World, at: usize, prefer: Option<Prefer>) -> Vec<RepairOutcome> {
    let options = RepairOptions { prefer, ..RepairOptions::default() };
    let report = world.cluster(at).repair("t", ["b", "a"][at], &options).await.unwrap();
    report.keys.iter().map(|key| key.outcome).collect()
}

async fn damage(world: &World, at: usize, number: u64) {
    flip(world.sites[at].disk(), DIRS[at], number);
    assert_eq!(world.tree(at).fetch(key(number)).await.unwrap_err().kind(), ErrorKind::Corrupt);
}

async fn demand_corrupt(world: &World, number: u64) {
    for (at, peer) in [(0, "b"), (1, "a")] {
        let found = world.tree(at).verify(peer).await.unwrap().differences;
        let found: Vec<_> = found.into_iter().map(|found| (found.key, found.difference)).collect();
        assert_eq!(found, [(key(number).into(), Some(Difference::Corrupt))], "seen from site {at}");
    }
}

/// Checks that the first site becomes healthy, and has all values after a crash.
async fn demand_cured(world: &mut World, count: u64) {
    assert_eq!(world.tree(0).verify("b").await.unwrap().differences, []);
    until(world, "the site is healthy", || world.cluster(0).status().health.state == HealthState::Ok).await;
    until(world, "the site is ready", || world.cluster(0).readiness(true).ready).await;
    world.sites[0].take_backup().await.unwrap();
    world.sites[0].crash().await;
    world.start(0).await;
    assert!(values(&world.tree(0)) == expected(0..count));
}

#[test]
fn both_sites_see_a_flipped_bit_and_a_repair_needs_no_preference() {
    virtual_time(async {
        let mut world = filled(2, 80).await;
        damage(&world, 0, 7).await;
        demand_corrupt(&world, 7).await;
        assert_eq!(repair(&world, 1, Some(Prefer::There)).await, [RepairOutcome::RepairPeer]);
        assert_eq!(repair(&world, 0, None).await, [RepairOutcome::Repaired]);
        demand_cured(&mut world, 80).await;
    });
}

#[test]
fn a_repair_finds_damage_that_no_read_has_met() {
    virtual_time(async {
        let mut world = filled(2, 80).await;
        flip(world.sites[0].disk(), DIRS[0], 7);
        assert_eq!(repair(&world, 0, None).await, [RepairOutcome::Repaired]);
        demand_cured(&mut world, 80).await;
    });
}

#[test]
fn a_repair_restores_missing_files_without_force() {
    virtual_time(async {
        let mut world = filled(2, 1_100).await;
        world.sites[0].stop().await;
        let disk = world.sites[0].disk();
        files_in(disk, DIRS[0], "values").iter().for_each(|path| disk.remove(path).unwrap());
        world.start(0).await;
        world.demand_convergence(super::PATIENCE).await;
        assert_eq!(repair(&world, 0, None).await, [RepairOutcome::Repaired; 1_100]);
        demand_cured(&mut world, 1_100).await;
    });
}

#[test]
fn two_damaged_sites_repair_each_other_and_report_what_both_have_lost() {
    virtual_time(async {
        use RepairOutcome::{RepairPeer, Repaired};
        let world = filled(2, 80).await;
        for (at, number) in [(0, 1), (1, 30), (0, 70), (1, 70)] {
            damage(&world, at, number).await;
        }
        assert_eq!(repair(&world, 0, None).await, [Repaired, RepairPeer, RepairPeer]);
        assert_eq!(repair(&world, 1, Some(Prefer::There)).await, [Repaired, RepairPeer]);
        demand_corrupt(&world, 70).await;
    });
}

#[test]
fn a_copy_with_other_bytes_does_not_replace_a_damaged_value_unasked() {
    virtual_time(async {
        let world = filled(2, 20).await;
        damage(&world, 0, 7).await;
        assert!(world.tree(1).flip_value(key(7).as_bytes()));
        assert_eq!(repair(&world, 0, None).await, [RepairOutcome::NeedsPreference]);
    });
}
