//! Shows the homes of trees in status, and reports a home that is waiting or that another site does not respect.

use std::time::Duration;

use tidewire_core::id::ClusterId;
use tidewire_core::tree::TreeHome;

use super::registry::TreeHomes;
use crate::cluster::site_tree::home::HomeKeeper;
use crate::cluster::site_tree::home::wait::{OtherSite, SiteVoice};
use crate::status::causes::trees as causes;
use crate::status::{Cause, Facts, HealthProblem, HomeStatus, ProblemSubject};

/// How long the sites may take to agree on a home before health reports it.
const REPORT_AFTER: Duration = Duration::from_secs(10);

impl HomeKeeper {
    /// Returns `None` if the tree has no home.
    pub(super) fn status(&self, homes: &TreeHomes, others: &[OtherSite]) -> Option<HomeStatus> {
        self.survey(homes).home(&self.stored())?;
        let (home, waiting) = match self.tree.home() {
            TreeHome::None => return None,
            TreeHome::Here => (homes.context.id().clone(), None),
            TreeHome::Waiting(reason) => (homes.context.id().clone(), Some(reason)),
            TreeHome::Elsewhere(home) => {
                let record = self.stored().record;
                let waiting = match others.iter().find(|site| site.name == home).map(OtherSite::bulletin) {
                    Some(Some(theirs)) if !theirs.waiting.is_empty() => Some(theirs.waiting.clone()),
                    Some(Some(theirs)) if record.is_some() && theirs.record == record => None,
                    _ if record.is_none() => Some(format!(
                        "it has never started: check that {home} is reachable and has the same `home` setting"
                    )),
                    Some(Some(_)) => Some("it has not confirmed that it is the home".to_owned()),
                    _ if homes.links.state.lock().roll.sealed().any(|sealed| *sealed == home) => {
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
    fn is_home_unreachable(&self, homes: &TreeHomes) -> bool {
        let TreeHome::Elsewhere(home) = self.tree.home() else { return false };
        let is_down = self.tree.reports().site(&home).is_some_and(|view| !view.linked);
        let (name, links) = (&self.tree.identity().tree, homes.links.state.lock());
        is_down && links.roll.peer(&home).is_ok_and(|peer| peer.mailbox.is_none() && peer.gets(name))
    }

    /// Returns the problems that count only if they last, because every change of the home causes them briefly.
    pub(super) fn findings(&self, homes: &TreeHomes, others: &[OtherSite]) -> Vec<HealthProblem> {
        let Some(HomeStatus { tree, home, waiting }) = self.status(homes, others) else {
            return Vec::new();
        };
        let subject = ProblemSubject::of_tree(&tree);
        let mut problems = Vec::from_iter(waiting.map(|reason| {
            causes::HOME_WAITING.problem(subject.clone(), &[("home", &home), ("reason", &reason)])
        }));
        if self.is_home_unreachable(homes) {
            problems.push(causes::HOME_UNREACHABLE.problem(subject.clone(), &[("home", &home)]));
        }
        let mut report = |cause: &Cause, site: &ClusterId, fault: &str| {
            problems.push(cause.problem(subject.clone().peer(site), &[("home", &home), ("fault", &fault)]));
        };
        let unset = "has no `home` setting, so it would accept writes after losing its files";
        if self.survey(homes).setting().is_none() {
            report(&causes::HOME_NOT_SET, homes.context.id(), unset);
        }
        for OtherSite { name, voice, .. } in others.iter().filter(|site| site.is_writer) {
            match voice {
                SiteVoice::Unaware => {
                    report(&causes::HOME_NOT_SUPPORTED, name, "cannot know that, and may accept writes")
                }
                SiteVoice::Bulletin(theirs) if theirs.home().is_empty() => {
                    report(&causes::HOME_NOT_SET, name, "knows no home, and accepts writes");
                }
                SiteVoice::Bulletin(theirs) if theirs.home() != home => {
                    report(
                        &causes::HOME_DISPUTED,
                        name,
                        &format!("last reported {:?} as the home", theirs.home()),
                    );
                }
                SiteVoice::Bulletin(theirs) if theirs.setting.is_empty() => {
                    report(&causes::HOME_NOT_SET, name, unset)
                }
                SiteVoice::Bulletin(_) | SiteVoice::Unheard => {}
            }
        }
        problems
    }

    fn problems(&self, homes: &TreeHomes) -> Vec<HealthProblem> {
        let (tree, survey, state) = (&self.tree.identity().tree, self.survey(homes), self.state.lock());
        let (unsettled_since, rivalry) = (state.unsettled_since, state.stored.rivalry.clone());
        let unstored =
            |error| causes::HOME_NOT_STORED.problem(ProblemSubject::of_tree(tree), &[("error", &error)]);
        let mut problems = Vec::from_iter(state.failure.as_ref().map(unstored));
        drop(state);
        if self.tree.home() == TreeHome::None {
            return problems;
        }
        let others = survey.other_sites();
        if let Some(lasted) =
            unsettled_since.map(|since| since.elapsed()).filter(|lasted| *lasted >= REPORT_AFTER)
        {
            problems.extend(self.findings(homes, &others).into_iter().map(|problem| problem.lasting(lasted)));
        }
        let heard =
            others.iter().filter(|site| site.is_writer).filter_map(|site| site.bulletin()?.rivalry.as_ref());
        if let Some(last) = heard.chain(&rivalry).max()
            && Duration::from_millis(survey.now().millis().saturating_sub(last.found_ms))
                < causes::RIVAL_HOMES.reported_for()
        {
            let facts: Facts<'_> = &[("loser", &last.loser), ("winner", &last.winner)];
            problems.push(
                causes::RIVAL_HOMES
                    .finding(ProblemSubject::of_tree(tree), last.found_ms, facts)
                    .since(last.found_ms),
            );
        }
        problems
    }
}

impl TreeHomes {
    /// Returns the trees that have a home, sorted by name.
    pub(in crate::cluster) fn statuses(&self) -> Vec<HomeStatus> {
        let keepers = self.all().into_iter().filter(|keeper| keeper.tree.home() != TreeHome::None);
        keepers.filter_map(|keeper| keeper.status(self, &keeper.survey(self).other_sites())).collect()
    }

    pub(in crate::cluster) fn problems(&self) -> Vec<HealthProblem> {
        self.all().iter().flat_map(|keeper| keeper.problems(self)).collect()
    }
}
