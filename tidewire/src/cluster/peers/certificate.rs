//! Determines which certificate identifies each peer, and reports when this site's certificate expires.

use std::sync::Arc;

use tidewire_applier::Server;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::latest::Latest;
use tidewire_core::metrics::Metrics;

use super::links::Links;
use crate::config::{Peer, certificate_names, mistakable};

/// How long before its expiry a certificate is reported as a health problem.
const WARN_SECONDS: u64 = 14 * DAY;
const DAY: u64 = 24 * 3_600;

impl Links {
    /// Tells the receiving side and the shippers which certificate names identify each peer. The names of one peer
    /// depend on the other peers.
    pub(super) fn expect_certificates(&self, server: &Server) {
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

    /// How long the certificate is still valid; 0 once it has expired, None without one.
    fn valid_for_seconds(&self) -> Option<u64> {
        let expires_ms = self.certificate()?.expires_ms;
        Some(expires_ms.saturating_sub(self.wall.now_millis()) / 1_000)
    }

    /// Returns a health reason if the certificate has expired or expires soon.
    pub(in crate::cluster) fn certificate_trouble(&self) -> Option<String> {
        match self.valid_for_seconds()? {
            0 => Some(
                "this site's certificate has expired, so peers reject its links; replace its files".into(),
            ),
            left if left < WARN_SECONDS => {
                Some(format!("this site's certificate expires in {} days; replace its files", left / DAY))
            }
            _ => None,
        }
    }

    /// Brings its gauge up to date.
    pub(in crate::cluster) fn show_certificate(&self, metrics: &Metrics) {
        if let Some(left) = self.valid_for_seconds() {
            let (name, help) =
                ("tidewire_certificate_expires_seconds", "Seconds until the replication certificate expires");
            let gauge = metrics.gauges(name, help).get_or_create(&Vec::new()).clone();
            gauge.set(i64::try_from(left).unwrap_or(i64::MAX));
        }
    }
}
