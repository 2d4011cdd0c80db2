//! [`OlderRelease`]: makes a site look to its peers like release 0.6, which neither writes nor reads encrypted mail.

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::Error;

use crate::format::{BundleHeader, Envelope, Protection, Receipt};
use crate::{Channel, Mailbox, MemMailbox, MessageId, Secret};

pub(super) fn is_encrypted(message: &[u8]) -> bool {
    message.starts_with(b"TWM2")
}

/// Returns a message as release 0.6 would have written it, without compression.
pub(super) fn in_old_format(secret: &Secret, message: Bytes) -> Bytes {
    let (envelope, id) = Envelope::of_message(&message, secret, "message").unwrap();
    if envelope.channel.tree_of_bundles().is_some() {
        let (header, body) = envelope.open::<BundleHeader>(id, message).unwrap();
        let header = BundleHeader { reads_encrypted: false, ..header };
        envelope.seal(id, &header, &body.unpack().unwrap(), Protection::Signed)
    } else {
        let (receipt, body) = envelope.open::<Receipt>(id, message).unwrap();
        let receipt = Receipt { reads_encrypted: false, ..receipt };
        envelope.seal(id, &receipt, &body.unpack().unwrap(), Protection::Signed)
    }
}

/// Converts a site's messages to the old format, and makes encrypted messages look as if they came from a later
/// release. The site then treats them as 0.6 does.
pub(super) struct OlderRelease {
    mailbox: MemMailbox,
    secret: Secret,
}

impl OlderRelease {
    pub(super) fn new(mailbox: MemMailbox, secret: Secret) -> Self {
        Self { mailbox, secret }
    }
}

#[async_trait]
impl Mailbox for OlderRelease {
    async fn put(&self, channel: &Channel, id: MessageId, message: Bytes) -> Result<(), Error> {
        self.mailbox.put(channel, id, in_old_format(&self.secret, message)).await
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error> {
        self.mailbox.list(channel, from, limit).await
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error> {
        let unknown = || Bytes::from([&b"TWM9"[..], &[0; 100]].concat());
        let message = self.mailbox.get(channel, id).await?;
        Ok(message.map(|message| if is_encrypted(&message) { unknown() } else { message }))
    }

    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error> {
        self.mailbox.remove(channel, ids).await
    }

    fn max_message_bytes(&self) -> usize {
        self.mailbox.max_message_bytes()
    }
}
