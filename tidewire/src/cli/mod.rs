//! The command line interface. Parses the arguments, runs the command, and reports a failure as one line and an exit
//! code.
//!
//! Commands that talk to a server use blocking HTTP and need no async runtime. `serve`, `demo` and `bench` are in
//! separate modules. No other module prints.

mod backup;
mod batch;
pub(crate) mod certificates;
mod client;
mod closed_pipe;
mod collect;
mod command;
mod config;
mod connector;
mod consume;
mod consumers;
mod data;
mod delete_where;
mod dump;
mod failure;
mod file_checks;
mod file_form;
mod file_size_limit;
mod generate;
mod hyphens;
mod input;
mod item_command;
mod leaving;
mod letters;
mod load;
mod merged;
mod nodes;
mod output;
mod peer_settings;
mod peers;
mod printable;
mod readers;
mod replicas;
mod retire;
mod sagas;
mod scan;
mod sink_settings;
mod sinks;
mod site;
mod sources;
mod status;
mod stores;
mod stream_items;
mod streams;
mod symlinks;
mod table;
mod trace;
mod trees;
mod verify;
mod wal;
mod watch;

pub use command::main;
pub(crate) use command::main_with;
pub(crate) use failure::CommandFailure;
pub(crate) use printable::on_one_line;
pub(crate) use table::Table;
