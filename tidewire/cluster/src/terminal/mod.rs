//! What all commands need to report to a terminal: failures with exit codes, and escaping of untrusted text.

mod failure;

pub use failure::CommandFailure;
pub use tidewire_connectors::printable::{Printable, bytes_on_one_line, on_one_line};
