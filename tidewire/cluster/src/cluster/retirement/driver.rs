//! [`Retirements`]: the state of a site's retirements, and the task that carries them out.
//!
//! The task works in rounds. Each round derives everything from the stored notices and the latest reports, so a crash
//! or a failed step only means that a later round does the work. The task sleeps without a timer while nothing is due.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tidewire_applier::LevellingRequest;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Incarnation, TreeName};
use tidewire_core::latest::{Follower, Latest};
use tidewire_core::logging::redacted;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::LogView;
use tokio::time::{Instant, sleep};

use super::bulletin::{ATTACHMENT, Inquiry};
use super::handover::{Handover, all_kinds};
use super::levelling::{PATIENCE, Situation, Step, TreeSurvey};
use super::notice::Notice;
use super::pacing::{Pace, ReportWatch};
use super::progress::{Progress, disagreements};
use super::returning::Exchange;
use super::store;
use super::survey::Inbox;
use super::table::{NoticeRecord, NoticeTable};
use crate::cluster::context::SiteContext;
use crate::cluster::cross_tree::Batches;
use crate::cluster::findings::ProblemReader;
use crate::cluster::homes::TreeHomes;
use crate::cluster::owned_work::OwnedWork;
use crate::cluster::peers::links::Links;
use crate::cluster::recovery_status::RecoveryStatus;
use crate::cluster::sinks::Sinks;
use crate::cluster::site_tree::TreeTable;
use crate::cluster::trees::lifecycle::TreeLifecycle;
use crate::cluster::trees::rolled_back::RolledBackSearch;
use crate::cluster::trees::verification::Repairs;
use crate::metrics::SiteSeries;
use crate::retirement::RetirementStage;
use crate::status::causes::retirements as causes;
use crate::status::{Facts, HealthProblem, ProblemSubject};

/// The pause after a round, which bounds the cost of busy trees while a retirement is unfinished.
const ROUND_PAUSE: Duration = Duration::from_millis(50);
/// The interval between rounds while a retirement is unfinished.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// How long a retirement may make no progress before health reports it.
const STALLED_AFTER: Duration = Duration::from_secs(30);

/// The state that commands and status share with the task.
#[derive(Default)]
pub(super) struct SharedState {
    pub(super) table: NoticeTable,
    /// The inquiry of a command that is running here.
    pub(super) inquiry: Option<Inquiry>,
    /// The notices about this site with which retired sites answered the last probe.
    pub(super) probed: SmallMap<ClusterId, Notice>,
    /// Why the handover fails, by lost site and tree.
    pub(super) problems: SmallMap<(ClusterId, TreeName), String>,
    /// The surveys of the last round.
    pub(super) surveys: Arc<Vec<TreeSurvey>>,
    /// The position of each retirement, and when it was reached.
    positions: SmallMap<ClusterId, (u64, Instant)>,
    /// What the last round found.
    health_problems: Vec<HealthProblem>,
}

/// The state that only the holder of the turn uses.
#[derive(Default)]
pub(super) struct RoundState {
    /// The writes that are being fetched, by lost site and by the log of the tree.
    requests: SmallMap<(ClusterId, Incarnation), LevellingRequest>,
    /// Whether the last round had anything to say in its bulletins.
    has_bulletins: bool,
}

/// The retirements that a site knows.
pub(crate) struct Retirements {
    pub(super) context: Arc<SiteContext>,
    pub(super) recovery_status: Arc<RecoveryStatus>,
    pub(super) trees: Arc<TreeTable>,
    pub(super) batches: Arc<Batches>,
    pub(super) links: Arc<Links>,
    pub(super) sinks: Arc<Sinks>,
    pub(super) homes: Arc<TreeHomes>,
    pub(super) repairs: Arc<Repairs>,
    pub(super) rolled_back: Arc<RolledBackSearch>,
    /// Each kind of work that an heir takes over.
    pub(super) work: [Box<dyn OwnedWork>; 5],
    pub(super) state: Mutex<SharedState>,
    /// Held during a round, and by commands that change the table.
    pub(super) turn: tokio::sync::Mutex<RoundState>,
    /// Allows one inquiry at a time.
    pub(super) inquiring: tokio::sync::Mutex<()>,
    /// Signalled when the table changes.
    pub(super) changed: Latest<()>,
    pub(super) exchange: Exchange,
}

impl Retirements {
    pub(in crate::cluster) fn new(lifecycle: &TreeLifecycle, rolled_back: &Arc<RolledBackSearch>) -> Self {
        let TreeLifecycle {
            context,
            recovery_status,
            trees,
            batches,
            links,
            sinks,
            sources,
            homes,
            repairs,
            ..
        } = lifecycle;
        Self {
            context: context.clone(),
            recovery_status: recovery_status.clone(),
            trees: trees.clone(),
            batches: batches.clone(),
            links: links.clone(),
            sinks: sinks.clone(),
            homes: homes.clone(),
            repairs: repairs.clone(),
            rolled_back: rolled_back.clone(),
            work: all_kinds(homes, sources, sinks),
            state: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            inquiring: tokio::sync::Mutex::default(),
            changed: Latest::new(()),
            exchange: Exchange::default(),
        }
    }

    pub(super) fn table(&self) -> NoticeTable {
        self.state.lock().table.clone()
    }

    /// Returns how long the retirement of `lost` has made no progress.
    pub(super) fn quiet(&self, lost: &ClusterId) -> Duration {
        self.state.lock().positions.get(lost).map_or(Duration::ZERO, |(_, since)| since.elapsed())
    }

    fn observe(&self, lost: &ClusterId, position: u64, is_busy: bool) {
        let mut state = self.state.lock();
        if is_busy || state.positions.get(lost).is_none_or(|(before, _)| *before != position) {
            state.positions.insert(lost.clone(), (position, Instant::now()));
        }
    }

    /// Returns the health problems that the last round found.
    pub(in crate::cluster) fn health_problems(&self) -> Vec<HealthProblem> {
        self.state.lock().health_problems.clone()
    }

    /// Loads the stored notices. Must run before any tree opens, because a retired site must not write.
    pub(in crate::cluster) async fn recall_retirements(&self) -> Result<(), Error> {
        let table = store::load(self.links.context.meta.as_ref()).await?;
        self.recovery_status.publish_retirements(table.facts());
        self.state.lock().table = table;
        Ok(())
    }

    /// Makes links, writes and metrics agree with the notices. At a start, this must run before peers are admitted.
    pub(in crate::cluster) async fn enforce_retirements(&self) {
        let table = self.table();
        let (mut hidden, mut refusals) = (Vec::new(), SmallMap::new());
        for NoticeRecord { notice, stage, .. } in
            table.retirements().filter(|record| record.notice.site != *self.context.id())
        {
            hidden.extend((*stage >= RetirementStage::Sealed).then(|| notice.site.to_string()));
            refusals.insert(notice.site.clone(), notice.refusal());
        }
        self.context.metrics.hide_sites(hidden);
        SiteSeries::new(&self.context.metrics, [])
            .retired
            .set(Some(table.is_retired(self.context.id()).into()));
        self.homes.enforce();
        self.trees.all().iter().for_each(|tree| self.recovery_status.hold_writes(tree));
        if let Some(server) = self.links.server() {
            server.refuse_retired(refusals).await;
        }
    }

    /// Starts the tasks that carry out retirements and that watch for retired sites.
    pub(in crate::cluster) fn watch_retirements(self: &Arc<Self>, problems: ProblemReader) {
        let weak = Arc::downgrade(self);
        let rounds = async move {
            loop {
                let Some(retirements) = weak.upgrade() else { return };
                let own = [retirements.changed.follow(), retirements.links.changes.follow()];
                let trees = retirements.watch_reports();
                let pace = retirements.run_round().await;
                retirements.answer_requests(&problems);
                drop(retirements);
                sleep(ROUND_PAUSE).await;
                let mut changes: FuturesUnordered<_> = own.iter().map(Follower::changed).collect();
                let mut reports: FuturesUnordered<_> =
                    trees.into_iter().map(|tree| tree.round_due(pace)).collect();
                tokio::select! { biased;
                    _ = changes.next() => {}
                    Some(()) = reports.next() => {}
                    () = sleep(ROUND_INTERVAL), if pace == Pace::Unfinished => {}
                }
            }
        };
        let probes = self.probe_retired_sites();
        self.context.tasks.spawn_until_stopped("retirements", async move {
            tokio::select! { biased;
                () = rounds => {}
                () = probes => {}
            }
        });
    }

    fn watch_reports(&self) -> Vec<ReportWatch> {
        let boards = self.links.enrolled().into_iter().filter_map(|enrolled| enrolled.tree.report_board());
        boards.map(ReportWatch::new).collect()
    }

    /// Runs one round, and returns how soon the next one is needed.
    async fn run_round(&self) -> Pace {
        let mut turn = self.turn.lock().await;
        if self.context.is_draining() {
            return Pace::Watchful;
        }
        let mut problems = Vec::new();
        let is_unfinished = match self.round(&mut turn, &mut problems).await {
            Ok(is_unfinished) => is_unfinished,
            Err(error) => {
                let problem = causes::STEP_FAILING
                    .problem(ProblemSubject::site(), &[("retirement", &"a retirement"), ("error", &error)]);
                if !self.state.lock().health_problems.contains(&problem) {
                    tracing::warn!(error = redacted(&error), "a step of a retirement failed; retrying");
                }
                problems.push(problem);
                true
            }
        };
        let mut state = self.state.lock();
        state.health_problems = problems;
        if is_unfinished {
            Pace::Unfinished
        } else if !state.health_problems.is_empty() || state.table.is_retired(self.context.id()) {
            Pace::Watchful
        } else if turn.has_bulletins {
            Pace::Settled
        } else {
            Pace::Idle
        }
    }

    async fn round(&self, turn: &mut RoundState, problems: &mut Vec<HealthProblem>) -> Result<bool, Error> {
        let (me, inbox, table) = (self.context.id(), self.read_inbox(), self.table());
        let is_inquiring = self.state.lock().inquiry.is_some();
        let is_idle = inbox.is_empty() && table.records().next().is_none() && !is_inquiring;
        if is_idle && !turn.has_bulletins {
            return Ok(false);
        }
        turn.has_bulletins = !is_idle;
        let sorted = table.sort(&inbox.heard, |notice, peers| inbox.is_authorized(me, notice, peers));
        problems.extend(disagreements(me, &sorted));
        self.accept_notices(&inbox, sorted.accepted).await?;
        self.enforce_retirements().await;

        let table = self.table();
        let surveys = Arc::new(self.survey(&inbox, &table, &sorted.declined));
        self.state.lock().surveys = surveys.clone();
        for (tree, survey) in inbox.trees.iter().zip(surveys.iter()) {
            tree.enrolled.tree.reports().attach(ATTACHMENT, &survey.own.bulletin.to_wire())?;
        }
        // An answer to an inquiry describes links, whose changes cause no report.
        let mut is_unfinished = surveys.iter().any(|survey| !survey.own.bulletin.answered.is_empty());
        let mut requests = SmallMap::new();
        for record in table.records() {
            if !record.notice.retires {
                self.readmit(record).await?;
            } else if record.notice.site == *me {
                self.stand_down(record).await?;
            } else if !table.is_retired(me) {
                let progress = Progress::of(record, &table, &surveys);
                self.request_missing_writes(&inbox, &progress, &mut turn.requests, &mut requests);
                is_unfinished |= self.advance(record, &progress, problems).await;
                self.release_parts(&inbox, record, &progress);
            }
        }
        turn.requests = requests;
        if is_unfinished {
            inbox.trees.iter().for_each(|tree| tree.enrolled.tree.reports().freshness().request());
        }
        Ok(is_unfinished)
    }

    /// Stores notices. The caller must hold the turn.
    pub(super) async fn accept_notices(&self, inbox: &Inbox, notices: Vec<Notice>) -> Result<(), Error> {
        if notices.is_empty() {
            return Ok(());
        }
        let (table, mut records) = (self.table(), Vec::new());
        for notice in notices {
            let is_sealed = inbox.is_sealed(&notice.site);
            let mut record = table.successor(notice, is_sealed);
            if record.notice.retires && record.notice.site != *self.context.id() {
                Handover::list_estates(self, &mut record);
            }
            // An outdated `members.toml` lists a readmitted site as retired.
            let is_ignored =
                self.links.state.lock().roll.get(&record.notice.site).is_some_and(|it| it.is_ignored);
            if is_ignored && !record.notice.retires {
                record.stage = RetirementStage::Announced;
            }
            records.push(record);
        }
        self.save_records(records.clone()).await?;
        for NoticeRecord { notice: Notice { site, by, number, heir, retires, .. }, .. } in &records {
            self.state.lock().positions.remove(site);
            if *retires {
                tracing::info!(%site, %by, %heir, number, "a site is retired; its links are refused from now on");
            } else {
                tracing::info!(%site, %by, number, "a site is readmitted");
            }
        }
        self.enforce_retirements().await;
        Ok(())
    }

    pub(super) async fn save_records(&self, records: Vec<NoticeRecord>) -> Result<(), Error> {
        store::save(self.links.context.meta.as_ref(), &records).await?;
        let mut state = self.state.lock();
        records.into_iter().for_each(|record| state.table.insert(record));
        self.recovery_status.publish_retirements(state.table.facts());
        drop(state);
        self.changed.set(());
        Ok(())
    }

    /// Asks the peers for the writes that this site lacks. This continues after the seal, because a survivor that was
    /// away may return with more, and a tree may be created later.
    fn request_missing_writes(
        &self,
        inbox: &Inbox,
        progress: &Progress,
        before: &mut SmallMap<(ClusterId, Incarnation), LevellingRequest>,
        now: &mut SmallMap<(ClusterId, Incarnation), LevellingRequest>,
    ) {
        for (tree, level) in inbox.with_trees(&progress.levels).filter(|(_, level)| level.fetches) {
            let key = (progress.lost.clone(), tree.enrolled.tree.identity().incarnation);
            let request = before.remove(&key).unwrap_or_else(|| {
                let request = tree.enrolled.applier.level(&progress.lost);
                // A relay that always forwards offers an origin only in its handshake.
                if inbox.is_sealed(&progress.lost) && tree.enrolled.applier.seed().is_none() {
                    self.links.restart_links(&level.tree);
                }
                request
            });
            now.insert(key, request);
        }
    }

    /// Tells each tree whether it has all writes of the lost site that it can get. A survivor may show one part of a
    /// batch across trees whose other part reached no site, and levelling cannot finish while that part is held.
    fn release_parts(&self, inbox: &Inbox, record: &NoticeRecord, progress: &Progress) {
        let is_sealed = record.stage >= RetirementStage::Sealed;
        let has_waited = is_sealed && self.quiet(&progress.lost) >= PATIENCE;
        let shown = Arc::new(progress.shown_parts(has_waited));
        for (tree, level) in inbox.with_trees(&progress.levels) {
            let is_exhausted = !level.fetches && (level.has_all_answers() || has_waited);
            tree.enrolled.applier.set_exhausted(&progress.lost, is_exhausted.then(|| shown.clone()));
        }
    }

    /// Takes the next step of a retirement if one is due. Returns whether the retirement is unfinished.
    async fn advance(
        &self,
        record: &NoticeRecord,
        progress: &Progress,
        problems: &mut Vec<HealthProblem>,
    ) -> bool {
        let (me, Progress { lost, heir, levels }) = (self.context.id(), progress);
        let is_seeding =
            levels.iter().any(|level| level.fetches && self.links.seed_of(&level.tree).is_some());
        self.observe(lost, progress.position(), is_seeding);
        let quiet = self.quiet(lost);
        if quiet >= STALLED_AFTER {
            problems.extend(
                progress.stall_problems(me, record).into_iter().map(|problem| problem.lasting(quiet)),
            );
        }
        let is_unsealed = |other: &NoticeRecord| other.stage == RetirementStage::Announced;
        let is_any_unsealed = self.state.lock().table.retirements().any(is_unsealed);
        let step = Situation { me, heir, record, levels, quiet, is_any_unsealed }.next_step();
        if let Some(step) = step
            && let Err(error) = self.take_step(step, record.clone()).await
        {
            let facts: Facts<'_> = &[("retirement", &format!("the retirement of {lost}")), ("error", &error)];
            problems.push(causes::STEP_FAILING.problem(ProblemSubject::site().origin(lost), facts));
        }
        // A gap that no request can close needs a timer only until health reports it.
        step.is_some()
            || record.stage != RetirementStage::Complete
            || levels.iter().any(|level| level.fetches || level.is_behind && quiet < STALLED_AFTER)
    }

    async fn take_step(&self, step: Step, mut record: NoticeRecord) -> Result<(), Error> {
        let lost = record.notice.site.clone();
        match step {
            Step::Seal => {
                self.links.seal_retired(&lost).await?;
                Handover::list_estates(self, &mut record);
                record.stage = RetirementStage::Sealed;
            }
            Step::HandOver(writes) => {
                self.trees.check_all_intact("take over the work of a retired site")?;
                if !Handover::new(self, &lost).inherit().await {
                    return Ok(());
                }
                (record.stage, record.inherited_at) = (RetirementStage::Complete, Some(writes));
            }
            Step::Finish => record.stage = RetirementStage::Complete,
        }
        self.save_records(vec![record]).await?;
        self.enforce_retirements().await;
        Ok(())
    }

    /// Undoes a retirement, unless that is done already. The caller must hold the turn.
    pub(super) async fn readmit(&self, record: &NoticeRecord) -> Result<(), Error> {
        if record.stage == RetirementStage::Complete {
            return Ok(());
        }
        self.repairs.request_comparisons(&self.trees.all()).await?;
        let site = &record.notice.site;
        let unless_missing =
            |error: Error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) };
        for (tree, sink) in &record.paused_sinks {
            self.sinks.resume_sink(tree, sink).await.or_else(unless_missing)?;
        }
        if site != self.context.id() {
            self.links.resume(site).await.or_else(unless_missing)?;
            self.recovery_status.unchecked_seals.remove(self.context.meta.as_ref(), site).await?;
            self.links.connect().await?;
        }
        // The sinks of a damaged tree could not be resumed, so the record has to keep them.
        record.paused_sinks.iter().try_for_each(|(tree, _)| self.trees.check_intact(tree))?;
        self.state.lock().problems.retain(|(lost, _), _| lost != site);
        let done =
            NoticeRecord { stage: RetirementStage::Complete, paused_sinks: Vec::new(), ..record.clone() };
        self.save_records(vec![done]).await
    }

    /// Pauses the sinks that this site owned when it was retired, because their new owner delivers by now.
    async fn stand_down(&self, record: &NoticeRecord) -> Result<(), Error> {
        let owned: BTreeSet<(String, String)> = self
            .sinks
            .sinks_owned_by(self.context.id().as_str())
            .into_iter()
            .map(|sink| (sink.tree, sink.name))
            .collect();
        let sinks = self.sinks.status().into_iter();
        let running = sinks.filter(|sink| !matches!(&*sink.state, "paused" | crate::status::REMOVED));
        let running: Vec<_> =
            running.map(|sink| (sink.tree, sink.name)).filter(|sink| owned.contains(sink)).collect();
        let mut next = NoticeRecord { stage: RetirementStage::Complete, ..record.clone() };
        next.paused_sinks.extend(running.iter().filter(|sink| !record.paused_sinks.contains(sink)).cloned());
        if next != *record {
            self.save_records(vec![next]).await?;
        }
        for (tree, sink) in &running {
            self.sinks.pause_sink(tree, sink).await?;
        }
        Ok(())
    }
}
