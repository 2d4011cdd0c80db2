//! Measures how much memory the process uses and how much it may use.

use std::path::Path;

use tidewire_core::limits::MemoryBound;
use tidewire_core::metrics::Metrics;

use crate::metrics::MemorySeries;
use crate::status::MemoryStatus;

/// Returns 90% of the memory available to this process, from its control group or the machine, or `None` if neither is
/// known.
#[cfg(any(test, feature = "server"))]
pub fn share_of_what_there_is() -> Option<u64> {
    Some(available_bytes()? / 10 * 9)
}

/// Returns a limit of `most` bytes for this process, where zero means no limit. Redis clients often keep a cache of plain
/// strings, so with that port, trees without merged values may also exceed the limit to free expired values.
pub fn process_bound(most: u64, has_redis_port: bool) -> MemoryBound {
    let available = if most == 0 { None } else { available_bytes() };
    let bound = MemoryBound::new(most, used_bytes).with_ceiling(ceiling(most, available));
    if has_redis_port { bound.including_plain_trees() } else { bound }
}

/// Returns the usage up to which a site that is full of expired values applies the writes of its peers. Twice the limit
/// fits the backlog of a peer with the same limit, but waiting is better than being killed by the operating system.
fn ceiling(most: u64, available: Option<u64>) -> u64 {
    // Buffers and snapshots take memory on top of the ceiling.
    const LEAST_SPARE_BYTES: u64 = 64 << 20;
    let Some(available) = available else { return most };
    let spare = (available / 20).max(LEAST_SPARE_BYTES);
    most.saturating_mul(2).min(available.saturating_sub(spare))
}

/// Returns the size of a buffer: `usual`, but at most the limit divided by `divisor`.
///
/// A tree with values on disk takes more data than fits in memory, so all buffers fill up. At their usual sizes they would
/// leave no room for the keys under a small limit.
pub(crate) fn buffer_bytes(bound: &MemoryBound, usual: u64, divisor: u64) -> u64 {
    const MIN_BYTES: u64 = 1 << 20;
    match bound.most() {
        0 => usual,
        most => usual.min((most / divisor).max(MIN_BYTES)),
    }
}

/// Returns the usage and the limit, or `None` if the usage cannot be measured.
pub(crate) fn status(bound: &MemoryBound) -> Option<MemoryStatus> {
    Some(MemoryStatus {
        used_bytes: bound.usage()?,
        limit_bytes: Some(bound.most()).filter(|most| *most > 0),
    })
}

fn available_bytes() -> Option<u64> {
    let group = group_limit(&read("/proc/self/cgroup").unwrap_or_default(), |file| read(file));
    group.into_iter().chain(field("/proc/meminfo", "MemTotal:")).min()
}

/// Returns the lowest memory limit of the control groups in `groups`, which is the text of `/proc/self/cgroup`.
fn group_limit(groups: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let files = groups.lines().filter_map(limit_files).flat_map(|(root, group, names)| {
        // A group is also limited by its ancestors. In a container, the process's own group is the root.
        let within = Path::new(group.trim_start_matches('/')).ancestors();
        within.flat_map(move |group| names.iter().map(move |name| Path::new(root).join(group).join(name)))
    });
    // A file without a limit contains "max".
    files.filter_map(|file| read(&file)?.trim().parse().ok()).min()
}

/// Parses a memory line of `/proc/self/cgroup` into the mount point, the group, and the names of its limit files.
fn limit_files(line: &str) -> Option<(&'static str, &str, &'static [&'static str])> {
    let mut fields = line.splitn(3, ':').skip(1);
    let (controllers, group) = (fields.next()?, fields.next()?);
    match controllers {
        // Above `memory.high` the kernel does not kill the process, but throttles it until it barely runs.
        "" => Some(("/sys/fs/cgroup", group, &["memory.max", "memory.high"])),
        _ if controllers.split(',').any(|name| name == "memory") => {
            Some(("/sys/fs/cgroup/memory", group, &["memory.limit_in_bytes"]))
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
    if bound.most() == 0 {
        return;
    }
    let series = MemorySeries::new(metrics, []);
    series.used.set(bound.look());
    series.limit.set(bound.most());
}

/// Removes the gauges, which would otherwise keep their last values after the limit has been turned off.
pub(crate) fn hide(metrics: &Metrics) {
    MemorySeries::GROUP.remove(metrics, []);
}

/// Returns the process's anonymous resident memory, which excludes file pages that the kernel can reclaim.
pub fn used_bytes() -> Option<u64> {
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
    fn the_default_buffers_of_a_tree_on_disk_follow_a_small_limit() {
        use tidewire_core::limits::Limits;

        use crate::config::{ByteSize, TreeConfig, ValueStorage};

        let in_mib = |tree: &TreeConfig, most: u64| {
            let memory = MemoryBound::new(most << 20, || None).into();
            let limits = tree.limits(&Limits { memory, ..Limits::default() });
            (limits.value_buffer_bytes >> 20, limits.recent_bytes() >> 20)
        };
        let mut tree = TreeConfig::new("shop");
        assert_eq!(in_mib(&tree, 64), (128, 16));
        tree.values = Some(ValueStorage::Disk);
        assert_eq!(
            [0, 64, 256, 8_192].map(|most| in_mib(&tree, most)),
            [(128, 16), (2, 2), (8, 8), (128, 16)]
        );
        tree.value_buffer_bytes = Some(ByteSize::new(20 << 20));
        assert_eq!(in_mib(&tree, 64), (20, 2));
    }

    #[test]
    fn the_ceiling_stays_below_the_available_memory() {
        let in_mib = |most: u64, available: u64| ceiling(most << 20, Some(available << 20)) >> 20;
        assert_eq!([in_mib(300, 2_000), in_mib(1_800, 2_000), in_mib(900, 1_000)], [600, 1_900, 936]);
        assert_eq!(ceiling(300, None), 300);
    }

    #[test]
    fn the_limit_of_the_own_control_group_is_found() {
        let limit = |groups: &str, files: &[(&str, &str)]| {
            group_limit(groups, |path| {
                let found = files.iter().find(|(name, _)| Path::new("/sys/fs/cgroup").join(name) == path);
                found.map(|(_, text)| format!("{text}\n"))
            })
        };
        let (max, high) = ("slice/unit/memory.max", "slice/unit/memory.high");
        assert_eq!(limit("0::/slice/unit", &[(max, "900"), (high, "max")]), Some(900));
        assert_eq!(limit("0::/slice/unit", &[(max, "max"), (high, "700")]), Some(700));
        assert_eq!(limit("0::/slice/unit", &[(max, "600"), (high, "700")]), Some(600));
        assert_eq!(limit("0::/slice/unit", &[(max, "900"), ("slice/memory.high", "500")]), Some(500));
        assert_eq!(limit("0::/", &[("memory.high", "400")]), Some(400));
        assert_eq!(limit("0::/slice/unit", &[(max, "max"), (high, "max")]), None);
        let version_1 = [("memory/slice/unit/memory.limit_in_bytes", "300")];
        assert_eq!(limit("5:cpuset,memory:/slice/unit", &version_1), Some(300));
        assert_eq!(limit("3:cpu:/slice/unit", &version_1), None);
    }
}
