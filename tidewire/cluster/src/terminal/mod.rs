//! What all commands need to report to a terminal: failures with exit codes, and escaping of untrusted text.

mod failure;
mod printable;

pub use failure::CommandFailure;
pub use printable::{Printable, bytes_on_one_line, on_one_line};
