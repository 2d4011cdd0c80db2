//! Links with peers that only one side can dial. This site takes the links of a peer with `dial = "in"`, and offers links
//! to a peer with `dial = "out"`. The exchange itself is in [`tidewire_core::transport::offers`].

pub(super) mod transport;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_applier::{OfferingPeer, Server, ServerConfig};
use tidewire_core::backoff::{Backoff, BackoffSettings};
use tidewire_core::error::{Error, ErrorKind, LinkError, LinkErrorKind};
use tidewire_core::id::{BootId, ClusterId};
use tidewire_core::random::Random;
use tidewire_core::sink::RetrySignal;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::offers::{OfferError, await_use, offer};
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::{CertificateNames, DialTarget, Link, Transport, upgrade_advice, wire};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::edge_sites::inbox::HubInbox;
use super::edge_sites::messages::EdgeReport;
use super::links::Links;
use crate::config::{Dial, Peer, certificate_names};
use crate::status::{Direction, PeerState, PeerStatus};

/// The pauses while the peer is unreachable. They stay short, because the first offer that succeeds also ends the longer
/// pauses of the shippers on both sides.
const BACKOFF: BackoffSettings =
    BackoffSettings { first: Duration::from_millis(100), most: Duration::from_secs(4), jitter_percent: 20 };
/// The pauses are this many times as long if the peer answers, since each attempt then costs traffic.
const REFUSAL_FACTOR: u32 = 8;

/// Why the last offer to a peer was refused.
type LastRefusal = Arc<Mutex<Option<String>>>;

/// The tasks that offer links, one for each peer with `dial = "out"`.
#[derive(Default)]
pub(super) struct Offers(Mutex<OffersState>);

#[derive(Default)]
struct OffersState {
    /// `None` unless the site is running.
    tasks: Option<Tasks>,
    running: SmallMap<ClusterId, RunningOffers>,
    /// Accepts offers before the site has opened its trees.
    early_server: Option<Server>,
}

struct RunningOffers {
    settings: Peer,
    refusal: LastRefusal,
    _stop: DropGuard,
}

impl Offers {
    pub(super) fn run_with(&self, tasks: &Tasks) {
        self.0.lock().tasks = Some(tasks.clone());
    }

    /// Stops offering links to a peer. Those in use stay.
    pub(super) fn end(&self, peer: &ClusterId) {
        self.0.lock().running.remove(peer);
    }

    pub(super) fn end_all(&self) {
        *self.0.lock() = OffersState::default();
    }

    /// Shows the incoming links of a peer as refused while it refuses the offers that would carry them.
    pub(super) fn add_status(&self, links: &mut [PeerStatus]) {
        for (peer, offers) in &self.0.lock().running {
            let Some(reason) = offers.refusal.lock().clone() else { continue };
            for link in links.iter_mut().filter(|link| link.id == peer.as_str()) {
                if link.direction == Direction::Receive && link.state == PeerState::Connecting {
                    (link.state, link.reason) = (PeerState::Refused, Some(reason.clone()));
                }
            }
        }
    }
}

impl Links {
    /// Tells the receiving side which peers may offer links.
    pub(super) fn expect_offers(&self, server: &Server) {
        let expected = self.offering_peers(self.state.lock().roll.peers().map(|(_, peer)| peer));
        server.expect_offers(expected);
    }

    fn offering_peers<'a>(
        &self,
        peers: impl Iterator<Item = &'a Peer> + Clone,
    ) -> SmallMap<ClusterId, OfferingPeer> {
        let (mut names, has_certificate) = (certificate_names(peers.clone()), self.certificate().is_some());
        let describe = |peer: &Peer| {
            let id = ClusterId::new(&peer.id).ok()?;
            let (names, links) = (names.remove(&id)?, self.transports.offered_by(peer).links);
            Some((
                id,
                OfferingPeer { names, needs_certificate: peer.proves_its_name(has_certificate), links },
            ))
        };
        peers.filter(|peer| peer.dial == Dial::In).filter_map(describe).collect()
    }

    /// Lets a site that is still starting reach those of `peers` that dial in, in order to ask them about its lost trees.
    /// [`end_early_offers`](Self::end_early_offers) must follow before it listens for all links.
    pub(in crate::cluster) async fn accept_early_offers(
        &self,
        tasks: &Tasks,
        peers: &[Peer],
    ) -> Result<(), Error> {
        let (expected, running) =
            (self.offering_peers(peers.iter()), self.offers.0.lock().early_server.clone());
        if let Some(server) = running {
            server.expect_offers(expected);
        } else if !expected.is_empty()
            && let Some(listener) = self.transports.listen(&Vec::from_iter(peers)).await?
        {
            let config = ServerConfig {
                cluster: self.context.id.clone(),
                boot: self.boot,
                news: RetrySignal::default(),
            };
            let server = Server::spawn(tasks, listener, config);
            server.accept_only_offers();
            server.expect_offers(expected);
            self.offers.0.lock().early_server = Some(server);
            // The peers that are online call within their longest pause.
            sleep(BACKOFF.most).await;
        }
        Ok(())
    }

    pub(in crate::cluster) async fn end_early_offers(&self) {
        let server = self.offers.0.lock().early_server.take();
        if let Some(server) = server {
            server.stop().await;
        }
    }

    /// Makes the tasks that offer links follow the settings. A paused or sealed peer gets offers too, so that it learns of its refusal
    /// as any other peer would.
    pub(super) fn start_offers(&self) {
        let Some(server) = self.server() else { return };
        self.expect_offers(&server);
        let (state, mut offers) = (self.state.lock(), self.offers.0.lock());
        let Some(tasks) = offers.tasks.clone() else { return };
        offers.running.retain(|id, running| state.roll.peer(id).is_ok_and(|peer| *peer == running.settings));
        for (id, peer) in state.roll.peers().filter(|(_, peer)| peer.dial == Dial::Out) {
            let names = certificate_names(state.roll.peers().map(|(_, peer)| peer)).remove(id);
            let (Some(transport), Some(url), Some(names), false) =
                (self.transports.of(peer), peer.url.clone(), names, offers.running.contains_key(id))
            else {
                continue;
            };
            let offerer = Offerer {
                site: self.context.id.clone(),
                boot: self.boot,
                server: server.clone(),
                transport,
                target: DialTarget { peer: id.clone(), url },
                settings: peer.clone(),
                names,
                news: self.news.clone(),
                refusal: LastRefusal::default(),
                inbox: self.hub_inbox.clone(),
                tasks: tasks.clone(),
            };
            let (stop, random) = (CancellationToken::new(), self.context.random.fork());
            let running = RunningOffers {
                settings: peer.clone(),
                refusal: offerer.refusal.clone(),
                _stop: stop.clone().drop_guard(),
            };
            offers.running.insert(id.clone(), running);
            tasks.spawn_until_stopped(format!("offers to {id}"), async move {
                stop.run_until_cancelled(offerer.run(&random)).await;
            });
        }
    }
}

impl Links {
    /// Checks that a hub answers at one of the addresses in `settings`, and would be accepted there next to all wanted `hubs`.
    pub(in crate::cluster) async fn probe_hub(&self, settings: &Peer, hubs: &[Peer]) -> Result<(), Error> {
        let (peer, single) =
            (ClusterId::new(&settings.id)?, Peer { other_urls: Vec::new(), ..settings.clone() });
        let (names, mut failures) = (certificate_names(hubs.iter()).remove(&peer), Vec::new());
        let (transport, names) = self.transports.of(&single).zip(names).ok_or_else(Error::shutting_down)?;
        let own_uri = CertificateNames::uri(&peer);
        // The host of a wrong address would be accepted as the name of whichever site runs there.
        let is_other_site = |uri: &&String| {
            uri.starts_with(own_uri.strip_suffix(peer.as_str()).unwrap_or_default()) && **uri != own_uri
        };
        for url in Vec::from_iter(settings.url.iter().chain(&settings.other_urls)) {
            let target = DialTarget { peer: peer.clone(), url: url.clone() };
            let link = dial_hub(transport.as_ref(), &target, settings, &names).await;
            let uris =
                link.map(|link| link.receiver.identity().map(|it| it.uris.clone()).unwrap_or_default());
            match uris
                .as_ref()
                .map(|uris| uris.iter().find(is_other_site).filter(|_| !uris.contains(&own_uri)))
            {
                Ok(Some(other)) if settings.certificate.is_none() => {
                    failures.push(format!("{url} is {other}"))
                }
                Ok(_) => return Ok(()),
                Err(error) => failures.push(error.to_string()),
            }
        }
        Err(Error::new(ErrorKind::Unavailable, failures.join("; ")))
    }
}

/// Opens a link, and checks who has answered.
async fn dial_hub(
    transport: &dyn Transport,
    target: &DialTarget,
    settings: &Peer,
    names: &CertificateNames,
) -> Result<Link, OfferError> {
    let link = transport.dial(target).await?;
    let needs_proof = settings.uses_tls() && transport.identity().is_some();
    if link.receiver.identity().map_or(!needs_proof, |identity| names.proven_by(identity)) {
        return Ok(link);
    }
    let DialTarget { peer, url } = target;
    let detail = format!("the server at {url} is not accepted as {peer}: its certificate lacks {names}");
    let kind = RefusalKind::WrongCertificate.name().to_owned();
    Err(OfferError::Refused(wire::Refusal { kind, detail, retry: true }))
}

/// Keeps one link parked at a peer.
struct Offerer {
    site: ClusterId,
    boot: BootId,
    server: Server,
    transport: Arc<dyn Transport>,
    target: DialTarget,
    settings: Peer,
    names: CertificateNames,
    news: RetrySignal,
    refusal: LastRefusal,
    inbox: Arc<HubInbox>,
    tasks: Tasks,
}

impl Offerer {
    async fn run(&self, random: &Random) {
        let mut backoff = Backoff::new(BACKOFF);
        loop {
            let began = Instant::now();
            let Err(error) = self.offer_one(backoff.failures() > 0).await else {
                backoff.reset();
                continue;
            };
            tracing::debug!(peer = %self.target.peer, %error, "cannot offer a link");
            self.inbox.disconnect(&self.target.peer);
            *self.refusal.lock() = match &error {
                OfferError::Refused(refusal) => self.describe(refusal),
                // `expect_every` excuses an outage, but not a proxy that forbids the link.
                OfferError::Link(error) => (error.kind() == LinkErrorKind::Config).then(|| error.to_string()),
            };
            let is_unreachable =
                matches!(error, OfferError::Link(error) if error.kind() == LinkErrorKind::Unreachable);
            // A link that was parked for a while has shown that the line works.
            if began.elapsed() > BACKOFF.most * REFUSAL_FACTOR {
                backoff.reset();
            }
            sleep(backoff.failed(random) * if is_unreachable { 1 } else { REFUSAL_FACTOR }).await;
        }
    }

    /// Offers a link, and returns once the peer uses it, its connection is outdated, or this site has a new report.
    async fn offer_one(&self, follows_failure: bool) -> Result<(), OfferError> {
        let (peer, round_trip) = (self.target.peer.clone(), self.transport.round_trip());
        let mut link = dial_hub(self.transport.as_ref(), &self.target, &self.settings, &self.names).await?;
        let (mut reports, is_hub) = (self.inbox.follow_report(), self.settings.is_hub_of(self.site.as_str()));
        let report = if is_hub { reports.get_and_mark_seen() } else { EdgeReport::for_other_peers() };
        let message = offer(&mut link, &self.site, self.boot, report.to_bytes(), round_trip).await?;
        *self.refusal.lock() = None;
        if follows_failure {
            self.news.tell_of(&peer);
        }
        self.inbox.deliver(&peer, message).await;
        let server = self.server.clone();
        let mut parked = Box::pin(async move {
            let used: Result<_, LinkError> = await_use(link, &peer, round_trip).await;
            used.map(|link| link.into_iter().for_each(|link| server.serve_offered(link)))
        });
        tokio::select! { biased;
            used = &mut parked => return Ok(used?),
            () = reports.changed(), if is_hub => {}
        }
        // The peer may take this link until the next offer replaces it.
        self.tasks
            .spawn_until_stopped("a replaced offer", async move { _ = timeout(BACKOFF.most, parked).await });
        Ok(())
    }

    /// Returns the reason to show for a refusal, or `None` if this site's own links get the same one.
    fn describe(&self, refusal: &wire::Refusal) -> Option<String> {
        let peer = &self.target.peer;
        match RefusalKind::from_name(&refusal.kind) {
            // Release 0.5 and earlier take an offer for an invalid comparison.
            Some(RefusalKind::Malformed) => {
                Some(format!("{}: {}", RefusalKind::Protocol.name(), upgrade_advice(&self.site, peer)))
            }
            Some(RefusalKind::UnknownPeer | RefusalKind::Sealed) if self.settings.sends() => None,
            _ => Some(format!("{}: {}", refusal.kind, refusal.detail)),
        }
    }
}
