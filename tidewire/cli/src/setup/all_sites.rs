//! `status --all`, and the results that all commands with `--all` report for absent sites.

use std::collections::BTreeSet;
use std::io::Write;

use serde_json::{Value, json};
use tidewire_cluster::status::{Direction, PeerState};
use tidewire_cluster::terminal::{CommandFailure, on_one_line};

use super::survey::{SiteReport, Survey, SurveyDepth};
use crate::client::{Connection, Profile};
use crate::table::{Table, counted};
use crate::warning::warn;

/// Prints one line for each site, followed by the problems and notices.
pub(crate) fn status(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let survey = Survey::take(&Profile::required_by("--all")?, connection, SurveyDepth::Status);
    if connection.json {
        let reports =
            survey.reports.iter().map(|report| json!({"site": report.site.name, "status": report.json}));
        writeln!(
            out,
            "{}",
            Value::from_iter(reports.chain(absent_sites(&survey)).chain(edge_sites(&survey)))
        )?;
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
    for SiteReport { site, status, .. } in &survey.reports {
        if let [first, others @ ..] = status.health.reasons.as_slice() {
            writeln!(out, "! {}: {}", site.name, on_one_line(first))?;
            if !others.is_empty() {
                writeln!(out, "  and {} more: tidewire status --at {}", others.len(), site.name)?;
            }
        }
    }
    let mut problems = survey.reports.iter().flat_map(|report| &report.status.problems);
    if problems.any(|problem| !problem.actions.is_empty()) {
        writeln!(out, "Add `--at SITE` to run a command on the site that advises it.")?;
    }
    for (site, failure) in &survey.failures {
        writeln!(out, "! {}: {failure}", site.name)?;
    }
    if let Some(skipped) = survey.skipped_edge_sites() {
        writeln!(out, "note: {skipped}; `tidewire status` shows their links")?;
    }
    for notice in super::findings::notices(&survey) {
        writeln!(out, "note: {}", on_one_line(&notice))?;
    }
    verdict(&survey, "cannot read the status of")
}

fn status_row(report: &SiteReport) -> [String; 7] {
    let status = &report.status;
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

/// Prints the `result` of each site in `lines`, followed by the sites that have failed or are retired.
pub(super) fn print_lines(
    mut lines: Vec<Value>,
    survey: &Survey,
    connection: &Connection,
    out: &mut dyn Write,
) -> std::io::Result<()> {
    if let Some(site) = survey.missing_site() {
        warn(&format!(
            "{site} was left out, because the profile does not list it; the profile may be outdated"
        ));
    }
    lines.extend(absent_sites(survey));
    if connection.json {
        lines.extend(edge_sites(survey));
        return writeln!(out, "{}", Value::from(lines));
    }
    for line in &lines {
        let text = line["result"].as_str().or(line["error"].as_str()).unwrap_or("retired");
        writeln!(out, "{}: {text}", line["site"].as_str().unwrap_or_default())?;
    }
    survey.skipped_edge_sites().map_or(Ok(()), |skipped| writeln!(out, "{skipped}"))
}

fn absent_sites(survey: &Survey) -> impl Iterator<Item = Value> {
    let failures = survey
        .failures
        .iter()
        .map(|(site, failure)| json!({"site": site.name, "error": failure.to_string()}));
    failures.chain(survey.retired.iter().map(|name| json!({"site": name, "retired": true})))
}

fn edge_sites(survey: &Survey) -> impl Iterator<Item = Value> {
    survey.edge.iter().map(|name| json!({"site": name, "edge": true}))
}

pub(super) fn verdict(survey: &Survey, problem: &str) -> Result<(), CommandFailure> {
    let names: Vec<&str> = survey.failures.iter().map(|(site, _)| site.name.as_str()).collect();
    if names.is_empty() {
        Ok(())
    } else {
        Err(CommandFailure::negative(format!("{problem} {}", names.join(", "))))
    }
}
