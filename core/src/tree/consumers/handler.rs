//! [`Handling`]: an in-process task that runs a handler for each item of a consumer.

mod json_items;

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

pub use self::json_items::ItemHandler;
use super::claims::{Claimed, Delivery, IDLE_POLL, Lease, TASK};
use super::effects::{Effects, Outcome};
use super::handle::Consumer;
use super::source::Source;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::latest::Latest;
use crate::logging::{RetryLog, WARN_AFTER, log_at, redacted};
use crate::tree::merged::TreeHome;
use crate::tree::write::batch::Batch;

/// The retry delay after a log error, or while another worker holds the lease.
const TRY_AGAIN: Duration = Duration::from_secs(1);
/// The delay after a handler has released an item. It doubles up to [`TRY_AGAIN`] until an item is completed.
const FIRST_RELEASE_DELAY: Duration = Duration::from_millis(100);
/// The longest retry delay while the consumer's effects are refused because another site is the home of the tree.
const AWAY_FROM_HOME: Duration = Duration::from_secs(600);

/// Numbers the tasks of this process.
static TASKS: AtomicU64 = AtomicU64::new(1);

/// A handle to a running handler. Dropping the handle does not stop the handler, but shutting down the site does.
///
/// A shutdown lets the current item finish within the drain budget.
#[derive(Clone, Debug)]
pub struct Handling {
    stop: CancellationToken,
    is_over: Arc<Latest<bool>>,
}

impl Handling {
    /// Prepares the consumer, and starts the task.
    pub(super) async fn start<F, W>(consumer: Consumer, source: Source, handler: F) -> Result<Self, Error>
    where
        F: Fn(Delivery, Effects) -> W + Send + Sync + 'static,
        W: Future<Output = Outcome> + Send + 'static,
    {
        let is_prepared = consumer.prepare(&source).await?;
        let tree = consumer.tree.clone();
        let (stop, is_over) = (tree.0.tasks.stop_token().child_token(), Arc::new(Latest::new(false)));
        let handling = Self { stop: stop.clone(), is_over: is_over.clone() };
        tree.0.consumers.handlers.add(handling.clone())?;
        let name = format!("consumer {} of {}", consumer.name, tree.0.identity.tree);
        let epoch = Arc::<AtomicU64>::default();
        let ends = Ends { consumer: consumer.clone(), epoch: epoch.clone(), is_over };
        tree.0.tasks.spawn(name, async move {
            let _ends = ends;
            let holder = format!("{TASK}{}", TASKS.fetch_add(1, Ordering::Relaxed));
            let running = async {
                if !is_prepared {
                    stop.run_until_cancelled(consumer.wait_until_prepared(&source)).await;
                }
                run(&consumer, (&holder, &epoch), &handler, &stop).await;
            };
            tokio::select! {
                biased;
                () = consumer.tree.0.consumers.handlers.abandoned.cancelled() => tracing::warn!(
                    consumer = %consumer.name,
                    "a handler did not finish within the drain budget; its item will be delivered again"
                ),
                _closed = consumer.tree.gone() => {}
                () = running => {}
            }
        });
        Ok(handling)
    }

    /// Stops the handler after its current item, and waits until it has stopped.
    pub async fn stop(&self) {
        self.stop.cancel();
        let mut over = self.is_over.follow();
        while !over.get_and_mark_seen() {
            over.changed().await;
        }
    }
}

/// The handlers of a tree, which a shutdown stops while the tree still accepts their writes.
#[derive(Debug, Default)]
pub(super) struct RunningHandlers {
    handles: Mutex<Vec<Handling>>,
    is_stopping: AtomicBool,
    /// Drops the handlers in the middle of their items.
    abandoned: CancellationToken,
}

impl RunningHandlers {
    fn add(&self, handling: Handling) -> Result<(), Error> {
        let mut handles = self.handles.lock();
        if self.is_stopping.load(Ordering::Acquire) {
            return Err(Error::shutting_down());
        }
        if handles.len() == handles.capacity() {
            handles.retain(|earlier| !earlier.is_over.get());
        }
        handles.push(handling);
        Ok(())
    }

    pub(super) async fn stop(&self, budget: Duration) {
        self.is_stopping.store(true, Ordering::Release);
        let handles = self.handles.lock().clone();
        if timeout(budget, join_all(handles.iter().map(Handling::stop))).await.is_err() {
            self.abandoned.cancel();
        }
    }
}

/// A guard that signals the end of the task, even if the task panics or is dropped.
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
    let (mut release_delay, claims, outcomes) = (Duration::ZERO, RetryLog::default(), RetryLog::default());
    while !stop.is_cancelled() {
        moved.mark_seen();
        let claimed = tokio::select! {
            biased;
            claimed = consumer.claim_as(holder) => claimed,
            () = give_up_claim(consumer, stop) => return,
        };
        let pause = match claimed.inspect(|_| claims.succeeded()) {
            Ok(Claimed::Leased(lease)) => {
                let epoch = lease.epoch;
                last.store(epoch, Ordering::Release);
                let home = consumer.tree.home();
                let worked = work(consumer, lease, handler, stop, &mut release_delay).await;
                let Err(error) = worked.or_else(|error| match error.detail() {
                    Some(ErrorDetail::Fenced) => Ok(()),
                    _ => Err(error),
                }) else {
                    outcomes.succeeded();
                    if !release_delay.is_zero() {
                        stop.run_until_cancelled(sleep(release_delay)).await;
                    }
                    continue;
                };
                log_at!(
                    outcomes.failed_with_grace(grace(consumer, &error)),
                    consumer = %consumer.name, error = redacted(&error),
                    "a consumer could not store the outcome of an item; the item will be delivered again"
                );
                // Give up the lease and wait for the full delay, because new items do not fix the error.
                consumer.given_back(epoch);
                if consumer.current().remote_home().is_some() {
                    // If this fails too, the lease expires.
                    _ = consumer.acknowledge(epoch, &[], true).await;
                }
                tokio::select! {
                    biased;
                    () = stop.cancelled() => return,
                    () = wait_to_retry(consumer, &error, &home) => continue,
                }
            }
            Ok(Claimed::Nothing) => consumer.idle_pause(),
            Ok(Claimed::Paused(_)) => IDLE_POLL,
            Ok(Claimed::Held { .. }) => TRY_AGAIN,
            Ok(Claimed::Later(until)) => {
                Duration::from_millis(until.saturating_sub(consumer.tree.0.clock.shown_millis()))
                    .max(Duration::from_millis(1))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => return,
            Err(error) => {
                log_at!(
                    claims.failed_with_grace(grace(consumer, &error)), consumer = %consumer.name, error = redacted(&error),
                    "a consumer could not acquire its lease; retrying"
                );
                // Wait for the full delay, because new items do not fix the error.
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

/// Returns how long an error may last without a warning. If the home is unreachable, the site warns about that peer.
fn grace(consumer: &Consumer, error: &Error) -> Duration {
    let is_away = error.kind() == ErrorKind::Unavailable && consumer.current().remote_home().is_some();
    if is_away { Duration::MAX } else { WARN_AFTER }
}

/// Returns shortly after a stop if the home is another site, so that an unanswered claim does not delay a shutdown.
async fn give_up_claim(consumer: &Consumer, stop: &CancellationToken) {
    stop.cancelled().await;
    match consumer.current().remote_home() {
        Some(home) => sleep(consumer.tree.timeout_for(&home.site, TRY_AGAIN)).await,
        None => std::future::pending().await,
    }
}

/// Waits before an item is delivered again. If the tree's home, which was `before`, has kept the handler's effects from
/// being written, running it again would only repeat its other work until that home or the consumer's has changed.
async fn wait_to_retry(consumer: &Consumer, error: &Error, before: &TreeHome) {
    let site = || consumer.current().remote_home().map(|home| home.site);
    let (first_site, deadline) = (site(), Instant::now() + AWAY_FROM_HOME);
    loop {
        sleep(TRY_AGAIN).await;
        let home = consumer.tree.home();
        let may_work = if first_site.is_none() { home.accepts_writes() } else { home != *before };
        if !error.is_not_home() || may_work || site() != first_site || Instant::now() >= deadline {
            return;
        }
        consumer.tree.0.consumers.unforwarded.note(&consumer.name, Some(error));
    }
}

/// Processes items until none are left or one fails. Sets `release_delay` to the wait before the next claim.
async fn work<F, W>(
    consumer: &Consumer,
    lease: Lease,
    handler: &F,
    stop: &CancellationToken,
    release_delay: &mut Duration,
) -> Result<(), Error>
where
    F: Fn(Delivery, Effects) -> W,
    W: Future<Output = Outcome>,
{
    let (epoch, mut next) = (lease.epoch, Some(lease.next));
    while let Some(item) = next.take() {
        tokio::task::coop::consume_budget().await;
        let place = (item.stream.as_str(), item.item.position);
        if stop.is_cancelled() {
            // The stop arrived while this item was being handed out.
            return consumer.settle(epoch, place, &Outcome::Release, Batch::new(), false).await.map(drop);
        }
        let effects = Effects::default();
        let handled = AssertUnwindSafe(async { handler(item.clone(), effects.clone()).await }).catch_unwind();
        let handled = async {
            tokio::select! {
                biased;
                outcome = handled => outcome,
                never = keep_lease(consumer, epoch) => match never {},
            }
        };
        let outcome = handled.await.unwrap_or_else(|_| Outcome::failed("the handler panicked"));
        *release_delay = match outcome {
            Outcome::Release => (*release_delay * 2).clamp(FIRST_RELEASE_DELAY, TRY_AGAIN),
            _ => Duration::ZERO,
        };
        let settled = consumer.settle(epoch, place, &outcome, effects.take(), !stop.is_cancelled()).await;
        next = match settled {
            // The handler's writes were rejected, which counts as a failure of the handler.
            Err(error) if is_handlers(&error) => {
                let failed = Outcome::failed(error.to_string());
                consumer.settle(epoch, place, &failed, Batch::new(), false).await?
            }
            Err(error) if error.detail() != Some(ErrorDetail::Fenced) => {
                // A full disk or an unreachable site is not the item's fault.
                consumer.settle(epoch, place, &Outcome::Release, Batch::new(), false).await?;
                return Err(error);
            }
            settled => settled?,
        };
    }
    Ok(())
}

/// Renews a lease whenever the consumer's home is another site, which cannot see that the handler is still running.
async fn keep_lease(consumer: &Consumer, epoch: u64) -> Infallible {
    loop {
        let lease_millis = consumer.slot.options.lock().as_ref().map(|options| options.lease_millis);
        sleep(lease_millis.map_or(TRY_AGAIN, Duration::from_millis) / 4).await;
        if consumer.current().remote_home().is_some() {
            // If the lease is lost, settling the item reports that.
            _ = consumer.acknowledge(epoch, &[], false).await;
        }
    }
}

fn is_handlers(error: &Error) -> bool {
    error.detail() != Some(ErrorDetail::Fenced)
        && matches!(
            error.kind(),
            ErrorKind::Invalid | ErrorKind::TooLarge | ErrorKind::Refused | ErrorKind::Conflict
        )
}
