//! Nodes whose disk, clock or trees make them unfit to own the site.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::{HybridClock, WallClock};
use tokio::time::{Instant, timeout};

use super::rig::{LEASE, Machine, TestSite};
use crate::node::{Node, NodeConfig, Ownership};

/// A wall clock that is ahead of another one.
struct Ahead(Arc<dyn WallClock>, u64);

impl WallClock for Ahead {
    fn now_millis(&self) -> u64 {
        self.0.now_millis() + self.1
    }
}

impl Machine {
    fn with(mut self, change: impl FnOnce(&mut NodeConfig)) -> Self {
        change(&mut self.config);
        self.node = Node::new(self.config.clone());
        self
    }

    fn with_trees(self, trees: &[&str]) -> Self {
        self.with(|config| config.configured_trees = trees.iter().map(|tree| (*tree).to_owned()).collect())
    }

    fn two_hours_ahead(self) -> Self {
        self.with(|config| config.wall = Arc::new(Ahead(config.wall.clone(), 7_200_000)))
    }

    /// Judges an ownership for at most `seconds`, and returns the successor if it finds one.
    pub(super) async fn judge(&self, ownership: &Ownership, has_peers: bool, seconds: u64) -> Option<String> {
        let (wall, skew) = (self.config.wall.clone(), self.config.limits.max_clock_skew);
        let clock = HybridClock::open(wall, ownership.ceiling(), skew).await.unwrap();
        clock.ready().await.unwrap();
        timeout(Duration::from_secs(seconds), ownership.fit_successor(&clock, || has_peers)).await.ok()
    }

    /// Takes over, and returns the ownership with the number of whole leases that it took.
    async fn timed_acquire(&self) -> (Ownership, u64) {
        let started = Instant::now();
        (self.acquire().await.unwrap(), started.elapsed().as_secs() / LEASE.as_secs())
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_lacks_a_tree_claims_late_and_yields_until_a_reload_confirms_its_file() {
    let site = TestSite::new().await;
    let (complete, outdated) =
        (site.machine("a").with_trees(&["t", "u"]), site.machine("b").with_trees(&["t"]));
    complete.acquire().await.unwrap().release(None).await.unwrap();
    let (ownership, leases) = outdated.timed_acquire().await;
    assert_eq!(leases, 2);
    let (successor, ()) = tokio::join!(outdated.judge(&ownership, false, 20), complete.stand_by(20));
    assert_eq!(successor.as_deref(), Some("a"));
    assert!(outdated.node.unfit_nodes()["b"].contains("lacks tree u"));

    outdated.node.set_configured_trees(vec!["t".to_owned()]);
    let (successor, ()) = tokio::join!(outdated.judge(&ownership, false, 60), complete.stand_by(60));
    assert_eq!((successor, outdated.node.unfit_nodes().len()), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn each_automatic_handover_doubles_the_wait_and_a_fit_hour_resets_it() {
    let site = TestSite::new().await;
    let (owner, standby) = (site.machine("a"), site.machine("b"));
    let ownership = owner.acquire().await.unwrap();
    let judge = async {
        for (fit_seconds, wait) in [(1, 10), (1, 20), (60, 40), (3_700, 10)] {
            owner.disk.set_quota(u64::MAX);
            assert_eq!(owner.judge(&ownership, false, fit_seconds).await, None);
            owner.disk.set_quota(owner.disk.used());
            let started = Instant::now();
            assert_eq!(owner.judge(&ownership, false, 60).await.as_deref(), Some("b"));
            assert!((wait..wait + 7).contains(&started.elapsed().as_secs()), "{:?}", started.elapsed());
        }
    };
    tokio::select! { biased; () = judge => {}, () = standby.stand_by(5_000) => unreachable!() }
}

#[tokio::test(start_paused = true)]
async fn an_unfit_owner_does_not_yield_to_a_standby_that_is_unfit_or_has_stopped() {
    let site = TestSite::new().await;
    let (owner, tight, stopped) = (site.machine("a"), site.machine("b"), site.machine("c"));
    let ownership = owner.acquire().await.unwrap();
    tight.disk.set_quota(1 << 20);
    owner.disk.set_quota(owner.disk.used());
    let (successor, (), ()) =
        tokio::join!(owner.judge(&ownership, false, 80), tight.stand_by(80), stopped.stand_by(5));
    assert_eq!(successor, None);
    assert_eq!(Vec::from_iter(owner.node.unfit_nodes().into_keys()), ["a", "b"]);

    // It is still better than no owner.
    drop(owner);
    assert_eq!(tight.timed_acquire().await.1, 3);
}

#[tokio::test(start_paused = true)]
async fn a_fast_clock_is_barred_from_a_site_with_peers_also_after_a_restart() {
    for has_peers in [false, true] {
        let site = TestSite::new().await;
        let (owner, fast) = (site.machine("a"), site.machine("b").two_hours_ahead());
        let ownership = owner.acquire().await.unwrap();
        tokio::join!(owner.judge(&ownership, has_peers, 15), fast.stand_by(15));
        let note = owner.node.standbys().await.unwrap().remove(0);
        assert!(
            note.written_ms.abs_diff(owner.config.wall.now_millis()) < 15_000,
            "the note has the site's time"
        );
        ownership.release(None).await.unwrap();

        let mut fast = site.restart(fast).two_hours_ahead();
        if has_peers {
            fast.stand_by(60).await;
            assert!(fast.node.view().problem.unwrap().contains("--accept-clock"));
            fast = site.restart(fast).two_hours_ahead().with(|config| config.accept_clock = true);
        }
        assert_eq!(fast.timed_acquire().await.1, 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_agrees_again_lifts_the_bar() {
    let site = TestSite::new().await;
    let (owner, fast) = (site.machine("a"), site.machine("b").two_hours_ahead());
    let ownership = owner.acquire().await.unwrap();
    tokio::join!(owner.judge(&ownership, true, 15), fast.stand_by(15));
    let corrected = site.restart(fast);
    tokio::join!(owner.judge(&ownership, true, 15), corrected.stand_by(15));
    ownership.release(None).await.unwrap();
    tokio::time::sleep(Duration::from_hours(1)).await;
    assert_eq!(corrected.timed_acquire().await.1, 0);
}
