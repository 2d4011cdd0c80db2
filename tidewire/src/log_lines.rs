//! Sets up logging, with control characters escaped so that log lines are safe to show in a terminal.

use std::io::IsTerminal;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::fmt::format::debug_fn;

use crate::cli::on_one_line;

/// Writes log lines to standard error from now on. `RUST_LOG` changes the level, which is `info`.
pub(crate) fn init() {
    // Put the default first, so that an empty or misspelled `RUST_LOG` does not silence the log.
    let filter = EnvFilter::new(format!("info,{}", std::env::var("RUST_LOG").unwrap_or_default()));
    let fields = debug_fn(|writer, field, value| {
        let said = on_one_line(&format!("{value:?}"));
        if field.name() == "message" { write!(writer, "{said}") } else { write!(writer, "{field}={said}") }
    });
    tracing_subscriber::fmt()
        .fmt_fields(fields.delimited(" "))
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        .with_target(false)
        // Reporting a failed write to standard error would panic, for example at the file size limit.
        .log_internal_errors(false)
        .init();
}
