//! Tracks the sections of a file that cannot be parsed.
//!
//! They are removed before validation, so that one run also finds the mistakes in the rest of the file.
//! Problems that are only caused by the removal are not reported.

use std::collections::BTreeSet;

use super::Problem;
use super::schema::SectionSchema;

/// Sections, and entries of repeated ones, that are misspelt or lack a required key.
#[derive(Debug, Default)]
pub(super) struct UnreadableSections {
    /// The paths of the sections, such as `tls` or `trees[0]`.
    paths: BTreeSet<String>,
    /// The names of these sections, or of the sections that the user may have meant.
    pub(super) sections: BTreeSet<&'static str>,
}

impl UnreadableSections {
    pub(super) fn add<'s>(&mut self, path: &str, meant: impl IntoIterator<Item = &'s SectionSchema>) {
        self.paths.insert(path.to_owned());
        self.sections.extend(meant.into_iter().map(|section| section.name));
    }

    pub(super) fn leave_out(&self, values: &mut toml::Table) {
        values.retain(|name, _| !self.paths.contains(name));
        for (name, value) in values.iter_mut() {
            if let Some(entries) = value.as_array_mut() {
                let mut paths = paths_of(name);
                entries.retain(|_| paths.next().is_some_and(|path| !self.paths.contains(&path)));
            }
        }
        // `[cluster]` is the only required section.
        values.entry("cluster").or_insert_with(|| toml::toml! { id = "unnamed" }.into());
    }

    /// Translates the key of a validation problem to its index in the original file.
    pub(super) fn in_file(&self, problem: &Problem) -> Problem {
        let key = self.renumbered(&problem.key).unwrap_or_else(|| problem.key.clone());
        Problem { key, ..problem.clone() }
    }

    fn renumbered(&self, key: &str) -> Option<String> {
        let (section, rest) = key.split_once('[')?;
        let (index, rest) = rest.split_once(']')?;
        Some(paths_of(section).filter(|path| !self.paths.contains(path)).nth(index.parse().ok()?)? + rest)
    }
}

fn paths_of(section: &str) -> impl Iterator<Item = String> {
    (0_usize..).map(move |index| format!("{section}[{index}]"))
}
