//! Connects to a peer: dials it, verifies its identity and sends the Hello.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::{ErrorKind, LinkError};
use tidewire_core::id::{ClusterId, Incarnation};
use tidewire_core::record::Interest;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{
    CertificateNames, DialTarget, Link, PeerIdentity, is_older_release, upgrade_advice,
};
use tidewire_core::tree::LogView;
use tokio::time::{Instant, sleep_until, timeout};

use crate::compression::Compression;
use crate::error::ShipError;
use crate::forward::Forward;
use crate::handshake::{self, PeerWelcome};
use crate::read_rights::check_readable;
use crate::reporting;
use crate::settings::Settings;
use crate::sink::{Shipper, ShipperConfig};

/// An attempt to reach a peer takes a few round trips; one that takes longer may hang.
const HANGS_AFTER: Duration = Duration::from_secs(1);
/// The time limit for sending a goodbye.
const FAREWELL: Duration = Duration::from_secs(1);

/// A peer that has answered a Hello, and what that Hello announced.
pub(crate) struct DialedPeer {
    pub(crate) link: Link,
    pub(crate) welcomed: PeerWelcome,
    /// The other origins that this site offered to forward.
    pub(crate) forwarded: Vec<(ClusterId, Incarnation)>,
    /// Which keys are held here.
    pub(crate) interest: Interest,
}

/// Tells the peer why the link is being closed.
pub(crate) async fn close_with(link: Link, welcomed: &PeerWelcome, why: ShipError) -> ShipError {
    say_goodbye(link, welcomed.session.get(), why).await
}

async fn say_goodbye(mut link: Link, session: u64, why: ShipError) -> ShipError {
    // A late copy reports that by itself.
    let is_stuck =
        !matches!(why, ShipError::Ended { .. }) && why.refusal_kind() != Some(RefusalKind::LateCopy);
    let goodbye = Body::Goodbye(wire::Goodbye { reason: why.to_string(), is_stuck });
    let sent = timeout(FAREWELL, async {
        link.sender.send(Frame::new(session, goodbye)).await?;
        link.sender.close().await;
        Ok::<(), LinkError>(())
    });
    // The local status reports the reason even if the peer does not receive it.
    let _unheard = sent.await;
    why
}

impl Shipper {
    /// Connects and sends the Hello. An attempt that started during a network outage may hang for seconds after the
    /// network recovers, so it is restarted if another peer is reached in the meantime.
    pub(crate) async fn handshake(&mut self, log: &Arc<dyn LogView>) -> Result<DialedPeer, ShipError> {
        let other_peer_reached = self.config.news.other_than(self.peer().clone());
        let hangs_at = Instant::now() + self.config.extended(HANGS_AFTER);
        let hangs = async {
            other_peer_reached.await;
            sleep_until(hangs_at).await;
        };
        tokio::select! { biased;
            dialed = self.handshake_once(log) => dialed,
            () = hangs => self.handshake_once(log).await,
        }
    }

    async fn handshake_once(&mut self, log: &Arc<dyn LogView>) -> Result<DialedPeer, ShipError> {
        let (me, peer) = (log.identity(), self.peer().clone());
        let link_error = |error: LinkError| ShipError::Link { peer: peer.clone(), error };
        let mut link = self.config.transport.dial(&self.config.peer).await.map_err(link_error)?;
        check_certificate(&self.config, link.receiver.identity())?;
        let packs = self.config.settings.compression != Compression::None;
        let relays = self.config.forward == Forward::OnDemand;
        let known = (self.config.known_clusters)();
        let interest = log.interest();
        let partial = log.whole().is_none_or(|whole| !whole.includes(&interest));
        let holds = (&interest, partial, log.reported_millis());
        let forwarded = self.forwarded(log);
        let mut hello = handshake::hello(&me, self.config.boot, &known, &forwarded, packs, relays, holds);
        self.offered = log.report_board().map(|board| (board.home_check().generation(), board));
        reporting::offer(&mut hello, log.as_ref());
        if let (Some(Body::Hello(hello)), Forward::Never) = (&mut hello.body, self.config.forward) {
            hello.capabilities.push(wire::LEVELLING.to_owned());
        }
        let Settings { welcome_timeout, .. } = self.config.settings;
        let sent_at = Instant::now();
        let answer = timeout(welcome_timeout, async {
            link.sender.send(hello).await?;
            link.receiver.receive().await
        });
        let answer = match answer.await {
            Ok(answer) => answer.map_err(link_error)?,
            Err(_) => return Err(ShipError::Silent { peer, silence: welcome_timeout }),
        };
        let ended = || ShipError::Ended { peer: peer.clone(), reason: "no reply to the hello".to_owned() };
        let answer = answer.ok_or_else(ended)?;
        // This comes first, so that nothing is concluded or stored from the Welcome of an older release.
        if let Some(Body::Welcome(welcome)) = &answer.body
            && welcome.cluster == peer.as_str()
            && is_older_release(&welcome.capabilities)
        {
            self.board().set_reached(false);
            let (kind, detail) =
                (RefusalKind::Protocol.name().to_owned(), upgrade_advice(&me.cluster, &peer));
            let too_old = ShipError::Refused { peer, kind, detail, retry: false };
            return Err(say_goodbye(link, answer.session, too_old).await);
        }
        let (round_trip, stated_round_trip) = (sent_at.elapsed(), self.config.transport.round_trip());
        let welcomed =
            PeerWelcome { round_trip, stated_round_trip, ..handshake::answer(answer, &peer, &me)? };
        self.board().set_reached(true);
        log.note_peer_support(&peer, &welcomed.features);
        if let Err(too_old) = handshake::check_features(log.as_ref(), &peer, &welcomed.features) {
            return Err(close_with(link, &welcomed, too_old).await);
        }
        if let Err(too_wide) = check_readable(&self.config, &me, &welcomed.interest) {
            return Err(close_with(link, &welcomed, too_wide).await);
        }
        if let Err(late) = self.meet_home(&welcomed).await {
            return Err(close_with(link, &welcomed, late).await);
        }
        Ok(DialedPeer { link, welcomed, forwarded, interest })
    }

    /// Checks this site's copy against the starts of homes that the peer knows.
    async fn meet_home(&mut self, welcomed: &PeerWelcome) -> Result<(), ShipError> {
        let (Some((_, board)), peer) = (self.offered.clone(), self.peer().clone()) else { return Ok(()) };
        match board.home_check().meet(&peer, welcomed.home_offer.as_deref()).await {
            Ok(_) => self.check_same_home(),
            Err(late) if late.kind() == ErrorKind::Conflict => {
                Err(ShipError::Withheld { peer, detail: late.to_string() })
            }
            Err(error) => Err(ShipError::Ended { peer, reason: error.to_string() }),
        }
    }

    /// Fails if a home has started since the Hello. Call this after reading anything, and before sending it.
    pub(crate) fn check_same_home(&self) -> Result<(), ShipError> {
        if self.offered.as_ref().is_none_or(|(then, board)| board.home_check().generation() == *then) {
            return Ok(());
        }
        Err(ShipError::Ended { peer: self.peer().clone(), reason: "the tree has a new home".to_owned() })
    }
}

/// Verifies the server's identity before this site reveals its own.
pub(crate) fn check_certificate(
    config: &ShipperConfig,
    identity: Option<&PeerIdentity>,
) -> Result<(), ShipError> {
    let DialTarget { peer, url } = &config.peer;
    let names = config.settings.certificate.as_ref().map(|names| names.get());
    let names = names.unwrap_or_else(|| CertificateNames::of(peer, Some(url), None));
    let found = match identity {
        Some(identity) if names.proven_by(identity) => return Ok(()),
        Some(identity) => identity.to_string(),
        // A transport without certificates may prove names in a way of its own.
        None if !url.starts_with("https://") || config.transport.identity().is_none() => {
            return Ok(());
        }
        None => "no name".to_owned(),
    };
    let detail = format!(
        "the server at {url} is not accepted as {peer}: its certificate has {found}, but {names} is \
         expected; correct the url, give {peer} a certificate with that name, or set certificate for it here"
    );
    let kind = RefusalKind::WrongCertificate.name().to_owned();
    Err(ShipError::Refused { peer: peer.clone(), kind, detail, retry: true })
}
