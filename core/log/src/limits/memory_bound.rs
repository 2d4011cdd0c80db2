//! [`MemoryBound`], the memory limit of a process.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use crate::id::ClusterId;

/// The number of record bytes between two measurements of memory usage.
const MEMORY_LOOK_BYTES: u64 = 1024 * 1024;

/// The memory limit of a process, shared by all trees of a site.
///
/// At the limit, trees reject writes that would make them grow, before the operating system kills the process. Usage is
/// measured during writes, so an idle process does no work for it.
#[derive(Debug, Default)]
pub struct MemoryBound {
    most: AtomicU64,
    ceiling: AtomicU64,
    covers_plain_trees: bool,
    default_most: u64,
    usage: OnceLock<fn() -> Option<u64>>,
    used: AtomicU64,
    /// The number of record bytes since the last measurement.
    taken: AtomicU64,
    /// The number of bytes that are set aside for seeds, and not in use yet.
    reserved: AtomicU64,
    is_full: AtomicBool,
    held: Mutex<Vec<Weak<HeldMemory>>>,
}

/// The memory that one tree cannot free until a peer has caught up.
#[derive(Debug)]
pub struct HeldMemory {
    peer: ClusterId,
    bytes: u64,
}

impl MemoryBound {
    /// Creates a limit of `most` bytes, where zero means no limit. `usage` returns the current memory usage of the
    /// process in bytes.
    pub fn new(most: u64, usage: fn() -> Option<u64>) -> Self {
        Self { most: most.into(), usage: usage.into(), ..Self::default() }
    }

    /// Lets the writes of peers raise the usage above the limit by the size of the expired values, up to a total of
    /// `ceiling` bytes.
    ///
    /// A site frees an expired value only after it has applied its peers' writes up to the deadline. Without a ceiling
    /// above the limit, a site that is full of expired values can therefore stay full. The ceiling applies only to trees
    /// with merged values, unless you also call [`including_plain_trees`](Self::including_plain_trees).
    #[must_use]
    pub fn with_ceiling(self, ceiling: u64) -> Self {
        Self { ceiling: ceiling.into(), ..self }
    }

    /// Applies the [ceiling](Self::with_ceiling) to trees without merged values too.
    #[must_use]
    pub fn including_plain_trees(self) -> Self {
        Self { covers_plain_trees: true, ..self }
    }

    /// Sets the limit that applies after a reload has removed the setting. The default is no limit.
    #[doc(hidden)]
    #[must_use]
    pub fn with_default(self, default_most: u64) -> Self {
        Self { default_most, ..self }
    }

    /// Returns the limit that [`with_default`](Self::with_default) has set.
    #[doc(hidden)]
    pub fn default_most(&self) -> u64 {
        self.default_most
    }

    /// Returns whether trees without merged values may exceed the limit.
    #[doc(hidden)]
    pub fn covers_plain_trees(&self) -> bool {
        self.covers_plain_trees
    }

    /// Returns the limit in bytes, or zero if there is no limit.
    pub fn most(&self) -> u64 {
        self.most.load(Ordering::Relaxed)
    }

    /// Takes over the limit and the ceiling of `wanted`. The next write is checked against them.
    pub fn resize(&self, wanted: &Self) {
        if let Some(usage) = wanted.usage.get() {
            self.usage.get_or_init(|| *usage);
        }
        // Without a limit, nothing was measured.
        self.look();
        self.ceiling.store(wanted.ceiling.load(Ordering::Relaxed), Ordering::Relaxed);
        self.most.store(wanted.most(), Ordering::Relaxed);
    }

    /// Returns the memory usage of the process in bytes, if it is known. Unlike [`look`](Self::look), this has no effect
    /// on which writes are rejected.
    pub fn usage(&self) -> Option<u64> {
        self.usage.get().and_then(|usage| usage())
    }

    /// Measures and returns the memory usage of the process in bytes.
    pub fn look(&self) -> u64 {
        self.taken.store(0, Ordering::Relaxed);
        let used = self.usage().unwrap_or(0);
        self.used.store(used, Ordering::Relaxed);
        used
    }

    /// Returns the limit plus `allowance`, as far as the ceiling permits.
    fn raised_by(&self, allowance: u64) -> u64 {
        let most = self.most();
        most.saturating_add(allowance).min(self.ceiling.load(Ordering::Relaxed)).max(most)
    }

    /// Measures the usage, and returns how many bytes are left below the limit plus `allowance`.
    #[doc(hidden)]
    pub fn room_with(&self, allowance: u64) -> u64 {
        if self.most() == 0 {
            return u64::MAX;
        }
        let used = self.look().saturating_add(self.reserved.load(Ordering::Relaxed));
        self.raised_by(allowance).saturating_sub(used)
    }

    /// Sets `bytes` aside if they fit below the limit plus `allowance`, and returns whether they do. They count as used
    /// until they are [released](Self::release).
    #[doc(hidden)]
    pub fn reserve(&self, bytes: u64, allowance: u64) -> bool {
        let limit = self.raised_by(allowance);
        let room = if self.most() == 0 { u64::MAX } else { limit.saturating_sub(self.look()) };
        let add = |reserved: u64| reserved.checked_add(bytes).filter(|all| bytes == 0 || *all <= room);
        self.reserved.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok()
    }

    /// Releases `bytes` that were [reserved](Self::reserve), because they are now in use or no longer needed.
    #[doc(hidden)]
    pub fn release(&self, bytes: u64) {
        self.look();
        self.reserved.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Accounts for `bytes` that a cache has grown by, and returns how many bytes are left below the limit.
    #[doc(hidden)]
    pub fn room_after(&self, bytes: u64) -> u64 {
        if self.most() == 0 {
            return u64::MAX;
        }
        if self.taken.fetch_add(bytes, Ordering::Relaxed) + bytes >= MEMORY_LOOK_BYTES {
            self.look();
        }
        let used = self.used.load(Ordering::Relaxed).saturating_add(self.reserved.load(Ordering::Relaxed));
        self.most().saturating_sub(used)
    }

    /// Returns whether 90% of the limit are in use. Measures the usage only if the last measurement says so.
    #[doc(hidden)]
    pub fn is_nearly_full(&self) -> bool {
        self.room_after(0) <= self.most() / 10 && self.room_with(0) <= self.most() / 10
    }

    /// Attributes `bytes` to `peer` until the result is dropped.
    #[doc(hidden)]
    pub fn note_held(&self, peer: ClusterId, bytes: u64) -> Arc<HeldMemory> {
        let held = Arc::new(HeldMemory { peer, bytes });
        let mut all = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|earlier| earlier.strong_count() > 0);
        all.push(Arc::downgrade(&held));
        held
    }

    /// Returns the advice for full memory. It names the peer that holds the most, if that is a tenth of the limit.
    fn remedy(&self) -> String {
        let all = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        let mut by_peer = BTreeMap::<ClusterId, u64>::new();
        for held in all.iter().filter_map(Weak::upgrade) {
            *by_peer.entry(held.peer.clone()).or_default() += held.bytes;
        }
        match by_peer.into_iter().max_by_key(|(_, bytes)| *bytes) {
            Some((peer, bytes)) if bytes > self.most() / 10 => format!(
                "{} MiB of deleted and expired keys are kept for peer {peer}, which is unreachable or behind; \
                 let it catch up, run `tidewire peers retire {peer}` if it is lost",
                bytes.div_ceil(1 << 20)
            ),
            _ => "delete keys or streams".to_owned(),
        }
    }

    /// Accounts for `bytes` of new records. Returns a message with the reason and the remedy if memory is full, and
    /// `None` otherwise.
    pub fn refuses(&self, bytes: u64) -> Option<String> {
        let most = self.most();
        if most == 0 {
            return None;
        }
        let taken = self.taken.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let is_due = taken >= MEMORY_LOOK_BYTES || self.is_full.load(Ordering::Relaxed);
        let used = if is_due { self.look() } else { self.used.load(Ordering::Relaxed) };
        let used = used.saturating_add(self.reserved.load(Ordering::Relaxed));
        let is_full = used >= most;
        let said = is_full.then(|| {
            format!(
                "memory is full: the process uses {} MiB, and limits.max_memory_bytes is {} MiB, so new \
                 values are rejected; {}, or give the process more memory",
                used >> 20,
                most >> 20,
                self.remedy()
            )
        });
        // Every write passes here, and reading first keeps the cache line shared.
        if self.is_full.load(Ordering::Relaxed) != is_full
            && self.is_full.swap(is_full, Ordering::Relaxed) != is_full
        {
            match &said {
                Some(reason) => tracing::warn!(reason, "memory is full: new values are rejected"),
                None => tracing::info!("memory is below the limit again: new values are accepted"),
            }
        }
        said
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static USED: AtomicU64 = AtomicU64::new(0);

    #[test]
    fn there_is_room_below_the_bound_and_without_one() {
        let usage = || Some(USED.load(Ordering::Relaxed));
        let (bound, none) = (MemoryBound::new(100, usage), MemoryBound::default());
        for used in [0, 99, 100, 5_000, 99] {
            USED.store(used, Ordering::Relaxed);
            assert_eq!(bound.refuses(MEMORY_LOOK_BYTES).is_none(), used < 100, "{used}");
            assert!(none.refuses(MEMORY_LOOK_BYTES).is_none());
        }
        USED.store(100, Ordering::Relaxed);
        let small = (0..1_000).take_while(|_| bound.refuses(2_000).is_none()).count() as u64;
        assert_eq!(small, MEMORY_LOOK_BYTES / 2_000, "so much comes in between two looks");
        USED.store(99, Ordering::Relaxed);
        assert!(bound.refuses(1).is_none(), "the first write after that is taken");
    }

    #[test]
    fn a_resized_bound_applies_to_the_next_write() {
        let (bound, usage) = (MemoryBound::default(), || Some(100));
        for (most, is_full) in [(50, true), (200, false), (100, true), (0, false)] {
            bound.resize(&MemoryBound::new(most, usage));
            assert_eq!(bound.refuses(1).is_some(), is_full, "{most}");
        }
    }
}
