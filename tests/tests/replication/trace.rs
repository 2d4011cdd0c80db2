//! Tracing a key, the conflicts that a site shows, and the links between other sites.

use std::time::Duration;
use tidewire_core::tree::Batch;

use tidewire_cluster::config::{Consistency, Forward};
use tidewire_cluster::plugin::OnPoison;
use tidewire_cluster::retirement::RetireOptions;
use tidewire_cluster::status::{ProblemSubject, SiteLink, problem_kinds};
use tidewire_cluster::trace::{DeliveryState, DeliveryTrace, KeyState, KeyTrace, SiteTraceState};
use tidewire_cluster::{Cluster, ConflictEvent, ErrorKind, Operation, PutOptions, SinkOptions, Start, Tree};
use tidewire_connectors::KeyPrefixes;
use tidewire_core::limits::Limits;
use tidewire_core::sink::{MemDestination, SinkFaults};
use tidewire_tests::{
    ProblemFilter, ProblemQueries, SharedSink, Workload, World, enough_seeds, seeds, virtual_time,
};
use tokio::time::sleep;

use super::survivors::{has, reseeds, short_retention, within, write};

const SECOND: Duration = Duration::from_secs(1);
/// Long enough for both ends to notice a cut link, and for their reports to spread.
const NOTICED: Duration = Duration::from_secs(40);

fn cluster(world: &World, at: usize) -> &Cluster {
    world.sites[at].cluster().expect("it runs")
}

fn tree(world: &World, at: usize) -> Tree {
    world.sites[at].tree().expect("it runs")
}

async fn trace(world: &World, at: usize, key: &str) -> KeyTrace {
    cluster(world, at).trace("t", key).await.expect("traced")
}

fn site_states(trace: &KeyTrace) -> Vec<(&str, SiteTraceState)> {
    trace.sites.iter().map(|site| (site.site.as_str(), site.state)).collect()
}

fn delivery_states(deliveries: &[DeliveryTrace]) -> Vec<DeliveryState> {
    deliveries.iter().map(|delivery| delivery.state).collect()
}

/// Returns a mesh in which no site forwards, so that a cut link holds up writes.
fn mesh_without_relays(seed: u64, sites: usize) -> World {
    let mut world = World::new(seed, sites);
    let ids: Vec<_> = world.sites.iter().map(|site| site.id().clone()).collect();
    for site in &mut world.sites {
        for other in ids.iter().filter(|id| *id != site.id()).cloned().collect::<Vec<_>>() {
            site.link(&other, true, Forward::from(false));
        }
    }
    world
}

#[test]
fn a_trace_tells_live_deleted_expired_and_unknown_keys_apart() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        // The other site never starts, which keeps all tombstones.
        world.start(0).await;
        let here = tree(&world, 0);
        let live = here.put("live", "four").await.expect("written");
        here.put("deleted", "v").await.expect("written");
        let deleted = here.delete("deleted").await.expect("deleted");
        here.put("range 1", "v").await.expect("written");
        let range = here.delete_range("range", "rangf").await.expect("deleted");
        let expiring = Operation::SetWith("short".into(), "v".into(), PutOptions { ttl: Some(SECOND) });
        let expired = here.commit(Batch::from_iter([expiring])).await.expect("written").version;
        sleep(2 * SECOND).await;
        for (key, state, version) in [
            ("live", KeyState::Live, live),
            ("deleted", KeyState::Deleted, deleted),
            ("range 1", KeyState::RangeDeleted, range),
            ("range 2", KeyState::RangeDeleted, range),
            ("short", KeyState::Expired, expired),
        ] {
            let found = trace(&world, 0, key).await;
            let write = found.write.as_ref().expect("a write");
            assert_eq!((found.state, &write.version), (state, &format!("{}@a", version.hlc)), "{key}");
            assert!(
                write.dot.as_ref().is_some_and(|dot| dot.starts_with("a/")) && !write.seeded,
                "{found:?}"
            );
            assert_eq!(site_states(&found), [("a", SiteTraceState::Has), ("b", SiteTraceState::Unknown)]);
        }
        let unknown = trace(&world, 0, "never written").await;
        assert_eq!((unknown.state, unknown.write, unknown.sites), (KeyState::Unknown, None, vec![]));
        for (tree, key, kind) in [("t", "", ErrorKind::Invalid), ("other", "k", ErrorKind::NotFound)] {
            assert_eq!(cluster(&world, 0).trace(tree, key).await.expect_err("refused").kind(), kind);
        }
    });
}

#[test]
fn a_trace_names_the_sites_that_lack_a_write_and_the_writes_that_wait() {
    virtual_time(async {
        let mut world = mesh_without_relays(2, 4);
        world.sites[3].configure(|settings| settings.interest = vec!["other/".to_owned()]);
        world.start_all().await;
        tree(&world, 0).put("k", "old").await.expect("written");
        sleep(3 * SECOND).await;
        world.network.cut(world.sites[0].id(), world.sites[2].id());
        tree(&world, 0).put("cause", "v").await.expect("written");
        sleep(SECOND).await;
        let newer = tree(&world, 1).put("k", "new").await.expect("written");
        sleep(NOTICED).await;

        // Site b has no part in the cut link, and learns about it from the reports.
        for at in [0, 1] {
            let found = trace(&world, at, "cause").await;
            let (c, d) = (&found.sites[2], &found.sites[3]);
            assert_eq!(
                (found.sites[1].state, c.state, d.state),
                (SiteTraceState::Has, SiteTraceState::Lacks, SiteTraceState::NotHeld)
            );
            let link = c.links.iter().find(|link| link.from == "a").expect("the link from the origin");
            assert!(
                link.state == "connecting" && link.reason.is_some() && link.since_ms.is_some(),
                "{link:?}"
            );
        }
        let behind = trace(&world, 2, "k").await;
        let waiting: Vec<_> =
            behind.waiting.iter().map(|write| (write.version.clone(), write.waits_for.as_deref())).collect();
        assert_eq!(waiting, [(format!("{}@b", newer.hlc), Some("a"))], "{behind:?}");
        assert!(behind.waiting_complete && behind.write.is_some_and(|write| write.origin == "a"));
        assert_eq!(trace(&world, 2, "cause").await.waiting, []);
        assert_eq!(trace(&world, 3, "k").await.state, KeyState::NotHeld);

        world.heal().await;
        sleep(2 * NOTICED).await;
        let healed = trace(&world, 2, "k").await;
        assert!(healed.waiting.is_empty(), "{healed:?}");
        assert!(healed.sites[..3].iter().all(|site| site.state == SiteTraceState::Has), "{healed:?}");
    });
}

#[test]
fn a_trace_follows_a_dead_letter_through_its_replay_to_sinks_and_readers() {
    virtual_time(async {
        let mut world = World::new(3, 2);
        world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
        world.start_all().await;
        tree(&world, 0).put("first", "v").await.expect("written");
        tree(&world, 0).put("large", vec![1; 4_096]).await.expect("written");
        sleep(20 * SECOND).await;
        let parked = trace(&world, 1, "large").await;
        assert_eq!((parked.state, parked.waiting.len()), (KeyState::Unknown, 1), "{parked:?}");
        assert!(
            parked.waiting[0].dead_letter.is_some() && parked.waiting[0].reason.contains("max_record_bytes")
        );
        assert_eq!(site_states(&trace(&world, 0, "large").await)[1], ("b", SiteTraceState::Lacks));

        world.sites[1].stop().await;
        world.sites[1].limit(|limits| limits.max_record_bytes = 64 * 1024);
        world.start(1).await;
        let (site, here) = (cluster(&world, 1), tree(&world, 1));
        site.add_sink("t", "out", MemDestination::new().sink()).await.expect("added");
        let mut reader = here.changes_as("audit", 3_600 * SECOND).await.expect("opened");
        while tokio::time::timeout(2 * SECOND, reader.next()).await.is_ok() {}
        reader.acknowledge().await.expect("stored");
        site.pause_sink("t", "out").await.expect("paused");
        here.replay_letter(here.dead_letters()[0].dot()).await.expect("replayed");
        let replayed = trace(&world, 1, "large").await;
        assert!(
            replayed.write.as_ref().is_some_and(|write| write.seeded && write.dot.is_none()),
            "{replayed:?}"
        );
        for deliveries in [&replayed.sinks, &replayed.readers] {
            assert_eq!(delivery_states(deliveries), [DeliveryState::Pending], "{replayed:?}");
        }

        site.resume_sink("t", "out").await.expect("resumed");
        while tokio::time::timeout(2 * SECOND, reader.next()).await.is_ok() {}
        reader.acknowledge().await.expect("stored");
        sleep(5 * SECOND).await;
        let delivered = trace(&world, 1, "large").await;
        for deliveries in [&delivered.sinks, &delivered.readers] {
            assert_eq!(delivery_states(deliveries), [DeliveryState::Passed], "{delivered:?}");
        }
    });
}

#[test]
fn a_replayed_dead_letter_is_not_mistaken_for_the_first_record_of_the_log() {
    virtual_time(async {
        let mut world = World::new(3, 2);
        world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
        world.start_all().await;
        tree(&world, 0).put("large", vec![1; 4_096]).await.expect("written");
        sleep(20 * SECOND).await;
        world.sites[1].stop().await;
        world.sites[1].limit(|limits| limits.max_record_bytes = 64 * 1024);
        world.start(1).await;
        let (site, here) = (cluster(&world, 1), tree(&world, 1));
        site.add_sink("t", "out", MemDestination::new().sink()).await.expect("added");
        sleep(5 * SECOND).await;
        site.pause_sink("t", "out").await.expect("paused");
        here.replay_letter(here.dead_letters()[0].dot()).await.expect("replayed");
        let replayed = trace(&world, 1, "large").await;
        assert_eq!(delivery_states(&replayed.sinks), [DeliveryState::Pending], "{replayed:?}");
    });
}

#[test]
fn a_trace_tells_a_trimmed_record_from_a_row_of_a_seed() {
    virtual_time(async {
        let mut world = World::with_limits(5, 2, &short_retention());
        world.start(0).await;
        write(&world, 0, "k", 200).await;
        within(&world, 60, "the log is trimmed", || tree(&world, 0).bounds().first.get() > 1).await;
        world.start(1).await;
        within(&world, 60, "b is seeded", || has(&world, 1, "k 199") && reseeds(&world, 1) > 0).await;
        cluster(&world, 1).add_sink("t", "out", MemDestination::new().sink()).await.expect("added");
        sleep(10 * SECOND).await;
        for key in ["k 0", "k 1"] {
            let (trimmed, row) = (trace(&world, 0, key).await, trace(&world, 1, key).await);
            for (found, seeded) in [(&trimmed, false), (&row, true)] {
                let last = found.write.as_ref().expect("a write");
                assert_eq!(
                    (found.state, &last.dot, last.seeded),
                    (KeyState::Live, &None, seeded),
                    "{found:?}"
                );
                assert!(found.sites.iter().all(|site| site.state == SiteTraceState::Has), "{found:?}");
            }
            assert_eq!(delivery_states(&row.sinks), [DeliveryState::Passed], "{row:?}");
        }
    });
}

#[test]
fn a_trace_shows_how_far_each_sink_and_reader_has_come() {
    virtual_time(async {
        use DeliveryState::{LeftOut, Passed, Pending, SetAside};
        let mut world = World::new(4, 1);
        world.start_all().await;
        let (site, here, sink) = (cluster(&world, 0), tree(&world, 0), || MemDestination::new().sink());
        let (rejecting, mut options) = (SinkFaults::new(), SinkOptions::default());
        rejecting.reject(|change| change.key == "k");
        options.settings.pump.on_poison = OnPoison::DeadLetter;
        site.add_sink("t", "1-all", sink()).await.expect("added");
        site.add_sink("t", "2-paused", sink()).await.expect("added");
        site.add_sink("t", "3-filtered", KeyPrefixes::new(sink(), ["old".to_owned()])).await.expect("added");
        site.add_sink_with("t", "4-rejecting", rejecting.wrap(sink()), options).await.expect("added");
        let mut reader = here.changes_as("audit", 3_600 * SECOND).await.expect("opened");
        here.put("old", "v").await.expect("written");
        reader.next().await.expect("a change");
        reader.acknowledge().await.expect("stored");
        sleep(3 * SECOND).await;
        site.pause_sink("t", "2-paused").await.expect("paused");
        here.put("k", "v").await.expect("written");
        sleep(20 * SECOND).await;

        let (old, new) = (trace(&world, 0, "old").await, trace(&world, 0, "k").await);
        assert_eq!(
            (delivery_states(&old.sinks), delivery_states(&old.readers)),
            (vec![Passed; 4], vec![Passed])
        );
        assert_eq!(delivery_states(&new.sinks), [Passed, Pending, LeftOut, SetAside], "{new:?}");
        assert_eq!(delivery_states(&new.readers), [Pending]);
        assert!(new.sinks[1].reason.as_ref().is_some_and(|reason| reason.contains("paused")), "{new:?}");
        let status = site.status();
        let reason = status.sinks[3].dead_letters_reason.as_ref().expect("it has a dead letter");
        assert_eq!(
            site.problem_text(ProblemFilter::of(
                problem_kinds::SINK_DEAD_LETTERS,
                ProblemSubject::site().sink(&status.sinks[3].name)
            )),
            *reason
        );
    });
}

#[test]
fn a_trace_on_a_standby_follows_the_owner_and_survives_a_takeover() {
    virtual_time(async {
        use DeliveryState::{Passed, Pending};
        let (mut world, sink) = (World::new(6, 2), SharedSink::new("out", "a", 1));
        world.start_all().await;
        sink.add_to_all(&world).await;
        tree(&world, 0).put("old", "v").await.expect("written");
        sleep(NOTICED).await;
        cluster(&world, 0).pause_sink("t", "out").await.expect("paused");
        tree(&world, 0).put("new", "v").await.expect("written");
        sleep(10 * SECOND).await;
        for (at, key, state, owner) in [
            (0, "old", Passed, None),
            (0, "new", Pending, None),
            (1, "old", Passed, Some("a")),
            (1, "new", Pending, Some("a")),
        ] {
            let found = trace(&world, at, key).await.sinks.remove(0);
            assert_eq!(
                (found.state, found.owner.as_deref()),
                (state, owner),
                "{key} on site {at}: {found:?}"
            );
        }

        world.sites[0].crash().await;
        sink.take_over(&world.sites[1]).await.expect("taken over");
        sleep(NOTICED).await;
        for key in ["old", "new"] {
            let found = trace(&world, 1, key).await.sinks.remove(0);
            assert_eq!((found.state, found.owner.as_deref()), (Passed, None), "{key}: {found:?}");
        }
    });
}

fn remote_links(world: &World, at: usize) -> Vec<SiteLink> {
    cluster(world, at).status().trees.remove(0).remote_links
}

#[test]
fn a_site_shows_the_links_between_the_others_until_one_is_retired() {
    virtual_time(async {
        let mut world = World::new(5, 3);
        let states = |world: &World| -> Vec<String> {
            let text = |link: &SiteLink| format!("{}>{} {} {}", link.from, link.to, link.state, link.stale);
            remote_links(world, 0).iter().map(text).collect()
        };
        world.start_all().await;
        let written = tree(&world, 2).put("k", "v").await.expect("written");
        sleep(NOTICED).await;
        assert_eq!(states(&world), ["b>c working false", "c>b working false"]);
        let reported = tree(&world, 1).reports().own_report();
        sleep(NOTICED).await;
        assert_eq!(tree(&world, 1).reports().own_report(), reported, "an idle site makes no new reports");

        world.isolate(0);
        sleep(NOTICED).await;
        assert_eq!(states(&world), ["b>c working true", "c>b working true"], "a is cut off from both");
        world.heal().await;
        sleep(NOTICED).await;

        // The last report of c still says that its links work.
        world.sites[2].crash().await;
        sleep(NOTICED).await;
        assert_eq!(states(&world), ["b>c connecting false", "c>b connecting false"]);
        assert!(remote_links(&world, 0).iter().all(|link| link.reported_by == "b" && link.reason.is_some()));

        // The command runs on the other survivor.
        cluster(&world, 1).retire_peers(&["c"], &RetireOptions::default()).await.expect("retired");
        sleep(10 * SECOND).await;
        assert_eq!(remote_links(&world, 0), []);
        let found = trace(&world, 0, "k").await;
        assert_eq!(found.write.as_ref().map(|write| write.hlc_ms), Some(written.hlc.millis()));
        assert_eq!(site_states(&found)[1..], [("b", SiteTraceState::Has), ("c", SiteTraceState::Sealed)]);
    });
}

#[test]
fn a_site_shows_exactly_the_conflicts_that_it_counted() {
    let mut total = 0;
    for seed in seeds(4) {
        total += virtual_time(async {
            // With the default limits, the log of this short run is not trimmed.
            let mut world = World::with_limits(seed, 3, &Limits::default());
            let consistency = if seed % 2 == 0 { Consistency::Causal } else { Consistency::Eventual };
            world
                .sites
                .iter_mut()
                .for_each(|site| site.configure(|settings| settings.consistency = consistency));
            world.start_all().await;
            let workload = Workload::start(&world.sites, 1, 8, &world.random);
            for (one, other) in [(0, 2), (0, 1), (1, 2)] {
                world.network.cut(world.sites[one].id(), world.sites[other].id());
                sleep(Duration::from_millis(100 + world.random.below(500))).await;
                world.network.heal_all();
                sleep(Duration::from_millis(world.random.below(500))).await;
            }
            workload.stop().await;
            world.demand_convergence(120 * SECOND).await;
            let mut shown = [0_u64; 3];
            for (at, count) in shown.iter_mut().enumerate() {
                let mut conflicts = tree(&world, at).conflicts(Start::Beginning);
                while let ConflictEvent::Conflict(conflict) = conflicts.next().await.expect("readable") {
                    let (lost, winner) = (conflict.lost.version, conflict.winner);
                    assert!(lost < winner && lost.origin != winner.origin, "seed {seed}: {conflict:?}");
                    *count += 1;
                }
            }
            assert_eq!(world.counters("tidewire_conflicts_total"), shown, "seed {seed}");
            shown.iter().sum::<u64>()
        });
    }
    assert!(total > 0 || !enough_seeds(4), "no write lost");
}
