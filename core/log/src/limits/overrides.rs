//! [`LimitOverrides`]: the limits that can change while a site runs.
//!
//! Every tree, log and link holds a clone of the site's [`Limits`], and all clones share one set of overrides. Reading a
//! limit costs one relaxed load from memory that only a reload writes to.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::Limits;
use crate::latest::{Follower, Latest};

/// The content of an [`Override`] that no reload has set.
const UNSET: u64 = u64::MAX;

/// A type of limit that fits in an atomic integer.
trait LimitValue: Copy {
    fn to_bits(self) -> u64;
    fn from_bits(bits: u64) -> Self;
}

impl LimitValue for u64 {
    fn to_bits(self) -> u64 {
        self
    }

    fn from_bits(bits: u64) -> Self {
        bits
    }
}

impl LimitValue for usize {
    fn to_bits(self) -> u64 {
        self as u64
    }

    fn from_bits(bits: u64) -> Self {
        Self::try_from(bits).unwrap_or(Self::MAX)
    }
}

impl LimitValue for bool {
    fn to_bits(self) -> u64 {
        self.into()
    }

    fn from_bits(bits: u64) -> Self {
        bits != 0
    }
}

impl LimitValue for Duration {
    fn to_bits(self) -> u64 {
        u64::try_from(self.as_nanos()).unwrap_or(u64::MAX)
    }

    fn from_bits(bits: u64) -> Self {
        Self::from_nanos(bits)
    }
}

/// The value that a reload has given to one limit.
#[derive(Debug)]
struct Override(AtomicU64);

impl Override {
    #[inline]
    fn unwrap_or<T: LimitValue>(&self, initial: T) -> T {
        match self.0.load(Ordering::Relaxed) {
            UNSET => initial,
            bits => T::from_bits(bits),
        }
    }

    fn set(&self, value: impl LimitValue) {
        self.0.store(value.to_bits().min(UNSET - 1), Ordering::Relaxed);
    }
}

/// Declares the fields of [`Limits`] that a reload can change, and gives each a method that returns its current value.
macro_rules! reloadable_limits {
    ($($name:ident: $type:ty,)+) => {
        /// The values that [reloads](Limits::reload) have given to limits. The default has none.
        #[derive(Debug)]
        pub struct LimitOverrides {
            $($name: Override,)+
            reloads: Latest<()>,
        }

        impl Default for LimitOverrides {
            fn default() -> Self {
                Self { $($name: Override(AtomicU64::new(UNSET)),)+ reloads: Latest::new(()) }
            }
        }

        impl Limits {
            /// The names of the fields that [`reload`](Self::reload) can change.
            #[doc(hidden)]
            pub const RELOADABLE: &'static [&'static str] = &[$(stringify!($name)),+];

            $(
                #[doc = concat!("Returns the current value of the field `", stringify!($name), "`.")]
                #[inline]
                pub fn $name(&self) -> $type {
                    self.overrides.$name.unwrap_or(self.$name)
                }
            )+

            /// Applies the reloadable limits that differ between `before` and `after` to these limits and all their
            /// clones. The others keep their values, which a program may have chosen itself.
            #[doc(hidden)]
            pub fn reload(&self, before: &Self, after: &Self) {
                $(
                    if before.$name() != after.$name() {
                        self.overrides.$name.set(after.$name());
                    }
                )+
                self.overrides.reloads.set(());
            }

            /// Returns a copy with the current values that is reloaded independently. It shares only the memory limit.
            #[doc(hidden)]
            #[must_use]
            pub fn detached(&self) -> Self {
                Self { $($name: self.$name(),)+ overrides: Arc::default(), disk: Arc::default(), ..self.clone() }
            }
        }
    };
}

reloadable_limits! {
    commit_deadline: Duration,
    drain_budget: Duration,
    max_clock_skew: Duration,
    relay_after: Duration,
    range_delete_keys: usize,
    lease_ttl: Duration,
    segment_bytes_min: u64,
    segment_bytes_max: u64,
    recent_bytes: usize,
    linger: Duration,
    wal_retention: Duration,
    wal_max_bytes: u64,
    gc_floor: Duration,
    gc_ceiling: Duration,
    snapshot_interval: Duration,
    snapshot_records: u64,
}

impl Limits {
    /// Returns a follower that wakes after each reload, for tasks whose sleep depends on a limit.
    #[doc(hidden)]
    pub fn follow(&self) -> Follower<()> {
        self.overrides.reloads.follow()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_reload_reaches_all_clones_and_changes_only_what_differs() {
        let limits = Limits::tiny();
        let (clone, detached, reloads) = (limits.clone(), limits.detached(), limits.follow());
        let after = Limits { linger: Duration::from_micros(7), wal_max_bytes: u64::MAX, ..Limits::default() };
        limits.reload(&Limits::default(), &after);
        assert_eq!((clone.linger(), clone.wal_max_bytes()), (after.linger, u64::MAX - 1));
        assert_eq!(clone.recent_bytes(), Limits::tiny().recent_bytes);
        assert_eq!((detached.linger(), limits.detached().linger), (Duration::ZERO, after.linger));
        assert!(reloads.changed().now_or_never().is_some());
    }
}
