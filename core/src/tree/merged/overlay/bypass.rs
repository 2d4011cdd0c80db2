//! Plain writes that go to the log without being copied into the [`Overlay`].
//!
//! A source writes thousands of keys in a round and reads none of them. The overlay therefore only keeps a reference to
//! such writes, and absorbs them if something else is decided later in the same round.

use std::sync::Arc;

use super::Overlay;
use crate::id::Version;
use crate::record::Mutation;
use crate::tree::store::State;

#[derive(Debug, Default)]
pub(in crate::tree::merged) struct BypassedWrites {
    /// The writes of the current transaction.
    pub(in crate::tree::merged) current: Option<Arc<[Mutation]>>,
    /// The writes of earlier transactions, in order.
    pub(in crate::tree::merged) committed: Vec<(Version, Arc<[Mutation]>)>,
}

impl Overlay {
    /// Makes all bypassed writes visible. Call this only between transactions.
    pub(in crate::tree::merged) fn absorb_bypassed(&mut self, state: &State) {
        for (version, mutations) in std::mem::take(&mut self.bypassed.committed) {
            mutations.iter().for_each(|mutation| self.absorb(state, &mutation.view(), version));
        }
    }
}
