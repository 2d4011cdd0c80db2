//! The rules that sinks and sources share when one site takes over from another. Does no I/O.
//!
//! Each of the two has its own protocol and its own stored form of an owner.

use std::time::Duration;

use tokio::time::Instant;

use crate::id::ClusterId;

/// The epoch of the owner that is named in the settings.
pub const FIRST_EPOCH: u32 = 1;
/// How long a site waits to hear from another one that may be the owner.
pub const HEARING_PATIENCE: Duration = Duration::from_secs(5);

/// The rank of a site's claim to be the owner. The higher epoch wins, and then the higher name, so that all sites
/// choose the same winner of two concurrent takeovers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OwnerRank<'a> {
    epoch: u64,
    site: &'a ClusterId,
}

impl<'a> OwnerRank<'a> {
    /// Returns the rank of `site` as the owner in `epoch`.
    pub fn new(epoch: u64, site: &'a ClusterId) -> Self {
        Self { epoch, site }
    }

    /// Returns the epoch that a successor must claim to outrank this owner, or `None` if no epochs are left.
    pub fn next_epoch(self) -> Option<u32> {
        // The first epoch is never claimed. The first owner may have started without this site hearing of it.
        u32::try_from(self.epoch).ok()?.max(FIRST_EPOCH).checked_add(1)
    }
}

/// Times a new owner's wait for the last writes of the former one. The time starts again whenever some of them arrive,
/// so that a slow link is not mistaken for a lost site.
///
/// `P` is any value that changes when such writes arrive.
#[derive(Debug, Default)]
pub struct TakeoverWait<P> {
    last_change: Option<(P, Instant)>,
}

impl<P: PartialEq> TakeoverWait<P> {
    /// Notes the current progress, and returns the time since which it has not changed.
    pub fn observe(&mut self, progress: P) -> Instant {
        self.last_change.take_if(|(known, _)| *known != progress);
        self.last_change.get_or_insert_with(|| (progress, Instant::now())).1
    }

    /// Ends the wait, so that the next takeover gets its full time.
    pub fn end(&mut self) {
        self.last_change = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_epoch_decides_before_the_name() {
        let [a, b] = ["a", "b"].map(|name| ClusterId::new(name).unwrap());
        assert!(OwnerRank::new(3, &a) > OwnerRank::new(2, &b));
        assert!(OwnerRank::new(2, &b) > OwnerRank::new(2, &a));
    }

    #[test]
    fn a_successor_skips_the_first_epoch_and_stays_within_32_bits() {
        let (site, last) = (ClusterId::new("a").unwrap(), u64::from(u32::MAX));
        let next = [0, 1, 2, last - 1, last, last + 1].map(|epoch| OwnerRank::new(epoch, &site).next_epoch());
        assert_eq!(next, [Some(2), Some(2), Some(3), Some(u32::MAX), None, None]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_starts_again_on_progress_and_for_the_next_takeover() {
        let (mut wait, began) = (TakeoverWait::default(), Instant::now());
        assert_eq!(wait.observe(0), began);
        tokio::time::sleep(HEARING_PATIENCE).await;
        assert_eq!(wait.observe(0), began);
        assert_eq!(wait.observe(1), Instant::now());
        tokio::time::sleep(HEARING_PATIENCE).await;
        wait.end();
        assert_eq!(wait.observe(1), Instant::now());
    }
}
