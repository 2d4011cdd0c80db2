//! [`CommitterSlot`], which ensures that one committer is active at a time, and replaces one that hangs in the
//! provider.

/// Committers that may hang in a provider before the log stops sending more after them: each costs a thread.
const MAX_STUCK: usize = 2;

/// The slot of the active committer, with a fencing number, the shift. A committer that hangs in the provider loses the
/// slot: the shift goes up, and when the old committer returns it sees that its shift is over and changes nothing.
#[derive(Debug, Default)]
pub(super) struct CommitterSlot {
    shift: u64,
    on: bool,
    calling: bool,
    stuck: usize,
    /// Whether a thread other than the committer is inside the provider.
    aside: bool,
}

impl CommitterSlot {
    /// Whether a committer is at work, or was started.
    pub(super) fn is_on(&self) -> bool {
        self.on
    }

    /// Takes the slot unless it is taken. Returns the shift.
    pub(super) fn begin(&mut self) -> Option<u64> {
        (!std::mem::replace(&mut self.on, true)).then_some(self.shift)
    }

    /// The committer of the present shift goes into the provider.
    pub(super) fn call(&mut self) {
        self.calling = true;
    }

    /// Called when a committer locks the state again. Returns `false` if it has been replaced and must exit without
    /// changes.
    pub(super) fn resume(&mut self, shift: u64) -> bool {
        if shift != self.shift {
            self.stuck = self.stuck.saturating_sub(1);
            return false;
        }
        self.calling = false;
        true
    }

    /// The committer of the present shift has nothing to do.
    pub(super) fn end(&mut self) {
        self.on = false;
    }

    /// The provider's answer is overdue: a committer that waits inside the provider loses the slot.
    pub(super) fn relieve(&mut self) {
        if self.calling {
            self.shift += 1;
            self.stuck += 1;
            (self.calling, self.on) = (false, false);
        }
    }

    /// Records that a thread calls the provider in parallel with the committer.
    pub(super) fn step_aside(&mut self) {
        self.aside = true;
    }

    /// Records that the parallel call has completed, however late.
    pub(super) fn step_back(&mut self) {
        self.aside = false;
    }

    /// Returns `true` if a parallel call is inside the provider.
    pub(super) fn is_aside(&self) -> bool {
        self.aside
    }

    /// Frees the slot permanently and invalidates the active committer.
    pub(super) fn dismiss(&mut self) {
        self.shift += 1;
        (self.calling, self.on) = (false, false);
    }

    /// Returns `true` if too many calls are hanging to start another one.
    pub(super) fn is_exhausted(&self) -> bool {
        self.stuck + usize::from(self.aside) >= MAX_STUCK
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_committer_at_a_time_and_a_relieved_one_touches_nothing() {
        let mut slot = CommitterSlot::default();
        let first = slot.begin().expect("nobody is at work");
        assert_eq!(slot.begin(), None);
        slot.relieve();
        assert!(slot.is_on(), "it does not hang in the provider: it will look by itself");
        slot.call();
        slot.relieve();
        let second = slot.begin().expect("the first one was relieved");
        assert!(slot.resume(second) && !slot.resume(first) && slot.is_on());
        slot.end();
        assert!(slot.begin().is_some());
    }

    #[test]
    fn no_more_than_two_are_sent_after_each_other_into_a_provider_that_hangs() {
        let mut slot = CommitterSlot::default();
        let shifts = [(); 2].map(|()| {
            assert!(!slot.is_exhausted());
            let shift = slot.begin().expect("free");
            slot.call();
            slot.relieve();
            shift
        });
        assert!(slot.is_exhausted());
        assert!(!slot.resume(shifts[0]) && !slot.is_exhausted(), "one came back");
    }
}
