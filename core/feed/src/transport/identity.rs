//! [`PeerIdentity`] holds the names that the remote end of a link has proven, and [`CertificateNames`] decides whether
//! they authenticate a site. Neither does I/O.

use std::fmt;
use std::net::IpAddr;

use crate::id::ClusterId;

/// The contents of a peer's certificate. The transport has verified its issuer and that it is currently valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerIdentity {
    /// The URI names in the certificate, such as `tidewire://cluster/us-east`.
    pub uris: Vec<String>,
    /// The DNS names in the certificate.
    pub dns_names: Vec<String>,
    /// When the certificate expires, in milliseconds since 1970.
    pub expires_ms: u64,
    /// The configured name of the link's transport, if that transport does not authenticate peers. A site with several
    /// transports sets this field. Transports themselves must not set it.
    pub transport: Option<String>,
}

impl fmt::Display for PeerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> =
            self.uris.iter().chain(&self.dns_names).map(|name| format!("{name:?}")).collect();
        f.write_str(if names.is_empty() { "no name" } else { "" })?;
        f.write_str(&names.join(", "))?;
        self.transport.as_ref().map_or(Ok(()), |transport| write!(f, " (over the transport {transport:?})"))
    }
}

/// The names that authenticate a site. Its certificate must contain at least one of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateNames {
    names: Vec<String>,
    /// A transport over which the site is trusted without a certificate.
    transport: Option<String>,
}

impl CertificateNames {
    /// Returns the URI that names a site in a certificate: `tidewire://cluster/ID`.
    pub fn uri(cluster: &ClusterId) -> String {
        format!("tidewire://cluster/{cluster}")
    }

    /// Returns the accepted names for a site.
    ///
    /// If `certificate` is given, as a URI or a DNS name, it is the only one. Otherwise they are the site's
    /// [`uri`](Self::uri) and the host of `url` as a DNS name. A certificate's common name is never accepted. Neither
    /// is a wildcard, because sites that share it could impersonate each other.
    pub fn of(cluster: &ClusterId, url: Option<&str>, certificate: Option<&str>) -> Self {
        let names = match certificate {
            Some(name) => vec![name.to_owned()],
            None => [Self::uri(cluster)].into_iter().chain(url.and_then(host)).collect(),
        };
        Self { names, transport: None }
    }

    /// Also trusts the site without a certificate on links over `transport`, if that transport does not authenticate
    /// peers.
    #[must_use]
    pub fn or_over(self, transport: Option<&str>) -> Self {
        Self { transport: transport.map(str::to_owned), ..self }
    }

    /// Returns an iterator over the accepted names.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.names.iter().map(String::as_str)
    }

    /// Returns whether `identity` has one of the accepted names or uses the trusted transport.
    pub fn proven_by(&self, identity: &PeerIdentity) -> bool {
        if identity.transport.is_some() && identity.transport == self.transport {
            return true;
        }
        self.names.iter().any(|name| match name.contains("://") {
            true => identity.uris.contains(name),
            false => {
                !name.contains('*') && identity.dns_names.iter().any(|dns| dns.eq_ignore_ascii_case(name))
            }
        })
    }
}

impl fmt::Display for CertificateNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names.join(" or "))?;
        self.transport.as_ref().map_or(Ok(()), |transport| write!(f, " or the transport {transport:?}"))
    }
}

/// The host of `scheme://host:port`, if it is a name.
fn host(url: &str) -> Option<String> {
    let (_, rest) = url.split_once("://")?;
    let (host, _) = rest.rsplit_once(':')?;
    let is_name = !host.is_empty() && !host.starts_with('[') && host.parse::<IpAddr>().is_err();
    is_name.then(|| host.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate(uris: &[&str], dns_names: &[&str]) -> PeerIdentity {
        let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        PeerIdentity { uris: owned(uris), dns_names: owned(dns_names), ..PeerIdentity::default() }
    }

    #[test]
    fn the_name_of_the_cluster_or_its_host_proves_it_and_a_configured_name_alone_does() {
        let b = ClusterId::new("b").expect("a name");
        let (uri, host) = (certificate(&["tidewire://cluster/b"], &[]), certificate(&[], &["B.example"]));
        let of = |url, name| CertificateNames::of(&b, url, name);
        let plain = of(Some("https://b.example:7400"), None);
        assert!(plain.proven_by(&uri) && plain.proven_by(&host));
        assert_eq!(plain.to_string(), "tidewire://cluster/b or b.example");
        for other in [
            certificate(
                &["tidewire://cluster/c", "tidewire://cluster/bb"],
                &["c.example", "example", "*.example"],
            ),
            certificate(&[], &["tidewire://cluster/b"]),
            PeerIdentity::default(),
        ] {
            assert!(!plain.proven_by(&other), "{other}");
        }
        let given = of(Some("https://b.example:7400"), Some("spiffe://corp/b"));
        assert!(given.proven_by(&certificate(&["spiffe://corp/b"], &[])));
        assert!(!given.proven_by(&uri) && !given.proven_by(&host));
        assert!(of(None, Some("other.example")).proven_by(&certificate(&[], &["other.example"])));
    }

    #[test]
    fn a_transport_speaks_only_for_a_cluster_that_may_come_over_it() {
        let b = ClusterId::new("b").expect("a name");
        let over = |name: &str| PeerIdentity { transport: Some(name.to_owned()), ..PeerIdentity::default() };
        let plain = CertificateNames::of(&b, None, None);
        assert!(!plain.proven_by(&over("ship")));
        let ship = plain.clone().or_over(Some("ship"));
        assert!(ship.proven_by(&over("ship")) && !ship.proven_by(&over("mail")));
        assert!(!ship.proven_by(&PeerIdentity::default()), "no name over any other way");
        assert!(ship.proven_by(&certificate(&["tidewire://cluster/b"], &[])));
        assert_eq!(ship.to_string(), "tidewire://cluster/b or the transport \"ship\"");
        assert_eq!(over("ship").to_string(), "no name (over the transport \"ship\")");
        assert_ne!(plain, ship, "sessions begin anew when it changes");
    }

    #[test]
    fn an_address_is_no_name_and_a_wildcard_proves_nobody() {
        let b = ClusterId::new("b").expect("a name");
        for url in ["https://10.0.0.2:7400", "https://[::1]:7400", "https://:7400", "nonsense"] {
            assert_eq!(CertificateNames::of(&b, Some(url), None).to_string(), "tidewire://cluster/b");
        }
        let wild = CertificateNames::of(&b, None, Some("*.example"));
        assert!(!wild.proven_by(&certificate(&[], &["*.example"])));
    }
}
