//! [`eventually`]: waits for a condition in Tokio's time, which may be paused.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Checks `holds` at each `interval` until it returns true.
///
/// # Panics
/// Panics with the text from `describe` if the condition is still false after `patience`.
pub async fn eventually(
    patience: Duration,
    interval: Duration,
    mut holds: impl FnMut() -> bool,
    describe: impl Fn() -> String,
) {
    let deadline = Instant::now() + patience;
    while !holds() {
        assert!(Instant::now() < deadline, "not within {patience:?}: {}", describe());
        sleep(interval).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "not within 2s: too late")]
    async fn a_condition_that_holds_too_late_fails_the_test() {
        let (began, second) = (Instant::now(), Duration::from_secs(1));
        eventually(2 * second, second, || began.elapsed() >= 3 * second, || "too late".to_owned()).await;
    }
}
