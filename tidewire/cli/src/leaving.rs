//! [`Leave`], which lets a command finish its current work after SIGTERM or SIGINT.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

use tidewire_cluster::terminal::CommandFailure;
use tokio::signal::unix::{SignalKind, signal};

/// Whether a SIGTERM or SIGINT came.
#[derive(Clone, Debug, Default)]
pub(super) struct Leave {
    /// The exit status for the received signal, or 0 if none was received.
    status: Arc<AtomicI32>,
    is_busy: Arc<AtomicBool>,
}

impl Leave {
    /// Starts listening for signals. The first signal exits the process only if it is idle; a second one always does.
    /// `before_exit` runs just before such an exit.
    pub(super) fn listen(before_exit: impl Fn() + Send + 'static) -> Result<Self, CommandFailure> {
        let leave = Self::default();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let entered = runtime.enter();
        let (mut terminate, mut interrupt) =
            (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        drop(entered);
        let heard = leave.clone();
        let listening = async move {
            loop {
                let status = tokio::select! {
                    biased;
                    _ = terminate.recv() => 143,
                    _ = interrupt.recv() => 130,
                };
                let is_second = heard.status.swap(status, Ordering::SeqCst) != 0;
                if is_second || !heard.is_busy.load(Ordering::SeqCst) {
                    before_exit();
                    std::process::exit(status);
                }
            }
        };
        #[expect(clippy::disallowed_methods, reason = "the command line has no runtime")]
        std::thread::spawn(move || runtime.block_on(listening));
        Ok(leave)
    }

    /// Marks the start or end of work that a signal must wait for.
    pub(super) fn set_busy(&self, is_busy: bool) {
        self.is_busy.store(is_busy, Ordering::SeqCst);
    }

    /// Exits the process if a signal was received.
    pub(super) fn leave(&self) {
        if self.is_wanted() {
            std::process::exit(self.status.load(Ordering::SeqCst));
        }
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.status.load(Ordering::SeqCst) != 0
    }
}
