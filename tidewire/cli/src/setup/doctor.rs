//! The `doctor` command: reads all sites of the profile, and prints the findings.

use std::io::Write;

use clap::Args;
use tidewire_cluster::terminal::{CommandFailure, on_one_line};

use super::findings;
use super::survey::{Survey, SurveyDepth};
use crate::client::{Connection, Profile};
use crate::table::counted;

/// The arguments of `doctor`.
#[derive(Debug, Args)]
pub struct DoctorArgs {
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

pub fn doctor(args: &DoctorArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let profile = Profile::required_by("doctor")?;
    let survey = Survey::take(&profile, &Connection::default(), SurveyDepth::Trees);
    let (findings, notices) = (findings::all(&profile, &survey), findings::notices(&survey));
    let checked: Vec<&str> = survey.reports.iter().map(|report| report.site.name.as_str()).collect();
    if args.json {
        writeln!(
            out,
            "{}",
            serde_json::json!({"checked": checked, "retired": survey.retired, "findings": findings, "notices": notices})
        )?;
    } else {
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
