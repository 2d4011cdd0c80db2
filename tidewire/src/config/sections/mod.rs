//! The public structs that hold the settings, one for each section of the configuration file.

pub(super) mod cluster;
pub(super) mod credentials;
pub(super) mod log;
pub(super) mod peer_rights;
pub(super) mod sink;
pub(super) mod streams;
