//! The steps of the site that offers a link.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use super::reversed::offered;
use super::{ACCEPTED, OFFER_BITS};
use crate::error::{LinkError, LinkErrorKind};
use crate::id::{BootId, ClusterId};
use crate::transport::wire::{self, Frame, frame::Body};
use crate::transport::{Link, PROTOCOLS, extend_timeout};

/// How long the peer may take to accept an offer.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a parked link is checked for an outdated connection.
const RECHECK: Duration = Duration::from_secs(2);

/// Why an offer has failed.
#[derive(Debug, thiserror::Error)]
pub enum OfferError {
    /// The link has broken, or the peer has ended it.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// The peer has refused the offer.
    #[error("{}", .0.detail)]
    Refused(wire::Refusal),
}

fn failure(link: &Link, kind: LinkErrorKind, what: &str) -> LinkError {
    LinkError::new(kind, format!("{}: {what}", link.remote))
}

/// Offers a link that `site` has just dialled, and waits until the peer has parked it. Returns the peer's message.
///
/// # Errors
/// Fails if the peer refuses the offer or does not answer.
pub async fn offer(
    link: &mut Link,
    site: &ClusterId,
    boot: BootId,
    edge_report: Bytes,
    round_trip: Duration,
) -> Result<Bytes, OfferError> {
    let hello = wire::Hello {
        cluster: site.to_string(),
        boot_id: boot.get(),
        protocol_min: PROTOCOLS.lowest,
        protocol_max: PROTOCOLS.highest,
        ..wire::Hello::default()
    };
    let request =
        wire::DigestRequest { hello: Some(hello), bits: OFFER_BITS, edge_report, ..Default::default() };
    let exchange = async {
        link.sender.send(Frame::new(0, Body::DigestRequest(request))).await?;
        link.receiver.receive().await
    };
    let reply = timeout(extend_timeout(REPLY_TIMEOUT, round_trip), exchange).await.unwrap_or(Ok(None))?;
    match reply.and_then(|frame| frame.body) {
        Some(Body::Welcome(welcome)) if welcome.capabilities.iter().any(|name| name == ACCEPTED) => {
            Ok(welcome.hub_message)
        }
        Some(Body::Refusal(refusal)) => Err(OfferError::Refused(refusal)),
        Some(_) => Err(failure(link, LinkErrorKind::Protocol, "unexpected reply to an offered link").into()),
        None => Err(failure(link, LinkErrorKind::Unreachable, "no reply to an offered link").into()),
    }
}

/// Waits until `peer` uses a parked link, and returns it as an incoming link whose first frame is still unread. Returns
/// `None` if its connection becomes outdated first.
///
/// # Errors
/// Fails if the link ends, or if its first frame does not name `peer`.
pub async fn await_use(
    mut link: Link,
    peer: &ClusterId,
    round_trip: Duration,
) -> Result<Option<Link>, LinkError> {
    let first = loop {
        match timeout(RECHECK, link.receiver.receive()).await {
            Ok(first) => break first?,
            Err(_) if link.receiver.is_outdated() => return Ok(None),
            Err(_) => {}
        }
    };
    let first =
        first.ok_or_else(|| failure(&link, LinkErrorKind::Unreachable, "the offered link has ended"))?;
    // Without certificates, the peer could otherwise use its link to pose as another one.
    if caller_of(&first) != Some(peer.as_str()) {
        return Err(failure(
            &link,
            LinkErrorKind::Protocol,
            &format!("the caller on an offered link is not {peer}"),
        ));
    }
    Ok(Some(offered(link, first, round_trip)))
}

/// Returns the name that the first frame of a link gives for its sender.
fn caller_of(frame: &Frame) -> Option<&str> {
    let hello = match frame.body.as_ref()? {
        Body::Hello(hello) => hello,
        Body::DigestRequest(request) => request.hello.as_ref()?,
        Body::AppendRequest(request) => request.hello.as_ref()?,
        _ => return None,
    };
    Some(&hello.cluster)
}
