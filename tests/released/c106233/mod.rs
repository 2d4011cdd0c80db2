//! What the crates offered at commit c106233.
#![allow(dead_code, unused_variables, clippy::all, reason = "generated code that only has to compile")]

mod applier;
mod connectors;
mod core;
mod mailbox;
mod shipper;
mod site;
mod source;
mod tidewire;
