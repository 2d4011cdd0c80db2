//! The message for a wrong command line.

use tidewire_cluster::terminal::CommandFailure;

/// Condenses a clap error to one line, without the usage text.
pub(super) fn usage_failure(error: &clap::Error) -> CommandFailure {
    let message = error.to_string();
    let parts: Vec<&str> = message
        .lines()
        .map(|line| line.trim().trim_start_matches("error: "))
        .take_while(|line| !line.starts_with("Usage:"))
        .filter(|line| !line.is_empty() && !line.starts_with("For more information"))
        .collect();
    CommandFailure::usage(format!("{}; see `tidewire --help`", parts.join("; ").replace(":; ", ": ")))
}
