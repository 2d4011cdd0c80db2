//! Causality tracking with version vectors and watermarks.
//!
//! A version vector records the clock reading (HLC) up to which each origin's history is complete, or which writes a
//! write may depend on. Watermarks record which offsets of each partition are covered. Duplicates are detected by
//! offset only, never by HLC.

mod vector;
mod watermarks;

pub use vector::VersionVector;
pub use watermarks::{OriginMarks, Watermark, Watermarks};
