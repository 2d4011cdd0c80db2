//! `backup --all`: backs up every active site of the profile.

use std::io::Write;

use serde_json::json;
use tidewire_cluster::terminal::CommandFailure;

use super::all_sites::{print_lines, verdict};
use super::survey::{Survey, SurveyDepth};
use crate::backup::write_backup;
use crate::client::{Connection, Profile};

/// Backs up one site after the other. A failure does not keep the remaining sites from their backups.
pub(crate) fn back_up(
    name: Option<&str>,
    connection: &Connection,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let mut survey = Survey::take(&Profile::required_by("--all")?, connection, SurveyDepth::Status);
    let mut results = Vec::new();
    for report in &survey.reports {
        match write_backup(&report.client, name, &report.site.name) {
            Ok((backup, text)) => {
                results.push(json!({"site": report.site.name, "result": text, "backup": backup}))
            }
            Err(failure) => survey.failures.push((report.site.clone(), failure)),
        }
    }
    print_lines(results, &survey, connection, out)?;
    verdict(&survey, "cannot back up")
}
