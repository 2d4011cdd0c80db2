//! [`StreamListener`]: accepts byte streams in a task of its own, and queues them as links.

use std::future::Future;
use std::io;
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

pub(super) struct StreamListener {
    address: String,
    accepted: mpsc::Receiver<Link>,
    accepting: Tasks,
    link_tasks: Tasks,
    running: TaskTracker,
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
        let running = links.running.clone();
        let listener = Self { address: address.clone(), accepted, accepting, link_tasks, running };
        listener.accepting.spawn(format!("listener at {address}"), async move {
            let mut is_failing = false;
            loop {
                let (mut stream, remote) = match accept().await {
                    Ok(accepted) => accepted,
                    Err(error) => {
                        if !std::mem::replace(&mut is_failing, true) {
                            tracing::warn!(address, %error, "a transport cannot accept a connection; retrying");
                        }
                        sleep(RETRY_PAUSE).await;
                        continue;
                    }
                };
                is_failing = false;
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
        link.ok_or_else(|| LinkError::new(LinkErrorKind::Closed, "this listener is closed"))
    }

    fn address(&self) -> String {
        self.address.clone()
    }

    async fn close(&mut self) {
        self.accepting.abort_and_join().await;
        while self.accepted.try_recv().is_ok() {}
        self.running.close();
        // The grace does not grow with the round trip, because a shutdown must not take minutes.
        let _elapsed = timeout(CLOSE_GRACE, self.running.wait()).await;
        self.link_tasks.abort_and_join().await;
    }
}

impl Drop for StreamListener {
    fn drop(&mut self) {
        self.accepting.abort();
        self.link_tasks.abort();
    }
}
