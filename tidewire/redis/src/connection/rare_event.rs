//! [`rare_event`]: waits for a future within a busy task, without polling it each time that the task runs.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Wakes a task, and notes that the event was the cause.
struct EventWaker {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for EventWaker {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

/// Polls `event` once, and then only after it has been woken. The returned future must stay in the task that polled it
/// first.
pub(crate) async fn rare_event<F: Future>(event: F) -> F::Output {
    let task = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
    let shared = Arc::new(EventWaker { is_woken: AtomicBool::new(true), task });
    let (waker, is_woken) = (Waker::from(shared.clone()), &shared.is_woken);
    let mut event = pin!(event);
    poll_fn(|_| {
        // The load spares the usual case a write.
        if is_woken.load(Ordering::Relaxed) && is_woken.swap(false, Ordering::Acquire) {
            event.as_mut().poll(&mut Context::from_waker(&waker))
        } else {
            Poll::Pending
        }
    })
    .await
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn an_event_is_polled_only_at_first_and_after_it_is_woken() {
        let (sender, mut receiver) = oneshot::channel();
        let mut polls = 0;
        let event = rare_event(poll_fn(|cx| {
            polls += 1;
            receiver.poll_unpin(cx)
        }));
        let busy = async {
            for _ in 0..10 {
                tokio::task::yield_now().await;
            }
            sender.send(7).expect("the receiver waits");
        };
        let (received, ()) = futures::future::join(event, busy).await;
        assert_eq!((received, polls), (Ok(7), 2));
    }
}
