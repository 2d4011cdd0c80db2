//! Tests of the stores in this crate, of the check and of the conformance suite.

mod broken;
mod faults;
mod stores;
