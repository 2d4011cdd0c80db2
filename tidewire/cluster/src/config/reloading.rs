//! Applies the settings that are declared as `reloadable`, and explains why others need a restart.

use tidewire_connectors::settings::{DeclaredSettings, SettingDeclaration};
use tidewire_core::limits::Limits;

use super::{ClusterConfig, LimitSettings, Listen, LogSettings, TreeConfig};
use crate::memory::process_bound;

pub(super) const FIXED_PROVIDER: &str = "open logs cannot move to another provider, and a restart refuses a tree whose \
    provider differs from the one that it was created with";

/// Finds a setting of a section that a reload applies in part. `path` is the section, such as `log` or `trees[orders]`.
fn declaration(path: &str, name: &str) -> Option<SettingDeclaration> {
    // Plugins name their own keys, under `log.NAME` and `transports.NAME`, so the whole path matters.
    let settings: Vec<SettingDeclaration> = match path {
        "limits" => LimitSettings::declare(),
        "listen" => Listen::declare(),
        "log" => LogSettings::declare(),
        _ if path.starts_with("trees[") && path.ends_with(']') => TreeConfig::declare(),
        _ => return None,
    };
    settings.into_iter().find(|setting| setting.name == name)
}

/// Returns whether a reload applies the setting `name` of the section at `path`.
pub(super) fn is_reloadable(path: &str, name: &str) -> bool {
    declaration(path, name).is_some_and(|setting| setting.is_reloadable)
}

/// Copies the reloadable settings of a section, and returns the keys of those that differed.
fn reload<S: DeclaredSettings>(path: &str, running: &mut S, wanted: &S) -> Vec<String> {
    let mut settings: Vec<SettingDeclaration> = S::declare();
    settings.retain(|setting| setting.is_reloadable && running.copy_setting(setting.name, wanted));
    settings.iter().map(|setting| format!("{path}.{}", setting.name)).collect()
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
    match key.rsplit_once('.').and_then(|(path, name)| declaration(path, name)) {
        Some(SettingDeclaration { restart_reason: Some(reason), .. }) => reason,
        None if key.starts_with("log.") => "a log provider reads its settings only when it starts",
        _ => "it is read only at startup",
    }
}

impl ClusterConfig {
    /// Takes over the reloadable settings of `[limits]` and `[log]` from `wanted`, and applies those that have changed
    /// to `limits` and its clones. Returns their keys.
    pub(crate) fn reload_limits(&mut self, wanted: &Self, limits: &Limits) -> Vec<String> {
        let (before, memory_before) = (self.limits(), self.limits.max_memory_bytes);
        let mut changed = reload("limits", &mut self.limits, &wanted.limits);
        changed.extend(reload("log", &mut self.log, &wanted.log));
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

impl TreeConfig {
    /// Takes the reloadable settings that `is_due` selects from `wanted`, and returns the names of those that differed.
    pub(crate) fn reload(&mut self, wanted: &Self, is_due: impl Fn(&str) -> bool) -> Vec<&'static str> {
        self.copy_where(wanted, |setting| setting.is_reloadable && is_due(setting.name))
    }

    /// Returns the settings that differ in `wanted`, and that only a restart applies. The log provider, which has a
    /// reason of its own, is left out, because not even a restart changes it.
    pub(crate) fn waits_for_restart(&self, wanted: &Self) -> Vec<String> {
        let waits = |setting: &SettingDeclaration| !setting.is_reloadable && setting.restart_reason.is_none();
        self.clone().copy_where(wanted, waits).into_iter().map(str::to_owned).collect()
    }

    fn copy_where(
        &mut self,
        wanted: &Self,
        selects: impl Fn(&SettingDeclaration) -> bool,
    ) -> Vec<&'static str> {
        let mut settings: Vec<SettingDeclaration> = Self::declare();
        settings.retain(|setting| selects(setting) && self.copy_setting(setting.name, wanted));
        settings.iter().map(|setting| setting.name).collect()
    }
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use std::sync::Arc;

    use tidewire_core::limits::MemoryBound;

    use super::*;

    fn limits_and_log() -> Vec<SettingDeclaration> {
        let mut settings: Vec<SettingDeclaration> = LimitSettings::declare();
        settings.append(&mut LogSettings::declare());
        settings
    }

    #[test]
    fn every_setting_of_limits_and_log_is_classified() {
        for SettingDeclaration { name, is_reloadable, restart_reason, .. } in limits_and_log() {
            assert_ne!(
                is_reloadable,
                restart_reason.is_some(),
                "{name} needs `reloadable` or `needs_restart`"
            );
        }
    }

    #[test]
    fn core_can_change_every_reloadable_setting() {
        for setting in limits_and_log().iter().filter(|setting| setting.is_reloadable) {
            let name = match setting.name {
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
