//! [`StreamListener`]: accepts byte streams in a task of its own, and queues them as links.

use std::future::Future;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{CALLER_GRACE, CLOSE_GRACE, MAX_PENDING_CALLERS, StreamLinks};
use crate::error::{LinkError, LinkErrorKind};
use crate::tasks::{Tasks, Threads};
use crate::transport::{Link, Listener, extend_timeout};

/// The pause after a failed accept. The usual cause is a lack of file descriptors, which does not end at once.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// After this many failures in a row the listener ends, so that the site reports it and listens again.
const MAX_FAILURES: u32 = 20;

pub(super) struct StreamListener {
    address: String,
    accepted: mpsc::Receiver<Link>,
    accepting: Tasks,
    link_tasks: Tasks,
    running: TaskTracker,
    /// Why the listener has ended on its own. Its links still work then, so they are left running.
    failure: Arc<OnceLock<LinkError>>,
}

impl StreamListener {
    pub(super) fn start<S, F>(
        links: StreamLinks,
        address: String,
        accept: impl Fn() -> F + Send + 'static,
        prepare: fn(&mut S, CancellationToken),
    ) -> Self
    where
        S: AsyncRead + AsyncWrite + Send + 'static,
        F: Future<Output = io::Result<(S, String)>> + Send + 'static,
    {
        let (queue, accepted) = mpsc::channel(MAX_PENDING_CALLERS);
        let (accepting, link_tasks) = (Tasks::new(Threads::Spawn), links.tasks.clone());
        let (running, failure) = (links.running.clone(), Arc::<OnceLock<LinkError>>::default());
        let listener = Self {
            address: address.clone(),
            accepted,
            accepting,
            link_tasks,
            running,
            failure: failure.clone(),
        };
        listener.accepting.spawn(format!("listener at {address}"), async move {
            let mut failures = 0;
            loop {
                let (mut stream, remote) = match accept().await {
                    Ok(accepted) => accepted,
                    Err(error) => {
                        failures += 1;
                        if failures == MAX_FAILURES {
                            let message = format!("cannot accept connections at {address}: {error}");
                            failure.get_or_init(|| LinkError::new(LinkErrorKind::Closed, message));
                            return;
                        }
                        if failures == 1 {
                            tracing::info!(address, %error, "a transport cannot accept a connection; retrying");
                        }
                        sleep(RETRY_PAUSE).await;
                        continue;
                    }
                };
                failures = 0;
                links.callers.wait_for_room(extend_timeout(CALLER_GRACE, links.round_trip)).await;
                let state = links.add_caller(&remote);
                prepare(&mut stream, state.settled.clone());
                if queue.send(links.start(stream, state)).await.is_err() {
                    return;
                }
            }
        });
        listener
    }
}

#[async_trait]
impl Listener for StreamListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        let link = self.accepted.recv().await;
        let closed = || LinkError::new(LinkErrorKind::Closed, "this listener is closed");
        link.ok_or_else(|| self.failure.get().cloned().unwrap_or_else(closed))
    }

    fn address(&self) -> String {
        self.address.clone()
    }

    async fn close(&mut self) {
        self.accepting.abort_and_join().await;
        while self.accepted.try_recv().is_ok() {}
        if self.failure.get().is_some() {
            return;
        }
        self.running.close();
        // The grace does not grow with the round trip, because a shutdown must not take minutes.
        let _elapsed = timeout(CLOSE_GRACE, self.running.wait()).await;
        self.link_tasks.abort_and_join().await;
    }
}

impl Drop for StreamListener {
    fn drop(&mut self) {
        self.accepting.abort();
        if self.failure.get().is_none() {
            self.link_tasks.abort();
        }
    }
}
