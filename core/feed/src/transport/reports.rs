//! [`ReportLink`]: connects one end of a link to the [`ReportBoard`] of its tree, and encodes the `Reports` frame.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tokio::time::{Instant, Sleep, sleep_until};

use super::marks::{decode_vector, encode_vector, violation};
use super::wire::{self, Frame, frame::Body};
use crate::error::LinkError;
use crate::id::{ClusterId, Hlc, SessionNumber};
use crate::latest::Follower;
use crate::limits::{MAX_ATTACHMENT_BYTES, MAX_KNOWN_CLUSTERS, MAX_NAME_BYTES, MAX_RECEIVED_ATTACHMENTS};
use crate::record::Interest;
use crate::reports::{Freshness, FreshnessLink, ProgressNeeds, Pulse, ReportBoard, SiteCopy, SiteReport};
use crate::small_map::SmallMap;

/// The shortest time between two rounds of reports on a link.
const INTERVAL: Duration = Duration::from_secs(1);
/// The size at which a frame is full. With one more ordinary report, it is still small enough for a transport to compress.
const FRAME_BYTES: usize = 32 * 1024;

/// How the other end of a link expects to learn of progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerPace {
    /// It waits for pulses, and asks if it needs progress sooner.
    Pulse,
    /// It takes all progress at once, as a mailbox does, which sends it on its own schedule.
    #[default]
    Immediate,
}

impl PeerPace {
    /// Reads the capabilities of a Hello or a Welcome.
    pub fn of(capabilities: &[String]) -> Self {
        let lists = |name: &str| capabilities.iter().any(|capability| capability == name);
        if lists(wire::PULSE) && lists(wire::REPORTS) { Self::Pulse } else { Self::Immediate }
    }
}

/// One end of a link, as far as reports are concerned. Both the shipper and the applier have one per session.
#[derive(Debug)]
pub struct ReportLink {
    board: Arc<ReportBoard>,
    peer: ClusterId,
    session: SessionNumber,
    /// Whether both ends support the `Reports` frame.
    exchanges: bool,
    pace: PeerPace,
    freshness: FreshnessLink,
    /// The requests of an edge site that only reads the tree. They apply to this link alone, and the board's do not.
    own_requests: Option<Freshness>,
    /// The board's number for this session, on the end that receives acknowledgements.
    welcomed: Option<u64>,
    /// For each site, the newest report that has crossed the link in either direction.
    shared: SmallMap<ClusterId, Arc<SiteReport>>,
    /// When this site's own report was last sent, and the peer's report at that time.
    own_sent: Option<(Instant, Arc<SiteReport>)>,
    /// Ends when the reports that were held back are due.
    held_back: Option<Pin<Box<Sleep>>>,
    changes: Follower<()>,
    /// When the next round may be sent, or `None` if it may be sent at once.
    pause: Option<Pin<Box<Sleep>>>,
}

impl ReportLink {
    /// Starts a session with `peer`. `exchanges` says whether the handshake agreed on the capability.
    pub fn new(board: Arc<ReportBoard>, peer: ClusterId, session: SessionNumber, exchanges: bool) -> Self {
        // Follow first, so that the handshake counts as a change and the peer gets all reports.
        let changes = board.follow_reports();
        board.meet(&peer, exchanges);
        let own_requests = board.is_edge_reader(&peer).then(Freshness::default);
        Self {
            freshness: own_requests.as_ref().unwrap_or(board.freshness()).link(),
            own_requests,
            pace: PeerPace::default(),
            board,
            peer,
            session,
            exchanges,
            welcomed: None,
            shared: SmallMap::new(),
            own_sent: None,
            held_back: None,
            changes,
            pause: None,
        }
    }

    /// Sets the pace that the handshake has agreed on. Without this, nothing waits for a pulse.
    #[must_use]
    pub fn with_pace(mut self, pace: PeerPace) -> Self {
        debug_assert!(self.exchanges || pace != PeerPace::Pulse, "requests travel among reports");
        self.pace = pace;
        self
    }

    /// Returns the pulses that progress has to wait for, or `None` if it is to be sent at once.
    pub fn pulse(&self, now: Instant) -> Option<Pulse> {
        let waits = self.pace == PeerPace::Pulse && !self.requests().is_requested(now);
        waits.then(|| self.board.pulse())
    }

    fn requests(&self) -> &Freshness {
        self.own_requests.as_ref().unwrap_or(self.board.freshness())
    }

    /// Records the peer's copy as its Welcome describes it. Until this link is dropped, the peer's acknowledgements take
    /// precedence over its reports.
    pub fn welcome(&mut self, copy: SiteCopy) {
        self.welcomed = Some(self.board.welcome(&self.peer, copy));
    }

    /// Passes the reports or the acknowledged frontier in a frame to the board. Returns `true` if the frame contained
    /// reports, and so needs no further handling.
    ///
    /// # Errors
    /// Returns `Protocol` if a report or the frontier is invalid.
    pub fn receive(&mut self, frame: &Frame) -> Result<bool, LinkError> {
        if frame.session != self.session.get() {
            return Ok(false);
        }
        match (&frame.body, self.welcomed) {
            (Some(Body::Reports(reports)), _) if self.exchanges => {
                if let Some(remaining) = decode_request(reports).filter(|_| self.pace == PeerPace::Pulse) {
                    let requests = self.own_requests.as_ref().unwrap_or(self.board.freshness());
                    self.freshness.receive(requests, remaining, Instant::now());
                    return Ok(true);
                }
                let reports = decode_reports(reports)?;
                self.note_shared(&reports);
                self.board.receive(&self.peer, reports);
                Ok(true)
            }
            (Some(Body::Ack(ack)), Some(session)) if !ack.frontier.is_empty() => {
                self.board.acknowledge(&self.peer, session, &decode_vector(&ack.frontier)?);
                Ok(false)
            }
            _ => Ok(false),
        }
    }

    /// Avoids sending reports back to the peer that delivered them.
    fn note_shared(&mut self, reports: &[SiteReport]) {
        // This site's own report is always sent, so that the peer also has it first-hand.
        for report in reports.iter().filter(|report| report.site != *self.board.site_name()) {
            let has_room = self.shared.len() < MAX_KNOWN_CLUSTERS;
            if self.shared.get(&report.site).map_or(has_room, |shared| shared.as_of < report.as_of) {
                self.shared.insert(report.site.clone(), Arc::new(report.clone()));
            }
        }
    }

    /// Waits until there may be reports to send, or the [`pulse`](Self::pulse) may have changed. Then call
    /// [`frames`](Self::frames) or [`postpone`](Self::postpone). Cancel-safe.
    pub async fn due(&mut self) {
        if !self.exchanges {
            return std::future::pending().await;
        }
        let Self { pause, held_back, changes, freshness, pace, .. } = self;
        let round = async {
            if let Some(timer) = pause {
                timer.as_mut().await;
                *pause = None;
            }
            match held_back {
                Some(timer) => tokio::select! { biased;
                    () = changes.changed() => {}
                    () = timer.as_mut() => {}
                },
                None => changes.changed().await,
            }
        };
        tokio::select! { biased;
            () = freshness.changes.changed(), if *pace == PeerPace::Pulse => {}
            () = round => {}
        }
    }

    /// Delays the next round, because the previous one has not left yet.
    pub fn postpone(&mut self) {
        self.freshness.changes.mark_seen();
        self.pause_rounds();
        self.hold_back_until(Some(Instant::now()));
    }

    fn pause_rounds(&mut self) {
        self.pause = Some(Box::pin(sleep_until(Instant::now() + INTERVAL)));
    }

    fn hold_back_until(&mut self, at: Option<Instant>) {
        if self.held_back.as_ref().map(|timer| timer.deadline()) != at {
            self.held_back = at.map(|at| Box::pin(sleep_until(at)));
        }
    }

    /// Returns the reports that the peer needs now, and counts them as sent.
    fn take_due(&mut self, now: Instant) -> Vec<Arc<SiteReport>> {
        let reports = self.board.reports_for(&self.peer);
        let (needs, next_pulse) = (ProgressNeeds::new(&self.peer, &reports), self.wait_for_pulse(now));
        let (is_pulsing, mut due, mut held_until) = (self.pulse(now).is_some(), Vec::new(), None);
        for report in &reports {
            let (shared, is_own) = (self.shared.get(&report.site), report.site == *self.board.site_name());
            // A peer needs its own report only once, in case it is from an earlier run.
            if shared.is_some_and(|shared| {
                shared.as_of >= report.as_of || report.site == self.peer && shared.copy.run == report.copy.run
            }) {
                continue;
            }
            // Only a report that shows nothing but progress may wait.
            if let Some(earlier) = shared.filter(|shared| report.is_progress_since(shared)) {
                let due_at = match is_own {
                    false if needs.hears(&report.site) || self.board.came_from(&self.peer, report) => {
                        continue;
                    }
                    false => next_pulse,
                    true if is_pulsing => next_pulse,
                    true if needs.misses_writes(report, earlier) => None,
                    true => self.next_own_progress(&needs),
                };
                if let Some(at) = due_at.filter(|at| *at > now) {
                    held_until = Some(at);
                    continue;
                }
            }
            if is_own {
                self.own_sent = needs.report.map(|theirs| (now, theirs.clone()));
            }
            self.shared.insert(report.site.clone(), report.clone());
            due.push(report.clone());
        }
        self.hold_back_until(held_until);
        due
    }

    /// Returns the pulse that progress has to wait for on this link, or `None` if it may leave now.
    fn wait_for_pulse(&self, now: Instant) -> Option<Instant> {
        let pulse = self.pulse(now)?;
        let has_waited = self.held_back.as_ref().is_some_and(|timer| timer.deadline() <= now);
        // Two sites usually have a link in each direction. Progress then takes only the one on which this site sends.
        let is_second_link = self.welcomed.is_none() && self.board.is_sending_to(&self.peer);
        (!has_waited || is_second_link).then(|| pulse.next_after(now))
    }

    /// Returns when the peer next needs a report on this site's progress, or `None` if it needs one at once.
    fn next_own_progress(&self, needs: &ProgressNeeds<'_>) -> Option<Instant> {
        let (sent_at, theirs) = self.own_sent.as_ref()?;
        // A peer with something new to say, such as a takeover, may be about to act on the reports that it has.
        let is_unchanged = needs.report?.is_progress_since(theirs);
        Some(*sent_at + needs.interval(self.board.site_name()).filter(|_| is_unchanged)?)
    }

    /// Returns frames with the reports that the peer needs and does not have yet. The caller must send them or end the
    /// session.
    pub fn frames(&mut self) -> Vec<Frame> {
        self.changes.mark_seen();
        let (mut frames, mut bytes, now) = (Vec::<wire::Reports>::new(), 0, Instant::now());
        let request = self.freshness.take_unsent(now).filter(|_| self.pace == PeerPace::Pulse);
        for report in self.take_due(now) {
            let report = encode_report(&report);
            let size = report.encoded_len();
            match frames
                .last_mut()
                .filter(|frame| bytes < FRAME_BYTES && frame.reports.len() < MAX_KNOWN_CLUSTERS)
            {
                Some(frame) => {
                    frame.reports.push(report);
                    bytes += size;
                }
                None => {
                    frames.push(wire::Reports { reports: vec![report] });
                    bytes = size;
                }
            }
        }
        if !frames.is_empty() {
            self.pause_rounds();
        }
        let frames = request.map(encode_request).into_iter().chain(frames);
        frames.map(|reports| Frame::new(self.session.get(), Body::Reports(reports))).collect()
    }
}

impl Drop for ReportLink {
    fn drop(&mut self) {
        if let Some(session) = self.welcomed {
            self.board.close(&self.peer, session);
        }
    }
}

/// Encodes a request for fresh progress, as a lone report without a site.
fn encode_request(remaining: Duration) -> wire::Reports {
    let as_of = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX);
    wire::Reports { reports: vec![wire::SiteReport { as_of, ..wire::SiteReport::default() }] }
}

fn decode_request(sent: &wire::Reports) -> Option<Duration> {
    match sent.reports.as_slice() {
        [report] if report.site.is_empty() => Some(Duration::from_millis(report.as_of)),
        _ => None,
    }
}

pub(super) fn encode_report(report: &SiteReport) -> wire::SiteReport {
    let attachments = report.attachments.iter();
    wire::SiteReport {
        site: report.site.to_string(),
        as_of: report.as_of.get(),
        run: report.copy.run.get(),
        frontier: encode_vector(&report.copy.frontier),
        interest: report.copy.interest.prefixes().to_vec(),
        incomplete: report.copy.incomplete,
        newest: encode_vector(&report.newest),
        attachments: attachments
            .map(|(name, data)| wire::ReportAttachment { name: name.clone(), data: data.clone() })
            .collect(),
    }
}

pub(super) fn decode_reports(sent: &wire::Reports) -> Result<Vec<SiteReport>, LinkError> {
    if sent.reports.len() > MAX_KNOWN_CLUSTERS {
        return Err(violation(format!("a frame has more than {MAX_KNOWN_CLUSTERS} reports")));
    }
    sent.reports.iter().map(decode_report).collect()
}

fn decode_report(sent: &wire::SiteReport) -> Result<SiteReport, LinkError> {
    let site = ClusterId::new(&sent.site).map_err(|_| violation("a report has an invalid site name"))?;
    let size: usize = sent.attachments.iter().map(|attachment| attachment.data.len()).sum();
    let has_long_name = sent.attachments.iter().any(|attachment| attachment.name.len() > MAX_NAME_BYTES);
    if sent.attachments.len() > MAX_RECEIVED_ATTACHMENTS || size > MAX_ATTACHMENT_BYTES || has_long_name {
        return Err(violation(format!("the attachments in the report of {site} exceed their limits")));
    }
    // Copy all bytes, because a slice would keep the whole frame in memory.
    let interest = Interest::new(sent.interest.iter().map(|prefix| prefix.to_vec()))
        .map_err(|error| violation(format!("the report of {site} has an invalid interest: {error}")))?;
    let attachments = sent.attachments.iter();
    Ok(SiteReport {
        as_of: Hlc::new(sent.as_of),
        copy: SiteCopy {
            run: Hlc::new(sent.run),
            frontier: decode_vector(&sent.frontier)?,
            interest,
            incomplete: sent.incomplete,
        },
        newest: decode_vector(&sent.newest)?,
        attachments: attachments.map(|sent| (sent.name.clone(), sent.data.to_vec().into())).collect(),
        site,
    })
}
