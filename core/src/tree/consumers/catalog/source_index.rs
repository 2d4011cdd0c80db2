//! [`SourceIndex`]: finds the consumers that may read a stream, so that an append does not examine all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::tree::consumers::source::Source;

/// The names of consumers, by their listed paths and by the text before the first star of their patterns.
#[derive(Debug, Default)]
pub(in crate::tree::consumers) struct SourceIndex {
    by_prefix: BTreeMap<String, BTreeSet<Arc<str>>>,
    /// The lengths of all prefixes that were ever inserted. The limit on the length of a path bounds their number.
    lengths: BTreeSet<usize>,
}

impl SourceIndex {
    pub(in crate::tree::consumers) fn insert(&mut self, name: &Arc<str>, source: &Source) {
        for prefix in prefixes(source) {
            self.lengths.insert(prefix.len());
            self.by_prefix.entry(prefix.to_owned()).or_default().insert(name.clone());
        }
    }

    pub(in crate::tree::consumers) fn remove(&mut self, name: &str, source: &Source) {
        for prefix in prefixes(source) {
            let Some(names) = self.by_prefix.get_mut(prefix) else { continue };
            names.remove(name);
            if names.is_empty() {
                self.by_prefix.remove(prefix);
            }
        }
    }

    /// Returns every consumer that reads one of the streams, and possibly others.
    pub(in crate::tree::consumers) fn candidates<'p>(
        &self,
        paths: impl IntoIterator<Item = &'p str>,
    ) -> BTreeSet<Arc<str>> {
        let mut names = BTreeSet::new();
        for path in paths {
            let starts = self.lengths.range(..=path.len()).filter_map(|length| path.get(..*length));
            names.extend(starts.filter_map(|start| self.by_prefix.get(start)).flatten().cloned());
        }
        names
    }
}

fn prefixes(source: &Source) -> impl Iterator<Item = &str> {
    source.paths().iter().map(String::as_str).chain(source.like().is_some().then(|| source.prefix()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_finds_its_consumers_until_they_are_removed() {
        let sources = [
            ("all", Source::pattern("**")),
            ("both", Source::stream("b").and_pattern("é/*")),
            ("other", Source::pattern("c/*")),
        ];
        let mut index = SourceIndex::default();
        for (name, source) in &sources {
            index.insert(&Arc::from(*name), source);
        }
        for (path, expected) in [("b", "all both"), ("é/1", "all both"), ("c", "all"), ("c/", "all other")] {
            assert_eq!(Vec::from_iter(index.candidates([path])).join(" "), expected);
        }
        for (name, source) in &sources {
            index.remove(name, source);
        }
        assert!(index.by_prefix.is_empty());
    }
}
