//! The public structs that hold the settings, one for each section of the configuration file.
//!
//! Each setting is declared here once, with the macro in [`declaration`](super::declaration).

pub(super) mod cluster;
pub(super) mod credentials;
pub(super) mod limits;
pub(super) mod listen;
pub(super) mod log;
pub(super) mod mailbox;
pub(super) mod paths;
pub(super) mod peer;
pub(super) mod peer_rights;
pub(super) mod redis;
pub(crate) mod sink;
pub(super) mod site;
pub(super) mod source;
pub(super) mod streams;
pub(super) mod tree;
pub(super) mod trees_source;
