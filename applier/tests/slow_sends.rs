//! Tests what a session acknowledges when the tree makes progress while the session is sending.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tidewire_applier::Settings;
use tidewire_core::error::LinkError;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{Link, LinkSender, TappedTransport};
use tokio::sync::Mutex;

use crate::rig::{Here, origin, settle};

/// A sender that sends nothing while the test holds the lock.
struct Gated(Box<dyn LinkSender>, Arc<Mutex<()>>);

#[async_trait]
impl LinkSender for Gated {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        drop(self.1.lock().await);
        self.0.send(frame).await
    }

    async fn close(&mut self) {
        self.0.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_that_is_applied_while_the_session_sends_is_acknowledged_at_once() {
    let gate = Arc::new(Mutex::new(()));
    let here = Here::open_behind(Settings::default(), |inner| {
        let gate = gate.clone();
        let gated = move |link: Link| Link { sender: Box::new(Gated(link.sender, gate.clone())), ..link };
        Arc::new(TappedTransport::new(inner).on_accept(gated))
    })
    .await;
    let mut x = origin("x");
    x.commit(&[&["a", "b"]]);
    let mut caller = here.call(&x).await;

    // While the tree hangs, the session repeats its last acknowledgement, and gets stuck at the gate.
    here.target.hang(true);
    caller.page(&x, 0, 1).await;
    let closed = gate.lock().await;
    tokio::time::sleep(Duration::from_secs(15)).await;
    here.target.hang(false);
    settle().await;
    assert_eq!(here.metric("tidewire_applied_records_total", "x"), 2);

    drop(closed);
    let acknowledged = tokio::time::timeout(Duration::from_millis(100), caller.acked(2)).await;
    assert!(acknowledged.is_ok(), "the applied page was not acknowledged");
    here.check();
}
