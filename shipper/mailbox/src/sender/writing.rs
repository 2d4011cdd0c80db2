//! Decides when a bundle is due, and writes units and seeds to the outbox.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tidewire_core::causal::Watermarks;
use tidewire_core::error::Error;
use tidewire_core::transport::marks::encode_watermarks;
use tidewire_core::transport::wire::{self, frame::Body};
use tidewire_core::tree::Feature;
use tokio::time::{Instant, sleep_until};

use super::session::{SeedTerms, carried_origins};
use super::task::{RETRY, SenderTask};
use crate::format::{
    BundleHeader, ENVELOPE_BYTES, FORCED_SEED, LARGE_BUNDLE_BYTES, Protection, append_frame,
};
use crate::mailbox::MessageId;
use crate::marks::{joined, only};
use crate::offload::offload;
use crate::pace::Pace;
use crate::peer::MailboxSettings;
use crate::problem::Problem;

/// How long a bundle waits for further pages.
const GATHER: Duration = Duration::from_millis(20);

/// The timers of a sender.
#[derive(Debug)]
pub(super) struct Schedule {
    /// When to write a bundle without pages.
    pub(super) idle: Pace,
    /// Whether the shipper is draining.
    pub(super) is_hurried: bool,
    /// When the next small bundle may be written.
    small_at: Instant,
    /// When the draft got its first and its latest page.
    first_page_at: Instant,
    last_page_at: Instant,
    /// Whether the last bundle was full, so that the next one ends a backlog.
    was_full: bool,
}

impl Schedule {
    pub(super) fn new(settings: &MailboxSettings) -> Self {
        let (idle, now) = (Pace::new(settings.send_every, settings.idle_every), Instant::now());
        Self {
            idle,
            is_hurried: false,
            small_at: now,
            first_page_at: now,
            last_page_at: now,
            was_full: false,
        }
    }
}

/// A seed that is being written.
#[derive(Debug)]
pub(super) struct SeedUnit {
    header: BundleHeader,
    terms: SeedTerms,
    /// The frames that are not in a bundle yet.
    pending: Vec<u8>,
}

impl SenderTask {
    /// Returns when the next bundle is due, or `None` while the shipper is in the middle of something.
    pub(super) fn write_at(&self) -> Option<Instant> {
        let is_seeding = self.session.as_ref().is_some_and(|session| session.seed.is_some());
        if self.hello.is_none() || is_seeding || self.draft.is_within_page() {
            return None;
        }
        let schedule = &self.schedule;
        let regular = schedule.small_at.max(schedule.first_page_at + GATHER);
        Some(match self.draft.size() {
            0 => schedule.idle.due(),
            size if size >= LARGE_BUNDLE_BYTES || schedule.was_full || schedule.is_hurried => {
                regular.min(schedule.last_page_at + GATHER)
            }
            _ => regular,
        })
    }

    pub(super) async fn take_page(&mut self, part: wire::Page) {
        self.schedule.last_page_at = Instant::now();
        if self.draft.size() == 0 {
            self.schedule.first_page_at = Instant::now();
        }
        if self.draft.add_page(part, self.me.partitions).is_err() {
            self.draft.discard();
            return self.end_session();
        }
        // A page has up to a quarter of a bundle, so the page that crosses this line still fits.
        if !self.draft.is_within_page() && self.draft.size() >= self.parts.bundle_bytes / 8 * 5 {
            self.write_draft().await;
            self.schedule.was_full = true;
        }
    }

    /// Writes the draft, and acknowledges it to the shipper.
    pub(super) async fn write_draft(&mut self) {
        let (has_writes, now_ms) = (self.draft.size() > 0, self.parts.peer.wall.now_millis());
        let unit = self.draft.finish();
        let carried = self.hello.as_ref().map(carried_origins).unwrap_or_default();
        let after = joined(&self.state.sent, &unit.through);
        let header = self.header(&only(&after, |origin| carried.contains(&origin)));
        if has_writes {
            self.add_resend_point(unit.oldest_ms.unwrap_or(now_ms));
            self.schedule.idle.reset();
            self.schedule.small_at = Instant::now() + self.parts.peer.settings.send_every;
        }
        let body = Bytes::from(unit.body);
        self.write_bundles(&header, body.clone(), has_writes, true).await;
        self.draft.use_buffer(reclaim(body));
        self.state.sent = after;
        self.schedule.idle.delay();
        self.schedule.was_full = false;
        if self.parts.peer.inbox.is_none() {
            let window =
                u64::try_from(self.parts.peer.settings.resend_window.as_millis()).unwrap_or(u64::MAX);
            self.state.expire(now_ms.saturating_sub(window));
        }
        self.publish();
        if has_writes {
            self.acknowledge(0).await;
        }
    }

    /// Adds a frame to the seed, and writes the bundles that are full.
    pub(super) async fn take_seed_frame(&mut self, frame: Body) {
        let started = self.session.as_mut().and_then(|session| session.seed.take());
        let Some(mut seed) = started.or_else(|| self.begin_seed()) else { return self.end_session() };
        let is_last = matches!(frame, Body::SnapshotEnd(_));
        if let Body::SnapshotChunk(chunk) = &frame {
            // The link is not read while a bundle is written, so this cannot make the frames pile up.
            self.acknowledge(chunk.at + chunk.bytes.len() as u64).await;
        }
        append_frame(&mut seed.pending, frame);
        // The tree may have gained a feature since the seed began.
        seed.header.needs = self.needs();
        let bundles = std::mem::take(&mut seed.pending);
        if is_last || bundles.len() >= self.room(&seed.header) {
            seed.pending = self.write_bundles(&seed.header, bundles.into(), true, is_last).await.into();
        } else {
            seed.pending = bundles;
        }
        if is_last {
            self.state.finish_seed(&seed.terms.covered, seed.terms.request, seed.terms.is_ordered);
            self.schedule.idle.reset();
            self.schedule.idle.delay();
            self.publish();
            self.answer(Body::Goodbye(wire::Goodbye {
                reason: "the snapshot is in the mailbox".to_owned(),
                is_stuck: false,
            }))
            .await;
            self.end_session();
        } else if let Some(session) = &mut self.session {
            session.seed = Some(seed);
        }
    }

    fn begin_seed(&mut self) -> Option<SeedUnit> {
        let terms = self.session.as_ref()?.terms.clone()?;
        let seed_request = if terms.is_ordered { FORCED_SEED } else { terms.request };
        let header = BundleHeader { is_seed: true, seed_request, ..self.header(&terms.covered) };
        self.add_resend_point(self.parts.peer.wall.now_millis());
        Some(SeedUnit { header, terms, pending: Vec::new() })
    }

    fn add_resend_point(&mut self, oldest_ms: u64) {
        let (lsn, now_ms) = (self.parts.shared.retention.shipped(), self.parts.peer.wall.now_millis());
        self.state.add_resend_point(lsn, oldest_ms, now_ms);
    }

    /// Builds the header of a unit that begins with the next bundle.
    fn header(&self, after: &Watermarks) -> BundleHeader {
        let hello = self.hello.clone().unwrap_or_default();
        let carried = carried_origins(&hello);
        let receipted = self.state.stored.receipt.as_ref().map(|receipt| receipt.applied).unwrap_or_default();
        BundleHeader {
            hello,
            interest: self.interest.prefixes().to_vec(),
            needs: self.needs(),
            before: encode_watermarks(&only(&self.state.sent, |origin| carried.contains(&origin))),
            after: encode_watermarks(after),
            first: self.state.last().next().number,
            is_restored: self.parts.log.is_catching_up(),
            receipt_series: self.state.stored.receipt_id.get().series,
            earlier_series: self.state.stored.used_series.clone(),
            series_ends: self.state.stored.series_ends.clone(),
            deleted_logs: self.state.stored.deleted_logs.clone(),
            written_ms: self.parts.peer.wall.now_millis(),
            receipted: self.parts.peer.inbox.is_some().then_some(receipted),
            reads_encrypted: true,
            ..BundleHeader::default()
        }
    }

    fn needs(&self) -> Vec<String> {
        let used = Feature::all().filter(|feature| self.parts.log.has_feature(*feature));
        used.map(|feature| feature.name().to_owned()).collect()
    }

    /// Returns how many bytes of frames fit into a bundle.
    fn room(&self, header: &BundleHeader) -> usize {
        let limit = self.parts.bundle_bytes;
        limit.saturating_sub(header.encoded_len() + ENVELOPE_BYTES).max(limit / 8)
    }

    /// Writes frames as bundles. Unless `ends_unit` is set, it writes only full ones and returns the remaining bytes.
    async fn write_bundles(
        &mut self,
        header: &BundleHeader,
        mut frames: Bytes,
        has_writes: bool,
        ends_unit: bool,
    ) -> Bytes {
        let room = self.room(header);
        while frames.len() > room {
            let header = BundleHeader { more: true, ..header.clone() };
            self.write_bundle(header, frames.split_to(room), has_writes).await;
        }
        if ends_unit {
            self.write_bundle(header.clone(), std::mem::take(&mut frames), has_writes).await;
        }
        frames
    }

    /// Writes one bundle, and retries until it is durable.
    async fn write_bundle(&mut self, header: BundleHeader, body: Bytes, has_writes: bool) {
        let id = self.state.next_id(has_writes, self.parts.peer.wall.now_millis());
        let (mut retry, mut sealed) = (Pace::new(RETRY.0, RETRY.1), None);
        let size = loop {
            match self.try_write(id, &header, &body, &mut sealed).await {
                Ok(size) => break size,
                Err(problem) => self.write_failure = Some(problem),
            }
            self.publish();
            retry.delay();
            sleep_until(retry.due()).await;
        };
        (self.write_failure, self.message_buffer) = (None, sealed.map(reclaim).unwrap_or_default());
        {
            let status = &mut self.parts.shared.status.lock().0;
            (status.written, status.bundles, status.bytes) =
                (id.number, status.bundles + 1, status.bytes + size);
        }
        self.publish();
    }

    /// Makes one attempt to write a bundle. A mailbox is promised the same bytes in each attempt, and another nonce would
    /// change them, so the message stays in `sealed`.
    async fn try_write(
        &mut self,
        id: MessageId,
        header: &BundleHeader,
        body: &Bytes,
        sealed: &mut Option<Bytes>,
    ) -> Result<u64, Problem> {
        let action = format!("write bundle {} to the mailbox of {}", id.number, self.parts.peer.peer);
        let failed = |error| Problem::unavailable(&action, &error);
        // The ID is stored before the bundle. A crash in between leaves a number unused, which the receiver tolerates.
        let (stored, message) = match sealed.clone() {
            Some(message) => (self.store().await, Ok(message)),
            None => {
                let sealing = self.seal(id, header.clone(), body.clone()).map_err(failed)?;
                tokio::join!(self.store(), sealing)
            }
        };
        stored.map_err(|error| Problem::unavailable("store the number of the next bundle", &error))?;
        let message = sealed.insert(message.map_err(failed)?).clone();
        let size = message.len() as u64;
        self.parts.log.check_lease().await.map_err(failed)?;
        self.parts.outbox.put(&self.bundles.channel, id, message).await.map_err(failed)?;
        Ok(size)
    }

    /// Chooses the format of a bundle, and returns the work of sealing it.
    fn seal(
        &mut self,
        id: MessageId,
        header: BundleHeader,
        body: Bytes,
    ) -> Result<impl Future<Output = Result<Bytes, Error>> + use<>, Error> {
        let protection = self.parts.peer.format.protection()?;
        self.state.stored.has_encrypted |= matches!(protection, Protection::Encrypted(_));
        let (envelope, compress, size) = (self.bundles.clone(), self.parts.compress, body.len());
        let (tasks, buffer) = (self.parts.tasks.clone(), std::mem::take(&mut self.message_buffer));
        let work = move || envelope.seal_into(buffer, id, &header, &body, compress, protection);
        Ok(async move { offload(&tasks, size, work).await })
    }
}

/// Returns the memory of a large bundle as an empty buffer, because touching new memory for each bundle slows a backlog
/// down. The first small bundle frees it, so an idle sender keeps none.
fn reclaim(written: Bytes) -> Vec<u8> {
    let unshared = written.try_into_mut().ok().filter(|bytes| bytes.len() >= LARGE_BUNDLE_BYTES);
    let mut buffer = unshared.map(Vec::from).unwrap_or_default();
    buffer.clear();
    buffer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_memory_of_a_large_bundle_that_no_mailbox_still_holds_is_reused() {
        let large = Bytes::from(vec![1; LARGE_BUNDLE_BYTES]);
        assert_eq!(reclaim(large.clone()).capacity(), 0);
        let buffer = reclaim(large);
        assert_eq!((buffer.len(), buffer.capacity()), (0, LARGE_BUNDLE_BYTES));
        assert_eq!(reclaim(Bytes::from(buffer)).capacity(), 0);
    }
}
