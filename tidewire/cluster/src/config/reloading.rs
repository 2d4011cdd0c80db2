//! Classifies each setting of `[limits]` and `[log]`: a reload applies it, or it needs a restart for a stated reason.

use tidewire_core::limits::Limits;

use super::ClusterConfig;
use crate::memory::process_bound;

/// What a reload does with a setting that has changed.
enum OnReload {
    /// Copies the value from the second configuration to the first, and returns whether it differed.
    Apply(fn(&mut ClusterConfig, &ClusterConfig) -> bool),
    /// Keeps the old value, for this reason.
    Restart(&'static str),
}

/// Declares a setting that a reload applies. Core must list its limit in `reloadable_limits!`.
macro_rules! reloadable {
    ($section:ident.$key:ident) => {
        (
            concat!(stringify!($section), ".", stringify!($key)),
            OnReload::Apply(|running, wanted| {
                std::mem::replace(&mut running.$section.$key, wanted.$section.$key) != wanted.$section.$key
            }),
        )
    };
}

const fn restart(key: &'static str, reason: &'static str) -> (&'static str, OnReload) {
    (key, OnReload::Restart(reason))
}

const FIXED_PROVIDER: &str = "open logs cannot move to another provider, and a restart refuses a tree whose \
                              provider differs from the one that it was created with";

const SETTINGS: &[(&str, OnReload)] = &[
    restart(
        "limits.max_record_bytes",
        "links and client ports size their buffers for it when they open, and a lower value would turn records in \
         transit into dead letters",
    ),
    reloadable!(limits.max_clock_skew),
    reloadable!(limits.commit_deadline),
    reloadable!(limits.drain_budget),
    reloadable!(limits.relay_after),
    reloadable!(limits.range_delete_keys),
    reloadable!(limits.lease_ttl),
    reloadable!(limits.max_memory_bytes),
    restart("log.provider", FIXED_PROVIDER),
    reloadable!(log.segment_bytes_min),
    reloadable!(log.segment_bytes_max),
    restart(
        "log.pending_bytes",
        "it is also the size of the largest batch, for which client ports and batches across trees size their \
         buffers when they start",
    ),
    reloadable!(log.recent_bytes),
    reloadable!(log.linger),
    reloadable!(log.wal_retention),
    reloadable!(log.wal_max_bytes),
    reloadable!(log.gc_interval),
    reloadable!(log.gc_idle_interval),
    reloadable!(log.snapshot_interval),
    reloadable!(log.snapshot_records),
    restart("log.replay_save_interval", "it applies to the replay of logs at startup"),
];

fn on_reload(key: &str) -> Option<&'static OnReload> {
    SETTINGS.iter().find(|(known, _)| *known == key).map(|(_, action)| action)
}

/// Returns whether `key` is a setting of `[limits]` or `[log]` that a reload applies.
pub(super) fn is_reloadable(key: &str) -> bool {
    matches!(on_reload(key), Some(OnReload::Apply(_)))
}

/// Explains why a key in [`Reloaded::needs_restart`](crate::Reloaded::needs_restart) cannot change while the site runs.
///
/// # Examples
///
/// ```
/// # extern crate tidewire_cluster as tidewire;
/// assert!(tidewire::config::restart_reason("log.pending_bytes").contains("largest batch"));
/// ```
pub fn restart_reason(key: &str) -> &'static str {
    match on_reload(key) {
        Some(OnReload::Restart(reason)) => reason,
        None if key.starts_with("log.") => "a log provider reads its settings only when it starts",
        None if key.starts_with("trees[") && key.ends_with("].log_provider") => FIXED_PROVIDER,
        _ => "it is read only at startup",
    }
}

impl ClusterConfig {
    /// Takes over the reloadable settings of `[limits]` and `[log]` from `wanted`, and applies those that have changed
    /// to `limits` and its clones. Returns their keys.
    pub(crate) fn reload_limits(&mut self, wanted: &Self, limits: &Limits) -> Vec<String> {
        let (before, memory_before) = (self.limits(), self.limits.max_memory_bytes);
        let mut changed = Vec::new();
        for (key, action) in SETTINGS {
            if let OnReload::Apply(copy) = action
                && copy(self, wanted)
            {
                changed.push((*key).to_owned());
            }
        }
        if self.limits.max_memory_bytes != memory_before {
            let most = self.limits.max_memory_bytes.map_or(limits.memory.default_most(), |most| most.get());
            limits.memory.resize(&process_bound(most, self.listen.redis.is_some()));
        }
        if !changed.is_empty() {
            limits.reload(&before, &self.limits());
        }
        changed
    }
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use tidewire_core::limits::MemoryBound;

    use super::*;
    use crate::config::schema::SectionSchema;

    #[test]
    fn every_setting_of_limits_and_log_is_classified() {
        let keys = |name: &'static str| {
            let section = SectionSchema::named(name).expect("a section");
            section.keys.iter().map(move |key| format!("{name}.{}", key.name))
        };
        let declared: BTreeSet<String> = keys("limits").chain(keys("log")).collect();
        let classified: BTreeSet<String> = SETTINGS.iter().map(|(key, _)| (*key).to_owned()).collect();
        assert_eq!(declared, classified, "add each new setting to SETTINGS");
        assert_eq!(classified.len(), SETTINGS.len(), "a setting is listed twice");
    }

    #[test]
    fn core_can_change_every_reloadable_setting() {
        for (key, _) in SETTINGS.iter().filter(|(key, _)| is_reloadable(key)) {
            let (_, name) = key.split_once('.').expect("a section and a name");
            let name = match name {
                "gc_interval" => "gc_floor",
                "gc_idle_interval" => "gc_ceiling",
                same => same,
            };
            let is_known = name == "max_memory_bytes" || Limits::RELOADABLE.contains(&name);
            assert!(is_known, "add {name} to reloadable_limits!");
        }
    }

    #[test]
    fn removing_the_memory_limit_restores_the_default() {
        let memory = Arc::new(MemoryBound::default().with_default(1 << 30));
        let limits = Limits { memory, ..Limits::default() };
        let (mut running, mut wanted) = (ClusterConfig::new("a", "data"), ClusterConfig::new("a", "data"));
        for (setting, most) in [(Some("64MiB"), 64 << 20), (Some("0B"), 0), (None, 1 << 30)] {
            wanted.limits.max_memory_bytes = setting.map(|size| size.parse().expect("a size"));
            assert_eq!(running.reload_limits(&wanted, &limits), ["limits.max_memory_bytes"]);
            assert_eq!(limits.memory.most(), most);
        }
    }
}
