//! The byte formats of a log's files: segment headers and footers, groups, the manifest and the trim point.

pub(super) mod footer;
pub(super) mod group_parser;
mod manifest;
pub(super) mod segment_header;
pub(super) mod small_file;
pub(super) mod trim_point;
