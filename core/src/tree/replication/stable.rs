//! The stable frontier of a tree, and waiting until other sites have a write.
//!
//! The [`ReportBoard`] makes the decisions. This file adds the tree's own progress, and does the waiting.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::stability::Stability;
use crate::causal::VersionVector;
use crate::clock::HybridClock;
use crate::contract::stream_keys::is_ordinary_key;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc, Version};
use crate::reports::{Freshness, LocalProgress, Pulse, ReportBoard};
use crate::tree::handle::Tree;
use crate::tree::read::token::Token;
use crate::wal::LogIdentity;

/// The shortest time between two reports of a tree. Each link sends them less often.
const REPORT_PAUSE: Duration = Duration::from_millis(100);
/// How often to check whether the writes in flight have ended.
const SETTLING_POLL: Duration = Duration::from_millis(10);

/// Reads the clock without issuing a timestamp, so that a site can report even if its disk is full.
fn reading(clock: &HybridClock) -> Hlc {
    clock.last().max(Hlc::from_millis(clock.wall_millis()))
}

/// Creates the board of a tree that is being opened.
pub(in crate::tree) fn open_board(log: &LogIdentity, clock: &HybridClock) -> Arc<ReportBoard> {
    let board =
        ReportBoard::new(log.cluster.clone(), reading(clock)).with_pulse(Pulse::new(clock.opened_at()));
    log.origins.values().for_each(|(origin, _)| board.add_origin(origin));
    Arc::new(board)
}

impl Tree {
    /// Returns what this site knows about the other copies of the tree.
    #[doc(hidden)]
    pub fn reports(&self) -> &Arc<ReportBoard> {
        &self.0.reports
    }

    /// Returns the stable frontier: for each origin, the timestamp up to which every site has its writes on disk.
    ///
    /// This answers from memory and asks no peer. A site that has not reported since this site started holds the
    /// frontier at zero. The frontier falls when a site joins or is restored from a backup. It can be about 8 s old for
    /// each link on the way, so use [`wait_stable`](Self::wait_stable) instead of polling it.
    pub fn stable(&self) -> VersionVector {
        let stable = self.0.reports.stable(&self.stability().held_frontier());
        stable
            .into_iter()
            .map(|(origin, stable)| (origin, stable.hlc))
            .filter(|(_, hlc)| *hlc > Hlc::ZERO)
            .collect()
    }

    /// Waits until every site has all writes that `token` represents. Cancel-safe.
    ///
    /// # Errors
    /// Returns `Conflict` if that takes longer than `wait`. The message names a site that lacks some of the writes.
    /// [`Error::is_timeout`] is true in that case. Also fails if the tree [closes](Self#closing) first.
    pub async fn wait_stable(&self, token: &Token, wait: Duration) -> Result<(), Error> {
        let missing = || self.past_seals(self.stable()).first_missing(token.frontier());
        self.check_not_deleted()?;
        let requests = self.0.reports.freshness().request_from(Instant::now() + Freshness::WAIT_DELAY);
        let _elapsed = timeout(wait, self.stability().until(|| missing().is_none(), requests)).await;
        let Some((origin, _)) = missing() else { return Ok(()) };
        self.check_open()?;
        if self.0.tasks.stop_token().is_cancelled() {
            return Err(Error::shutting_down());
        }
        let slowest = self
            .0
            .reports
            .stable(&self.stability().held_frontier())
            .remove(&origin)
            .and_then(|stable| stable.slowest);
        let message = format!(
            "the token is not stable after {} ms: {} has not confirmed the writes of {} up to that token",
            wait.as_millis(),
            slowest.as_ref().unwrap_or(&self.0.identity.cluster),
            self.origin_name(origin)
        );
        Err(Error::new(ErrorKind::Conflict, message).caused_by_timeout())
    }

    /// Waits until `replicas` sites, including this one, have the write with this version on disk. Cancel-safe.
    ///
    /// Returns the number of sites that have it. The number is lower than `replicas` if `wait` ran out or the tree was
    /// closed. The write is not undone in that case, and replication continues. Another site counts only if it holds
    /// every key that this site holds.
    ///
    /// # Errors
    /// Fails like [`check_replicas`](Self::check_replicas), without waiting.
    pub async fn wait_for_replicas(
        &self,
        version: Version,
        replicas: usize,
        wait: Duration,
    ) -> Result<usize, Error> {
        self.check_replicas(replicas)?;
        let is_done = || self.stability().sites_with(version).len() >= replicas;
        let requests = self.0.reports.request_replicas(Instant::now(), [version.origin], replicas);
        let _elapsed = timeout(wait, self.stability().until(is_done, requests)).await;
        Ok(self.stability().sites_with(version).len())
    }

    /// Checks that a write to this tree can reach `replicas` sites, including this one.
    ///
    /// # Errors
    /// Returns `Invalid` if `replicas` is 0, or is more than the number of sites that hold all of this site's keys.
    pub fn check_replicas(&self, replicas: usize) -> Result<(), Error> {
        let sites = self.stability().possible_sites();
        if (1..=sites.len()).contains(&replicas) {
            return Ok(());
        }
        let names: Vec<&str> = sites.iter().map(ClusterId::as_str).collect();
        let message = format!(
            "cannot wait for {replicas} replicas: the number must be from 1 to {}, because the sites known to hold \
             all of this site's keys of tree {} are: {}",
            sites.len(),
            self.0.identity.tree,
            names.join(", ")
        );
        Err(Error::new(ErrorKind::Invalid, message))
    }
}

impl Stability<'_> {
    /// Returns the sites that can count as replicas, including this one.
    pub fn possible_sites(self) -> BTreeSet<ClusterId> {
        let mut sites = self.reports.possible_holders(&self.tree.interest());
        sites.insert(self.identity.cluster.clone());
        sites
    }

    /// Returns the sites that count as replicas of the write with this version, including this one.
    pub fn sites_with(self, version: Version) -> BTreeSet<ClusterId> {
        let mut sites = self.reports.holders(version, &self.tree.interest());
        if self.tree.seen_now().get(version.origin) >= version.hlc {
            sites.insert(self.identity.cluster.clone());
        }
        sites
    }

    /// Waits until `is_done` returns `true` or the tree stops. It is checked whenever any site makes progress, which
    /// `requests` asks for meanwhile.
    async fn until(self, is_done: impl Fn() -> bool, requests: impl Future<Output = Infallible>) {
        let mut requests = std::pin::pin!(requests);
        tokio::task::consume_budget().await;
        let (mut others, mut moved) = (self.reports.follow(), self.applied.moved.follow());
        let stop = self.tree.0.tasks.stop_token();
        loop {
            others.mark_seen();
            moved.mark_seen();
            if is_done() || self.tree.check_open().is_err() {
                return;
            }
            tokio::select! { biased;
                () = stop.cancelled() => return,
                () = others.changed() => {}
                () = moved.changed() => {}
                never = &mut requests => match never {},
            }
        }
    }

    /// Returns whether the tree is waiting for a seed to fill some of its keys.
    pub(in crate::tree) fn awaits_keys(self) -> bool {
        let interest = self.tree.interest();
        self.tree.0.seeds.whole().is_none_or(|whole| !whole.includes(&interest))
    }

    /// Returns how far this site really has the writes of each origin.
    pub(super) fn held_frontier(self) -> VersionVector {
        let (seen, own) = (self.tree.seen_now(), self.identity.origin());
        if self.awaits_keys() { seen.iter().filter(|(origin, _)| *origin == own).collect() } else { seen }
    }

    /// Returns the version of this site's last write. Its timestamp is zero if there is none.
    pub fn last_local_version(self) -> Version {
        let hlc = self.tree.own_marks().iter().map(|(_, mark)| mark.hlc).max().unwrap_or_default();
        Version { hlc, origin: self.identity.origin() }
    }

    /// Returns the timestamp of each origin's last write on this site, including dead letters.
    pub fn last_received(self) -> VersionVector {
        let (state, mut last) = (self.applied.read(), VersionVector::default());
        for (origin, marks) in state.progress().watermarks.iter() {
            marks.iter().for_each(|(_, mark)| _ = last.raise(origin, mark.hlc));
        }
        last
    }

    /// Returns whether this site has later writes from the origin of `last`, other than to streams and internal keys.
    pub fn has_ordinary_write_after(self, last: Version) -> bool {
        if self.last_received().get(last.origin) <= last.hlc {
            return false;
        }
        let (letters, state) = (self.tree.dead_letters(), self.applied.read());
        let parked = letters.iter().filter(|it| it.origin == last.origin).flat_map(|it| it.parsed());
        let parked = parked.filter(|record| record.hlc > last.hlc).map(|record| record.key);
        let mut keys = state.keys_written_after(last).chain(parked).peekable();
        // Writes that have left no entry may be deletes whose tombstones were removed.
        keys.peek().is_none() && state.progress().reaped > last.hlc || keys.any(is_ordinary_key)
    }

    /// Waits until the local writes that have their timestamps now are applied or refused, and the log works.
    pub async fn settle_writes(self) {
        let issued = self.writer.last_issued();
        while !self.writer.has_applied(issued) {
            sleep(SETTLING_POLL).await;
        }
    }

    fn local_progress(self) -> LocalProgress {
        // Read the interest first. If it widens in between, the report is then marked as incomplete.
        let (interest, frontier) = (self.tree.interest(), self.tree.seen_now());
        let mut newest = self.writer.observed();
        let Version { origin, hlc } = self.last_local_version();
        newest.raise(origin, hlc);
        LocalProgress { frontier, newest, interest, incomplete: self.awaits_keys() }
    }

    /// Makes this site's last report. Call it after the tree has drained and its own sinks have stopped.
    pub fn announce_stop(self) {
        self.reports.announce_stop();
        self.reports.publish(self.local_progress(), reading(&self.tree.0.clock));
    }

    /// Keeps this site's report up to date until the future is dropped. It sets no timer while the tree is idle.
    pub async fn keep_reporting(self) {
        let board = self.reports;
        let (mut reports, mut moved) = (board.follow_reports(), self.applied.moved.follow());
        loop {
            reports.mark_seen();
            moved.mark_seen();
            if !board.has_audience() {
                reports.changed().await;
            } else if board.publish(self.local_progress(), reading(&self.tree.0.clock)) {
                sleep(REPORT_PAUSE).await;
            } else {
                self.note_stability();
                tokio::select! { biased;
                    () = reports.changed() => {}
                    () = moved.changed() => {}
                }
            }
        }
    }
}
