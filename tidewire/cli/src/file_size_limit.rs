//! Makes a write beyond the process's file size limit (`ulimit -f`) fail with an error, as on a full disk.

use tokio::signal::unix::{SignalKind, signal};

/// Handles SIGXFSZ, whose default action ends the process without a message. The write then fails with `EFBIG`.
///
/// The handler outlives the runtime that installs it. Child processes start with the default action again.
pub fn survive_file_size_limit() -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _entered = runtime.enter();
    signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw())).map(drop)
}
