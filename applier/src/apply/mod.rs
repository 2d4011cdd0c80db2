//! Moves groups from the gate into the tree. Each tree has one [`Applier`](applier::Applier), which runs one task.

pub(crate) mod applier;
pub(crate) mod dead_lettering;
pub(crate) mod exclusive_task;
mod fetching;
pub(crate) mod in_flight;
pub(crate) mod levelling;
pub(crate) mod runner;
mod spawning;
