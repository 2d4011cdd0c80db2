//! Claims about the whole: one module for each.

mod disk_values;
mod frames;
mod golden;
mod health;
mod homes;
mod hours;
mod lost_trees;
mod mailboxes;
mod merged;
mod minutes;
mod nodes;
mod operators;
mod replication;
mod retirement;
mod sagas;
mod seeds;
mod simulation;
mod sinks;
mod sources;
mod storage;
mod streams;
mod transfers;
mod value_copies;

/// The server's allocator. The simulation runs faster with it than with that of glibc.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
