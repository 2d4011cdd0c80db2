//! [`IndexedKey`]: the two forms in which the index of merged values stores a key.
//!
//! A counter usually has a single hidden entry, which already contains its key, position and version. The compact form
//! refers to that entry instead of repeating them, which nearly halves the memory of a counter.

use super::MergedKey;
use crate::id::{Lsn, Version};
use crate::record::merged::{MERGED_KEYS, Part};
use crate::tree::store::element_order::{ElementOrder, ElementPlace};
use crate::tree::store::entries::Entries;
use crate::tree::store::inline_key::InlineKey;

/// The memory of a key in the compact form, including its place in the hash table.
const COMPACT_BYTES: u64 = 32;
/// The memory of a key in the full form, in addition to its bytes.
const FULL_OVERHEAD: u64 = 160;
/// The hidden key of an own entry ends with two zeros and the part.
const OWN_SUFFIX_BYTES: usize = 3;

const _: () = assert!(size_of::<Option<IndexedKey>>() <= 16 && size_of::<FullKey>() <= 112);

#[derive(Debug)]
pub(super) enum IndexedKey {
    /// A key whose only hidden entry is its own. `until` is the deadline with which it is counted.
    Compact {
        own: u32,
        until: u64,
        is_removed: bool,
    },
    Full(Box<FullKey>),
}

/// Everything that the index knows about a key. [`MergedKey`] explains the fields that readers see.
#[derive(Debug, Default)]
pub(super) struct FullKey {
    pub(super) key: InlineKey,
    pub(super) own: Option<u32>,
    pub(super) lsn: Lsn,
    pub(super) version: Version,
    pub(super) unknown: u32,
    pub(super) is_removed: bool,
    /// The number of hidden entries.
    pub(super) entries: u32,
    /// The collections that have live elements.
    pub(super) collections: Box<[ElementOrder]>,
    /// The deadlines with which the key is in `replaced` and `actual` of the index, and that of its plain value.
    pub(super) counted: (u64, u64, u64),
    pub(super) is_mixed: bool,
}

/// Returns the key within a hidden key, assuming that this belongs to the own entry of a key in the compact form.
pub(super) fn compact_key(hidden: &[u8]) -> Option<&[u8]> {
    hidden.get(MERGED_KEYS.len()..hidden.len().checked_sub(OWN_SUFFIX_BYTES)?)
}

impl IndexedKey {
    /// Chooses the compact form if [`into_full`](Self::into_full) can restore every field from it.
    pub(super) fn smallest(full: Box<FullKey>, entries: &Entries) -> Self {
        let FullKey {
            own: Some(own), entries: 1, unknown: 0, counted: (0, until, 0), is_mixed: false, ..
        } = *full
        else {
            return Self::Full(full);
        };
        let entry = entries.get(own as usize);
        // A zero byte is escaped in the hidden key, so such a key cannot be borrowed from there.
        if (entry.lsn, entry.version) != (full.lsn, full.version) || full.key.contains(&0) {
            return Self::Full(full);
        }
        Self::Compact { own, until, is_removed: full.is_removed }
    }

    /// Returns the full form. If the own entry has changed since the key was stored, `own_before` is its previous write.
    pub(super) fn into_full(self, entries: &Entries, own_before: Option<(Lsn, Version)>) -> Box<FullKey> {
        match self {
            Self::Full(full) => full,
            Self::Compact { own, until, is_removed } => {
                let entry = entries.get(own as usize);
                let (lsn, version) = own_before.unwrap_or((entry.lsn, entry.version));
                Box::new(FullKey {
                    key: self.key(entries).into(),
                    own: Some(own),
                    lsn,
                    version,
                    is_removed,
                    entries: 1,
                    counted: (0, until, 0),
                    ..FullKey::default()
                })
            }
        }
    }

    #[inline]
    pub(super) fn view<'s>(&'s self, entries: &'s Entries) -> MergedKey<'s> {
        let (own, version, unknown, is_removed, collections) = match self {
            Self::Compact { own, is_removed, .. } => {
                (Some(*own), entries.version(*own as usize), 0, *is_removed, &[][..])
            }
            Self::Full(full) => {
                (full.own, full.version, full.unknown, full.is_removed, &full.collections[..])
            }
        };
        MergedKey { own, version, unknown, is_removed, collections, indexed: self, entries }
    }

    pub(super) fn key<'s>(&'s self, entries: &'s Entries) -> &'s [u8] {
        match self {
            Self::Compact { own, .. } => {
                compact_key(entries.key(*own as usize)).expect("an own entry has a hidden key")
            }
            Self::Full(full) => &full.key,
        }
    }

    /// Returns an estimate of the key's memory, and the part of it that counts as removed.
    pub(super) fn bytes(&self) -> (u64, u64) {
        let (bytes, is_removed) = match self {
            Self::Compact { is_removed, .. } => (COMPACT_BYTES, *is_removed),
            Self::Full(full) => (FULL_OVERHEAD + full.key.len() as u64, full.is_removed),
        };
        (bytes, if is_removed { bytes } else { 0 })
    }
}

impl FullKey {
    /// Follows a change of an element's place. Returns whether its collection appeared or disappeared.
    pub(super) fn reorder(
        &mut self,
        entries: &Entries,
        (part, slot): (Part, u32),
        before: Option<&ElementPlace>,
        after: Option<&ElementPlace>,
    ) -> bool {
        let known = self.collections.iter().position(|order| order.part == part);
        let at = known.unwrap_or_else(|| {
            let mut orders = std::mem::take(&mut self.collections).into_vec();
            orders.reserve_exact(1);
            orders.push(ElementOrder::new(part));
            self.collections = orders.into();
            self.collections.len() - 1
        });
        self.collections[at].update(entries, slot, before, after);
        let is_empty = self.collections[at].len() == 0;
        if is_empty {
            let mut orders = std::mem::take(&mut self.collections).into_vec();
            orders.swap_remove(at);
            self.collections = orders.into();
        }
        known.is_none() || is_empty
    }
}
