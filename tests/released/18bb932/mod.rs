//! What the crates offered at commit 18bb932.
#![allow(dead_code, unused_variables, clippy::all, reason = "generated code that only has to compile")]

mod applier;
mod connectors;
mod core;
mod shipper;
mod tidewire;
