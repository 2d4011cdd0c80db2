//! Tests of the file-based log without a writer. They pass groups to the provider as a committer would.

mod rig;

mod at_rest;
mod filling;
mod lost_files;
mod model;
mod opening;
mod overtaken;
mod reading;
mod sizing;
mod trimming;
