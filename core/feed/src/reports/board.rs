//! [`ReportBoard`]: the reports of one tree, shared by its links and by everything that waits for other sites.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::clean_stops::{self, CleanStops};
use super::deliveries::without_deliveries;
use super::freshness::Freshness;
use super::home_check::HomeCheck;
use super::narrowing::{self, Narrowing};
use super::neighbors::{self, Neighbors};
use super::own_report::{LocalProgress, OwnReport};
use super::policy::ReportPolicy;
use super::pulse::Pulse;
use super::report::{ReceivedReport, SiteCopy, SiteReport, SiteView};
use super::table::{ReportTable, StableOrigin};
use crate::causal::VersionVector;
use crate::error::Error;
use crate::id::{ClusterId, Hlc, OriginTag, Version};
use crate::latest::{Follower, Latest};
use crate::limits::MAX_ATTACHMENT_BYTES;
use crate::record::Interest;

/// How long a wait for replicas relies on the acknowledgements of peers, if those can be enough.
const DIRECT_REPLICAS_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct BoardState {
    table: ReportTable,
    own: OwnReport,
    neighbors: Neighbors,
    narrowing: Narrowing,
    stops: CleanStops,
    /// The number of announcements of a narrower interest in this run.
    announcements: u64,
    /// The peers that have acknowledged nothing since [`ReportBoard::suspect`] named them.
    suspected: BTreeSet<ClusterId>,
    /// The peers that may read only some keys.
    limited: BTreeSet<ClusterId>,
    /// The edge sites that read the tree and cannot write it.
    edge_readers: BTreeSet<ClusterId>,
    sessions: u64,
}

impl BoardState {
    /// If the attachment does not fit, the announcements stay unconfirmed, and their sites keep their keys.
    fn attach_narrowing(&mut self) {
        self.narrowing.seen = self.table.reports().filter_map(|report| Narrowing::of(report)?.id).collect();
        let bytes = prost::Message::encode_to_vec(&self.narrowing);
        let _fits = self.own.attach(narrowing::ATTACHMENT, bytes.into());
    }

    /// Returns whether the attachment has changed. If it does not fit, it is left out, and this site gets all reports.
    fn attach_neighbors(&mut self) -> bool {
        let attached = self.own.attach(neighbors::ATTACHMENT, self.neighbors.encode());
        attached.or_else(|_| self.own.attach(neighbors::ATTACHMENT, Bytes::new())).unwrap_or(false)
    }
}

/// What one site knows about the other copies of a tree.
///
/// All methods answer from memory. To wait for a change, get a follower, read the board, and then wait on the follower.
#[derive(Debug)]
pub struct ReportBoard {
    site: ClusterId,
    run: Hlc,
    state: Mutex<BoardState>,
    any_change: Latest<()>,
    report_change: Latest<()>,
    home_check: HomeCheck,
    freshness: Freshness,
    pulse: Pulse,
}

impl ReportBoard {
    /// Creates the board of `site` for a tree that was opened at the HLC `run`.
    pub fn new(site: ClusterId, run: Hlc) -> Self {
        let table = ReportTable::new(site.clone());
        let state = BoardState {
            table,
            own: OwnReport::default(),
            neighbors: Neighbors::default(),
            narrowing: Narrowing::default(),
            stops: CleanStops::default(),
            announcements: 0,
            suspected: BTreeSet::new(),
            limited: BTreeSet::new(),
            edge_readers: BTreeSet::new(),
            sessions: 0,
        };
        Self {
            site,
            run,
            state: Mutex::new(state),
            any_change: Latest::new(()),
            report_change: Latest::new(()),
            home_check: HomeCheck::default(),
            freshness: Freshness::default(),
            pulse: Pulse::new(Instant::now()),
        }
    }

    /// Makes the links of this tree pulse together with those of the site's other trees.
    #[must_use]
    pub fn with_pulse(self, pulse: Pulse) -> Self {
        Self { pulse, ..self }
    }

    pub(crate) fn pulse(&self) -> Pulse {
        self.pulse
    }

    /// Returns the requests for progress that cannot wait for a pulse.
    pub fn freshness(&self) -> &Freshness {
        &self.freshness
    }

    /// Asks for fresh progress on behalf of a wait that began at `since`, until the future is dropped. The wait needs
    /// `replicas` sites with the writes of `origins`.
    ///
    /// Peers acknowledge this site's own writes at once, so a confirmed write on a distant line needs no request.
    pub async fn request_replicas(
        &self,
        since: Instant,
        origins: impl IntoIterator<Item = OriginTag>,
        replicas: usize,
    ) -> Infallible {
        sleep_until(since + Freshness::WAIT_DELAY).await;
        let linked = self.state.lock().table.entries.values().filter(|entry| entry.session.is_some()).count();
        // The origin of another site's write is a replica too.
        let known_at_once = |origin: OriginTag| if origin == self.site.tag() { 1 + linked } else { 2 };
        let is_direct = origins.into_iter().all(|origin| known_at_once(origin) >= replicas);
        self.freshness.request_from(if is_direct { since + DIRECT_REPLICAS_WAIT } else { since }).await
    }

    /// Returns whether `peer` has delivered this report, or a newer one of its site, on any link.
    pub(crate) fn came_from(&self, peer: &ClusterId, report: &SiteReport) -> bool {
        let state = self.state.lock();
        let received = state.table.entries.get(&report.site).and_then(|entry| entry.received.as_ref());
        received.is_some_and(|received| received.via.contains(peer))
    }

    /// Returns whether this site is sending the tree to `peer`.
    pub(crate) fn is_sending_to(&self, peer: &ClusterId) -> bool {
        self.state.lock().table.entries.get(peer).is_some_and(|entry| entry.session.is_some())
    }

    /// Returns the check that each link of the tree makes in its handshake.
    pub fn home_check(&self) -> &HomeCheck {
        &self.home_check
    }

    /// Returns the name of this site.
    pub(crate) fn site_name(&self) -> &ClusterId {
        &self.site
    }

    /// Returns the HLC at which the tree was opened.
    pub fn run(&self) -> Hlc {
        self.run
    }

    /// Returns a follower that wakes on every change, including each acknowledgement of a heartbeat.
    pub fn follow(&self) -> Follower<()> {
        self.any_change.follow()
    }

    /// Returns a follower that wakes when a report, an attachment or the set of peers changes, or a link opens. It stays
    /// silent while the tree is idle.
    pub fn follow_reports(&self) -> Follower<()> {
        self.report_change.follow()
    }

    fn notify(&self, changed: bool) {
        if changed {
            self.report_change.set(());
            self.any_change.set(());
        }
    }

    /// Sets the peers of the tree. Sealed sites and removed peers lose their reports.
    pub fn declare(&self, policy: ReportPolicy) {
        let changed = self.state.lock().table.declare(policy);
        self.notify(changed);
    }

    /// Sets the peers that may read only some keys. Their reports lack the positions of change events.
    pub fn declare_limited(&self, peers: BTreeSet<ClusterId>) {
        self.state.lock().limited = peers;
    }

    /// Sets the edge sites that only read the tree. They get no reports, which would grow with the number of such sites,
    /// and requests for fresh progress pass neither to them nor from them. This applies to links that open later.
    pub fn declare_edge_readers(&self, peers: BTreeSet<ClusterId>) {
        self.state.lock().edge_readers = peers;
    }

    pub(crate) fn is_edge_reader(&self, peer: &ClusterId) -> bool {
        self.state.lock().edge_readers.contains(peer)
    }

    /// Returns the peers that have no way to answer. See [`ReportPolicy::unheard`].
    pub fn unheard_peers(&self) -> BTreeSet<ClusterId> {
        self.state.lock().table.unheard_peers()
    }

    /// Adds a site that has written to the tree, and therefore counts.
    pub fn add_origin(&self, origin: &ClusterId) {
        let changed = self.state.lock().table.add_origin(origin);
        self.notify(changed);
    }

    /// Returns the sites that count only because a report of theirs has arrived. The owner of the tree stores these
    /// names and passes them to [`recall`](Self::recall) after a restart.
    pub fn learned(&self) -> BTreeSet<ClusterId> {
        self.state.lock().table.learned()
    }

    /// Counts a site that was learned in an earlier run, although it has not reported in this one.
    pub fn recall(&self, site: &ClusterId) {
        let changed = self.state.lock().table.entry(site).is_some();
        self.notify(changed);
    }

    /// Returns every other site that counts, sorted by name.
    pub fn sites(&self) -> Vec<SiteView> {
        self.state.lock().table.views()
    }

    /// Returns one other site, or `None` if it does not count.
    pub fn site(&self, site: &ClusterId) -> Option<SiteView> {
        self.sites().into_iter().find(|view| view.site == *site)
    }

    /// Returns the newest report of each other site, sorted by name.
    pub fn received(&self) -> Vec<ReceivedReport> {
        self.state.lock().table.entries.values().filter_map(|entry| entry.received.clone()).collect()
    }

    /// Returns whether a peer supports reports, or `None` if there has been no link with it since the start.
    pub fn exchanges_reports(&self, peer: &ClusterId) -> Option<bool> {
        self.state.lock().table.capable.get(peer).copied()
    }

    /// Returns whether any peer that supports reports has been reached since the start.
    pub fn has_audience(&self) -> bool {
        self.state.lock().table.capable.values().any(|capable| *capable)
    }

    /// Returns the stable frontier of each origin in `own`, which is this site's frontier.
    pub fn stable(&self, own: &VersionVector) -> BTreeMap<OriginTag, StableOrigin> {
        self.state.lock().table.stable(own)
    }

    /// Like [`stable`](Self::stable), but leaves out the sites that can never get writes from this site's log.
    pub fn supplied(&self, own: &VersionVector) -> BTreeMap<OriginTag, StableOrigin> {
        self.state.lock().table.supplied(own)
    }

    /// Returns the other sites that have the write with this version and hold all keys of `interest`.
    pub fn holders(&self, version: Version, interest: &Interest) -> BTreeSet<ClusterId> {
        let state = self.state.lock();
        let replicas = state.table.replicas(version.origin, interest).into_iter();
        replicas.filter(|(_, hlc)| *hlc >= version.hlc).map(|(site, _)| site.clone()).collect()
    }

    /// Returns the other sites that count and are not known to lack any key of `interest`.
    pub fn possible_holders(&self, interest: &Interest) -> BTreeSet<ClusterId> {
        let state = self.state.lock();
        state.table.replicas(self.site.tag(), interest).into_iter().map(|(site, _)| site.clone()).collect()
    }

    /// Returns, for each origin in this site's frontier `own`, the HLC up to which at least `sites` sites have its
    /// writes. This site is one of them, and the others must hold all keys of `interest`.
    ///
    /// The result falls when a site is sealed or restored.
    pub fn replicated(&self, sites: usize, own: &VersionVector, interest: &Interest) -> VersionVector {
        let Some(rank) = sites.checked_sub(2) else { return own.clone() };
        let state = self.state.lock();
        let of_origin = |(origin, here): (OriginTag, Hlc)| {
            let mut others: Vec<Hlc> =
                state.table.replicas(origin, interest).into_iter().map(|(_, hlc)| hlc).collect();
            others.sort_unstable();
            others.into_iter().rev().nth(rank).map(|hlc| (origin, hlc.min(here)))
        };
        own.iter().filter_map(of_origin).filter(|(_, hlc)| *hlc > Hlc::ZERO).collect()
    }

    /// Attaches a message to this site's reports, replacing the previous one of that name. A change is sent to the other
    /// sites even if the tree is idle. A message with only default values removes the attachment.
    ///
    /// # Errors
    /// Returns `TooLarge` if the attachments would exceed their limits. The previous attachment then remains.
    pub fn attach<M: prost::Message>(&self, name: &str, message: &M) -> Result<(), Error> {
        self.attach_bytes(name, message.encode_to_vec().into())
    }

    /// Like [`attach`](Self::attach), for data that is already encoded.
    ///
    /// # Errors
    /// Fails like [`attach`](Self::attach).
    pub fn attach_bytes(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        let changed = self.state.lock().own.attach(name, bytes)?;
        self.notify(changed);
        Ok(())
    }

    /// Replaces or removes one line of an attachment whose lines start with a key and a tab. Returns false, and changes
    /// nothing, if the attachment would exceed `room` bytes or the limits of a report.
    pub(crate) fn attach_line(&self, name: &str, key: &str, line: Option<&str>, room: usize) -> bool {
        let mut state = self.state.lock();
        let text = state.own.with_line(name, key, line);
        if text.len() > room {
            return false;
        }
        let Ok(changed) = state.own.attach(name, text.into()) else { return false };
        drop(state);
        self.notify(changed);
        true
    }

    /// Returns what follows `key` and a tab in a line of an attachment to the report of `site`.
    pub fn attached_line(&self, site: &ClusterId, name: &str, key: &str) -> Option<String> {
        let report = self.received().into_iter().find(|received| received.report.site == *site)?.report;
        let (text, start) = (String::from_utf8_lossy(report.attachments.get(name)?), format!("{key}\t"));
        text.lines().find_map(|line| line.strip_prefix(start.as_str())).map(str::to_owned)
    }

    /// Returns one attachment of every site that has it, including the one for this site's next report.
    pub(super) fn attachment_of_each_site(&self, name: &str) -> Vec<(ClusterId, Bytes)> {
        let state = self.state.lock();
        let others = state.table.reports().map(|report| (&report.site, &report.attachments));
        let all = others.chain([(&self.site, &state.own.attachments)]);
        all.filter_map(|(site, attachments)| Some((site.clone(), attachments.get(name)?.clone()))).collect()
    }

    /// Tells the other sites which links this site has, so that they can leave out the reports that it does not need.
    pub fn set_neighbors(&self, mut neighbors: Neighbors) {
        let mut state = self.state.lock();
        for site in &state.suspected {
            neighbors.lose(site);
        }
        state.neighbors = neighbors;
        let changed = state.attach_neighbors();
        drop(state);
        self.notify(changed);
    }

    /// Tells the other sites that this one will keep only these prefixes. An empty list withdraws that.
    pub fn announce_interest(&self, prefixes: &[String]) {
        let mut state = self.state.lock();
        state.announcements += 1;
        let id = self.site.tag().get() ^ self.run.get().wrapping_add(state.announcements);
        state.narrowing.id = (!prefixes.is_empty()).then_some(id);
        state.narrowing.prefixes = prefixes.to_vec();
        drop(state);
        self.notify(true);
    }

    /// Returns whether this site has announced an interest that the site of `report` has not confirmed.
    pub fn is_interest_unconfirmed(&self, report: &SiteReport) -> bool {
        let id = self.state.lock().narrowing.id;
        id.is_some_and(|id| Narrowing::of(report).is_none_or(|theirs| !theirs.seen.contains(&id)))
    }

    /// Marks the next report as this site's last one. If the mark does not fit, the stop looks like a crash.
    pub fn announce_stop(&self) {
        self.attach_line(clean_stops::ATTACHMENT, clean_stops::STOPPED, Some(""), MAX_ATTACHMENT_BYTES);
    }

    /// Returns whether this site has made such a report, which a link must send before it closes.
    pub fn has_announced_stop(&self) -> bool {
        self.own_report().is_some_and(|report| report.is_last())
    }

    /// Returns the stops that other sites have announced. The owner of the tree stores them.
    pub fn clean_stops(&self) -> CleanStops {
        self.state.lock().stops.clone()
    }

    /// Restores the stops that were stored in an earlier run, unless some are known already.
    pub fn recall_clean_stops(&self, stops: CleanStops) {
        let known = &mut self.state.lock().stops;
        if *known == CleanStops::default() {
            *known = stops;
        }
    }

    /// Returns this site's last report, or `None` if it has not made one yet.
    pub fn own_report(&self) -> Option<Arc<SiteReport>> {
        self.state.lock().own.last.clone()
    }

    /// Makes a new report about this site if the last one is out of date, and returns whether it did.
    pub fn publish(&self, local: LocalProgress, now: Hlc) -> bool {
        let changed = {
            let mut state = self.state.lock();
            let mut awaited = local.newest.clone();
            state.table.reports().for_each(|report| awaited.join(&report.newest));
            state.attach_narrowing();
            state.own.update((&self.site, self.run), local, &awaited, now)
        };
        self.notify(changed);
        changed
    }

    /// Asks the other peers to pass on the reports of a site that has gone silent, although its link may still be open.
    pub(crate) fn suspect(&self, site: &ClusterId) {
        let mut state = self.state.lock();
        state.suspected.insert(site.clone());
        let changed = state.neighbors.lose(site) && state.attach_neighbors();
        drop(state);
        self.notify(changed);
    }

    /// Records a handshake with a peer, in either direction.
    pub(crate) fn meet(&self, peer: &ClusterId, capable: bool) {
        self.state.lock().table.capable.insert(peer.clone(), capable);
        self.notify(true);
    }

    /// Records a peer's Welcome, and returns the number that identifies the session on this board.
    pub(crate) fn welcome(&self, peer: &ClusterId, copy: SiteCopy) -> u64 {
        let session = {
            let mut state = self.state.lock();
            state.sessions += 1;
            let session = state.sessions;
            state.stops.note_run(peer, copy.run, true);
            if state.table.admits(peer)
                && let Some(entry) = state.table.entry(peer)
            {
                entry.welcome(session, copy);
            }
            session
        };
        self.notify(true);
        session
    }

    /// Records the entries of a peer's frontier that an acknowledgement has raised.
    pub(crate) fn acknowledge(&self, peer: &ClusterId, session: u64, frontier: &VersionVector) {
        let mut state = self.state.lock();
        state.suspected.remove(peer);
        let changed =
            state.table.entries.get_mut(peer).is_some_and(|entry| entry.acknowledge(session, frontier));
        drop(state);
        if changed {
            self.any_change.set(());
        }
    }

    /// Records the end of a session that [`welcome`](Self::welcome) opened.
    pub(crate) fn close(&self, peer: &ClusterId, session: u64) {
        let mut state = self.state.lock();
        let is_unlinked = state.table.entries.get_mut(peer).is_none_or(|entry| {
            entry.close(session);
            entry.session.is_none()
        });
        // The other peers have to pass on the progress of this one from now on.
        let changed = is_unlinked && state.neighbors.lose(peer) && state.attach_neighbors();
        drop(state);
        self.notify(changed);
        self.any_change.set(());
    }

    /// Takes the reports that a peer has sent.
    pub(crate) fn receive(&self, peer: &ClusterId, reports: Vec<SiteReport>) {
        let (mut state, mut changed) = (self.state.lock(), false);
        for report in reports {
            if report.site == self.site {
                changed |= state.table.admits(peer) && state.own.hear(&report, self.run);
            } else if state.table.accepts(peer, &report.site)
                && let Some(entry) = state.table.entry(&report.site)
            {
                let report = Arc::new(report);
                changed |= entry.receive(report.clone(), peer);
                state.stops.note_report(&report, report.site == *peer);
            }
        }
        drop(state);
        self.notify(changed);
    }

    /// Returns the reports that `peer` may get, beginning with this site's own.
    pub(crate) fn reports_for(&self, peer: &ClusterId) -> Vec<Arc<SiteReport>> {
        let state = self.state.lock();
        if !state.table.admits(peer) || state.edge_readers.contains(peer) {
            return Vec::new();
        }
        let prepare = if state.limited.contains(peer) { without_deliveries } else { Arc::clone };
        state.own.last.iter().chain(state.table.reports()).map(prepare).collect()
    }
}
