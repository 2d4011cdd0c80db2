//! [`BootHistory`]: detects two processes that use the same site ID, from the boot IDs in their Hellos. Does no I/O.
//!
//! A new boot ID means that the peer has restarted, and it replaces the old one. If a replaced boot ID connects again,
//! two processes may be running with the same identity. Both are then refused until the peer is restarted with
//! `tidewire peers restart`, or removed and added again.
//!
//! A Hello can arrive after its sender has died, so both processes must first show that they are alive: the replaced
//! one by trying again, and the current one by sending a frame after its Hello.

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
    /// The first Hello from a process since it was replaced. The Hello may just have been delayed.
    Late,
    /// Two runs are alive.
    TwoCopies,
}

/// The runs of one peer.
#[derive(Debug, Default)]
pub(crate) struct BootHistory {
    current: Option<BootId>,
    /// Whether the current run has sent more than Hellos.
    has_spoken: bool,
    /// The replaced runs, and whether each has sent a Hello since.
    former: VecDeque<(BootId, bool)>,
    split: bool,
}

impl BootHistory {
    /// Takes note of a Hello.
    pub(crate) fn arrive(&mut self, boot: BootId) -> Arrival {
        if self.split {
            return Arrival::TwoCopies;
        }
        if let Some(index) = self.former.iter().position(|(former, _)| *former == boot) {
            if !std::mem::replace(&mut self.former[index].1, true) {
                return Arrival::Late;
            }
            if self.has_spoken {
                self.split = true;
                return Arrival::TwoCopies;
            }
            self.former.remove(index);
        }
        match self.current.replace(boot) {
            Some(before) if before != boot => {
                if self.former.len() == REMEMBERED {
                    self.former.pop_front();
                }
                self.former.push_back((before, false));
                self.has_spoken = false;
                Arrival::Restarted
            }
            _ => Arrival::Known,
        }
    }

    /// Notes that the current run has sent a frame in its session.
    pub(crate) fn hear(&mut self) {
        self.has_spoken = true;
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
        boots.hear();
        assert_eq!(boots.arrive(OLD), Arrival::Late);
        assert_eq!(boots.arrive(NEW), Arrival::Known);
        assert_eq!(boots.arrive(OLD), Arrival::TwoCopies);
        assert_eq!(boots.arrive(NEW), Arrival::TwoCopies);
        assert_eq!(boots.arrive(BootId::new(3)), Arrival::TwoCopies);
    }

    #[test]
    fn a_run_that_was_replaced_by_a_delayed_hello_takes_over_again() {
        let mut boots = BootHistory::default();
        boots.arrive(NEW);
        boots.hear();
        assert_eq!(boots.arrive(OLD), Arrival::Restarted);
        assert_eq!(boots.arrive(NEW), Arrival::Late);
        assert_eq!(boots.arrive(NEW), Arrival::Restarted);
        assert_eq!(boots.arrive(NEW), Arrival::Known);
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
