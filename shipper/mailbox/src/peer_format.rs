//! [`PeerFormat`]: decides whether the messages to a peer are encrypted. Does no I/O.
//!
//! Releases before 0.7 cannot read encrypted messages. Every bundle and receipt says whether its writer can, and mail is
//! encrypted unless the peer's latest authentic message says that it cannot.
//!
//! The latest message is the one with the highest series in any channel, because a peer begins new series from its clock
//! whenever it starts. So a message from before the peer's upgrade never turns encryption off, however late it arrives
//! and however often it is repeated, whereas the first message after a rollback does.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::error::Error;

use crate::format::{MessageNonce, Protection};
use crate::mailbox::MessageId;

/// The format support shown by one message. The default stands for a peer that has never been heard from.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct FormatEvidence {
    /// The series of the message.
    #[prost(fixed64, tag = "1")]
    series: u64,
    #[prost(bool, tag = "2")]
    needs_plaintext: bool,
}

impl FormatEvidence {
    fn keep_later(&mut self, other: Self) {
        if (other.series, !other.needs_plaintext) > (self.series, !self.needs_plaintext) {
            *self = other;
        }
    }
}

/// The formats that one peer is known to read. Clones share it.
///
/// All senders and receivers of the peer contribute to it, and each stores a copy with its own state.
#[derive(Clone, Debug, Default)]
pub struct PeerFormat(Arc<Mutex<FormatEvidence>>);

impl PeerFormat {
    /// Adds the stored evidence of a sender or receiver. `newest` is the newest message that it had read.
    ///
    /// A release before 0.7 stores no evidence. It has read only unencrypted messages, so the peer is taken to need those.
    pub(crate) fn recall(&self, stored: Option<FormatEvidence>, newest: MessageId) {
        let assumed = FormatEvidence { series: newest.series, needs_plaintext: true };
        self.0.lock().keep_later(stored.unwrap_or(assumed));
    }

    /// Adds an authentic message. `is_new` says that it is above all that were read before in its channel.
    pub(crate) fn hear(&self, id: MessageId, reads_encrypted: bool, is_new: bool) {
        let heard = FormatEvidence { series: id.series, needs_plaintext: !reads_encrypted };
        let mut known = self.0.lock();
        if is_new && reads_encrypted && known.needs_plaintext {
            // The series is ignored here. If the peer's clock was once far ahead, a channel that has since fallen silent
            // would otherwise keep encryption off permanently.
            *known = heard;
        } else if is_new || reads_encrypted {
            known.keep_later(heard);
        }
    }

    pub(crate) fn evidence(&self) -> FormatEvidence {
        *self.0.lock()
    }

    pub(crate) fn needs_plaintext(&self) -> bool {
        self.evidence().needs_plaintext
    }

    /// Returns how the next message is to be protected.
    pub(crate) fn protection(&self) -> Result<Protection, Error> {
        if self.needs_plaintext() {
            Ok(Protection::Signed)
        } else {
            MessageNonce::random().map(Protection::Encrypted)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLDER: bool = false;
    const CURRENT: bool = true;
    const NEW: bool = true;
    const REPEATED: bool = false;

    fn id(series: u64) -> MessageId {
        MessageId { series, number: 1 }
    }

    #[test]
    fn only_the_latest_message_of_the_peer_can_turn_encryption_off() {
        for (case, messages, needs_plaintext) in [
            ("never heard", &[][..], false),
            ("an older release", &[(5, OLDER, NEW)], true),
            ("an upgrade", &[(5, OLDER, NEW), (6, CURRENT, NEW)], false),
            ("a late message in another channel", &[(6, CURRENT, NEW), (5, OLDER, NEW)], false),
            ("a rollback", &[(6, CURRENT, NEW), (7, OLDER, NEW)], true),
            ("a repeat after a rollback", &[(7, OLDER, NEW), (6, CURRENT, REPEATED)], true),
            ("a wrong clock", &[(99, OLDER, NEW), (6, CURRENT, NEW), (99, OLDER, REPEATED)], false),
        ] {
            let format = PeerFormat::default();
            for (series, release, is_new) in messages {
                format.hear(id(*series), *release, *is_new);
            }
            assert_eq!(format.needs_plaintext(), needs_plaintext, "{case}");
        }
    }

    #[test]
    fn the_state_of_an_older_release_counts_until_its_newest_message_is_read_again() {
        let format = PeerFormat::default();
        format.recall(None, MessageId::MIN);
        assert!(!format.needs_plaintext());
        format.recall(None, id(5));
        assert!(format.needs_plaintext());
        format.hear(id(5), CURRENT, REPEATED);
        format.recall(None, id(5));
        assert!(!format.needs_plaintext());
    }
}
