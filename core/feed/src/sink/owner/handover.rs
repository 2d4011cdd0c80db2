//! Passes the state and the notes of a sink from its owner to the standbys, if the sink asks for that.
//!
//! The state is attached to the site's report before the progress is, so it describes every change that a successor
//! skips. A *handover* is the series of that progress, a space, and the state with tabs in place of line breaks. A reset
//! starts another series, which makes all earlier handovers void.

use bytes::Bytes;

use super::owned_sink::OwnedSink;
use super::ownership::SinkOwner;
use super::progress::SinkProgress;
use super::tenure::SinkTenure;
use crate::cursors::consumer_of;
use crate::error::Error;
use crate::id::{ClusterId, SinkName};
use crate::limits::MAX_ATTACHMENT_BYTES;
use crate::reports::{ReportBoard, attachments};
use crate::sink::causes::{FULL_REPORT, UNSHARED_STATE};
use crate::sink::findings::{Findings, stored_promise_key};
use crate::sink::notes::Shared;
use crate::sink::risk::kind_of;

/// The attachment with a line for each sink that shares its state.
const ATTACHMENT: &str = attachments::SINK_STATES.name;
/// The room for the states of all sinks of a tree. They must not crowd out the other attachments.
const MAX_SHARED_BYTES: usize = attachments::SINK_STATES.budget;
/// Takes the place of a state that does not fit.
const TOO_LARGE: &str = "!";
/// The note with the epoch and the time of a takeover. Only sites with an interest need it, because they lack the owner key.
const STARTED: &str = "started";

impl SinkTenure {
    /// Attaches the stored state to this site's report. Call it before `progress` is reported.
    pub(crate) fn share_state(&self, progress: &SinkProgress, findings: &Findings) {
        self.owned().share_start(findings);
        let shared = findings.shared();
        if shared == Shared::Nothing {
            return;
        }
        let (OwnedSink { name, site, cursors, host, .. }, series) = (self.owned(), progress.series);
        let state = cursors.sink(&consumer_of(name)).unwrap_or_default().state;
        let line = findings.with_notes(|notes| {
            if shared == Shared::Notes {
                return notes.encode("");
            }
            if state.is_empty() {
                // The sink may not have reached its destination since the takeover.
                return notes.encode(notes.handover());
            }
            notes.set_handover("");
            notes.encode(&handover_of(series, &state))
        });
        let attach =
            |line: &str, room| host.report_board().attach_line(ATTACHMENT, name.as_str(), Some(line), room);
        // The marker makes a successor report the missing state. A sink that shares only notes never reads it.
        let is_attached = attach(&line, MAX_SHARED_BYTES)
            || shared == Shared::NotesAndState
                && attach(&format!("\t{series:x} {TOO_LARGE}"), MAX_ATTACHMENT_BYTES);
        // The kind names this site, so that a successor does not end the report by sharing its own state.
        if is_attached {
            findings.end_risk(&kind_of(&FULL_REPORT, site.as_str()));
        } else {
            findings.recall_for(&FULL_REPORT, site.as_str(), &[("site", site)]);
        }
    }

    /// Returns the state of the former owner, if this site continues its progress. Tells health if it was too large.
    pub(crate) fn inherited_state(&self, findings: &Findings) -> Option<Bytes> {
        let handover = findings.with_notes(|notes| notes.handover().to_owned());
        let state = handover.strip_prefix(&format!("{:x} ", self.owned().progress()?.series))?;
        if state != TOO_LARGE {
            return Some(state.replace('\t', "\n").into());
        }
        findings.raise_at(&UNSHARED_STATE, self.ownership().owner.epoch);
        None
    }
}

impl OwnedSink {
    /// Stores what `owner` has shared, if anything. Call it before that site's progress is stored.
    pub(super) async fn adopt_state(&self, owner: &ClusterId, findings: &Findings) -> Result<(), Error> {
        self.host.report_board().withdraw_sink_state(&self.name);
        let Some(line) = self.host.report_board().attached_line(owner, ATTACHMENT, self.name.as_str()) else {
            return Ok(());
        };
        self.load_findings(findings).await?;
        findings.with_notes(|notes| notes.adopt(&line));
        findings.store_notes(self.meta.as_ref(), stored_promise_key(&self.tree, &self.name)).await
    }

    /// Reads the stored findings, unless they have been read.
    pub(super) async fn load_findings(&self, findings: &Findings) -> Result<(), Error> {
        if !findings.is_loaded() {
            let key = stored_promise_key(&self.tree, &self.name);
            findings.load(&self.meta.get(&key).await?.unwrap_or_default());
        }
        Ok(())
    }

    /// Durably notes that this site starts now as `owner`, unless it has started in that epoch before.
    pub(super) async fn note_start(&self, owner: &SinkOwner, findings: &Findings) -> Result<(), Error> {
        self.load_findings(findings).await?;
        if findings.note(STARTED).and_then(|note| start_ms(&note, owner)).is_none() {
            findings.set_note(STARTED, Some(&format!("{}:{}", owner.epoch, self.log.expiry_clock())));
        }
        self.share_start(findings);
        findings.store_notes(self.meta.as_ref(), stored_promise_key(&self.tree, &self.name)).await
    }

    /// Attaches the time of the takeover. If that does not fit, a former owner reports that it may have been overtaken.
    fn share_start(&self, findings: &Findings) {
        if let Some(started) = findings.note(STARTED) {
            let key = start_key(&self.name);
            self.host.report_board().attach_line(ATTACHMENT, &key, Some(&started), MAX_ATTACHMENT_BYTES);
        }
    }

    /// Returns when `owner` took over according to its report, in milliseconds since 1970.
    pub(super) fn reported_start_ms(&self, owner: &SinkOwner) -> Option<u64> {
        start_ms(
            &self.host.report_board().attached_line(&owner.site, ATTACHMENT, &start_key(&self.name))?,
            owner,
        )
    }

    /// Turns the state that this site had as the owner into a handover, in case no successor ever shares one.
    pub(super) fn keep_own_state(&self, findings: &Findings) {
        let Some(sink) = self.cursors.sink(&consumer_of(&self.name)) else { return };
        let is_current = findings.shared() == Shared::NotesAndState
            && !sink.state.is_empty()
            && self.state.lock().instance == sink.instance;
        if is_current && let Some(own) = self.progress().filter(|progress| progress.author.site == self.site)
        {
            findings.with_notes(|notes| notes.set_handover(&handover_of(own.series, &sink.state)));
        }
    }
}

impl ReportBoard {
    /// Removes the state of a sink from this site's report.
    pub fn withdraw_sink_state(&self, sink: &SinkName) {
        self.attach_line(ATTACHMENT, sink.as_str(), None, MAX_ATTACHMENT_BYTES);
        self.attach_line(ATTACHMENT, &start_key(sink), None, MAX_ATTACHMENT_BYTES);
        self.withdraw_delivery(sink);
    }
}

fn start_key(sink: &SinkName) -> String {
    format!("{sink}/{STARTED}")
}

fn start_ms(note: &str, owner: &SinkOwner) -> Option<u64> {
    note.strip_prefix(&format!("{}:", owner.epoch))?.parse().ok()
}

fn handover_of(series: u64, state: &[u8]) -> String {
    format!("{series:x} {}", String::from_utf8_lossy(state).replace('\n', "\t"))
}
