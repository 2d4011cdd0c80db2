//! [`MergeMode`], the rule for merging concurrent writes of one key. It is fixed when the log is created.

use std::fmt;

/// The rule for merging concurrent writes of one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MergeMode {
    /// The greatest version wins.
    #[default]
    LastWriterWins,
}

impl MergeMode {
    /// Returns the name used in the configuration and in the `Hello` message.
    pub const fn name(self) -> &'static str {
        match self {
            Self::LastWriterWins => "lww",
        }
    }

    /// Returns the mode with the given name, if there is one.
    pub fn from_name(name: &str) -> Option<Self> {
        (name == "lww").then_some(Self::LastWriterWins)
    }
}

impl fmt::Display for MergeMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
