//! `[[peers]]`: the settings for replication with one other site.

use super::peer_rights::is_yes;
use crate::config::bounds::bytes;
use crate::config::declaration::settings;
use crate::config::{ByteSize, Compression, Forward, TreeRight};

settings! {
    /// One of `[[peers]]`: a cluster that this one exchanges writes with. A cluster that is not listed is refused.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct Peer {
        #[required]
        /// Required: the other cluster's cluster.id.
        pub id: String,
        /// Its listen.replication, as https://HOST:PORT, or http:// without TLS; may be missing when send =
        /// false.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub url: Option<String> = None,
        /// A transport of your own server; it may then come over that one without a certificate.
        ///
        /// `None` selects the built-in transport.
        #[listed_after(compression)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub transport: Option<String> = None,
        /// The name that its certificate must have; default: tidewire://cluster/ID, or the host of url.
        ///
        /// The name is a URI or a DNS name.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub certificate: Option<String> = None,
        /// false: only receive from it.
        pub send: bool = true,
        /// false: only send to it; nothing waits for writes of it.
        pub receive: bool = true,
        /// The trees to exchange; empty: all.
        pub trees: Vec<String> = Vec::new(),
        /// true: also ship what came from elsewhere, for peers that are not linked with each other;
        /// "on_demand": what the peer asks for.
        ///
        /// A peer's own writes are never forwarded to it.
        pub forward: Forward = Forward::Never,
        /// false: take from it only what it wrote itself; it seeds no tree here.
        #[serde(skip_serializing_if = "is_yes")]
        pub accept_forwarded: bool = true,
        /// [{ tree = "orders", write = false }]: what it may do, and nothing else; none: everything.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub rights: Vec<TreeRight> = Vec::new(),
        /// Bytes of pages a second to it, over all trees; 0B: no limit.
        pub rate_limit: ByteSize = bytes(0),
        /// "auto": packs while the link is slow and pages shrink; "none", "zstd": never, always.
        pub compression: Compression = Compression::default(),
    }
}

impl Peer {
    /// A peer with which all trees are exchanged, both ways.
    pub fn new(id: impl Into<String>, url: impl Into<String>) -> Self {
        Self { url: Some(url.into()), ..Self::with_defaults(id.into()) }
    }

    /// Whether it is reached with TLS: then it is let in with a certificate alone.
    pub(crate) fn uses_tls(&self) -> bool {
        self.transport.is_none() && self.url.as_deref().is_some_and(|url| url.starts_with("https://"))
    }

    /// The same peer, with writes of other clusters sent on to it, or not.
    #[must_use]
    pub fn forward(self, forward: impl Into<Forward>) -> Self {
        Self { forward: forward.into(), ..self }
    }
}
