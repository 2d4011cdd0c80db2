//! [`RangeEffect`]: what the entries still show of a range delete.

use std::ops::Range;

use bytes::Bytes;

use super::State;
use crate::id::Lsn;

/// The effect of a range delete on some of its keys.
#[derive(Default)]
pub(crate) struct RangeEffect {
    /// The keys that it removed, and that have not been written since.
    pub(crate) removed: Vec<Bytes>,
    /// The position after the last write to any of the examined keys.
    pub(crate) written_until: Lsn,
    /// The first key that was not examined, if there are more.
    pub(crate) next: Option<Bytes>,
}

impl State {
    /// Examines up to `limit` entries in `range` for the effect of the record at `by`. Stops at the first key without
    /// `prefix`.
    pub(crate) fn range_effect(
        &self,
        range: Range<&[u8]>,
        prefix: &[u8],
        by: Lsn,
        limit: usize,
    ) -> RangeEffect {
        let (mut effect, mut examined) = (RangeEffect::default(), 0);
        let before = |key: &[u8]| key < range.start;
        self.walk(before, |entry| {
            let key = entry.key();
            if key >= range.end || !key.starts_with(prefix) {
                return false;
            }
            if examined == limit {
                effect.next = Some(Bytes::copy_from_slice(key));
                return false;
            }
            if entry.lsn == by && !entry.is_live() {
                effect.removed.push(Bytes::copy_from_slice(key));
            }
            effect.written_until = effect.written_until.max(entry.lsn.next());
            examined += 1;
            true
        });
        effect
    }
}
