//! The rules that a configuration must satisfy before a cluster opens.

mod change_events;
mod cluster;
mod database_sinks;
mod eviction;
mod exposure;
pub(super) mod file_identity;
mod http_clients;
mod limits;
mod log_providers;
pub(super) mod mailboxes;
pub(crate) mod peers;
mod problems;
mod sink_files;
mod sink_streams;
mod site;
mod source_loops;
mod sources;
mod stores;
pub(super) mod transports;
