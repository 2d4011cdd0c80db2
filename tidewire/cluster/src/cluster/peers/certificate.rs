//! Determines which certificate identifies each peer, and reports when this site's certificate expires.

use std::sync::Arc;

use tidewire_applier::Server;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::latest::Latest;

use super::links::Links;
use crate::cluster::certificates::{expiry_phrase, seconds_left};
#[cfg(any(feature = "grpc", feature = "server"))]
use crate::config::Dial;
use crate::config::{Peer, certificate_names, mistakable};
use crate::status::causes::site as causes;
use crate::status::{HealthProblem, ProblemSubject};

impl Links {
    /// Tells the receiving side and the shippers which certificate names identify each peer. The names of one peer
    /// depend on the other peers.
    pub(super) fn expect_certificates(&self, server: &Server) {
        self.expect_offers(server);
        let (mut state, asks) = (self.state.lock(), self.certificate().is_some());
        let names = certificate_names(state.roll.peers().map(|(_, peer)| peer));
        for (id, names) in names {
            let is_required = state.roll.peer(&id).is_ok_and(|peer| peer.proves_its_name(asks));
            server.expect_certificate(&id, names.clone(), is_required);
            state.proofs.entry(id).or_insert_with(|| Arc::new(Latest::new(names.clone()))).set(names);
        }
    }

    /// Checks that no certificate could identify both `peer` and another peer.
    pub(super) fn check_names(&self, peer: &Peer) -> Result<(), Error> {
        let state = self.state.lock();
        let others = state.roll.peers().map(|(_, peer)| peer).filter(|other| other.id != peer.id);
        let is_new = |id: &ClusterId| id.as_str() == peer.id;
        let pairs = mistakable(others.chain([peer]));
        match pairs.into_iter().find(|pair| is_new(&pair.one) || is_new(&pair.other)) {
            Some(pair) => Err(Error::new(ErrorKind::Invalid, pair.to_string())),
            None => Ok(()),
        }
    }

    /// Returns how long the certificate is still valid: 0 once it has expired, and `None` without one.
    pub(in crate::cluster) fn certificate_seconds_left(&self) -> Option<u64> {
        Some(seconds_left(self.certificate()?.expires_ms, self.context.wall.now_millis()))
    }

    /// Returns a health problem if the certificate has expired or expires soon.
    pub(in crate::cluster) fn certificate_trouble(&self) -> Option<HealthProblem> {
        let left = self.certificate_seconds_left()?;
        let consequence = if left == 0 { ", so peers reject its links" } else { "" };
        let expiry = format!("{}{consequence}", expiry_phrase(left)?);
        Some(causes::OWN_CERTIFICATE_EXPIRING.problem(ProblemSubject::site(), &[("expiry", &expiry)]))
    }

    /// Whether this site presents its certificate as a client.
    #[cfg(any(feature = "grpc", feature = "server"))]
    pub(in crate::cluster) fn dials_with_tls(&self) -> bool {
        self.state
            .lock()
            .roll
            .peers()
            .any(|(_, peer)| (peer.send || peer.dial == Dial::Out) && peer.uses_tls())
    }

    /// Whether this site expects to present its certificate as a server.
    #[cfg(any(feature = "grpc", feature = "server"))]
    pub(in crate::cluster) fn is_dialled_with_tls(&self) -> bool {
        self.state.lock().roll.peers().any(|(_, peer)| match peer.dial {
            Dial::In => true,
            Dial::Out => false,
            Dial::Both => peer.receive && (peer.uses_tls() || peer.url.is_none() && peer.mailbox.is_none()),
        })
    }
}
