//! [`Problem`]: why bundles or receipts do not get through.

use std::fmt;

/// The cause of a [`Problem`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProblemKind {
    /// A bundle with writes has not arrived, but a later one has.
    Missing,
    /// A message is shorter than it declares. It may still be being copied.
    Truncated,
    /// A message fails authentication: it was changed, or the two sites have different secrets.
    Altered,
    /// A message is from another site, or was written for another site, tree or number.
    Foreign,
    /// A message needs a newer version of Tidewire.
    Unsupported,
    /// A bundle contradicts writes that the receiver has, because their origin was restored from an older copy.
    Diverged,
    /// A bundle was filtered for fewer keys than the receiver holds, or a seed is too old to supply the added keys.
    Interest,
    /// The receiver has refused a bundle for a reason that also applies to live links.
    Refused,
    /// The mailbox or the metadata store cannot be read or written.
    Unavailable,
    /// The bundles belong to a tree that the receiver has deleted and created again.
    Deleted,
}

const NAMES: [(ProblemKind, &str); 10] = [
    (ProblemKind::Missing, "missing"),
    (ProblemKind::Truncated, "truncated"),
    (ProblemKind::Altered, "altered"),
    (ProblemKind::Foreign, "foreign"),
    (ProblemKind::Unsupported, "unsupported"),
    (ProblemKind::Diverged, "diverged"),
    (ProblemKind::Interest, "interest"),
    (ProblemKind::Refused, "refused"),
    (ProblemKind::Unavailable, "unavailable"),
    (ProblemKind::Deleted, "deleted"),
];

impl ProblemKind {
    /// Returns the name of the kind in the status and in receipts, such as `truncated`.
    pub fn name(self) -> &'static str {
        NAMES.iter().find(|(kind, _)| *kind == self).map_or("refused", |(_, name)| name)
    }

    /// Parses a name. One that a newer version has added counts as a refusal.
    pub(crate) fn from_name(name: &str) -> Self {
        NAMES.iter().find(|(_, known)| *known == name).map_or(Self::Refused, |(kind, _)| *kind)
    }
}

/// A problem with a mailbox or one of its messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The cause.
    pub kind: ProblemKind,
    /// The number of the message, or of the first one if several are missing.
    pub number: Option<u64>,
    /// What has failed and what to do about it.
    pub detail: String,
}

impl Problem {
    pub(crate) fn new(kind: ProblemKind, number: u64, detail: impl Into<String>) -> Self {
        Self { kind, number: Some(number), detail: detail.into() }
    }

    /// Describes a failed call. `action` completes the sentence "cannot ...".
    pub(crate) fn unavailable(action: &str, error: &dyn fmt::Display) -> Self {
        Self { kind: ProblemKind::Unavailable, number: None, detail: format!("cannot {action}: {error}") }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.detail)
    }
}
