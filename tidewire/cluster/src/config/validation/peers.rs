//! Checks a peer, whether it comes from the file or from an admin command, and finds its certificate names.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use tidewire_connectors::settings::urls::proxy_problem;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::limits::{MAX_KNOWN_CLUSTERS, MAX_PEERS};
use tidewire_core::record::Interest;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::CertificateNames;

use crate::config::declaration::DeclaredSettings;
use crate::config::{Dial, Forward, MAILBOX_TRANSPORT, Peer};

impl Peer {
    /// The settings that are out of bounds or contradict each other, as pairs of key and message.
    pub(super) fn conflicts(&self) -> Vec<(&'static str, String)> {
        let mut problems: Vec<_> =
            self.violations().into_iter().map(|violation| (violation.key, violation.message)).collect();
        problems.extend(self.mailbox_conflicts());
        match (self.dial, &self.url) {
            _ if self.mailbox.is_some() => {}
            (Dial::In, Some(_)) => {
                let message = "is never dialled with dial = \"in\"; remove one of the two settings";
                problems.push(("url", message.to_owned()));
            }
            (Dial::Out, None) => {
                let message = format!("is missing; dial = \"out\" needs the address of {:?}", self.id);
                problems.push(("url", message));
            }
            (Dial::Both, None) if self.send => {
                let message = format!(
                    "is missing; give the address of {:?}, or write send = false to only receive from it",
                    self.id
                );
                problems.push(("url", message));
            }
            _ => {}
        }
        if self.forward == Forward::Always && !self.send {
            let message = "nothing is sent to this peer, so nothing can be forwarded; write send = true, or forward = \
                false";
            problems.push(("forward", message.to_owned()));
        }
        if self.certificate.as_ref().is_some_and(|name| name.is_empty() || name.contains('*')) {
            let message = "must be one URI or DNS name; a wildcard would let sites impersonate each other";
            problems.push(("certificate", message.to_owned()));
        }
        let is_plain = self.url.as_deref().is_some_and(|url| url.starts_with("http://"));
        if !self.other_urls.is_empty() && self.url.is_none() {
            problems.push(("other_urls", "needs url; move the first address there".to_owned()));
        }
        // Otherwise a link that is meant to be encrypted could fall back to plaintext.
        if self.own_other_urls().any(|other| other.starts_with("https://") != self.uses_tls()) {
            problems.push((
                "other_urls",
                "must use the same scheme as url, either https:// or http://".to_owned(),
            ));
        }
        if self.certificate.is_some() && self.transport.is_none() && is_plain {
            let message = "is checked only with TLS; use https:// in url, or remove this setting";
            problems.push(("certificate", message.to_owned()));
        }
        problems.extend(self.proxy_problem().map(|problem| ("proxy", problem.to_owned())));
        let mut seen = BTreeSet::new();
        for right in self.rights.iter().filter(|right| !seen.insert(&right.tree)) {
            problems.push(("rights", format!("names tree {:?} twice; name each tree once", right.tree)));
        }
        problems.extend(self.prefix_problems().map(|problem| ("read_prefixes", problem)));
        if !self.send && !self.receive {
            let message =
                "nothing is sent to this peer or received from it; set send = true, or remove the peer";
            problems.push(("receive", message.to_owned()));
        }
        problems
    }

    fn proxy_problem(&self) -> Option<&'static str> {
        let proxy = self.proxy.as_deref()?;
        if self.own_url().is_none() {
            return Some("applies only to a peer with a url on the built-in transport; remove it");
        }
        proxy_problem(proxy)
    }

    /// Returns one message for each tree whose `read_prefixes` are invalid.
    fn prefix_problems(&self) -> impl Iterator<Item = String> {
        self.read_prefixes.iter().filter_map(|(tree, prefixes)| {
            if prefixes.is_empty() || prefixes.iter().any(String::is_empty) {
                return Some(format!(
                    "tree {tree:?} needs at least one prefix, and none may be empty; to allow all keys, remove the \
                     entry, and to allow none, set read = false in rights"
                ));
            }
            Interest::new(prefixes.iter().cloned()).err().map(|error| format!("tree {tree:?}: {error}"))
        })
    }

    /// Whether the peer must authenticate to connect. `has_certificate` says whether this site has a certificate.
    pub(crate) fn proves_its_name(&self, has_certificate: bool) -> bool {
        // A link over a named transport always carries a proof, at least the transport's name. A link without a proof
        // is plaintext gRPC.
        let is_elsewhere = self.transport.is_some();
        let is_named = self.certificate.is_some() && (has_certificate || is_elsewhere);
        // Otherwise anyone who can reach the gRPC port could pose as a mailbox peer without knowing its secret.
        // A peer that dials in has no URL that could ask for TLS, and anyone who poses as it is sent its trees.
        let is_secured = self.uses_tls() || is_elsewhere || self.dial == Dial::In;
        self.mailbox.is_some() || is_named || has_certificate && is_secured
    }

    /// Returns the peer's URL if it uses the built-in transport.
    pub(super) fn own_url(&self) -> Option<&str> {
        self.url.as_deref().filter(|_| self.transport.is_none())
    }

    /// Returns the peer's further URLs if it has a URL and uses the built-in transport.
    pub(super) fn own_other_urls(&self) -> impl Iterator<Item = &str> {
        self.other_urls.iter().map(String::as_str).filter(|_| self.own_url().is_some())
    }

    /// Returns one line for each rule that the peer breaks. The URL is checked only if `dials_urls` is set.
    pub(crate) fn problems(&self, cluster: &ClusterId, dials_urls: bool) -> Vec<String> {
        let mut problems: Vec<String> =
            self.conflicts().into_iter().map(|(key, message)| format!("{key}: {message}")).collect();
        let name = ClusterId::new(&self.id).map(drop);
        let trees = self.trees.iter().chain(self.rights.iter().map(|right| &right.tree));
        let trees = trees.chain(self.read_prefixes.keys()).map(|tree| TreeName::new(tree).map(drop));
        problems
            .extend([name].into_iter().chain(trees).filter_map(|checked| Some(checked.err()?.to_string())));
        if self.id == cluster.as_str() {
            problems.push(format!("{:?} is this site's own id; use the id of the other site", self.id));
        }
        let urls = self.own_url().into_iter().chain(self.own_other_urls()).filter(|_| dials_urls);
        problems.extend(urls.filter_map(|url| url_host(url).err()));
        problems
    }
}

/// Returns the certificate names that authenticate each peer, by ID. The host in a peer's URL is one of them unless
/// another peer has the same host. A peer with a custom transport is trusted over that transport, unless its
/// `certificate` is set.
pub(crate) fn certificate_names<'a>(
    peers: impl Iterator<Item = &'a Peer> + Clone,
) -> SmallMap<ClusterId, CertificateNames> {
    let host = |peer: &Peer| peer.own_url().and_then(|url| url_host(url).ok()).map(str::to_lowercase);
    let mut hosts = SmallMap::new();
    for host in peers.clone().filter_map(host) {
        *hosts.entry(host).or_insert(0) += 1;
    }
    let named = peers.filter_map(|peer| {
        let is_shared = host(peer).is_some_and(|host| hosts[&host] > 1);
        let (id, url) = (ClusterId::new(&peer.id).ok()?, peer.own_url().filter(|_| !is_shared));
        let names = CertificateNames::of(&id, url, peer.certificate.as_deref());
        let transport = peer.transport.as_deref().filter(|_| peer.certificate.is_none());
        Some((id, names.or_over(peer.mailbox.as_ref().map(|_| MAILBOX_TRANSPORT).or(transport))))
    });
    named.collect()
}

/// Says which limit these peers exceed: that for a site, or that for the sites of one tree. Edge sites that only read a tree
/// do not count for it.
pub(crate) fn crowding<'a>(peers: impl Iterator<Item = &'a Peer>) -> Option<String> {
    let (mut total, mut in_all_trees, mut by_tree) = (0, 0, BTreeMap::<&str, usize>::new());
    for peer in peers {
        total += 1;
        let Some(trees) = peer.limited_trees() else {
            in_all_trees += 1;
            continue;
        };
        for name in
            trees.into_iter().filter(|name| TreeName::new(name).is_ok_and(|it| !peer.is_edge_reader(&it)))
        {
            *by_tree.entry(name).or_default() += 1;
        }
    }
    let (tree, most) = by_tree.into_iter().max_by_key(|(_, count)| *count).unwrap_or_default();
    if in_all_trees + most >= MAX_KNOWN_CLUSTERS {
        let tree = if most == 0 { "each tree".to_owned() } else { format!("tree {tree}") };
        return Some(format!(
            "{} peers would take part in {tree}; at most {} are allowed, apart from edge sites that only read it",
            in_all_trees + most,
            MAX_KNOWN_CLUSTERS - 1
        ));
    }
    (total > MAX_PEERS)
        .then(|| format!("this site would have {total} peers; at most {MAX_PEERS} are allowed"))
}

/// Two peers that share a certificate name, so that one could impersonate the other.
pub(crate) struct AmbiguousPeers {
    pub(crate) one: ClusterId,
    pub(crate) other: ClusterId,
}

impl fmt::Display for AmbiguousPeers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { one, other } = self;
        write!(
            f,
            "one certificate would authenticate both {one} and {other}; give each a different certificate name"
        )
    }
}

/// Returns all pairs of peers that share a certificate name.
pub(crate) fn mistakable<'a>(peers: impl Iterator<Item = &'a Peer> + Clone) -> Vec<AmbiguousPeers> {
    let (names, mut seen) = (certificate_names(peers), SmallMap::new());
    let mut pairs = Vec::new();
    for (id, names) in &names {
        for name in names.iter() {
            if let Some(other) = seen.insert(name.to_lowercase(), id).filter(|other| *other != id) {
                pairs.push(AmbiguousPeers { one: other.clone(), other: id.clone() });
            }
        }
    }
    pairs
}

/// The host of a peer's `https://host:port`.
pub fn url_host(url: &str) -> Result<&str, String> {
    let form = "allowed: https://HOST:PORT or http://HOST:PORT, such as \"https://us-east.example:7400\"";
    if url.contains('@') {
        return Err(format!("the URL must not contain credentials; {form}"));
    }
    let refused = || format!("{url:?} is not the address of a peer; {form}");
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")).ok_or_else(refused)?;
    let (host, port) = rest.strip_suffix('/').unwrap_or(rest).rsplit_once(':').ok_or_else(refused)?;
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let host_fits = match bracketed {
        Some(address) => address.parse::<IpAddr>().is_ok_and(|address| address.is_ipv6()),
        None => !host.is_empty() && host.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b)),
    };
    let port_fits =
        port.bytes().all(|b| b.is_ascii_digit()) && port.parse::<u16>().is_ok_and(|port| port != 0);
    if host_fits && port_fits { Ok(host) } else { Err(refused()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::MailboxConfig;

    #[test]
    fn a_peer_url_is_a_scheme_a_host_and_a_port() {
        for (url, host) in [
            ("http://127.0.0.1:7400", "127.0.0.1"),
            ("http://us-east.example:7400/", "us-east.example"),
            ("http://[::1]:7400", "[::1]"),
            ("https://us-east.example:7400", "us-east.example"),
        ] {
            assert_eq!(url_host(url).expect(url), host);
        }
        for url in [
            "us-east:7400",
            "http://us-east",
            "http://:7400",
            "http://a:0",
            "http://a:+7",
            "http://a:70000",
            "http://a:1/x",
            "http://[nonsense]:1",
            "http://a b:1",
            "ftp://a:1",
            "https://a",
            "http://user:secret@a:1",
        ] {
            let error = url_host(url).expect_err(url);
            assert!(error.contains("http://HOST:PORT"), "{error}");
            assert!(!error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn a_proxy_needs_a_url_to_dial_and_has_no_password() {
        let (me, direct) = (ClusterId::new("a").expect("a name"), Peer::new("b", "https://b.example:7400"));
        let problems = |peer: &Peer, proxy: &str| {
            Peer { proxy: Some(proxy.to_owned()), ..peer.clone() }.problems(&me, true).concat()
        };
        assert_eq!(problems(&direct, "environment") + &problems(&direct, "http://gate.example:3128"), "");
        for proxy in ["", "gate.example:3128", "socks5://gate.example", "http://me:secret@gate.example"] {
            let problem = problems(&direct, proxy);
            assert!(problem.starts_with("proxy: must be") && !problem.contains("secret"), "{problem}");
        }
        for peer in [Peer::dialling_in("b"), Peer { transport: Some("ship".to_owned()), ..direct.clone() }] {
            assert!(problems(&peer, "environment").contains("applies only"));
        }
        assert_eq!(direct.proxy_or_default(), None);
        assert_eq!(Peer { dial: Dial::Out, ..direct }.proxy_or_default(), Some("environment"));
    }

    #[test]
    fn a_host_proves_a_peer_unless_another_one_has_it_too() {
        let peer = |id: &str, host: &str| Peer::new(id, format!("https://{host}:7400"));
        let peers = [peer("b", "gate.example"), peer("c", "Gate.example"), peer("d", "d.example")];
        let names = certificate_names(peers.iter());
        let proofs: Vec<String> = names.values().map(ToString::to_string).collect();
        assert_eq!(
            proofs,
            ["tidewire://cluster/b", "tidewire://cluster/c", "tidewire://cluster/d or d.example"]
        );
        assert!(mistakable(peers.iter()).is_empty());
    }

    #[test]
    fn a_peer_of_another_transport_has_an_address_of_its_own_and_may_come_over_that_one() {
        let over = |id: &str| Peer {
            transport: Some("ship".to_owned()),
            ..Peer::new(id, "ship://harbour.example:4/berth 7")
        };
        let (me, [b, c]) = (ClusterId::new("a").expect("a name"), ["b", "c"].map(over));
        assert_eq!(b.problems(&me, true), [""; 0]);
        let proven = Peer { certificate: Some("spiffe://c".to_owned()), ..c };
        assert_eq!(proven.problems(&me, true), [""; 0]);
        let peers = [b, proven, Peer::new("d", "https://harbour.example:4")];
        let proofs: Vec<String> = certificate_names(peers.iter()).values().map(ToString::to_string).collect();
        assert_eq!(
            proofs,
            [
                "tidewire://cluster/b or the transport \"ship\"",
                "spiffe://c",
                "tidewire://cluster/d or harbour.example"
            ]
        );
        assert!(mistakable(peers.iter()).is_empty());
    }

    #[test]
    fn a_peer_that_has_to_prove_its_name_still_does_when_it_moves_to_another_transport() {
        let plain = Peer::new("b", "http://b:7400");
        let tls = Peer::new("b", "https://b:7400");
        let moved = Peer { transport: Some("ship".to_owned()), ..tls.clone() };
        let named = Peer { certificate: Some("spiffe://b".to_owned()), ..moved.clone() };
        let proves = |has_certificate| {
            [&plain, &tls, &moved, &named].map(|peer| peer.proves_its_name(has_certificate))
        };
        assert_eq!((proves(true), proves(false)), ([false, true, true, true], [false, false, false, true]));
    }

    #[test]
    fn a_peer_that_dials_in_has_no_url_and_always_proves_its_name() {
        let me = ClusterId::new("hub").expect("a name");
        let shop = Peer::dialling_in("shop");
        assert_eq!(shop.problems(&me, true), [""; 0]);
        assert!(shop.proves_its_name(true) && !shop.proves_its_name(false));
        let mailbox = Some(MailboxConfig { send: Some("out".to_owned()), ..MailboxConfig::new("dir") });
        for (peer, problem) in [
            (Peer { url: Some("http://shop:7400".to_owned()), ..shop.clone() }, "url: is never dialled"),
            (Peer { dial: Dial::Out, send: false, ..shop.clone() }, "url: is missing"),
            (Peer { mailbox, ..shop }, "dial: cannot be combined with mailbox"),
        ] {
            let problems = peer.problems(&me, true);
            assert!(problems.len() == 1 && problems[0].starts_with(problem), "{problems:?}");
        }
    }
}
