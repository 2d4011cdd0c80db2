//! Checkpoints: copies of a data directory in a store.
//!
//! A checkpoint is a [list](CheckpointList) of files, each of which is stored as a sequence of immutable pieces. Successive
//! checkpoints share most of their pieces, so the owner uploads, and a standby downloads, only the new bytes.
//! This module moves the bytes. The [`node`](crate::node) decides when, and makes the descriptor name the result.

mod download;
mod layout;
mod list;
mod local_file;
mod metadata;
mod pieces;
mod relocation;
mod stored_file;
#[cfg(test)]
mod tests;
mod tuning;
mod upload;

pub(crate) use download::{Download, check_obtainable, check_room};
pub(crate) use layout::{META, TREES, immutable_files, tree_names};
pub(crate) use list::{CheckpointList, Piece};
pub(crate) use local_file::disk_error;
pub(crate) use metadata::{decode_metadata, encode_metadata, metadata_file};
pub(crate) use pieces::{PieceStore, retry};
pub(crate) use relocation::Relocation;
pub(crate) use stored_file::{forget_stored, record_stored, sync_files};
pub use tuning::Tuning;
pub(crate) use upload::{Trust, Upload};
