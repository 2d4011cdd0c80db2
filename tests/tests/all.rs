//! Claims about the whole: one module for each.

mod frames;
mod golden;
mod health;
mod hours;
mod minutes;
mod operators;
mod replication;
mod retirement;
mod simulation;
mod sinks;
mod storage;
mod streams;
