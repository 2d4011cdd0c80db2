//! [`MailboxRun`]: a world with mailboxes, the operator who fills its gaps, and the final checks.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_cluster::Cluster;
use tidewire_cluster::status::Direction;
use tidewire_cluster::status::problem_kinds::{BUNDLES_KEPT, BUNDLES_UNREAD, LOG_RECREATED};
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_mailbox::MailboxFaults;
use tidewire_tests::{Acknowledged, Edge, MailboxRoute, Site, Topology, Unanswered, World};
use tokio::time::{Instant, sleep};

use super::SECOND;
use super::trees::{OTHER_TREES, OtherWrites};

/// How long convergence may take. A lost bundle shows only when the next one arrives, which can take five minutes.
const PATIENCE: Duration = Duration::from_mins(20);
/// The site that the follower receives from.
const SOURCE: usize = 0;

pub(super) struct MailboxRun {
    pub(super) world: World,
    pub(super) routes: Vec<MailboxRoute>,
    /// The last site. It writes nothing, and has no way back to the site that sends to it.
    pub(super) follower: usize,
    /// Whether logs are trimmed and tombstones removed within seconds. The logs then cannot be compared.
    pub(super) trims: bool,
    pub(super) other_writes: OtherWrites,
    /// The problems that a status has named, and the commands that have succeeded.
    pub(super) seen: BTreeSet<String>,
}

impl MailboxRun {
    /// Replaces at least one of the topology's links with mailboxes.
    pub(super) fn of_topology(seed: u64, topology: Topology) -> Self {
        let edges = topology.edges(&Random::from_seed(seed));
        let mut run = Self::new(seed, topology.sites(), &edges);
        let pairs: BTreeSet<_> =
            edges.iter().map(|edge| (edge.from.min(edge.to), edge.from.max(edge.to))).collect();
        let certain = run.pick(pairs.len());
        for (index, (one, other)) in pairs.into_iter().enumerate() {
            if index == certain || run.world.random.chance(0.5) {
                run.routes.extend(run.world.link_by_mailboxes(one, other));
            }
        }
        run
    }

    pub(super) fn of_two_sites(seed: u64) -> Self {
        let mut run =
            Self::new(seed, 2, &[(0, 1), (1, 0)].map(|(from, to)| Edge { from, to, forward: true }));
        run.routes.extend(run.world.link_by_mailboxes(0, 1));
        run
    }

    fn new(seed: u64, writers: usize, edges: &[Edge]) -> Self {
        let trims = seed % 2 == 1;
        let (limits, resend_window) = match trims {
            true => (Limits { gc_floor: SECOND, gc_ceiling: 2 * SECOND, ..Limits::tiny() }, 60 * SECOND),
            false => (Limits::tiny(), Duration::from_hours(24)),
        };
        let mut world = World::of_edges(seed, writers + 1, edges, &limits);
        world.add_trees(&OTHER_TREES);
        let routes = vec![world.follow_by_mailbox(SOURCE, writers, resend_window)];
        Self {
            world,
            routes,
            follower: writers,
            trims,
            other_writes: OtherWrites::default(),
            seen: BTreeSet::new(),
        }
    }

    pub(super) fn writers(&self) -> &[Site] {
        &self.world.sites[..self.follower]
    }

    pub(super) fn pick(&self, count: usize) -> usize {
        usize::try_from(self.world.random.below(count as u64)).expect("few")
    }

    /// Waits, while checking the batches and noting the problems that the sites report.
    pub(super) async fn watch_for(&mut self, duration: Duration) {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            sleep(SECOND / 4).await;
            self.other_writes.demand_whole_batches(&self.world);
        }
        let links =
            self.world.sites.iter().filter_map(Site::cluster).flat_map(|cluster| cluster.status().peers);
        self.seen.extend(links.filter_map(|link| link.mailbox?.problem));
    }

    pub(super) fn heal_mailboxes(&self) {
        for MailboxRoute { mailbox, .. } in &self.routes {
            mailbox.set_faults(MailboxFaults::default(), self.world.random.fork());
            mailbox.set_unavailable(false);
            mailbox.set_read_only(false);
        }
    }

    /// Does what the follower's status asks for. Peers with a way back must fill their gaps without an operator.
    async fn fill_gaps_of_follower(&mut self) {
        let (source, follower) = (&self.world.sites[SOURCE], &self.world.sites[self.follower]);
        let Some((sending, following)) = source.cluster().zip(follower.cluster()) else { return };
        for link in following.status().peers.into_iter().filter(|link| link.direction == Direction::Receive) {
            let gap = link.mailbox.filter(|status| status.problem.as_deref() != Some("foreign"));
            let Some(number) = gap.and_then(|status| status.problem_bundle) else { continue };
            if sending.resend_bundles(follower.id().as_str(), Some(&link.tree), number).await.is_ok() {
                self.seen.insert("gap filled by the operator".to_owned());
            }
        }
    }

    /// Ends all other faults, and waits until all sites agree.
    pub(super) async fn converge(&mut self) {
        self.world.heal().await;
        let end = Instant::now() + PATIENCE;
        loop {
            self.watch_for(5 * SECOND).await;
            if self.world.agree() {
                return;
            }
            assert!(
                Instant::now() < end,
                "seed {}: no convergence: {}",
                self.world.seed,
                self.world.account()
            );
            self.fill_gaps_of_follower().await;
        }
    }

    /// Runs the two writers in turns until each has ended a turn with the same contents.
    pub(super) async fn converge_in_turns(&mut self) {
        let mut previous = Vec::new();
        for turn in 0..30 {
            self.world.start(turn % 2).await;
            self.watch_for(15 * SECOND).await;
            self.fill_gaps_of_follower().await;
            let digest = |name: &&str| self.world.tree_named(turn % 2, name).digest().digest;
            let digests: Vec<_> = ["t"].iter().chain(&OTHER_TREES).map(digest).collect();
            if std::mem::replace(&mut previous, digests) == previous {
                return;
            }
            assert!(turn < 29, "seed {}: no convergence in turns: {}", self.world.seed, self.world.account());
            self.world.sites[turn % 2].stop().await;
        }
    }

    pub(super) async fn demand_invariants(&self, acknowledged: &Acknowledged, unanswered: &Unanswered) {
        let world = &self.world;
        assert!(!acknowledged.is_empty(), "seed {}: nothing was written", world.seed);
        world.demand_winners(acknowledged, unanswered);
        self.other_writes.demand_all_present(world);
        if !self.trims {
            world.demand_acknowledged(acknowledged).await;
            world.demand_verbatim().await;
            world.demand_causal_order().await;
            let seeds: u64 = world.counters("tidewire_reseeds_total").iter().sum();
            assert_eq!(seeds, 0, "seed {}: a site was seeded although no log was trimmed", world.seed);
        }
        for problem in world.sites.iter().filter_map(Site::cluster).flat_map(Cluster::problems) {
            let is_alarm =
                [BUNDLES_KEPT, BUNDLES_UNREAD, LOG_RECREATED].into_iter().any(|kind| problem.is(kind));
            assert!(!is_alarm, "seed {}: no site has lost a write, but: {problem}", world.seed);
        }
        let looped: u64 = world.counters("tidewire_own_origin_refused_total").iter().sum();
        assert_eq!(looped, 0, "seed {}: records were sent to their origin", world.seed);
    }
}
