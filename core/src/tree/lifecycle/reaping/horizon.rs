//! [`Horizon`]: the HLC up to which the consumers of the local log allow tombstones to be removed. Does no I/O.

use crate::id::{Hlc, Lsn};

/// Tracks a log position that the consumers of the log have not acknowledged yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::tree) struct Horizon {
    /// A log position, and the HLC up to which all writes had been applied at that position.
    waiting: Option<(Lsn, Hlc)>,
}

impl Horizon {
    /// Returns the HLC up to which tombstones may be removed. All writes up to `complete` have been applied at log
    /// position `end`, and every consumer has acknowledged the records below `acknowledged`.
    ///
    /// A log that is written continuously is never acknowledged up to its end. The horizon therefore remembers one
    /// `end` and its `complete` until the consumers have reached that position.
    pub(in crate::tree) fn look(&mut self, complete: Hlc, end: Lsn, acknowledged: Lsn) -> Option<Hlc> {
        if acknowledged >= end {
            self.waiting = None;
            return Some(complete);
        }
        match self.waiting {
            Some((until, _)) if acknowledged < until => None,
            waiting => {
                self.waiting = Some((end, complete));
                // `complete` can only have decreased if a new member is further behind.
                waiting.map(|(_, before)| before.min(complete))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(horizon: &mut Horizon, complete: u64, end: u64, acknowledged: u64) -> Option<u64> {
        horizon.look(Hlc::new(complete), Lsn::new(end), Lsn::new(acknowledged)).map(Hlc::get)
    }

    #[test]
    fn the_dead_go_when_every_reader_has_what_was_complete_also_in_a_log_that_never_rests() {
        let mut horizon = Horizon::default();
        assert_eq!(look(&mut horizon, 10, 100, 100), Some(10), "all is acknowledged");
        assert_eq!(look(&mut horizon, 20, 200, 150), None);
        assert_eq!(look(&mut horizon, 30, 300, 199), None, "the first end still waits");
        assert_eq!(look(&mut horizon, 40, 400, 250), Some(20), "what was complete at 200");
        assert_eq!(look(&mut horizon, 50, 500, 399), None);
        assert_eq!(look(&mut horizon, 15, 500, 400), Some(15), "a member that came since is further behind");
        assert_eq!(look(&mut horizon, 60, 600, 600), Some(60));
    }
}
