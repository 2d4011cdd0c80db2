//! `peers resume --complete`: brings a site back, and prints what all sites do for that.

use std::io::Write;

use serde_json::json;
use tidewire_cluster::admin::peers::CompleteReturn;
use tidewire_cluster::retirement::{RetirementState, ReturnSummary};
use tidewire_cluster::terminal::{CommandFailure, on_one_line};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::transport::refusal::RefusalCause;

use super::client::{Client, Connection};
use super::setup::repair::reconnect;
use super::warning::warn;

pub(super) fn complete(
    id: &str,
    dry_run: bool,
    connection: &Connection,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let mut request = CompleteReturn { id: id.to_owned(), dry_run, repeated: false };
    let (mut done, mut warnings, mut waiting) = (Vec::new(), Vec::new(), Vec::new());
    let mut is_connected = connection.resolve()?.site.is_none();
    let (mut answer, report) = loop {
        let mut steps = Vec::new();
        let reply = client.call(&request).or_else(|failure| {
            // After a readmission, a site that was invited in the meantime knows nothing of the returning one.
            if !failure.is_missing() || is_connected {
                return Err(failure);
            }
            is_connected = reconnect(id, connection, dry_run, &mut steps)?;
            client.call(&request)
        })?;
        let mut report = reply.parse()?;
        // A blocked return may not have readmitted the site.
        if !is_connected && report.state != RetirementState::Blocked {
            is_connected = reconnect(id, connection, dry_run, &mut steps)?;
        }
        if dry_run {
            report.planned.extend(steps);
        } else if !steps.is_empty() {
            report.done.extend(steps);
            // The next response repeats these if the steps have not resolved them.
            report.warnings.retain(|warning| !RefusalCause::is_missing_tree(warning));
            report.state = RetirementState::InProgress;
        }
        if !connection.json {
            for line in lines(&report, &waiting) {
                writeln!(out, "{}", on_one_line(&line))?;
            }
            out.flush()?;
        }
        done.extend(report.done.iter().cloned());
        warnings.extend(report.warnings.iter().cloned());
        if report.state != RetirementState::InProgress {
            break (reply.json, report);
        }
        (request.repeated, waiting) = (true, report.waiting);
    };
    if !is_connected && report.state == RetirementState::Complete {
        warn(&format!("not all sites could be read, so {id} may lack peers or trees; run `tidewire doctor`"));
    }
    if connection.json {
        answer["planned"] = json!(report.planned);
        (answer["done"], answer["warnings"]) = (json!(done), json!(warnings));
        writeln!(out, "{answer}")?;
    } else if report.state == RetirementState::Complete {
        writeln!(out, "{} is back", on_one_line(id))?;
    } else if dry_run && report.planned.is_empty() && report.waiting.is_empty() && report.obstacles.is_empty()
    {
        writeln!(out, "nothing is left to do")?;
    }
    let problem = match report.state {
        RetirementState::Blocked => "the return is not complete; fix the cause, and run the command again",
        _ if !report.obstacles.is_empty() => "the return would stop at these obstacles",
        _ => return Ok(()),
    };
    Err(Error::new(ErrorKind::Conflict, problem).into())
}

/// Returns the lines for one response. The waits in `shown` were printed for the previous one.
fn lines(report: &ReturnSummary, shown: &[String]) -> Vec<String> {
    let mut lines = report.done.clone();
    let mut add = |label: &str, texts: &[String]| {
        let new =
            texts.iter().filter(|text| !shown.contains(text) || report.state != RetirementState::InProgress);
        lines.extend(new.map(|text| format!("{label}: {text}")));
    };
    if report.state != RetirementState::InProgress {
        add("next", &report.planned);
    }
    add("waiting", &report.waiting);
    add("warning", &report.warnings);
    if report.state != RetirementState::InProgress {
        add("obstacle", &report.obstacles);
    }
    lines
}
