//! Forwarded appends and comparisons obey the same pauses, seals and rights as replication, and the same size limit as a
//! local append.

use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::config::TreeRight;
use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Append, Claimed, ConsumerOptions, ErrorKind, Source, StreamOptions, Tree};
use tidewire_core::clock::WallClock;
use tidewire_core::limits::Limits;
use tidewire_tests::{Edge, ProblemQueries, World, stream_items, virtual_time};

/// Starts the sites `a` and `b` with the stream `s`, whose home is `a`. The link for appends from `b` is open.
async fn linked(options: StreamOptions) -> (World, [Tree; 2]) {
    let mut world = World::with_limits(1, 2, &Limits::default());
    world.start_all().await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let [a, b] = [0, 1].map(|at: usize| world.sites[at].tree().expect("it runs"));
    a.stream("s").create(options, Append::default()).await.expect("created");
    world.demand_convergence(Duration::from_secs(10)).await;
    b.stream("s").append("1").await.expect("forwarded");
    (world, [a, b])
}

fn last(tree: &Tree) -> u64 {
    tree.stream("s").existing().expect("it exists").last.number
}

#[test]
fn a_pause_on_either_site_stops_appends_and_comparisons_until_it_is_lifted() {
    for (pausing, other) in [(0, "b"), (1, "a")] {
        virtual_time(async {
            let (mut world, [a, b]) = linked(StreamOptions::default()).await;
            world.sites[pausing].cluster().expect("it runs").pause_peer(other).await.expect("paused");
            // First on the link that is still open, then on a new one.
            for _ in 0..2 {
                let appended = b.stream("s").append("2").await.map(drop);
                for result in [appended, b.verify("a").await.map(drop), a.verify("b").await.map(drop)] {
                    let error = result.expect_err("the peer is paused");
                    assert_eq!(error.http_status(), 503, "{error}");
                    assert!(error.to_string().contains(&format!("peers resume {other}")), "{error}");
                }
                tokio::time::sleep(Duration::from_secs(30)).await;
            }
            assert_eq!(last(&a), 1);
            world.sites[pausing].cluster().expect("it runs").resume_peer(other).await.expect("resumed");
            tokio::time::sleep(Duration::from_secs(60)).await;
            assert_eq!(b.stream("s").append("2").await.expect("forwarded").number, 2);
            world.demand_convergence(Duration::from_secs(60)).await;
            b.verify("a").await.expect("compared");
        });
    }
}

#[test]
fn an_open_link_carries_no_append_of_a_peer_that_may_no_longer_write() {
    for change in ["seal", "remove", "rights", "receive"] {
        virtual_time(async {
            let (mut world, [a, b]) = linked(StreamOptions::default()).await;
            let (peer, home) = (world.sites[1].id().clone(), &mut world.sites[0]);
            let read_only = TreeRight { tree: "t".to_owned(), read: true, write: false };
            match change {
                "seal" => {
                    // A connected peer cannot be sealed. The pause ends its sessions, but not its link for appends.
                    let cluster = home.cluster().expect("it runs");
                    cluster.pause_peer("b").await.expect("paused");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    cluster.seal_peer("b").await.expect("sealed");
                }
                "remove" => home.forget(&peer),
                "rights" => home.exchange(&peer, |peer| peer.rights = vec![read_only.clone()]),
                _ => home.exchange(&peer, |peer| peer.receive = false),
            }
            if change != "seal" {
                home.cluster().expect("it runs").remove_peer("b").await.expect("removed");
                home.join().await;
            }
            let refused = b.stream("s").append("2").await.expect_err(change);
            assert_eq!((refused.http_status(), last(&a)), (503, 1), "{change}: {refused}");
            assert_eq!(refused.to_string().contains("was sealed"), change == "seal", "{change}: {refused}");
        });
    }
}

#[test]
fn a_forwarded_append_is_checked_and_counted_once() {
    virtual_time(async {
        let json = StreamOptions { content_type: "application/json".into(), ..StreamOptions::default() };
        let (world, [a, b]) = linked(json).await;
        assert_eq!(b.stream("s").append("text").await.expect_err("not JSON").kind(), ErrorKind::Invalid);
        a.stream("s").write(Append { closes: true, ..Append::default() }).await.expect("closed");
        b.stream("s").append("2").await.expect_err("closed");
        let sums = |name: &str| {
            [0, 1].map(|at: usize| {
                let metrics = world.sites[at].cluster().expect("it runs").metrics().render();
                let values = metrics.lines().filter(|line| line.starts_with(name));
                values.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum::<u64>()
            })
        };
        assert_eq!(sums("tidewire_stream_appended_items_total"), [1, 0]);
        assert_eq!(sums("tidewire_stream_refused_appends_total"), [0, 2]);
    });
}

#[test]
fn large_appends_are_forwarded_whole_next_to_small_ones() {
    virtual_time(async {
        let (_world, [a, b]) = linked(StreamOptions::default()).await;
        let stream = b.stream("s");
        let large = |byte: u8| stream.append_all(vec![Bytes::from(vec![byte; 1_000_000]); 4]);
        let (first, small, second) = tokio::join!(large(b'x'), stream.append("small"), large(b'y'));
        let items = stream_items(&a, "s").0;
        assert_eq!((items.len(), &items[&small.expect("forwarded")][..]), (10, &b"small"[..]));
        for (position, byte) in [(first, b'x'), (second, b'y')] {
            assert!(items[&position.expect("forwarded")] == vec![byte; 1_000_000]);
        }
    });
}

#[test]
fn reads_on_another_site_renew_the_time_to_live() {
    virtual_time(async {
        let options = StreamOptions { ttl_seconds: Some(60), ..StreamOptions::default() };
        let (_world, [a, b]) = linked(options).await;
        for _ in 0..10 {
            tokio::time::sleep(Duration::from_secs(15)).await;
            b.stream("s").visit().await.expect("visited");
        }
        assert_eq!(last(&a), 1);
        tokio::time::sleep(Duration::from_secs(70)).await;
        assert_eq!(a.stream("s").info().expect("readable"), None);
    });
}

#[test]
fn a_read_that_cannot_renew_the_time_to_live_is_reported_and_retried_after_a_restart() {
    virtual_time(async {
        let pass = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
        let is_reported = |world: &World| world.cluster(1).has_problem(problem_kinds::STREAM_NOT_RENEWED);
        let options = StreamOptions { ttl_seconds: Some(600), ..StreamOptions::default() };
        let (mut world, [a, b]) = linked(options).await;
        pass(150).await;
        world.cluster(0).pause_peer("b").await.expect("paused");
        b.stream("s").visit().await.expect("visited");
        drop(b);
        pass(120).await;
        assert!(!is_reported(&world), "most of the time is left");
        world.kill_and_start(1).await;
        pass(50).await;
        assert!(is_reported(&world));
        world.cluster(0).resume_peer("b").await.expect("resumed");
        pass(370).await;
        assert!(!is_reported(&world));
        assert!(a.stream("s").info().expect("readable").is_some(), "the read has renewed it");
    });
}

#[test]
fn a_read_of_an_expired_stream_is_not_reported() {
    virtual_time(async {
        let options = StreamOptions { ttl_seconds: Some(20), ..StreamOptions::default() };
        let (world, [_, b]) = linked(options).await;
        tokio::time::sleep(Duration::from_secs(25)).await;
        world.cluster(0).pause_peer("b").await.expect("paused");
        b.stream("s").visit().await.expect("visited");
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert!(!world.cluster(1).has_problem(problem_kinds::STREAM_NOT_RENEWED));
    });
}

#[test]
fn a_deletion_is_reported_until_accepted_only_if_a_missed_read_would_have_prevented_it() {
    // The stream expires after 660 s. A read after 400 s should keep it until 1,000 s.
    for (read_after, is_deleted, is_lost) in [(400, false, true), (400, true, false), (670, false, false)] {
        virtual_time(async {
            let pass = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
            let options = StreamOptions { ttl_seconds: Some(600), ..StreamOptions::default() };
            let (mut world, _) = linked(options).await;
            world.cluster(0).pause_peer("b").await.expect("paused");
            pass(read_after).await;
            world.tree(1).stream("s").visit().await.expect("visited");
            if is_deleted {
                world.tree(0).stream("s").delete().await.expect("deleted");
            }
            pass(700).await;
            world.tree(0).stream("s").append("new").await.expect("recreated");
            world.cluster(0).resume_peer("b").await.expect("resumed");
            pass(120).await;
            world.kill_and_start(1).await;
            pass(5).await;
            assert_eq!(world.cluster(1).has_problem(problem_kinds::EXPIRED_EARLY), is_lost);
            world.cluster(1).accept_loss(None).await.expect("accepted");
            assert!(!world.cluster(1).has_problem(problem_kinds::EXPIRED_EARLY));
        });
    }
}

#[test]
fn an_expiry_in_a_short_outage_is_reported_unless_the_reads_had_stopped() {
    for (last_read, is_lost) in [(30, true), (2, false)] {
        virtual_time(async {
            let options = StreamOptions { ttl_seconds: Some(10), ..StreamOptions::default() };
            let (world, [a, b]) = linked(options).await;
            world.cluster(0).pause_peer("b").await.expect("paused");
            for second in 1..150 {
                tokio::time::sleep(Duration::from_secs(1)).await;
                if second == 14 {
                    world.cluster(0).resume_peer("b").await.expect("resumed");
                }
                if second <= last_read {
                    b.stream("s").visit().await.expect("visited");
                }
            }
            assert_eq!(a.stream("s").info().expect("readable"), None);
            assert_eq!(world.cluster(1).has_problem(problem_kinds::EXPIRED_EARLY), is_lost);
            assert!(!world.cluster(1).has_problem(problem_kinds::STREAM_NOT_RENEWED));
        });
    }
}

#[test]
fn an_early_expiry_that_arrives_in_a_seed_is_reported() {
    virtual_time(async {
        let pass = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
        let (world, [_, b]) =
            linked(StreamOptions { ttl_seconds: Some(600), ..StreamOptions::default() }).await;
        world.cluster(0).pause_peer("b").await.expect("paused");
        pass(400).await;
        b.stream("s").visit().await.expect("visited");
        pass(700).await;
        world.cluster(1).reseed("a", None).await.expect("requested");
        world.cluster(0).resume_peer("b").await.expect("resumed");
        pass(180).await;
        assert!(world.cluster(1).has_problem(problem_kinds::EXPIRED_EARLY));
        assert!(!world.cluster(1).has_problem(problem_kinds::STREAM_NOT_RENEWED));
    });
}

#[test]
fn a_renewal_by_a_slower_clock_is_no_early_expiry() {
    virtual_time(async {
        let pass = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
        let (world, [a, b]) =
            linked(StreamOptions { ttl_seconds: Some(10), ..StreamOptions::default() }).await;
        pass(2).await;
        world.sites[1].clock.set_offset(4_000);
        b.stream("s").visit().await.expect("visited");
        pass(1).await;
        // The pause keeps the reader's clock out of the deletion's version.
        world.cluster(0).pause_peer("b").await.expect("paused");
        // The home keeps the stream for 11 s after the read. The reader's time suggests 14 s.
        pass(11).await;
        assert_eq!(a.stream("s").append("new").await.expect("recreated").number, 1);
        world.cluster(0).resume_peer("b").await.expect("resumed");
        pass(180).await;
        assert!(!world.cluster(1).has_problem(problem_kinds::EXPIRED_EARLY));
    });
}

#[test]
fn a_read_after_the_fixed_expiry_is_not_reported() {
    virtual_time(async {
        let pass = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
        let (world, [a, b]) = linked(StreamOptions::default()).await;
        let expires_at_ms = Some(world.sites[0].clock.now_millis() + 350_000);
        let options = StreamOptions { ttl_seconds: Some(600), expires_at_ms, ..StreamOptions::default() };
        a.stream("fixed").create(options, Append::default()).await.expect("created");
        pass(5).await;
        world.cluster(0).pause_peer("b").await.expect("paused");
        pass(400).await;
        b.stream("fixed").visit().await.expect("visited");
        pass(60).await;
        assert!(!world.cluster(1).has_problem(problem_kinds::STREAM_NOT_RENEWED));
        world.cluster(0).resume_peer("b").await.expect("resumed");
        pass(300).await;
        assert!(!world.cluster(1).has_problem(problem_kinds::EXPIRED_EARLY));
    });
}

/// Returns a world in which only the consumer `c` on site `home` has kept `s` alive. It has just acknowledged the first
/// of two items, and the time to live is 600 s.
async fn kept_by_consumer(home: usize) -> World {
    let (world, trees) = linked(StreamOptions { ttl_seconds: Some(600), ..StreamOptions::default() }).await;
    trees[0].stream("s").append("2").await.expect("appended");
    let consumer = trees[home].consumer("c");
    let mut options = ConsumerOptions::new(Source::stream("s"));
    options.lease_millis = 600_000;
    consumer.create(options).await.expect("created");
    tokio::time::sleep(Duration::from_secs(400)).await;
    let Ok(Claimed::Leased(lease)) = consumer.claim("worker").await else { unreachable!("there is an item") };
    tokio::time::sleep(Duration::from_secs(400)).await;
    let done = [("s".to_owned(), lease.next.item.position)];
    consumer.acknowledge(lease.epoch, &done, true).await.expect("acknowledged");
    world
}

#[test]
fn a_renewal_outlasts_its_consumer_and_a_restart() {
    for home in [0, 1] {
        virtual_time(async {
            let mut world = kept_by_consumer(home).await;
            world.tree(home).consumer("c").remove().await.expect("removed");
            tokio::time::sleep(Duration::from_secs(5)).await;
            world.kill_and_start(0).await;
            tokio::time::sleep(Duration::from_secs(500)).await;
            world.tree(0).stream("s").existing().expect("the acknowledgement has renewed it");
            tokio::time::sleep(Duration::from_secs(200)).await;
            assert_eq!(world.tree(0).stream("s").info().expect("readable"), None);
        });
    }
}

#[test]
fn a_failed_renewal_of_a_stream_that_a_consumer_keeps_is_reported_and_retried() {
    for is_read in [false, true] {
        virtual_time(async {
            let pass = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
            let world = kept_by_consumer(1).await;
            pass(150).await;
            world.cluster(0).pause_peer("b").await.expect("paused");
            if is_read {
                world.tree(1).stream("s").visit().await.expect("visited");
            } else {
                world.tree(1).consumer("c").claim("worker").await.expect("claimed");
            }
            pass(170).await;
            assert!(world.cluster(1).has_problem(problem_kinds::STREAM_NOT_RENEWED));
            world.cluster(0).resume_peer("b").await.expect("resumed");
            pass(370).await;
            assert!(!world.cluster(1).has_problem(problem_kinds::STREAM_NOT_RENEWED));
            world.tree(0).stream("s").existing().expect("the retry has renewed it");
        });
    }
}

/// Returns a world in which the third site cannot append to `s`, and has consumed an item every 20 s through a relay.
/// The time to live is 60 s.
async fn consumed_behind_relay(may_write: bool, items: usize) -> World {
    let pass = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
    let edges = [(0, 1), (1, 0), (1, 2), (2, 1)].map(|(from, to)| Edge { from, to, forward: true });
    let mut world = World::of_edges(1, 3, &edges, &Limits::default());
    if !may_write {
        let peer = world.sites[2].id().clone();
        let read_only = TreeRight { tree: "t".to_owned(), read: true, write: false };
        world.sites[0].exchange(&peer, |peer| peer.rights = vec![read_only.clone()]);
    }
    world.start_all().await;
    pass(2).await;
    let consumer = world.tree(2).consumer("c");
    consumer.create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
    // A site that refuses the consumer never confirms it, and a claim would wait for that.
    pass(30).await;
    let options = StreamOptions { ttl_seconds: Some(60), ..StreamOptions::default() };
    let first = Append { items: vec![Bytes::from("x"); items], ..Append::default() };
    world.tree(0).stream("s").create(options, first).await.expect("created");
    pass(2).await;
    world.tree(2).stream("s").append("y").await.expect_err("there is no direct link");
    for _ in 0..items {
        assert!(!world.cluster(2).has_problem(problem_kinds::STREAM_NOT_RENEWED));
        let Ok(Claimed::Leased(lease)) = consumer.claim("worker").await else {
            unreachable!("there is an item")
        };
        let done = [("s".to_owned(), lease.next.item.position)];
        consumer.acknowledge(lease.epoch, &done, true).await.expect("acknowledged");
        pass(20).await;
    }
    world
}

#[test]
fn a_consumer_behind_a_relay_renews_the_stream() {
    virtual_time(async {
        let world = consumed_behind_relay(true, 10).await;
        world.tree(2).consumer("c").remove().await.expect("removed");
        tokio::time::sleep(Duration::from_secs(30)).await;
        world.tree(0).stream("s").existing().expect("the renewal outlasts the consumer");
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(world.tree(0).stream("s").info().expect("readable"), None);
    });
}

#[test]
fn a_consumer_without_the_right_to_append_is_reported() {
    virtual_time(async {
        // The home refuses this site's checkpoints too.
        let world = consumed_behind_relay(false, 2).await;
        assert!(world.cluster(2).has_problem(problem_kinds::STREAM_NOT_RENEWED));
    });
}
