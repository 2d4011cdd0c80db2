//! [`SeedFront`]: the validated first message of a seed. Does no I/O.

use bytes::Bytes;
use tidewire_core::id::{ClusterId, Incarnation, TreeTag};
use tidewire_core::limits::MAX_KNOWN_CLUSTERS;
use tidewire_core::transport::marks::decode_vector;
use tidewire_core::transport::wire;
use tidewire_core::tree::SeedPartners;

use crate::protocol::refusal::Refusal;
use crate::protocol::session::malformed;

/// The header of a seed.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeedFront {
    /// The origins that it may name.
    pub(crate) origins: Vec<(ClusterId, Incarnation)>,
    /// The writes that the seed covers but lacks even though they were not deleted, as listed by the peer's tree.
    pub(crate) dropped: Bytes,
    pub(crate) cross_tree: bool,
    /// Whether the sender wants it to replace the copy.
    pub(crate) replaces: bool,
    pub(crate) partners: SeedPartners,
    /// The token of the interrupted seed that this one continues, or empty.
    pub(crate) resume_token: Bytes,
    /// The average size of the ranges of a seed by difference, or 0.
    pub(crate) range_bytes: u32,
}

impl SeedFront {
    pub(crate) fn parse(begin: &wire::SnapshotBegin) -> Result<Self, Refusal> {
        if begin.origins.len() > MAX_KNOWN_CLUSTERS {
            return Err(malformed("the snapshot lists too many origins"));
        }
        if begin.partner_trees.len() > SeedPartners::MAX_TREES {
            return Err(malformed("the snapshot lists too many trees"));
        }
        let name = |origin: &wire::ForwardedOrigin| {
            let name = ClusterId::new(&origin.name).map_err(malformed)?;
            Ok((name, Incarnation::new(origin.incarnation)))
        };
        let origins = begin.origins.iter().map(name).collect::<Result<Vec<_>, Refusal>>()?;
        let sent = decode_vector(&begin.partially_seeded).map_err(malformed)?;
        // The tree learns only the listed origins, so it would never catch up with any other.
        let listed = sent.iter().filter(|(origin, _)| origins.iter().any(|(name, _)| name.tag() == *origin));
        let trees = begin.partner_trees.iter().copied().map(TreeTag::new).collect();
        let partners = SeedPartners { trees, partially_seeded: listed.collect() };
        let (dropped, resume_token) = (begin.dropped.clone(), begin.resume_token.clone());
        Ok(Self {
            origins,
            dropped,
            cross_tree: begin.cross_tree,
            replaces: begin.replaces,
            partners,
            resume_token,
            range_bytes: begin.range_bytes,
        })
    }
}
