//! The parts of a server that every client protocol needs.

pub(crate) mod admin_command;
pub(crate) mod connection_budget;
pub(crate) mod site;
pub(crate) mod write_timeout;
