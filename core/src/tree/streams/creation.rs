//! [`CreationChecks`]: what must hold before a site creates a stream or a consumer, and what it records then.

use std::time::Duration;

use super::board::Streams;
use super::handle::Stream;
use super::keys::{Part, of_part};
use super::position::StreamEpoch;
use crate::contract::stream_keys::{STREAMS, is_stream_data};
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc, TreeName, Version};
use crate::tree::handle::Tree;
use crate::tree::read::keys::KeyReader;

/// How long the creation of a stream or consumer waits for a new site to catch up, and how often it checks.
const CATCH_UP_WAIT: Duration = Duration::from_secs(5);
const CATCH_UP_POLL: Duration = Duration::from_millis(50);

/// Checks that the peers of a tree can store a new stream or consumer, and do not already have it.
pub(in crate::tree) struct CreationChecks<'t> {
    tree: &'t TreeName,
    keys: KeyReader<'t>,
    streams: &'t Streams,
    handle: &'t Tree,
}

/// The name under which a peer's support for streams is remembered.
pub(super) const STREAMS_FEATURE: &str = "streams";

impl<'t> CreationChecks<'t> {
    pub(in crate::tree) fn of(tree: &'t Tree) -> Self {
        Self { tree: &tree.0.identity.tree, keys: tree.key_reader(), streams: &tree.0.streams, handle: tree }
    }

    /// Returns whether the tree has no stream or consumer keys yet.
    pub(in crate::tree) fn is_first(&self) -> bool {
        // The keys of consumers sort before those of merged values, and the keys of streams after them.
        let starts_with_data =
            |prefix: &[u8]| self.keys.first_key(prefix, None).is_some_and(|key| is_stream_data(&key));
        !starts_with_data(&STREAMS) && !starts_with_data(&super::keys::of_prefix(""))
    }

    /// Before a tree's first stream or consumer, checks that every peer supports streams, and so hides their keys.
    pub(in crate::tree) fn check_first_stream(&self) -> Result<(), Error> {
        if !self.is_first() {
            return Ok(());
        }
        self.handle
            .upgrades()
            .check_peer_support(STREAMS_FEATURE, "streams", |peer| self.streams.answer_of(peer))
    }

    /// Waits until new peers have answered, and a new site has caught up. Until then, a stream or consumer that is
    /// missing here may well exist, and a second one with its name would compete with it. Returns whether it waited, in
    /// which case the caller looks again.
    pub(in crate::tree) async fn wait_before_creating(&self) -> Result<bool, Error> {
        let mut has_waited = false;
        while self.handle.upgrades().awaits_peer(STREAMS_FEATURE, |peer| self.streams.answer_of(peer))?
            && self.is_first()
        {
            has_waited = true;
            tokio::time::sleep(CATCH_UP_POLL).await;
        }
        if !self.streams.is_incomplete() {
            return Ok(has_waited);
        }
        self.check_first_stream()?;
        let catches_up = async {
            while self.streams.is_incomplete() {
                self.handle.check_open_for_writes()?;
                tokio::time::sleep(CATCH_UP_POLL).await;
            }
            Ok(true)
        };
        tokio::time::timeout(CATCH_UP_WAIT, catches_up).await.map_err(|_| {
            let message = format!(
                "cannot create a stream or consumer in tree {} yet: this new site is still catching up, and its \
                 peers may already have one with that name; try again when the site is ready, or use another site",
                self.tree
            );
            Error::new(ErrorKind::Unavailable, message).caused_by_timeout()})?
    }
}

/// Returns the number that stands for a site in epochs.
fn short_tag(site: &ClusterId) -> u32 {
    StreamEpoch::new(Hlc::ZERO, site.tag()).site
}

impl Stream {
    /// Returns the version of the write that created the stream, if this site has it.
    pub(in crate::tree) fn creation(&self) -> Option<Version> {
        self.tree.stored_version(of_part(self.path(), self.beginning().ok()??.epoch, Part::Record))
    }

    /// Returns the sealed sites, for the record of a new stream. A site that is waiting for a seed returns none, because
    /// it may just not have received a stream that the other sites are using.
    pub(super) fn sealed_for_new_stream(&self) -> Vec<u32> {
        if self.tree.0.seeds.wish().is_some() || self.tree.0.seeds.is_staging() {
            return Vec::new();
        }
        self.tree.0.members.lock().iter().flat_map(|members| &members.sealed).map(short_tag).collect()
    }
}
