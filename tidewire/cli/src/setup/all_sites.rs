//! The parts of `status`, `trees create` and `peers retire` that concern the whole profile.

use std::collections::BTreeSet;
use std::io::Write;

use serde_json::{Value, json};
use tidewire_cluster::admin::trees::CreateTree;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::internal::tree_of;
use tidewire_cluster::status::{Direction, PeerState};
use tidewire_cluster::terminal::{CommandFailure, on_one_line};

use super::survey::{SiteReport, Survey, SurveyDepth};
use crate::client::{Connection, Profile};
use crate::table::{Table, counted};

/// Prints one line for each site, followed by the problems and notices.
pub(crate) fn status(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let survey = Survey::take(&Profile::required_by("--all")?, connection, SurveyDepth::Status);
    if connection.json {
        let reports =
            survey.reports.iter().map(|report| json!({"site": report.site.name, "status": report.json}));
        writeln!(out, "{}", Value::from_iter(reports.chain(absent_sites(&survey))))?;
        return verdict(&survey, "cannot read the status of");
    }
    let mut table = Table::new(["SITE", "HEALTH", "VERSION", "TREES", "ENTRIES", "PEERS", "UNSENT"]);
    survey.reports.iter().for_each(|report| table.row(status_row(report)));
    let failed = survey
        .failures
        .iter()
        .map(|(site, failure)| (&site.name, if failure.is_servers() { "unreachable" } else { "unknown" }));
    for (name, state) in failed.chain(survey.retired.iter().map(|name| (name, "retired"))) {
        table.row([name.as_str(), state, "-", "-", "-", "-", "-"].map(str::to_owned));
    }
    write!(out, "{table}")?;
    for SiteReport { site, detailed, .. } in &survey.reports {
        if let [first, others @ ..] = detailed.status.health.reasons.as_slice() {
            writeln!(out, "! {}: {}", site.name, on_one_line(first))?;
            if !others.is_empty() {
                writeln!(out, "  and {} more: tidewire status --at {}", others.len(), site.name)?;
            }
        }
    }
    let mut problems = survey.reports.iter().flat_map(|report| &report.detailed.problems);
    if problems.any(|problem| !problem.actions.is_empty()) {
        writeln!(out, "Add `--at SITE` to run a command on the site that advises it.")?;
    }
    for (site, failure) in &survey.failures {
        writeln!(out, "! {}: {failure}", site.name)?;
    }
    for notice in super::findings::notices(&survey) {
        writeln!(out, "note: {}", on_one_line(&notice))?;
    }
    verdict(&survey, "cannot read the status of")
}

fn status_row(report: &SiteReport) -> [String; 7] {
    let status = &report.detailed.status;
    let links = || status.peers.iter().filter(|link| !report.has_retired(&link.id));
    let peers: BTreeSet<&String> = links().map(|link| &link.id).collect();
    let is_up = |state| matches!(state, PeerState::CaughtUp | PeerState::Streaming | PeerState::Waiting);
    let down: BTreeSet<&String> = links().filter(|link| !is_up(link.state)).map(|link| &link.id).collect();
    let unsent = |peer: &&String| -> u64 {
        let sending = links().filter(|link| link.id == **peer && link.direction == Direction::Send);
        sending.map(|link| link.lag.entries).sum()
    };
    [
        report.site.name.clone(),
        report.json["health"]["state"].as_str().unwrap_or_default().to_owned(),
        status.version.clone(),
        status.trees.len().to_string(),
        status.trees.iter().map(|tree| tree.entries).sum::<u64>().to_string(),
        format!("{} of {}", peers.len() - down.len(), peers.len()),
        counted(peers.iter().map(unsent).max().unwrap_or(0), "record"),
    ]
}

/// Creates a tree on every site that lacks it, so that a second run completes the first.
pub(crate) fn create_tree(
    request: &CreateTree,
    connection: &Connection,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let wanted = tree_of(request.settings.clone())?;
    let mut survey = Survey::take(&Profile::required_by("--all")?, connection, SurveyDepth::Trees);
    let existing = |report: &SiteReport| -> Option<TreeConfig> {
        report.trees.iter().find(|tree| tree.name == wanted.name)?.settings.clone()
    };
    if let Some(report) =
        survey.reports.iter().find(|report| existing(report).is_some_and(|tree| tree != wanted))
    {
        return Err(CommandFailure::negative(format!(
            "nothing was changed, because {} already has {} with other settings; `tidewire doctor` prints the \
             command that creates it on the other sites",
            report.site.name, wanted.name
        )));
    }
    let mut results = Vec::new();
    for report in &survey.reports {
        let result = match existing(report) {
            Some(_) => Ok("exists"),
            None => report
                .client
                .call(request)
                .map(|reply| if reply.json["entries"] == 0 { "created" } else { "adopted" }),
        };
        match result {
            Ok(result) => results.push(json!({"site": report.site.name, "result": result})),
            Err(failure) => survey.failures.push((report.site.clone(), failure)),
        }
    }
    results.extend(absent_sites(&survey));
    if connection.json {
        writeln!(out, "{}", Value::from(results))?;
    } else {
        for result in &results {
            let text = result["result"].as_str().or(result["error"].as_str()).unwrap_or("retired");
            writeln!(out, "{}: {text}", result["site"].as_str().unwrap_or_default())?;
        }
    }
    verdict(&survey, "cannot create the tree on")
        .map_err(|failure| failure.with("fix the cause and repeat the command"))
}

fn absent_sites(survey: &Survey) -> impl Iterator<Item = Value> {
    let failures = survey
        .failures
        .iter()
        .map(|(site, failure)| json!({"site": site.name, "error": failure.to_string()}));
    failures.chain(survey.retired.iter().map(|name| json!({"site": name, "retired": true})))
}

fn verdict(survey: &Survey, problem: &str) -> Result<(), CommandFailure> {
    let names: Vec<&str> = survey.failures.iter().map(|(site, _)| site.name.as_str()).collect();
    if names.is_empty() {
        Ok(())
    } else {
        Err(CommandFailure::negative(format!("{problem} {}", names.join(", "))))
    }
}

/// Marks sites as retired in the profile, if the command went to one of its sites.
pub(crate) fn mark_retired(connection: &Connection, names: &[String]) -> Result<(), CommandFailure> {
    if connection.resolve()?.site.is_none() {
        return Ok(());
    }
    let (mut profile, _lock) = Profile::required_by("peers retire")?.locked()?;
    profile.sites.iter_mut().for_each(|site| site.retired |= names.contains(&site.name));
    profile.save()
}
