//! Shows the value files of the trees in status, metrics and health.

use std::collections::BTreeMap;

use tidewire_core::id::TreeName;
use tidewire_core::tree::{Tree, ValueUsage};

use crate::cluster::Cluster;
use crate::config::ValueStorage;
use crate::metrics::ValueSeries;
use crate::status::{Facts, HealthProblem, ProblemSubject, ValueStatus, causes};

/// Value files may take one in this many file descriptors. HTTP may take a half and Redis a quarter. The rest is for
/// the logs, and for backups and checkpoints, which open the value files a second time.
const DESCRIPTOR_SHARE: u64 = 10;
/// Health suggests `values = "disk"` for a tree whose movable values take one in this many bytes of the memory limit.
const MOVABLE_SHARE: u64 = 10;
/// The number of damaged files that a problem names.
const NAMED_FILES: usize = 3;

impl Cluster {
    fn trees_with_value_files(&self) -> impl Iterator<Item = Tree> {
        self.trees().into_iter().filter(Tree::has_values_on_disk)
    }

    pub(in crate::cluster) fn value_statuses(&self) -> BTreeMap<String, ValueStatus> {
        self.trees_with_value_files()
            .map(|tree| (tree.identity().tree.to_string(), status_of(&tree)))
            .collect()
    }

    /// Updates the metrics of a tree's values. They exist with either setting.
    pub(in crate::cluster) fn show_values(&self, tree: &Tree) {
        let usage = tree.value_usage();
        let series = ValueSeries::new(&self.0.context.metrics, [tree.identity().tree.as_str()]);
        series.memory_bytes.set(tree.size().state_bytes);
        series.buffered_bytes.set(usage.buffered_bytes);
        series.file_bytes.set(usage.file_bytes);
        series.reclaimable_bytes.set(usage.reclaimable_bytes);
        series.files.set(usage.files);
        series.damaged_values.set(usage.damaged_values);
        series.spilled_bytes.raise_to(usage.spilled_bytes);
        series.cleaned_bytes.raise_to(usage.cleaned_bytes);
    }

    pub(in crate::cluster) fn value_problems(&self) -> Vec<HealthProblem> {
        let (mut problems, mut files) = (Vec::new(), 0);
        for tree in self.trees_with_value_files() {
            let (name, usage) = (&tree.identity().tree, tree.value_usage());
            files += usage.files;
            problems.extend(damaged_values(name, &usage));
            if let Some(error) = &usage.failure {
                problems.push(
                    causes::trees::VALUE_FILES_FAILING
                        .problem(ProblemSubject::of_tree(name), &[("error", &error)]),
                );
            }
            if let Some(error) = &usage.disk_full {
                problems.push(
                    causes::trees::VALUE_DISK_FULL
                        .problem(ProblemSubject::of_tree(name), &[("error", &error)]),
                );
            }
        }
        problems.extend(open_file_limit().and_then(|limit| too_many_files(files, limit)));
        problems
    }

    /// Describes full memory, and names the tree that would free the most by moving its values to disk.
    pub(in crate::cluster) fn full_memory_problem(&self, error: &str) -> HealthProblem {
        let movable = self.trees().into_iter().filter_map(|tree| {
            let usage = tree.value_usage();
            (!usage.is_on_disk).then(|| (usage.buffered_bytes, tree.identity().tree.to_string()))
        });
        match movable.max().filter(|(bytes, _)| *bytes > self.0.context.limits.memory.most() / MOVABLE_SHARE)
        {
            Some((bytes, tree)) => causes::site::VALUES_FILL_MEMORY.problem(
                ProblemSubject::site(),
                &[("error", &error), ("tree", &tree), ("size", &bytes.div_ceil(1 << 20))],
            ),
            None => causes::site::MEMORY_FULL.problem(ProblemSubject::site(), &[("error", &error)]),
        }
    }
}

fn status_of(tree: &Tree) -> ValueStatus {
    let usage = tree.value_usage();
    ValueStatus {
        setting: if usage.is_on_disk { ValueStorage::Disk } else { ValueStorage::Memory },
        memory_bytes: tree.size().state_bytes,
        buffered_bytes: usage.buffered_bytes,
        disk_bytes: usage.file_bytes,
        reclaimable_bytes: usage.reclaimable_bytes,
        files: usage.files,
        damaged_values: usage.damaged_values,
    }
}

fn damaged_values(tree: &TreeName, usage: &ValueUsage) -> Option<HealthProblem> {
    let count = Some(usage.damaged_values).filter(|count| *count > 0)?;
    let mut files: Vec<String> =
        usage.damaged_files.iter().take(NAMED_FILES).map(|path| path.display().to_string()).collect();
    if usage.damaged_files.len() > NAMED_FILES {
        files.push(format!("and {} more", usage.damaged_files.len() - NAMED_FILES));
    }
    let facts: Facts<'_> = &[("count", &count), ("files", &files.join(", "))];
    Some(causes::trees::VALUES_DAMAGED.problem(ProblemSubject::of_tree(tree), facts))
}

fn too_many_files(files: u64, limit: u64) -> Option<HealthProblem> {
    let facts: Facts<'_> =
        &[("files", &files), ("limit", &limit), ("needed", &(2 * files * DESCRIPTOR_SHARE))];
    (files > limit / DESCRIPTOR_SHARE)
        .then(|| causes::trees::TOO_MANY_VALUE_FILES.problem(ProblemSubject::site(), facts))
}

#[cfg(feature = "server")]
fn open_file_limit() -> Option<u64> {
    rustix::process::getrlimit(rustix::process::Resource::Nofile).current
}

/// A program that embeds a site without the server manages its own descriptors.
#[cfg(not(feature = "server"))]
fn open_file_limit() -> Option<u64> {
    None
}
