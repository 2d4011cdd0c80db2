//! The setting `failover_after`: a standby takes over by itself from an owner that is silent.
//!
//! The destination fences the former owner, so a wrong suspicion costs only time. The rules here keep a sink from moving
//! without need (`suspicion`), against an operator's wish (`stoppage`), or to a site that could not continue it.

pub(crate) mod stoppage;
mod suspicion;

use std::time::Duration;

use tokio::time::{Instant, sleep};

use self::suspicion::{Contact, Suspicion};
use super::owned_sink::OwnedSink;
use super::ownership::{OwnerRecord, Ownership, SinkOwner};
use super::progress::SinkProgress;
use super::standby::Standby;
use crate::error::Error;
use crate::id::Hlc;
use crate::reports::SiteView;
use crate::sink::contract::Sink;

/// How often a standby with undelivered writes looks for a sign of the owner.
pub(super) const LISTEN_EVERY: Duration = Duration::from_millis(250);
/// An owner sends a heartbeat each second when it is asked to, so a shorter silence is no reason to read the destination.
const NORMAL_SILENCE: Duration = Duration::from_secs(2);
/// The time between the turns of two standbys, in which the second hears of the first one's takeover.
const TURN: Duration = Duration::from_secs(3);
/// How long a read of the destination's record may take before health says so.
const SLOW_READ: Duration = Duration::from_secs(10);
const UNREADABLE: &str = "this site cannot read the destination's progress";

/// Returns why a sink cannot have the setting `failover_after`, if it cannot.
pub fn failover_refusal(sink: &mut dyn Sink, has_owner: bool, min_replicas: usize) -> Option<&'static str> {
    if !sink.stateful().is_some_and(|sink| sink.stores_owner() && sink.reads_owner()) {
        Some(
            "needs a destination that fences the former owner, as a postgres sink has, or a kafka sink with delivery = \
             \"exactly_once\"",
        )
    } else if !has_owner {
        Some("needs standbys; set owner on every site that has the sink")
    } else if min_replicas < 2 {
        Some(
            "needs min_replicas = 2 or more, so that a successor has every write that the owner has delivered",
        )
    } else {
        None
    }
}

/// The state of a standby that has the setting.
pub(super) struct Failover {
    after: Duration,
    suspicion: Suspicion,
}

impl Failover {
    pub(super) fn new(after: Duration) -> Self {
        Self { after, suspicion: Suspicion::new(after) }
    }
}

/// The result of one look at the owner.
pub(super) enum OwnerWatch {
    /// There is nothing to do until a write or a report arrives.
    Idle,
    /// Look again after [`LISTEN_EVERY`].
    Listening,
    /// The sink has another owner now, which may be this site.
    OwnerChanged,
    /// The runner was woken, or a read of the destination was abandoned.
    Interrupted,
}

/// How a fit standby would continue.
#[derive(PartialEq, Eq)]
pub(super) enum Resumption {
    FromLog,
    FromRows,
}

impl OwnedSink {
    /// Returns the owner, and why this standby has not taken over although that owner is silent.
    pub(crate) fn failover_obstacle(&self) -> Option<(SinkOwner, String)> {
        let (reason, shown_from) = self.failover_obstacle.lock().clone()?;
        let owner = self.ownership().owner;
        (Instant::now() >= shown_from && owner.site != self.site).then_some((owner, reason))
    }

    fn contacts(&self, owner: &SinkOwner) -> Vec<Contact> {
        let (board, frontier) = (self.host.report_board(), self.log.standing().progress.frontier);
        let (sites, holders) = (board.sites(), board.possible_holders(&self.log.interest()));
        let received = board.received();
        let is_relayed = |view: &SiteView| {
            let report = received.iter().find(|received| received.report.site == view.site);
            board.exchanges_reports(&view.site).is_none()
                && report.is_some_and(|report| {
                    sites.iter().any(|relay| relay.linked && report.via.contains(&relay.site))
                })
        };
        let contact = |view: &SiteView| Contact {
            site: view.site.clone(),
            is_replica: view.site != owner.site
                && holders.contains(&view.site)
                && (view.linked || is_relayed(view)),
            signs: [
                frontier.get(view.site.tag()),
                view.copy.as_ref().map_or(Hlc::ZERO, |copy| copy.frontier.get(self.site.tag())),
                view.report.as_ref().map_or(Hlc::ZERO, |report| report.as_of),
            ],
        };
        sites.iter().map(contact).collect()
    }

    fn is_all_delivered(&self, progress: Option<&SinkProgress>) -> bool {
        progress.is_some_and(|progress| progress.covers_all(&self.log.standing().progress.watermarks))
    }

    /// Completes when `owner` is heard or replaced. Meanwhile, health says that the destination does not respond.
    async fn silence_ends(&self, owner: &SinkOwner, shown_from: Instant) {
        let signs = || self.contacts(owner).into_iter().find(|it| it.site == owner.site).map(|it| it.signs);
        let (before, began) = (signs(), Instant::now());
        while signs() == before && self.ownership().owner == *owner {
            if began.elapsed() >= SLOW_READ {
                let reason = format!("{UNREADABLE}: no response for {} s", began.elapsed().as_secs());
                *self.failover_obstacle.lock() = Some((reason, shown_from));
            }
            self.host.report_board().freshness().request();
            sleep(LISTEN_EVERY).await;
        }
    }

    /// Describes the problem if this site and `others` are too few for `min_replicas`.
    fn lack_of_replicas(&self, others: usize) -> Option<String> {
        let wanted = self.min_replicas;
        (1 + others < wanted)
            .then(|| format!("min_replicas is {wanted}, but this site reaches {others} of the other sites"))
    }
}

impl Standby {
    /// Forgets that the owner was silent.
    pub(super) fn dismiss_suspicion(&mut self) {
        self.failover.iter_mut().for_each(|failover| failover.suspicion.dismiss());
        *self.owned.failover_obstacle.lock() = None;
    }

    /// Takes over if the sink has `failover_after`, and all conditions have held for that long.
    pub(super) async fn watch_owner(&mut self, sink: &mut dyn Sink) -> Result<OwnerWatch, Error> {
        let Some(mut failover) = self.failover.take() else { return Ok(OwnerWatch::Idle) };
        let watch = self.look_at_owner(&mut failover, sink).await;
        self.failover = Some(failover);
        if matches!(watch, Ok(OwnerWatch::Idle | OwnerWatch::OwnerChanged)) {
            self.dismiss_suspicion();
        }
        watch
    }

    async fn look_at_owner(&self, failover: &mut Failover, sink: &mut dyn Sink) -> Result<OwnerWatch, Error> {
        let (owned, ownership) = (&*self.owned, self.owned.ownership());
        let (after, suspicion, owner) = (failover.after, &mut failover.suspicion, &ownership.owner);
        if owner.site == owned.site {
            return Ok(OwnerWatch::OwnerChanged);
        }
        let stoppage = owned.remember_stoppage(owner).await?;
        owned.report();
        if owned.is_all_delivered(owned.progress().as_ref()) {
            return Ok(OwnerWatch::Idle);
        }
        owned.host.report_board().freshness().request();
        let contacts = owned.contacts(owner);
        let silent_since = suspicion.listen(owner, &contacts, Instant::now());
        let stand_by = |obstacle: Option<String>| {
            *owned.failover_obstacle.lock() = obstacle.map(|reason| (reason, silent_since + after));
            Ok(OwnerWatch::Listening)
        };
        if silent_since.elapsed() < NORMAL_SILENCE {
            return stand_by(None);
        }
        owned.host.report_board().suspect(&owner.site);
        let stopped = stoppage.map(|stoppage| format!("it was last reported as {stoppage}"));
        let replicas = suspicion.connected_replicas(&contacts, Instant::now());
        if let Some(reason) = stopped.or_else(|| owned.lack_of_replicas(replicas)) {
            suspicion.interrupt(Instant::now());
            return stand_by(Some(reason));
        }
        if !suspicion.is_read_due(Instant::now()) {
            return Ok(OwnerWatch::Listening);
        }
        let read = self.read_record(sink, &ownership, silent_since + after).await;
        let Some(read) = read else { return Ok(OwnerWatch::Interrupted) };
        // The read took time, in which the owner or a successor may have been heard.
        let (contacts, now) = (owned.contacts(owner), Instant::now());
        if suspicion.listen(&owned.ownership().owner, &contacts, now) != silent_since {
            return stand_by(None);
        }
        let record = match read {
            Ok(record) if !owned.is_all_delivered(record.progress.as_ref()) => record,
            other => {
                suspicion.interrupt(now);
                return stand_by(other.err());
            }
        };
        if let Some(rival) = record.owner.as_ref().filter(|rival| *rival > owner) {
            // A takeover must outrank the record, and that owner gets a wait of its own.
            owned.meet_rival(&ownership, rival);
            return Ok(OwnerWatch::OwnerChanged);
        }
        let fitness = self.check_fitness(&record);
        if !suspicion.note_record(&record, &contacts, self.turn(fitness == Ok(Resumption::FromRows)), now) {
            return stand_by(None);
        }
        let replicas = suspicion.live_replicas(&contacts);
        if let Some(reason) = fitness.err().or_else(|| owned.lack_of_replicas(replicas)) {
            return stand_by(Some(reason));
        }
        suspicion.note_attempt();
        let (sink, tree, owner) = (&owned.name, &owned.tree, &owner.site);
        tracing::info!(%sink, %tree, %owner, "the owner of the sink is silent; taking over");
        owned.become_owner().await.map(|_| OwnerWatch::OwnerChanged)
    }

    /// Reads the destination's record without fencing anyone. Returns `None` if the runner is woken or the silence ends.
    ///
    /// Only the sink limits the time, because it may have to wait for one host before it tries the next.
    async fn read_record(
        &self,
        sink: &mut dyn Sink,
        ownership: &Ownership,
        shown_from: Instant,
    ) -> Option<Result<OwnerRecord, String>> {
        let context = self.context_between_runs(ownership);
        let read = match sink.stateful() {
            Some(destination) => tokio::select! { biased;
                read = self.unless_woken(destination.read_owner(&context)) => read,
                () = self.owned.silence_ends(&ownership.owner, shown_from) => None,
            },
            None => Some(Ok(OwnerRecord::default())),
        };
        self.close(sink).await;
        Some(read?.map_err(|error| format!("{UNREADABLE}: {error}")))
    }

    /// Checks that this site could continue from `record` without an operator. The error says why it could not.
    fn check_fitness(&self, record: &OwnerRecord) -> Result<Resumption, String> {
        let (owned, standing) = (&self.owned, self.owned.log.standing());
        let progress = owned.progress_to_inherit(Some(record));
        let Some(progress) = progress.filter(|progress| !progress.is_incomplete) else {
            let outcome = if owned.items.is_some() { "halt" } else { "deliver every key again" };
            return Err(format!("the destination has no exact watermarks, so a successor would {outcome}"));
        };
        if owned.holds_other_keys(&progress) {
            return Err(owned.other_keys(&progress.author.site));
        }
        if let Some((origin, count)) = progress.missing_in(&standing.progress.watermarks).first() {
            let origin = owned.log.origin_name(*origin);
            return Err(format!(
                "this site lacks {count} of the writes from {origin} that the destination has"
            ));
        }
        if let Some(items) = &owned.items {
            return self.check_item_fitness(items, &progress);
        }
        if self.start_of_remaining_writes(&progress).is_some() {
            return Ok(Resumption::FromLog);
        }
        if self.may_lack_deletes(&progress, &standing) {
            return Err("this site was seeded or its log was trimmed, and it may lack deletes that the destination needs"
                .to_owned());
        }
        Ok(Resumption::FromRows)
    }

    /// Returns how long this site gives the other standbys to take over first. They go in the order of their names.
    /// One that would deliver snapshot rows goes after all others, because it skips the intermediate values of keys.
    fn turn(&self, needs_rows: bool) -> Duration {
        let standbys = self.owned.status().standbys;
        let earlier = standbys.iter().filter(|site| **site < self.owned.site).count();
        let turns = earlier + if needs_rows { standbys.len() } else { 0 };
        TURN.saturating_mul(u32::try_from(turns).unwrap_or(u32::MAX))
    }
}
