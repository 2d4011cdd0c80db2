//! [`EntryChange`]: the repair of one entry, in a form that later writes win against. Does no I/O.
//!
//! Writes continue during a repair, and a change is evaluated twice: for the snapshot, and later for the state in memory.
//! Both end up the same, because a change and a newer write give the same result in either order.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::id::Lsn;
use crate::record::merged::{Contribution, FORMAT_VERSION, Removal, join};
use crate::tree::replication::contribution_pairs::pairs;
use crate::tree::store::{EntryImage, State};

/// The changes of a repair, by stored key.
pub(super) type EntryChanges = BTreeMap<Bytes, EntryChange>;

/// The repair of one entry.
#[derive(Debug)]
pub(super) enum EntryChange {
    /// A value or a tombstone, which replaces any entry that is not newer.
    Plain(EntryImage),
    /// Encoded contributions to a merged value.
    Merged {
        /// The contributions to join with the local ones.
        incoming: Vec<u8>,
        /// Those of them that also replace a local state with the same timestamp.
        preferred: Vec<u8>,
    },
}

impl EntryChange {
    /// Returns the size of the values.
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Plain(entry) => entry.live_bytes(),
            Self::Merged { incoming, preferred } => (incoming.len() + preferred.len()) as u64,
        }
    }

    /// Returns the value or the contributions that the change brings.
    pub(super) fn value(&self) -> &[u8] {
        match self {
            Self::Plain(entry) => entry.resident().unwrap_or_default(),
            Self::Merged { incoming, .. } => incoming,
        }
    }

    /// Returns the repaired entry of `key`, or `None` if a newer write has made the change unnecessary.
    pub(super) fn resolve(&self, key: &Bytes, state: &State) -> Option<EntryImage> {
        if !state.interest().contains(key) {
            return None;
        }
        match self {
            Self::Plain(entry) => {
                let has_newer = state.latest_write(key).is_some_and(|(version, _)| version > entry.version);
                let is_discarded = entry.value.is_some() && state.discard_of(key, entry.version).is_some();
                (!has_newer && !is_discarded).then(|| entry.clone())
            }
            Self::Merged { incoming, preferred } => {
                let stored = state.find(key).and_then(|entry| entry.resident()).unwrap_or_default();
                let (mut corrected, mut joined) = (vec![FORMAT_VERSION], Vec::new());
                for (ours, theirs) in pairs(stored, preferred) {
                    if let Some(ours) = ours {
                        theirs.map_or(ours, |theirs| corrected_by(ours, theirs)).encode(&mut corrected);
                    }
                }
                let version = join(&corrected, incoming, &mut joined);
                let value = (joined != stored).then(|| Bytes::from(joined))?;
                Some(EntryImage {
                    key: key.clone(),
                    value: Some(value.into()),
                    version,
                    lsn: Lsn::ZERO,
                    deadline_ms: None,
                })
            }
        }
    }
}

/// Replaces the parts of a contribution that stem from the same writes as those of `theirs`. Joining the two would keep
/// whichever bytes are greater, which may be the corrupt ones.
fn corrected_by<'a>(ours: Contribution<'a>, theirs: Contribution<'a>) -> Contribution<'a> {
    if ours.latest_version() == theirs.version() && !ours.is_live() {
        // No write has made this removal. A seed or a repair has concluded that the value was deleted.
        return theirs;
    }
    let value = if ours.hlc == theirs.hlc { theirs.value } else { ours.value };
    let removal = ours.removal.map(|removal| match theirs.removal {
        Some(Removal { up_to, total, .. }) if up_to == removal.up_to => Removal { total, ..removal },
        _ => removal,
    });
    Contribution { value, removal, ..ours }
}
