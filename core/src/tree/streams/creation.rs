//! [`CreationChecks`]: what must hold before a site creates a stream or a consumer, and what it records then.

use std::time::Duration;

use super::board::Streams;
use super::handle::Stream;
use super::keys::{Part, of_part};
use super::position::StreamEpoch;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc, TreeName, Version};
use crate::tree::handle::Tree;

/// How long the creation of a stream or consumer waits for a new site to catch up, and how often it checks.
const CATCH_UP_WAIT: Duration = Duration::from_secs(5);
const CATCH_UP_POLL: Duration = Duration::from_millis(50);

/// Checks that the peers of a tree do not already have a stream or consumer that this site is about to create.
pub(in crate::tree) struct CreationChecks<'t> {
    tree: &'t TreeName,
    streams: &'t Streams,
    handle: &'t Tree,
}

impl<'t> CreationChecks<'t> {
    pub(in crate::tree) fn of(tree: &'t Tree) -> Self {
        Self { tree: &tree.0.identity.tree, streams: &tree.0.streams, handle: tree }
    }

    /// Waits until a new site has caught up. Until then, a stream or consumer that is missing here may well exist, and a
    /// second one with its name would compete with it. Returns whether it waited, in which case the caller looks again.
    pub(in crate::tree) async fn wait_before_creating(&self) -> Result<bool, Error> {
        self.handle.check_open_for_writes()?;
        if !self.streams.is_incomplete() {
            return Ok(false);
        }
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
