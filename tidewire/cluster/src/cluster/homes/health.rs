//! Shows the homes of trees in status, and reports a home that is waiting or that another site does not respect.

use std::time::Duration;

use tidewire_core::tree::TreeHome;

use super::keeper::HomeKeeper;
use super::registry::TreeHomes;
use super::wait::{OtherSite, SiteVoice};
use crate::cluster::handle::Cluster;
use crate::status::{HealthProblem, HomeStatus, ProblemSubject, problem_kinds};

/// How long the sites may take to agree on a home before health reports it.
const REPORT_AFTER: Duration = Duration::from_secs(10);
/// How long health reports that a tree has had two homes.
const RIVALRY_MILLIS: u64 = 24 * 60 * 60 * 1_000;

impl HomeKeeper {
    /// Returns `None` if the tree has no home.
    pub(super) fn status(&self, cluster: &Cluster, others: &[OtherSite]) -> Option<HomeStatus> {
        let (home, waiting) = match self.tree.home() {
            TreeHome::None => return None,
            TreeHome::Here => (cluster.id().clone(), None),
            TreeHome::Waiting(reason) => (cluster.id().clone(), Some(reason)),
            TreeHome::Elsewhere(home) => {
                let record = self.stored().record;
                let waiting = match others.iter().find(|site| site.name == home).map(OtherSite::bulletin) {
                    Some(Some(theirs)) if !theirs.waiting.is_empty() => Some(theirs.waiting.clone()),
                    Some(Some(theirs)) if record.is_some() && theirs.record == record => None,
                    _ if record.is_none() => Some(format!(
                        "it has never started: check that {home} is reachable and has the same `home` setting"
                    )),
                    Some(Some(_)) => Some("it has not confirmed that it is the home".to_owned()),
                    _ if cluster.0.links.state.lock().roll.sealed().any(|sealed| *sealed == home) => {
                        Some(format!(
                            "it is sealed: run `tidewire peers retire {home}`, so that an heir takes over"
                        ))
                    }
                    // A home that cannot be reached may well be accepting writes.
                    _ => None,
                };
                (home, waiting)
            }
        };
        Some(HomeStatus { tree: self.tree.identity().tree.to_string(), home: home.to_string(), waiting })
    }

    /// Returns whether the link to the home is down. That link has nothing to send, so it never counts as stalled.
    fn is_home_unreachable(&self, cluster: &Cluster) -> bool {
        let TreeHome::Elsewhere(home) = self.tree.home() else { return false };
        let is_down = self.tree.reports().site(&home).is_some_and(|view| !view.linked);
        let (name, links) = (&self.tree.identity().tree, cluster.0.links.state.lock());
        is_down && links.roll.peer(&home).is_ok_and(|peer| peer.mailbox.is_none() && peer.gets(name))
    }

    /// Returns the problems that count only if they last, because every change of the home causes them briefly.
    pub(super) fn findings(&self, cluster: &Cluster, others: &[OtherSite]) -> Vec<HealthProblem> {
        let Some(HomeStatus { tree, home, waiting }) = self.status(cluster, others) else {
            return Vec::new();
        };
        let subject = ProblemSubject::of_tree(&tree);
        let mut problems = Vec::from_iter(waiting.map(|reason| {
            let description = format!("tree {tree}: its home {home} accepts no writes, because {reason}");
            HealthProblem::new(problem_kinds::HOME_WAITING, subject.clone(), description)
        }));
        if self.is_home_unreachable(cluster) {
            let description = format!("tree {tree}: this site cannot reach its home {home}");
            let advice = format!(
                "start {home} or repair the link, or run `tidewire peers retire {home}` if it is lost"
            );
            problems.push(
                HealthProblem::new(problem_kinds::HOME_WAITING, subject.clone(), description)
                    .with_advice(advice),
            );
        }
        let mut report = |site: &str, fault: &str, advice: &str| {
            let description = format!("tree {tree}: its home is {home}, but {site} {fault}");
            let problem =
                HealthProblem::new(problem_kinds::HOME_NOT_SHARED, subject.clone().peer(site), description);
            problems.push(problem.with_advice(advice));
        };
        let unset = "has no `home` setting, so it would accept writes after losing its files";
        let set_it = format!("set home = \"{home}\" for the tree on that site");
        if self.survey(cluster).setting().is_none() {
            report(cluster.id().as_str(), unset, &set_it);
        }
        for OtherSite { name, voice, .. } in others.iter().filter(|site| site.is_writer) {
            match voice {
                SiteVoice::Unaware => report(
                    name.as_str(),
                    "cannot know that, and may accept writes",
                    "upgrade that site, and give it the right to read the tree",
                ),
                SiteVoice::Bulletin(theirs) if theirs.home().is_empty() => {
                    report(name.as_str(), "knows no home, and accepts writes", &set_it);
                }
                SiteVoice::Bulletin(theirs) if theirs.home() != home => report(
                    name.as_str(),
                    &format!("last reported {:?} as the home", theirs.home()),
                    "check the links and the `home` setting of both sites",
                ),
                SiteVoice::Bulletin(theirs) if theirs.setting.is_empty() => {
                    report(name.as_str(), unset, &set_it)
                }
                SiteVoice::Bulletin(_) | SiteVoice::Unheard => {}
            }
        }
        problems
    }

    fn problems(&self, cluster: &Cluster) -> Vec<HealthProblem> {
        let (tree, survey, state) = (&self.tree.identity().tree, self.survey(cluster), self.state.lock());
        let (unsettled_since, rivalry) = (state.unsettled_since, state.stored.rivalry.clone());
        let mut problems = Vec::from_iter(state.failure.as_ref().map(|error| {
            let description = format!("tree {tree}: cannot store or report its home: {error}");
            HealthProblem::new(problem_kinds::HOME_WAITING, ProblemSubject::of_tree(tree), description)
                .with_advice("check the disk that holds data_dir, and the node retries automatically")
        }));
        drop(state);
        if self.tree.home() == TreeHome::None {
            return problems;
        }
        let others = survey.other_sites();
        if let Some(lasted) =
            unsettled_since.map(|since| since.elapsed()).filter(|lasted| *lasted >= REPORT_AFTER)
        {
            problems
                .extend(self.findings(cluster, &others).into_iter().map(|problem| problem.lasting(lasted)));
        }
        let heard =
            others.iter().filter(|site| site.is_writer).filter_map(|site| site.bulletin()?.rivalry.as_ref());
        if let Some(last) = heard.chain(&rivalry).max()
            && survey.now().millis().saturating_sub(last.found_ms) < RIVALRY_MILLIS
        {
            let description = format!(
                "tree {tree}: {} and {} were each named as its home without knowing of the other, so both may have \
                 accepted writes",
                last.loser, last.winner
            );
            let problem =
                HealthProblem::new(problem_kinds::RIVAL_HOMES, ProblemSubject::of_tree(tree), description);
            let advice = "check for jobs that ran twice and locks that were granted twice; this report ends after a day";
            problems.push(problem.with_advice(advice).since(last.found_ms));
        }
        problems
    }
}

impl TreeHomes {
    /// Returns the trees that have a home, sorted by name.
    pub(in crate::cluster) fn statuses(&self, cluster: &Cluster) -> Vec<HomeStatus> {
        let keepers = self.all().into_iter().filter(|keeper| keeper.tree.home() != TreeHome::None);
        keepers.filter_map(|keeper| keeper.status(cluster, &keeper.survey(cluster).other_sites())).collect()
    }

    pub(in crate::cluster) fn problems(&self, cluster: &Cluster) -> Vec<HealthProblem> {
        self.all().iter().flat_map(|keeper| keeper.problems(cluster)).collect()
    }
}
