//! Decides where messages are sealed and opened, so that the number of threads does not depend on the number of trees.

use tidewire_core::error::Error;
use tidewire_core::tasks::{Tasks, Threads};
use tokio::sync::Semaphore;

/// Up to this size, the work costs less than handing it to another thread.
const INLINE_BYTES: usize = 64 << 10;
/// Limits the threads of the whole process. The work only computes, so it cannot hang.
static THREADS: Semaphore = Semaphore::const_new(8);

/// Runs `work`, whose cost is proportional to `bytes`.
pub(crate) async fn offload<T: Send + 'static>(
    tasks: &Tasks,
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    if bytes <= INLINE_BYTES || tasks.threads() == Threads::Inline {
        return Ok(work());
    }
    let _permit = THREADS.acquire().await;
    tasks.blocking(work).await
}
