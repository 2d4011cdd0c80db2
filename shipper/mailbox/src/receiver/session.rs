//! [`ApplierSession`]: a link to the local applier, in which the receiver stands in for the peer's shipper.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use crate::pipe::{LinkInlet, PipeEnd};

/// How long the applier may take to answer a Hello. It may have to write to a slow disk first.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(30);

/// What has happened on the link.
#[derive(Debug)]
pub(super) enum Step {
    Sent,
    Heard(Box<Body>),
    Closed,
    Timer,
}

/// One session with the applier.
#[derive(Debug)]
pub(super) struct ApplierSession {
    /// `None` once this side has closed the link.
    outgoing: Option<mpsc::Sender<Frame>>,
    incoming: mpsc::Receiver<Frame>,
    pub(super) welcome: wire::Welcome,
    /// The origins whose writes the applier takes.
    pub(super) taken: BTreeSet<OriginTag>,
    pub(super) opened_at: Instant,
    /// Whether a frame has been sent. A seed must be the first.
    pub(super) is_used: bool,
    /// The applier takes holdings as a refusal to send the seed that it has asked for.
    pub(super) hides_holdings: bool,
    pages: u64,
    announcements: u64,
}

impl ApplierSession {
    /// Opens a session. The error is the applier's refusal, or `None` if it has not answered.
    pub(super) async fn open(
        inlet: &LinkInlet,
        peer: &ClusterId,
        mut hello: wire::Hello,
    ) -> Result<Self, Option<wire::Refusal>> {
        hello.capabilities.push(wire::MAILBOX.to_owned());
        let answered = timeout(WELCOME_TIMEOUT, async {
            let mut pipe = inlet.open(format!("mailbox of {peer}")).await?;
            pipe.outgoing.send(Frame::new(0, Body::Hello(hello))).await.ok()?;
            let answer = pipe.incoming.recv().await?.body?;
            Some((pipe, answer))
        });
        match answered.await.ok().flatten() {
            Some((PipeEnd { outgoing, incoming }, Body::Welcome(welcome))) => Ok(Self {
                outgoing: Some(outgoing),
                incoming,
                taken: welcome
                    .forwarded
                    .iter()
                    .map(|origin| OriginTag::new(*origin))
                    .chain([peer.tag()])
                    .collect(),
                welcome,
                opened_at: Instant::now(),
                is_used: false,
                hides_holdings: false,
                pages: 0,
                announcements: 0,
            }),
            Some((_, Body::Refusal(refusal))) => Err(Some(refusal)),
            _ => Err(None),
        }
    }

    /// Ends this direction. The applier reads the frames that were sent, and then closes the link.
    pub(super) fn close(&mut self) {
        self.outgoing = None;
    }

    /// Shows the applier that the link is alive. It ignores the frame itself, because no session has the number 0.
    pub(super) fn keep_alive(&self) {
        if let Some(outgoing) = &self.outgoing {
            let _busy_or_ended =
                outgoing.try_send(Frame::new(0, Body::Heartbeat(wire::Heartbeat::default())));
        }
    }

    /// Numbers a frame for this session. Returns `None` if a shipper with this session's Welcome would not have sent it.
    pub(super) fn adapt(&mut self, mut body: Body) -> Option<Frame> {
        let supports = |name: &str| self.welcome.capabilities.iter().any(|capability| capability == name);
        let takes = |origin: u64| self.taken.contains(&OriginTag::new(origin));
        match &mut body {
            Body::Page(part) if takes(part.origin) => {
                self.pages += u64::from(part.part == 0);
                part.page_id = self.pages;
            }
            Body::Holdings(holdings) if supports(wire::HOLDINGS) && !self.hides_holdings => {
                self.announcements += 1;
                holdings.sequence = self.announcements;
            }
            Body::Heartbeat(heartbeat) if takes(heartbeat.origin) => {}
            Body::Reports(_) if supports(wire::REPORTS) => {}
            Body::SnapshotBegin(_) | Body::SnapshotChunk(_) | Body::SnapshotEnd(_) => {}
            _ => return None,
        }
        self.is_used = true;
        Some(Frame::new(self.welcome.session, body))
    }

    /// Waits until the applier says something, `deadline` passes, or `frame` has been sent. Cancel-safe.
    ///
    /// Credit is ignored, because the applier stops reading the link when its buffer is full.
    pub(super) async fn step(&mut self, frame: &mut Option<Frame>, deadline: Instant) -> Step {
        let outgoing = self.outgoing.as_ref().filter(|_| frame.is_some());
        let sent = async {
            if let Some(outgoing) = outgoing
                && let Ok(permit) = outgoing.reserve().await
                && let Some(frame) = frame.take()
            {
                return permit.send(frame);
            }
            // If the applier has closed the link, its last frames say why.
            std::future::pending::<()>().await;
        };
        tokio::select! { biased;
            heard = self.incoming.recv() => {
                heard.and_then(|frame| frame.body).map_or(Step::Closed, |body| Step::Heard(Box::new(body)))
            }
            () = sleep_until(deadline) => Step::Timer,
            () = sent => Step::Sent,
        }
    }
}
