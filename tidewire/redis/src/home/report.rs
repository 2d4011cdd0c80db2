//! [`Report`]: the header of the replies that a home sends, from which the client's site learns when it may take over.

use bytes::Buf;

use crate::protocol::Protocol;
use crate::session::Session;

/// The state of a moved connection, which `docs/internals/format.md` describes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Report {
    /// The size of the replies that follow.
    pub(super) length: usize,
    /// The total size of the commands that are completely answered after those replies.
    pub(super) answered: u64,
    flags: u64,
}

impl Report {
    pub(super) const BYTES: usize = 24;
    pub(crate) const IN_MULTI: u64 = 1;
    pub(crate) const WATCHING: u64 = 1 << 1;
    pub(crate) const SUBSCRIBED: u64 = 1 << 2;
    pub(crate) const REFUSED_SELECT: u64 = 1 << 3;
    pub(crate) const HAS_WRITTEN: u64 = 1 << 4;
    pub(crate) const RESP3: u64 = 1 << 5;
    /// The state that a new link would not have.
    pub(crate) const STATEFUL: u64 =
        Self::IN_MULTI | Self::WATCHING | Self::SUBSCRIBED | Self::REFUSED_SELECT;

    /// Returns the header for `length` bytes of replies, if the client is on another site.
    pub(crate) fn encode(session: &mut Session, protocol: Protocol, length: usize) -> Option<Vec<u8>> {
        let has_written = session.has_written();
        let origin = session.placement.origin.as_mut()?;
        if std::mem::replace(&mut origin.reported, origin.answered) == origin.answered && length == 0 {
            return None;
        }
        let flags = u64::from(session.queued.is_some()) * Self::IN_MULTI
            + u64::from(session.watches.is_some()) * Self::WATCHING
            + u64::from(session.subscriptions.is_some()) * Self::SUBSCRIBED
            + u64::from(origin.wants_other_database) * Self::REFUSED_SELECT
            + u64::from(has_written) * Self::HAS_WRITTEN
            + u64::from(protocol == Protocol::Resp3) * Self::RESP3;
        Some([length as u64, origin.answered, flags].map(u64::to_be_bytes).concat())
    }

    pub(super) fn decode(bytes: &mut impl Buf) -> Self {
        Self { length: bytes.get_u64() as usize, answered: bytes.get_u64(), flags: bytes.get_u64() }
    }

    /// Whether any of the flags is set.
    pub(crate) fn has(self, flags: u64) -> bool {
        self.flags & flags != 0
    }
}
