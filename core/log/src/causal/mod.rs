//! Causality: version vectors say how far each origin is complete; watermarks say which offsets of each partition are
//! covered.
//!
//! A clock reading (HLC) says how far an origin's history is complete and what a write may depend on. It never says
//! that a record is a duplicate: offsets alone do that.

mod vector;
mod watermarks;

pub use vector::VersionVector;
pub use watermarks::{OriginMarks, Watermark, Watermarks};
