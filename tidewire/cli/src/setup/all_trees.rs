//! `trees create`, `trees set` and `trees delete` with `--all`. A second run of each completes the first.

use std::io::Write;

use serde_json::json;
use tidewire_cluster::admin::Settings;
use tidewire_cluster::admin::trees::{CreateTree, DeleteTree, ListTrees, RejoinTree, SetTree};
use tidewire_cluster::config::{EdgeSettings, TreeConfig};
use tidewire_cluster::internal::tree_of;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::cursors::SINK;
use tidewire_core::error::{Error, ErrorKind};

use super::all_sites::{print_lines, verdict};
use super::edges::changes::{active_sites, change_all};
use super::member_files::{EntryList, MemberFiles, SiteFiles, remove_tree};
use super::refusal;
use super::repair_plan::RepairPlan;
use super::site_config::changed_settings;
use super::site_folder::config_file;
use super::survey::{SiteReport, Survey, SurveyDepth, created_trees};
use crate::client::Connection;

type SiteResult = Result<String, CommandFailure>;

/// Creates a tree on every site that lacks it, and records it for those that are retired or do not answer.
pub(crate) fn create(
    request: &CreateTree,
    connection: &Connection,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let wanted = tree_of(request.settings.clone())?;
    let (name, (mut files, _lock)) = (&wanted.name, MemberFiles::locked("--all")?);
    let survey = Survey::take(&files.profile, connection, SurveyDepth::Trees);
    // `doctor` prints the settings of the model. Other copies may differ from it in what each site decides for itself.
    let model = survey.tree_to_copy(name);
    let fits =
        |tree: &TreeConfig| (tree.partitions, tree.consistency) == (wanted.partitions, wanted.consistency);
    let conflicts = |tree: &TreeConfig| *tree != wanted && !(fits(tree) && model.as_ref() == Some(&wanted));
    if let Some(report) =
        survey.reports.iter().find(|report| report.tree_settings(name).is_some_and(conflicts))
    {
        return Err(refusal(&format!(
            "{} already has {name} with other settings; `tidewire doctor` prints the command that creates it on the other sites",
            report.site.name
        )));
    }
    // A site that has lost the tree gets its own settings back, such as its `interest`.
    let settings_for = |files: &MemberFiles, site: &str| {
        let recorded = files.sites[site].members.trees.named(name);
        recorded.filter(|tree| model.is_some() && fits(tree)).unwrap_or(&wanted).clone()
    };
    let mut results = Vec::new();
    for report in &survey.reports {
        let (site, existing) = (&report.site.name, report.tree_settings(name));
        let tree = existing.cloned().unwrap_or_else(|| settings_for(&files, site));
        // The sites that have the tree may all be silent.
        let is_known = model.is_some() || files.sites[site].members.trees.named(name).is_some();
        let result = if existing.is_some() {
            Ok("exists".to_owned())
        } else if let Some(peer) = survey.forgotten_peers(report, name).next() {
            Err(CommandFailure::negative(format!(
                "it must get its peer {peer} back first; run `tidewire doctor`"
            )))
        } else if is_known && report.trees.iter().all(|tree| tree.name != *name) {
            rejoin(report, &tree)
        } else {
            create_or_adopt(report, &tree)
        };
        if result.is_ok() && !report.lists_tree(name) {
            files.members_mut(site).trees.set_named(name, Some(&tree));
        }
        results.push(result);
    }
    // Settings that no site has accepted could keep an absent site from starting.
    if results.iter().any(Result::is_ok) {
        for site in survey.retired.iter().chain(survey.failures.iter().map(|(site, _)| &site.name)) {
            let tree =
                (files.sites[site].listed.trees.named(name).is_none()).then_some(settings_for(&files, site));
            files.members_mut(site).trees.set_named(name, tree.as_ref());
        }
        files.save_or_warn();
    }
    print_results(survey, results, "create", connection, out)
}

/// Creates a tree that continues the log which the site had before, if it had one.
pub(super) fn rejoin(report: &SiteReport, tree: &TreeConfig) -> SiteResult {
    report.client.call(&RejoinTree { tree: tree.name.clone(), settings: settings_of(tree) })?;
    Ok("created".to_owned())
}

pub(super) fn create_or_adopt(report: &SiteReport, tree: &TreeConfig) -> SiteResult {
    let reply = report.client.call(&CreateTree { settings: settings_of(tree) })?;
    Ok(if reply.json["entries"] == 0 { "created" } else { "adopted" }.to_owned())
}

fn settings_of(tree: &TreeConfig) -> Settings {
    changed_settings(tree, &TreeConfig::new("")).into_iter().map(|(key, value)| (key, json!(value))).collect()
}

pub(crate) fn set(
    request: &SetTree,
    connection: &Connection,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let (name, (mut files, _lock)) = (&request.tree, MemberFiles::locked("--all")?);
    let mut survey = Survey::take(&files.profile, connection, SurveyDepth::Trees);
    check_unlisted(&survey, name, "change it there")?;
    let change = |report: &SiteReport| -> SiteResult {
        let later = report.client.call(request)?.parse()?.needs_restart;
        let trees = report.client.call(&ListTrees {})?.parse()?.trees;
        files
            .members_mut(&report.site.name)
            .trees
            .set_named(name, created_trees(&trees).find(|tree| tree.name == *name));
        Ok(format!("changed{}", describe_restart(&later)))
    };
    let results: Vec<SiteResult> = survey.reports.iter().map(change).collect();
    if results.iter().any(Result::is_ok) {
        let absent = files.sites.iter_mut().filter(|(site, _)| survey.report(site).is_none());
        for tree in absent.flat_map(|(_, site)| &mut site.members.trees).filter(|tree| tree.name == *name) {
            *tree = tree_of(settings_of(tree).into_iter().chain(request.settings.clone()).collect())?;
        }
        files.save_or_warn();
    }
    let edit = |_: &str, settings: &mut EdgeSettings| {
        for tree in settings.trees.iter_mut().filter(|tree| tree.name == *name) {
            *tree = tree_of(settings_of(tree).into_iter().chain(request.settings.clone()).collect())?;
        }
        Ok(())
    };
    let mut edges = Vec::new();
    let passed = results
        .iter()
        .any(Result::is_ok)
        .then(|| change_all(&mut files, &survey, &edit, connection, &mut edges));
    survey.edge.clear();
    let printed = print_results(survey, results, "change", connection, out);
    out.write_all(&edges)?;
    printed.and(passed.unwrap_or(Ok(())))
}

/// Returns the end of the message about a changed tree.
pub(crate) fn describe_restart(settings: &[String]) -> String {
    match settings {
        [] => String::new(),
        later => format!("; these settings take effect at the next start: {}", later.join(", ")),
    }
}

pub(crate) fn delete(
    request: &DeleteTree,
    connection: &Connection,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let (name, (mut files, _lock)) = (&request.tree, MemberFiles::locked("--all")?);
    let mut survey = Survey::take(&files.profile, connection, SurveyDepth::Trees);
    let plan = RepairPlan::new(files.clone(), &survey);
    check_deletion(&plan, request)?;
    let reaches_all_peers = plan.unlisted_site().is_none();
    // The files come first, so that no recovery brings back a tree that some sites have already deleted.
    for (site, SiteFiles { members, .. }) in files.named_hubs_mut() {
        remove_tree(members, name);
        if survey.report(site).is_none() && !members.missed_deletions.contains(name) {
            members.missed_deletions.push(name.clone());
        }
    }
    files.save()?;
    let drop_it = |_: &str, settings: &mut EdgeSettings| {
        settings.trees.retain(|tree| tree.name != *name);
        Ok(())
    };
    change_all(&mut files, &survey, &drop_it, connection, out)?;
    survey.edge.clear();
    let delete = |report: &SiteReport| {
        let result = report.client.call(request).or_else(|failure| {
            // The peers delete the tree too, so they do not need the rest of its log.
            if reaches_all_peers
                && failure.is_conflict()
                && !failure.to_string().contains(&format!(" {SINK}"))
            {
                return report.client.call(&DeleteTree { tree: name.clone(), force: true });
            }
            Err(failure)
        });
        match result {
            Err(failure) if failure.is_missing() => Ok("absent".to_owned()),
            result => result.map(|_| "deleted".to_owned()),
        }
    };
    let results = survey.reports.iter().map(delete).collect();
    // The check has shown that the silent sites are marked as retired.
    survey.retired.extend(survey.failures.drain(..).map(|(site, _)| site.name));
    print_results(survey, results, "delete", connection, out)
}

fn check_deletion(
    plan: &RepairPlan<'_>,
    DeleteTree { tree: name, force }: &DeleteTree,
) -> Result<(), CommandFailure> {
    if let Some(site) = plan.silent_site() {
        return Err(refusal(&format!(
            "{site} cannot be read, and would keep the tree; run `tidewire doctor`"
        )));
    }
    if let Some(site) = plan.survey.missing_site().filter(|_| !force) {
        return Err(refusal(&format!(
            "the profile does not list {site}, which would keep the tree; use the current profile, or add --force"
        )));
    }
    if active_sites(&plan.files, plan.survey).contains(name) {
        return Err(refusal(&format!(
            "the edge site {name} would go on writing its tree, and no hub would take the writes; run \
             `tidewire peers retire {name}` first"
        )));
    }
    check_unlisted(plan.survey, name, "remove it there and send SIGHUP")?;
    let mut is_known = plan.survey.deleting_site(name).is_some()
        || plan.files.sites.values().any(|site| site.members.trees.named(name).is_some());
    for SiteReport { site, status, trees, named_trees, .. } in &plan.survey.reports {
        if plan.files.sites[&site.name].listed.trees.named(name).is_some() {
            let file = config_file(&plan.files.profile, &site.name);
            return Err(refusal(&format!(
                "{} lists {name}, and would bring it back; remove it there",
                file.display()
            )));
        }
        let config = plan.files.sites[&site.name].config.as_ref();
        if named_trees.contains(name) || config.is_some_and(|config| config.named_trees().contains(name)) {
            return Err(refusal(&format!(
                "the configuration of {} names {name} in streams.tree, a sink, a source or a peer; remove it there, \
                 also in the profile's folder, and send SIGHUP",
                site.name
            )));
        }
        let sinks = status.sinks.iter().map(|sink| &sink.tree);
        if !force && sinks.chain(status.sources.iter().map(|source| &source.tree)).any(|tree| tree == name) {
            return Err(refusal(&format!(
                "{name} has a sink or a source on {}; remove that, or add --force",
                site.name
            )));
        }
        is_known |= trees.iter().any(|tree| tree.name == *name);
    }
    if is_known {
        Ok(())
    } else {
        Err(Error::new(ErrorKind::NotFound, format!("no site has a tree {name}")).into())
    }
}

fn check_unlisted(survey: &Survey, tree: &str, advice: &str) -> Result<(), CommandFailure> {
    survey.reports.iter().find(|report| report.lists_tree(tree)).map_or(Ok(()), |report| {
        Err(refusal(&format!("the configuration file of {} lists {tree}; {advice}", report.site.name)))
    })
}

/// Prints a line for each site. `results` has the order of the survey's reports.
fn print_results(
    mut survey: Survey,
    results: Vec<SiteResult>,
    verb: &str,
    connection: &Connection,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let mut lines = Vec::new();
    for (report, result) in survey.reports.iter().zip(results) {
        match result {
            Ok(result) => lines.push(json!({"site": report.site.name, "result": result})),
            Err(failure) if report.runs_0_6() && failure.to_string().contains("unknown key") => {
                let advice = "this site runs release 0.6, so upgrade it first if the setting is new";
                survey.failures.push((report.site.clone(), failure.with(advice)));
            }
            Err(failure) => survey.failures.push((report.site.clone(), failure)),
        }
    }
    print_lines(lines, &survey, connection, out)?;
    verdict(&survey, &format!("cannot {verb} the tree on"))
        .map_err(|failure| failure.with("fix the cause and repeat the command"))
}
