//! The `doctor` command: reads all sites of the profile, prints the findings, and adds missing peers and trees on request.

use std::io::Write;

use clap::Args;
use tidewire_cluster::terminal::{CommandFailure, on_one_line};

use super::edges::changes as edge_changes;
use super::member_files::{MemberFiles, SiteFiles};
use super::repair_plan::{RepairPlan, RepairStep};
use super::survey::{Survey, SurveyDepth};
use super::{findings, member_findings, sink_findings, tokens};
use crate::client::{Connection, PlaintextOption, Profile, wait};
use crate::table::counted;

/// How long `--fix` lets the sites connect and catch up before it reports what is left.
const SETTLING_SECONDS: u32 = 20;

/// The arguments of `doctor`.
#[derive(Debug, Args)]
pub struct DoctorArgs {
    /// Complete each site's members.toml, and give the sites the peers, trees and edge sites' settings that they lack. Never deletes, retires
    /// or readmits anything, and changes no sink
    #[arg(long)]
    fix: bool,
    /// Show what --fix would do, and change nothing
    #[arg(long, requires = "fix")]
    dry_run: bool,
    #[command(flatten)]
    plaintext: PlaintextOption,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

pub fn doctor(args: &DoctorArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (mut changes, mut notices) = (Vec::new(), Vec::new());
    let (files, survey) = if args.fix && !args.dry_run {
        fix(args, &mut changes, &mut notices)?
    } else {
        let profile = Profile::required_by("doctor")?;
        let survey = take_survey(args, &profile);
        // A damaged file must not keep the sites from being checked.
        let files = MemberFiles::read(profile.clone()).unwrap_or_else(|failure| {
            notices.push(format!("{failure}; delete the file, and run `tidewire doctor --fix`"));
            let sites = profile.sites.iter().map(|site| (site.name.clone(), SiteFiles::default())).collect();
            MemberFiles { profile, sites }
        });
        (files, survey)
    };
    let plan = RepairPlan::new(files, &survey);
    let (mut findings, outdated) = (findings::all(&plan), plan.files.unsaved());
    findings.extend(tokens::check(&plan.files, &survey));
    findings.extend(edge_changes::findings(&plan.files, &survey));
    if args.dry_run {
        changes.extend(outdated.iter().map(|file| format!("would update {}", file.display())));
        changes.extend(plan.steps().iter().map(|step| format!("would add {step}")));
    } else if let Some(file) = outdated.first() {
        notices.push(format!("{} is missing or outdated; run `tidewire doctor --fix`", file.display()));
    }
    let obstacle = plan.obstacle().filter(|_| args.fix && !findings.is_empty());
    notices.extend(obstacle.map(|obstacle| format!("--fix changes no site while {obstacle}")));
    notices.extend(member_findings::notes(&plan).into_iter().chain(findings::notices(&survey)));
    notices.extend(sink_findings::notes(&plan).into_iter().chain(survey.skipped_edge_sites()));
    let checked: Vec<&str> = survey.reports.iter().map(|report| report.site.name.as_str()).collect();
    if args.json {
        writeln!(
            out,
            "{}",
            serde_json::json!({"checked": checked, "retired": survey.retired, "findings": findings, "notices": notices, "changes": changes})
        )?;
    } else {
        changes.iter().try_for_each(|change| writeln!(out, "{change}"))?;
        for name in &survey.retired {
            writeln!(out, "{name} is retired, and was not checked")?;
        }
        for finding in &findings {
            writeln!(out, "! {}\n  fix: {}", on_one_line(&finding.problem), on_one_line(&finding.fix))?;
        }
        for notice in &notices {
            writeln!(out, "note: {}", on_one_line(notice))?;
        }
        if findings.is_empty() && !checked.is_empty() {
            writeln!(out, "no problems found on {}", checked.join(", "))?;
        }
    }
    match findings.len() {
        0 if checked.is_empty() => Err(CommandFailure::negative("all sites of the profile are retired")),
        0 => Ok(()),
        count => Err(CommandFailure::negative(format!("found {}", counted(count as u64, "problem")))),
    }
}

fn take_survey(args: &DoctorArgs, profile: &Profile) -> Survey {
    Survey::take(
        profile,
        &Connection { plaintext: args.plaintext, ..Connection::default() },
        SurveyDepth::Trees,
    )
}

/// Completes the folder and the sites, and returns their state afterwards.
fn fix(
    args: &DoctorArgs,
    changes: &mut Vec<String>,
    failures: &mut Vec<String>,
) -> Result<(MemberFiles, Survey), CommandFailure> {
    let (mut files, _lock) = MemberFiles::locked("doctor")?;
    let mut seconds = 0;
    // A new link brings notices of retirements and readmissions, which can allow further steps.
    loop {
        let survey = take_survey(args, &files.profile);
        let mut plan = RepairPlan::new(files, &survey);
        changes.extend(plan.files.unsaved().iter().map(|file| format!("updated {}", file.display())));
        plan.files.save()?;
        // A hub needs the trees and the peers before the settings that name them.
        if plan.steps().is_empty() {
            match edge_changes::repair(&mut plan.files, &survey) {
                Ok(given) if given.iter().all(|line| changes.contains(line)) => {}
                Ok(given) => {
                    changes.extend(given);
                    (files, seconds) = (plan.files, seconds.max(1));
                    continue;
                }
                Err(failure) => failures.push(failure.to_string()),
            }
        }
        let steps = plan.steps();
        let mut problems = survey.reports.iter().flat_map(|report| &report.status.problems);
        let is_settled = seconds == 0
            || findings::all(&plan).is_empty() && !problems.any(|problem| problem.blocks_readiness);
        if steps.is_empty() && is_settled || seconds == SETTLING_SECONDS || !failures.is_empty() {
            return Ok((plan.files, survey));
        }
        for step in steps {
            let Err(failure) = step.run() else {
                changes.push(format!("added {step}"));
                continue;
            };
            failures.push(failure.to_string());
            // Without that peer, a tree could miss writes that its site has made.
            if matches!(step, RepairStep::AddPeer(..)) {
                break;
            }
        }
        wait(1_000);
        (files, seconds) = (plan.files, seconds + 1);
    }
}
