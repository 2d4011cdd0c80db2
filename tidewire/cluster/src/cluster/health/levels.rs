//! Decides what an operator sees: ordinary work is a notice until it gets stuck, and a cause hides its consequences.

use tidewire_core::tree::ApplyTarget;
use tokio::time::Instant;

use super::stalls::STALLED_AFTER;
use crate::cluster::Cluster;
use crate::status::problem_kinds::{CATCHING_UP, DROPPING_KEYS, FINISHING_CATCH_UP, RESEEDING};
use crate::status::{Cause, Direction, Ending, HealthProblem, PeerStatus, ProblemSeverity, causes};

/// Takes a sample of the work that notices describe, and lets those degrade health whose work does not advance.
pub(super) fn degrade_stuck_work(cluster: &Cluster, links: &[PeerStatus], problems: &mut [HealthProblem]) {
    let mut work = Vec::new();
    for problem in problems {
        work.extend(progress(cluster, links, problem).map(|position| (problem, position)));
    }
    let positions = work.iter().map(|(problem, at)| ((problem.kind.clone(), problem.subject.clone()), *at));
    let waited = cluster.0.health.notice_timers.lock().observe_highest(positions, Instant::now());
    for ((problem, _), waited) in work.into_iter().zip(waited) {
        let silence = problem.subject.peer.as_ref().and_then(|peer| cluster.0.links.expect_every(peer));
        if waited >= STALLED_AFTER.max(silence.unwrap_or_default()) {
            // The new ID keeps an acceptance of the notice from covering the problem.
            *problem = problem.clone().caused_by(problem.cause.as_ref().unwrap_or(&problem.kind), 1);
            problem.severity = ProblemSeverity::Degraded;
        }
    }
}

/// Returns a number that rises while the work of a notice advances, or `None` if there is no such work.
fn progress(cluster: &Cluster, links: &[PeerStatus], problem: &HealthProblem) -> Option<u64> {
    if problem.is(FINISHING_CATCH_UP) {
        return Some(0);
    }
    let name = problem.subject.tree.as_ref()?;
    let tree = cluster.find_tree(name)?;
    let seed = cluster.0.links.seed_of(&tree.identity().tree);
    if problem.is(RESEEDING) {
        Some(seed.map_or(0, |(_, bytes)| bytes + tree.import_progress()))
    } else if problem.is(DROPPING_KEYS) {
        Some(u64::MAX - tree.size().entries)
    } else if problem.is(CATCHING_UP) && seed.is_none() {
        let peer = problem.subject.peer.as_ref()?;
        let mut incoming = links.iter().filter(|link| link.direction == Direction::Receive);
        let link = incoming.find(|link| link.tree == *name && link.id == *peer);
        Some(link.and_then(|link| cluster.0.links.position(link)).unwrap_or(0))
    } else {
        None
    }
}

/// Leaves out the problems that another one [explains](Cause::explains). That changes neither health nor readiness, and
/// hides no possible loss.
pub(super) fn without_consequences(mut problems: Vec<HealthProblem>) -> Vec<HealthProblem> {
    let explanation = |problem: &HealthProblem| {
        let cause = cause_of(problem).filter(|cause| !cause.explains.is_empty())?;
        Some((cause.explains, problem.subject.clone(), problem.severity))
    };
    let explanations: Vec<_> = problems.iter().filter_map(explanation).collect();
    problems.retain(|problem| {
        let is_explained = explanations.iter().any(|(kinds, subject, severity)| {
            problem.severity <= *severity && kinds.iter().any(|kind| problem.is_about(*kind, subject))
        });
        let is_loss = |cause: &Cause| cause.protects_backup || cause.ends == Ending::OnAccept;
        !is_explained || problem.blocks_readiness || cause_of(problem).is_none_or(is_loss)
    });
    problems
}

fn cause_of(problem: &HealthProblem) -> Option<&'static Cause> {
    causes::find(problem.cause.as_ref()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{Health, ProblemSubject, Readiness};

    fn problem(cause: &Cause, tree: &str) -> HealthProblem {
        cause.problem(ProblemSubject::of_tree(tree), &[])
    }

    #[test]
    fn a_cause_hides_only_its_known_consequences_for_its_own_subject() {
        let clients = |tree| problem(&causes::ports::REDIS_HOME_UNAVAILABLE, tree);
        let unknown = clients("jobs").caused_by("later.release", 0);
        let shown = vec![problem(&causes::trees::HOME_UNREACHABLE, "jobs"), clients("locks"), unknown];
        assert_eq!(without_consequences([vec![clients("jobs")], shown.clone()].concat()), shown);
    }

    #[test]
    fn no_cause_hides_a_loss_or_changes_health_or_readiness() {
        for first in causes::all().filter(|cause| !cause.explains.is_empty()) {
            for second in causes::all() {
                let both = vec![problem(first, "t"), problem(second, "t")];
                let shown = without_consequences(both.clone());
                let is_loss = second.protects_backup || second.ends == Ending::OnAccept;
                assert!(!shown.is_empty() && (!is_loss || shown.contains(&both[1])), "{both:?}");
                assert_eq!(Health::of(&shown).state, Health::of(&both).state);
                assert_eq!(Readiness::of(shown), Readiness::of(both));
            }
        }
    }
}
