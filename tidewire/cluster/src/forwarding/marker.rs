//! [`Forwarded`]: the header that marks a request from another node.
//!
//! Any client can send this header, so it must only ever restrict what the receiving node does.

use axum::http::{HeaderName, HeaderValue};

/// The request header that holds a [`Forwarded`].
pub const FORWARDED: HeaderName = HeaderName::from_static("tidewire-forwarded");
/// The response header with the URL of the node that has answered a forwarded request.
pub const OWNER: HeaderName = HeaderName::from_static("tidewire-owner");

/// The last word of the header if `needs_token` is set.
const NEEDS_TOKEN: &str = "token";

/// The contents of the header, such as `1 eu-west` or `2 eu-events token`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forwarded {
    /// How often the request has been forwarded.
    pub hops: u8,
    /// The cluster for whose owner the request is meant. An address can pass to a node of another cluster.
    pub cluster: String,
    /// Whether the sender has left part of the token check to the owner, which must then require tokens too.
    pub needs_token: bool,
}

impl Forwarded {
    pub fn parse(value: &HeaderValue) -> Option<Self> {
        let mut words = value.to_str().ok()?.split(' ');
        let (hops, cluster) = (words.next()?.parse().ok()?, words.next()?.to_owned());
        Some(Self { hops, cluster, needs_token: words.any(|word| word == NEEDS_TOKEN) })
    }

    pub fn to_header(&self) -> HeaderValue {
        let mut text = format!("{} {}", self.hops, self.cluster);
        if self.needs_token {
            text = format!("{text} {NEEDS_TOKEN}");
        }
        HeaderValue::try_from(text).expect("a cluster ID is plain ASCII")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_survives_a_round_trip_and_rejects_nonsense() {
        for needs_token in [false, true] {
            let marker = Forwarded { hops: 2, cluster: "token".to_owned(), needs_token };
            assert_eq!(Forwarded::parse(&marker.to_header()), Some(marker));
        }
        for text in ["", "1", "eu 1", "-1 eu", "256 eu"] {
            assert_eq!(Forwarded::parse(&HeaderValue::from_static(text)), None, "{text}");
        }
    }
}
