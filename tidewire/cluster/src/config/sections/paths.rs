//! [`RelativePaths`]: the paths of a configuration as its file has them.

use toml::{Table, Value};

/// The relative paths that the loader has resolved. It is empty for a configuration that was built in code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RelativePaths {
    /// Each resolved path, with its text in the file.
    pub(crate) originals: Vec<(String, String)>,
    /// Whether the file has `paths.relative_to_file = true`, so that release 0.6 resolved its paths too.
    pub(crate) were_always_resolved: bool,
}

impl RelativePaths {
    /// Gives the paths in `settings` the form that nodes compare. It does not depend on a node's folder, and it is that
    /// of release 0.6, so that an upgrade does not count as a change of the settings.
    pub(super) fn restore_in(&self, settings: &mut Table) {
        if !self.were_always_resolved {
            settings.iter_mut().for_each(|(_, value)| self.restore(value));
        }
        let section = Table::from_iter([("relative_to_file".to_owned(), self.were_always_resolved.into())]);
        settings.insert("paths".to_owned(), section.into());
    }

    fn restore(&self, value: &mut Value) {
        match value {
            Value::Table(table) => table.iter_mut().for_each(|(_, value)| self.restore(value)),
            Value::Array(items) => items.iter_mut().for_each(|item| self.restore(item)),
            Value::String(text) => {
                if let Some((_, original)) = self.originals.iter().find(|(resolved, _)| resolved == text) {
                    text.clone_from(original);
                }
            }
            _ => {}
        }
    }
}
