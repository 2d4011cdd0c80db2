//! `[paths]`: where the relative paths of a configuration file start.

use crate::config::declaration::settings;

settings! {
    /// The `[paths]` section. It applies when a file is loaded, and has no effect on a configuration built in code.
    ///
    /// Later versions may add fields, so create it with `..Default::default()`.
    #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct PathSettings {
        /// If true, relative paths start at the directory of this file instead of the working directory.
        pub relative_to_file: bool = false,
    }
}

impl Default for PathSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}
