//! [`WritePause`]: makes new writes wait, so that work which falls behind them can catch up.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::writer::{Writer, WriterShared};

/// Keeps a log from accepting writes until it is dropped. Writes that were accepted earlier continue.
#[must_use]
pub struct WritePause(Arc<WriterShared>);

impl Drop for WritePause {
    fn drop(&mut self) {
        self.0.pauses.fetch_sub(1, Ordering::SeqCst);
        self.0.changed.notify_waiters();
    }
}

impl Writer {
    /// Makes local and replicated writes wait. Several pauses may overlap. The owner of a closed log is not affected.
    pub fn pause(&self) -> WritePause {
        self.shared().pauses.fetch_add(1, Ordering::SeqCst);
        WritePause(self.shared().clone())
    }

    /// Waits until there is no pause.
    pub async fn unpaused(&self) {
        let _infallible = self.shared().with_room(|| Ok(Some(()))).await;
    }
}
