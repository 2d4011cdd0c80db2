//! [`Seeds`], which yields the seeds of a randomized test until its time is up.

use std::time::{Duration, Instant};

/// The first seed. Without the other variables it is the only seed, which reproduces a failure.
const FIRST: &str = "TIDEWIRE_SEED";
/// How many seeds, however long they take.
const COUNT: &str = "TIDEWIRE_SEEDS";
/// How many operations at least, however long they take.
const OPERATIONS: &str = "TIDEWIRE_PROOF_OPERATIONS";
/// How many seconds, for a test whose share is 1.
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
/// run. By default, the test chooses the run time. These environment variables override it:
///
/// | Variable | Meaning |
/// |---|---|
/// | `TIDEWIRE_SEED` | The first seed, 0 by default. If no other variable is set, it is the only seed. |
/// | `TIDEWIRE_SEEDS` | The number of seeds. |
/// | `TIDEWIRE_PROOF_OPERATIONS` | The minimum number of operations. |
/// | `TIDEWIRE_PROOF_SECONDS` | The run time in seconds, multiplied by the test's share. |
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
    /// Creates the seeds for the test named `claim`, which runs for `plain` by default. `share` is the fraction of
    /// `TIDEWIRE_PROOF_SECONDS` that the test uses, where 1 means all of it.
    pub fn new(claim: &'static str, plain: Duration, share: f64) -> Self {
        Self::with(claim, plain, share, |name| std::env::var(name).ok().and_then(|text| text.parse().ok()))
    }

    fn with(claim: &'static str, plain: Duration, share: f64, asked: impl Fn(&str) -> Option<u64>) -> Self {
        let (first, count) = (asked(FIRST), asked(COUNT));
        let end = match (count, asked(OPERATIONS), asked(SECONDS)) {
            (Some(count), _, _) => RunLength::Count(count),
            (None, Some(operations), _) => RunLength::Operations(operations),
            (None, None, Some(seconds)) => RunLength::Time(Duration::from_secs(seconds).mul_f64(share)),
            (None, None, None) if first.is_some() => RunLength::Count(1),
            (None, None, None) => RunLength::Time(plain),
        };
        let first = first.unwrap_or(0);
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

#[expect(clippy::disallowed_methods, reason = "bounds how long a test may try, which no simulation sees")]
fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(given: &[(&str, u64)]) -> Seeds {
        let given = given.to_vec();
        Seeds::with("a claim", Duration::ZERO, 0.5, move |name| {
            given.iter().find(|(known, _)| *known == name).map(|(_, number)| *number)
        })
    }

    #[test]
    fn what_the_environment_asks_for_is_what_is_tried() {
        assert_eq!(asked(&[]).collect::<Vec<_>>(), [0], "one at least, whatever the time");
        assert_eq!(asked(&[(FIRST, 7)]).collect::<Vec<_>>(), [7], "one seed is seen again");
        assert_eq!(asked(&[(FIRST, 7), (COUNT, 3)]).collect::<Vec<_>>(), [7, 8, 9]);
        assert_eq!(asked(&[(COUNT, 2), (SECONDS, 900)]).collect::<Vec<_>>(), [0, 1]);
        assert_eq!(asked(&[(FIRST, 7), (SECONDS, 900)]).end, RunLength::Time(Duration::from_secs(450)));
        let mut seeds = asked(&[(OPERATIONS, 25)]);
        while seeds.next().is_some() {
            seeds.did(10);
        }
        assert_eq!(seeds.taken(), 3);
    }
}
