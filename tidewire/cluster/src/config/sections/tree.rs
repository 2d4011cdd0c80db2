//! `[[trees]]`: the settings of one tree.

use serde::{Deserialize, Serialize};
use tidewire_core::limits::{DEFAULT_PARTITIONS, Limits, MAX_PARTITIONS};
use tidewire_core::record::{Interest, InterestError};

use super::log::{gc_interval_bounds, retention_bounds, snapshot_interval_bounds};
use crate::config::bounds::{between, bytes, gib, hours, mib, seconds};
use crate::config::declaration::settings;
use crate::config::reloading::FIXED_PROVIDER;
use crate::config::{ByteSize, HumanDuration};
use crate::memory::buffer_bytes;

/// With values on disk, the value buffer and the log's cache each default to at most this fraction of the memory limit.
const BUFFER_DIVISOR: u64 = 32;

/// How concurrent writes to one key are resolved. This is fixed when the tree is created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Merge {
    /// The write with the greatest version wins.
    #[default]
    Lww,
}

/// When a write from another site becomes visible.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// A write becomes visible after all writes that its origin had seen.
    #[default]
    Causal,
    /// A write becomes visible as soon as it arrives. Writes from the same origin stay in order.
    Eventual,
}

/// How to handle a write from another site whose dependencies do not arrive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OnStall {
    /// The write waits for its dependencies indefinitely.
    #[default]
    Wait,
    /// After `apply_after`, the write is applied without its dependencies. This is counted and reported.
    ApplyAfter,
}

/// Where a site keeps the values of a tree. Keys, counters and collections are always in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ValueStorage {
    /// All values are in memory.
    #[default]
    Memory,
    /// Older plain values and stream items of at least 64 bytes move to files.
    Disk,
}

settings! {
    /// A `[[trees]]` section: the settings of one tree.
    ///
    /// Later versions may add fields, so create it with [`new`](Self::new).
    ///
    /// # Examples
    ///
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::config::{Consistency, TreeConfig};
    ///
    /// let tree = TreeConfig { consistency: Consistency::Eventual, ..TreeConfig::new("sessions") };
    /// assert_eq!(tree.partitions, 8);
    /// ```
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct TreeConfig {
        #[required]
        /// The name of the tree. Must match `[a-z0-9][a-z0-9_.-]{0,62}`.
        ///
        /// SIGHUP creates the trees that are new in the file.
        pub name: String,
        /// The number of partitions that keys are hashed into, 1 to 64. Must be the same on every site. Fixed at
        /// creation.
        ///
        /// All partitions share one log.
        #[bounds(between(1, MAX_PARTITIONS))]
        pub partitions: u16 = DEFAULT_PARTITIONS,
        /// How concurrent writes to one key are resolved. With "lww", the last writer wins. Fixed at creation.
        ///
        /// This does not affect merged values.
        pub merge: Merge = Merge::default(),
        /// "causal" shows a peer's write only after all writes that its origin had seen. "eventual" shows it on
        /// arrival.
        pub consistency: Consistency = Consistency::default(),
        /// If a write's dependencies do not arrive, "wait" keeps waiting, and "apply_after" applies it without them.
        ///
        /// This also applies to a held part of a batch. See docs/operate/peers.md#writes-whose-causes-do-not-come.
        pub on_stall: OnStall = OnStall::default(),
        /// How long such a write waits when on_stall = "apply_after".
        #[bounds(between(seconds(1), hours(24)))]
        pub apply_after: HumanDuration = seconds(30),
        /// The space for dead letters, which are records that cannot be applied. With "0B", their link is refused
        /// instead.
        ///
        /// They are also held in memory. See docs/operate/runbook.md#dead-letters.
        #[bounds(between(bytes(0), gib(1)))]
        pub dead_letter_bytes: ByteSize = mib(16),
        /// The prefixes of the keys that this site stores (empty: all). Removing one drops its keys; adding one fetches
        /// a seed from a peer.
        ///
        /// Up to 64 prefixes and 8 KiB are allowed. See docs/operate/peers.md#holding-some-of-the-keys.
        #[setting(reloadable)]
        pub interest: Vec<String> = Vec::new(),
        /// How often the replication latency to each peer is measured, even without writes. "0s" turns this off.
        ///
        /// See docs/reference/monitoring.md#links.
        #[setting(listed_after("consistency"), reloadable)]
        pub canary: HumanDuration = seconds(0),
        /// The first home of the tree, which is the only site that accepts writes to its keys. Set it on every site, and
        /// change the home with `trees move`.
        ///
        /// A later change does not move the home. See docs/data/home.md.
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub home: Option<String> = None,
        /// Lets each site decide Redis commands such as SET NX, pops and scripts from its own copy, which suits caches. Two
        /// sites can then grant the same lock.
        ///
        /// Otherwise a tree that several sites write refuses them, unless it has a home. See
        /// docs/data/redis.md#commands-that-decide.
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub local_conditions: Option<bool> = None,
        /// How often the tree is compared with each peer, such as "6h". Differences are reported, but not repaired.
        ///
        /// Without it, the tree is compared once a day and after a recovery. "0s" disables comparisons. See
        /// docs/operate/peers.md#scheduled-comparisons.
        #[bounds(between(seconds(5), hours(24 * 365)).or_zero())]
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub verify_every: Option<HumanDuration> = None,
        /// Makes the tree a cache: above this size, such as "1GiB", the keys written longest ago are deleted on all sites.
        ///
        /// See docs/data/eviction.md.
        #[bounds(between(bytes(64 * 1024), gib(1024 * 1024)))]
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub evict_above: Option<ByteSize> = None,
        /// Allows evict_above although the tree has sinks, which then delete the evicted keys too.
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub evict_from_sinks: Option<bool> = None,
        /// With "disk", older plain values and stream items move to files, while keys stay in memory. Default: "memory".
        ///
        /// See docs/data/values-on-disk.md.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub values: Option<ValueStorage> = None,
        /// The size of the recent values that stay in memory when values = "disk". Default: "128MiB".
        ///
        /// Writes wait at twice this size. The default is at most 1/32 of the memory limit.
        #[bounds(between(bytes(1024), gib(1024)))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub value_buffer_bytes: Option<ByteSize> = None,
        /// Overrides log.provider for this tree: "files", or a provider in a custom server. Fixed at creation.
        ///
        /// See docs/connect/plugins.md#log-providers.
        #[setting(needs_restart(FIXED_PROVIDER))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub log_provider: Option<String> = None,
        /// Overrides log.wal_retention for this tree.
        #[bounds(retention_bounds())]
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub wal_retention: Option<HumanDuration> = None,
        /// Overrides log.wal_max_bytes for this tree.
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub wal_max_bytes: Option<ByteSize> = None,
        /// Overrides log.gc_interval for this tree.
        #[bounds(gc_interval_bounds())]
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub gc_interval: Option<HumanDuration> = None,
        /// Overrides log.snapshot_interval for this tree.
        #[bounds(snapshot_interval_bounds())]
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub snapshot_interval: Option<HumanDuration> = None,
        /// Overrides log.snapshot_records for this tree.
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub snapshot_records: Option<u32> = None,
    }
}

impl TreeConfig {
    /// Creates the configuration of a tree with default settings.
    pub fn new(name: impl Into<String>) -> Self {
        Self::with_defaults(name.into())
    }

    /// Returns the limits of the site with this tree's settings for values.
    pub(crate) fn limits(&self, site: &Limits) -> Limits {
        let values_on_disk = self.values.map_or(site.values_on_disk, |values| values == ValueStorage::Disk);
        let fitted = |bytes: u64, default: u64| {
            let shrinks = values_on_disk && bytes == default;
            ByteSize::new(if shrinks { buffer_bytes(&site.memory, bytes, BUFFER_DIVISOR) } else { bytes })
        };
        let defaults = Limits::default();
        let value_buffer = fitted(site.value_buffer_bytes, defaults.value_buffer_bytes);
        Limits {
            values_on_disk,
            value_buffer_bytes: self.value_buffer_bytes.unwrap_or(value_buffer).get(),
            recent_bytes: fitted(site.recent_bytes as u64, defaults.recent_bytes as u64).as_len(),
            ..site.clone()
        }
    }

    /// Returns the set of keys that this site stores, as selected by the `interest` prefixes.
    ///
    /// # Errors
    /// Fails if a prefix is invalid or there are too many.
    pub fn interest(&self) -> Result<Interest, InterestError> {
        Interest::new(self.interest.iter().cloned())
    }
}
