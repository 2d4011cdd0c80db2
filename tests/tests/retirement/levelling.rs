//! A retirement gives every survivor all writes of the lost site, and its heir everything that the site owned.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_cluster::retirement::{RetireOptions, RetirementStage, RetirementState};
use tidewire_cluster::{ConsumerOptions, ErrorKind, Source};
use tidewire_core::limits::Limits;
use tidewire_tests::{SharedSink, Topology, World, forgetful, seeds, stream_items, virtual_time};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{
    SECOND, account, cluster, count, cut, is_healthy, lose_last_site, mesh, put, retire, retire_completely,
    stage, until,
};

const SURVIVORS: usize = 3;

fn pick(world: &World, bound: usize) -> usize {
    usize::try_from(world.random.below(bound as u64)).expect("small")
}

/// Lets the sites after the survivors write while their links fail one by one, and kills them. Returns their names.
async fn write_and_die(world: &mut World) -> Vec<String> {
    let lost = SURVIVORS..world.sites.len();
    world.tree(SURVIVORS).stream("s").append("first").await.expect("appended");
    for turn in 0..6 {
        sleep(Duration::from_millis(20 + world.random.below(200))).await;
        for at in lost.clone() {
            put(world, at, &format!("lost/{at}/{turn}")).await;
        }
        world.tree(SURVIVORS).stream("s").append(turn.to_string()).await.expect("appended");
        sleep(Duration::from_millis(20)).await;
        // This write depends on whichever writes of the lost sites its survivor has.
        put(world, pick(world, SURVIVORS), &format!("kept/{turn}")).await;
        cut(world, pick(world, SURVIVORS), SURVIVORS + pick(world, lost.len()));
    }
    for at in lost.clone() {
        world.sites[at].crash().await;
    }
    world.network.heal_all();
    lost.map(|at| world.sites[at].id().to_string()).collect()
}

/// Crashes, starts, cuts or heals a survivor, or starts the command on one.
async fn disturb(world: &mut World, lost: &[String], commands: &mut JoinSet<()>) {
    let at = pick(world, SURVIVORS);
    match world.random.below(8) {
        _ if !world.sites[at].is_up() => world.start(at).await,
        0 | 1 => world.sites[at].crash().await,
        2 => cut(world, at, (at + 1) % SURVIVORS),
        3 | 4 => world.network.heal_all(),
        _ => {
            let (cluster, lost) = (cluster(world, at), lost.to_vec());
            commands.spawn(async move {
                let lost: Vec<&str> = lost.iter().map(String::as_str).collect();
                // The command may be refused, blocked, or cut short by a crash.
                let _outcome = cluster.retire_peers(&lost, &RetireOptions::default()).await;
            });
        }
    }
}

/// Notes how many keys of the lost sites each survivor has when it is first seen to have sealed all of them.
fn note_seals(world: &World, lost: &[String], at_seal: &mut BTreeMap<usize, usize>) {
    for at in 0..SURVIVORS {
        if lost.iter().all(|site| stage(world, at, site) >= Some(RetirementStage::Sealed)) {
            at_seal.entry(at).or_insert_with(|| count(world, at, "lost/"));
        }
    }
}

#[test]
fn retiring_keeps_every_write_that_any_survivor_had() {
    for seed in seeds(4) {
        virtual_time(async {
            let sites = SURVIVORS + 1 + usize::from(seed % 4 == 3);
            let mut world = match seed % 3 {
                0 => World::with_default_peers(seed, sites, &Limits::tiny()),
                1 => World::with_limits(seed, sites, &forgetful()),
                _ => World::with_limits(seed, sites, &Limits::tiny()),
            };
            world.start_all().await;
            sleep(2 * SECOND).await;
            let lost = write_and_die(&mut world).await;
            let keys = |at| world.tree(at).scan(b"lost/", None, usize::MAX);
            let had: Vec<_> = (0..SURVIVORS).flat_map(keys).map(|row| row.key).collect();
            let items =
                (0..SURVIVORS).map(|at| stream_items(&world.tree(at), "s").0).max_by_key(BTreeMap::len);

            let (mut commands, mut at_seal) = (JoinSet::new(), BTreeMap::new());
            for _ in 0..14 {
                disturb(&mut world, &lost, &mut commands).await;
                for _ in 0..world.random.below(8) {
                    sleep(SECOND / 4).await;
                    note_seals(&world, &lost, &mut at_seal);
                }
            }
            commands.shutdown().await;
            world.network.heal_all();
            for at in 0..SURVIVORS {
                if !world.sites[at].is_up() {
                    world.start(at).await;
                }
            }
            // Once one survivor has stored the notice, the retirement needs no further command.
            if (0..SURVIVORS).all(|at| stage(&world, at, &lost[0]).is_none()) {
                let lost: Vec<&str> = lost.iter().map(String::as_str).collect();
                retire(&world, 0, &lost, &RetireOptions::default()).await;
            }
            let is_complete =
                |at| lost.iter().all(|site| stage(&world, at, site) == Some(RetirementStage::Complete));
            let at_seal = parking_lot::Mutex::new(at_seal);
            until(&world, "the retirement is complete", || {
                note_seals(&world, &lost, &mut at_seal.lock());
                (0..SURVIVORS).all(is_complete)
            })
            .await;
            let agrees = |at| {
                world.tree(at).digest().digest == world.tree(0).digest().digest && is_healthy(&world, at)
            };
            until(&world, "the survivors agree", || (0..SURVIVORS).all(agrees)).await;

            let (heir, at_seal) = (cluster(&world, 0).retirements()[0].heir.clone(), at_seal.into_inner());
            for (at, sealed_with) in at_seal {
                let tree = world.tree(at);
                assert!(had.iter().all(|key| tree.get(key).is_some()), "{}", account(&world));
                assert_eq!(sealed_with, count(&world, at, "lost/"), "{at} sealed early; {}", account(&world));
                assert_eq!(count(&world, at, "kept/"), 6, "{}", account(&world));
                assert_eq!(cluster(&world, at).retirements()[0].heir, heir, "{}", account(&world));
                assert_eq!(tree.stream("s").info().expect("readable").expect("it exists").home, heir);
                let kept = stream_items(&tree, "s").0;
                assert!(
                    items.iter().flatten().all(|(place, item)| kept.get(place) == Some(item)),
                    "seed {seed}"
                );
            }
        });
    }
}

#[test]
fn the_heir_takes_over_streams_consumers_and_sinks_and_the_report_names_them() {
    virtual_time(async {
        let mut world = mesh(1, 3, |_| {}).await;
        let sink = SharedSink::new("out", "c", 2);
        sink.add_to_all(&world).await;
        let c = world.tree(2);
        c.stream("s").append("1").await.expect("appended");
        c.consumer("reader").create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
        drop(c);
        sleep(3 * SECOND).await;
        let (a, heir) = (cluster(&world, 0), Some("b".to_owned()));
        let refused = a.retire_peers(&["c"], &RetireOptions::default()).await.expect_err("c is running");
        assert!(
            refused.kind() == ErrorKind::Conflict && refused.to_string().contains("working link"),
            "{refused}"
        );
        lose_last_site(&mut world, 0).await;
        let last = world.tree(0).get("lost/2").expect("a has it").version;

        let options = RetireOptions { heir, dry_run: true, accept_loss: false };
        let plan = retire(&world, 0, &["c"], &options).await;
        assert_eq!((plan.state, &plan.obstacles[..]), (RetirementState::Planned, &[][..]));
        sleep(3 * SECOND).await;
        assert_eq!(
            (stage(&world, 0, "c"), stage(&world, 1, "c"), count(&world, 1, "lost/")),
            (None, None, 1)
        );

        let options = RetireOptions { dry_run: false, ..options };
        let report = retire_completely(&world, 0, &["c"], &options).await;
        assert_eq!((&report.sites, &report.warnings[..]), (&plan.sites, &[][..]));
        let tree = &report.sites[0].trees[0];
        assert!(tree.last_write_ms >= Some(last.hlc.millis()), "{tree:?}");
        assert_eq!(
            [&tree.streams, &tree.consumers, &tree.sinks].map(|list| list.names.join(",")),
            ["s", "reader", "out"]
        );
        assert_eq!(count(&world, 1, "lost/"), 2);
        assert_eq!(world.tree(1).consumers_with_home("b").expect("readable"), ["reader"]);
        world.tree(0).stream("s").append("2").await.expect("forwarded to the heir");
        assert_eq!(sink.owner(&world), Some(1));
        sink.demand_complete(&world).await;

        // Running the command again, even elsewhere and after a restart, changes nothing.
        drop(a);
        world.kill_and_start(0).await;
        let again = retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
        assert_eq!((&*again.sites[0].heir, &again.sites[0].trees[0].streams), ("b", &tree.streams));
    });
}

#[test]
fn a_retirement_crosses_relays_and_is_refused_while_a_distant_survivor_has_a_link() {
    virtual_time(async {
        let mut world = World::of_topology(2, Topology::Chain);
        world.start_all().await;
        put(&world, 3, "lost/1").await;
        sleep(5 * SECOND).await;
        let refused =
            cluster(&world, 0).retire_peers(&["d"], &RetireOptions::default()).await.expect_err("d runs");
        assert!(refused.to_string().contains("while c has a working link"), "{refused}");
        world.sites[3].crash().await;
        retire_completely(&world, 0, &["d"], &RetireOptions::default()).await;
        for at in 0..3 {
            assert!(
                stage(&world, at, "d") >= Some(RetirementStage::Sealed) && count(&world, at, "lost/") == 1
            );
        }
    });
}

#[test]
fn a_retired_site_leaves_health_and_metrics_and_a_later_site_gets_its_writes() {
    for limits in [Limits::tiny(), forgetful()] {
        virtual_time(async {
            let mut world = World::with_default_peers(3, 4, &limits);
            let (c, d) = (world.sites[2].id().clone(), world.sites[3].id().clone());
            world.sites[3].forget(&c);
            for at in 0..3 {
                world.sites[at].forget(&d);
                world.start(at).await;
            }
            for turn in 0..20 {
                world.tree(2).put(format!("lost/{turn}"), vec![0; 1_000]).await.expect("written");
            }
            sleep(2 * SECOND).await;
            world.sites[2].crash().await;
            put(&world, 0, "kept").await;
            retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
            world.kill_and_start(1).await;
            sleep(40 * SECOND).await;

            for at in 0..2 {
                world.sites[at].connect(&d);
                cluster(&world, at)
                    .add_peer(tidewire_cluster::Peer::new("d", "mem://d"))
                    .await
                    .expect("added");
            }
            world.start(3).await;
            let is_settled = |at| {
                let is_complete = stage(&world, at, "c") == Some(RetirementStage::Complete);
                is_complete
                    && is_healthy(&world, at)
                    && world.tree(at).digest().digest == world.tree(0).digest().digest
            };
            until(&world, "the new site has caught up", || [0, 1, 3].into_iter().all(is_settled)).await;
            put(&world, 0, "later").await;
            sleep(40 * SECOND).await;
            for at in [0, 1, 3] {
                assert!(is_settled(at) && count(&world, at, "") == 22, "{}", account(&world));
                let metrics = cluster(&world, at).metrics().render();
                let mentions: Vec<&str> = metrics.lines().filter(|line| line.contains("\"c\"")).collect();
                assert!(mentions.is_empty(), "{mentions:?}");
            }
        });
    }
}
