//! Exports and imports one stream.
//!
//! A stream keeps its epochs, so every position stays valid in the copy. The copy then continues in a new epoch. If the
//! original continues too, the two never use the same position for different items.

mod export;
mod image;
mod import;
mod unfinished;

pub(in crate::tree) use export::{StreamDump, end_of_items, stream_of_key};
pub(super) use unfinished::UnfinishedLoads;
