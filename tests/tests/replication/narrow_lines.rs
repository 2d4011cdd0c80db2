//! Links on lines with a low rate or a long round trip never get stuck, stay prompt, and raise no alarm.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tidewire_cluster::Tree;
use tidewire_cluster::status::ProblemSeverity;
use tidewire_core::error::LinkError;
use tidewire_core::limits::Limits;
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, TappedTransport};
use tidewire_core::tree::LogView;
use tidewire_tests::{Edge, World, virtual_time};
use tokio::time::{Instant, sleep};

/// One kbit/s in bytes per second.
const KBIT: u64 = 125;
const ROUND_TRIP: Duration = Duration::from_millis(80);
const MINUTE: Duration = Duration::from_secs(60);

/// Joins every pair of sites by a line of its own.
fn set_lines(world: &World, bytes_per_second: u64, round_trip: Duration) {
    for (at, site) in world.sites.iter().enumerate() {
        for other in &world.sites[..at] {
            world.network.set_delay(site.id(), other.id(), round_trip / 2, round_trip / 2);
            world.network.set_rate(site.id(), other.id(), bytes_per_second);
        }
    }
}

/// Starts two sites with default limits on a line, and waits until their links are open.
async fn pair(bytes_per_second: u64, round_trip: Duration, prepare: impl FnOnce(&mut World)) -> World {
    let mut world = World::with_limits(1, 2, &Limits::default());
    set_lines(&world, bytes_per_second, round_trip);
    prepare(&mut world);
    world.start_all().await;
    sleep(MINUTE).await;
    world
}

/// Returns bytes that do not compress.
fn noise(world: &World, bytes: usize) -> Vec<u8> {
    (0..bytes / 8).flat_map(|_| world.random.next_u64().to_le_bytes()).collect()
}

fn main_tree(world: &World, at: usize) -> Tree {
    world.sites[at].tree().expect("it runs")
}

async fn named_tree(world: &World, at: usize, name: &str) -> Tree {
    world.sites[at].cluster().expect("it runs").tree(name).await.expect("it is open")
}

fn crossing(bytes: u64, bytes_per_second: u64) -> Duration {
    Duration::from_secs(bytes / bytes_per_second)
}

/// Waits until `is_done`, and fails if that takes longer than `limit` or if any site reports more than a notice.
async fn calmly(world: &World, limit: Duration, is_done: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < limit, "not done after {limit:?}: {}", world.account());
        for cluster in world.sites.iter().filter_map(|site| site.cluster()) {
            let mut problems = cluster.problems();
            problems.retain(|problem| problem.severity > ProblemSeverity::Notice);
            assert!(problems.is_empty(), "{} after {:?}: {problems:?}", cluster.id(), began.elapsed());
        }
        sleep(Duration::from_secs(2)).await;
    }
}

/// Returns how long it takes until a small write is on two sites.
async fn confirmed_write(tree: &Tree) -> Duration {
    let began = Instant::now();
    let version = tree.put("confirmed", "value").await.expect("written");
    tree.wait_for_replicas(version, 2, MINUTE).await.expect("confirmed");
    began.elapsed()
}

#[test]
fn f59_a_large_value_crosses_a_line_of_16_kbit_once() {
    virtual_time(async {
        let world = pair(16 * KBIT, ROUND_TRIP, |_| {}).await;
        let (here, there) = (main_tree(&world, 0), main_tree(&world, 1));
        here.put("large", noise(&world, 1_000_000)).await.expect("written");
        here.put("after", "value").await.expect("written");
        calmly(&world, crossing(1_100_000, 16 * KBIT), || there.get("after").is_some()).await;
        assert_eq!(there.get("large"), here.get("large"));
        assert_eq!(world.sites[0].counter("tidewire_shipped_records_total"), 2);
    });
}

#[test]
fn twelve_backlogs_in_both_directions_share_a_line_of_16_kbit() {
    virtual_time(async {
        let names: Vec<String> = (0..12).map(|number| format!("tree-{number}")).collect();
        let add_trees = |world: &mut World| {
            world.sites.iter_mut().for_each(|site| names.iter().for_each(|name| site.add_tree(name)));
        };
        let world = pair(16 * KBIT, ROUND_TRIP, add_trees).await;
        let mut trees = Vec::new();
        for name in &names {
            for at in 0..2 {
                let tree = named_tree(&world, at, name).await;
                for number in 0..3 {
                    tree.put(format!("{at}/{number}"), noise(&world, 40_000)).await.expect("written");
                }
                trees.push(tree);
            }
        }
        let has_all = |tree: &Tree| tree.get("0/2").is_some() && tree.get("1/2").is_some();
        calmly(&world, 2 * crossing(12 * 120_000, 16 * KBIT), || trees.iter().all(has_all)).await;
        assert_eq!(
            world.sites[0].counter("tidewire_shipped_records_total"),
            12 * 3,
            "nothing was sent again"
        );
    });
}

#[test]
fn a_relay_that_learns_of_a_new_site_sends_nothing_twice() {
    virtual_time(async {
        let edges = [Edge { from: 0, to: 1, forward: true }, Edge { from: 2, to: 0, forward: false }];
        let mut world = World::of_edges(1, 3, &edges, &Limits::default());
        set_lines(&world, 16 * KBIT, ROUND_TRIP);
        world.start(0).await;
        world.start(1).await;
        sleep(Duration::from_secs(10)).await;
        main_tree(&world, 0).put("large", noise(&world, 40_000)).await.expect("written");
        world.start(2).await;
        main_tree(&world, 2).put("relayed", "value").await.expect("written");
        let there = main_tree(&world, 1);
        world.eventually(MINUTE, ROUND_TRIP, "both arrive", || there.get("relayed").is_some()).await;
        assert_eq!(world.sites[0].counter("tidewire_shipped_records_total"), 2);
    });
}

/// Logs that are trimmed within seconds, although a peer needs them.
fn short_logs() -> Limits {
    let seconds = Duration::from_secs;
    Limits {
        gc_floor: seconds(1),
        gc_ceiling: seconds(2),
        wal_retention: seconds(2),
        snapshot_log_bytes: 4 * 1024,
        ..Limits::tiny()
    }
}

/// Starts all sites but the last, and writes 2 MiB that their logs then no longer contain.
async fn prepare_seed(world: &mut World) {
    let givers = world.sites.len() - 1;
    for at in 0..givers {
        world.start(at).await;
    }
    for number in 0..2_048 {
        let tree = main_tree(world, number % givers);
        tree.put(format!("key {number}"), noise(world, 1_024)).await.expect("written");
    }
    world
        .eventually(MINUTE, Duration::from_secs(1), "the logs are trimmed", || {
            (0..givers).all(|at| main_tree(world, at).first().lsn.get() > 1_000)
        })
        .await;
}

#[test]
fn a_seed_of_2_mib_crosses_a_line_of_64_kbit_while_another_sender_waits() {
    virtual_time(async {
        let mut world = World::with_limits(1, 3, &short_logs());
        prepare_seed(&mut world).await;
        set_lines(&world, 64 * KBIT, ROUND_TRIP);
        world.start(2).await;
        let receiver = main_tree(&world, 2);
        world.eventually(MINUTE, ROUND_TRIP, "the seed begins", || receiver.is_being_seeded()).await;
        sleep(Duration::from_secs(20)).await;
        // With these tiny limits, each row is a chunk with a header and a resume token of its own.
        calmly(&world, 2 * crossing(2 << 20, 64 * KBIT), || receiver.get("key 2047").is_some()).await;
        world.demand_convergence(MINUTE).await;
        assert_eq!(world.sites[2].counter("tidewire_reseeds_total"), 1);
    });
}

#[test]
fn merging_a_seed_for_minutes_is_no_stall() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &short_logs());
        prepare_seed(&mut world).await;
        world.sites[1].limit(|limits| limits.snapshot_bytes_per_second = 8 * 1024);
        world.start(1).await;
        let (receiver, began) = (main_tree(&world, 1), Instant::now());
        world.eventually(MINUTE, ROUND_TRIP, "the seed begins", || receiver.is_being_seeded()).await;
        sleep(Duration::from_secs(10)).await;
        calmly(&world, 10 * MINUTE, || !receiver.is_being_seeded()).await;
        assert!(began.elapsed() > MINUTE, "the merge took only {:?}", began.elapsed());
        assert!(receiver.get("key 2047").is_some());
    });
}

#[test]
fn f06_a_partial_site_catches_up_behind_more_other_keys_than_the_sender_reads_ahead() {
    virtual_time(async {
        let mut world = pair(0, ROUND_TRIP, |world| world.hold(1, &["shop/"])).await;
        world.sites[1].stop().await;
        let hub = main_tree(&world, 0);
        for _ in 0..40 {
            hub.put("elsewhere", vec![7; 512 * 1024]).await.expect("written");
        }
        hub.put("shop/last", "value").await.expect("written");
        world.start(1).await;
        let shop = main_tree(&world, 1);
        calmly(&world, Duration::from_secs(10), || shop.get("shop/last").is_some()).await;
    });
}

#[test]
fn a_backlog_fills_the_line_and_does_not_hold_up_another_tree() {
    virtual_time(async {
        let add_tree = |world: &mut World| world.sites.iter_mut().for_each(|site| site.add_tree("photos"));
        let world = pair(2_000 * KBIT, ROUND_TRIP, add_tree).await;
        let (photos, began) = (named_tree(&world, 0, "photos").await, Instant::now());
        let mut last = None;
        for number in 0..20 {
            last =
                Some(photos.put(format!("photo {number}"), noise(&world, 250_000)).await.expect("written"));
        }
        for _ in 0..10 {
            sleep(Duration::from_secs(1)).await;
            let took = confirmed_write(&main_tree(&world, 0)).await;
            assert!(took < Duration::from_millis(500), "{took:?}");
        }
        photos.wait_for_replicas(last.expect("a photo"), 2, MINUTE).await.expect("confirmed");
        assert!(began.elapsed() < crossing(5_250_000, 2_000 * KBIT), "{:?}", began.elapsed());
    });
}

#[test]
fn a_write_beside_other_writers_is_confirmed_after_one_round_trip() {
    virtual_time(async {
        let round_trip = Duration::from_millis(600);
        let world = pair(2_000 * KBIT, round_trip, |_| {}).await;
        let tree = main_tree(&world, 0);
        let others = async {
            loop {
                tree.put("other", vec![7; 270]).await.expect("written");
                sleep(Duration::from_millis(30)).await;
            }
        };
        let measured = async {
            sleep(5 * round_trip).await;
            for _ in 0..20 {
                let took = confirmed_write(&tree).await;
                assert!(took < round_trip * 11 / 10, "{took:?}");
                sleep(Duration::from_millis(70)).await;
            }
        };
        tokio::select! { biased;
            () = others => {}
            () = measured => {}
        }
    });
}

/// The receiving half of a link whose connection is due for renewal after a time, and that can lose all pages.
struct FaultyReceiver {
    inner: Box<dyn LinkReceiver>,
    outdated_at: Option<Instant>,
    deaf_at: Option<Instant>,
}

#[async_trait]
impl LinkReceiver for FaultyReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let frame = self.inner.receive().await?;
        let is_page = frame.as_ref().is_some_and(|frame| matches!(frame.body, Some(Body::Page(_))));
        if is_page && self.deaf_at.is_some_and(|at| at <= Instant::now()) {
            return std::future::pending().await;
        }
        Ok(frame)
    }

    fn is_outdated(&self) -> bool {
        self.outdated_at.is_some_and(|at| at <= Instant::now())
    }
}

#[test]
fn a_value_that_takes_longer_than_a_connection_lasts_still_arrives() {
    virtual_time(async {
        let ageing = |link: Link| {
            let outdated_at = Some(Instant::now() + MINUTE);
            Link {
                receiver: Box::new(FaultyReceiver { inner: link.receiver, outdated_at, deaf_at: None }),
                ..link
            }
        };
        let world = pair(16 * KBIT, ROUND_TRIP, |world| {
            world.sites[0].wrap_transport(move |inner| Arc::new(TappedTransport::new(inner).on_dial(ageing)));
        })
        .await;
        sleep(Duration::from_secs(10)).await;
        main_tree(&world, 0).put("large", noise(&world, 400_000)).await.expect("written");
        let there = main_tree(&world, 1);
        calmly(&world, crossing(440_000, 16 * KBIT), || there.get("large").is_some()).await;
    });
}

#[test]
fn f42_a_line_that_stops_carrying_a_page_in_one_direction_is_given_up_and_reported() {
    virtual_time(async {
        let deaf_at = Instant::now() + MINUTE + Duration::from_secs(20);
        let deaf = move |link: Link| {
            let receiver = FaultyReceiver { inner: link.receiver, outdated_at: None, deaf_at: Some(deaf_at) };
            Link { receiver: Box::new(receiver), ..link }
        };
        let world = pair(16 * KBIT, ROUND_TRIP, |world| {
            world.sites[1].wrap_transport(move |inner| Arc::new(TappedTransport::new(inner).on_accept(deaf)));
        })
        .await;
        main_tree(&world, 0).put("large", noise(&world, 400_000)).await.expect("written");
        tokio::time::sleep_until(deaf_at + Duration::from_secs(45)).await;
        let cluster = world.sites[0].cluster().expect("it runs");
        assert!(cluster.problems().iter().any(|problem| problem.severity > ProblemSeverity::Notice));
        assert!(world.sites[0].counter("tidewire_shipped_records_total") > 1, "it was sent on a new link");
    });
}
