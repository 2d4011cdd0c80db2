//! The findings and notes of `doctor` about sinks that were added by command. Does no I/O.
//!
//! A site may have lost a change in a recovery, or the folder may have missed one. Only a person can tell which, and a wrong
//! guess would send data to a former destination, so `--fix` changes no sink. No text has the value of a setting, because a
//! URL may be secret.

use std::collections::BTreeSet;

use tidewire_cluster::config::SinkConfig;
use tidewire_cluster::status::REMOVED;

use super::findings::Finding;
use super::member_files::members_file;
use super::repair_plan::RepairPlan;
use super::shell_word;
use super::site_config::changed_settings;
use super::survey::SiteReport;

pub(super) fn all(plan: &RepairPlan<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for report in plan.survey.reports.iter().filter(|report| !plan.is_retired(&report.site.name)) {
        let site = &report.site.name;
        let (members, file) = (&plan.files.sites[site].members, members_file(&plan.files.profile, site));
        let mut add =
            |kind, problem: String, fix| findings.push(Finding::new(kind, &report.site, &problem, fix));
        let target = |sink: &SinkConfig| format!("--tree {} --at {site}", sink.tree);
        let remove = |sink: &SinkConfig| format!("tidewire sinks remove {} {}", sink.name, target(sink));
        for sink in members.sinks.iter().filter(|sink| !has_sink(report, sink)) {
            let fix = format!(
                "{}    # or, to drop the entry: {}",
                add_command(plan, site, sink, site),
                remove(sink)
            );
            add("missing_sink", format!("lacks the sink {} of the tree {}", sink.name, sink.tree), fix);
        }
        for own @ SinkConfig { name, .. } in &report.added_sinks {
            let file = file.display();
            match members.sinks.iter().find(|sink| sink.is_same_sink(own)) {
                Some(recorded) if !recorded.records(own) => {
                    let differing = [changed_settings(own, recorded), changed_settings(recorded, own)];
                    let keys: BTreeSet<&str> =
                        differing.iter().flat_map(|keys| keys.keys()).map(String::as_str).collect();
                    let keys = Vec::from_iter(keys).join(", ");
                    let is_former = members.former_sinks.iter().any(|former| former.records(own));
                    let age = if is_former { "older" } else { "other" };
                    let problem = format!("has the sink {name} with {age} values of {keys} than {file}");
                    let fix = format!(
                        "set the right values with `tidewire sinks change {name} KEY=VALUE {}`",
                        target(own)
                    );
                    add("sink_settings", problem, fix);
                }
                None if members.former_sinks.iter().any(|sink| sink.is_same_sink(own)) => {
                    let fix =
                        format!("{}    # or, to keep it, delete its [[former_sinks]] in {file}", remove(own));
                    add("removed_sink", format!("has the sink {name}, which was removed"), fix);
                }
                _ => {}
            }
        }
    }
    findings
}

/// Names the sinks that a recovery would lose, and those that have ended with a retired site.
pub(super) fn notes(plan: &RepairPlan<'_>) -> Vec<String> {
    let (survey, mut notes) = (plan.survey, Vec::new());
    for SiteReport { site, added_sinks, .. } in &survey.reports {
        let (site, files) = (&site.name, &plan.files.sites[&site.name]);
        let saved = || files.saved.iter().flat_map(|saved| saved.sinks.iter().chain(&saved.former_sinks));
        let folder = shell_word(&plan.files.profile.path(site));
        let first = if files.has_folder { String::new() } else { format!("`mkdir {folder}` and ") };
        for sink in added_sinks.iter().filter(|own| !saved().any(|sink| sink.is_same_sink(own))) {
            notes.push(format!(
                "{site} would lose the sink {} with its disk; to record it, run {first}`tidewire doctor --fix`",
                sink.name
            ));
        }
    }
    for site in survey.retired.iter().filter(|_| plan.silent_site().is_none()) {
        let sinks = plan.files.sites[site].members.sinks.iter();
        for sink in sinks.filter(|sink| !survey.reports.iter().any(|report| has_sink(report, sink))) {
            notes.push(format!(
                "the sink {} has ended with the retired site {site}; run `{}`, or delete it from that file",
                sink.name,
                add_command(plan, site, sink, "SITE")
            ));
        }
    }
    notes
}

/// Also counts a sink of the configuration.
fn has_sink(report: &SiteReport, sink: &SinkConfig) -> bool {
    report
        .status
        .sinks
        .iter()
        .any(|own| own.tree == sink.tree && own.name == sink.name && own.state != REMOVED)
}

fn add_command(plan: &RepairPlan<'_>, site: &str, sink: &SinkConfig, to: &str) -> String {
    let file = shell_word(&members_file(&plan.files.profile, site));
    format!("tidewire sinks add {file} --only {}/{} --at {to}", sink.tree, sink.name)
}
