//! Reads, checks and repairs the files of a log that is not open.

pub(super) mod checkup;
pub(super) mod log_files;
mod repair;
mod shrinking;
