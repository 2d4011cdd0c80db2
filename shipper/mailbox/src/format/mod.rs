//! The encoding of bundles and receipts, as specified in docs/internals/format.md. Does no I/O.

#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod envelope;
mod frames;
mod headers;
mod secret;

#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
pub use envelope::MAX_MESSAGE_BYTES;
pub(crate) use envelope::{ENVELOPE_BYTES, Envelope, LARGE_BUNDLE_BYTES, PackedBody, Protection};
pub(crate) use frames::{FrameReader, ReportSet, append_frame};
pub(crate) use headers::{BundleHeader, FORCED_SEED, Receipt, ReportedProblem, StoredId};
pub(crate) use secret::MessageNonce;
pub use secret::Secret;
