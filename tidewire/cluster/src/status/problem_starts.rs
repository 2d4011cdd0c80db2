//! [`ProblemStarts`] remembers when each current health problem began. Does no I/O.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::status::{Ending, HealthProblem, ProblemSubject, causes};

/// A problem's kind and subject, and its rank among the problems that share both. The wording is no part of it, because
/// it contains counts and durations that change while the problem lasts.
type ProblemIdentity = (String, ProblemSubject, usize);

struct Start {
    since_ms: u64,
    /// The number of the last recording that included the problem.
    last_seen: u64,
}

#[derive(Default)]
struct Recordings {
    count: u64,
    starts: BTreeMap<ProblemIdentity, Start>,
}

/// The start times of the current problems. Components describe their problems afresh whenever they are asked, so this
/// is what keeps a start time the same from one call to the next.
#[derive(Default)]
pub struct ProblemStarts(Mutex<Recordings>);

impl ProblemStarts {
    /// Dates the problems that `find_all` returns, and forgets all others, which have ended.
    pub fn date_all(
        &self,
        now_ms: impl FnOnce() -> u64,
        find_all: impl FnOnce() -> Vec<HealthProblem>,
    ) -> Vec<HealthProblem> {
        let before = self.0.lock().count;
        let problems = self.date_some(now_ms, find_all());
        // No lock is held during the search. If another caller has recorded a problem meanwhile, it may have begun
        // after this search had passed its component, so it stays.
        self.0.lock().starts.retain(|_, start| start.last_seen > before);
        problems
    }

    /// Dates problems without forgetting any, for a caller that has asked only some of the components.
    pub(crate) fn date_some(
        &self,
        now_ms: impl FnOnce() -> u64,
        problems: Vec<HealthProblem>,
    ) -> Vec<HealthProblem> {
        if problems.is_empty() { problems } else { self.record(now_ms(), problems) }
    }

    fn record(&self, now_ms: u64, problems: Vec<HealthProblem>) -> Vec<HealthProblem> {
        let Recordings { count, starts } = &mut *self.0.lock();
        *count += 1;
        let mut ranks = BTreeMap::new();
        let date = |problem: HealthProblem| {
            // Findings of one kind end separately, whereas a condition may change its cause while it lasts.
            let is_finding =
                |id: &String| causes::find(id).is_none_or(|cause| cause.ends == Ending::OnAccept);
            let finding = problem.cause.clone().filter(is_finding);
            if finding.is_some() && problem.since_ms > 0 {
                return problem;
            }
            let (kind, problem) = (finding.unwrap_or_else(|| problem.kind.clone()), problem.dated(now_ms));
            let subject = problem.subject.clone();
            let rank =
                *ranks.entry((kind.clone(), subject.clone())).and_modify(|rank| *rank += 1).or_insert(0);
            let first = Start { since_ms: problem.since_ms, last_seen: *count };
            let start = starts.entry((kind, subject, rank)).or_insert(first);
            start.last_seen = *count;
            problem.since(start.since_ms)
        };
        problems.into_iter().map(date).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::status::problem_kinds::LINK_STALLED;

    fn stalled(peer: &str, description: &str) -> HealthProblem {
        HealthProblem::new(LINK_STALLED, ProblemSubject::site().peer(peer), description)
    }

    fn starts_at(starts: &ProblemStarts, now_ms: u64, problems: &[HealthProblem]) -> Vec<u64> {
        starts.date_all(|| now_ms, || problems.to_vec()).iter().map(|problem| problem.since_ms).collect()
    }

    #[test]
    fn a_problem_keeps_its_start_until_it_ends_whatever_its_wording() {
        let starts = ProblemStarts::default();
        let lasting = |seconds| stalled("b", &format!("{seconds} s")).lasting(Duration::from_secs(seconds));
        assert_eq!(starts_at(&starts, 50_000, &[lasting(30)]), [20_000]);
        assert_eq!(starts_at(&starts, 60_007, &[stalled("a", "new"), lasting(40)]), [60_007, 20_000]);
        assert_eq!(starts_at(&starts, 70_000, &[stalled("a", "x"), stalled("a", "y")]), [60_007, 70_000]);
        assert!(starts_at(&starts, 80_000, &[]).is_empty());
        assert_eq!(starts_at(&starts, 90_000, &[stalled("a", "again")]), [90_000]);
    }

    #[test]
    fn neither_a_partial_search_nor_an_overlapping_one_ends_a_problem() {
        let starts = ProblemStarts::default();
        let overtaken = || {
            starts.date_some(|| 1_000, vec![stalled("a", "x")]);
            Vec::new()
        };
        starts.date_all(|| 1_000, overtaken);
        starts.date_some(|| 2_000, vec![stalled("b", "x")]);
        assert_eq!(starts_at(&starts, 3_000, &[stalled("a", "x"), stalled("b", "x")]), [1_000, 2_000]);
    }
}
