//! [`Victims`]: chooses the keys of one eviction batch from a sample, and deletes them.

use crate::contract::ValueType;
use crate::error::Error;
use crate::tree::Tree;
use crate::tree::merged::{Pipeline, Transaction};
use crate::tree::store::SampledKey;

/// A prime above any number of places, so that steps of this size visit each place once. Neighboring places would make
/// a poor sample, because they were filled at about the same time.
const STRIDE: u64 = 0x9E37_79B9_7F4A_7C55;
/// A sample has this many times the bytes that have to be freed.
const SAMPLE_FACTOR: u64 = 8;
/// A batch takes at most this fraction of a sample that has reached a limit.
const BATCH_DIVISOR: usize = 4;
const MIN_SAMPLE_KEYS: usize = 64;
const MAX_SAMPLE_KEYS: usize = 16_384;
const MAX_SAMPLE_NAME_BYTES: usize = 1024 * 1024;
/// The number of places that are visited each time the state is locked.
const PLACES_PER_LOCK: u64 = 256;

/// The keys to delete, one per step.
pub(super) struct Victims(Vec<SampledKey>);

impl Victims {
    /// Chooses keys that free up to about `bytes`. Returns `None` if the tree has no ordinary keys.
    pub(super) async fn choose(tree: &Tree, bytes: u64, position: &mut u64) -> Option<Self> {
        let (now, places) = (tree.0.clock.wall_millis(), tree.0.applied.read().sampling_places());
        let (mut sample, mut sampled_bytes, mut name_bytes, mut unvisited) = (Vec::new(), 0, 0, places);
        while unvisited > 0
            && sample.len() < MAX_SAMPLE_KEYS
            && name_bytes < MAX_SAMPLE_NAME_BYTES
            && (sample.len() < MIN_SAMPLE_KEYS || sampled_bytes / SAMPLE_FACTOR < bytes)
        {
            tokio::task::consume_budget().await;
            let state = tree.0.applied.read();
            for _ in 0..unvisited.min(PLACES_PER_LOCK) {
                unvisited -= 1;
                *position = (*position + STRIDE) % places;
                if let Some(key) = state.sample(*position, now) {
                    sampled_bytes += key.bytes;
                    name_bytes += key.key.len();
                    sample.push(key);
                }
            }
        }
        sample.sort_unstable();
        sample.truncate(sample.len().div_ceil(BATCH_DIVISOR));
        let mut freed = 0;
        sample.retain(|key| {
            freed += key.bytes;
            freed - key.bytes < bytes
        });
        (!sample.is_empty()).then_some(Self(sample))
    }
}

impl Pipeline for Victims {
    fn steps(&self) -> usize {
        self.0.len()
    }

    fn bytes(&self) -> usize {
        self.0.iter().map(|victim| victim.key.len()).sum()
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        let SampledKey { key, written, .. } = &self.0[step];
        // A key that was set since it was sampled stays. One that was only added to does not, or a collection that keeps
        // growing could never be evicted.
        let is_replaced = transaction.info(key).is_some_and(|info| {
            written.is_none_or(|written| info.value_type == ValueType::Plain && info.version > written)
        });
        if !is_replaced {
            transaction.allow_removal_in_steps();
            transaction.delete(key)?;
        }
        Ok(())
    }
}
