//! [`Takeovers`]: the streams and consumers that heirs have taken over, which can make a former home's copy late.
//!
//! An heir records a takeover before it makes one. The list travels in each handshake, and every site merges it into its
//! own. A former home therefore hears of the takeover from any site that has the heir's later writes.

use prost::Message;
use tidewire_core::tree::Tree;
use xxhash_rust::xxh3::xxh3_64;

use super::messages::SiteTime;
use super::starts::{offered_bytes, version};

/// The number of takeovers that are remembered. The list must fit into a Hello.
const MAX_TAKEOVERS: usize = 64;

/// The work that one heir has taken over from one site.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(in crate::cluster) struct Takeover {
    /// The time and the heir.
    #[prost(message, required, tag = "1")]
    pub(in crate::cluster) at: SiteTime,
    /// The former home, and the time up to which the heir had its writes.
    #[prost(message, required, tag = "2")]
    pub(in crate::cluster) last_write: SiteTime,
    /// The [`filter_of`] the paths of the streams.
    #[prost(fixed64, tag = "3")]
    pub(in crate::cluster) streams: u64,
    /// The [`filter_of`] the names of the consumers.
    #[prost(fixed64, tag = "4")]
    pub(in crate::cluster) consumers: u64,
}

/// Returns one bit for each name. That keeps a takeover small, and at worst includes work that was not taken over.
pub(in crate::cluster) fn filter_of<'n>(names: impl IntoIterator<Item = &'n str>) -> u64 {
    names.into_iter().fold(0, |filter, name| filter | (1 << (xxh3_64(name.as_bytes()) % 64)))
}

impl Takeover {
    pub(in crate::cluster) fn includes(&self, other: &Self) -> bool {
        (self.at.origin, self.last_write) == (other.at.origin, other.last_write)
            && other.streams & !self.streams == 0
            && other.consumers & !self.consumers == 0
    }

    /// Returns whether the former home's copy, `tree`, has changed the inherited work since the heir took it over.
    pub(in crate::cluster) fn conflicts_with(&self, tree: &Tree) -> bool {
        let (at, last_write) = (version(&self.at), version(&self.last_write));
        // A copy that has followed the heir under an older release has been merged already.
        if tree.frontier().get(at.origin) > at.hlc {
            return false;
        }
        let has_stream = |path: &str| self.streams & filter_of([path]) != 0;
        let has_consumer = |name: &str| self.consumers & filter_of([name]) != 0;
        tree.stream_admin().has_removed_inherited_items(last_write, &has_stream)
            || tree.consumer_admin().has_effects_that_heir_repeats(last_write, &has_consumer)
    }
}

/// The latest takeovers, oldest first. In an offer, this field follows those of the starts.
#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::cluster) struct Takeovers {
    #[prost(message, repeated, tag = "4")]
    pub(in crate::cluster) list: Vec<Takeover>,
}

impl Takeovers {
    pub(in crate::cluster) fn from_offer(offer: &str) -> Option<Self> {
        Self::decode(&offered_bytes(offer)?[..]).ok()
    }

    pub(in crate::cluster) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(in crate::cluster) fn merged(&self, others: &[Takeover]) -> Self {
        let mut list = [&self.list[..], others].concat();
        list.sort_unstable();
        list.dedup();
        list.drain(..list.len().saturating_sub(MAX_TAKEOVERS));
        Self { list }
    }

    /// Returns whether the heir of `takeover` was itself replaced by the former home, later. Two sites that have given each
    /// other up must not both be late, or neither could rejoin.
    pub(in crate::cluster) fn has_reversed(&self, takeover: &Takeover) -> bool {
        let reversed = (takeover.last_write.origin, takeover.at.origin);
        self.list.iter().any(|it| (it.at.origin, it.last_write.origin) == reversed && it.at > takeover.at)
    }
}
