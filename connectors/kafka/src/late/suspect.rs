//! [`Suspect`]: a message that may have arrived after a newer one for its key.

use bytes::Bytes;
use tidewire_core::feed::{Batch, Cursor, KeyRange};
use tidewire_core::id::{Lsn, Version};
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ChangeView};

/// The approximate memory of a suspect, in addition to its key.
const BESIDE: usize = 100;

/// A message that another client of this tree has sent.
#[derive(Clone, Debug)]
pub(super) struct Suspect {
    pub(super) key: Bytes,
    pub(super) version: Version,
    pub(super) is_tombstone: bool,
    /// Whether it may be the repair of a sink that is still running. Two sinks must not answer each other forever.
    pub(super) may_be_repair: bool,
}

impl Suspect {
    pub(super) fn bytes(&self) -> usize {
        self.key.len() + BESIDE
    }

    /// Whether the message may differ from `current`, the state of its key in the tree.
    pub(super) fn is_outdated(&self, current: &Change) -> bool {
        let is_deleted = current.kind == Kind::Delete;
        if is_deleted && self.is_tombstone {
            return false;
        }
        // An expired value keeps its version, and that of a merged value does not identify its contents.
        let is_tie = current.version == self.version;
        current.version > self.version
            || is_tie && is_deleted
            || !self.may_be_repair && (current.merged.is_some() || is_tie && self.is_tombstone)
    }
}

/// Returns the state of `key` as a snapshot row, unless the log changes it at or after `at`.
pub(super) fn state_before(view: &dyn ChangeView, key: &Bytes, at: Cursor) -> Option<Change> {
    // The rows of a seed count as written at the first position.
    let mut rows = view.rows_of(&KeyRange::one(key.clone()), at.lsn.max(Lsn::ZERO.next())).rows;
    rows.retain(|row| row.key == key);
    view.decode(&Batch::of_rows(rows, at), at.lsn).pop()
}

#[cfg(test)]
mod tests {
    use tidewire_core::id::Hlc;
    use tidewire_core::record::Mutation;
    use tidewire_core::sink::MemFeed;
    use tidewire_core::tree::LogView;

    use super::*;

    #[test]
    fn a_message_is_outdated_only_if_the_tree_has_moved_past_it() {
        let log = MemFeed::sample();
        log.push(&[Mutation::set("live", "1"), Mutation::delete("deleted")]);
        // The key, how much newer the message is, whether it is a tombstone, and the verdict.
        for (key, newer, is_tombstone, expected) in [
            ("live", -1, false, true),
            ("live", -1, true, true),
            ("live", 0, false, false),
            ("live", 1, false, false),
            ("deleted", -1, false, true),
            ("deleted", 0, false, true),
            ("deleted", 1, false, false),
            ("deleted", -1, true, false),
        ] {
            let key = Bytes::from(key);
            let current = state_before(&log, &key, log.end()).unwrap();
            let hlc = Hlc::new(current.version.hlc.get().saturating_add_signed(newer));
            let suspect = Suspect {
                key,
                version: Version { hlc, ..current.version },
                is_tombstone,
                may_be_repair: false,
            };
            assert_eq!(suspect.is_outdated(&current), expected, "{suspect:?}");
        }
    }
}
