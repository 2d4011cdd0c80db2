//! Bundles that no receiver reads.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::causal::Watermarks;
use tidewire_core::error::Error;
use tidewire_core::id::TreeName;
use tidewire_core::tasks::{Tasks, Threads};

use super::site::{name, pair};
use crate::{Channel, Mailbox, MemMailbox, MessageId, TreeReading, UnreadMail};

/// A mailbox that implements only the required methods.
struct WithoutChannels(MemMailbox);

#[async_trait]
impl Mailbox for WithoutChannels {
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

#[tokio::test(start_paused = true)]
async fn an_inbox_that_names_no_channels_is_searched_for_the_trees_of_the_site() {
    let (mut a, b, mailbox) = pair(false);
    let run = a.start().await;
    run.put("unread").await;
    a.stop(run).await;
    a.turn().await;
    let mut peer = b.mailbox_peer(&b.peers[0]);
    peer.inbox = Some(Arc::new(WithoutChannels(mailbox)));
    let (tasks, me) = (Tasks::new(Threads::Inline), name("b"));
    let trees = ["orders", "stock"].map(|tree| TreeName::new(tree).unwrap());
    let reading = |_: &TreeName| TreeReading::NotReceived(Watermarks::default());
    let mut mail = UnreadMail::default();
    let unread = mail.search(&tasks, &peer, &me, &trees, &reading).await.unwrap();
    assert!(mail.unlisted().is_some_and(|reason| reason.contains("`channels`")));
    assert_eq!(unread, trees[..1]);
}
