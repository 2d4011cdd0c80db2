//! [`BackupFailures`]: counts failed backups, and decides when they are a problem. Does no I/O.
//!
//! Failures are counted for the site, because each backup may have a new name. They are also counted for each series of
//! names, so that an hourly backup that works does not hide a nightly one that fails.

use prost::Message;

use crate::status::causes::backups::FAILING;
use crate::status::{HealthProblem, ProblemSubject};

/// This many failures in a row are a problem. With nightly backups, each one more would cost a day.
const REPORTED_FAILURES: u64 = 2;
/// These two limit the size of the stored record.
const MAX_SERIES: usize = 16;
const MAX_ERROR_CHARS: usize = 1_000;

/// The failures that no later backup has made up for.
#[derive(Clone, PartialEq, Message)]
pub(super) struct BackupFailures {
    /// The number of failures since the last complete backup of any name.
    #[prost(uint64, tag = "1")]
    pub(super) in_a_row: u64,
    /// The series that failed most recently is last.
    #[prost(message, repeated, tag = "2")]
    series: Vec<FailedSeries>,
}

/// The consecutive failures of backups whose names differ only in their digits. Describes the last one.
#[derive(Clone, PartialEq, Message)]
struct FailedSeries {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(uint64, tag = "2")]
    count: u64,
    #[prost(uint64, tag = "3")]
    first_ms: u64,
    #[prost(string, tag = "4")]
    error: String,
    #[prost(bool, tag = "5")]
    is_accepted: bool,
}

impl BackupFailures {
    /// Reads a stored record. An empty one from an earlier release, or a damaged one, stands for one failure.
    pub(super) fn from_stored(bytes: &[u8]) -> Self {
        let decoded = Self::decode(bytes).ok().filter(|_| !bytes.is_empty());
        decoded.unwrap_or(Self { in_a_row: 1, series: Vec::new() })
    }

    pub(super) fn note_success(&mut self, name: &str) {
        self.in_a_row = 0;
        self.take_series(name);
    }

    pub(super) fn note_failure(&mut self, name: &str, error: &str, now_ms: u64) {
        let (earlier, first_ms) = self.take_series(name).map_or((0, now_ms), |old| (old.count, old.first_ms));
        if self.series.len() >= MAX_SERIES {
            let unreported = (0..self.series.len()).find(|at| self.problem(*at).is_none());
            self.series.remove(unreported.unwrap_or(0));
        }
        let (name, error) = (name.to_owned(), error.chars().take(MAX_ERROR_CHARS).collect());
        self.series.push(FailedSeries { name, count: earlier + 1, first_ms, error, is_accepted: false });
        self.in_a_row += 1;
    }

    /// Ends the problem with this ID until its backup fails again. Returns `false` if there is none.
    pub(super) fn accept(&mut self, id: &str) -> bool {
        let is_meant = |at: &usize| self.problem(*at).is_some_and(|problem| problem.id == id);
        let Some(at) = (0..self.series.len()).find(is_meant) else { return false };
        self.series[at].is_accepted = true;
        true
    }

    pub(super) fn problems(&self) -> Vec<HealthProblem> {
        (0..self.series.len()).filter_map(|at| self.problem(at)).collect()
    }

    fn problem(&self, at: usize) -> Option<HealthProblem> {
        let FailedSeries { name, count, first_ms, error, is_accepted } = &self.series[at];
        let revision = first_ms.wrapping_add(*count);
        // A last failure that is not reported in its own right stands for those just before it that had other names.
        let stands_for_all = *count < REPORTED_FAILURES && at + 1 == self.series.len();
        let count = if stands_for_all { self.in_a_row } else { *count };
        (count >= REPORTED_FAILURES && !is_accepted).then(|| {
            let subject = ProblemSubject::site().component(name);
            FAILING
                .finding(subject, revision, &[("name", name), ("count", &count), ("error", error)])
                .since(*first_ms)
        })
    }

    fn take_series(&mut self, name: &str) -> Option<FailedSeries> {
        let stem = |name: &str| name.replace(|letter: char| letter.is_ascii_digit(), "");
        let at = self.series.iter().position(|series| stem(&series.name) == stem(name))?;
        Some(self.series.remove(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_an_earlier_release_counts_as_one_failure() {
        let mut failures = BackupFailures::from_stored(b"");
        assert!(failures.problems().is_empty());
        failures.note_failure("daily", "the disk is full", 1);
        assert_eq!(failures.problems().len(), 1);
    }

    #[test]
    fn the_failures_of_one_backup_do_not_change_the_report_of_another() {
        let mut failures = BackupFailures::default();
        for name in ["daily", "daily", "weekly-1", "weekly-2"] {
            failures.note_failure(name, "the disk is full", 1);
        }
        let weekly = failures.problems().remove(1);
        failures.note_failure("daily", "the disk is full", 2);
        assert_eq!(failures.problems()[0], weekly);
    }

    #[test]
    fn many_names_neither_grow_the_record_nor_displace_a_problem() {
        let mut failures = BackupFailures::default();
        for name in ['a'].into_iter().chain('a'..='z') {
            failures.note_failure(&name.to_string(), "the disk is full", 1);
        }
        assert_eq!(failures.series.len(), MAX_SERIES);
        assert_eq!(failures.problems()[0].subject.component.as_deref(), Some("a"));
    }
}
