//! The commands that retire and readmit sites. They check their arguments, issue a notice and watch its progress.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Saga;
use tokio::time::{Instant, sleep};

use super::bulletin::Inquiry;
use super::driver::Retirements;
use super::estate::Estate;
use super::handover::Handover;
use super::levelling::{Evidence, Level, TreeSurvey};
use super::notice::Notice;
use super::obstacle::Obstacle;
use super::progress::Progress;
use super::table::NoticeRecord;
use crate::retirement::{
    RetireOptions, RetiredSite, RetiredTree, RetirementReport, RetirementStage, RetirementState,
};

/// How often a command checks its progress.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a command waits for progress to end. Clients give up on a response after a minute.
pub(super) const COMMAND_TIME: Duration = Duration::from_secs(40);
/// How long the survivors have to answer an inquiry. A report takes up to a second for each link.
const INQUIRY_TIME: Duration = Duration::from_secs(5);
/// How long a retirement may make no progress before the command calls it blocked.
const BLOCKED_AFTER: Duration = Duration::from_secs(10);
/// How long the heir may need once it has begun, which includes waiting for sinks to start.
const HANDOVER_TIME: Duration = Duration::from_secs(25);

/// How long the links to a frozen site may take to time out.
const LINK_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two inquiries while they do.
const LINK_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A lost site, and a survivor that has a working link to it.
type WorkingLink = (ClusterId, ClusterId);

/// The heir of each lost site.
type Heirs = SmallMap<ClusterId, ClusterId>;

/// Publishes an inquiry until it is dropped.
struct OpenInquiry<'a>(&'a Retirements);

impl<'a> OpenInquiry<'a> {
    fn new(retirements: &'a Retirements, inquiry: Inquiry) -> Self {
        retirements.state.lock().inquiry = Some(inquiry);
        retirements.changed.set(());
        Self(retirements)
    }
}

impl Drop for OpenInquiry<'_> {
    fn drop(&mut self) {
        self.0.state.lock().inquiry = None;
        self.0.changed.set(());
    }
}

impl Retirements {
    #[inline(never)]
    pub(in crate::cluster) fn retire_peers<'a>(
        &'a self,
        ids: &'a [&'a str],
        options: &'a RetireOptions,
    ) -> BoxFuture<'a, Result<RetirementReport, Error>> {
        Box::pin(async move {
            let (heirs, started) = (self.choose_heirs(ids, options)?, Instant::now());
            let table = self.table();
            let new: BTreeSet<ClusterId> =
                heirs.keys().filter(|lost| !table.is_retired(lost)).cloned().collect();
            let mut answers = Vec::new();
            if options.dry_run || !new.is_empty() {
                answers = self.inquire_until_unlinked(&heirs, &new).await?;
            }
            // The inquiry may have brought another site's notice. Its heir stays unless the operator has named one, because
            // it may have taken over already.
            let (heirs, table) = (self.choose_heirs(ids, options)?, self.table());
            for progress in &mut answers {
                progress.heir = heirs[&progress.lost].clone();
            }
            for (lost, heir) in &heirs {
                if table.retirement(lost).is_none_or(|record| table.heir(&record.notice) != heir) {
                    Handover::new(self, lost).check_heir(heir)?;
                }
            }
            if options.dry_run {
                return Ok(self.plan(&answers, options.accept_loss));
            }
            self.announce(&heirs, options.accept_loss).await?;
            loop {
                self.pause_command().await?;
                if let Some(mut report) = self.outcome(&heirs, started.elapsed())? {
                    self.add_inherited_problems(&mut report).await?;
                    return Ok(report);
                }
            }
        })
    }

    /// Warns of the consumers, sinks and sources that the heir has taken over, but that do not work there.
    async fn add_inherited_problems(&self, report: &mut RetirementReport) -> Result<(), Error> {
        let has_work = |tree: &RetiredTree| tree.consumers.count + tree.sinks.count + tree.sources.count > 0;
        for RetiredSite { id, heir, trees } in &report.sites {
            if report.state == RetirementState::Complete && trees.iter().any(has_work) {
                let (lost, heir) = (ClusterId::new(id)?, ClusterId::new(heir)?);
                report.warnings.extend(self.ask_heir(&lost, &heir).await?);
            }
        }
        Ok(())
    }

    pub(super) async fn pause_command(&self) -> Result<(), Error> {
        sleep(POLL_INTERVAL).await;
        if self.context.is_stopping() {
            return Err(Error::shutting_down());
        }
        Ok(())
    }

    pub(super) fn check_not_retired(&self) -> Result<(), Error> {
        self.recovery_status
            .own_retirement()
            .map_or(Ok(()), |problem| Err(Error::new(ErrorKind::Conflict, problem.to_string())))
    }

    fn choose_heirs(&self, ids: &[&str], options: &RetireOptions) -> Result<Heirs, Error> {
        self.check_not_retired()?;
        // The writes and the work that the lost sites have in a damaged tree would be overlooked.
        self.trees.check_all_intact("retire a site from here")?;
        let (me, inbox, table) = (self.context.id(), self.read_inbox(), self.table());
        let lost = ids.iter().map(ClusterId::new).collect::<Result<BTreeSet<_>, _>>()?;
        let named = options.heir.as_ref().map(ClusterId::new).transpose()?;
        let invalid = |message: String| Err(Error::new(ErrorKind::Invalid, message));
        if lost.is_empty() {
            return invalid("name at least one site to retire".to_owned());
        }
        if lost.contains(me) {
            return invalid(format!(
                "{me} is this site itself; stop it, and retire it on one of the other sites"
            ));
        }
        if let Some(heir) = named.as_ref().filter(|heir| lost.contains(*heir) || table.is_retired(heir)) {
            return invalid(format!("{heir} cannot be the heir, because it is retired itself"));
        }
        let is_known = |site: &ClusterId| site == me || table.get(site).is_some() || inbox.knows(site);
        if let Some(site) = lost.iter().chain(&named).find(|site| !is_known(site)) {
            let message = format!("this site knows no site {site}; `tidewire peers list` shows its peers");
            return Err(Error::new(ErrorKind::NotFound, message));
        }
        let heir = |site: &ClusterId| {
            let earlier = table.retirement(site).map(|record| table.heir(&record.notice));
            let earlier = earlier.filter(|heir| !lost.contains(*heir) && !table.is_retired(heir));
            (site.clone(), named.as_ref().or(earlier).unwrap_or(me).clone())
        };
        Ok(lost.iter().map(heir).collect())
    }

    /// Repeats the inquiry until no survivor is linked to a site in `new`. Fails at once if such a site responds.
    async fn inquire_until_unlinked(
        &self,
        heirs: &Heirs,
        new: &BTreeSet<ClusterId>,
    ) -> Result<Vec<Progress>, Error> {
        let deadline = Instant::now() + self.links.timeout_for_all(LINK_TIMEOUT);
        let mut called = BTreeSet::new();
        loop {
            let (lost, survivor) = match self.inquire(heirs, new).await? {
                Ok(answers) => return Ok(answers),
                Err(link) => link,
            };
            if Instant::now() >= deadline || called.insert(lost.clone()) && self.responds(&lost).await {
                return Err(still_linked(&lost, &survivor));
            }
            sleep(LINK_CHECK_INTERVAL).await;
            self.pause_command().await?;
        }
    }

    /// Asks all survivors what they have of the lost sites, unless one of them is linked to a site in `new`.
    async fn inquire(
        &self,
        heirs: &Heirs,
        new: &BTreeSet<ClusterId>,
    ) -> Result<Result<Vec<Progress>, WorkingLink>, Error> {
        if let Some(site) = self.linked_among(new).pop_first() {
            return Ok(Err((site, self.context.id().clone())));
        }

        let _one = self.inquiring.lock().await;
        let (id, started) = (self.context.random.next_u64().max(1), Instant::now());
        let _open = OpenInquiry::new(self, Inquiry { id, sites: heirs.keys().cloned().collect() });
        loop {
            self.pause_command().await?;
            let mut surveys: Vec<TreeSurvey> = self.state.lock().surveys.to_vec();
            surveys
                .iter_mut()
                .for_each(|survey| survey.others.retain(|other| !heirs.contains_key(&other.site)));
            let answers: Vec<Progress> = heirs
                .iter()
                .map(|(lost, heir)| Progress::new(lost, heir, &surveys, Evidence::Answer(id)))
                .collect();
            for progress in answers.iter().filter(|progress| new.contains(&progress.lost)) {
                let mut standings = progress.levels.iter().flat_map(|level| &level.standings);
                if let Some((survivor, _)) = standings.find(|(_, standing)| standing.linked) {
                    return Ok(Err((progress.lost.clone(), survivor.clone())));
                }
            }
            let is_own_answered = |survey: &TreeSurvey| survey.own.bulletin.answered.contains(&id);
            let has_begun = self.trees.all().is_empty() || surveys.iter().any(is_own_answered);
            let is_awaited = |progress: &Progress| {
                let mut obstacles = progress.levels.iter().flat_map(|level| &level.obstacles);
                obstacles.any(|obstacle| matches!(obstacle, Obstacle::Away(_)))
            };
            if has_begun
                && (started.elapsed() >= self.links.timeout_for_all(INQUIRY_TIME)
                    || !answers.iter().any(is_awaited))
            {
                return Ok(Ok(answers));
            }
            if !has_begun && started.elapsed() >= HANDOVER_TIME {
                let message = "this site cannot ask the other sites at the moment; see `tidewire status`";
                return Err(Error::new(ErrorKind::Unavailable, message).caused_by_timeout());
            }
        }
    }

    /// Issues a notice for each site that is not yet retired on these terms.
    async fn announce(&self, heirs: &Heirs, accept_loss: bool) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        self.check_not_retired()?;
        let (inbox, table, mut notices) = (self.read_inbox(), self.table(), Vec::new());
        let number = table.next_number(&inbox.heard);
        for (site, heir) in heirs {
            let current = table.retirement(site);
            let accept_loss = accept_loss || current.is_some_and(|record| record.notice.accept_loss);
            let is_same = |record: &&NoticeRecord| {
                table.heir(&record.notice) == heir && record.notice.accept_loss == accept_loss
            };
            if let Some(record) = current.filter(is_same) {
                // Running the command again on the heir repeats the handover.
                let is_left = || Handover::new(self, site).is_anything_left();
                if heir == self.context.id() && record.inherited_at.is_some() && is_left() {
                    self.save_records(vec![NoticeRecord { inherited_at: None, ..record.clone() }]).await?;
                }
                continue;
            }
            if !table.has_room_for(site) {
                return Err(Error::new(
                    ErrorKind::Conflict,
                    "too many sites have been retired; use `peers seal`",
                ));
            }
            if table.get(site).is_none() {
                inbox.check_all_read(table.records().count() + heirs.len())?;
            }
            let known = table.get(site).map(|record| &record.notice).into_iter().chain(inbox.heard.keys());
            let readmissions = known.filter(|notice| notice.site == *site);
            let after =
                readmissions.map(|notice| if notice.retires { notice.after } else { notice.number }).max();
            let (by, site, heir, after) =
                (self.context.id().clone(), site.clone(), heir.clone(), after.unwrap_or(0));
            notices.push(Notice { number, by, site, retires: true, heir, after, accept_loss });
        }
        self.accept_notices(&inbox, notices).await
    }

    /// Returns the report of a dry run.
    fn plan(&self, answers: &[Progress], accept_loss: bool) -> RetirementReport {
        let mut report = empty_report(RetirementState::Planned);
        for progress in answers {
            let listed = |tree: &str| {
                self.trees.find(tree).map(|tree| Handover::new(self, &progress.lost).estate(&tree))
            };
            self.add_site(&mut report, progress, listed);
            let list = if accept_loss { &mut report.warnings } else { &mut report.obstacles };
            list.extend(progress.obstacles(|obstacle| !obstacle.is_transient()));
        }
        report
    }

    /// Returns the report once the command should stop waiting.
    fn outcome(&self, heirs: &Heirs, waited: Duration) -> Result<Option<RetirementReport>, Error> {
        let (table, surveys) = (self.table(), self.state.lock().surveys.clone());
        let mut all = Vec::new();
        for lost in heirs.keys() {
            let readmitted =
                || Error::new(ErrorKind::Conflict, format!("{lost} has been readmitted in the meantime"));
            let record = table.retirement(lost).ok_or_else(readmitted)?;
            all.push((record, Progress::of(record, &table, &surveys)));
        }
        self.check_not_retired()?;
        let is_unfinished = |record: &NoticeRecord| {
            let has_to_inherit =
                table.heir(&record.notice) == self.context.id() && record.inherited_at.is_none();
            record.stage != RetirementStage::Complete || has_to_inherit
        };
        let is_blocked = |(record, progress): &(&NoticeRecord, Progress)| {
            let has_cause =
                progress.levels.iter().any(|level| !level.obstacles.is_empty()) && !record.notice.accept_loss;
            let limit = if has_cause || !progress.handover_problems().is_empty() {
                BLOCKED_AFTER
            } else {
                HANDOVER_TIME
            };
            !is_unfinished(record)
                || self.quiet(&progress.lost) >= self.links.timeout_for_all(limit) && waited >= INQUIRY_TIME
        };
        let state = match all.iter().any(|(record, _)| is_unfinished(record)) {
            false => RetirementState::Complete,
            true if all.iter().all(is_blocked) => RetirementState::Blocked,
            true if waited >= COMMAND_TIME => RetirementState::InProgress,
            true => return Ok(None),
        };
        let mut report = empty_report(state);
        for (record, progress) in &all {
            self.add_site(&mut report, progress, |tree| record.estates.get(tree).cloned());
            let accepts_loss = record.notice.accept_loss;
            report.warnings.extend(progress.obstacles(|_| accepts_loss));
            if state == RetirementState::Blocked && is_unfinished(record) {
                report.obstacles.extend(progress.blockers(accepts_loss));
            }
        }
        Ok(Some(report))
    }

    fn add_site(
        &self,
        report: &mut RetirementReport,
        progress: &Progress,
        listed: impl Fn(&str) -> Option<Estate>,
    ) {
        let Progress { lost, heir, levels } = progress;
        let stranded = Handover::new(self, lost).stranded(heir);
        report.warnings.extend(stranded.iter().map(|item| item.advice(lost, heir)));
        report.warnings.extend(self.open_saga_advice(lost, heir));
        let of_tree = |level: &Level| {
            let tree = level.tree.to_string();
            let mut estate = listed(&tree).unwrap_or_default();
            stranded.iter().filter(|item| item.tree == level.tree).for_each(|item| estate.leave_out(item));
            let Estate { streams, consumers, sinks, sources, homes } = estate;
            let writes = level.standings.values().map(|standing| standing.writes).max().unwrap_or(0);
            let last_write_ms = level.standings.values().map(|standing| standing.last_write_ms).max();
            RetiredTree {
                tree,
                writes,
                last_write_ms: last_write_ms.filter(|ms| *ms > 0),
                streams,
                consumers,
                sinks,
                sources,
                homes,
            }
        };
        let trees = levels.iter().filter(|level| level.is_involved).map(of_tree).collect();
        report.sites.push(RetiredSite { id: lost.to_string(), heir: heir.to_string(), trees });
    }

    /// Readmits a site on all sites if it is retired here, or if a peer says so. Returns whether it was retired here,
    /// in which case it is now resumed.
    pub(in crate::cluster) async fn readmit_site(&self, site: &ClusterId) -> Result<bool, Error> {
        let is_called_retired = |heard: &Notice| heard.site == *site && heard.retires;
        if !self.table().is_retired(site) && !self.read_inbox().heard.keys().any(is_called_retired) {
            return Ok(false);
        }
        let _turn = self.turn.lock().await;
        self.check_not_retired()?;
        let (inbox, table) = (self.read_inbox(), self.table());
        if site == self.context.id() || !table.has_room_for(site) {
            return Ok(false);
        }
        let notice = Notice::readmission(table.next_number(&inbox.heard), self.context.id(), site);
        self.accept_notices(&inbox, vec![notice]).await?;
        let record = self.table().get(site).cloned();
        if let Some(record) = record {
            self.readmit(&record).await?;
        }
        Ok(table.is_retired(site))
    }

    /// Resumes a paused or sealed peer, and readmits a retired one.
    pub(in crate::cluster) async fn resume_peer(&self, id: &str) -> Result<(), Error> {
        let id = ClusterId::new(id)?;
        if !self.readmit_site(&id).await? {
            if self.links.note(&id).sealed {
                self.repairs.request_comparisons(&self.trees.all()).await?;
            }
            self.links.resume(&id).await?;
            self.recovery_status.unchecked_seals.remove(self.context.meta.as_ref(), &id).await?;
        }
        self.links.connect().await
    }

    /// Returns the warning for a retirement if the lost site has open sagas.
    fn open_saga_advice(&self, lost: &ClusterId, heir: &ClusterId) -> Option<String> {
        let count = Saga::list(&self.trees.all()).iter().filter(|saga| saga.site == lost.as_str()).count();
        let sagas = if count == 1 { "saga" } else { "sagas" };
        (count > 0).then(|| {
            format!(
                "{lost} has {count} open {sagas}, which {heir} can commit or abort once the retirement is complete; \
                 see `tidewire sagas list`"
            )
        })
    }
}

fn empty_report(state: RetirementState) -> RetirementReport {
    RetirementReport { state, sites: Vec::new(), obstacles: Vec::new(), warnings: Vec::new() }
}

fn still_linked(lost: &ClusterId, survivor: &ClusterId) -> Error {
    let message =
        format!("cannot retire {lost} while {survivor} has a working link to it; stop {lost} first");
    Error::new(ErrorKind::Conflict, message)
}
