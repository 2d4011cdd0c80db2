//! Sorts and merges slots by key.
//!
//! Keys are scattered in memory, so a few bytes of many keys are first copied into one array. The processor then does
//! not have to wait for each key in turn. This halves the time of the first scan after two million keys were added in
//! random order.

/// A slot, with the eight bytes of its key that follow the common prefix.
type Fetched = (u64, u32);

/// Returns the length of the common prefix of two keys.
fn common(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// Returns the eight bytes of a key at offset `skipped`, padded with zeros.
fn bytes_behind(key: &[u8], skipped: usize) -> u64 {
    let rest = &key[skipped..];
    if let Some(bytes) = rest.first_chunk() {
        return u64::from_be_bytes(*bytes);
    }
    let mut bytes = [0; 8];
    let length = rest.len().min(bytes.len());
    bytes[..length].copy_from_slice(&rest[..length]);
    u64::from_be_bytes(bytes)
}

/// Returns whether `a` sorts before `b`.
fn is_before<'k>(a: &Fetched, b: &Fetched, key: &impl Fn(u32) -> &'k [u8]) -> bool {
    if a.0 == b.0 { key(a.1) < key(b.1) } else { a.0 < b.0 }
}

/// Fetches the keys of slots, skipping their common prefix. It loads all addresses before any key bytes, so that many
/// memory reads are in flight at once.
fn fetch<'k>(
    slots: &[u32],
    skipped: impl FnOnce(&[&[u8]]) -> usize,
    key: &impl Fn(u32) -> &'k [u8],
) -> Vec<Fetched> {
    let keys: Vec<&[u8]> = slots.iter().map(|slot| key(*slot)).collect();
    let skipped = skipped(&keys);
    keys.iter().zip(slots).map(|(key, slot)| (bytes_behind(key, skipped), *slot)).collect()
}

/// Sorts slots by their keys, which are distinct.
pub(super) fn sort_by_key<'k>(slots: &mut [u32], key: &impl Fn(u32) -> &'k [u8]) {
    let in_common = |keys: &[&[u8]]| keys.iter().map(|key| common(keys[0], key)).min().unwrap_or_default();
    let mut fetched = fetch(slots, in_common, key);
    fetched.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| key(a.1).cmp(key(b.1))));
    slots.iter_mut().zip(fetched).for_each(|(slot, (_, sorted))| *slot = sorted);
}

/// Parts of two sorted runs that are to be merged.
pub(super) struct Compared {
    left: Vec<Fetched>,
    right: Vec<Fetched>,
}

impl Compared {
    /// Fetches the key bytes that the merge compares.
    pub(super) fn of<'k>(left: &[u32], right: &[u32], key: &impl Fn(u32) -> &'k [u8]) -> Self {
        // The common prefix of sorted keys is that of the first and the last key.
        let ends = [left.first(), left.last(), right.first(), right.last()];
        let mut ends = ends.into_iter().flatten().map(|slot| key(*slot));
        let first = ends.next().unwrap_or_default();
        let skipped = ends.map(|end| common(first, end)).min().unwrap_or_default();
        Self { left: fetch(left, |_| skipped, key), right: fetch(right, |_| skipped, key) }
    }

    /// Merges until one part is exhausted. If that part ends its run, also takes the rest of the other part. `is_last`
    /// says for each part whether it ends its run. Returns the number of slots taken from each part.
    pub(super) fn merge_into<'k>(
        &self,
        merged: &mut Vec<u32>,
        is_last: (bool, bool),
        key: &impl Fn(u32) -> &'k [u8],
    ) -> (usize, usize) {
        let (mut left, mut right) = (0, 0);
        while let (Some(l), Some(r)) = (self.left.get(left), self.right.get(right)) {
            let is_left = is_before(l, r, key);
            merged.push(if is_left { l.1 } else { r.1 });
            (left, right) = (left + usize::from(is_left), right + usize::from(!is_left));
        }
        if left == self.left.len() && is_last.0 {
            merged.extend(self.right[right..].iter().map(|(_, slot)| *slot));
            right = self.right.len();
        }
        if right == self.right.len() && is_last.1 {
            merged.extend(self.left[left..].iter().map(|(_, slot)| *slot));
            left = self.left.len();
        }
        (left, right)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn keys_of_all_lengths_are_sorted_and_merged_as_their_bytes_are() {
        for seed in 0..300 {
            let random = Random::from_seed(seed);
            // Few letters, zeros among them: many keys begin alike, or end where others go on.
            let shared = random.below(12) as usize;
            let mut keys: Vec<Vec<u8>> = (0..random.below(400))
                .map(|_| {
                    let own = (0..random.below(14)).map(|_| random.below(3) as u8);
                    [7].repeat(shared).into_iter().chain(own).collect()
                })
                .collect();
            keys.sort();
            keys.dedup();
            let key = |slot: u32| &keys[slot as usize][..];
            let all = 0..u32::try_from(keys.len()).expect("few");
            let (mut left, mut right): (Vec<u32>, Vec<u32>) = all.clone().partition(|_| random.chance(0.4));
            for run in [&mut left, &mut right] {
                run.sort_by_key(|slot| slot.wrapping_mul(0x9e37_79b9));
                sort_by_key(run, &key);
                assert!(run.is_sorted(), "seed {seed}");
            }
            let mut merged = Vec::new();
            let taken = Compared::of(&left, &right, &key).merge_into(&mut merged, (true, true), &key);
            assert_eq!(taken, (left.len(), right.len()), "seed {seed}");
            assert!(merged.iter().copied().eq(all), "seed {seed}");
        }
    }
}
