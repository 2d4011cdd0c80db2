//! The decoders of a tree's files, for fuzz tests.

use super::read::token::Token;
use super::replication::seed;
use super::snapshot;
use crate::dead_letters::DroppedWrites;
use crate::id::{Hlc, OriginTag, Version};
use crate::testing::Decoder;

/// The decoders for the files that a tree stores in addition to its log, and for the tokens that clients pass between
/// sites.
pub const DECODERS: &[&[Decoder]] = &[snapshot::DECODERS, seed::DECODERS, TOKENS, DROPPED];

const TOKENS: &[Decoder] = &[Decoder {
    name: "token",
    samples: tokens,
    decode: |bytes| {
        let text = std::str::from_utf8(bytes).map_err(|error| error.to_string())?;
        text.parse::<Token>().map(drop).map_err(|error| error.to_string())
    },
    seal: None,
    bytes_per_byte: 64,
    fixed_bytes: 16 * 1024,
}];

const DROPPED: &[Decoder] = &[Decoder {
    name: "dropped-writes",
    samples: dropped,
    decode: |bytes| DroppedWrites::decode(bytes).map(drop).ok_or_else(|| "no list".to_owned()),
    seal: None,
    bytes_per_byte: 64,
    fixed_bytes: 16 * 1024,
}];

/// Returns a sample with writes from two origins and a span.
fn dropped() -> Vec<Vec<u8>> {
    let mut list = DroppedWrites::default();
    for (origin, hlc, key) in [(7, 9, "key"), (7, 10, ""), (8, 9, "another")] {
        list.insert(Version { hlc: Hlc::new(hlc), origin: OriginTag::new(origin) }, key.as_bytes());
    }
    list.insert_span(OriginTag::new(7), Hlc::new(20), Hlc::new(30));
    vec![list.encode().to_vec()]
}

/// Returns an empty token and a token with two origins.
fn tokens() -> Vec<Vec<u8>> {
    let of = |frontier: &[(u64, u64)]| {
        let frontier = frontier.iter().map(|(origin, hlc)| (OriginTag::new(*origin), Hlc::new(*hlc)));
        Token::new(frontier.collect()).to_string().into_bytes()
    };
    vec![of(&[]), of(&[(7, 9), (u64::MAX, 1 << 60)])]
}
