//! Sets up logging, with control characters escaped so that log lines are safe to show in a terminal.

use std::io::IsTerminal;

use tidewire_cluster::terminal::on_one_line;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::fmt::format::debug_fn;

/// Silences the libraries that log data: the parameters and notices of SQL statements, and the paths of requests.
/// The parser of TLS handshakes would warn of each client that sends an IP address as the server's name, as PHP does.
const SILENCED: &str = "tokio_postgres=off,h2=off,ureq=off,rustls::msgs::handshake=off";

/// Writes log lines to standard error from now on. `RUST_LOG` changes the level, which is `info`.
pub(crate) fn init() {
    // Put the default first, so that an empty or misspelled `RUST_LOG` does not silence the log.
    let directives = std::env::var("RUST_LOG").unwrap_or_default();
    let filter = EnvFilter::new(format!("info,{directives},{SILENCED}"));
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
