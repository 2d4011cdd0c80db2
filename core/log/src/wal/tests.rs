//! Tests of the writer and the committer, using providers that the test controls.

mod rig;
mod threaded;

mod above;
mod company;
mod conforming;
mod failing;
mod flights;
mod foreign;
mod hanging;
mod idle;
mod in_doubt;
mod jobs;
mod leading;
mod model;
mod sources;
mod stopping;
mod wrapping;
