//! Enforces [`Settings::readable`](crate::Settings::readable), the keys that a peer may receive. Does no I/O.

use tidewire_core::record::Interest;
use tidewire_core::tree::TreeIdentity;

use crate::error::ShipError;
use crate::sink::ShipperConfig;

/// Checks that the peer may receive all keys in `wanted`. Both sites show the message, so it names them.
pub(crate) fn check_readable(
    config: &ShipperConfig,
    me: &TreeIdentity,
    wanted: &Interest,
) -> Result<(), ShipError> {
    let (peer, readable) = (&config.peer.peer, &config.settings.readable);
    if readable.includes(wanted) {
        return Ok(());
    }
    let (site, tree) = (&me.cluster, &me.tree);
    let detail = format!(
        "{site} does not send tree {tree} to {peer}: {peer} asks for {wanted}, but may read only {readable}. Narrow \
         the tree's interest on {peer}, or change read_prefixes for {peer} on {site}"
    );
    Err(ShipError::Withheld { peer: peer.clone(), detail })
}
