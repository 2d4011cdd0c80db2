//! Tests of the hybrid clock, using a wall clock that the test controls.

use parking_lot::Mutex;

use super::*;
use crate::testing::TestClock;

#[derive(Default)]
struct Kept(Mutex<(Hlc, u32)>);

#[async_trait]
impl CeilingStore for Kept {
    async fn load(&self) -> Result<Hlc, MetaError> {
        Ok(self.0.lock().0)
    }

    async fn store(&self, ceiling: Hlc) -> Result<(), MetaError> {
        let mut kept = self.0.lock();
        *kept = (ceiling, kept.1 + 1);
        Ok(())
    }
}

async fn open(wall: &Arc<TestClock>, kept: &Arc<Kept>) -> HybridClock {
    HybridClock::open(wall.clone(), kept.clone(), Duration::from_secs(30)).await.expect("opens")
}

#[tokio::test]
async fn f03_after_a_restart_with_the_wall_set_back_nothing_is_given_out_twice() {
    let (wall, kept) = (Arc::new(TestClock::stopped(0)), Arc::new(Kept::default()));
    wall.set(1_000_000);
    let clock = open(&wall, &kept).await;
    clock.ready().await.expect("ceiling");
    let before = (0..100).map(|_| clock.tick().expect("tick")).max().expect("some");
    wall.set(10);
    let clock = open(&wall, &kept).await;
    clock.ready().await.expect("ceiling");
    assert!(clock.tick().expect("tick") > before);
}

#[tokio::test]
async fn f56_a_thousand_kills_leave_the_clock_less_than_five_seconds_ahead() {
    let (wall, kept) = (Arc::new(TestClock::stopped(0)), Arc::new(Kept::default()));
    wall.set(1_000_000);
    for _ in 0..1_000 {
        let clock = open(&wall, &kept).await;
        for _ in 0..3 {
            clock.ready().await.expect("ceiling");
            clock.tick().expect("tick");
        }
    }
    let ahead = kept.0.lock().0.millis() - 1_000_000;
    assert!(ahead < 5_000, "{ahead} ms ahead");
}

#[tokio::test]
async fn an_idle_clock_stores_nothing_and_a_busy_one_once_a_second() {
    let (wall, kept) = (Arc::new(TestClock::stopped(0)), Arc::new(Kept::default()));
    wall.set(1_000_000);
    let clock = open(&wall, &kept).await;
    for _ in 0..10_000 {
        wall.set(wall.now_millis() + 1);
        clock.ready().await.expect("ceiling");
        let hlc = clock.tick().expect("tick");
        assert_eq!(hlc.millis(), wall.now_millis(), "a clock in use follows the wall");
    }
    let stores = kept.0.lock().1;
    assert!((9..=12).contains(&stores), "{stores} stores in ten seconds");
}

#[tokio::test]
async fn no_reading_above_the_ceiling_is_given_out() {
    let (wall, kept) = (Arc::new(TestClock::stopped(0)), Arc::new(Kept::default()));
    wall.set(1_000);
    let clock = open(&wall, &kept).await;
    assert!(clock.tick().is_err(), "nothing is stored yet");
    clock.ready().await.expect("ceiling");
    wall.set(100_000);
    let late = clock.tick().expect("falls back to counting below the ceiling");
    assert!(late <= clock.ceiling());
}

#[tokio::test]
async fn a_wall_clock_read_before_others_ticked_gives_a_later_reading_all_the_same() {
    let (wall, kept) = (Arc::new(TestClock::stopped(0)), Arc::new(Kept::default()));
    wall.set(1_000);
    let clock = open(&wall, &kept).await;
    let early = clock.ready().await.expect("ceiling");
    assert_eq!(early, 1_000);
    wall.set(1_007);
    let other = clock.tick().expect("tick");
    let late = clock.tick_at(early).expect("tick");
    assert!(late > other, "{late:?} after {other:?}");
}

#[tokio::test]
async fn a_clean_stop_costs_no_lead() {
    let (wall, kept) = (Arc::new(TestClock::stopped(0)), Arc::new(Kept::default()));
    wall.set(1_000);
    let clock = open(&wall, &kept).await;
    clock.ready().await.expect("ceiling");
    let last = clock.tick().expect("tick");
    clock.close().await.expect("closes");
    assert_eq!(kept.0.lock().0, last);
}

/// A wall clock that can be set beside one that goes on steadily.
#[derive(Default)]
struct Machine {
    wall: AtomicU64,
    steady: AtomicU64,
}

impl Machine {
    fn pass(&self, millis: u64) {
        self.wall.fetch_add(millis, Ordering::Relaxed);
        self.steady.fetch_add(millis, Ordering::Relaxed);
    }
}

impl WallClock for Machine {
    fn now_millis(&self) -> u64 {
        self.wall.load(Ordering::Relaxed)
    }

    fn steady_millis(&self) -> u64 {
        self.steady.load(Ordering::Relaxed)
    }
}

const NOW: u64 = 1_800_000_000_000;
const MONTH: u64 = 30 * 24 * 3_600_000;

#[tokio::test]
async fn readings_do_not_follow_a_clock_that_jumps_and_no_write_is_taken_meanwhile() {
    let (machine, kept) = (Arc::new(Machine::default()), Arc::new(Kept::default()));
    machine.wall.store(NOW, Ordering::Relaxed);
    let clock =
        HybridClock::open(machine.clone(), kept.clone(), Duration::from_secs(30)).await.expect("opens");
    clock.declare_peers(Some(&[ClusterId::new("b").expect("a name")]));
    clock.ready_to_write(&Limits::default()).await.expect("takes writes");
    machine.wall.fetch_add(MONTH, Ordering::Relaxed);
    for _ in 0..100 {
        machine.pass(1_000);
        assert_eq!(
            clock.ready_to_write(&Limits::default()).await.expect_err("doubted").kind(),
            ErrorKind::Unavailable
        );
        let promise = clock.tick().expect("promises go on");
        assert_eq!(promise.millis(), clock.wall_millis(), "by the steady clock");
    }
    assert_eq!(clock.wall_millis(), NOW + 100_000);
    machine.wall.fetch_sub(MONTH, Ordering::Relaxed);
    clock.ready_to_write(&Limits::default()).await.expect("it is back");
    assert!(kept.0.lock().0.millis() < NOW + 110_000, "nothing of it is stored");
}

/// Opens the clock of an edge site that wrote at `NOW`, has been off for `downtime`, and expects its hub once a week.
async fn edge_clock(downtime: u64) -> (Arc<Machine>, HybridClock) {
    let (machine, kept) = (Arc::new(Machine::default()), Kept(Mutex::new((Hlc::from_millis(NOW), 0))));
    machine.wall.store(NOW + downtime, Ordering::Relaxed);
    let clock =
        HybridClock::open(machine.clone(), Arc::new(kept), Duration::from_secs(30)).await.expect("opens");
    clock.declare_peers(None);
    assert!(clock.doubt().is_some(), "until its peers are known");
    clock.guard_downtime();
    clock.allow_downtime(Duration::from_hours(7 * 24));
    clock.declare_peers(Some(&[ClusterId::new("hub").expect("a name")]));
    (machine, clock)
}

#[tokio::test(start_paused = true)]
async fn an_edge_site_writes_after_an_allowed_downtime_however_long_it_then_stays_offline() {
    let ((machine, clock), began) = (edge_clock(MONTH / 10).await, tokio::time::Instant::now());
    assert!(clock.doubt().is_none(), "no alarm");
    clock.ready_to_write(&Limits::default()).await.expect("takes writes");
    assert_eq!(began.elapsed(), PEER_WAIT, "the hub had time to object");
    for day in 0..30 {
        machine.pass(MONTH / 30);
        assert!(clock.ready_to_write(&Limits::default()).await.is_ok(), "day {day}");
    }
    assert_eq!(began.elapsed(), PEER_WAIT, "later writes do not wait");
}

#[tokio::test(start_paused = true)]
async fn an_edge_site_needs_its_hub_after_a_longer_downtime_and_obeys_it_after_any() {
    let hub = ClusterId::new("hub").expect("a name");
    let (_, clock) = edge_clock(MONTH).await;
    clock.ready_to_write(&Limits::default()).await.expect_err("a month is too long");
    clock.hear(&hub, NOW + MONTH);
    clock.ready_to_write(&Limits::default()).await.expect("confirmed");

    let (_, clock) = edge_clock(MONTH / 10).await;
    let heartbeat_and_reply = async {
        clock.ready().await.expect("ready");
        clock.tick().expect("a heartbeat");
        clock.hear(&hub, NOW + 1_000);
    };
    let limits = Limits::default();
    let (written, ()) = tokio::join!(clock.ready_to_write(&limits), heartbeat_and_reply);
    written.expect_err("the hub's clock says that the site was hardly off");
    assert!(clock.ceiling().millis() < NOW + 60_000, "nothing has followed the wrong clock");
}

#[tokio::test]
async fn small_steps_of_the_clock_never_add_up_to_a_jump() {
    let (machine, kept) = (Arc::new(Machine::default()), Arc::new(Kept::default()));
    machine.wall.store(NOW, Ordering::Relaxed);
    let clock = HybridClock::open(machine.clone(), kept, Duration::from_secs(30)).await.expect("opens");
    clock.declare_peers(Some(&[ClusterId::new("b").expect("a name")]));
    for step in 0..100 {
        machine.pass(1_500);
        machine.wall.fetch_add(1_000, Ordering::Relaxed);
        assert!(clock.ready_to_write(&Limits::default()).await.is_ok(), "step {step}");
        clock.tick().expect("tick");
    }
}

#[tokio::test]
async fn a_steady_clock_that_drifts_for_months_is_no_reason_to_doubt_the_time() {
    let (machine, kept) = (Arc::new(Machine::default()), Arc::new(Kept::default()));
    machine.wall.store(NOW, Ordering::Relaxed);
    let clock = HybridClock::open(machine.clone(), kept, Duration::from_secs(30)).await.expect("opens");
    let peers = ["b", "c"].map(|name| ClusterId::new(name).expect("a name"));
    clock.declare_peers(Some(&peers));
    peers.iter().for_each(|peer| clock.hear(peer, NOW));
    for day in 0..100 {
        machine.pass(24 * 3_600_000);
        // The time of day is set right once a day, by 50 parts in a million.
        machine.wall.fetch_add(4_320, Ordering::Relaxed);
        assert!(clock.ready_to_write(&Limits::default()).await.is_ok(), "day {day}");
    }
}
