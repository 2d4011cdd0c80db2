//! The faults of the random simulation. Each ends by itself after a while, so they overlap without piling up.

use std::time::Duration;

use tidewire_cluster::ClusterId;
use tidewire_cluster::status::NodeRole;
use tidewire_core::disk::DiskOperation;
use tidewire_site::store::{Fault, FaultRates, Listing, RequestKind, StoreFaults};
use tidewire_tests::nodes::{DiskFate, NODE_SITE, SimNode};
use tokio::time::{Instant, sleep};

use super::SECOND;
use super::run::Run;

impl Run {
    pub(super) fn pick<T: Copy>(&self, among: &[T]) -> T {
        among[usize::try_from(self.world.random.below(among.len() as u64)).expect("small")]
    }

    /// Returns the owner more often than any other node.
    fn victim(&self) -> usize {
        let owner = self.world.owner().filter(|_| self.world.random.chance(0.6));
        owner.map_or_else(|| self.pick(&[0, 1, 2]), |(at, _)| at)
    }

    /// Returns a random time between half a lease and four leases.
    fn some_leases(&self) -> Duration {
        self.world.plan.lease.mul_f64(0.5 + self.world.random.below(350) as f64 / 100.0)
    }

    /// Notes a fault that has just begun, and calls `end` after a few leases.
    fn lasting(&self, what: &str, end: impl FnOnce() + Send + 'static) {
        let time = self.some_leases();
        self.note(&format!("{what} for {time:.1?}"));
        self.world.tasks.spawn("fault", async move {
            sleep(time).await;
            end();
        });
    }

    pub(super) async fn random_fault(&mut self) {
        let at = self.victim();
        // In every third run, standbys sometimes take over without waiting for the lease.
        if self.seed.is_multiple_of(3) && self.world.random.chance(0.3) {
            return self.ignore_the_lease().await;
        }
        match self.world.random.below(18) {
            0..=3 => self.crash(at).await,
            16 | 17 => self.interrupt_a_takeover().await,
            4..=6 => self.pause(at),
            7..=10 => self.disturb_stores(at),
            11 => self.delay_one_request(at),
            12 => self.disturb_disk(at),
            13 => {
                let offset = i64::try_from(self.world.random.below(8_000)).expect("small") - 4_000;
                self.world.nodes[at].clock().set_offset(offset);
                self.note(&format!("the clock of node {at} is off by {offset} ms"));
            }
            14 => self.cut_peer(),
            _ => {
                self.note("the peer crashes");
                self.crash_peer().await;
                self.start_peer().await;
            }
        }
    }

    /// Crashes a node. It starts again at once, or with the next crash of any node.
    async fn crash(&mut self, at: usize) {
        let fate = self.pick(&[DiskFate::Kept, DiskFate::PowerLoss, DiskFate::Wiped]);
        self.note(&format!("node {at} crashes: {fate:?}"));
        self.start_nodes();
        self.world.nodes[at].crash(fate).await;
        if self.world.random.chance(0.7) {
            self.start_node(at);
        }
    }

    /// Lets a node send a few more requests, and then crashes it, pauses it or makes its stores fail.
    pub(super) async fn interrupt(&mut self, at: usize, most_requests: u64) {
        let faults = self.world.nodes[at].store_faults();
        let sent = || faults.iter().map(|faults| faults.counts().total()).sum::<u64>();
        let (wanted, deadline) =
            (sent() + self.world.random.below(most_requests), Instant::now() + 2 * SECOND);
        while sent() < wanted && Instant::now() < deadline {
            sleep(self.world.plan.store_delay().0).await;
        }
        match self.world.random.below(4) {
            0 | 1 => self.crash(at).await,
            2 => self.pause(at),
            _ => self.disturb_stores(at),
        }
    }

    /// Crashes the owner, and interrupts its successor between the claim and the first writes.
    async fn interrupt_a_takeover(&mut self) {
        let Some((owner, _)) = self.world.owner() else { return };
        self.crash(owner).await;
        let deadline = Instant::now() + 3 * self.world.plan.lease;
        let is_taking_over =
            |node: &SimNode| node.site_node().is_some_and(|node| node.role() != NodeRole::Standby);
        while Instant::now() < deadline {
            if let Some(at) = self.world.nodes.iter().position(is_taking_over) {
                return self.interrupt(at, 90).await;
            }
            sleep(2 * self.world.plan.store_delay().0).await;
        }
    }

    /// Holds a node's requests, so that they arrive after another node has taken over. Its clients can still reach it.
    fn pause(&self, at: usize) {
        let (node, network) = (&self.world.nodes[at], self.world.network.clone());
        let (stores, ends) = (node.store_faults(), (node.address().clone(), self.world.peer.id().clone()));
        stores.iter().for_each(|faults| faults.set_held(true));
        if self.world.random.chance(0.5) {
            network.cut(&ends.0, &ends.1);
        }
        self.lasting(&format!("node {at} pauses"), move || {
            stores.iter().for_each(|faults| faults.set_held(false));
            network.heal(&ends.0, &ends.1);
        });
    }

    /// Disturbs one store or both, for one node or for all.
    fn disturb_stores(&self, at: usize) {
        let nodes = if self.world.random.chance(0.5) { at..at + 1 } else { 0..3 };
        let stores = self.pick(&[[true, true], [true, true], [true, false], [false, true]]);
        let connections = self.world.nodes[nodes.clone()]
            .iter()
            .flat_map(|node| node.store_faults().into_iter().zip(stores));
        let faults: Vec<StoreFaults> =
            connections.filter(|(_, is_hit)| *is_hit).map(|(faults, _)| faults).collect();
        let (delay, lease) = (self.world.plan.store_delay(), self.world.plan.lease);
        // The client of a real store gives up on a request after a few seconds, so none hangs.
        let rates =
            FaultRates { fail_before: 0.05, fail_after: 0.2, late: 0.1, hang: 0.0, late_by: 3 * lease };
        let kind = self.pick(&["slow", "away", "full", "unreliable", "unreliable", "lying"]);
        for faults in &faults {
            match kind {
                "slow" => faults.set_delay(Duration::ZERO, lease / 2),
                "away" => faults.set_away(true),
                "full" => faults.set_full(true),
                "unreliable" => faults.set_rates(rates),
                _ => faults.set_listing(Listing::Lying),
            }
        }
        self.lasting(&format!("the stores {stores:?} of the nodes {nodes:?} are {kind}"), move || {
            for faults in faults {
                match kind {
                    "slow" => faults.set_delay(delay.0, delay.1),
                    "away" => faults.set_away(false),
                    "full" => faults.set_full(false),
                    "unreliable" => faults.set_rates(FaultRates::default()),
                    // Listings keep lying until the end of the run.
                    _ => {}
                }
            }
        });
    }

    /// Lets one request fall behind those that follow it.
    fn delay_one_request(&self, at: usize) {
        let (kind, name) = self.pick(&[
            (RequestKind::Put, "journal/"),
            (RequestKind::Put, "pieces/"),
            (RequestKind::Swap, "descriptor"),
            (RequestKind::Delete, ""),
        ]);
        let fault = self.pick(&[Fault::Slow(self.some_leases()), Fault::Late(self.some_leases())]);
        self.world.nodes[at].store_faults().iter().for_each(|faults| faults.fail_next(kind, name, fault));
        self.note(&format!("the next {kind:?} of {name:?} by node {at} is {fault:.1?}"));
    }

    fn disturb_disk(&self, at: usize) {
        let faults = self.world.nodes[at].disk_faults().clone();
        if self.world.random.chance(0.7) {
            faults.fill();
            self.lasting(&format!("the disk of node {at} is full"), move || faults.heal());
        } else {
            let operation = self.pick(&[DiskOperation::Write, DiskOperation::Sync, DiskOperation::Rename]);
            faults.fail_nth(operation, 1 + self.world.random.below(5));
            self.note(&format!("a {operation:?} fails on the disk of node {at}"));
        }
    }

    /// Cuts or heals all links between the nodes and the peer.
    pub(super) fn peer_links(&self) -> impl Fn(bool) + Send + use<> {
        let (network, peer) = (self.world.network.clone(), self.world.peer.id().clone());
        let mut addresses: Vec<ClusterId> =
            self.world.nodes.iter().map(|node| node.address().clone()).collect();
        addresses.push(ClusterId::new(NODE_SITE).expect("a valid name"));
        move |work| {
            for address in &addresses {
                if work { network.heal(address, &peer) } else { network.cut(address, &peer) }
            }
        }
    }

    fn cut_peer(&self) {
        let set_links = self.peer_links();
        set_links(false);
        self.lasting("the peer is cut off", move || set_links(true));
    }

    /// Makes the standbys believe that the lease has ended, until one of them has claimed the site.
    pub(super) async fn ignore_the_lease(&mut self) {
        let (Some((at, opened)), Some((_, before))) = (self.world.owner(), self.world.stores.live()) else {
            return;
        };
        self.note(&format!("the standbys ignore the lease of node {at}"));
        // A standby must read the same descriptor twice, so one renewal is late, though well within the lease.
        let (lease, exports) = (self.world.plan.lease, self.term(&opened).0);
        for faults in self.world.nodes[at].store_faults() {
            faults.fail_next(RequestKind::Swap, "descriptor", Fault::Slow(lease / 4));
        }
        self.ledger.lock().suspected = Some((exports, before.epoch));
        for _ in 0..16 {
            if self.world.stores.live().is_none_or(|(_, now)| now.epoch != before.epoch) {
                return;
            }
            self.world.nodes.iter().filter(|node| node.opened().is_none()).for_each(SimNode::skip_a_lease);
            self.pass(lease / 16).await;
        }
    }
}
