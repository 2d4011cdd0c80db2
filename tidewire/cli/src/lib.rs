//! The commands of the `tidewire` binary, except `serve`, `demo` and `bench`. This crate is a part of `tidewire`, which
//! parses the arguments and calls these modules. They can change in any release.
//!
//! Commands that talk to a server use blocking HTTP and need no async runtime.
#![allow(missing_docs, reason = "Clap would show the docs of these types as help")]

pub mod backup;
pub mod batch;
mod certificate_hosts;
pub mod certificates;
pub mod client;
mod closed_pipe;
pub mod collect;
pub mod config;
mod connector;
pub mod consume;
pub mod consumers;
pub mod data;
pub mod delete_where;
pub mod dump;
mod dump_marks;
mod encoding;
mod file_checks;
mod file_form;
pub mod file_owners;
pub mod file_size_limit;
mod from_debezium;
pub mod generate;
mod hyphens;
pub mod import;
mod input;
mod item_command;
mod leaving;
pub mod letters;
mod lines;
pub mod load;
pub mod merged;
pub mod nodes;
mod output;
mod peer_settings;
pub mod peers;
pub mod problems;
mod progress;
pub mod readers;
mod replicas;
mod resume;
mod retire;
pub mod sagas;
pub mod scan;
pub mod setup;
mod sink_settings;
pub mod sinks;
pub mod site;
pub mod sources;
pub mod status;
pub mod stores;
mod stream_items;
pub mod streams;
mod symlinks;
mod table;
pub mod trace;
pub mod trees;
pub mod verify;
pub mod wal;
mod warning;
pub mod watch;
mod whole_file;

pub use table::Table;
