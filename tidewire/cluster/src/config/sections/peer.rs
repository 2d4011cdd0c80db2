//! `[[peers]]`: the settings for replication with one other site.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_connectors::settings::urls::PROXY_FROM_ENVIRONMENT;

use super::peer_rights::is_yes;
use crate::config::bounds::{at_least, bytes, minutes, seconds};
use crate::config::declaration::settings;
use crate::config::{ByteSize, Compression, Forward, HumanDuration, MailboxConfig, TreeRight};

/// Which of two sites opens the connections between them. Writes travel in both directions either way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Dial {
    /// Each site dials the other in order to send to it.
    #[default]
    Both,
    /// Only the peer dials, for example because it is behind NAT. It has `Out` for this site.
    In,
    /// Only this site dials. The peer has `In` for this site.
    Out,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands over a reference")]
fn is_both(dial: &Dial) -> bool {
    *dial == Dial::Both
}

settings! {
    /// A `[[peers]]` section: another site that this site replicates with. Sites that are not peers are refused.
    ///
    /// Later versions may add fields, so create it with [`new`](Self::new).
    ///
    /// # Examples
    ///
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::config::{Forward, Peer};
    ///
    /// // Replicate one tree, and relay the writes of other sites to this peer.
    /// let mut peer = Peer::new("us-east", "https://us-east.example:7400").forward(true);
    /// peer.trees = vec!["orders".to_owned()];
    /// assert!(peer.send && peer.receive);
    /// assert_ne!(peer.forward, Forward::Never);
    /// ```
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct Peer {
        #[required]
        /// The cluster.id of the peer.
        pub id: String,
        /// The peer's listen.replication address, as https://HOST:PORT (http:// without TLS). Required unless send =
        /// false, dial = "in" or mailbox is set.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub url: Option<String> = None,
        /// The addresses of the peer's other nodes, which are tried in turn if url does not answer.
        ///
        /// They must have the same scheme as `url`.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub other_urls: Vec<String> = Vec::new(),
        /// Which site opens the connections: "both", "in" if only the peer can dial, or "out" if only this site can.
        ///
        /// Set "out" on a site behind NAT, and "in" on its peer. See docs/guides/shops.md.
        #[serde(skip_serializing_if = "is_both")]
        pub dial: Dial = Dial::Both,
        /// The HTTP proxy through which the peer is dialled: its URL, or "environment" for variables such as HTTPS_PROXY.
        /// Default: "environment" with dial = "out", and otherwise none.
        ///
        /// See docs/operate/certificates.md#proxies.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub proxy: Option<String> = None,
        /// A transport in a custom server to use for this peer. The peer may then connect over it without a
        /// certificate.
        ///
        /// Default: the built-in transport. The transport defines the form of `url`, and may still authenticate the peer.
        /// See docs/connect/transports.md.
        #[setting(listed_after("compression"))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub transport: Option<String> = None,
        /// The name that the peer's certificate must contain. Default: tidewire://cluster/ID, or the host in url.
        ///
        /// It is a URI or a DNS name.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub certificate: Option<String> = None,
        /// If false, this site only receives from the peer.
        pub send: bool = true,
        /// If false, this site only sends to the peer, and nothing waits for the peer's writes.
        pub receive: bool = true,
        /// The trees to replicate with the peer. Default: all trees.
        ///
        /// An empty list is refused.
        #[setting(never_empty("name at least one tree, or remove the peer"))]
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub trees: Vec<String> = Vec::new(),
        /// Which writes from other sites are forwarded to the peer: those that it requests ("on_demand"), all (true) or
        /// none (false).
        ///
        /// Use `true` for sites that have no direct link to each other. See docs/operate/peers.md#relays.
        pub forward: Forward = Forward::OnDemand,
        /// If false, only the peer's own writes are accepted from it. It then cannot seed a tree on this site, unless it has dial = "in".
        #[serde(skip_serializing_if = "is_yes")]
        pub accept_forwarded: bool = true,
        /// The peer's permissions, such as [{ tree = "orders", write = false }]. Unlisted trees are denied. Default:
        /// full access.
        ///
        /// Each tree has one entry, with the flags `read` and `write`. An empty list is refused.
        #[setting(never_empty("to deny everything, list one tree with read = false and write = false"))]
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub rights: Vec<TreeRight> = Vec::new(),
        /// The key prefixes that the peer may read, by tree, such as { orders = ["eu/"] }. Other trees are not limited.
        ///
        /// A tree is not sent to the peer while the peer's `interest` for it is wider.
        /// Each tree may have up to 64 prefixes and 8 KiB. See docs/operate/peers.md#limiting-a-peer-to-key-prefixes.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        pub read_prefixes: BTreeMap<String, Vec<String>> = BTreeMap::new(),
        /// The maximum number of bytes per second sent to the peer, across all trees. "0B" means no limit.
        ///
        /// Pages and seeds count.
        pub rate_limit: ByteSize = bytes(0),
        /// The compression of data sent to the peer: "none", "zstd", or "auto" to compress unless the round trip is
        /// under 2 ms or the data does not shrink.
        pub compression: Compression = Compression::default(),
        /// Replicates without a connection, in place of url. Example: { type = "dir", send = "/media/out", receive =
        /// "/media/in", secret_file = "peer.secret" }. The types are "dir", "kafka" and "store". See docs/connect/mailboxes.md.
        ///
        /// It makes `forward` default to `true`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub mailbox: Option<MailboxConfig> = None,
        /// For a mailbox without receive: how long the log is retained for resending bundles. Default: "7d".
        ///
        /// See docs/connect/mailboxes.md#filling-a-gap.
        #[bounds(at_least(minutes(1)))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub resend_window: Option<HumanDuration> = None,
        /// How long the peer may be away before health is degraded. Default: "1h" for a mailbox, and no absence is
        /// expected of other peers.
        ///
        /// See docs/operate/peers.md#peers-that-are-often-away.
        #[bounds(at_least(seconds(1)))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub expect_every: Option<HumanDuration> = None,
    }
}

impl Peer {
    /// Creates a peer that replicates all trees in both directions, and is forwarded the writes that it requests.
    pub fn new(id: impl Into<String>, url: impl Into<String>) -> Self {
        Self { url: Some(url.into()), ..Self::with_defaults(id.into()) }
    }

    /// Creates a peer like [`new`](Self::new), but one that cannot be dialled. It must have [`Dial::Out`] for this site.
    pub fn dialling_in(id: impl Into<String>) -> Self {
        Self { dial: Dial::In, ..Self::with_defaults(id.into()) }
    }

    /// Returns what to pass to the peer's transport as its URL, or `None` if this site cannot open a link to it.
    pub(crate) fn link_url(&self) -> Option<String> {
        self.url.clone().or_else(|| (self.dial == Dial::In).then(|| format!("offered://{}", self.id)))
    }

    /// Returns `proxy` or its default. A site that only dials out is often on a network that it does not control.
    pub(crate) fn proxy_or_default(&self) -> Option<&str> {
        self.proxy.as_deref().or((self.dial == Dial::Out).then_some(PROXY_FROM_ENVIRONMENT))
    }

    /// Returns the `expect_every` of a peer that is reached over connections.
    pub(crate) fn expected_absence(&self) -> Option<Duration> {
        self.expect_every.filter(|_| self.mailbox.is_none()).map(HumanDuration::get)
    }

    /// Whether the peer is reached over TLS. If so, it must also present a certificate when it connects.
    pub(crate) fn uses_tls(&self) -> bool {
        self.transport.is_none() && self.url.as_deref().is_some_and(|url| url.starts_with("https://"))
    }

    /// Sets whether the writes of other sites are forwarded to this peer.
    #[must_use]
    pub fn forward(self, forward: impl Into<Forward>) -> Self {
        Self { forward: forward.into(), ..self }
    }
}
