//! The encoding of bundles and receipts, as specified in docs/internals/format.md. Does no I/O.

#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod envelope;
mod frames;
mod headers;

#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
pub(crate) use envelope::{ENVELOPE_BYTES, Envelope, LARGE_BUNDLE_BYTES, PackedBody};
pub use envelope::{MAX_MESSAGE_BYTES, Secret};
pub(crate) use frames::{FrameReader, ReportSet, append_frame};
pub(crate) use headers::{BundleHeader, FORCED_SEED, Receipt, ReportedProblem, StoredId};
