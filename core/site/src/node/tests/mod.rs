//! Tests of nodes with real trees, on stores and disks in memory.

mod checkpoints;
mod commands;
mod cutoff;
mod directories;
mod distances;
mod fitness;
mod losses;
mod moves;
mod notes;
mod outages;
mod recovery;
mod rig;
mod schedules;
mod takeovers;
