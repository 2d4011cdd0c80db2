//! Connects the sections that `settings!` declares with the problems of a configuration.

pub(super) use tidewire_connectors::settings;
pub(super) use tidewire_connectors::settings::DeclaredSettings;

use super::Problem;
use super::bounds::Violation;

/// A section of the configuration.
pub(super) trait DeclaredSection: DeclaredSettings {
    /// Reports the violations under the path of this section, such as `listen` or `trees[0]`.
    fn check_bounds(&self, path: &str, problems: &mut Vec<Problem>) {
        problems.extend(self.violations().into_iter().map(|violation| out_of_bounds(path, violation)));
    }
}

impl<T: DeclaredSettings> DeclaredSection for T {}

/// The problem to report for the section at `path`.
pub(super) fn out_of_bounds(path: &str, violation: Violation) -> Problem {
    Problem::new(format!("{path}.{}", violation.key), violation.message)
}
