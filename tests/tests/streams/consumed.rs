//! The rule `trim_consumed` removes finished items, and never one that a consumer on any site needs.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Batch, Claimed, ConsumerOptions, Outcome, Source, Tree};
use tidewire_core::limits::{Limits, StreamRule};
use tidewire_tests::{ProblemQueries, World, seeds, virtual_time};
use tokio::time::{Instant, sleep, timeout};

use super::dumps::dump;

const SECOND: Duration = Duration::from_secs(1);
/// Longer than a trim takes, including the periodic check of all streams.
const LONG: Duration = Duration::from_secs(90);

fn with_rule(mut world: World) -> World {
    let rule = StreamRule { trim_consumed: true, ..StreamRule::default() };
    for site in &mut world.sites {
        site.limit(|limits: &mut Limits| limits.stream_rules = vec![rule.clone()]);
    }
    world
}

/// Starts a world whose first site has the stream `s` with six items, and the consumer `c`.
async fn started(world: World) -> World {
    let mut world = with_rule(world);
    world.start_all().await;
    sleep(SECOND).await;
    world.tree(0).stream("s").append_all(vec!["item".into(); 6]).await.expect("appended");
    create(&world.tree(0), "c").await;
    sleep(SECOND).await;
    world
}

async fn create(tree: &Tree, name: &str) {
    tree.consumer(name).create(ConsumerOptions::new(Source::pattern("*"))).await.expect("created");
}

fn first(world: &World, at: usize) -> u64 {
    world.tree(at).stream("s").existing().expect("it exists").first
}

/// Settles the consumer's next item, and returns its number.
async fn settle(tree: &Tree, name: &str, outcome: Outcome) -> Option<u64> {
    let consumer = tree.consumer(name);
    let Ok(Claimed::Leased(lease)) = consumer.claim("worker").await else { return None };
    let item = ("s", lease.next.item.position);
    consumer.settle(lease.epoch, item, &outcome, Batch::new(), false).await.ok()?;
    Some(item.1.number)
}

/// Acknowledges up to `count` items of the stream `s`, and returns their numbers.
pub(super) async fn drain(tree: &Tree, name: &str, count: usize) -> Vec<u64> {
    let mut numbers = Vec::new();
    while numbers.len() < count
        && let Some(number) = settle(tree, name, Outcome::Ack).await
    {
        numbers.push(number);
    }
    numbers
}

#[test]
fn leased_failed_and_skipped_items_stay_and_so_does_a_stream_without_consumers() {
    virtual_time(async {
        let world = started(World::new(1, 1)).await;
        let (tree, stream) = (world.tree(0), world.tree(0).stream("s"));
        let first_later = async || {
            sleep(LONG).await;
            first(&world, 0)
        };
        tree.stream("no/consumer").append("item").await.expect("appended");
        create(&tree, "slow").await;
        drain(&tree, "c", 6).await;
        assert_eq!(first_later().await, 1);
        drain(&tree, "slow", 1).await;
        assert!(matches!(tree.consumer("slow").claim("worker").await, Ok(Claimed::Leased(_))));
        assert_eq!(first_later().await, 2);
        assert_eq!(settle(&tree, "slow", Outcome::failed("again")).await, Some(2));
        assert_eq!(first_later().await, 2);
        assert_eq!(settle(&tree, "slow", Outcome::DeadLetter("never".into())).await, Some(2));
        assert_eq!(drain(&tree, "slow", 2).await, [3, 4]);
        assert_eq!(first_later().await, 2);
        stream.trim(3).await.expect("the skipped item is given up");
        assert_eq!(first_later().await, 5);
        tree.consumer("slow").remove().await.expect("removed");
        assert_eq!(first_later().await, 7);
        assert_eq!(tree.stream("no/consumer").existing().expect("it exists").first, 1);
    });
}

#[test]
fn a_consumer_that_is_created_elsewhere_at_any_moment_never_loses_an_item() {
    let mut starts = BTreeSet::new();
    for moment in 0..9 {
        virtual_time(async {
            let mut world = started(World::new(1, 2)).await;
            drain(&world.tree(0), "c", 4).await;
            sleep(moment * 2 * SECOND + SECOND / 2).await;
            world.isolate(1);
            create(&world.tree(1), "late").await;
            let seen = first(&world, 1);
            sleep(LONG).await;
            world.recover().await;
            sleep(LONG).await;
            let kept = first(&world, 0);
            let items = drain(&world.tree(1), "late", 9).await;
            assert!(items.iter().copied().eq(kept..=6), "at {moment}: {items:?}, from {kept} on");
            starts.insert((seen, kept));
        });
    }
    // It came before the announcement, between that and the trim, and after the trim.
    assert_eq!(Vec::from_iter(starts), [(1, 1), (1, 5), (5, 5)]);
}

#[test]
fn a_consumer_that_fails_over_to_older_progress_still_has_its_items() {
    virtual_time(async {
        let mut world = started(World::new(1, 3)).await;
        drain(&world.tree(0), "c", 2).await;
        sleep(LONG).await;
        world.isolate(2);
        drain(&world.tree(0), "c", 4).await;
        sleep(LONG).await;
        assert_eq!(first(&world, 0), 3);
        world.tree(2).consumer("c").take_over().await.expect("taken over");
        world.recover().await;
        sleep(LONG).await;
        assert_eq!(drain(&world.tree(2), "c", 9).await, [3, 4, 5, 6]);
        sleep(LONG).await;
        assert_eq!([0, 1, 2].map(|at| first(&world, at)), [7; 3]);
    });
}

#[test]
fn a_restart_at_the_instant_of_a_trim_keeps_its_items_or_comes_after_the_trim() {
    const MILLISECOND: Duration = Duration::from_millis(1);
    let finished_four = async || {
        let world = started(World::new(1, 1)).await;
        drain(&world.tree(0), "c", 4).await;
        world
    };
    // Runs are deterministic, so the first one tells when the others trim.
    let trimmed_after = virtual_time(async {
        let (world, began) = (finished_four().await, Instant::now());
        while first(&world, 0) == 1 {
            sleep(MILLISECOND).await;
        }
        began.elapsed()
    });
    let mut outcomes = BTreeSet::new();
    for (early, names_position) in (1..30).flat_map(|early| [(early, false), (early, true)]) {
        virtual_time(async {
            let world = finished_four().await;
            let (tree, start) =
                (world.tree(0), world.tree(0).stream("s").existing().expect("it exists").start);
            sleep(trimmed_after - early * MILLISECOND).await;
            let was_trimmed = first(&world, 0) > 1;
            let restarted = tree.consumer("c").restart("s", names_position.then_some(start)).await;
            sleep(LONG).await;
            let (kept, items) = (first(&world, 0), drain(&tree, "c", 9).await);
            assert!(
                !was_trimmed && items.iter().copied().eq(kept..=6),
                "{early} ms early: {items:?}, from {kept} on"
            );
            assert_eq!(restarted.is_err(), names_position && kept > 1, "{early} ms early: {restarted:?}");
            outcomes.insert(kept);
        });
    }
    assert_eq!(Vec::from_iter(outcomes), [1, 5]);
}

fn trim_reason(world: &World) -> Option<String> {
    world.cluster(0).problems_like(problem_kinds::STREAM_TRIM_STALLED).first().map(ToString::to_string)
}

#[test]
fn health_names_the_site_that_holds_up_a_trim_also_after_a_restart() {
    virtual_time(async {
        let mut world = started(World::new(1, 3)).await;
        world.isolate(2);
        drain(&world.tree(0), "c", 4).await;
        sleep(30 * SECOND).await;
        assert_eq!(trim_reason(&world), None);
        world.kill_and_start(0).await;
        sleep(30 * SECOND).await;
        let reason = trim_reason(&world).expect("the wait has lasted a minute");
        assert!(reason.contains("the stream \"s\"") && reason.contains("confirmation from c;"), "{reason}");
        world.recover().await;
        sleep(LONG).await;
        assert_eq!((first(&world, 0), trim_reason(&world)), (5, None));
    });
}

#[test]
fn busy_sites_that_never_run_together_trim_through_mailboxes() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.link_by_mailboxes(0, 1);
        let mut world = with_rule(world);
        world.start_all().await;
        sleep(20 * SECOND).await;
        world.tree(0).stream("s").append("item").await.expect("appended");
        create(&world.tree(0), "c").await;
        for site in &mut world.sites {
            site.stop().await;
        }
        let mut finished = Vec::new();
        for at in [0, 1].into_iter().cycle().take(16) {
            world.start(at).await;
            // The home makes progress before its first check of the rules, so the latest progress is never confirmed.
            if at == 0 {
                world.tree(0).stream("s").append("item").await.expect("appended");
                finished.extend(drain(&world.tree(0), "c", 9).await);
            }
            sleep(15 * SECOND).await;
            world.sites[at].stop().await;
        }
        world.start(0).await;
        assert_eq!(finished, Vec::from_iter(1..=9));
        assert!(first(&world, 0) > 4, "the first item is {}", first(&world, 0));
    });
}

#[test]
fn a_site_with_only_some_keys_does_not_hold_up_a_trim() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.hold(1, &["other/"]);
        let world = started(world).await;
        drain(&world.tree(0), "c", 6).await;
        sleep(20 * SECOND).await;
        assert_eq!(first(&world, 0), 7);
    });
}

#[test]
fn a_load_trims_nothing_before_all_its_consumers_are_there() {
    virtual_time(async {
        let mut target = with_rule(World::new(2, 1));
        target.start_all().await;
        let source = started(World::new(1, 1)).await;
        create(&source.tree(0), "slow").await;
        drain(&source.tree(0), "c", 6).await;
        drain(&source.tree(0), "slow", 1).await;
        for record in dump(&source.tree(0)) {
            target.tree(0).transfers().import_streams(&[record]).await.expect("loaded");
            sleep(20 * SECOND).await;
        }
        sleep(2 * LONG).await;
        assert_eq!(first(&target, 0), 2);
    });
}

#[test]
fn among_faults_no_consumer_loses_an_item_and_everything_is_trimmed_in_the_end() {
    for seed in seeds(3) {
        virtual_time(async {
            let mut world = with_rule(World::of_three(seed).await);
            for at in 0..3 {
                world.kill_and_start(at).await;
            }
            sleep(5 * SECOND).await;
            world.tree(0).stream("s").append("item").await.expect("appended");
            create(&world.tree(0), "0").await;
            for step in 0..40 {
                match step % 10 {
                    4 => world.fault().await,
                    7 => world.heal().await,
                    _ => sleep(Duration::from_millis(world.random.below(6_000))).await,
                }
                let at = usize::try_from(world.random.below(3)).expect("small");
                let Some(tree) = world.sites[at].tree() else { continue };
                let (name, is_new) = (at.to_string(), world.random.chance(0.2));
                let work = async {
                    _ = tree.stream("s").append("item").await;
                    if is_new {
                        _ = tree.consumer(&name).create(ConsumerOptions::new(Source::pattern("*"))).await;
                    }
                    drain(&tree, &name, 9).await
                };
                _ = timeout(10 * SECOND, work).await;
            }
            world.recover().await;
            sleep(LONG).await;
            for at in 0..3 {
                drain(&world.tree(at), &at.to_string(), 99).await;
                assert_eq!(world.tree(at).paused_consumers(), [], "seed {seed}");
            }
            sleep(LONG).await;
            let info = world.tree(2).stream("s").existing().expect("it exists");
            assert_eq!(info.first, info.last.number + 1, "seed {seed}");
        });
    }
}
