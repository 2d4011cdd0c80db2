//! Measures how much memory the process uses and how much it may use.

use std::path::Path;

use tidewire_core::limits::MemoryBound;
use tidewire_core::metrics::Metrics;

/// Returns 90% of the memory available to this process, from its control group or the machine, or `None` if neither is
/// known.
#[cfg(any(test, all(feature = "server", feature = "grpc")))]
pub(crate) fn share_of_what_there_is() -> Option<u64> {
    let groups = read("/proc/self/cgroup").unwrap_or_default();
    let groups = groups.lines().filter_map(limit_file).flat_map(|(root, group, file)| {
        // A group is also limited by its ancestors. In a container, the process's own group is the root.
        let within = Path::new(group.trim_start_matches('/')).ancestors();
        within
            .filter_map(move |group| read(Path::new(root).join(group).join(file))?.trim().parse::<u64>().ok())
    });
    let most = groups.chain(field("/proc/meminfo", "MemTotal:")).min()?;
    Some(most / 10 * 9)
}

/// Parses a memory line of `/proc/self/cgroup` into the mount point, the group, and the name of its limit file.
#[cfg(any(test, all(feature = "server", feature = "grpc")))]
fn limit_file(line: &str) -> Option<(&'static str, &str, &'static str)> {
    let mut fields = line.splitn(3, ':').skip(1);
    let (controllers, group) = (fields.next()?, fields.next()?);
    match controllers {
        "" => Some(("/sys/fs/cgroup", group, "memory.max")),
        _ if controllers.split(',').any(|name| name == "memory") => {
            Some(("/sys/fs/cgroup/memory", group, "memory.limit_in_bytes"))
        }
        _ => None,
    }
}

/// Reads a field in KiB from a `/proc` file and returns it in bytes.
fn field(list: &str, name: &str) -> Option<u64> {
    let text = read(list)?;
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// Brings the gauges of the memory up to date.
pub(crate) fn show(bound: &MemoryBound, metrics: &Metrics) {
    let set = |name, help, value| {
        let gauge = metrics.gauges(name, help).get_or_create(&Vec::new()).clone();
        gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
    };
    if bound.most() > 0 {
        set("tidewire_memory_bytes", "Memory used by the process", bound.look());
        set("tidewire_memory_limit_bytes", "Memory use at which writes of values are refused", bound.most());
    }
}

/// Returns the process's anonymous resident memory, which excludes file pages that the kernel can reclaim.
pub(crate) fn used_bytes() -> Option<u64> {
    field("/proc/self/status", "RssAnon:")
}

#[expect(clippy::disallowed_methods, reason = "reads system statistics, not site data")]
fn read(path: impl AsRef<Path>) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_system_says_is_understood() {
        let (used, share) = (used_bytes().unwrap(), share_of_what_there_is().unwrap());
        assert!((1 << 20..share).contains(&used), "{used} of {share}");
        let more = vec![1_u8; 256 << 20];
        let after = used_bytes().unwrap();
        // Other tests may give some back meanwhile.
        assert!(after >= used + (128 << 20), "{used}, then {after} with {} more", more.len());
    }

    #[test]
    fn the_limit_of_the_own_control_group_is_found() {
        let service = "/system.slice/tidewire.service";
        let (second, first) = (format!("0::{service}"), format!("5:cpuset,memory:{service}"));
        assert_eq!(limit_file(&second), Some(("/sys/fs/cgroup", service, "memory.max")));
        assert_eq!(limit_file(&first), Some(("/sys/fs/cgroup/memory", service, "memory.limit_in_bytes")));
        assert_eq!(limit_file("3:cpu:/"), None);
    }
}
