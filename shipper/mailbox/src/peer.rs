//! [`MailboxPeer`]: the mailboxes, the secret and the settings for one peer.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::WallClock;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::meta::MetaStore;
use tidewire_core::record::Interest;

use crate::format::Secret;
use crate::mailbox::{Channel, Mailbox, MessageId};
use crate::peer_format::PeerFormat;

/// The number of IDs that are listed or removed in one call.
pub(crate) const LIST_LIMIT: usize = 1_024;
/// How long a sender or receiver may take to write its last message when it stops.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// A peer that is reached through mailboxes. The senders and receivers of all its trees share this.
#[derive(Clone)]
pub struct MailboxPeer {
    /// The name of the peer.
    pub peer: ClusterId,
    /// Where this site writes its bundles, and its receipts for the peer's bundles.
    pub outbox: Option<Arc<dyn Mailbox>>,
    /// Where this site reads the peer's bundles and receipts. Without it, the peer has no way back.
    pub inbox: Option<Arc<dyn Mailbox>>,
    /// The secret that both sites share.
    pub secret: Secret,
    /// Whether the peer can read encrypted messages. Give the same one to all its senders and receivers.
    pub format: PeerFormat,
    /// The intervals and limits.
    pub settings: MailboxSettings,
    /// Stores the message numbers and positions.
    pub meta: Arc<dyn MetaStore>,
    /// The local wall clock.
    pub wall: Arc<dyn WallClock>,
}

impl std::fmt::Debug for MailboxPeer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MailboxPeer").field("peer", &self.peer).finish_non_exhaustive()
    }
}

/// The intervals and limits of a mailbox peer.
///
/// Later versions may add fields, so create it with `..Default::default()`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MailboxSettings {
    /// How long the log is retained for a peer without a way back, so that bundles can be resent. Defaults to 7 days.
    pub resend_window: Duration,
    /// The shortest time between two small bundles, and between two receipts. Defaults to 1 s.
    pub send_every: Duration,
    /// How often the inbox is checked for new messages. Defaults to 1 s.
    pub poll_every: Duration,
    /// The longest time between two bundles. After the last write, the interval starts at `send_every` and doubles up to
    /// this value. Defaults to 5 minutes.
    pub idle_every: Duration,
    /// How long a bundle may be missing or damaged before a receipt asks for it again. A receiver that stops asks at once.
    /// Defaults to 10 s.
    pub resend_after: Duration,
    /// The maximum size of a bundle, from 4 KiB to 32 MiB. Defaults to 4 MiB.
    pub bundle_bytes: usize,
    /// The keys that the peer is assumed to hold until a receipt says otherwise. Defaults to all keys.
    pub interest: Interest,
}

impl Default for MailboxSettings {
    fn default() -> Self {
        Self {
            resend_window: Duration::from_hours(7 * 24),
            send_every: Duration::from_secs(1),
            poll_every: Duration::from_secs(1),
            idle_every: Duration::from_mins(5),
            resend_after: Duration::from_secs(10),
            bundle_bytes: 4 << 20,
            interest: Interest::all(),
        }
    }
}

impl MailboxSettings {
    /// Checks that the settings are within their bounds.
    ///
    /// # Errors
    /// Returns `Invalid` with a message that names the setting.
    pub fn validate(&self) -> Result<(), Error> {
        let intervals = [
            ("send_every", self.send_every),
            ("poll_every", self.poll_every),
            ("idle_every", self.idle_every),
        ];
        let allowed = Duration::from_millis(1)..=Duration::from_hours(365 * 24);
        if let Some((name, _)) = intervals.iter().find(|(_, interval)| !allowed.contains(interval)) {
            return Err(Error::new(ErrorKind::Invalid, format!("{name} must be between 1 ms and 365 days")));
        }
        if !(4 << 10..=32 << 20).contains(&self.bundle_bytes) {
            return Err(Error::new(ErrorKind::Invalid, "bundle_bytes must be between 4 KiB and 32 MiB"));
        }
        Ok(())
    }
}

/// Removes the messages below `end`. Errors are ignored, because a mailbox need not support this for its writer.
pub(crate) async fn remove_below(mailbox: &dyn Mailbox, channel: &Channel, end: MessageId) {
    remove_selected_below(mailbox, channel, end, |_| true).await;
}

/// Like [`remove_below`], but removes only the messages that `is_selected` accepts.
pub(crate) async fn remove_selected_below(
    mailbox: &dyn Mailbox,
    channel: &Channel,
    end: MessageId,
    is_selected: impl Fn(MessageId) -> bool,
) {
    let mut from = MessageId::MIN;
    while let Ok(mut ids) = mailbox.list(channel, from, LIST_LIMIT).await {
        ids.retain(|id| (from..end).contains(id));
        let Some(last) = ids.last() else { return };
        let selected: Vec<MessageId> = ids.iter().copied().filter(|id| is_selected(*id)).collect();
        if mailbox.remove(channel, &selected).await.is_err() || ids.len() < LIST_LIMIT {
            return;
        }
        from = last.next();
    }
}
