//! [`FormatError`], the error for malformed data.

/// The reason why bytes are not a valid block, record, frame or segment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// The structure does not start with its magic number.
    #[error("expected the start of a {0}")]
    Magic(&'static str),
    /// The structure has an unsupported version.
    #[error("{what} version {found} is not supported, only version {known}; a newer Tidewire wrote it")]
    Version {
        /// The name of the structure.
        what: &'static str,
        /// The version in the bytes.
        found: u16,
        /// The supported version.
        known: u16,
    },
    /// The structure is truncated.
    #[error("{0} is truncated")]
    Short(&'static str),
    /// The checksum does not match.
    #[error("checksum of {0} does not match")]
    Checksum(&'static str),
    /// A field has an invalid value.
    #[error("{0}")]
    Field(&'static str),
    /// The record kind is unknown.
    #[error("unknown record kind {0}")]
    Kind(u8),
}
