//! Reads a range of keys in steps that each hold the lock only briefly.

use bytes::Bytes;

use super::State;
use crate::contract::ValueType;
use crate::id::Version;
use crate::record::merged::HiddenKey;
use crate::tree::store::HeldValue;

/// A step visits at most this many plain entries, including tombstones, and this many merged values.
const STEP_KEYS: usize = 512;
/// A step ends once it has taken this many bytes of values.
const STEP_BYTES: usize = 512 * 1024;

/// A plain value, or a counter as decimal text.
pub(crate) struct ScannedValue {
    pub(crate) key: Bytes,
    pub(crate) value: HeldValue,
    /// The version of a plain value. No version identifies the value of a counter.
    pub(crate) version: Option<Version>,
}

impl State {
    /// Returns the first plain values and counters from `from` (inclusive) to `to` (exclusive) that are visible at `now`,
    /// in key order, and the `from` of the next step unless the range has ended. A step may find no value.
    pub(crate) fn scan_step(
        &self,
        from: &[u8],
        to: Option<&[u8]>,
        now: u64,
    ) -> (Vec<ScannedValue>, Option<Bytes>) {
        let (mut keys, mut next) = (Vec::new(), None::<Bytes>);
        // The first key that either walk leaves unvisited begins the next step.
        let mut visit = |key: &[u8], is_live: bool, visited: &mut usize| {
            if next.as_deref().or(to).is_some_and(|end| key >= end) {
                return false;
            }
            *visited += 1;
            if *visited > STEP_KEYS {
                next = Some(Bytes::copy_from_slice(key));
                return false;
            }
            if is_live {
                keys.push(Bytes::copy_from_slice(key));
            }
            true
        };
        let (mut plain, mut merged) = (0, 0);
        self.walk_outside_streams(|key| key < from, |entry| visit(entry.key(), entry.is_live(), &mut plain));
        self.walk_merged_keys(HiddenKey::first_of(from), |key| visit(key, true, &mut merged));
        keys.retain(|key| next.as_ref().is_none_or(|next| key < next));
        keys.sort_unstable();
        keys.dedup();

        let (mut values, mut bytes) = (Vec::new(), 0);
        for key in keys {
            if bytes >= STEP_BYTES {
                return (values, Some(key));
            }
            let parts = self.parts(&key);
            let Some(info) = parts.info(now).filter(|info| !info.value_type.is_collection()) else {
                continue;
            };
            let value = parts.text(&info, now).hold();
            bytes += value.len();
            let version = (info.value_type == ValueType::Plain).then_some(info.version);
            values.push(ScannedValue { key, value, version });
        }
        (values, next)
    }
}
