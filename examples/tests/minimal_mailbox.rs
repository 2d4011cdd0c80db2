//! A mailbox with only the required methods, as plugins for release 0.3 have, passes the conformance suite.

use tidewire::plugin::testing::mailbox_conformance;
use tidewire::plugin::{Channel, Mailbox, MessageId, async_trait};
use tidewire::{Bytes, Error, ErrorKind};

use crate::mailbox::{Spool, SpoolConfig};

/// The mailbox of the plugin template, without its method `channels`.
struct MinimalSpool(Spool);

#[async_trait]
impl Mailbox for MinimalSpool {
    async fn put(&self, channel: &Channel, id: MessageId, message: Bytes) -> Result<(), Error> {
        self.0.put(channel, id, message).await
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error> {
        self.0.list(channel, from, limit).await
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error> {
        self.0.get(channel, id).await
    }

    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error> {
        self.0.remove(channel, ids).await
    }
}

#[tokio::test]
async fn a_mailbox_that_cannot_list_its_channels_conforms() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let open =
        || MinimalSpool(Spool::new(SpoolConfig { address: folder.path().into() }).expect("valid settings"));
    assert_eq!(open().channels().await.expect_err("it has no such method").kind(), ErrorKind::Refused);
    mailbox_conformance(open).await;
}
