//! Checks that a caller's certificate matches the name in its Hello, and records the callers that fail. Does no I/O.
//!
//! This check runs before the name is used for anything else. A caller that merely claims a peer's name therefore
//! cannot end that peer's sessions or affect its status.

use std::collections::VecDeque;

use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::{CertificateNames, PeerIdentity};
use tokio::time::{Duration, Instant};

use crate::protocol::refusal::{Refusal, RefusalKind};

/// How many callers are remembered.
const REMEMBERED: usize = 16;
/// How long an unknown caller is remembered after its last call.
const UNKNOWN_MEMORY: Duration = Duration::from_mins(10);

/// The names that prove each peer, and whether it may come without a certificate.
#[derive(Debug, Default)]
pub(crate) struct Certificates(SmallMap<ClusterId, (CertificateNames, bool)>);

impl Certificates {
    /// Sets the names that identify a peer and whether it must present a certificate. Returns whether this replaced a
    /// different rule.
    pub(crate) fn expect(&mut self, peer: &ClusterId, names: CertificateNames, required: bool) -> bool {
        let expected = (names, required);
        self.0.insert(peer.clone(), expected.clone()).is_some_and(|before| before != expected)
    }

    /// Removes the certificate rule for a peer.
    pub(crate) fn forget(&mut self, peer: &ClusterId) {
        self.0.remove(peer);
    }

    /// Checks that a caller is who it claims to be. If `all` is set, every caller needs a certificate.
    pub(crate) fn check(
        &self,
        me: &ClusterId,
        peer: &ClusterId,
        identity: Option<&PeerIdentity>,
        all: bool,
    ) -> Result<(), Refusal> {
        match self.0.get(peer) {
            Some((names, required)) => check_identity(me, peer, identity, names, all || *required),
            None => check_identity(me, peer, identity, &CertificateNames::of(peer, None, None), all),
        }
    }
}

/// Checks that `identity` has one of the `names` of `peer`. A caller without an identity passes unless one is `required`.
pub(crate) fn check_identity(
    me: &ClusterId,
    peer: &ClusterId,
    identity: Option<&PeerIdentity>,
    names: &CertificateNames,
    required: bool,
) -> Result<(), Refusal> {
    let refuse = |detail| Err(Refusal::new(RefusalKind::WrongCertificate, detail));
    let Some(identity) = identity else {
        if required {
            return refuse(format!(
                "{me} requires a certificate from {peer}; use an https url for {me} on that site"
            ));
        }
        return Ok(());
    };
    if names.proven_by(identity) {
        return Ok(());
    }
    if let Some(transport) = &identity.transport {
        return refuse(format!(
            "the caller claims to be {peer}, but uses the transport {transport:?}, which does not \
             authenticate names, and {me} expects {names}; on {me}, set transport = {transport:?} for \
             {peer} and do not set certificate"
        ));
    }
    refuse(format!(
        "the caller claims to be {peer}, but its certificate has {identity} and {me} expects {names}; \
         give {peer} a certificate with that name, or set certificate for {peer} on {me}"
    ))
}

/// A caller that was refused because its certificate did not match the name it claimed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedCaller {
    /// The caller's address, without the port.
    pub address: String,
    /// The site that the caller claimed to be.
    pub claimed: ClusterId,
    /// The names in the caller's certificate as human-readable text, or "no certificate".
    pub proven: String,
    /// The number of refused attempts.
    pub count: u64,
}

/// The most recently refused callers, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RefusedCallers(VecDeque<RefusedCaller>);

impl RefusedCallers {
    /// Remembers a caller.
    pub(crate) fn note(&mut self, remote: &str, claimed: &ClusterId, identity: Option<&PeerIdentity>) {
        let address = remote.rsplit_once(':').map_or(remote, |(address, _)| address).to_owned();
        let proven = identity.map_or_else(|| "no certificate".to_owned(), ToString::to_string);
        let is_same = |caller: &RefusedCaller| {
            (&caller.address, &caller.claimed, &caller.proven) == (&address, claimed, &proven)
        };
        let before = self.0.iter().position(is_same).and_then(|index| self.0.remove(index));
        if self.0.len() >= REMEMBERED {
            self.0.pop_front();
        }
        let count = before.map_or(0, |caller| caller.count) + 1;
        self.0.push_back(RefusedCaller { address, claimed: claimed.clone(), proven, count });
    }

    /// All that are remembered.
    pub(crate) fn all(&self) -> Vec<RefusedCaller> {
        self.0.iter().cloned().collect()
    }
}

/// The callers that have proven their name but are not peers, each with its last call, oldest first.
#[derive(Debug, Default)]
pub(crate) struct UnknownCallers(VecDeque<(ClusterId, Instant)>);

impl UnknownCallers {
    /// Remembers a caller if its certificate proves its name. Anybody could claim a name without one.
    pub(crate) fn note(&mut self, claimed: &ClusterId, identity: Option<&PeerIdentity>) {
        if identity.is_some_and(|identity| CertificateNames::of(claimed, None, None).proven_by(identity)) {
            self.forget(claimed);
            if self.0.len() >= REMEMBERED {
                self.0.pop_front();
            }
            self.0.push_back((claimed.clone(), Instant::now()));
        }
    }

    pub(crate) fn forget(&mut self, site: &ClusterId) {
        self.0.retain(|(caller, _)| caller != site);
    }

    pub(crate) fn recent(&self) -> impl Iterator<Item = &ClusterId> {
        self.0.iter().filter(|(_, last)| last.elapsed() < UNKNOWN_MEMORY).map(|(caller, _)| caller)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> ClusterId {
        ClusterId::new(name).expect("a name")
    }

    fn proven(name: &str) -> PeerIdentity {
        PeerIdentity { uris: vec![CertificateNames::uri(&id(name))], ..PeerIdentity::default() }
    }

    #[test]
    fn a_name_is_believed_with_its_certificate_and_without_one_only_where_that_is_allowed() {
        let (me, b) = (id("a"), id("b"));
        let mut certificates = Certificates::default();
        let said = |checked: Result<(), Refusal>| {
            checked.err().map(|refusal| refusal.to_string()).unwrap_or_default()
        };
        for _ in 0..2 {
            assert_eq!(certificates.check(&me, &b, Some(&proven("b")), true), Ok(()));
            let wrong = said(certificates.check(&me, &b, Some(&proven("c")), false));
            assert!(
                wrong.starts_with("wrong_certificate: ") && wrong.contains("tidewire://cluster/c"),
                "{wrong}"
            );
            assert!(!said(certificates.check(&me, &b, None, true)).is_empty());
            assert_eq!(certificates.check(&me, &b, None, false), Ok(()));
            certificates.expect(&b, CertificateNames::of(&b, None, None), false);
        }
        certificates.expect(&b, CertificateNames::of(&b, None, Some("spiffe://b")), true);
        assert!(!said(certificates.check(&me, &b, None, false)).is_empty(), "its url asks for TLS");
        assert!(
            !said(certificates.check(&me, &b, Some(&proven("b")), false)).is_empty(),
            "another name is set"
        );
        certificates.forget(&b);
        assert_eq!(certificates.check(&me, &b, None, false), Ok(()));
    }

    #[test]
    fn only_the_last_unknown_callers_with_a_certificate_are_remembered() {
        let mut unknown = UnknownCallers::default();
        for name in (0..20).chain([7]).map(|number| format!("s{number}")) {
            unknown.note(&id(&name), Some(&proven(&name)));
        }
        unknown.note(&id("unproven"), None);
        let names: Vec<&str> = unknown.recent().map(ClusterId::as_str).collect();
        assert_eq!((names.len(), names[0], names[REMEMBERED - 1]), (REMEMBERED, "s4", "s7"));
    }

    #[test]
    fn the_last_refused_callers_are_remembered_and_counted() {
        let mut refused = RefusedCallers::default();
        for caller in 0..20 {
            refused.note(&format!("10.0.0.{caller}:{}", 1_000 + caller), &id("b"), None);
        }
        refused.note("10.0.0.7:9", &id("b"), None);
        refused.note("10.0.0.7:9", &id("b"), Some(&proven("c")));
        let all = refused.all();
        assert_eq!(all.len(), REMEMBERED);
        let (counted, last) = (&all[REMEMBERED - 2], &all[REMEMBERED - 1]);
        assert_eq!(
            (counted.address.as_str(), counted.count, counted.proven.as_str()),
            ("10.0.0.7", 2, "no certificate")
        );
        assert_eq!((last.count, last.proven.as_str()), (1, "\"tidewire://cluster/c\""));
    }
}
