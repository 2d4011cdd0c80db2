//! Consumers whose home is lost permanently, or comes back after another site has taken over.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_cluster::status::{ProblemSubject, problem_kinds};
use tidewire_cluster::{Batch, Claimed, ConsumerOptions, Outcome, Source, StreamStart, Tree};
use tidewire_core::dead_letters::Letter;
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_tests::{
    Edge, ProblemFilter, ProblemQueries, World, enough_seeds, forgetful, seeds, virtual_time,
};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Each site is the first home of the stream with its index.
pub(crate) const STREAMS: [&str; 3] = ["of/a", "of/b", "of/c"];

/// Starts three sites that forward each other's writes, so that the survivors get all that either has of a lost site.
async fn three_relays(seed: u64) -> World {
    let pairs = [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)];
    let edges = pairs.map(|(from, to)| Edge { from, to, forward: true });
    let mut world = World::of_edges(seed, 3, &edges, &Limits::default());
    world.start_all().await;
    sleep(Duration::from_secs(1)).await;
    world
}

fn count(tree: &Tree, path: &str) -> u64 {
    let text =
        tree.get(format!("count/{path}")).map(|found| String::from_utf8_lossy(&found.value).into_owned());
    text.map_or(0, |text| text.parse().expect("a number"))
}

/// Processes items, sometimes more slowly than the lease allows. Every execution writes a key of its own, and adds one
/// to a counter that it reads on its own site.
async fn work(tree: Tree, random: Random) {
    work_with(tree, random, |_, _| {}).await;
}

/// Like [`work`], and `add_effects` adds more effects for an item, given the path of its stream.
pub(crate) async fn work_with(tree: Tree, random: Random, add_effects: fn(&mut Batch, &str)) {
    let (consumer, name) = (tree.consumer("c"), tree.identity().cluster.to_string());
    loop {
        let Ok(Claimed::Leased(lease)) = consumer.claim_within(&name, Duration::from_secs(1)).await else {
            sleep(Duration::from_millis(300)).await;
            continue;
        };
        let mut next = Some(lease.next);
        while let Some(delivery) = next.take() {
            let (path, position) = (delivery.stream.as_str(), delivery.item.position);
            let mut effects = Batch::new();
            effects.put(format!("count/{path}"), (count(&tree, path) + 1).to_string());
            effects.put(format!("effect/{path}/{position}/{}", random.next_u64()), "");
            add_effects(&mut effects, path);
            sleep(Duration::from_millis(if random.chance(0.03) { 1_500 } else { random.below(60) })).await;
            let settled =
                consumer.settle(lease.epoch, (path, position), &Outcome::Ack, effects, random.chance(0.7));
            next = settled.await.unwrap_or(None);
        }
    }
}

fn start_workers(world: &World, at: usize) -> JoinSet<()> {
    let mut workers = JoinSet::new();
    workers.spawn(work(world.tree(at), world.random.fork()));
    workers
}

/// Appends items to random streams on random sites among `sites`. An append that fails may have happened.
async fn append_some(world: &World, sites: &[usize], items: u64) {
    let pick = |count: usize| usize::try_from(world.random.below(count as u64)).expect("small");
    for item in 0..items {
        let stream = world.tree(sites[pick(sites.len())]).stream(STREAMS[pick(3)]);
        _ = timeout(Duration::from_millis(300), stream.append(item.to_string())).await;
        sleep(Duration::from_millis(world.random.below(20))).await;
    }
}

/// Returns the number of effects of each item of the streams, leaving out the effects for which `counts` is false.
pub(crate) fn effects_by_item(
    tree: &Tree,
    counts: impl Fn(&tidewire_cluster::Row) -> bool,
) -> BTreeMap<String, usize> {
    let mut effects = BTreeMap::new();
    for path in STREAMS {
        let mut reader = tree.stream(path).read(StreamStart::Beginning).expect("readable");
        while let Some(item) = reader.take().expect("readable") {
            let prefix = format!("effect/{path}/{}/", item.position);
            let count = tree.scan(prefix.as_bytes(), None, 9).iter().filter(|row| counts(row)).count();
            effects.insert(prefix, count);
        }
    }
    effects
}

/// Waits until every item has an effect that `counts`, and fails unless each has exactly one.
async fn demand_one_effect_each(world: &World, at: usize, counts: impl Fn(&tidewire_cluster::Row) -> bool) {
    let tree = world.tree(at);
    for _ in 0..40 {
        sleep(Duration::from_secs(3)).await;
        if effects_by_item(&tree, &counts).values().all(|count| *count > 0) {
            break;
        }
    }
    let mut wrong = effects_by_item(&tree, &counts);
    wrong.retain(|_, count| *count != 1);
    assert!(wrong.is_empty(), "seed {}, site {at}: {wrong:?}; {:?}", world.seed, tree.consumer("c").info());
}

/// Cuts site 0 off in the middle of the work, and lets `heir` take over. Returns the workers of all sites.
async fn lose_the_home(world: &mut World, heir: usize) -> Vec<JoinSet<()>> {
    let source = Source::pattern("of/*");
    let source = if world.seed.is_multiple_of(2) { source.shared() } else { source };
    let options = ConsumerOptions { lease_millis: 1_000, ..ConsumerOptions::new(source) };
    world.tree(0).consumer("c").create(options).await.expect("created");
    for (at, path) in STREAMS.iter().enumerate() {
        world.tree(at).stream(*path).append("first").await.expect("appended");
    }
    world.demand_convergence(Duration::from_secs(30)).await;
    world.disturb(0, heir);
    let mut workers: Vec<_> = (0..3).map(|at| start_workers(world, at)).collect();
    append_some(world, &[0, 1, 2], 10 + world.random.below(15)).await;
    world.isolate(0);
    append_some(world, &[0, 1, 2], 6).await;
    sleep(Duration::from_secs(15)).await;

    let tree = world.tree(heir);
    tree.stream(STREAMS[0]).take_over().await.expect("taken over");
    if world.random.chance(0.5) {
        // The heir crashes at some point of the takeover, which is then repeated.
        let patience = Duration::from_micros(world.random.below(3_000));
        _ = timeout(patience, tree.take_over_consumers("a")).await;
        workers[heir].shutdown().await;
        world.kill_and_start(heir).await;
        workers[heir] = start_workers(world, heir);
    }
    world.tree(heir).take_over_consumers("a").await.expect("taken over");
    workers
}

#[test]
fn an_effect_happens_once_across_a_failover() {
    let mut returning_effects = 0;
    for seed in seeds(6) {
        virtual_time(async {
            let mut world = three_relays(seed).await;
            let heir = 1 + usize::from(world.random.chance(0.5));
            let mut workers = lose_the_home(&mut world, heir).await;
            append_some(&world, &[1, 2], 12).await;
            for at in [1, 2] {
                demand_one_effect_each(&world, at, |_| true).await;
                for path in STREAMS {
                    let (tree, stream) = (world.tree(at), world.tree(at).stream(path));
                    let items = stream.existing().expect("it exists").last.number;
                    assert_eq!(
                        count(&tree, path),
                        items,
                        "seed {seed}: a worker read an old count of {path}"
                    );
                }
            }

            // The former home has worked on alone, so its checkpoints are the newest writes when it returns.
            let known: Vec<_> = world.tree(heir).scan(b"effect/", None, usize::MAX);
            append_some(&world, &[0], 6).await;
            sleep(Duration::from_secs(3)).await;
            world
                .tree(0)
                .consumer("c")
                .restart(STREAMS[1], None)
                .await
                .expect("it believes that it is the home");
            workers[0].shutdown().await;
            world.recover().await;
            let former = world.tree(0).identity().origin();
            let is_of_survivors = |row: &tidewire_cluster::Row| {
                row.version.origin != former || known.iter().any(|it| it.key == row.key)
            };
            workers[0] = start_workers(&world, 0);
            append_some(&world, &[0, 1, 2], 8).await;
            for at in 0..3 {
                demand_one_effect_each(&world, at, is_of_survivors).await;
                let info = world.tree(at).consumer("c").info().expect("readable").expect("it exists");
                assert_eq!(info.home, world.sites[heir].id().as_str(), "seed {seed}");
            }
            let all = world.tree(heir).scan(b"effect/", None, usize::MAX);
            returning_effects += all.iter().filter(|row| !is_of_survivors(row)).count();
        });
    }
    assert!(returning_effects > 0 || !enough_seeds(6), "the former home never worked alone");
}

#[test]
fn a_former_home_neither_removes_nor_revives_a_consumer_of_its_heir() {
    virtual_time(async {
        let mut world = three_relays(1).await;
        let (former, heir) = (world.tree(0), world.tree(1));
        former.stream("s").append("item").await.expect("appended");
        for name in ["kept", "removed"] {
            former.consumer(name).create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
        }
        world.demand_convergence(Duration::from_secs(30)).await;
        world.isolate(0);
        assert_eq!(heir.take_over_consumers("a").await.expect("taken over"), ["kept", "removed"]);
        heir.consumer("removed").remove().await.expect("removed");
        sleep(Duration::from_secs(1)).await;
        former.consumer("kept").remove().await.expect("removed");
        former.consumer("removed").pause("later than its removal").await.expect("paused");
        world.recover().await;
        for at in 0..3 {
            let listed = world.tree(at).consumers("", None, 9).expect("readable");
            let listed: Vec<_> = listed.iter().map(|info| (info.name.as_str(), info.home.as_str())).collect();
            assert_eq!(listed, [("kept", "b")]);
            assert_eq!(world.tree(at).paused_consumers(), []);
        }
    });
}

#[test]
fn a_former_heir_does_not_remove_a_consumer_of_the_next_heir() {
    virtual_time(async {
        let mut world = three_relays(3).await;
        let (former, heir) = (world.tree(0), world.tree(1));
        heir.consumer("c").create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
        world.demand_convergence(Duration::from_secs(30)).await;
        former.consumer("c").take_over().await.expect("the first failover");
        world.demand_convergence(Duration::from_secs(30)).await;
        world.isolate(0);
        assert_eq!(heir.take_over_consumers("a").await.expect("the second failover"), ["c"]);
        sleep(Duration::from_secs(10)).await;
        former.consumer("c").remove().await.expect("removed");
        world.recover().await;
        for at in 0..3 {
            let home = world.tree(at).consumer("c").info().expect("readable").map(|info| info.home);
            assert_eq!(home.as_deref(), Some("b"), "site {at}");
        }
    });
}

#[test]
fn health_names_the_failover_that_a_consumer_of_a_sealed_site_needs() {
    virtual_time(async {
        let mut world = three_relays(2).await;
        world.tree(1).stream("mail/eu").append("item").await.expect("appended");
        let options = ConsumerOptions::new(Source::pattern("mail/*"));
        world.tree(0).consumer("c").create(options).await.expect("created");
        world.demand_convergence(Duration::from_secs(30)).await;
        world.sites[0].crash().await;
        let (heir, tree) = (world.sites[1].cluster().expect("it runs"), "t");
        let refused = heir.take_consumer_over(tree, "c").await.expect_err("its home may be running");
        assert!(refused.to_string().contains("peers seal a"), "{refused}");
        heir.seal_peer("a").await.expect("sealed");
        let is_reported = || {
            heir.has_problem(ProblemFilter::of(
                problem_kinds::CONSUMER_HOME_SEALED,
                ProblemSubject::site().consumer("c"),
            ))
        };
        assert!(is_reported(), "{:?}", heir.status().health);
        heir.demand_problem(problem_kinds::CONSUMER_HOME_SEALED, &["consumers failover c"]);
        assert_eq!(heir.take_consumers_over(tree, "other/").await.expect("none matches"), [""; 0]);
        assert_eq!(heir.take_consumers_over(tree, "mail/eu").await.expect("taken over"), ["c"]);
        assert!(!is_reported() && !heir.take_consumer_over(tree, "c").await.expect("it is the home"));
        assert_eq!(heir.status().trees[0].consumers_without_worker[0].pending_items, 1);
    });
}

#[test]
fn a_reseed_recovers_the_effects_that_a_readmitted_home_sent_too_late() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &forgetful());
        world.start_all().await;
        sleep(Duration::from_secs(1)).await;
        let (home, other) = (world.tree(0), world.tree(1));
        home.consumer("c").create(ConsumerOptions::new(Source::pattern("of/*"))).await.expect("created");
        world.demand_convergence(Duration::from_secs(30)).await;
        let _workers = start_workers(&world, 0);
        world.isolate(0);
        sleep(Duration::from_secs(25)).await;
        let cluster = world.sites[1].cluster().expect("it runs").clone();
        cluster.seal_peer("a").await.expect("sealed");
        append_some(&world, &[0], 6).await;
        sleep(Duration::from_secs(10)).await;
        // Removing this tombstone makes the effects so far stale.
        other.delete("key").await.expect("deleted");
        sleep(Duration::from_secs(15)).await;

        // These checkpoints arrive in time, so the earlier items are never delivered again.
        append_some(&world, &[0], 6).await;
        world.network.heal_all();
        cluster.resume_peer("a").await.expect("readmitted");
        sleep(Duration::from_secs(40)).await;
        let is_effect = |letter: &Letter| letter.parsed().any(|record| record.key.starts_with(b"effect/"));
        assert!(other.dead_letters().iter().any(is_effect), "no effect was stale: {}", world.account());

        cluster.reseed("a", None).await.expect("requested");
        sleep(Duration::from_secs(10)).await;
        for letter in other.dead_letters() {
            if other.replay_letter(letter.dot()).await.is_err() {
                other.drop_letter(letter.dot()).await.expect("dropped");
            }
        }
        world.recover().await;
        assert_eq!(effects_by_item(&other, |_| true).into_values().collect::<Vec<_>>(), [1; 12]);
    });
}
