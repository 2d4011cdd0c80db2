//! Fetches a seed from an edge site, when an operator trusts it with the lost writes of the hubs.
//!
//! A site that only reads the tree opens no link for it, so the hub asks for the seed as it would for a comparison. No right changes.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::record::Interest;
use tidewire_core::transport::offers::OFFER_BITS;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{Link, LinkSender};
use tidewire_core::tree::{Feature, LogView, SeedScope, Tree};
use tokio::time::timeout;

use crate::apply::applier::Applier;
use crate::apply::exclusive_task::Work;
use crate::protocol::seed_front::SeedFront;

/// The `bits` of a comparison request that asks for a seed instead.
pub(super) const ASK_SEED: u32 = OFFER_BITS - 1;
/// How long the sender may be silent.
const SILENCE: Duration = Duration::from_secs(30);

/// Sends a seed of the keys in `interest`.
pub(super) async fn send(tree: &Tree, interest: &Interest, sender: &mut dyn LinkSender) -> Result<(), Error> {
    let mut seed = tree.seed(interest, None).await?;
    seed.discard();
    let lost = |error| Error::new(ErrorKind::Unavailable, "the link broke").with_source(error);
    let begin = wire::SnapshotBegin::of(seed.origins(), seed.dropped(), tree.has_feature(Feature::CrossTree));
    sender.send(Frame::new(0, Body::SnapshotBegin(begin))).await.map_err(lost)?;
    let mut at = 0;
    while let Some(bytes) = seed.next().await? {
        let chunk = wire::SnapshotChunk { at, bytes, ..Default::default() };
        at += chunk.bytes.len() as u64;
        sender.send(Frame::new(0, Body::SnapshotChunk(chunk))).await.map_err(lost)?;
    }
    let end = wire::SnapshotEnd { bytes: at, ..Default::default() };
    sender.send(Frame::new(0, Body::SnapshotEnd(end))).await.map_err(lost)
}

async fn receive(link: &mut Link) -> Result<Body, Error> {
    let frame = timeout(SILENCE, link.receiver.receive()).await.ok().and_then(Result::ok).flatten();
    match frame.and_then(|frame| frame.body) {
        Some(Body::Refusal(refusal)) => Err(Error::new(ErrorKind::Refused, refusal.detail)),
        body => body.ok_or_else(|| Error::new(ErrorKind::Unavailable, "its answer is incomplete")),
    }
}

impl Applier {
    /// Asks `peer` for its copy of the tree over a new link, and merges it. The seed may bring the writes of `writers`.
    ///
    /// # Errors
    /// Fails if the peer refuses, the link breaks or the seed cannot be imported.
    pub async fn fetch_copy(
        &self,
        (mut link, hello): (Link, wire::Hello),
        peer: &ClusterId,
        writers: &BTreeSet<ClusterId>,
    ) -> Result<(), Error> {
        let unexpected = || Error::new(ErrorKind::Unavailable, "its answer is not a snapshot");
        let request = wire::DigestRequest { hello: Some(hello), bits: ASK_SEED, ..Default::default() };
        link.sender.send(Frame::new(0, Body::DigestRequest(request))).await.map_err(|_| unexpected())?;
        let Body::SnapshotBegin(begin) = receive(&mut link).await? else { return Err(unexpected()) };
        let front = SeedFront::parse(&begin).map_err(|_| unexpected())?;
        let scope = SeedScope::Limited(writers.iter().map(ClusterId::tag).collect());
        let mut staging = self.stage(peer, &front, scope).await?;
        loop {
            match receive(&mut link).await? {
                Body::SnapshotChunk(chunk) if chunk.at == staging.bytes() => {
                    staging.write(chunk.bytes).await?
                }
                Body::SnapshotEnd(end) if end.bytes == staging.bytes() => break,
                // The transport may repeat a frame.
                Body::SnapshotChunk(chunk) if chunk.at < staging.bytes() => {}
                _ => return Err(unexpected()),
            }
        }
        link.sender.close().await;
        let answer =
            self.schedule_exclusive(Work::Import(staging, None)).await.ok_or_else(Error::shutting_down)?;
        answer.await.map_err(|_| Error::shutting_down())?.map(drop)
    }
}
