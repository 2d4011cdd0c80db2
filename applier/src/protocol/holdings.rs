//! [`Holdings`]: a peer's announcement of how many records it has of each origin. Does no I/O.

use tidewire_core::causal::{OriginMarks, Watermarks};
use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::limits::MAX_KNOWN_CLUSTERS;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::wire;

use crate::protocol::refusal::{Refusal, RefusalKind};

/// The maximum number of characters that are kept of a peer's explanation.
const MAX_REASON_CHARS: usize = 1024;

/// The records of one origin that a peer has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Holding {
    pub(crate) name: ClusterId,
    /// The number of offsets that the peer covers. Every site has a prefix of the origin's log, so the site with the
    /// higher number has everything that the other has.
    pub(crate) records: u64,
    /// Whether the peer sends these records over the current session.
    pub(crate) carried: bool,
}

/// A validated announcement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holdings {
    pub(crate) origins: SmallMap<OriginTag, Holding>,
    /// The unacknowledged bytes, as the peer counts them.
    pub(crate) lag_bytes: u64,
    /// The age of the oldest unacknowledged record.
    pub(crate) lag_seconds: u64,
    /// Why the peer cannot forward some origins, or empty.
    pub(crate) left_out: String,
}

impl Holdings {
    /// Validates an announcement. Records of the receiving site `me` are ignored, and an origin counts as carried only
    /// if the handshake allowed it.
    ///
    /// # Errors
    /// Fails if it lists too many origins or an invalid name.
    pub(crate) fn read(
        announced: &wire::Holdings,
        me: OriginTag,
        may_carry: impl Fn(OriginTag) -> bool,
    ) -> Result<Self, Refusal> {
        let malformed = |what: String| Refusal::new(RefusalKind::Malformed, what);
        if announced.origins.len() > MAX_KNOWN_CLUSTERS {
            return Err(malformed("the sender's holdings list too many origins".to_owned()));
        }
        let mut origins = SmallMap::new();
        for origin in &announced.origins {
            let name = ClusterId::new(&origin.name).map_err(|error| malformed(error.to_string()))?;
            let (tag, records) = (name.tag(), origin.records);
            origins.insert(tag, Holding { name, records, carried: origin.carried && may_carry(tag) });
        }
        origins.remove(&me);
        Ok(Self {
            origins,
            lag_bytes: announced.lag_bytes,
            lag_seconds: announced.lag_seconds,
            left_out: announced.left_out.chars().take(MAX_REASON_CHARS).collect(),
        })
    }

    /// Returns the number of records that the peer has of `origin`.
    pub(crate) fn records(&self, origin: OriginTag) -> u64 {
        self.origins.get(&origin).map_or(0, |holding| holding.records)
    }

    /// Returns how many records of each carried origin the peer has beyond `here`.
    pub(crate) fn undelivered(&self, here: &Watermarks) -> impl Iterator<Item = (OriginTag, u64)> {
        let carried = self.origins.iter().filter(|(_, holding)| holding.carried);
        carried
            .map(move |(origin, holding)| (*origin, holding.records.saturating_sub(covered(here, *origin))))
    }
}

/// Returns the number of records of `origin` that this site covers.
pub(crate) fn covered(here: &Watermarks, origin: OriginTag) -> u64 {
    here.origin(origin).map_or(0, OriginMarks::covered)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn announce(names: &[&str]) -> wire::Holdings {
        let holding =
            |name: &&str| wire::OriginHolding { name: (*name).to_owned(), records: 7, carried: true };
        wire::Holdings { origins: names.iter().map(holding).collect(), ..wire::Holdings::default() }
    }

    #[test]
    fn f52_an_announcement_is_checked_against_the_handshake_and_the_limits() {
        let [me, peer, other] = ["me", "peer", "other"].map(|name| ClusterId::new(name).unwrap().tag());
        let read = |announced: &wire::Holdings| Holdings::read(announced, me, |origin| origin == peer);
        let holdings = read(&announce(&["me", "peer", "other"])).unwrap();
        assert_eq!([me, peer, other].map(|origin| holdings.records(origin)), [0, 7, 7]);
        assert_eq!(holdings.undelivered(&Watermarks::default()).collect::<Vec<_>>(), [(peer, 7)]);
        assert!(read(&announce(&["Not a name"])).is_err());
        assert!(read(&announce(&["peer"; MAX_KNOWN_CLUSTERS + 1])).is_err());
        let wordy = wire::Holdings { left_out: "x".repeat(100_000), ..announce(&[]) };
        assert_eq!(read(&wordy).unwrap().left_out.len(), MAX_REASON_CHARS);
    }
}
