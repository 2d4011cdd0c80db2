//! Links send almost nothing that nobody is waiting for, and whatever does wait is answered promptly.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use prost::Message;
use tidewire_cluster::status::{Direction, PeerState};
use tidewire_cluster::{Hlc, Token, Tree};
use tidewire_core::error::LinkError;
use tidewire_core::limits::Limits;
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, TappedTransport};
use tidewire_core::tree::{Event, Start};
use tidewire_tests::{Edge, World, virtual_time};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
const PULSE: Duration = Duration::from_secs(8);
const ROUND_TRIP: Duration = Duration::from_millis(80);
/// Long enough for the links to open, and for any request for fresh progress to end.
const SETTLING: Duration = Duration::from_secs(70);

/// The kind, size and time of each frame that has arrived at any site.
#[derive(Clone, Default)]
struct Traffic(Arc<Mutex<Vec<SeenFrame>>>);

/// The kind of a frame, its size, and when it was seen.
type SeenFrame = (&'static str, usize, Instant);

impl Traffic {
    fn record(world: &mut World) -> Self {
        let traffic = Self::default();
        for site in &mut world.sites {
            let traffic = traffic.clone();
            let tap = move |link: Link| {
                let traffic = traffic.clone();
                with_tap(link, move |frame| traffic.note(frame))
            };
            site.wrap_transport(move |inner| {
                Arc::new(TappedTransport::new(inner).on_dial(tap.clone()).on_accept(tap.clone()))
            });
        }
        traffic
    }

    fn note(&self, frame: &Frame) {
        let kind = match frame.body {
            Some(Body::Page(_)) => "page",
            Some(Body::Heartbeat(_)) => "heartbeat",
            Some(Body::Ack(_)) => "ack",
            Some(Body::Holdings(_)) => "holdings",
            Some(Body::Reports(_)) => "reports",
            _ => "other",
        };
        self.0.lock().push((kind, frame.encoded_len(), Instant::now()));
    }

    /// Returns the number of frames of each kind during the next ten pulses, and their bytes before compression.
    async fn of_ten_pulses(&self) -> (BTreeMap<&'static str, usize>, usize) {
        self.0.lock().clear();
        sleep(10 * PULSE).await;
        let (frames, mut counts) = (self.0.lock(), BTreeMap::new());
        frames.iter().for_each(|(kind, ..)| *counts.entry(*kind).or_default() += 1);
        (counts, frames.iter().map(|(_, bytes, _)| bytes).sum())
    }
}

struct TappedReceiver<F>(Box<dyn LinkReceiver>, F);

#[async_trait]
impl<F: Fn(&Frame) + Send> LinkReceiver for TappedReceiver<F> {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let frame = self.0.receive().await?;
        frame.iter().for_each(&self.1);
        Ok(frame)
    }
}

fn with_tap(link: Link, tap: impl Fn(&Frame) + Send + 'static) -> Link {
    Link { receiver: Box::new(TappedReceiver(link.receiver, tap)), ..link }
}

fn mesh(sites: usize) -> World {
    World::with_default_peers(1, sites, &Limits::default())
}

/// Sites that relay to both of their neighbors in each of these pairs.
fn relays(sites: usize, pairs: &[(usize, usize)]) -> World {
    let both_ways = pairs.iter().flat_map(|&(one, other)| [(one, other), (other, one)]);
    let edges: Vec<Edge> = both_ways.map(|(from, to)| Edge { from, to, forward: true }).collect();
    World::of_edges(1, sites, &edges, &Limits::default())
}

fn chain() -> World {
    relays(3, &[(0, 1), (1, 2)])
}

async fn settle(world: &mut World) {
    world.network.set_default(ROUND_TRIP / 2, ROUND_TRIP / 2, 0.0);
    world.start_all().await;
    sleep(SETTLING).await;
}

fn tree(world: &World, at: usize) -> Tree {
    world.sites[at].tree().expect("it runs")
}

/// Returns how old the timestamp of `origin` in the frontier of a site is, by the clock of that origin.
fn age(world: &World, at: usize, origin: usize) -> Duration {
    age_of(world, origin, tree(world, at).frontier().get(world.sites[origin].id().tag()))
}

fn age_of(world: &World, origin: usize, hlc: Hlc) -> Duration {
    let now = tidewire_core::clock::WallClock::now_millis(&world.sites[origin].clock);
    Duration::from_millis(now.saturating_sub(hlc.millis()))
}

/// Runs a step once in each second of a pulse, and each time on links that have fallen quiet.
async fn in_each_phase(step: impl AsyncFn()) {
    for _ in 0..PULSE.as_secs() {
        let next = Instant::now() + 12 * PULSE + SECOND;
        step().await;
        tokio::time::sleep_until(next).await;
    }
}

#[test]
fn an_idle_link_carries_one_heartbeat_and_its_acknowledgement_in_each_pulse() {
    virtual_time(async {
        let mut world = mesh(2);
        let traffic = Traffic::record(&mut world);
        settle(&mut world).await;
        let (frames, bytes) = traffic.of_ten_pulses().await;
        assert_eq!(frames, [("ack", 20), ("heartbeat", 20)].into());
        assert!(bytes <= 20 * 100, "{bytes} bytes");
    });
}

#[test]
fn one_write_costs_a_page_and_a_few_small_frames() {
    virtual_time(async {
        let mut world = mesh(2);
        let traffic = Traffic::record(&mut world);
        settle(&mut world).await;
        let writer = tree(&world, 0);
        // The first page of a session also measures the round trip.
        writer.put("order-16", "paid").await.expect("written");
        sleep(2 * PULSE).await;
        let (_, idle_bytes) = traffic.of_ten_pulses().await;
        let write = async {
            sleep(SECOND).await;
            let version = writer.put("order-17", vec![7; 271]).await.expect("written");
            assert_eq!(writer.wait_for_replicas(version, 2, SECOND).await.expect("valid"), 2);
        };
        let ((frames, bytes), ()) = tokio::join!(traffic.of_ten_pulses(), write);
        let expected = [("ack", 21), ("heartbeat", 20), ("holdings", 1), ("page", 1), ("reports", 2)];
        assert_eq!(frames, expected.into());
        assert!(bytes - idle_bytes <= 1_400, "{} bytes", bytes - idle_bytes);
    });
}

#[test]
fn the_trees_of_a_pair_pulse_at_the_same_moments() {
    virtual_time(async {
        let mut world = mesh(2);
        for site in &mut world.sites {
            (0..5).for_each(|number| site.add_tree(&format!("tree-{number}")));
        }
        let traffic = Traffic::record(&mut world);
        settle(&mut world).await;
        assert_eq!(traffic.of_ten_pulses().await.0["heartbeat"], 6 * 20);
        let frames = traffic.0.lock();
        let moments: BTreeSet<_> = frames.iter().filter(|it| it.0 == "heartbeat").map(|it| it.2).collect();
        assert!(moments.len() <= 20, "{moments:?}");
    });
}

#[test]
fn an_idle_ring_falls_silent_after_a_request() {
    virtual_time(async {
        let mut world = relays(4, &[(0, 1), (1, 2), (2, 3), (3, 0)]);
        let traffic = Traffic::record(&mut world);
        settle(&mut world).await;
        let quiet = traffic.of_ten_pulses().await.0;
        tree(&world, 0).reports().freshness().request();
        sleep(30 * SECOND).await;
        assert!(age(&world, 0, 2) < 3 * SECOND, "the request has reached the far side");
        sleep(SETTLING).await;
        let after = traffic.of_ten_pulses().await.0;
        assert!(!after.contains_key("reports"), "{after:?}");
        assert!(after["heartbeat"] <= quiet["heartbeat"] * 5 / 4, "{quiet:?} {after:?}");
    });
}

#[test]
fn waits_for_sites_behind_a_relay_do_not_wait_for_a_pulse() {
    virtual_time(async {
        let mut world = chain();
        settle(&mut world).await;
        let (first, last) = (tree(&world, 0), tree(&world, 2));
        in_each_phase(async || {
            let version = first.put("key", "value").await.expect("written");
            assert_eq!(first.wait_for_replicas(version, 3, SECOND).await.expect("valid"), 3);
        })
        .await;
        in_each_phase(async || {
            let version = first.put("key", "value").await.expect("written");
            first.wait_stable(&first.token(version), SECOND).await.expect("stable");
        })
        .await;
        in_each_phase(async || {
            let origin = world.sites[0].id().tag();
            let middle = [(origin, tree(&world, 1).frontier().get(origin))].into_iter().collect();
            last.wait_for(&Token::new(middle), 3 * SECOND).await.expect("a heartbeat reaches the token");
        })
        .await;
    });
}

#[test]
fn a_wait_for_the_write_of_another_site_does_not_wait_for_a_pulse() {
    virtual_time(async {
        let mut world = mesh(3);
        settle(&mut world).await;
        in_each_phase(async || {
            let version = tree(&world, 0).put("key", "value").await.expect("written");
            assert_eq!(tree(&world, 1).wait_for_replicas(version, 3, SECOND).await.expect("valid"), 3);
        })
        .await;
    });
}

#[test]
fn confirmed_writes_on_a_distant_line_leave_the_link_quiet() {
    virtual_time(async {
        let mut world = mesh(2);
        settle(&mut world).await;
        world.network.set_default(SECOND / 4, SECOND / 4, 0.0);
        let writer = tree(&world, 0);
        let version = writer.put("key", "value").await.expect("written");
        assert_eq!(writer.wait_for_replicas(version, 2, SECOND).await.expect("valid"), 2);
        assert!(!writer.reports().freshness().is_requested(Instant::now()));
    });
}

#[test]
fn the_marks_of_a_reader_stay_fresh() {
    virtual_time(async {
        let mut world = chain();
        settle(&mut world).await;
        let mut changes = tree(&world, 0).changes(Start::Now).with_periodic_marks();
        for number in 0..30 {
            let Ok(Event::Resolved { frontier, .. }) = changes.next().await else { panic!("nobody writes") };
            let age = age_of(&world, 2, frontier.get(world.sites[2].id().tag()));
            assert!(number == 0 || age < 3 * SECOND, "mark {number} is {age:?} old");
        }
    });
}

#[test]
fn a_reader_without_periodic_marks_gets_one_that_covers_the_last_write() {
    virtual_time(async {
        let mut world = mesh(2);
        settle(&mut world).await;
        let (writer, idle) = (tree(&world, 0), world.sites[1].id().tag());
        in_each_phase(async || {
            let mut changes = writer.changes(Start::Now);
            let written = writer.put("key", "value").await.expect("written").hlc;
            let covers =
                |event| matches!(event, Event::Resolved { frontier, .. } if frontier.get(idle) >= written);
            let covered = async { while !covers(changes.next().await.expect("an event")) {} };
            tokio::time::timeout(PULSE + 2 * SECOND, covered).await.expect("a mark covers the write");
            assert!(tokio::time::timeout(2 * PULSE, changes.next()).await.is_err(), "it is the last one");
            assert!(!writer.reports().freshness().is_requested(Instant::now()));
        })
        .await;
    });
}

#[test]
fn a_gap_is_closed_without_waiting_for_a_pulse() {
    for phase in 0..8 {
        virtual_time(async {
            let mut world = mesh(3);
            settle(&mut world).await;
            sleep(phase * SECOND).await;
            world.network.cut(world.sites[0].id(), world.sites[2].id());
            tree(&world, 0).put("key", "value").await.expect("written");
            // The gap is announced within a second, and is overdue after the five of `relay_after`.
            let has_key = || tree(&world, 2).get("key").is_some();
            world.eventually(8 * SECOND, ROUND_TRIP, "a relay brings the write", has_key).await;
        });
    }
}

#[test]
fn a_quiet_link_counts_as_working_until_it_misses_a_pulse() {
    virtual_time(async {
        let mut world = mesh(2);
        settle(&mut world).await;
        let state = || {
            let links = world.sites[1].cluster().expect("it runs").status().peers;
            links.into_iter().find(|link| link.direction == Direction::Receive).expect("a link").state
        };
        for _ in 0..100 {
            assert_eq!(state(), PeerState::CaughtUp);
            assert!(age(&world, 1, 0) <= PULSE + SECOND + ROUND_TRIP);
            sleep(SECOND / 4).await;
        }
        world.network.set_delay(world.sites[0].id(), world.sites[1].id(), SETTLING, SETTLING);
        sleep(10 * SECOND + ROUND_TRIP).await;
        assert_eq!(state(), PeerState::Connecting);
    });
}

#[test]
fn sites_that_join_learn_at_once_who_receives_whose_writes() {
    for phase in 0..8 {
        virtual_time(async {
            let mut world = mesh(3);
            world.start(0).await;
            world.start(1).await;
            sleep(SETTLING + phase * SECOND).await;
            world.start(2).await;
            // Until then, the first site would not keep the new site's writes for the second one.
            let (first, second, new) = (tree(&world, 0), world.sites[1].id(), world.sites[2].id().tag());
            let knows =
                || first.reports().site(second).and_then(|it| it.copy).expect("a copy").frontier.get(new);
            world
                .eventually(SECOND, ROUND_TRIP, "the first timestamp is acknowledged", || knows() > Hlc::ZERO)
                .await;
        });
    }
}

#[test]
fn clocks_that_jump_together_confirm_each_other_without_waiting_for_a_pulse() {
    for phase in 0..8 {
        virtual_time(async {
            let mut world = mesh(2);
            settle(&mut world).await;
            sleep(phase * SECOND).await;
            world.sites.iter().for_each(|site| site.clock.set_offset(3 * 3_600_000));
            sleep(3 * SECOND).await;
            tree(&world, 0).put("key", "value").await.expect("the clock is trusted again");
        });
    }
}
