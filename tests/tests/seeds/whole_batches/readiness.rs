//! A ready site shows no batch that a seed has torn, unless an operator has accepted that.

use std::future::Future;

use tidewire_cluster::retirement::{RetireOptions, RetirementState};
use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Batch, Cluster, Tree};
use tidewire_core::error::ErrorKind;
use tidewire_core::record::{Interest, checksum};
use tidewire_core::tree::{ApplyTarget, LogView};
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::sleep;

use super::super::{RECEIVER, SECOND, SENDER, until};
use super::{TOTAL, accounts, open_accounts, total, transfer};

const THIRD: usize = 2;

/// What becomes of the rest of the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// The sender is lost, and no other site has it.
    Lost,
    /// The sender is lost, but the third site has it.
    Survives,
    /// The sender's links work again.
    Arrives,
}

async fn seed_bytes(tree: &Tree) -> Vec<u8> {
    let (mut reader, mut bytes) = (LogView::seed(tree, &Interest::all(), None).await.unwrap(), Vec::new());
    while let Some(piece) = reader.next().await.unwrap() {
        bytes.extend_from_slice(&piece);
    }
    bytes
}

fn number_at(bytes: &[u8], at: usize) -> usize {
    u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize
}

/// Splits a seed into its header, its chunks and its footer. `docs/internals/format.md` has the layout.
fn split(seed: &[u8]) -> (&[u8], Vec<&[u8]>, &[u8]) {
    let ((header, mut rest), mut chunks) = (seed.split_at(number_at(seed, 8)), Vec::new());
    while rest.starts_with(b"TWC1") {
        let (chunk, later) = rest.split_at(24 + number_at(rest, 4));
        chunks.push(chunk);
        rest = later;
    }
    (header, chunks, rest)
}

/// Returns what an older release sends if its state changes from that of `before` to that of `after` halfway.
fn inexact_seed(before: &[u8], after: &[u8], incarnation: u64) -> Vec<u8> {
    let ((header, early, _), (_, late, old_footer)) = (split(before), split(after));
    let (mut seed, mut footer, half) = (header.to_vec(), old_footer[..32].to_vec(), early.len() / 2);
    for chunk in early[..half].iter().chain(&late[half..]) {
        footer.extend((seed.len() as u64).to_le_bytes());
        footer.extend(u32::try_from(chunk.len()).unwrap().to_le_bytes());
        footer.extend(chunk[12..16].iter().chain(&chunk[chunk.len() - 4..]));
        seed.extend_from_slice(chunk);
    }
    footer.extend([0; 4]);
    footer.extend(checksum(incarnation, &[&footer]).to_le_bytes());
    [&seed, &footer, &old_footer[old_footer.len() - 8..]].concat()
}

/// Seeds the receiver as an older release would, with half of a transfer.
async fn tear_within_tree(world: &mut World) {
    let sender = world.tree(SENDER);
    world.cut_tree(SENDER, RECEIVER, "t");
    let before = seed_bytes(&sender).await;
    transfer(&sender, &world.random).await;
    let seed = inexact_seed(&before, &seed_bytes(&sender).await, sender.identity().incarnation.get());
    let mut staging =
        world.tree(RECEIVER).stage(&LogView::identity(&world.tree(SENDER)).cluster, &[]).await.unwrap();
    staging.write(seed.into()).await.unwrap();
    staging.import().await.unwrap();
    // The applier has not seen this import.
    world.kill_and_start(RECEIVER).await;
}

/// Seeds one of the two trees of a batch.
async fn tear_across_trees(world: &World) {
    world.cut_tree(SENDER, RECEIVER, "u");
    let mut part = Batch::new();
    part.put("order", "v");
    world.cluster(SENDER).batch([("t", part.clone()), ("u", part)]).await.unwrap();
    world.cluster(RECEIVER).reseed("a", Some("t")).await.unwrap();
    until(world, "the seed arrives", || world.tree(RECEIVER).get("order").is_some()).await;
}

fn is_torn(site: &Cluster) -> bool {
    let [t, u] = ["t", "u"].map(|name| site.find_tree(name).unwrap());
    total(&accounts(&t)) != TOTAL || t.get("order").is_some() != u.get("order").is_some()
}

fn reports_batch(site: &Cluster) -> bool {
    site.problems().iter().any(|problem| problem.is(problem_kinds::BATCH_INCOMPLETE))
}

/// Runs `work`, and checks all the while that the receiver is not ready with half of a batch.
async fn watching<T>(world: &World, work: impl Future<Output = T>) -> T {
    let site = world.cluster(RECEIVER);
    let watch = async {
        while !is_torn(&site) || !site.readiness(true).ready {
            sleep(SECOND / 4).await;
        }
    };
    tokio::select! { biased;
        () = watch => panic!("seed {}: a ready site shows half of a batch; {}", world.seed, world.account()),
        result = work => result,
    }
}

/// Retires the sender, once the links to it have timed out.
async fn retire(world: &World, at: usize, accept_loss: bool) -> RetirementState {
    let options = RetireOptions { accept_loss, ..RetireOptions::default() };
    for _ in 0..60 {
        match world.cluster(at).retire_peers(&["a"], &options).await {
            Ok(report) if report.state != RetirementState::InProgress => return report.state,
            Err(error) if error.kind() != ErrorKind::Conflict => panic!("seed {}: {error}", world.seed),
            _ => sleep(2 * SECOND).await,
        }
    }
    panic!("seed {}: the retirement has no result", world.seed)
}

async fn run(seed: u64) {
    let fate = [Fate::Lost, Fate::Survives, Fate::Arrives][usize::try_from(seed / 2 % 3).unwrap()];
    let sites = if fate == Fate::Survives || (seed + seed / 6).is_multiple_of(2) { 3 } else { 2 };
    let mut world = World::new(seed, sites);
    world.add_trees(&["u"]);
    world.start_all().await;
    open_accounts(&world.tree(SENDER)).await;
    let is_level = |at| world.cluster(at).readiness(true).ready && total(&accounts(&world.tree(at))) == TOTAL;
    until(&world, "all sites are ready", || (0..sites).all(is_level)).await;
    for tree in ["t", "u"].into_iter().filter(|_| sites == 3 && fate != Fate::Survives) {
        world.cut_tree(SENDER, THIRD, tree);
    }
    if seed.is_multiple_of(2) {
        tear_across_trees(&world).await;
    } else {
        tear_within_tree(&mut world).await;
    }
    if world.random.chance(0.3) {
        world.kill_and_start(RECEIVER).await;
    }
    let site = world.cluster(RECEIVER);
    assert!(is_torn(&site), "seed {seed}: the seed has torn no batch");
    watching(&world, sleep(SECOND)).await;

    if fate == Fate::Arrives {
        world.heal_trees();
    } else {
        world.sites[SENDER].crash().await;
        let at = if sites == 3 && world.random.chance(0.5) { THIRD } else { RECEIVER };
        let state = watching(&world, retire(&world, at, false)).await;
        if fate == Fate::Lost {
            watching(&world, sleep(5 * SECOND)).await;
            assert_eq!(state, RetirementState::Blocked, "seed {seed}");
            assert!(site.problems().iter().any(|problem| problem.is(problem_kinds::RESEEDING)));
            assert_eq!(retire(&world, at, true).await, RetirementState::Complete, "seed {seed}");
            until(&world, "the site is ready", || site.readiness(true).ready).await;
            assert!(reports_batch(&site), "seed {seed}: {:?}", site.problems());
            return;
        }
        assert_eq!(state, RetirementState::Complete, "seed {seed}: {:?}", site.problems());
    }
    watching(&world, until(&world, "the site is ready", || site.readiness(true).ready)).await;
    assert!(!is_torn(&site) && !reports_batch(&site), "seed {seed}: {:?}", site.problems());
}

/// When the new site is seeded from the survivor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Replacement {
    BeforeRetirement,
    /// The survivor has sealed the lost site already.
    AfterSeal,
    /// The second tree is seeded much later, after a restart.
    WithLatePartner,
}

/// Loses a site whose last write in `t` is newer than anything that `u` has heard of it, and seeds a new site.
async fn replace_lost_site(seed: u64, case: Replacement) {
    let (lost, new, survivor) = (SENDER, RECEIVER, THIRD);
    let mut world = World::new(seed, 3);
    world.add_trees(&["u"]);
    world.start_all().await;
    until(&world, "all sites are ready", || (0..3).all(|at| world.cluster(at).readiness(true).ready)).await;
    for (from, tree) in [(lost, "t"), (lost, "u"), (survivor, "t"), (survivor, "u")] {
        world.cut_tree(from, new, tree);
    }
    let mut part = Batch::new();
    part.put("order", "v");
    world.cluster(lost).batch([("t", part.clone()), ("u", part)]).await.unwrap();
    until(&world, "the batch arrives", || world.tree(survivor).get("order").is_some()).await;
    world.cut_tree(lost, survivor, "u");
    sleep(SECOND).await;
    open_accounts(&world.tree(lost)).await;
    until(&world, "the last write arrives", || total(&accounts(&world.tree(survivor))) == TOTAL).await;
    world.sites[lost].crash().await;
    if case == Replacement::AfterSeal {
        world.cluster(survivor).seal_peer("a").await.unwrap();
    }

    let site = world.cluster(new);
    site.reseed("c", None).await.unwrap();
    world.heal_tree(survivor, new, "t");
    if case == Replacement::WithLatePartner {
        until(&world, "the seed arrives", || world.tree(new).get("order").is_some()).await;
        world.kill_and_start(new).await;
        watching(&world, sleep(20 * SECOND)).await;
    }
    world.heal_trees();
    let site = world.cluster(new);
    let is_ready = || !is_torn(&site) && site.readiness(true).ready;
    until(&world, "the new site is ready", is_ready).await;
    assert_eq!(retire(&world, new, false).await, RetirementState::Complete, "seed {seed}");
    until(&world, "the mark ends", || world.tree(new).partially_seeded().is_none()).await;
    assert!(!reports_batch(&site), "seed {seed}: {:?}", site.problems());
}

#[test]
fn a_site_that_has_all_that_its_sender_has_needs_no_lost_site() {
    let cases = [Replacement::BeforeRetirement, Replacement::AfterSeal, Replacement::WithLatePartner];
    for (seed, case) in seeds(3).zip(cases.into_iter().cycle()) {
        virtual_time(Box::pin(replace_lost_site(seed, case)));
    }
}

#[test]
fn a_ready_site_shows_no_batch_torn_by_a_seed_unless_loss_was_accepted() {
    for seed in seeds(6) {
        virtual_time(Box::pin(run(seed)));
    }
}

#[test]
fn a_torn_batch_is_reported_once_its_origin_is_sealed_or_removed() {
    for is_sealed in [false, true] {
        virtual_time(Box::pin(async {
            let mut world = World::new(1, 2);
            world.add_trees(&["u"]);
            world.start_all().await;
            sleep(5 * SECOND).await;
            tear_across_trees(&world).await;
            world.sites[SENDER].crash().await;
            sleep(5 * SECOND).await;
            let site = world.cluster(RECEIVER);
            assert!(!reports_batch(&site), "the sender may return");
            if is_sealed {
                site.seal_peer("a").await.unwrap();
            } else {
                site.remove_peer("a").await.unwrap();
            }
            until(&world, "the batch is reported", || reports_batch(&site)).await;
        }));
    }
}
