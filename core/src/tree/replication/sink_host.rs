//! The tree as a [`SinkHost`]: the replicated key that names a sink's owner, and the reports about sinks.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::dropped_letters::still_survives;
use super::sink_items::SelectedStreams;
use super::sink_items::blocks::SourceBlocks;
use crate::causal::VersionVector;
use crate::contract::Change;
use crate::contract::collected::COLLECTED;
use crate::contract::stream_keys::{SINK_OWNERS, is_stream_key};
use crate::dead_letters::{DroppedWrites, Letter, Stretch};
use crate::error::Error;
use crate::id::{ClusterId, Hlc, OriginTag, SinkName};
use crate::record::Mutation;
use crate::record::merged::{contributions, is_merged_key};
use crate::reports::{ReportBoard, attachments};
use crate::sink::{DropListener, Ownership, SinkHost, SinkReport, Stoppage, StreamItems, block_source};
use crate::small_map::SmallMap;
use crate::tree::handle::Tree;
use crate::tree::store::Entry;
use crate::tree::write::loss_causes;

/// The name of the attachment to a site's report. It has one line for each sink, with fields separated by tabs: the
/// name, the owner, the site's own progress if it has any, whether the owner is paused or halted, and as of when.
const ATTACHMENT: &str = attachments::SINKS.name;

/// What this site reports about its sinks, and what the others do.
#[derive(Default)]
pub(crate) struct SinkReports {
    own: Mutex<SmallMap<SinkName, SinkReport>>,
    /// The last attachment of each site, so that it is parsed only once.
    heard: Mutex<SmallMap<ClusterId, (Bytes, Vec<SinkReport>)>>,
    /// The sinks to tell before a dead letter is dropped.
    listeners: Mutex<SmallMap<SinkName, DropListener>>,
}

fn encode<'a>(reports: impl Iterator<Item = &'a SinkReport>, with_progress: bool) -> Bytes {
    let mut text = String::new();
    // Writing to a string cannot fail.
    for SinkReport { sink, ownership, progress, stoppage, heard_as_of } in reports {
        _ = write!(text, "{sink}\t{ownership}");
        let optional = [
            progress.as_ref().filter(|_| with_progress).map(|progress| progress.to_string()),
            stoppage.map(|stoppage| stoppage.to_string()),
            heard_as_of.map(|as_of| as_of.get().to_string()),
        ];
        let count = optional.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
        for field in optional.into_iter().take(count) {
            _ = write!(text, "\t{}", field.unwrap_or_default());
        }
        text.push('\n');
    }
    text.into()
}

/// Parses an attachment. Lines that this version does not understand are skipped.
fn decode(attachment: &[u8]) -> Vec<SinkReport> {
    let parse = |line: &str| {
        let mut fields = line.split('\t');
        let (sink, ownership) = (SinkName::new(fields.next()?).ok()?, fields.next()?.parse().ok()?);
        let progress = fields.next().and_then(|text| text.parse().ok()).map(Arc::new);
        let stoppage = fields.next().and_then(Stoppage::parse);
        let heard_as_of = fields.next().and_then(|text| text.parse().ok()).map(Hlc::new);
        Some((sink.clone(), SinkReport { sink, ownership, progress, stoppage, heard_as_of }))
    };
    let lines = std::str::from_utf8(attachment).unwrap_or_default().lines();
    lines.filter_map(parse).collect::<BTreeMap<_, _>>().into_values().collect()
}

fn key_of(sink: &SinkName) -> Bytes {
    [&SINK_OWNERS[..], sink.as_str().as_bytes()].concat().into()
}

fn parse_owner_key(value: &[u8]) -> Option<Ownership> {
    std::str::from_utf8(value).ok()?.parse().ok()
}

/// Returns up to `limit` wanted keys of a deleted range that are above `after` and not above `last`.
fn keys_in(
    tree: &Tree,
    range: &Change,
    (after, last): (Option<&[u8]>, Option<&[u8]>),
    limit: usize,
    is_wanted: impl Fn(&Entry<'_>) -> bool,
) -> Vec<Bytes> {
    let mut keys = Vec::new();
    let Some(end) = range.end_key.as_deref() else { return keys };
    tree.0.applied.read().walk(
        |key| key < &range.key[..] || after.is_some_and(|after| key <= after),
        |entry| {
            let is_inside = entry.key() < end && last.is_none_or(|last| entry.key() <= last);
            if is_inside && is_wanted(&entry) {
                keys.push(Bytes::copy_from_slice(entry.key()));
            }
            is_inside && keys.len() < limit
        },
    );
    keys
}

impl Tree {
    /// Returns every sink that has an owner key, with the owner that it names.
    #[doc(hidden)]
    pub fn sink_owner_keys(&self) -> Vec<(SinkName, Ownership)> {
        let rows = self.scan(&SINK_OWNERS, None, usize::MAX).into_iter();
        let parsed = rows.filter_map(|row| {
            let name = std::str::from_utf8(row.key.strip_prefix(&SINK_OWNERS)?).ok()?;
            Some((SinkName::new(name).ok()?, parse_owner_key(&row.value)?))
        });
        parsed.collect()
    }

    /// Makes the sinks with an owner resend the keys of a dead letter, which another site may have delivered.
    pub(super) async fn tell_sinks_of_drop(&self, letter: &Letter) -> Result<(), Error> {
        let listeners: Vec<DropListener> = self.0.sink_reports.listeners.lock().values().cloned().collect();
        for listener in listeners {
            listener.before_drop(letter).await?;
        }
        Ok(())
    }

    /// Tells the sinks with an owner that this site wrote on a restored copy before it recovered its lost writes.
    pub(super) async fn tell_sinks_of_reused_offsets(&self) -> Result<(), Error> {
        let listeners: Vec<DropListener> = self.0.sink_reports.listeners.lock().values().cloned().collect();
        for listener in listeners {
            listener.note_reused_offsets().await?;
        }
        // The sinks that only other sites have cannot be notified, and any of them may deliver stream items.
        let mut absent: BTreeSet<SinkName> =
            self.sink_owner_keys().into_iter().map(|(name, _)| name).collect();
        absent.extend(SinkHost::heard_sinks(self).into_iter().map(|(_, report)| report.sink));
        absent.retain(|name| !self.0.sink_reports.listeners.lock().contains_key(name));
        if absent.is_empty() || !SelectedStreams::new(self, &["**".to_owned()]).has_items(&[]) {
            return Ok(());
        }
        let names: Vec<String> = absent.iter().map(ToString::to_string).collect();
        self.loss_notes().note(loss_causes::REUSED_OFFSETS.id, || names.join(", "));
        self.loss_notes().store().await
    }

    /// Lets the sinks with an owner note the dropped writes that this site is about to inherit from a seed.
    pub(super) async fn tell_sinks_of_seed(&self, dropped: &DroppedWrites) -> Result<(), Error> {
        let listeners: Vec<DropListener> = self.0.sink_reports.listeners.lock().values().cloned().collect();
        for listener in listeners {
            listener.before_seed(dropped).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl SinkHost for Tree {
    fn heard_sinks(&self) -> Vec<(ClusterId, SinkReport)> {
        let received = self.0.reports.received();
        let mut heard = self.0.sink_reports.heard.lock();
        let mut before = std::mem::take(&mut *heard);
        for report in received.iter().map(|received| &received.report) {
            let Some(attachment) = report.attachments.get(ATTACHMENT) else { continue };
            let unchanged = before.remove(&report.site).filter(|(known, _)| known == attachment);
            heard.insert(
                report.site.clone(),
                unchanged.unwrap_or_else(|| (attachment.clone(), decode(attachment))),
            );
        }
        let mut all = Vec::new();
        for (site, (_, reports)) in &*heard {
            all.extend(reports.iter().map(|report| (site.clone(), report.clone())));
        }
        all
    }

    fn report_board(&self) -> &ReportBoard {
        &self.0.reports
    }

    fn report_sink(&self, sink: &SinkName, report: Option<SinkReport>) {
        if report.is_none() {
            self.0.sink_reports.listeners.lock().remove(sink);
            self.0.reports.withdraw_sink_state(sink);
        }
        let mut own = self.0.sink_reports.own.lock();
        if own.get(sink) == report.as_ref() {
            return;
        }
        match report {
            Some(report) => own.insert(sink.clone(), report),
            None => own.remove(sink),
        };
        if let Err(error) = self.0.reports.attach_bytes(ATTACHMENT, encode(own.values(), true)) {
            // The standbys notice the silence. The owners are still worth sending.
            let sent = self.0.reports.attach_bytes(ATTACHMENT, encode(own.values(), false)).is_ok();
            tracing::warn!(tree = %self.0.identity.tree, %error, owners_sent = sent, "cannot report the watermarks of sinks");
        }
    }

    fn next_report(&self) -> BoxFuture<'static, ()> {
        let follower = self.0.reports.follow_reports();
        Box::pin(async move { follower.changed().await })
    }

    fn next_acknowledgement(&self) -> BoxFuture<'static, ()> {
        let follower = self.0.reports.follow();
        Box::pin(async move { follower.changed().await })
    }

    fn replicated_part(&self, sites: usize, held: &VersionVector) -> VersionVector {
        self.0.reports.replicated(sites, held, &self.interest())
    }

    fn has_copies(&self) -> bool {
        self.local_value(COLLECTED).is_some()
    }

    fn other_writers(&self) -> Vec<OriginTag> {
        let mut writers: Vec<OriginTag> = match self.members() {
            Some(members) => members.into_keys().collect(),
            None => self.0.known.get().origins.keys().copied().collect(),
        };
        writers.retain(|writer| *writer != self.0.identity.origin());
        writers
    }

    fn owner_key(&self, sink: &SinkName) -> Option<Ownership> {
        parse_owner_key(self.0.applied.read().find(&key_of(sink))?.resident()?)
    }

    fn owner_key_ms(&self, sink: &SinkName) -> Option<u64> {
        Some(self.0.applied.read().find(&key_of(sink))?.version.hlc.millis())
    }

    async fn write_owner_key(&self, sink: &SinkName, ownership: Option<&Ownership>) -> Result<(), Error> {
        let key = key_of(sink);
        if !self.interest().contains(&key) {
            return Ok(());
        }
        let mutations = [match ownership {
            Some(ownership) => Mutation::set(key, ownership.to_string()),
            None => Mutation::delete(key),
        }];
        self.check_mutations(&mutations)?;
        self.0.writer.append(&mutations).await?;
        Ok(())
    }

    fn stream_items(&self, patterns: &[String]) -> Arc<dyn StreamItems> {
        match block_source(patterns) {
            Some(source) => Arc::new(SourceBlocks::new(self, source)),
            None => Arc::new(SelectedStreams::new(self, patterns)),
        }
    }

    fn parked_records(&self) -> Vec<(OriginTag, Stretch)> {
        self.0.applied.read().parked().waiting_records().collect()
    }

    fn parked_letters(&self) -> Vec<Letter> {
        self.dead_letters()
    }

    fn watch_drops(&self, sink: &SinkName, listener: DropListener) {
        self.0.sink_reports.listeners.lock().insert(sink.clone(), listener);
    }

    fn lacking_writes(&self) -> DroppedWrites {
        let Some(letters) = &self.0.letters else { return DroppedWrites::default() };
        let (mut list, deletes) = (letters.dropped().get(), letters.dropped_deletes().get());
        let state = self.0.applied.read();
        list.retain(|dropped| state.lacks(dropped));
        list.join(&deletes, |delete| still_survives(&state, delete));
        list
    }

    fn rewritten(
        &self,
        range: &Change,
        after: Option<&[u8]>,
        last: Option<&[u8]>,
        limit: usize,
    ) -> Vec<Bytes> {
        keys_in(self, range, (after, last), limit, |entry| entry.lsn > range.lsn)
    }

    fn deleted_before(
        &self,
        range: &Change,
        bounds: (Option<&[u8]>, Option<&[u8]>),
        limit: usize,
        wanted: &dyn Fn(&[u8]) -> bool,
    ) -> Vec<Bytes> {
        keys_in(self, range, bounds, limit, |entry| {
            let is_older = !entry.is_live() && entry.version < range.version;
            is_older && !is_stream_key(entry.key()) && wanted(entry.key())
        })
    }

    fn outlives(&self, key: &[u8], range: &Change) -> bool {
        let state = self.0.applied.read();
        let covering = state.range_tombstones().covering(key);
        state.find(key).is_some_and(|entry| entry.version > range.version)
            || covering.is_some_and(|other| other.version > range.version && other.lsn < range.lsn)
    }

    fn newest_range_delete(&self) -> Hlc {
        let state = self.0.applied.read();
        state.range_tombstones().iter().map(|(_, _, range)| range.version.hlc).max().unwrap_or_default()
    }

    fn writes_in_value(&self, change: &Change) -> VersionVector {
        let state = self.0.applied.read();
        let mut entries = state.entries_of(&change.key);
        if let Some(merged) = change.merged.as_ref().filter(|merged| merged.element.is_some()) {
            // An element is delivered with the deadline of its collection.
            entries.extend(state.entries_of(&merged.key));
        }
        let mut writes = VersionVector::default();
        for entry in entries {
            writes.raise(entry.version.origin, entry.version.hlc);
            let Some(value) = is_merged_key(entry.key()).then(|| entry.resident()).flatten() else {
                continue;
            };
            for contribution in contributions(value) {
                let removal = contribution.removal.map(|removal| removal.by);
                for version in removal.into_iter().chain([contribution.version()]) {
                    writes.raise(version.origin, version.hlc);
                }
            }
        }
        writes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attachment_keeps_its_form_and_damaged_lines_are_skipped() {
        let text = "audit\t1 2 b a false\nout\t1 1 a a true\t1 1 a 9 4 0 false w:ab:7:50:3\n\
                    rest\t1 2 b a false\t\tpaused\t70\nstuck\t1 1 a a true\t1 1 a 9 4 0 false\thalted\n";
        let reports = decode(text.as_bytes());
        assert_eq!(encode(reports.iter(), true), text);
        let damaged = format!("Bad Name\t1 1 a a true\nlone\nhuge\t1 99999999999 a a true\n{text}");
        assert_eq!(decode(damaged.as_bytes()), reports);
        assert!(decode(&[0xff, 0xfe]).is_empty());
    }
}
