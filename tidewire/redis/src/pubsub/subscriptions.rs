//! [`Subscriptions`]: the channels and patterns of one connection. They all belong to one database.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::Context;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use tidewire_core::tree::Tree;

use super::inbox::Inbox;
use super::{TopicKind, check_single_writer};
use crate::connection::rare_event;
use crate::data::Client;
use crate::error::CommandError;
use crate::memory::MemoryShare;
use crate::protocol::Args;
use crate::state::ServerState;

/// The memory that a subscription takes in addition to its name.
const SUBSCRIPTION_BYTES: usize = 384;

/// Dropping it unsubscribes from everything.
pub(crate) struct Subscriptions {
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) tree: Tree,
    pub(super) database: usize,
    server: Arc<ServerState>,
    id: u64,
    /// Indexed by [`TopicKind`].
    names: [BTreeSet<Bytes>; 3],
    bytes: usize,
    share: MemoryShare,
    /// Completes once when messages may be published somewhere else.
    ended: BoxFuture<'static, ()>,
}

fn memory_of(kind: TopicKind, name: &[u8]) -> usize {
    // A parsed pattern has an element for each byte, and a table for each class.
    let parsed = 32 * name.len() + 256 * memchr::memchr_iter(b'[', name).count();
    SUBSCRIPTION_BYTES + name.len() + if kind == TopicKind::Pattern { parsed } else { 0 }
}

async fn until_ended(tree: Tree) {
    let mut home = tree.follow_home();
    while check_single_writer(&tree).is_ok() {
        tokio::select! { biased;
            _ = tree.gone() => return,
            () = home.changed() => home.mark_seen(),
        }
    }
}

impl Subscriptions {
    pub(super) fn new(client: Client, id: u64) -> Self {
        let Client { server, database, tree, .. } = client;
        let (share, ended) = (server.memory.share(), rare_event(until_ended(tree.clone())).fuse().boxed());
        Self {
            inbox: Arc::default(),
            tree,
            database,
            server,
            id,
            names: Default::default(),
            bytes: 0,
            share,
            ended,
        }
    }

    /// Returns the numbers of channels, patterns and shard channels.
    pub(crate) fn counts(&self) -> [usize; 3] {
        self.names.each_ref().map(BTreeSet::len)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Returns the number that confirmations show. Shard channels are counted separately.
    pub(super) fn count(&self, kind: TopicKind) -> usize {
        let [channels, patterns, shards] = self.counts();
        if kind == TopicKind::Shard { shards } else { channels + patterns }
    }

    pub(super) fn names(&self, kind: TopicKind) -> Vec<Bytes> {
        self.names[kind as usize].iter().cloned().collect()
    }

    /// Subscribes to all names or none, and returns the count after each.
    pub(super) fn add(&mut self, kind: TopicKind, names: Args<'_>) -> Result<Vec<usize>, CommandError> {
        if !self.share.try_resize(self.bytes + names.iter().map(|name| memory_of(kind, name)).sum::<usize>())
        {
            return Err(CommandError::BUFFERS_FULL);
        }
        let mut counts = Vec::new();
        for name in names.iter().map(Bytes::copy_from_slice) {
            if self.names[kind as usize].insert(name.clone()) {
                self.bytes += memory_of(kind, &name);
                self.server.broker.subscribe(self.database, kind, &name, self.id, self.inbox.clone());
            }
            counts.push(self.count(kind));
        }
        self.share.resize(self.bytes);
        Ok(counts)
    }

    /// Unsubscribes from a name, and returns the count after that.
    pub(super) fn remove(&mut self, kind: TopicKind, name: &[u8]) -> usize {
        if self.names[kind as usize].remove(name) {
            self.bytes -= memory_of(kind, name);
            self.share.resize(self.bytes);
            self.server.broker.unsubscribe(self.database, kind, name, self.id);
        }
        self.count(kind)
    }

    /// Returns whether the connection must close, because it would miss messages.
    pub(crate) fn poll_ended(&mut self, cx: &mut Context<'_>) -> bool {
        self.inbox.wake_on_change(cx.waker());
        self.inbox.has_overflowed() || self.ended.poll_unpin(cx).is_ready()
    }
}

impl Drop for Subscriptions {
    fn drop(&mut self) {
        for (kind, names) in TopicKind::ALL.into_iter().zip(&self.names) {
            names.iter().for_each(|name| self.server.broker.unsubscribe(self.database, kind, name, self.id));
        }
        if let Some(open) = self.server.open.get().filter(|_| self.inbox.has_overflowed()) {
            open.metrics.dropped_subscribers.inc();
            let (tree, client) = (&self.tree.identity().tree, self.id);
            tracing::warn!(%tree, client, "disconnected a redis subscriber that reads its messages too slowly");
        }
    }
}
