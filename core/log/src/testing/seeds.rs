//! [`Seeds`], which yields the seeds of a randomized test.

use std::time::{Duration, Instant};

/// The first seed. Without the other variables it is the only seed, which reproduces a failure.
const FIRST: &str = "TIDEWIRE_SEED";
/// How many seeds, however long they take.
const COUNT: &str = "TIDEWIRE_SEEDS";
/// How many operations at least, however long they take.
const OPERATIONS: &str = "TIDEWIRE_PROOF_OPERATIONS";
/// Set for an optimized build, which has time for [`OPTIMIZED_FACTOR`] times as much.
const ALL: &str = "TIDEWIRE_ALL_SEEDS";
const OPTIMIZED_FACTOR: u64 = 10;
/// How many seconds, for a test whose share is 1. Only [`Seeds::new`] reads it.
const SECONDS: &str = "TIDEWIRE_PROOF_SECONDS";

/// When the seeds end.
#[derive(Clone, Copy, Debug, PartialEq)]
enum RunLength {
    Count(u64),
    Operations(u64),
    Time(Duration),
}

/// An iterator over the seeds of a randomized test.
///
/// Each seed is printed before use. If the iterator is dropped during a panic, it prints the command that repeats the
/// run. By default, the test chooses how many seeds it gets. These environment variables override that:
///
/// | Variable | Meaning |
/// |---|---|
/// | `TIDEWIRE_SEED` | The first seed, 0 by default. Without either of the next two variables, it is the only seed. |
/// | `TIDEWIRE_SEEDS` | The number of seeds. |
/// | `TIDEWIRE_PROOF_OPERATIONS` | The minimum number of operations. |
#[derive(Debug)]
pub struct Seeds {
    claim: &'static str,
    first: u64,
    next: u64,
    end: RunLength,
    operations: u64,
    began: Instant,
}

impl Seeds {
    /// Creates `count` seeds for the test named `claim`, or ten times as many if `TIDEWIRE_ALL_SEEDS` is 1.
    pub fn fixed(claim: &'static str, count: u64) -> Self {
        Self::counted(claim, RunLength::Count, count, variable)
    }

    /// Like [`fixed`](Self::fixed), but counts the operations that the test reports with [`did`](Self::did).
    pub fn for_operations(claim: &'static str, operations: u64) -> Self {
        Self::counted(claim, RunLength::Operations, operations, variable)
    }

    /// Creates seeds until the time `plain` is up, or the fraction `share` of `TIDEWIRE_PROOF_SECONDS` if that is set.
    ///
    /// Prefer [`fixed`](Self::fixed), with which a test tries the same seeds on every machine.
    pub fn new(claim: &'static str, plain: Duration, share: f64) -> Self {
        Self::timed(claim, plain, share, variable)
    }

    fn counted(
        claim: &'static str,
        unit: fn(u64) -> RunLength,
        count: u64,
        asked: impl Fn(&str) -> Option<u64>,
    ) -> Self {
        let end = match (asked(FIRST), asked(ALL)) {
            (Some(_), _) => RunLength::Count(1),
            (None, Some(_)) => unit(count * OPTIMIZED_FACTOR),
            (None, None) => unit(count),
        };
        Self::with(claim, end, asked)
    }

    fn timed(claim: &'static str, plain: Duration, share: f64, asked: impl Fn(&str) -> Option<u64>) -> Self {
        let end = match (asked(SECONDS), asked(FIRST)) {
            (Some(seconds), _) => RunLength::Time(Duration::from_secs(seconds).mul_f64(share)),
            (None, Some(_)) => RunLength::Count(1),
            (None, None) => RunLength::Time(plain),
        };
        Self::with(claim, end, asked)
    }

    fn with(claim: &'static str, default_end: RunLength, asked: impl Fn(&str) -> Option<u64>) -> Self {
        let end = match (asked(COUNT), asked(OPERATIONS)) {
            (Some(count), _) => RunLength::Count(count),
            (None, Some(operations)) => RunLength::Operations(operations),
            (None, None) => default_end,
        };
        let first = asked(FIRST).unwrap_or(0);
        Self { claim, first, next: first, end, operations: 0, began: now() }
    }

    /// Adds to the number of operations performed.
    pub fn did(&mut self, operations: u64) {
        self.operations += operations;
    }

    /// Returns the number of seeds yielded so far.
    pub fn taken(&self) -> u64 {
        self.next - self.first
    }
}

impl Iterator for Seeds {
    type Item = u64;

    #[expect(clippy::print_stdout, reason = "a test that fails shows its seed")]
    fn next(&mut self) -> Option<u64> {
        let more = match self.end {
            RunLength::Count(count) => self.taken() < count,
            RunLength::Operations(operations) => self.operations < operations,
            RunLength::Time(time) => self.taken() == 0 || self.began.elapsed() < time,
        };
        if !more {
            return None;
        }
        let seed = self.next;
        self.next += 1;
        println!("{}: {FIRST}={seed}", self.claim);
        Some(seed)
    }
}

impl Drop for Seeds {
    #[expect(
        clippy::print_stdout,
        reason = "a test that fails shows how to see it again, and a long one its figures"
    )]
    fn drop(&mut self) {
        let (claim, last) = (self.claim, self.next.saturating_sub(1));
        if std::thread::panicking() {
            let package = std::env::var("CARGO_PKG_NAME").unwrap_or_else(|_| "PACKAGE".to_owned());
            println!(
                "{claim} failed; to reproduce, run: {FIRST}={last} cargo test --all-features -p {package} {claim}"
            );
        } else {
            let (count, operations) = (self.taken(), self.operations);
            let seconds = self.began.elapsed().as_secs_f64();
            println!("{claim}: {count} seeds from {}, {operations} operations, {seconds:.1} s", self.first);
        }
    }
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

#[expect(clippy::disallowed_methods, reason = "bounds how long a test may try, which no simulation sees")]
fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(given: &[(&str, u64)]) -> impl Fn(&str) -> Option<u64> {
        move |name| given.iter().find(|(known, _)| *known == name).map(|(_, number)| *number)
    }

    #[test]
    fn what_the_environment_asks_for_is_what_is_tried() {
        let asked =
            |given: &[(&str, u64)]| Seeds::counted("a claim", RunLength::Count, 2, environment(given));
        assert_eq!(asked(&[]).collect::<Vec<_>>(), [0, 1]);
        assert_eq!(asked(&[(ALL, 1)]).count(), 20);
        assert_eq!(asked(&[(FIRST, 7), (ALL, 1)]).collect::<Vec<_>>(), [7], "one seed is seen again");
        assert_eq!(asked(&[(FIRST, 7), (COUNT, 3), (ALL, 1)]).collect::<Vec<_>>(), [7, 8, 9]);
        let mut seeds = asked(&[(OPERATIONS, 25)]);
        while seeds.next().is_some() {
            seeds.did(10);
        }
        assert_eq!(seeds.taken(), 3);
    }

    #[test]
    fn seeds_with_a_time_limit_follow_the_environment_too() {
        let asked = |given: &[(&str, u64)]| Seeds::timed("a claim", Duration::ZERO, 0.5, environment(given));
        assert_eq!(asked(&[]).collect::<Vec<_>>(), [0], "one at least, whatever the time");
        assert_eq!(asked(&[(FIRST, 7)]).collect::<Vec<_>>(), [7], "one seed is seen again");
        assert_eq!(asked(&[(COUNT, 2), (SECONDS, 900)]).collect::<Vec<_>>(), [0, 1]);
        assert_eq!(asked(&[(FIRST, 7), (SECONDS, 900)]).end, RunLength::Time(Duration::from_secs(450)));
    }
}
