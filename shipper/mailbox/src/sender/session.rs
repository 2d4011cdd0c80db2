//! The sender's end of the shipper's sessions, in which it stands in for the peer's applier.

use std::collections::BTreeSet;

use tidewire_core::causal::Watermarks;
use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::record::Interest;
use tidewire_core::reports::HomeCheck;
use tidewire_core::transport::PROTOCOLS;
use tidewire_core::transport::marks::encode_watermarks;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::tree::Feature;

use super::task::SenderTask;
use super::writing::SeedUnit;
use crate::marks::{joined, only};
use crate::pipe::PipeEnd;

/// The capabilities that work through a mailbox, in addition to the features of trees. Pages are not
/// compressed, because whole bundles are.
const CAPABILITIES: &[&str] =
    &[wire::RELAY, wire::LEVELLING, wire::PARTIAL, wire::STREAMS, wire::HOLDINGS, wire::REPORTS];
/// The credit of the shipper. Its own window is the limit.
const CREDIT: u64 = 1 << 40;

/// One link of the shipper.
#[derive(Debug)]
pub(super) struct ShipperSession {
    pub(super) pipe: PipeEnd,
    number: u64,
    /// What the Welcome said about seeds, or `None` before the Welcome.
    pub(super) terms: Option<SeedTerms>,
    takes_reports: bool,
    pub(super) seed: Option<SeedUnit>,
}

/// The facts about a seed that are fixed when its session begins.
#[derive(Clone, Debug)]
pub(super) struct SeedTerms {
    /// The watermarks that the seed covers at least.
    pub(super) covered: Watermarks,
    /// The peer's request, or 0.
    pub(super) request: u64,
    pub(super) is_ordered: bool,
}

impl SenderTask {
    pub(super) fn accept(&mut self, pipe: PipeEnd) {
        self.end_session();
        self.sessions += 1;
        self.session = Some(ShipperSession {
            pipe,
            number: self.sessions,
            terms: None,
            takes_reports: false,
            seed: None,
        });
    }

    /// Drops the link and everything that it has sent without an acknowledgement.
    pub(super) fn end_session(&mut self) {
        if self.session.take().is_some_and(|session| session.seed.is_some()) {
            // The peer cannot get past an incomplete unit within its series.
            self.begin_series();
        }
        if self.draft.size() > 0 {
            self.draft.discard();
        }
    }

    /// Makes the shipper start a new session, so that it gets a new Welcome.
    pub(super) fn reconnect(&mut self) {
        if let Some(session) = &self.session {
            let goodbye = Body::Goodbye(wire::Goodbye {
                reason: "the mailbox starts a new session".to_owned(),
                is_stuck: false,
            });
            // The shipper also reconnects if the link just ends.
            let _full = session.pipe.outgoing.try_send(Frame::new(session.number, goodbye));
        }
        self.end_session();
        self.parts.shipper.restart();
    }

    /// Sends a frame to the shipper. If its link has ended, the next read shows that.
    pub(super) async fn answer(&self, body: Body) {
        if let Some(session) = &self.session {
            let _ended = session.pipe.outgoing.send(Frame::new(session.number, body)).await;
        }
    }

    pub(super) async fn take_frame(&mut self, frame: Option<Body>) {
        match frame {
            Some(Body::Hello(hello)) => self.greet(hello).await,
            Some(Body::Page(part)) => self.take_page(part).await,
            Some(Body::Heartbeat(heartbeat)) => self.draft.add_heartbeat(heartbeat),
            Some(Body::Holdings(holdings)) => self.draft.set_holdings(holdings),
            Some(Body::Reports(reports)) => {
                if self.draft.reports.add(reports) {
                    self.schedule.idle.shorten();
                }
            }
            Some(body @ (Body::SnapshotBegin(_) | Body::SnapshotChunk(_) | Body::SnapshotEnd(_))) => {
                self.take_seed_frame(body).await;
            }
            // The shipper is stopping or reconnecting.
            _ => {
                if self.draft.size() > 0 && !self.draft.is_within_page() {
                    self.write_draft().await;
                }
                self.end_session();
            }
        }
    }

    async fn greet(&mut self, mut hello: wire::Hello) {
        hello.capabilities.retain(|name| {
            CAPABILITIES.contains(&name.as_str())
                || Feature::from_name(name).is_some()
                || name.starts_with(HomeCheck::PREFIX)
        });
        // The receiver supplies its own boot ID, because bundles of several runs may arrive in any order.
        (hello.boot_id, hello.clock_ms) = (0, 0);
        if self.hello.replace(hello.clone()).is_none() {
            self.schedule.idle.delay();
        }
        if let Some(refusal) = self.refusal() {
            self.answer(Body::Refusal(refusal)).await;
            return self.end_session();
        }
        self.interest = self.peer_interest();
        // The peer may have got writes by other links. The shipper checks these watermarks against its log.
        self.state.sent = joined(&self.state.sent, &self.state.receipted);
        let peer = self.parts.peer.peer.tag();
        let terms = SeedTerms {
            covered: only(&self.parts.log.seed_watermarks(), |origin| origin != peer),
            request: self.state.open_seed_request(),
            is_ordered: self.state.stored.owes_seed,
        };
        let welcome = self.welcome(&hello, terms.request != 0 || terms.is_ordered);
        if let Some(session) = &mut self.session {
            session.takes_reports = welcome.capabilities.iter().any(|name| name == wire::REPORTS);
            session.terms = Some(terms);
        }
        self.answer(Body::Welcome(welcome)).await;
        self.pass_on_receipt().await;
    }

    /// Returns why the shipper must not send anything for now. The idle bundles continue, and bring new receipts.
    fn refusal(&self) -> Option<wire::Refusal> {
        let reported = self.state.stored.receipt.as_ref().and_then(|receipt| receipt.refusal.as_ref());
        // After any other refusal, bundles keep being written, so that they are there once its cause is fixed.
        let ordered = reported.filter(|refusal| {
            matches!(RefusalKind::from_name(&refusal.kind), Some(RefusalKind::Sealed | RefusalKind::Paused))
        });
        if let Some(refusal) = ordered.or_else(|| self.state.stored.refusal_of_log()) {
            return Some(refusal.clone());
        }
        self.awaits_fresh_receipt().then(|| wire::Refusal {
            kind: RefusalKind::Unavailable.name().to_owned(),
            detail: format!(
                "this site was restored from a backup, and is waiting for a receipt that shows which of its writes \
                 {} has; carry the bundles there, and the receipts back",
                self.parts.peer.peer
            ),
            retry: true,
        })
    }

    /// Returns whether this site was restored, and knows the peer only from receipts that may be older than the restore.
    pub(super) fn awaits_fresh_receipt(&self) -> bool {
        let is_fresh = self.state.stored.receipt.as_ref().is_some_and(|receipt| {
            let fed = receipt.fed.unwrap_or_default().get();
            // If the clock was behind at the restore, the lost series may be above the first new one.
            let is_own = self.state.stored.lineage().has_written(fed) != Some(false);
            receipt.refusal.is_none() && fed.series >= self.first_series && fed <= self.state.last() && is_own
        });
        self.parts.peer.inbox.is_some() && self.parts.log.is_catching_up() && !is_fresh
    }

    pub(super) fn peer_interest(&self) -> Interest {
        let reported =
            self.state.peer_welcome().and_then(|welcome| Interest::new(welcome.interest.clone()).ok());
        reported.unwrap_or_else(|| self.parts.peer.settings.interest.clone())
    }

    /// Builds the Welcome that the peer would send after applying every bundle. Until there is a receipt, the peer is
    /// assumed to accept whatever this site offers.
    fn welcome(&self, hello: &wire::Hello, wants_seed: bool) -> wire::Welcome {
        let known = self.state.peer_welcome();
        let mut welcome = known.cloned().unwrap_or_default();
        let offered = carried_origins(hello).into_iter().map(OriginTag::get);
        let is_refused = |origin: &u64| welcome.not_forwarded.iter().any(|refused| refused.origin == *origin);
        let taken: Vec<u64> = offered.filter(|origin| !is_refused(origin)).collect();
        // The peer takes no seed in place of writes that it can get from their origin directly.
        let declines_seed = |origin: &u64| {
            let request = welcome.snapshot.as_ref();
            welcome.forwarded.contains(origin)
                && request.is_some_and(|request| !request.origins.contains(origin))
        };
        let origins = taken.iter().copied().filter(|origin| !declines_seed(origin)).collect();
        let request = wire::SnapshotRequest { now: wants_seed, origins, ..wire::SnapshotRequest::default() };
        let is_supported = |name: &&String| known.is_none_or(|known| known.capabilities.contains(*name));
        welcome.capabilities = hello.capabilities.iter().filter(is_supported).cloned().collect();
        welcome.capabilities.retain(|name| !name.starts_with(HomeCheck::PREFIX));
        let offer = known.and_then(|known| HomeCheck::offer_in(&known.capabilities));
        welcome.capabilities.extend(offer.into_iter().chain([wire::MAILBOX]).map(str::to_owned));
        welcome.forwarded = taken.into_iter().filter(|origin| *origin != self.me.origin().get()).collect();
        wire::Welcome {
            session: self.sessions,
            protocol: PROTOCOLS.highest,
            cluster: self.parts.peer.peer.to_string(),
            watermarks: encode_watermarks(&self.state.sent),
            credit_bytes: CREDIT,
            snapshot: Some(request),
            interest: self.interest.prefixes().to_vec(),
            clock_ms: 0,
            ..welcome
        }
    }

    /// Acknowledges everything that is in a bundle. The frontier, which counts for stability, is only that of receipts.
    pub(super) async fn acknowledge(&self, snapshot_bytes: u64) {
        if self.session.as_ref().is_none_or(|session| session.terms.is_none()) {
            return;
        }
        let ack = wire::Ack {
            watermarks: encode_watermarks(&self.state.sent),
            frontier: self.state.peer_welcome().map(|welcome| welcome.frontier.clone()).unwrap_or_default(),
            credit_bytes: CREDIT,
            snapshot_bytes,
            wanted: self
                .state
                .stored
                .receipt
                .as_ref()
                .map(|receipt| receipt.wanted.clone())
                .unwrap_or_default(),
            ..wire::Ack::default()
        };
        self.answer(Body::Ack(ack)).await;
    }

    /// Gives the shipper the frontier, the requests and the reports of the newest receipt.
    pub(super) async fn pass_on_receipt(&self) {
        let Some(session) = self.session.as_ref().filter(|_| self.state.stored.receipt.is_some()) else {
            return;
        };
        self.acknowledge(0).await;
        if session.takes_reports && !self.receipts.reports.is_empty() {
            self.answer(Body::Reports(wire::Reports { reports: self.receipts.reports.clone() })).await;
        }
    }
}

/// Returns the origins whose writes a shipper offers: its own site, and those that it forwards.
pub(super) fn carried_origins(hello: &wire::Hello) -> BTreeSet<OriginTag> {
    let names = hello.forwarded.iter().map(|origin| &origin.name).chain([&hello.cluster]);
    names.filter_map(|name| ClusterId::new(name).ok()).map(|name| name.tag()).collect()
}
