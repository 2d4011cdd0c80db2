//! [`StateLock`]: lets the same code move the values of an open tree, and of a state that is still being loaded.

use crate::tree::store::State;
use crate::tree::write::applied_state::AppliedState;

/// The number of entries that are handled each time the state is locked.
pub(super) const ENTRIES_PER_LOCK: usize = if cfg!(test) { 3 } else { 512 };
/// The size of the values that are handled each time the state is locked.
pub(super) const BYTES_PER_LOCK: usize = 256 * 1024;

/// Access to a state for one short step at a time.
pub(super) enum StateLock<'a> {
    Shared(&'a AppliedState),
    Exclusive(&'a mut State),
}

impl StateLock<'_> {
    pub(super) fn read<T>(&self, step: impl FnOnce(&State) -> T) -> T {
        match self {
            Self::Shared(applied) => step(&applied.read()),
            Self::Exclusive(state) => step(state),
        }
    }

    pub(super) fn write<T>(&mut self, step: impl FnOnce(&mut State) -> T) -> T {
        match self {
            Self::Shared(applied) => step(&mut applied.write()),
            Self::Exclusive(state) => step(state),
        }
    }
}

/// Passes the next items to `handle`, which returns their sizes, until the work of one lock is done.
pub(super) fn one_step<T>(items: &mut impl Iterator<Item = T>, mut handle: impl FnMut(T) -> usize) {
    let mut bytes = 0;
    for item in items.take(ENTRIES_PER_LOCK) {
        bytes += handle(item);
        if bytes >= BYTES_PER_LOCK {
            return;
        }
    }
}
