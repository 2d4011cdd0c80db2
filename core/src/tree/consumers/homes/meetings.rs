//! Makes a new consumer or stream meet its rivals on the connected sites before any of its items is handed out.
//!
//! A site creates a consumer or stream only while it knows of none with that name. So once a site has received a
//! creation, any rival is among its earlier writes. The *meeting* is over when every connected site has reported the
//! creation, and its writes up to that report have arrived here. The ordinary rules then pick the same winner everywhere.
//!
//! Of two records of a consumer, the newer one wins, and its home can write it again. A consumer's meeting is therefore
//! about the current version of its record. If that is still current afterwards, the other homes have given way.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::causal::VersionVector;
use crate::error::Error;
use crate::id::{ClusterId, Version};
use crate::reports::{SiteReport, SiteView};
use crate::small_map::SmallMap;
use crate::tree::consumers::claims::Claimed;
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::pending::{Found, Next};
use crate::tree::consumers::records::ConsumerRecord;
use crate::tree::handle::Tree;
use crate::tree::streams::StreamPosition;

/// How long a creation counts as new. A site that has not confirmed it by then is treated as disconnected.
pub(in crate::tree::consumers) const MEETING_LIMIT: Duration = Duration::from_secs(30);
/// How often a waiting worker checks whether the meeting is over.
pub(in crate::tree::consumers) const MEETING_POLL: Duration = Duration::from_millis(20);
/// How many streams are searched for another item while a new one waits.
const OTHER_STREAMS: usize = 100;

/// The progress of the meetings with one site. Does no I/O.
#[derive(Debug, Default)]
struct SiteMeeting {
    /// The creations whose rivals from that site have all arrived.
    confirmed: VersionVector,
    /// A report whose writes are on their way. Later ones are ignored, or a busy site would always be ahead.
    awaited: Option<Arc<SiteReport>>,
}

impl SiteMeeting {
    fn advance(&mut self, latest: &Arc<SiteReport>, received: &VersionVector) {
        let origin = latest.site.tag();
        let has_arrived = |report: &SiteReport| received.get(origin) >= report.newest.get(origin);
        if has_arrived(latest) {
            self.confirmed.join(&latest.copy.frontier);
            self.awaited = None;
            return;
        }
        if let Some(report) = self.awaited.take_if(|report| has_arrived(report)) {
            self.confirmed.join(&report.copy.frontier);
        }
        self.awaited.get_or_insert_with(|| latest.clone());
    }
}

/// The meetings of a tree's new consumers and streams.
#[derive(Debug, Default)]
pub(in crate::tree::consumers) struct Meetings(Mutex<SmallMap<ClusterId, SiteMeeting>>);

impl Meetings {
    /// Returns whether every rival of `write` from a connected site is here. `created_ms` is the time of the creation.
    fn is_over(&self, tree: &Tree, write: Version, created_ms: u64) -> bool {
        if Duration::from_millis(tree.0.clock.wall_millis().saturating_sub(created_ms)) >= MEETING_LIMIT {
            return true;
        }
        let (sites, received) = (possible_rivals(tree), tree.seen_now());
        let (mut meetings, mut is_over) = (self.0.lock(), true);
        for view in sites.into_iter().filter(|view| view.site.tag() != write.origin) {
            let meeting = meetings.entry(view.site).or_default();
            if let Some(report) = &view.report {
                meeting.advance(report, &received);
            }
            is_over &= meeting.confirmed.get(write.origin) >= write.hlc;
        }
        drop(meetings);
        if !is_over {
            tree.reports().freshness().request();
        }
        is_over
    }
}

/// Returns the sites that can create streams and consumers, and are connected directly or through relays.
fn possible_rivals(tree: &Tree) -> Vec<SiteView> {
    // This leaves out mailboxes and paused peers.
    let is_live = |view: &SiteView| {
        view.linked && tree.consumer_admin().check_consumer_support(view.site.as_str()).is_ok()
    };
    let (mut connected, mut others): (Vec<_>, Vec<_>) = tree.reports().sites().into_iter().partition(is_live);
    let receivers = tree.0.streams.receivers();
    others.retain(|view| !receivers.contains(&view.site));
    let mut next = 0;
    while let Some(report) = connected.get(next).map(|view| view.report.clone()) {
        let is_neighbor =
            |view: &mut SiteView| report.as_ref().is_some_and(|it| it.is_connected_to(&view.site));
        connected.extend(others.extract_if(.., is_neighbor));
        next += 1;
    }
    let writers = tree.members().unwrap_or_default();
    connected.retain(|view| {
        let has_streams = view.copy.as_ref().is_some_and(|copy| copy.interest.is_all() && !copy.incomplete);
        has_streams && writers.contains_key(&view.site.tag())
    });
    connected
}

impl Consumer {
    /// Returns whether this site may hand out the consumer's items, because no rival can take its place any more.
    ///
    /// A rival that has arrived meanwhile has changed the record, so the write that grants a lease fails.
    fn has_met_rivals(&self, record: &ConsumerRecord) -> bool {
        if record.moves > 0 || self.slot.met_creation_ms.load(Ordering::Acquire) == record.created_ms {
            return true;
        }
        let own = self.tree.identity().origin();
        let Some(write) = self.tree.stored_version(&self.keys.record) else { return false };
        let has_met = self.tree.0.consumers.meetings.is_over(&self.tree, write, record.created_ms);
        if has_met && write.origin == own {
            self.slot.met_creation_ms.store(record.created_ms, Ordering::Release);
        }
        has_met
    }

    /// Returns whether an item may be handed out, because no rival can take the path from its stream any more.
    pub(in crate::tree::consumers) fn has_stream_met_rivals(&self, found: &Found) -> bool {
        if found.checkpoint.has_progress() {
            return true;
        }
        let (stream, meetings) = (self.tree.stream(&*found.path), &self.tree.0.consumers.meetings);
        let has_met =
            stream.creation().is_none_or(|write| meetings.is_over(&self.tree, write, write.hlc.millis()));
        // The winner may have arrived since the item was found.
        has_met && stream.has_position(found.item.position).unwrap_or(true)
    }

    /// Returns `found` if the consumer and its stream have met their rivals. If only the stream has not, looks for an untried
    /// item in another one, so that a flow of new streams holds up no others.
    /// `done` is as for [`next`](Self::next).
    pub(in crate::tree::consumers) fn item_without_rivals(
        &self,
        record: &ConsumerRecord,
        found: Found,
        done: Option<(&str, StreamPosition)>,
    ) -> Result<Option<Found>, Error> {
        if !self.has_met_rivals(record) {
            return Ok(None);
        }
        if self.has_stream_met_rivals(&found) {
            return Ok(Some(found));
        }
        let source = record.options().source;
        for path in self.in_turn(&source).take(OTHER_STREAMS) {
            if let Next::Item(other) = self.next_in(record, path, done)?
                && other.checkpoint.attempts == 0
                && !other.has_failed()
                && self.has_stream_met_rivals(&other)
                && (!record.is_shared || self.stream_lease(record, &other.path)?.is_none())
            {
                return Ok(Some(other));
            }
        }
        Ok(None)
    }

    /// Waits briefly for a meeting, after which a claim starts over. From `deadline` on, returns the claim's result instead.
    pub(in crate::tree::consumers) async fn wait_for_meeting(&self, deadline: Instant) -> Option<Claimed> {
        if Instant::now() >= deadline {
            return Some(Claimed::Later(self.tree.0.clock.shown_millis()));
        }
        sleep(MEETING_POLL).await;
        None
    }
}
