//! What the crates offered at commit 53daf2c.
#![allow(dead_code, unused_variables, clippy::all, reason = "generated code that only has to compile")]

mod applier;
mod connectors;
mod core;
mod core_feed;
mod core_log;
mod mailbox;
mod shipper;
mod site;
mod source;
mod tidewire;
