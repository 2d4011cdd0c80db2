//! [`Exchange`]: publishes this site's request, answers those of all sites, and collects the answers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::reports::ReceivedReport;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;
use tokio::time::Instant;

use super::command::Patience;
use super::messages::{
    ANSWERS_ATTACHMENT, Answer, Answers, Findings, REQUEST_ATTACHMENT, Request, RequestKind, Wait, decode,
    encode,
};
use super::planning::{Planner, SiteState};
use crate::cluster::findings::ProblemReader;
use crate::cluster::retirement::driver::Retirements;

/// How long the sites have to answer. A report takes up to a second for each link.
const ANSWER_TIME: Duration = Duration::from_secs(8);

/// The requests that a site has made or heard, and its work on them.
#[derive(Default)]
pub(in crate::cluster::retirement) struct Exchange {
    /// Allows one command at a time to make requests.
    pub(super) asking: tokio::sync::Mutex<Patience>,
    /// Keeps the work on several trees from resuming a site more than once.
    pub(super) resuming: tokio::sync::Mutex<()>,
    own: Mutex<Option<Request>>,
    pub(super) trees: Mutex<SmallMap<TreeName, TreeWork>>,
}

/// The work on one tree.
#[derive(Default)]
pub(super) struct TreeWork {
    /// The latest request of each site, with the answer once it is ready.
    requests: SmallMap<ClusterId, (Request, Option<Findings>)>,
    /// Whether steps are being taken.
    is_running: bool,
    /// The outcome of the steps that no `Check` has collected yet.
    outcome: Findings,
    /// The number of seeds that were requested since the tree last needed none.
    pub(super) reseeds: u32,
}

/// A request that this site has to answer for one tree.
struct Job {
    tree: Tree,
    requester: ClusterId,
    request: Request,
    /// Whether the requester may seed the tree, which is a greater power than any step gives it.
    is_authorized: bool,
    /// Whether this job takes the steps.
    acts: bool,
}

/// Withdraws this site's request when it is dropped.
pub(super) struct OpenRequest<'a>(pub(super) &'a Retirements);

impl OpenRequest<'_> {
    fn publish(&self, request: Option<&Request>) {
        let bytes = request.map_or_else(Bytes::new, encode);
        self.0.trees.all().iter().for_each(|tree| attach(tree, REQUEST_ATTACHMENT, bytes.clone()));
        let retirements = self.0;
        *retirements.exchange.own.lock() = request.cloned();
        retirements.changed.set(());
    }

    /// Publishes a request, and waits for the answers of the sites that are `awaited` for each tree. Returns all answers
    /// merged, and the sites that have not answered.
    pub(super) async fn ask(
        &self,
        request: &Request,
        awaited: impl Fn(&Tree) -> BTreeSet<ClusterId>,
    ) -> Result<(Findings, BTreeSet<ClusterId>), Error> {
        let retirements = self.0;
        let deadline = Instant::now() + retirements.links.timeout_for_all(ANSWER_TIME);
        self.publish(Some(request));
        loop {
            retirements.pause_command().await?;
            let (mut all, mut silent) = (Findings::default(), BTreeSet::new());
            for tree in retirements.trees.all() {
                for site in awaited(&tree) {
                    match retirements.answer_of(&tree, &site, request) {
                        Some(findings) => all.merge(findings),
                        None => _ = silent.insert(site),
                    }
                }
            }
            // The reports of a site behind another site's mailbox arrive too, but only with the next delivery.
            silent.retain(|site| {
                !all.mailbox_peers.iter().any(|peer| peer == site.as_str()) || retirements.dials(site)
            });
            if silent.is_empty() || Instant::now() >= deadline {
                return Ok((all, silent));
            }
        }
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        self.publish(None);
    }
}

fn attach(tree: &Tree, name: &str, bytes: Bytes) {
    if let Err(error) = tree.reports().attach_bytes(name, bytes) {
        tracing::warn!(tree = %tree.identity().tree, %error, "cannot report on the return of a site");
    }
}

impl TreeWork {
    fn publish(&self, tree: &Tree) {
        let answer = |(request, findings): &(Request, Option<Findings>)| {
            Some(Answer { request: request.clone(), findings: findings.clone()? })
        };
        let answers: Vec<Answer> = self.requests.values().filter_map(answer).collect();
        let bytes = if answers.is_empty() { Bytes::new() } else { encode(&Answers { answers }) };
        attach(tree, ANSWERS_ATTACHMENT, bytes);
    }

    /// Notes a request. Returns `None` if it is known already, and otherwise whether to take steps for it.
    fn accept(&mut self, requester: &ClusterId, request: &Request, is_authorized: bool) -> Option<bool> {
        let previous = self.requests.get(requester).map(|(previous, _)| previous);
        if previous == Some(request) {
            return None;
        }
        let is_confirmed = previous == Some(&Request { kind: RequestKind::Check, ..request.clone() });
        let acts = request.kind == RequestKind::Act && is_confirmed && is_authorized && !self.is_running;
        self.is_running |= acts;
        self.requests.insert(requester.clone(), (request.clone(), None));
        Some(acts)
    }
}

impl Retirements {
    fn dials(&self, site: &ClusterId) -> bool {
        self.links.state.lock().roll.peer(site).is_ok_and(|peer| peer.send && peer.mailbox.is_none())
    }

    fn answer_of(&self, tree: &Tree, site: &ClusterId, request: &Request) -> Option<Findings> {
        if site == self.context.id() {
            let trees = self.exchange.trees.lock();
            let (answered, findings) = trees.get(&tree.identity().tree)?.requests.get(site)?;
            return findings.clone().filter(|_| answered == request);
        }
        let report = tree.reports().site(site)?.report?;
        let Answers { answers } = decode(&report, ANSWERS_ATTACHMENT)?;
        answers.into_iter().find(|answer| answer.request == *request).map(|answer| answer.findings)
    }

    /// Returns the open requests about a tree, each with whether its site is authorized.
    fn requests_about(&self, tree: &Tree) -> SmallMap<ClusterId, (Request, bool)> {
        let mut requests = SmallMap::new();
        for ReceivedReport { report, via } in tree.reports().received() {
            let Some(request) = decode::<Request>(&report, REQUEST_ATTACHMENT) else { continue };
            let roles = self.links.peer_roles(&tree.identity().tree);
            let may_seed = |site: &ClusterId| roles.get(site).map(|role| role.writes && role.may_relay);
            let is_authorized =
                may_seed(&report.site) != Some(false) && via.iter().any(|peer| may_seed(peer) == Some(true));
            requests.insert(report.site.clone(), (request, is_authorized));
        }
        let own = self.exchange.own.lock().clone();
        requests.extend(own.map(|request| (self.context.id().clone(), (request, true))));
        requests
    }

    /// Starts a task for each new request, and withdraws the answers to those that have ended.
    pub(in crate::cluster::retirement) fn answer_requests(self: &Arc<Self>, problems: &ProblemReader) {
        let mut jobs = Vec::new();
        for tree in self.trees.all() {
            let (requests, name) = (self.requests_about(&tree), &tree.identity().tree);
            let mut trees = self.exchange.trees.lock();
            if requests.is_empty() && trees.get(name).is_none_or(|work| work.requests.is_empty()) {
                continue;
            }
            let work = trees.entry(name.clone()).or_default();
            work.requests.retain(|requester, _| requests.contains_key(requester));
            for (requester, (request, is_authorized)) in requests {
                if let Some(acts) = work.accept(&requester, &request, is_authorized) {
                    jobs.push(Job { tree: tree.clone(), requester, request, is_authorized, acts });
                }
            }
            work.publish(&tree);
        }
        if jobs.is_empty() {
            return;
        }
        let state = Arc::new(SiteState::of(self, problems()));
        // A site that has been dropped reports no problems.
        if self.context.tasks.stop_token().is_cancelled() {
            return;
        }
        for job in jobs {
            let (retirements, state) = (self.clone(), state.clone());
            self.context.tasks.spawn_until_stopped("return of a site", async move {
                retirements.run_job(job, &state).await
            });
        }
    }

    async fn run_job(&self, job: Job, state: &SiteState) {
        let (me, name) = (self.context.id(), &job.tree.identity().tree);
        let planner = ClusterId::new(&job.request.site).ok().map(|site| Planner {
            retirements: self,
            state,
            tree: &job.tree,
            requester: &job.requester,
            site,
        });
        let is_running = self.with_work(name, |work| work.is_running);
        let mut findings = Findings::default();
        match (&planner, job.request.kind) {
            (None, _) | (_, RequestKind::Act) => {}
            _ if !job.is_authorized => findings.obstacles.push(format!(
                "{me} takes no requests about tree {name} from {}, which may not seed it; run the command on {me}",
                job.requester
            )),
            (Some(planner), RequestKind::InheritedWork) => findings.warnings = planner.inherited_problems(),
            _ if is_running => findings.waits.push(Wait::active(format!("{me} is working on tree {name}"))),
            (Some(planner), kind) => {
                findings = planner.plan().await.1;
                if kind == RequestKind::Check {
                    findings.merge(self.with_work(name, |work| std::mem::take(&mut work.outcome)));
                }
            }
        }
        findings.mailbox_peers = state.mailbox_peers(name);
        findings.shorten();
        self.with_work(name, |work| {
            let current =
                work.requests.get_mut(&job.requester).filter(|(request, _)| *request == job.request);
            if let Some((_, answer)) = current {
                *answer = Some(findings);
            }
            work.publish(&job.tree);
        });
        if job.acts {
            let outcome = match &planner {
                Some(planner) => planner.take_steps().await,
                None => Findings::default(),
            };
            self.with_work(name, |work| (work.outcome, work.is_running) = (outcome, false));
        }
    }

    pub(super) fn with_work<T>(&self, tree: &TreeName, change: impl FnOnce(&mut TreeWork) -> T) -> T {
        change(self.exchange.trees.lock().entry(tree.clone()).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_site_acts_only_once_and_only_right_after_the_check_of_an_authorized_site() {
        let requester = ClusterId::new("a").expect("a name");
        let request = |id, kind| Request { id, kind, site: "c".to_owned() };
        let mut work = TreeWork::default();
        let mut accept = |id, kind, is_authorized| work.accept(&requester, &request(id, kind), is_authorized);
        assert_eq!(accept(1, RequestKind::Act, true), Some(false), "left over from a crash");
        for (id, before, is_authorized, acts) in [
            (2, RequestKind::Plan, true, false),
            (3, RequestKind::Check, false, false),
            (4, RequestKind::Check, true, true),
            // The previous steps are still running.
            (5, RequestKind::Check, true, false),
        ] {
            assert_eq!(accept(id, before, is_authorized), Some(false));
            assert_eq!(accept(id, RequestKind::Act, is_authorized), Some(acts), "request {id}");
            assert_eq!(accept(id, RequestKind::Act, is_authorized), None);
        }
    }
}
