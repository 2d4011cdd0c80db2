//! Warnings, which go to standard error and leave the result of a command as it is.

use std::io::Write;

use tidewire_cluster::terminal::on_one_line;

/// Prints a warning. A failure to print it does not end the command.
pub(crate) fn warn(message: &str) {
    let _unprinted = writeln!(std::io::stderr(), "tidewire: warning: {}", on_one_line(message));
}
