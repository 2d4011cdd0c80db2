//! Reports reach every site and then fall silent, and the collector and waiting writes act on them.

use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::config::TreeRight;
use tidewire_cluster::status::{ProblemSubject, TreeStatus, problem_kinds};
use tidewire_cluster::{Cluster, ErrorKind, Tree};
use tidewire_core::gc::Holder;
use tidewire_core::limits::Limits;
use tidewire_tests::{Edge, ProblemFilter, ProblemQueries, Topology, World, virtual_time};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

fn tree(world: &World, at: usize) -> Tree {
    world.sites[at].tree().expect("it runs")
}

fn cluster(world: &World, at: usize) -> Cluster {
    world.sites[at].cluster().expect("it runs").clone()
}

fn status(world: &World, at: usize) -> TreeStatus {
    cluster(world, at).status().trees.remove(0)
}

/// The chain a, b, c, d, in which `a` does not list `d`.
fn chain(seed: u64) -> World {
    let mut world = World::of_topology(seed, Topology::Chain);
    let d = world.sites[3].id().clone();
    world.sites[0].forget(&d);
    world
}

/// Writes several segments of log on a site, and waits until the positions of its peers are stored.
async fn fill(world: &World, at: usize) {
    for key in 0..200 {
        tree(world, at).put(format!("key {key}"), vec![7; 300]).await.expect("written");
    }
    sleep(10 * SECOND).await;
}

/// Demands that `a` has writes that are not stable, and that the metric of the alert ignores them on every site.
fn demand_no_alert(world: &World) {
    assert!(world.sites[0].sum("tidewire_stable_age_seconds", "") > 5.0);
    for site in &world.sites {
        assert_eq!(site.sum("tidewire_unconfirmed_age_seconds", ""), 0.0, "on {}", site.id());
    }
}

/// A mesh without forwarding, in which `c` is cut off from `b` and lacks its writes.
async fn with_writes_that_c_lacks(prepare: impl FnOnce(&mut World)) -> World {
    let all = (0..3).flat_map(|from| (0..3).map(move |to| Edge { from, to, forward: false }));
    let edges: Vec<Edge> = all.filter(|edge| edge.from != edge.to).collect();
    let mut world = World::of_edges(1, 3, &edges, &Limits::tiny());
    prepare(&mut world);
    world.start_all().await;
    sleep(2 * SECOND).await;
    world.network.cut(world.sites[1].id(), world.sites[2].id());
    fill(&world, 1).await;
    world
}

#[test]
fn idle_sites_make_no_reports_until_an_attachment_changes() {
    virtual_time(async {
        let mut world = chain(1);
        world.start_all().await;
        let (a, d) = (tree(&world, 0), tree(&world, 3));
        sleep(10 * SECOND).await;
        let version = a.put("key", "1").await.expect("written");
        a.wait_stable(&a.token(version), 5 * SECOND).await.expect("each link adds a second at most");
        assert!(d.get("key").is_some());
        sleep(10 * SECOND).await;
        let reports = || (0..4).map(|at| tree(&world, at).reports().own_report()).collect::<Vec<_>>();
        let before = reports();
        sleep(60 * SECOND).await;
        assert_eq!(reports(), before);
        assert_eq!(world.sites[0].sum("tidewire_stable_age_seconds", ""), 0.0);

        d.reports().attach_bytes("note", Bytes::from_static(b"hello")).expect("small");
        sleep(SECOND).await;
        let of_d = a.reports().received().pop().expect("d has reported");
        assert_eq!(of_d.report.attachments["note"], "hello");
        assert_eq!(of_d.via, [world.sites[1].id().clone()].into());
    });
}

#[test]
fn a_site_behind_a_relay_counts_after_a_restart_until_it_is_sealed() {
    virtual_time(async {
        let mut world = chain(2);
        world.start_all().await;
        sleep(10 * SECOND).await;
        for site in &mut world.sites[..4] {
            site.crash().await;
        }
        for at in 0..3 {
            world.start(at).await;
        }
        let a = tree(&world, 0);
        let token = a.token(a.put("key", "1").await.expect("written"));
        let error = a.wait_stable(&token, 20 * SECOND).await.expect_err("d is down");
        assert!(error.kind() == ErrorKind::Conflict && error.to_string().contains("d has not"), "{error}");
        let status = status(&world, 0);
        assert_eq!(status.sites_without_report, ["d"]);
        assert_eq!(
            (status.stable["a"].hlc.as_str(), status.stable["a"].held_by.as_deref()),
            ("0", Some("d"))
        );
        let age = world.sites[0].sum("tidewire_stable_age_seconds", "origin=\"a\"");
        assert!((15.0..25.0).contains(&age), "{age}");
        cluster(&world, 0).seal_peer("d").await.expect("sealed");
        a.wait_stable(&token, Duration::ZERO).await.expect("the others have it");
    });
}

#[test]
fn reports_about_third_sites_need_accept_forwarded() {
    virtual_time(async {
        let mut world = chain(3);
        let b = world.sites[1].id().clone();
        world.sites[0].exchange(&b, |peer| peer.accept_forwarded = false);
        world.start_all().await;
        sleep(10 * SECOND).await;
        let heard = |at| tree(&world, at).reports().received().len();
        assert_eq!((heard(0), heard(3)), (1, 3));
    });
}

#[test]
fn the_log_keeps_the_writes_of_other_origins_until_every_site_has_them() {
    virtual_time(async {
        let mut world = with_writes_that_c_lacks(|_| {}).await;
        let held = cluster(&world, 0).gc("t", false).await.expect("a pass");
        assert_eq!((held.trimmed_records, &held.holder), (0, &Holder::Consumer("site c".into())), "{held:?}");
        let of_b = held.stable.iter().find(|origin| origin.origin == "b").expect("b has written");
        assert_eq!(of_b.held_by.as_ref(), Some(world.sites[2].id()));
        let pinned = status(&world, 0).log.pinned_by.expect("the log is held");
        assert_eq!((pinned.consumer.as_str(), pinned.bytes), ("site c", held.held_bytes));

        world.sites[0].crash().await;
        world.isolate(0);
        world.start(0).await;
        assert_eq!(cluster(&world, 0).gc("t", false).await.expect("a pass").trimmed_records, 0);
        world.network.heal_all();
        sleep(20 * SECOND).await;
        let freed = cluster(&world, 0).gc("t", false).await.expect("a pass");
        assert!(freed.trimmed_records > 150, "{freed:?}");
    });
}

#[test]
fn the_age_limit_and_a_seal_release_writes_that_are_not_stable() {
    virtual_time(async {
        let limit = |world: &mut World| world.sites[0].limit(|limits| limits.wal_retention = 60 * SECOND);
        let world = with_writes_that_c_lacks(limit).await;
        assert_eq!(cluster(&world, 0).gc("t", false).await.expect("a pass").trimmed_records, 0);
        sleep(60 * SECOND).await;
        let aged = cluster(&world, 0).gc("t", false).await.expect("a pass");
        assert!(aged.trimmed_records > 150, "{aged:?}");

        let mut world = with_writes_that_c_lacks(|_| {}).await;
        world.sites[2].stop().await;
        sleep(SECOND).await;
        cluster(&world, 0).seal_peer("c").await.expect("sealed");
        let sealed = cluster(&world, 0).gc("t", false).await.expect("a pass");
        assert!(sealed.trimmed_records > 150, "{sealed:?}");
    });
}

#[test]
fn health_names_the_site_for_which_the_log_has_long_been_kept() {
    virtual_time(async {
        let world = with_writes_that_c_lacks(|_| {}).await;
        sleep(620 * SECOND).await;
        cluster(&world, 0).demand_problem(
            ProblemFilter::of(problem_kinds::LOG_HELD, ProblemSubject::site().peer("c").origin("b")),
            &[],
        );
        let age = |at: usize| world.sites[at].sum("tidewire_unconfirmed_age_seconds", "origin=\"b\"");
        assert!(age(0) > 600.0 && age(1) > 600.0, "{} and {}", age(0), age(1));
        world.network.heal_all();
        sleep(60 * SECOND).await;
        assert_eq!(cluster(&world, 0).problems(), []);
        assert_eq!(age(0) + age(1), 0.0);
    });
}

#[test]
fn a_site_that_runs_only_briefly_reports_a_log_that_has_long_been_kept() {
    virtual_time(async {
        let mut world = with_writes_that_c_lacks(|_| {}).await;
        let is_reported = |world: &World| cluster(world, 0).has_problem(problem_kinds::LOG_HELD);
        for is_overdue in [false, false, false, true] {
            assert!(!is_reported(&world), "a confirmation may be about to arrive");
            sleep(60 * SECOND).await;
            assert_eq!(is_reported(&world), is_overdue, "{}", world.account());
            world.sites[0].crash().await;
            sleep(150 * SECOND).await;
            world.start(0).await;
        }
        world.network.heal_all();
        sleep(60 * SECOND).await;
        assert!(!is_reported(&world), "{}", world.account());
    });
}

#[test]
fn a_site_that_may_only_write_to_a_peer_hears_of_its_progress_through_a_third() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 3, &Limits::tiny());
        let (a, b) = (world.sites[0].id().clone(), world.sites[1].id().clone());
        let write_only = TreeRight { tree: "t".to_owned(), read: false, write: true };
        world.sites[1].exchange(&a, |peer| peer.rights = vec![write_only.clone()]);
        world.start_all().await;
        sleep(60 * SECOND).await;
        for _ in 0..3 {
            let version = tree(&world, 2).put("key", "value").await.expect("written");
            // The report takes one pulse on each of its two links.
            sleep(17 * SECOND).await;
            let received = tree(&world, 0).reports().received();
            let of_b = received.iter().find(|heard| heard.report.site == b).expect("c relays it");
            assert!(of_b.report.newest.get(version.origin) >= version.hlc, "{of_b:?}");
        }
    });
}

#[test]
fn a_site_keeps_no_log_for_a_peer_that_it_only_receives_from() {
    virtual_time(async {
        let edges = [(1, 0), (2, 0), (0, 1)].map(|(from, to)| Edge { from, to, forward: false });
        let mut world = World::of_edges(4, 3, &edges, &Limits::tiny());
        world.start_all().await;
        fill(&world, 1).await;
        let pass = cluster(&world, 0).gc("t", false).await.expect("a pass");
        assert!(pass.trimmed_records > 150, "{pass:?}");
        assert_eq!(status(&world, 0).stable["b"].held_by.as_deref(), Some("c"));
        demand_no_alert(&world);
    });
}

#[test]
fn a_hub_that_does_not_forward_keeps_no_log_for_its_spokes() {
    virtual_time(async {
        let edges = [(1, 0), (2, 0), (0, 1), (0, 2)].map(|(from, to)| Edge { from, to, forward: false });
        let mut world = World::of_edges(4, 3, &edges, &Limits::tiny());
        let (b, c) = (world.sites[1].id().clone(), world.sites[2].id().clone());
        world.sites[1].forget(&c);
        world.sites[2].forget(&b);
        world.start_all().await;
        sleep(5 * SECOND).await;
        fill(&world, 1).await;
        assert!(tree(&world, 2).get("key 0").is_none(), "c never gets the writes of b");
        demand_no_alert(&world);
        let pass = cluster(&world, 0).gc("t", false).await.expect("a pass");
        assert!(pass.trimmed_records > 150, "{pass:?}");
    });
}

#[test]
fn a_site_keeps_no_log_for_a_site_behind_a_relay_that_never_reports() {
    virtual_time(async {
        let mut world = chain(3);
        // Like an older version, `c` and `d` are never heard from, although `a` lists `c`.
        let b = world.sites[1].id().clone();
        world.sites[0].exchange(&b, |peer| peer.accept_forwarded = false);
        world.start_all().await;
        fill(&world, 1).await;
        assert_eq!(status(&world, 0).sites_without_report, ["c"]);
        demand_no_alert(&world);
        let pass = cluster(&world, 0).gc("t", false).await.expect("a pass");
        assert!(pass.trimmed_records > 150, "{pass:?}");
    });
}

#[test]
fn health_reports_the_name_of_a_site_behind_a_relay_until_it_is_stored() {
    virtual_time(async {
        let mut world = chain(3);
        world.sites[0].allow_meta_faults();
        for at in 0..3 {
            world.start(at).await;
        }
        sleep(2 * SECOND).await;
        world.sites[0].meta_faults().expect("allowed").fail_commits_after(0);
        world.start(3).await;
        sleep(10 * SECOND).await;
        cluster(&world, 0).demand_problem(
            ProblemFilter::of(problem_kinds::SITE_NAMES_NOT_STORED, ProblemSubject::of_tree("t")),
            &[],
        );
        world.sites[0].meta_faults().expect("allowed").heal();
        sleep(6 * SECOND).await;
        assert_eq!(cluster(&world, 0).problems_like(problem_kinds::SITE_NAMES_NOT_STORED), []);
    });
}

#[test]
fn a_second_replica_costs_one_round_trip() {
    virtual_time(async {
        let (mut world, one_way) = (World::new(5, 3), Duration::from_millis(40));
        world.hold(2, &["eu/"]);
        world.network.set_default(one_way, one_way, 0.0);
        world.start_all().await;
        sleep(5 * SECOND).await;
        let a = tree(&world, 0);
        for key in 0..20 {
            let version = a.put(format!("eu/{key}"), "1").await.expect("written");
            let began = Instant::now();
            assert_eq!(a.wait_for_replicas(version, 2, SECOND).await.ok(), Some(2));
            assert!((80..95).contains(&began.elapsed().as_millis()), "{:?}", began.elapsed());
            let error = a.wait_for_replicas(version, 3, SECOND).await.expect_err("c holds fewer keys");
            assert_eq!(error.kind(), ErrorKind::Invalid);
        }
        let c = tree(&world, 2);
        let version = c.put("eu/c", "1").await.expect("written");
        assert_eq!(c.wait_for_replicas(version, 3, SECOND).await.ok(), Some(3), "the others hold its keys");
    });
}

#[test]
fn a_dead_letter_is_no_replica_until_it_is_dropped() {
    virtual_time(async {
        let mut world = World::new(6, 2);
        world.sites[1].limit(|limits| limits.max_record_bytes = 1024);
        world.start_all().await;
        let (a, b) = (tree(&world, 0), tree(&world, 1));
        let version = a.put("large", vec![1; 2048]).await.expect("written");
        assert_eq!(a.wait_for_replicas(version, 2, 60 * SECOND).await.ok(), Some(1));
        assert_eq!(status(&world, 1).stable["a"].held_by.as_deref(), Some("b"));
        b.drop_letter(b.dead_letters()[0].dot()).await.expect("dropped");
        assert_eq!(a.wait_for_replicas(version, 2, 5 * SECOND).await.ok(), Some(2));
    });
}

#[test]
fn a_large_mesh_reports_progress_rarely_and_writes_still_become_stable_at_once() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 8, &Limits::tiny());
        world.start_all().await;
        sleep(10 * SECOND).await;
        let (observer, mut heard) = (tree(&world, 0), std::collections::BTreeSet::new());
        for number in 0..60 {
            let version = tree(&world, 1 + number % 7).put("key", "value").await.expect("written");
            let stable = observer.wait_stable(&observer.token(version), SECOND / 4).await;
            stable.expect("acknowledgements carry the writes of third sites at once");
            sleep(SECOND / 2).await;
            heard.insert(observer.reports().received()[0].report.as_of);
        }
        assert!((5..=14).contains(&heard.len()), "{} reports of b in about 30 s", heard.len());

        // Without a link, the progress of `b` has to arrive in relayed reports.
        cluster(&world, 0).pause_peer("b").await.expect("paused");
        sleep(5 * SECOND).await;
        for _ in 0..5 {
            let version = tree(&world, 2).put("key", "value").await.expect("written");
            observer
                .wait_stable(&observer.token(version), 3 * SECOND)
                .await
                .expect("b reports through the others");
        }
    });
}
