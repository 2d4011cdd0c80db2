//! `[limits]`: limits on sizes, durations and memory. The defaults come from [`Limits`] in the core crate.

use tidewire_core::limits::{Limits, MAX_RECORD_BYTES_CEILING};

use crate::config::bounds::{between, bytes, hours, kib, mib, millis, minutes, seconds};
use crate::config::declaration::settings;
use crate::config::{ByteSize, HumanDuration};

settings! {
    /// `[limits]`: bounds that a user may meet.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct LimitSettings {
        /// Key and value of one record; at most 16MiB. Above it: 413.
        ///
        /// The header of the record counts too.
        #[bounds(between(kib(1), bytes(MAX_RECORD_BYTES_CEILING as u64)))]
        pub max_record_bytes: ByteSize = bytes(Limits::default().max_record_bytes as u64),
        /// How far ahead of the clock here a peer's write may be.
        #[bounds(between(millis(1), hours(1)))]
        pub max_clock_skew: HumanDuration = Limits::default().max_clock_skew.into(),
        /// How long a write may take to become durable.
        #[bounds(between(millis(100), minutes(10)))]
        pub commit_deadline: HumanDuration = Limits::default().commit_deadline.into(),
        /// How long a stop may take to finish pending writes.
        #[bounds(between(seconds(0), hours(1)))]
        pub drain_budget: HumanDuration = Limits::default().drain_budget.into(),
        /// How long a write may wait for another cluster's before peers that forward on demand are asked; 0s:
        /// never.
        #[bounds(between(seconds(0), hours(1)))]
        pub relay_after: HumanDuration = Limits::default().relay_after.into(),
        /// Most keys that one range delete removes; above it: 413.
        #[bounds(between(1_u32, 10_000_000).file_only())]
        pub range_delete_keys: u32 = Limits::default().range_delete_keys.try_into().unwrap_or(u32::MAX),
        /// How long a sink goes on though its lease cannot be renewed; 3s to 10m.
        #[bounds(between(seconds(3), minutes(10)))]
        pub lease_ttl: HumanDuration = Limits::default().lease_ttl.into(),
        /// Memory of the process above which values get 503; 0B: no bound. Default: 90 % of what there is.
        ///
        /// That default applies to the server, which takes the memory of its control group or machine. A
        /// program that embeds a cluster has no bound unless it sets one.
        #[bounds(between(mib(64), bytes(1 << 50)).or_zero())]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_memory_bytes: Option<ByteSize> = None,
    }
}

impl Default for LimitSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}
