//! [`PeerClient`]: sends requests to a peer's tree, to compare or repair the local one and to forward stream writes.
//!
//! Suppose that an operator runs `tidewire verify orders --peer us` on the site `eu`, and the sites differ in one
//! key. Each query opens its own link, separate from replication.
//!
//! 1. `range_sums` asks `us` for a checksum of each range of keys. It fails at once if `us` is paused, has not been
//!    reached yet, or is reached through a mailbox.
//! 2. `us` needs 40 seconds to compute them, but the client gives up after about 15 seconds of silence. `us`
//!    therefore sends a keep-alive every few seconds, which is an empty frame with the number 0.
//! 3. The checksums arrive in frames numbered from 1. If frames 1, 1 and 2 arrive, the duplicate is ignored. If 3
//!    follows 1, the query fails, because every later checksum would be assigned to the wrong range.
//! 4. Only range 7 differs, so `list_ranges` asks for the keys and versions in that range. A repair also fetches
//!    the value of the differing key, with `list_keys`.
//!
//! Appends and consumer requests whose home is `us` are forwarded differently: they all share one [`AppendLink`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Buf, Bytes};
use tidewire_core::error::{Error, ErrorKind, LinkError, LinkErrorKind};
use tidewire_core::id::{ClusterId, Hlc, OriginTag, Version};
use tidewire_core::record::Interest;
use tidewire_core::transport::marks::decode_vector;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{Link, Transport};
use tidewire_core::tree::{
    Append, Appended, DeletedRange, ListedKey, Listing, LogView, RangeSum, RangeSums, Reach, Replica,
    SumTerms,
};
use tokio::time::timeout;

use crate::append_link::AppendLink;
use crate::dial::check_certificate;
use crate::error::ShipError;
use crate::handshake;
use crate::read_rights::check_readable;
use crate::sink::ShipperConfig;
use crate::status::StatusBoard;

/// The response timeout. A peer that is still computing a response sends a keep-alive every few seconds.
const SILENCE: Duration = Duration::from_secs(15);
/// Bytes of keys and values that an answer may have.
const MOST_BYTES: usize = 64 * 1024 * 1024;
/// The bytes of a sum: 16, and 4 of the count.
const SUM_BYTES: usize = 20;

/// The tree of a peer, as it is seen from here.
#[derive(Clone)]
pub(crate) struct PeerClient {
    pub(crate) config: ShipperConfig,
    log: Arc<dyn LogView>,
    pub(crate) board: Arc<StatusBoard>,
    /// Set when the shipper stops, for example because the peer was paused. No request is sent after that.
    is_stopped: Arc<AtomicBool>,
    /// Set if the peer is reached through a mailbox, so that it cannot answer.
    is_indirect: Arc<AtomicBool>,
    /// Where appends to its streams go.
    pub(crate) appends: AppendLink,
}

impl PeerClient {
    pub(crate) fn new(
        config: ShipperConfig,
        log: Arc<dyn LogView>,
        board: Arc<StatusBoard>,
        appends: AppendLink,
    ) -> Self {
        Self { config, log, board, is_stopped: Arc::default(), is_indirect: Arc::default(), appends }
    }

    /// Refuses all requests because the peer is reached through a mailbox.
    pub(crate) fn refuse_requests(&self) {
        self.is_indirect.store(true, Ordering::Release);
    }

    /// Refuses all further requests. Those that were already sent still get their responses.
    pub(crate) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Release);
    }

    /// Checks that the client has not been stopped.
    pub(crate) fn check_running(&self) -> Result<(), Error> {
        if self.is_stopped.load(Ordering::Acquire) { Err(self.stopped()) } else { Ok(()) }
    }

    /// Returns the error for a request to a paused peer.
    pub(crate) fn stopped(&self) -> Error {
        let (peer, own) = (&self.config.peer.peer, self.log.identity().cluster);
        let message = format!(
            "the links of {own} with {peer} are paused or restarting; if they are paused, run \
             `tidewire peers resume {peer}` on {own}"
        );
        Error::new(ErrorKind::Unavailable, message)
    }

    /// Opens a dedicated link to the peer and verifies its certificate.
    pub(crate) async fn dial(&self) -> Result<Link, ShipError> {
        let peer = &self.config.peer.peer;
        let transport: &Arc<dyn Transport> = &self.config.transport;
        let silence = self.config.extended(SILENCE);
        let silent = |_| ShipError::Silent { peer: peer.clone(), silence };
        let dialled = timeout(silence, transport.dial(&self.config.peer)).await.map_err(silent)?;
        let link = dialled.map_err(|error| ShipError::Link { peer: peer.clone(), error })?;
        check_certificate(&self.config, link.receiver.identity())?;
        Ok(link)
    }

    /// Sends a request and passes each frame of the response to `take`, until `take` returns `true`.
    async fn ask(
        &self,
        request: Frame,
        mut take: impl FnMut(Body) -> Result<bool, LinkError>,
    ) -> Result<(), ShipError> {
        let peer = &self.config.peer.peer;
        let link_error = |error: LinkError| ShipError::Link { peer: peer.clone(), error };
        let silence = self.config.extended(SILENCE);
        let silent = |_| ShipError::Silent { peer: peer.clone(), silence };
        let ended =
            || ShipError::Ended { peer: peer.clone(), reason: "the response is incomplete".to_owned() };
        let Link { mut sender, mut receiver, .. } = self.dial().await?;
        timeout(silence, sender.send(request)).await.map_err(silent)?.map_err(link_error)?;
        let mut parts = 0;
        loop {
            let frame = timeout(silence, receiver.receive()).await.map_err(silent)?.map_err(link_error)?;
            match frame.ok_or_else(ended)?.body {
                Some(Body::Refusal(wire::Refusal { kind, detail, retry })) => {
                    return Err(ShipError::Refused { peer: peer.clone(), kind, detail, retry });
                }
                Some(body) => match part_of(&body) {
                    // This is a keep-alive or a duplicate frame.
                    part if part <= parts => {}
                    part if part > parts + 1 => return Err(ended()),
                    part => {
                        parts = part;
                        if take(body).map_err(link_error)? {
                            sender.close().await;
                            return Ok(());
                        }
                    }
                },
                None => return Err(link_error(violation("received a frame without a body"))),
            }
        }
    }

    async fn ask_for_entries(&self, request: Frame) -> Result<Listing, Error> {
        let (mut answer, mut bytes) = (Listing::default(), 0);
        let take = |body| match body {
            Body::RangeEntries(part) => take_entries(&mut answer, part, &mut bytes),
            _ => Err(violation("expected range entries in the response")),
        };
        self.ask(request, take).await.map_err(failed)?;
        Ok(answer)
    }

    fn request(&self, terms: &SumTerms, ranges: &BTreeSet<u32>, keys: &[Bytes]) -> Frame {
        let mut hello = self.hello(&terms.interest);
        hello.capabilities.extend(self.log.report_board().and_then(|board| board.home_check().offer()));
        let request = wire::DigestRequest {
            hello: Some(hello),
            bits: terms.ranges.bits(),
            at_ms: terms.at_ms,
            ranges: ranges.iter().copied().collect(),
            keys: keys.to_vec(),
            ..wire::DigestRequest::default()
        };
        Frame::new(0, Body::DigestRequest(request))
    }

    /// The keys that this cluster holds.
    pub(crate) fn interest(&self) -> Interest {
        self.log.interest()
    }

    /// Says who asks, about which tree.
    pub(crate) fn hello(&self, interest: &Interest) -> wire::Hello {
        let holds = (interest, false, self.log.reported_millis());
        let hello = handshake::hello(&self.log.identity(), self.config.boot, &[], &[], false, false, holds);
        let Some(Body::Hello(hello)) = hello.body else { unreachable!("a hello was made") };
        hello
    }

    /// Checks that the peer is not paused and has a live link. `action` names the request in the error message.
    pub(crate) fn check_peer(&self, action: &str) -> Result<(), Error> {
        let peer = &self.config.peer.peer;
        if self.is_indirect.load(Ordering::Acquire) {
            let message = format!(
                "{peer} is reached through a mailbox, so it cannot {action}; that needs a live link. Send the \
                 request to {peer} itself, or to a site that has a live link to it"
            );
            return Err(Error::new(ErrorKind::Refused, message));
        }
        self.check_running()?;
        if self.board.is_reached() {
            return Ok(());
        }
        let reason = self.board.read().reason.map_or_else(String::new, |reason| format!(": {reason}"));
        let message =
            format!("{peer} has not been reached since this node started or last resumed it{reason}");
        Err(Error::new(ErrorKind::Unavailable, message))
    }
}

/// The number of a frame of an answer.
fn part_of(body: &Body) -> u32 {
    match body {
        Body::RangeDigests(digests) => digests.part,
        Body::RangeEntries(entries) => entries.part,
        // It has no place in an answer.
        _ => u32::MAX,
    }
}

fn failed(error: ShipError) -> Error {
    let kind = match error.refusal_kind() {
        Some(RefusalKind::Busy) => ErrorKind::Busy,
        Some(RefusalKind::NotPermitted) => ErrorKind::Refused,
        Some(RefusalKind::Interest) => ErrorKind::Conflict,
        _ if matches!(error, ShipError::Withheld { .. }) => ErrorKind::Refused,
        _ => ErrorKind::Unavailable,
    };
    Error::new(kind, error.to_string())
}

fn violation(what: &str) -> LinkError {
    LinkError::new(LinkErrorKind::Protocol, what)
}

#[async_trait]
impl Replica for PeerClient {
    fn site(&self) -> &ClusterId {
        &self.config.peer.peer
    }

    fn round_trip(&self) -> Duration {
        self.config.transport.round_trip()
    }

    async fn append(&self, path: &str, append: &Append) -> Result<Appended, Error> {
        self.have_appended(path, append).await
    }

    fn check_consumer_support(&self) -> Result<(), Error> {
        self.check_peer("accept consumers or their requests from other sites")
    }

    async fn call_consumer(&self, call: Bytes) -> Result<Bytes, Error> {
        self.check_consumer_support()?;
        self.forward_consumer_call(call).await
    }

    async fn range_sums(&self, terms: &SumTerms) -> Result<RangeSums, Error> {
        self.check_peer("compare trees")?;
        let mut answer = RangeSums::default();
        let take = |body| match body {
            Body::RangeDigests(part) => take_sums(&mut answer, part, terms.ranges.count()),
            _ => Err(violation("expected range sums in the response")),
        };
        self.ask(self.request(terms, &BTreeSet::new(), &[]), take).await.map_err(failed)?;
        // Later requests are about the keys that the peer claims to hold, and may name some of them.
        check_readable(&self.config, &self.log.identity(), &answer.interest).map_err(failed)?;
        Ok(answer)
    }

    async fn list_ranges(&self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<Listing, Error> {
        if ranges.is_empty() {
            return Ok(Listing::default());
        }
        self.check_peer("compare trees")?;
        self.ask_for_entries(self.request(terms, ranges, &[])).await
    }

    fn check_repair_support(&self) -> Result<(), Error> {
        self.check_peer("send values for a repair")
    }

    async fn list_keys(&self, terms: &SumTerms, keys: &[Bytes]) -> Result<Listing, Error> {
        self.check_repair_support()?;
        self.ask_for_entries(self.request(terms, &BTreeSet::new(), keys)).await
    }
}

fn take_sums(answer: &mut RangeSums, part: wire::RangeDigests, most: usize) -> Result<bool, LinkError> {
    let wire::RangeDigests { interest, mut sums, last, .. } = part;
    if sums.len() % SUM_BYTES != 0 || answer.sums.len() + sums.len() / SUM_BYTES > most {
        return Err(violation("the response has sums for ranges that were not requested"));
    }
    while sums.has_remaining() {
        answer.sums.push(RangeSum { sum: sums.get_u128_le(), count: sums.get_u32_le() });
    }
    if last {
        answer.interest = Interest::new(interest).map_err(|error| violation(&error.to_string()))?;
    }
    Ok(last)
}

fn version(origin: u64, hlc: u64) -> Version {
    Version { hlc: Hlc::new(hlc), origin: OriginTag::new(origin) }
}

fn take_entries(
    answer: &mut Listing,
    part: wire::RangeEntries,
    bytes: &mut usize,
) -> Result<bool, LinkError> {
    let deleted = part.deleted.into_iter().map(|range| DeletedRange {
        version: version(range.origin, range.hlc),
        from: range.first,
        to: range.end,
    });
    answer.deleted.extend(deleted.inspect(|range| *bytes += range.from.len() + range.to.len()));
    for entry in part.entries {
        *bytes +=
            entry.key.len() + entry.contributions.len() + entry.stored_value.len() + size_of::<ListedKey>();
        // A large value arrives in pieces. Each piece after the first is an entry without a key.
        if entry.key.is_empty() {
            let row = answer.rows.last_mut().ok_or_else(|| violation("the response continues no entry"))?;
            let mut value = Vec::from(std::mem::take(&mut row.stored_value));
            value.extend_from_slice(&entry.stored_value);
            row.stored_value = value.into();
            continue;
        }
        answer.rows.push(ListedKey {
            version: version(entry.origin, entry.hlc),
            key: entry.key,
            value: entry.value,
            deadline_ms: (entry.deadline_ms > 0).then_some(entry.deadline_ms),
            contributions: entry.contributions,
            stored_value: entry.stored_value,
        });
    }
    if *bytes > MOST_BYTES {
        return Err(violation("the response has too many entries"));
    }
    if part.last {
        answer.ranges = part.ranges.into_iter().collect();
        answer.answered_keys = part.answered_keys as usize;
        answer.reach = Reach {
            frontier: decode_vector(&part.frontier)?,
            claimed: decode_vector(&part.claimed)?,
            reaped: Hlc::new(part.reaped),
            clock_ms: part.clock_ms,
            dropped: part.dropped,
        };
    }
    Ok(part.last)
}
