//! Carries out a [`RepairPlan`], for `doctor --fix` and for the return of a site.

use serde_json::json;
use tidewire_cluster::admin::JsonText;
use tidewire_cluster::admin::peers::AddPeer;
use tidewire_cluster::internal::Members;
use tidewire_cluster::terminal::CommandFailure;

use super::all_trees::rejoin;
use super::edges::changes::follow_retirement;
use super::member_files::{EntryList, MemberFiles, members_file};
use super::refusal;
use super::repair_plan::{RepairPlan, RepairStep};
use super::survey::{Survey, SurveyDepth};
use crate::client::{Connection, Profile, wait};

/// How often a step is tried, a second apart. A tree cannot rejoin while its site waits for a retired peer, and the notice
/// of that retirement may only now arrive through an added peer.
const ATTEMPTS: u32 = 20;

impl RepairStep<'_> {
    pub(super) fn run(self) -> Result<(), CommandFailure> {
        let attempt = || match self {
            Self::AddPeer(report, peer) => {
                report.client.call(&AddPeer { peer: JsonText(json!(peer).to_string().into()) }).map(drop)
            }
            Self::AddTree(report, tree) => rejoin(report, tree).map(drop),
        };
        let mut result = attempt();
        for _ in 1..ATTEMPTS {
            if result.as_ref().is_err_and(CommandFailure::is_servers) {
                wait(1_000);
                result = attempt();
            }
        }
        result.map_err(|failure| CommandFailure::negative(format!("cannot add {self}: {failure}")))
    }
}

/// Refuses to readmit a site that still has a deleted tree whose name is in use again. Its old writes would enter the new tree.
pub(crate) fn check_no_deleted_tree(id: &str, connection: &Connection) -> Result<(), CommandFailure> {
    if connection.resolve()?.site.is_none() {
        return Ok(());
    }
    let mut profile = Profile::required_by("peers resume")?;
    let missed = Members::read(&members_file(&profile, id)).unwrap_or_default().missed_deletions;
    if missed.is_empty() {
        return Ok(());
    }
    profile.sites.iter_mut().for_each(|site| site.retired &= site.name != id);
    let survey = Survey::ask(&profile, connection, SurveyDepth::Trees);
    let is_empty = (survey.failures.iter())
        .any(|(site, failure)| site.name == id && failure.to_string().contains(Members::WAITING));
    for tree in &missed {
        let may_have_it = survey.report(id).map_or(!is_empty, |own| own.tree(tree).is_some());
        if may_have_it && survey.holders(tree).any(|holder| holder.site.name != id) {
            return Err(refusal(&format!(
                "{tree} was deleted and created again while {id} was retired, and its old data would return; with \
                 {id} running, first run `tidewire trees delete {tree} --force --at {id}`"
            )));
        }
    }
    Ok(())
}

/// Gives a returning site the peers and trees that were added in its absence, and makes it a peer of the newer sites.
///
/// Describes each step in `steps`. Returns false if it must be called again, because a site is not ready for that yet.
pub(crate) fn reconnect(
    id: &str,
    connection: &Connection,
    dry_run: bool,
    steps: &mut Vec<String>,
) -> Result<bool, CommandFailure> {
    let (mut files, _lock) = MemberFiles::locked("peers resume")?;
    files.set_retired(id, false);
    let mut survey = Survey::ask(&files.profile, connection, SurveyDepth::Trees);
    // A peer that still refuses the site would not tell it which log a tree had.
    let is_admitted = dry_run || !survey.is_sealed(id);
    survey.assume_readmitted(id);
    let survey = survey.without_retired(&files.profile);
    let mut plan = RepairPlan::new(files, &survey);
    let is_ready = is_admitted && plan.silent_site().is_none();
    if let Some(own) = survey.report(id).filter(|_| is_ready) {
        let others = || survey.reports.iter().filter(|other| other.site.name != id);
        for tree in survey.tree_names().into_iter().filter_map(|name| survey.tree_to_copy(name)) {
            let is_shared = plan.is_mesh() || others().any(|other| other.shares(&tree.name, id));
            if is_shared
                && own.tree(&tree.name).is_none()
                && others().all(|other| other.tree(&tree.name).is_some())
            {
                plan.files.members_mut(id).trees.add_missing(&tree);
            }
        }
    }
    if !dry_run {
        plan.files.save_or_warn();
    }
    for step in plan.steps_despite_obstacle() {
        let is_due = match step {
            RepairStep::AddPeer(report, peer) => {
                peer.id == id || report.site.name == id && survey.report(&peer.id).is_some()
            }
            RepairStep::AddTree(report, _) => is_ready && report.site.name == id,
        };
        if is_due && dry_run {
            steps.push(format!("add {step}"));
        } else if is_due {
            step.run()?;
            steps.push(format!("added {step}"));
        }
    }
    if is_ready && !dry_run {
        follow_retirement(&mut plan.files, connection, &[id.to_owned()], false);
    }
    Ok(is_ready)
}
