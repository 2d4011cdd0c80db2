//! `[limits]`: limits on sizes, durations and memory. The defaults come from [`Limits`] in the core crate.

use tidewire_core::limits::{Limits, MAX_RECORD_BYTES_CEILING};

use crate::config::bounds::{between, bytes, hours, kib, mib, millis, minutes, seconds};
use crate::config::declaration::settings;
use crate::config::{ByteSize, HumanDuration};

settings! {
    /// The `[limits]` section: limits on sizes, durations and memory.
    ///
    /// Later versions may add fields, so create it with `..Default::default()`.
    #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct LimitSettings {
        /// The maximum size of one write (key, value and header), up to 16MiB. A larger write fails with HTTP 413.
        ///
        /// Use the same value on all sites, because an oversized record from a peer becomes a dead letter.
        #[bounds(between(kib(1), bytes(MAX_RECORD_BYTES_CEILING as u64)))]
        #[setting(needs_restart(
            "links and client ports size their buffers for it when they open, and a lower value would turn \
             records in transit into dead letters"
        ))]
        pub max_record_bytes: ByteSize = bytes(Limits::default().max_record_bytes as u64),
        /// How far a peer's write may be ahead of the local clock. Beyond that, the link is refused.
        ///
        /// It resumes when the clocks agree.
        #[bounds(between(millis(1), hours(1)))]
        #[setting(reloadable)]
        pub max_clock_skew: HumanDuration = Limits::default().max_clock_skew.into(),
        /// How long a write may take to become durable before it fails with HTTP 503.
        ///
        /// With `[site]`, a write that finds the store unreachable can wait for two leases instead, and one behind a
        /// backlog waits for as long as the store keeps confirming earlier writes.
        #[bounds(between(millis(100), minutes(10)))]
        #[setting(reloadable)]
        pub commit_deadline: HumanDuration = Limits::default().commit_deadline.into(),
        /// How long a shutdown waits for pending writes to finish.
        #[bounds(between(seconds(0), hours(1)))]
        #[setting(reloadable)]
        pub drain_budget: HumanDuration = Limits::default().drain_budget.into(),
        /// How long a replicated write waits for another site's writes before they are requested from on-demand relays.
        /// "0s" never requests them.
        ///
        /// See docs/operate/peers.md#writes-whose-causes-do-not-come.
        #[bounds(between(seconds(0), hours(1)))]
        #[setting(reloadable)]
        pub relay_after: HumanDuration = Limits::default().relay_after.into(),
        /// The maximum number of keys that one range delete or delete by condition may remove. A larger one fails with
        /// HTTP 413.
        #[bounds(between(1_u32, 10_000_000).file_only())]
        #[setting(reloadable)]
        pub range_delete_keys: u32 = Limits::default().range_delete_keys.try_into().unwrap_or(u32::MAX),
        /// How long a restarted sink waits for a lease that its previous run could not release, 3s to 10m.
        ///
        /// A running sink's lease never expires, and that of an earlier process is taken over immediately.
        #[bounds(between(seconds(3), minutes(10)))]
        #[setting(reloadable)]
        pub lease_ttl: HumanDuration = Limits::default().lease_ttl.into(),
        /// The memory limit of the process. Above it, writes of values fail with HTTP 503. "0B" means no limit.
        /// Default: 90% of the memory.
        ///
        /// The control group's `memory.max` or `memory.high` applies if it is lower. An embedding program has no default
        /// limit. Above the limit, reads and deletes still work, and values from peers wait. To free expired values, a site
        /// with merged values or a Redis port may apply those up to twice the limit.
        #[bounds(between(mib(64), bytes(1 << 50)).or_zero())]
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_memory_bytes: Option<ByteSize> = None,
    }
}

impl Default for LimitSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}
