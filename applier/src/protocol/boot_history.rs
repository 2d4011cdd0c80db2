//! [`BootHistory`]: detects two processes that use the same site ID, from the boot IDs in their Hellos. Does no I/O.
//!
//! A new boot ID means that the peer has restarted, and it replaces the old one. If a replaced boot ID connects again,
//! two processes are running with the same identity. Both are then refused until the peer is restarted with
//! `tidewire peers restart`, or removed and added again.

use std::collections::VecDeque;

use tidewire_core::id::BootId;

/// How many former boot ids are remembered: a copy that comes back after more restarts than this goes unnoticed until
/// the next change.
const REMEMBERED: usize = 64;

/// The conclusion from the boot id of a Hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// The first one, or the same run again.
    Known,
    /// A new run in place of another.
    Restarted,
    /// Two runs are alive.
    TwoCopies,
}

/// The runs of one peer.
#[derive(Debug, Default)]
pub(crate) struct BootHistory {
    current: Option<BootId>,
    former: VecDeque<BootId>,
    split: bool,
}

impl BootHistory {
    /// Takes note of a Hello.
    pub(crate) fn arrive(&mut self, boot: BootId) -> Arrival {
        self.split |= self.former.contains(&boot);
        if self.split {
            return Arrival::TwoCopies;
        }
        match self.current.replace(boot) {
            Some(before) if before != boot => {
                if self.former.len() == REMEMBERED {
                    self.former.pop_front();
                }
                self.former.push_back(before);
                Arrival::Restarted
            }
            _ => Arrival::Known,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: BootId = BootId::new(1);
    const NEW: BootId = BootId::new(2);

    #[test]
    fn a_restart_takes_over_and_may_come_back_as_often_as_it_likes() {
        let mut boots = BootHistory::default();
        assert_eq!(boots.arrive(OLD), Arrival::Known);
        assert_eq!(boots.arrive(OLD), Arrival::Known);
        assert_eq!(boots.arrive(NEW), Arrival::Restarted);
        assert_eq!(boots.arrive(NEW), Arrival::Known);
    }

    #[test]
    fn f53_a_former_run_that_speaks_again_discredits_both() {
        let mut boots = BootHistory::default();
        boots.arrive(OLD);
        boots.arrive(NEW);
        assert_eq!(boots.arrive(OLD), Arrival::TwoCopies);
        assert_eq!(boots.arrive(NEW), Arrival::TwoCopies);
        assert_eq!(boots.arrive(BootId::new(3)), Arrival::TwoCopies);
    }

    #[test]
    fn what_is_remembered_is_bounded() {
        let mut boots = BootHistory::default();
        for boot in 1..1_000 {
            assert_ne!(boots.arrive(BootId::new(boot)), Arrival::TwoCopies);
        }
        assert_eq!(boots.former.len(), REMEMBERED);
    }
}
