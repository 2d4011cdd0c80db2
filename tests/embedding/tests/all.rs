//! The tests of the library as one binary. The guide has its own, which also runs without the default features.

mod consumers;
mod destinations;
mod feeds;
mod lifecycle;
mod log_interface;
mod range_delete_suite;
mod typed;
