//! [`OriginSet`]: a set of origins that shares most of its members with the sets of other trees.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_core::id::OriginTag;

/// A shared set of origins without a few exceptions.
///
/// On a hub with a thousand shops, each shop's tree bars the other 999. Separate sets would have a million members.
#[derive(Clone, Debug, Default)]
pub(crate) struct OriginSet {
    shared: Arc<BTreeSet<OriginTag>>,
    exceptions: BTreeSet<OriginTag>,
}

impl OriginSet {
    pub(crate) fn contains(&self, origin: &OriginTag) -> bool {
        self.shared.contains(origin) && !self.exceptions.contains(origin)
    }

    /// Returns the shared members, except for these.
    pub(crate) fn except(&self, exceptions: BTreeSet<OriginTag>) -> Self {
        Self { shared: self.shared.clone(), exceptions }
    }
}

impl FromIterator<OriginTag> for OriginSet {
    fn from_iter<I: IntoIterator<Item = OriginTag>>(origins: I) -> Self {
        Self { shared: Arc::new(origins.into_iter().collect()), exceptions: BTreeSet::new() }
    }
}
