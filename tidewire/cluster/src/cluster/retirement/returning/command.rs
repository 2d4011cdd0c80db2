//! Completes the return of a site: asks all sites for their next steps, lets them take those, and judges the answers.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::{Saga, Tree};
use tokio::time::{Instant, sleep};

use super::exchange::OpenRequest;
use super::messages::{Findings, Request, RequestKind, Wait};
use crate::cluster::retirement::driver::Retirements;
use crate::retirement::{RetirementState, ReturnMode, ReturnSummary};

/// How long a return may make no progress before the command calls it blocked.
const BLOCKED_AFTER: Duration = Duration::from_secs(45);
/// How long the refusal of a late copy must last, while its links are retried, before the command reports it.
const LATE_AFTER: Duration = Duration::from_secs(3);
/// The pause before a call returns that is expected to be repeated.
const PAUSE: Duration = Duration::from_millis(250);

/// Tells a return that makes progress from one that is stuck, across the calls of one command.
#[derive(Default)]
pub(super) struct Patience {
    /// When a step was last taken, or a new wait appeared.
    since: Option<Instant>,
    /// The waits that have appeared since the last step.
    seen: BTreeSet<String>,
}

impl Patience {
    /// Returns how long there has been no progress.
    fn observe(&mut self, findings: &Findings) -> Duration {
        if !findings.done.is_empty() {
            *self = Self::default();
        }
        for wait in &findings.waits {
            if self.seen.insert(wait.text.clone()) {
                self.since = None;
            }
        }
        let quiet = self.since.get_or_insert_with(Instant::now).elapsed();
        if findings.waits.iter().any(|wait| wait.is_active) { Duration::ZERO } else { quiet }
    }
}

impl Retirements {
    #[inline(never)]
    pub(in crate::cluster) fn complete_return<'a>(
        &'a self,
        id: &'a str,
        mode: ReturnMode,
    ) -> BoxFuture<'a, Result<ReturnSummary, Error>> {
        Box::pin(async move {
            let site = ClusterId::new(id)?;
            self.check_not_retired()?;
            self.trees.check_all_intact("complete the return of a site from here")?;
            let is_retired = self.table().is_retired(&site);
            if !is_retired && site != *self.context.id() && !self.read_inbox().knows(&site) {
                let message =
                    format!("this site knows no site {site}; `tidewire peers list` shows its peers");
                return Err(Error::new(ErrorKind::NotFound, message));
            }
            let mut patience = self.exchange.asking.lock().await;
            if mode == ReturnMode::Begin {
                *patience = Patience::default();
            }
            if is_retired {
                return self.readmit_for_return(&site, mode).await;
            }
            let kind = if mode == ReturnMode::DryRun { RequestKind::Plan } else { RequestKind::Check };
            let (open, check) = (OpenRequest(self), self.new_request(kind, &site));
            let (mut findings, silent) = open.ask(&check, |tree| self.awaited_sites(tree, &site)).await?;
            findings.waits.extend(silent.iter().map(|other| no_answer(other, &site)));
            findings.warnings.extend(findings.mailbox_peers.iter().map(|other| not_asked(other, &site)));
            if mode == ReturnMode::DryRun {
                return Ok(summary(RetirementState::Planned, findings));
            }
            let is_only_late =
                !findings.late_copies.is_empty() && findings.waits.is_empty() && findings.planned.is_empty();
            let limit = if is_only_late { LATE_AFTER } else { BLOCKED_AFTER };
            let is_stuck = patience.observe(&findings) >= self.links.timeout_for_all(limit);
            let state = judge(&findings, is_stuck);
            if state == RetirementState::InProgress {
                if !findings.planned.is_empty() {
                    let act = Request { kind: RequestKind::Act, ..check };
                    open.ask(&act, |tree| &self.awaited_sites(tree, &site) - &silent).await?;
                }
                sleep(PAUSE).await;
            }
            Ok(summary(state, findings))
        })
    }

    /// Takes the first step for a retired site. The others depend on its writes, which no site accepts before this.
    async fn readmit_for_return(&self, site: &ClusterId, mode: ReturnMode) -> Result<ReturnSummary, Error> {
        let mut findings = Findings::default();
        if Saga::list(&self.trees.all()).iter().any(|saga| saga.site == site.as_str()) {
            findings.obstacles.push(format!(
                "{site} has open sagas, which can only expire once it is readmitted; commit or abort them on its \
                 heir (see `tidewire sagas list`), or give them up with `tidewire peers resume {site}`"
            ));
        }
        findings.warnings.push(format!(
            "commits of sagas that only {site} had are added, although its heir may have repeated them"
        ));
        findings.warnings.extend(self.homes.readmission_warning(site.as_str()));
        let state = match mode {
            ReturnMode::DryRun => {
                findings.planned.push(format!("readmit {site} on all sites"));
                findings.planned.push(format!(
                    "recover the writes and stream items that only {site} has, which are known once it is readmitted"
                ));
                RetirementState::Planned
            }
            ReturnMode::Continue => {
                return Err(Error::new(
                    ErrorKind::Conflict,
                    format!("{site} has been retired in the meantime"),
                ));
            }
            ReturnMode::Begin if !findings.obstacles.is_empty() => RetirementState::Blocked,
            ReturnMode::Begin => {
                self.resume_peer(site.as_str()).await?;
                findings.done.push(format!("readmitted {site} on all sites"));
                return Ok(ReturnSummary {
                    warnings: findings.warnings.clone(),
                    ..summary(RetirementState::InProgress, findings)
                });
            }
        };
        Ok(summary(state, findings))
    }

    fn new_request(&self, kind: RequestKind, site: &ClusterId) -> Request {
        Request { id: self.context.random.next_u64() as u32, kind, site: site.to_string() }
    }

    pub(super) fn has_paused_or_sealed(&self, site: &ClusterId) -> bool {
        self.links
            .members()
            .iter()
            .any(|member| member.id == site.as_str() && (member.paused || member.sealed))
    }

    /// Returns the sites whose answers about a tree the return of `returning` needs. Shops share nothing that they
    /// write, so the return of one needs no other.
    fn awaited_sites(&self, tree: &Tree, returning: &ClusterId) -> BTreeSet<ClusterId> {
        let (name, mut sites) = (&tree.identity().tree, self.answering_sites(tree));
        let roll = &self.links.state.lock().roll;
        let is_edge_reader = |site: &ClusterId| roll.peer(site).is_ok_and(|peer| peer.is_edge_reader(name));
        // An edge site that cannot write a tree gets no reports about it, and so never sees the request.
        sites.retain(|site| !is_edge_reader(site));
        if is_edge_reader(returning) && roll.peer(returning).is_ok_and(|peer| !peer.may_read(name)) {
            sites.retain(|site| !roll.is_edge_site(site));
        }
        sites
    }

    /// Returns the sites that have a tree and can answer in time, including this one.
    fn answering_sites(&self, tree: &Tree) -> BTreeSet<ClusterId> {
        let late = self.homes.late_copies(tree);
        let is_linked =
            |site: &ClusterId| late.iter().all(|(late, _)| late != site && late != self.context.id());
        let others = tree.reports().sites().into_iter().map(|view| view.site).filter(is_linked);
        others.filter(|site| !self.links.is_mailbox_peer(site)).chain([self.context.id().clone()]).collect()
    }

    /// Asks the heir of a retired site which of the inherited consumers, sinks and sources do not work there.
    pub(in crate::cluster::retirement) async fn ask_heir(
        &self,
        lost: &ClusterId,
        heir: &ClusterId,
    ) -> Result<Vec<String>, Error> {
        let _one = self.exchange.asking.lock().await;
        let (open, request) = (OpenRequest(self), self.new_request(RequestKind::InheritedWork, lost));
        let awaited =
            |tree: &Tree| self.answering_sites(tree).into_iter().filter(|site| site == heir).collect();
        let (mut findings, silent) = open.ask(&request, awaited).await?;
        if !silent.is_empty() || !findings.obstacles.is_empty() {
            let warning = format!(
                "{heir} has not said whether the work of {lost} continues; run `tidewire status` there"
            );
            findings.warnings.push(warning);
        }
        Ok(findings.warnings)
    }
}

fn not_asked(other: &str, site: &ClusterId) -> String {
    format!(
        "{other} is reached through a mailbox, so it was not waited for; after the next delivery, run `tidewire peers \
         resume {site} --complete` on both ends"
    )
}

fn no_answer(other: &ClusterId, site: &ClusterId) -> Wait {
    let advice = if other == site {
        format!(
            "start {other} and check its links; if it has lost its disk, start it with `tidewire serve --rejoin`"
        )
    } else {
        format!("start {other} or restore its links, or retire it if it is lost")
    };
    Wait::new(format!("{other} has not answered"), advice)
}

/// Decides whether to go on. An obstacle ends the command only once the sites have done everything else that they can.
fn judge(findings: &Findings, is_stuck: bool) -> RetirementState {
    let is_working = !findings.planned.is_empty() || findings.waits.iter().any(|wait| wait.is_active);
    if !is_working
        && findings.waits.is_empty()
        && findings.obstacles.is_empty()
        && findings.refusals.is_empty()
        && findings.late_copies.is_empty()
    {
        RetirementState::Complete
    } else if is_stuck || !findings.refusals.is_empty() || !is_working && !findings.obstacles.is_empty() {
        RetirementState::Blocked
    } else {
        RetirementState::InProgress
    }
}

fn summary(state: RetirementState, findings: Findings) -> ReturnSummary {
    let Findings { planned, done, refusals, late_copies, mut obstacles, mut warnings, waits, .. } = findings;
    obstacles.extend(refusals);
    obstacles.extend(late_copies.into_iter().filter(|_| state != RetirementState::InProgress));
    let explain = |Wait { text, detail, .. }: Wait| {
        if state == RetirementState::InProgress || detail.is_empty() {
            text
        } else {
            format!("{text}: {detail}")
        }
    };
    if state == RetirementState::InProgress {
        // Most problems of a site that is catching up end by themselves.
        warnings.clear();
    }
    ReturnSummary {
        state,
        planned,
        done,
        waiting: waits.into_iter().map(explain).collect(),
        obstacles,
        warnings,
    }
}
