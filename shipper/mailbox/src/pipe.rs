//! Links within the process, which connect a sender to its shipper and a receiver to the applier.

use std::sync::Arc;

use async_trait::async_trait;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{DialTarget, Link, LinkReceiver, LinkSender, Listener, Transport};
use tokio::sync::mpsc;

/// The number of frames in flight in each direction. A frame has about 256 KiB at most, or one larger record.
const FRAMES_IN_FLIGHT: usize = 16;
/// The number of links that may wait to be accepted.
const WAITING_LINKS: usize = 64;

/// The end of a link that this crate holds.
#[derive(Debug)]
pub(crate) struct PipeEnd {
    pub(crate) outgoing: mpsc::Sender<Frame>,
    pub(crate) incoming: mpsc::Receiver<Frame>,
}

fn pipe(remote: String) -> (PipeEnd, Link) {
    let (outgoing, from_here) = mpsc::channel(FRAMES_IN_FLIGHT);
    let (to_here, incoming) = mpsc::channel(FRAMES_IN_FLIGHT);
    let (sender, receiver) = (Box::new(PipeSender(Some(to_here))), Box::new(PipeReceiver(from_here)));
    (PipeEnd { outgoing, incoming }, Link { sender, receiver, remote })
}

struct PipeSender(Option<mpsc::Sender<Frame>>);

#[async_trait]
impl LinkSender for PipeSender {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        let Some(sender) = &self.0 else {
            return Err(LinkError::new(LinkErrorKind::Closed, "the link is closed"));
        };
        let ended = |_| LinkError::new(LinkErrorKind::Unreachable, "the mailbox has ended the session");
        sender.send(frame).await.map_err(ended)
    }

    async fn close(&mut self) {
        self.0 = None;
    }
}

struct PipeReceiver(mpsc::Receiver<Frame>);

#[async_trait]
impl LinkReceiver for PipeReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        Ok(self.0.recv().await)
    }
}

/// The transport of a shipper whose links end at a sender.
struct PipeTransport(mpsc::Sender<PipeEnd>);

/// Returns a transport, and the queue of the links that are dialled through it.
pub(crate) fn transport() -> (Arc<dyn Transport>, mpsc::Receiver<PipeEnd>) {
    let (sender, dialled) = mpsc::channel(1);
    (Arc::new(PipeTransport(sender)), dialled)
}

/// Returns a transport that reaches nobody, for the configuration of a shipper to a mailbox peer.
/// [`MailboxSender::spawn`](crate::MailboxSender::spawn) replaces it.
pub fn no_transport() -> Arc<dyn Transport> {
    transport().0
}

#[async_trait]
impl Transport for PipeTransport {
    async fn dial(&self, _target: &DialTarget) -> Result<Link, LinkError> {
        let (end, link) = pipe("mailbox".to_owned());
        let busy = |_| LinkError::new(LinkErrorKind::Unreachable, "the mailbox is not accepting bundles");
        self.0.try_send(end).map(|()| link).map_err(busy)
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        Err(LinkError::new(LinkErrorKind::Config, "a mailbox accepts no connections"))
    }
}

/// Lets receivers open links to the applier's server. See [`listener`].
#[derive(Clone, Debug)]
pub struct LinkInlet(mpsc::Sender<Link>);

impl LinkInlet {
    /// Opens a link, or returns `None` if the server has stopped.
    pub(crate) async fn open(&self, remote: String) -> Option<PipeEnd> {
        let (end, link) = pipe(remote);
        self.0.send(link).await.ok().map(|()| end)
    }
}

/// Returns a listener for the applier's server, and the inlet through which all receivers of the site reach it.
///
/// Its links have no certificate. They carry only bundles that were authenticated with the peer's secret.
pub fn listener() -> (LinkInlet, Box<dyn Listener>) {
    let (sender, links) = mpsc::channel(WAITING_LINKS);
    (LinkInlet(sender.clone()), Box::new(PipeListener { links, _keeps_open: sender }))
}

struct PipeListener {
    links: mpsc::Receiver<Link>,
    /// Without this, dropping the last inlet would look like a failure of the listener.
    _keeps_open: mpsc::Sender<Link>,
}

#[async_trait]
impl Listener for PipeListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        self.links.recv().await.ok_or_else(|| LinkError::new(LinkErrorKind::Closed, "the listener is closed"))
    }

    fn address(&self) -> String {
        "mailbox".to_owned()
    }

    async fn close(&mut self) {
        self.links.close();
        while self.links.try_recv().is_ok() {}
    }
}
