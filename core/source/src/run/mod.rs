//! One run of a source: its future, the queue that stores its batches, and the confirmation of its positions.

mod confirmation;
mod queue;

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;

use futures::FutureExt;
use tidewire_core::tasks::panic_text;

pub(crate) use queue::BatchQueue;

use crate::context::SourceContext;
use crate::error::SourceError;
use crate::record::SiteRecord;
use crate::runner::SourceShared;

/// Why a run ended.
pub(crate) enum RunEnd<T> {
    /// The source returned, or a batch could not be stored.
    Finished(Result<(), SourceError>),
    Interrupted(T),
}

/// Runs a source from this site's `record` until it ends or `interrupt` completes. No write is in flight afterwards.
pub(crate) async fn run_once<T>(
    shared: &Arc<SourceShared>,
    record: SiteRecord,
    interrupt: impl Future<Output = T>,
) -> RunEnd<T> {
    let (position, reporter) = (record.position.clone(), shared.status.lock().begin_run());
    let queue = Arc::new(BatchQueue::new(shared.clone(), record));
    let mut ctx = SourceContext::new(shared.name.clone(), position, reporter, queue.clone());
    let reading = async {
        let result = AssertUnwindSafe(shared.source.run(&mut ctx)).catch_unwind().await;
        // The batches that were queued before a failure are valid, and need not be read again.
        queue.flush().await;
        result.unwrap_or_else(|panic| {
            Err(SourceError::halt(format!("the source panicked: {}", panic_text(&*panic))))
        })
    };
    let mut storing = pin!(queue.store_all());
    let end = tokio::select! { biased;
        cause = interrupt => RunEnd::Interrupted(cause),
        result = &mut storing => return RunEnd::Finished(result),
        () = queue.confirmations.follow_replicas() => RunEnd::Finished(Ok(())),
        () = queue.delivery.follow(&queue) => RunEnd::Finished(Ok(())),
        result = reading => RunEnd::Finished(result),
    };
    queue.close();
    // The next run reads from the tree how far this one got, so an error here needs no handling.
    let _stored = storing.await;
    end
}
