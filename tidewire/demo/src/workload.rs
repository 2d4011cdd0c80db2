//! The writes of the demo. They depend only on the random seed, not on what happens to the sites.

use std::time::Duration;

use bytes::Bytes;
use tidewire_core::random::Random;
use xxhash_rust::xxh3::Xxh3;

/// The number of writes per site.
pub(super) const WRITES: u64 = 18_000;
/// The interval between two writes of a site.
pub(super) const PACE: Duration = Duration::from_micros(500);
/// Keys that all sites write to: few enough to cause conflicts.
pub(super) const SHARED_KEYS: u64 = 3_000;
/// One in this many writes is a latency probe.
const PROBE_EVERY: u64 = 40;

/// One write.
pub(super) enum Write {
    /// Sets a shared key.
    Set(String, Bytes),
    /// Deletes a shared key.
    Delete(String),
    /// Sets a unique key, to time how long it takes to reach the other sites.
    Probe(String, Bytes),
}

/// The writes of one site, in order.
pub(super) fn writes(seed: u64, site: &str) -> Vec<Write> {
    let salt = site.bytes().fold(seed, |salt, byte| salt.wrapping_mul(31).wrapping_add(u64::from(byte)));
    let random = Random::from_seed(salt);
    (0..WRITES)
        .map(|at| {
            let mut value = vec![0; 40 + usize::try_from(random.below(200)).unwrap_or(0)];
            value.fill_with(|| b'a' + u8::try_from(random.below(26)).unwrap_or(0));
            if at % PROBE_EVERY == 0 {
                Write::Probe(format!("{}{site}-{at}", tidewire_cluster::local::PROBE_PREFIX), value.into())
            } else if random.below(20) == 0 {
                Write::Delete(format!("key-{}", random.below(SHARED_KEYS)))
            } else {
                Write::Set(format!("key-{}", random.below(SHARED_KEYS)), value.into())
            }
        })
        .collect()
}

/// A fingerprint of the writes of all sites.
pub(super) fn fingerprint<'w>(all: impl Iterator<Item = &'w Write>) -> u64 {
    let mut hash = Xxh3::new();
    for write in all {
        let (kind, key, value) = match write {
            Write::Set(key, value) => (1_u8, key, &value[..]),
            Write::Delete(key) => (2, key, &[][..]),
            Write::Probe(key, value) => (3, key, &value[..]),
        };
        hash.update(&[kind]);
        hash.update(&(key.len() as u64).to_le_bytes());
        hash.update(key.as_bytes());
        hash.update(&(value.len() as u64).to_le_bytes());
        hash.update(value);
    }
    hash.digest()
}
