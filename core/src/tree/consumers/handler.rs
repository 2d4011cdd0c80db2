//! [`Handling`]: a task of this process that deals with the items of a consumer.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::claims::{Claimed, Delivery, Lease, TASK};
use super::effects::{Effects, Outcome};
use super::handle::{Consumer, ConsumerOptions};
use super::source::Source;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::latest::Latest;
use crate::tree::handle::Tree;
use crate::tree::write::batch::Batch;

/// Items out of a seed, or of the dead letters, wake no consumer: one that waits looks again so often.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
/// After an error of the log, or while somebody else holds the lease.
const TRY_AGAIN: Duration = Duration::from_secs(1);

/// Numbers the tasks of this process.
static TASKS: AtomicU64 = AtomicU64::new(1);

/// A running handler. Dropping it does not stop the handler; the end of the cluster does.
#[derive(Clone, Debug)]
pub struct Handling {
    stop: CancellationToken,
    is_over: Arc<Latest<bool>>,
}

impl Handling {
    /// Stops it after the item that it has, and waits for that.
    pub async fn stop(&self) {
        self.stop.cancel();
        let mut over = self.is_over.follow();
        while !over.get() {
            over.changed().await;
        }
    }
}

/// Says at the end that the task is over, also after a panic or when it is dropped.
struct Ends {
    consumer: Consumer,
    /// The epoch of its last lease.
    epoch: Arc<AtomicU64>,
    is_over: Arc<Latest<bool>>,
}

impl Drop for Ends {
    fn drop(&mut self) {
        self.consumer.given_back(self.epoch.load(Ordering::Acquire));
        self.is_over.set(true);
    }
}

impl Tree {
    /// Gives each item of some streams to a handler, one after the other, under a name that remembers how far it is. Creates the
    /// consumer if it is not there. Of several handlers of one name one works, and another goes on when it has gone.
    ///
    /// An item that fails, or whose handler panics, comes again; nothing behind it in any stream comes before. What the handler
    /// asks of [`Effects`] is written together with the end of the item: once, whatever crashes. What it does elsewhere can happen
    /// again after a crash; the item's position tells.
    ///
    /// # Errors
    /// As [`Consumer::create`].
    pub async fn consume<F, W>(
        &self,
        name: impl Into<String>,
        source: Source,
        handler: F,
    ) -> Result<Handling, Error>
    where
        F: Fn(Delivery, Effects) -> W + Send + Sync + 'static,
        W: Future<Output = Outcome> + Send + 'static,
    {
        let consumer = self.consumer(name);
        match consumer.info()? {
            Some(info) if info.options.source == source => {}
            _ => _ = consumer.create(ConsumerOptions::new(source)).await?,
        }
        let (stop, is_over) = (self.0.tasks.stop_token().child_token(), Arc::new(Latest::new(false)));
        let handling = Handling { stop: stop.clone(), is_over: is_over.clone() };
        let name = format!("consumer {} of {}", consumer.name, self.0.identity.tree);
        let epoch = Arc::<AtomicU64>::default();
        let ends = Ends { consumer: consumer.clone(), epoch: epoch.clone(), is_over };
        self.0.tasks.spawn(name, async move {
            let _ends = ends;
            let holder = format!("{TASK}{}", TASKS.fetch_add(1, Ordering::Relaxed));
            run(&consumer, (&holder, &epoch), &handler, &stop).await;
        });
        Ok(handling)
    }
}

async fn run<F, W>(
    consumer: &Consumer,
    (holder, last): (&str, &AtomicU64),
    handler: &F,
    stop: &CancellationToken,
) where
    F: Fn(Delivery, Effects) -> W,
    W: Future<Output = Outcome>,
{
    let mut moved = consumer.slot.moved.follow();
    while !stop.is_cancelled() {
        moved.get();
        let pause = match consumer.claim(holder).await {
            Ok(Claimed::Leased(lease)) => {
                let epoch = lease.epoch;
                last.store(epoch, Ordering::Release);
                let worked = work(consumer, lease, handler, stop).await;
                let Err(error) = worked.or_else(|error| match error.detail() {
                    Some(ErrorDetail::Fenced) => Ok(()),
                    _ => Err(error),
                }) else {
                    continue;
                };
                tracing::warn!(consumer = %consumer.name, %error, "a consumer could not end its item, which comes again");
                // This task deals with it no more. Nothing that moves helps before a while.
                consumer.given_back(epoch);
                tokio::select! {
                    biased;
                    () = stop.cancelled() => return,
                    () = sleep(TRY_AGAIN) => continue,
                }
            }
            Ok(Claimed::Nothing | Claimed::Paused(_)) => LOOK_AGAIN,
            Ok(Claimed::Held { .. }) => TRY_AGAIN,
            Ok(Claimed::Later(until)) => {
                Duration::from_millis(until.saturating_sub(consumer.tree.0.clock.shown_millis()))
                    .max(Duration::from_millis(1))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => return,
            Err(error) => {
                tracing::warn!(consumer = %consumer.name, %error, "a consumer does not get its lease; tried again");
                // New items do not help here: it waits the whole time.
                tokio::select! {
                    biased;
                    () = stop.cancelled() => return,
                    () = sleep(TRY_AGAIN) => continue,
                }
            }
        };
        let until = Instant::now() + pause;
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = moved.changed() => {}
            () = sleep_until(until) => {}
        }
    }
}

/// Deals with items until there are no more, or one fails.
async fn work<F, W>(
    consumer: &Consumer,
    lease: Lease,
    handler: &F,
    stop: &CancellationToken,
) -> Result<(), Error>
where
    F: Fn(Delivery, Effects) -> W,
    W: Future<Output = Outcome>,
{
    let (epoch, mut next) = (lease.epoch, Some(lease.next));
    while let Some(item) = next.take() {
        let effects = Effects::default();
        let handled = AssertUnwindSafe(async { handler(item.clone(), effects.clone()).await }).catch_unwind();
        let outcome = handled.await.unwrap_or_else(|_| Outcome::failed("the handler panicked"));
        let place = (item.stream.as_str(), item.item.position);
        let settled = consumer.settle(epoch, place, &outcome, effects.take(), !stop.is_cancelled()).await;
        next = match settled {
            // What the handler asked for cannot be written: that is its failure.
            Err(error) if is_handlers(&error) => {
                let failed = Outcome::failed(error.to_string());
                consumer.settle(epoch, place, &failed, Batch::new(), false).await?
            }
            Err(error) if error.detail() != Some(ErrorDetail::Fenced) => {
                // A full disk, or another cluster that is not reached: not the item's fault.
                consumer.settle(epoch, place, &Outcome::Release, Batch::new(), false).await?;
                return Err(error);
            }
            settled => settled?,
        };
    }
    Ok(())
}

fn is_handlers(error: &Error) -> bool {
    error.detail() != Some(ErrorDetail::Fenced)
        && matches!(
            error.kind(),
            ErrorKind::Invalid | ErrorKind::TooLarge | ErrorKind::Refused | ErrorKind::Conflict
        )
}
