//! Wraps a link so that its sessions see only frames that arrived intact and in order.
//!
//! Any other frame ends the link. The site that notices tells the remote end, so that both can name the transport.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, LinkSender, PeerIdentity, extend_timeout};
use tokio::time::{Instant, timeout_at};

use super::frame_checks::{FrameChecks, LinkEnd, Verdict, hello_in};
use super::transport_health::TransportHealth;

/// How long the remote end has to read the refusal that reports damage, and to end the link.
const FAREWELL: Duration = Duration::from_secs(1);

/// Wraps a link. `peer` is the site that was dialled, if this end is the caller.
pub(super) fn checked(
    link: Link,
    end: LinkEnd,
    peer: Option<&ClusterId>,
    health: Arc<TransportHealth>,
) -> Link {
    let Link { sender, receiver, remote } = link;
    let checks = Arc::new(Mutex::new(FrameChecks::new(end)));
    let outgoing = Outgoing { checks: checks.clone(), idle: Some(sender), sending: None, failure: None };
    let outgoing = Arc::new(tokio::sync::Mutex::new(outgoing));
    let receiver = CheckedReceiver {
        inner: receiver,
        checks,
        outgoing: Arc::downgrade(&outgoing),
        health: health.clone(),
        peer: peer.map_or_else(|| remote.clone(), ToString::to_string),
        failure: None,
        farewell_until: None,
    };
    Link { sender: Box::new(CheckedSender { outgoing, health }), receiver: Box::new(receiver), remote }
}

/// A send in progress, which returns the sender with its result.
type Sending = BoxFuture<'static, (Box<dyn LinkSender>, Result<(), LinkError>)>;

/// The sending direction of a link.
struct Outgoing {
    checks: Arc<Mutex<FrameChecks>>,
    idle: Option<Box<dyn LinkSender>>,
    /// Kept until it completes, because a cancelled send may or may not have used its position on the link.
    sending: Option<Sending>,
    /// Set when the receiving half has ended the link.
    failure: Option<LinkError>,
}

impl Outgoing {
    async fn send(&mut self, mut frame: Frame) -> Result<(), LinkError> {
        let _of_cancelled_send = self.finish().await;
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let Some(mut sender) = self.idle.take() else {
            return Err(LinkError::new(LinkErrorKind::Closed, "this side has closed the link"));
        };
        self.checks.lock().protect(&mut frame);
        let sending = async move {
            let sent = sender.send(frame).await;
            (sender, sent)
        };
        self.sending = Some(sending.boxed());
        self.finish().await
    }

    async fn finish(&mut self) -> Result<(), LinkError> {
        let Some(sending) = &mut self.sending else { return Ok(()) };
        let (sender, sent) = sending.await;
        (self.idle, self.sending) = (Some(sender), None);
        sent.inspect(|()| self.checks.lock().count_sent())
    }

    async fn close(&mut self) {
        let _of_cancelled_send = self.finish().await;
        if let Some(sender) = &mut self.idle {
            sender.close().await;
        }
    }
}

fn refusal_kind(frame: &Frame) -> Option<RefusalKind> {
    let Some(Body::Refusal(refusal)) = &frame.body else { return None };
    RefusalKind::from_name(&refusal.kind)
}

struct CheckedSender {
    outgoing: Arc<tokio::sync::Mutex<Outgoing>>,
    health: Arc<TransportHealth>,
}

#[async_trait]
impl LinkSender for CheckedSender {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        let mut outgoing = self.outgoing.lock().await;
        outgoing.send(frame).await.inspect_err(|error| self.health.note_link_error(error))
    }

    async fn close(&mut self) {
        self.outgoing.lock().await.close().await;
    }
}

struct CheckedReceiver {
    inner: Box<dyn LinkReceiver>,
    checks: Arc<Mutex<FrameChecks>>,
    /// Weak, because dropping the sending half must still abandon the link.
    outgoing: Weak<tokio::sync::Mutex<Outgoing>>,
    health: Arc<TransportHealth>,
    /// The name of the remote site, or its address until the name is known.
    peer: String,
    failure: Option<LinkError>,
    /// Set while the failure is being reported to the remote end.
    farewell_until: Option<Instant>,
}

impl CheckedReceiver {
    /// Returns the frame if the session may act on it.
    fn take(&mut self, mut frame: Frame) -> Option<Frame> {
        let (is_first_of_caller, verdict, is_peer_older) = {
            let mut checks = self.checks.lock();
            (checks.is_stranger(), checks.check(&mut frame), checks.is_peer_older())
        };
        match verdict {
            Verdict::Repeated => self.health.note_repeat(&self.peer),
            Verdict::Early => self.fail(&format!("frames from {} were missing or out of order", self.peer)),
            // A port scanner says nothing about the transport. A real caller learns of the damage, and reports it.
            Verdict::Damaged if is_first_of_caller => {
                self.end_with(LinkError::new(
                    LinkErrorKind::Protocol,
                    "the first frame of a caller was damaged",
                ));
            }
            // Its link is being refused, and the transport is not to blame.
            Verdict::Damaged if is_peer_older => {
                self.failure = Some(LinkError::new(LinkErrorKind::Protocol, "the peer sends no checksums"));
            }
            Verdict::Damaged => self.fail(&format!("a frame from {} was damaged", self.peer)),
            Verdict::Next if refusal_kind(&frame) == Some(RefusalKind::Damaged) => {
                let finding = format!("frames to {} were damaged, missing or out of order", self.peer);
                self.failure = Some(self.health.note_damage(&finding));
            }
            Verdict::Next => {
                if is_first_of_caller
                    && let Some(Ok(name)) = hello_in(&mut frame).map(|hello| ClusterId::new(&hello.cluster))
                {
                    self.peer = name.to_string();
                }
                return Some(frame);
            }
        }
        None
    }

    fn fail(&mut self, finding: &str) {
        let error = self.health.note_damage(finding);
        self.end_with(error);
    }

    fn end_with(&mut self, error: LinkError) {
        self.failure = Some(error);
        self.farewell_until = Some(Instant::now() + extend_timeout(FAREWELL, self.inner.round_trip()));
    }

    /// Tells the remote end why the link ends, and waits for it to close. Dropping the link at once could fail the
    /// remote end's sends before it has read the reason.
    async fn say_farewell(&mut self) {
        if let Some(outgoing) = self.outgoing.upgrade() {
            let detail = "a frame was damaged, missing or out of order; check the transport".to_owned();
            let refusal = wire::Refusal { kind: RefusalKind::Damaged.name().to_owned(), detail, retry: true };
            let mut outgoing = outgoing.lock().await;
            let _unheard = outgoing.send(Frame::new(0, Body::Refusal(refusal))).await;
            outgoing.failure.clone_from(&self.failure);
            outgoing.close().await;
        }
        self.outgoing = Weak::new();
        while let Ok(Some(_)) = self.inner.receive().await {}
    }
}

#[async_trait]
impl LinkReceiver for CheckedReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        loop {
            if let Some(deadline) = self.farewell_until {
                let _elapsed = timeout_at(deadline, self.say_farewell()).await;
                self.farewell_until = None;
            }
            if let Some(failure) = &self.failure {
                return Err(failure.clone());
            }
            match self.inner.receive().await {
                Ok(Some(frame)) => {
                    if let Some(frame) = self.take(frame) {
                        return Ok(Some(frame));
                    }
                }
                // gRPC also uses this kind for its limits and for refused certificates.
                Err(error) if error.kind() == LinkErrorKind::Protocol && self.health.is_custom() => {
                    if self.checks.lock().is_stranger() {
                        self.end_with(error);
                    } else {
                        self.fail(&format!("a frame from {} was unreadable ({error})", self.peer));
                    }
                }
                ended => return ended.inspect_err(|error| self.health.note_link_error(error)),
            }
        }
    }

    fn admitted(&mut self) {
        self.inner.admitted();
    }

    fn is_outdated(&self) -> bool {
        self.inner.is_outdated()
    }

    fn identity(&self) -> Option<&PeerIdentity> {
        self.inner.identity()
    }

    fn round_trip(&self) -> Duration {
        self.inner.round_trip()
    }

    fn compress_small_frames(&mut self, on: bool) -> bool {
        self.inner.compress_small_frames(on)
    }
}
