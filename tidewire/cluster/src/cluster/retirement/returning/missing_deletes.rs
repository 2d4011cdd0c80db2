//! [`MissingDeletes`]: which of the values that a peer lacks it may have deleted with a write that a site never got.

use tidewire_core::causal::VersionVector;
use tidewire_core::id::{Hlc, OriginTag, Version};

/// The deletes that a peer may have applied and reaped, and that another site lacks. By default there are none.
#[derive(Clone, Copy, Default)]
pub(super) struct MissingDeletes {
    /// None of them is newer than this.
    up_to: Hlc,
    /// On an older copy, this site's origin and the HLC after which a seed keeps its writes.
    repeated: Option<(OriginTag, Hlc)>,
}

impl MissingDeletes {
    /// Compares the frontier of a site with that of a peer which has removed tombstones up to `reaped`.
    pub(super) fn between(site: &VersionVector, peer: &VersionVector, reaped: Hlc) -> Self {
        let forgotten = peer.iter().map(|(origin, hlc)| (origin, hlc.min(reaped)));
        let missing = forgotten.filter(|(origin, hlc)| site.get(*origin) < *hlc);
        Self { up_to: missing.map(|(_, hlc)| hlc).max().unwrap_or_default(), repeated: None }
    }

    /// Adds the deletes that an older copy of `own` has lost. It has all writes up to the HLC to which it has reaped.
    pub(super) fn on_older_copy(self, own: OriginTag, reaped_here: Hlc, reaped_there: Hlc) -> Self {
        let up_to = if reaped_here < reaped_there { reaped_there } else { self.up_to };
        Self { up_to, repeated: Some((own, reaped_there)) }
    }

    /// Returns whether an intact peer can lack the value with this version.
    pub(super) fn explains(self, Version { hlc, origin }: Version) -> bool {
        hlc <= self.up_to || self.repeated.is_some_and(|(own, after)| origin == own && hlc > after)
    }
}
