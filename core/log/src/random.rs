//! Seeded randomness. Components receive their generator from their caller, so that simulations are repeatable.

use std::sync::Arc;

use parking_lot::Mutex;

/// A random number generator. Cheap to clone; clones share one sequence.
#[derive(Clone, Debug)]
pub struct Random(Arc<Mutex<fastrand::Rng>>, Option<u64>);

impl Random {
    /// Creates a generator whose sequence is determined by `seed`.
    pub fn from_seed(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(fastrand::Rng::with_seed(seed))), None)
    }

    /// Creates a generator with a random seed.
    pub fn from_os() -> Self {
        Self(Arc::new(Mutex::new(fastrand::Rng::new())), None)
    }

    /// Creates an independent generator, seeded from this one.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self::from_seed(self.next_u64())
    }

    /// Returns the next random number.
    pub fn next_u64(&self) -> u64 {
        self.0.lock().u64(..)
    }

    /// Returns a nonzero random number, for ids in which zero means none.
    pub fn id(&self) -> u64 {
        self.1.unwrap_or_else(|| self.0.lock().u64(1..))
    }

    /// Makes [`id`](Self::id) return a given value, for recreating something under the id that it had before.
    #[doc(hidden)]
    #[must_use]
    pub fn with_id(self, id: u64) -> Self {
        Self(self.0, Some(id))
    }

    /// Returns a random number below `bound`, or zero if `bound` is zero.
    pub fn below(&self, bound: u64) -> u64 {
        if bound == 0 { 0 } else { self.0.lock().u64(..bound) }
    }

    /// Returns `true` with the given probability, from 0 to 1.
    pub fn chance(&self, probability: f64) -> bool {
        self.0.lock().f64() < probability
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_gives_the_same_sequence() {
        let (a, b) = (Random::from_seed(7), Random::from_seed(7));
        let left: Vec<u64> = (0..100).map(|_| a.fork().below(1000)).collect();
        let right: Vec<u64> = (0..100).map(|_| b.fork().below(1000)).collect();
        assert_eq!(left, right);
    }
}
