//! The conformance suites for sinks, and in-memory feeds and destinations for tests.

pub(super) mod conformance;
pub(super) mod exactly_once;
pub(super) mod faulty_sink;
mod findings;
pub(super) mod mem_feed;
pub(super) mod mem_sink;
pub(super) mod mem_transactions;

#[cfg(test)]
mod conformance_tests;
#[cfg(test)]
mod exactly_once_tests;
