//! [`RecreatedLogs`]: one report in place of the many problems that follow when two sites know different logs of a tree.
//!
//! A site that has lost its files refuses no one, so only its own logs are refused. If a deleted tree has come back, the two
//! sites refuse each other, and the one that other peers accept needs no change.

use tidewire_core::health::ProblemKind;
use tidewire_core::id::Hlc;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::refusal::RefusalCause;
use tidewire_core::tree::LogView;

use crate::cluster::Cluster;
use crate::status::causes::links as causes;
use crate::status::{
    Cause, Direction, HealthProblem, PeerStatus, ProblemSeverity, ProblemSubject, problem_kinds as kinds,
};

/// The problems that only say that writes or reports do not get through. Their advice can concern the wrong site.
const CONSEQUENCES: [ProblemKind; 16] = [
    kinds::LOG_RECREATED,
    kinds::LINK_REFUSED,
    kinds::LINK_STALLED,
    kinds::CATCHING_UP,
    kinds::NEVER_CAUGHT_UP,
    kinds::WRITES_HELD_BACK,
    kinds::WRITES_MISSING,
    kinds::LOG_HELD,
    kinds::COMPARISONS_FAILING,
    kinds::HOME_WAITING,
    kinds::REDIS_HOME_UNAVAILABLE,
    kinds::SINK_WAITING,
    kinds::SINK_OWNER_UNREACHABLE,
    kinds::SINK_FAILOVER_BLOCKED,
    kinds::SINK_LACKS_REPLICAS,
    kinds::SOURCE_STALLED,
];

/// The disagreements about logs at one moment.
pub(super) struct RecreatedLogs(Vec<Disagreement>);

struct Disagreement {
    cause: &'static Cause,
    peer: String,
    trees: Vec<String>,
    /// The number of this site's writes to those trees.
    own_writes: u64,
}

impl Disagreement {
    /// Whether this site's own log is refused, which affects all peers.
    fn is_own(&self) -> bool {
        self.cause.kind == kinds::LOG_RECREATED
    }

    fn covers(&self, tree: &str, peer: Option<&str>) -> bool {
        self.trees.iter().any(|name| name == tree) && (self.is_own() || peer == Some(&self.peer))
    }

    fn explains(&self, problem: &HealthProblem) -> bool {
        let ProblemSubject { tree, peer, origin, .. } = &problem.subject;
        CONSEQUENCES.iter().any(|kind| problem.is(*kind))
            && problem.severity <= ProblemSeverity::Degraded
            && tree
                .as_ref()
                .is_some_and(|tree| [peer, origin].iter().any(|site| self.covers(tree, site.as_deref())))
    }

    fn problem(&self) -> HealthProblem {
        let (subject, trees) = match self.trees.as_slice() {
            [tree] => (ProblemSubject::of_tree(tree), format!("tree {tree}")),
            trees => (ProblemSubject::site(), format!("trees {}", trees.join(", "))),
        };
        self.cause.problem(subject.peer(&self.peer), &[("trees", &trees), ("count", &self.own_writes)])
    }
}

impl RecreatedLogs {
    pub(super) fn of(cluster: &Cluster, links: &[PeerStatus]) -> Self {
        // For each tree and peer: whether the peer refuses this site's log, and whether this site refuses the peer's.
        let mut refusals = SmallMap::<(&str, &str), (bool, bool)>::new();
        for link in links.iter().filter(|link| cluster.0.links.has_recreated_log(link)) {
            let (there, here) = refusals.entry((&link.tree, &link.id)).or_default();
            *(if link.direction == Direction::Send { there } else { here }) = true;
        }
        let mut found = Self(Vec::new());
        for problem in cluster
            .0
            .recovery
            .refused_log_problems()
            .iter()
            .filter(|problem| problem.is(kinds::LOG_RECREATED))
        {
            let ProblemSubject { tree: Some(tree), peer: Some(peer), .. } = &problem.subject else {
                continue;
            };
            let own_writes = cluster.find_tree(tree).map_or(0, |tree| tree.tails().covered());
            // A restored site has not lost its files. It knows that before a peer has called.
            let has_other_tree = refusals.iter().any(|((name, _), (_, here))| name == tree && *here)
                || cluster.0.recovery_status.restore_end() != Hlc::ZERO
                || cluster.0.recovery_status.catching_up().is_some();
            let cause = match own_writes {
                _ if has_other_tree => &causes::OTHER_TREE,
                0 => &causes::LOG_RECREATED,
                _ => &causes::LOG_RECREATED_WITH_WRITES,
            };
            found.add(cause, tree, peer, own_writes);
        }
        for (&(tree, peer), refused) in &refusals {
            // A refused call stays in the status after the peer has deleted the tree. The other link then has the advice.
            let is_deleted = |link: &PeerStatus| {
                link.tree == tree
                    && link.id == peer
                    && link.reason.as_deref().is_some_and(RefusalCause::is_missing_tree)
            };
            let cause = match refused {
                _ if found.covers(tree, peer) || links.iter().any(is_deleted) => continue,
                (true, true) => &causes::PEER_HAS_OTHER_TREE,
                (true, false) => &causes::LOG_DISPUTED,
                (false, _) => &causes::PEER_RECREATED,
            };
            found.add(cause, tree, peer, 0);
        }
        found
    }

    /// Trees share a report if one rejoin repairs them all.
    fn add(&mut self, cause: &'static Cause, tree: &str, peer: &str, own_writes: u64) {
        let is_shared = [&causes::LOG_RECREATED, &causes::LOG_RECREATED_WITH_WRITES, &causes::PEER_RECREATED]
            .contains(&cause);
        let same = |known: &&mut Disagreement| known.cause == cause && (known.is_own() || known.peer == peer);
        if let Some(known) = self.0.iter_mut().find(same).filter(|_| is_shared) {
            known.trees.push(tree.to_owned());
            known.own_writes += own_writes;
        } else {
            self.0.push(Disagreement {
                cause,
                peer: peer.to_owned(),
                trees: vec![tree.to_owned()],
                own_writes,
            });
        }
    }

    /// Returns whether one of the reports explains why the links of `tree` with `peer` fail.
    pub(super) fn covers(&self, tree: &str, peer: &str) -> bool {
        self.0.iter().any(|found| found.covers(tree, Some(peer)))
    }

    pub(super) fn problems(&self) -> impl Iterator<Item = HealthProblem> {
        self.0.iter().map(Disagreement::problem)
    }

    /// Puts each report in place of its consequences. That does not change readiness.
    pub(super) fn replace_consequences(&self, mut problems: Vec<HealthProblem>) -> Vec<HealthProblem> {
        for found in &self.0 {
            let Some(place) = problems.iter().position(|problem| found.explains(problem)) else { continue };
            let mut report = found.problem().since(problems[place].since_ms);
            for consequence in problems.extract_if(.., |problem| found.explains(problem)) {
                report.since_ms = report.since_ms.min(consequence.since_ms);
                report.blocks_readiness |= consequence.blocks_readiness;
            }
            problems.insert(place, report);
        }
        problems
    }
}
