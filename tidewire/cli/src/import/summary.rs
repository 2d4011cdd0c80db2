//! [`ImportSummary`]: the progress and the result of an import or its check.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::process::ExitCode;

use serde::Serialize;
use tidewire_cluster::terminal::{CommandFailure, on_one_line};

use crate::progress::ProgressDisplay;
use crate::table::{bytes_for_people, counted};

/// The number of problems that are listed. The rest is only counted.
const LISTED_PROBLEMS: usize = 1_000;
/// The length at which a key is cut in a message.
const SHOWN_KEY_BYTES: usize = 200;

#[derive(Debug, Default, Serialize)]
pub(super) struct CheckFindings {
    pub(super) missing_commands: Vec<String>,
    pub(super) memory_bytes: u64,
    pub(super) needs_home: bool,
    pub(super) home_commands: Vec<String>,
    /// Whether Redis has shown which commands it has run.
    pub(super) has_statistics: bool,
}

#[derive(Debug, Serialize)]
pub(super) struct ImportSummary {
    /// The number of keys that were copied or checked.
    pub(super) keys: u64,
    problem_count: usize,
    problems: Vec<String>,
    notes: BTreeSet<String>,
    #[serde(flatten)]
    pub(super) check: Option<CheckFindings>,
    /// The database of the source that is being read.
    #[serde(skip)]
    pub(super) database: u32,
    #[serde(skip)]
    pub(super) progress: ProgressDisplay,
}

impl ImportSummary {
    pub(super) fn new() -> Self {
        let template = "{bar:32} {percent:>3}%  {human_pos}/{human_len} keys  {eta} left";
        Self {
            keys: 0,
            problem_count: 0,
            problems: Vec::new(),
            notes: BTreeSet::new(),
            check: None,
            database: 0,
            progress: ProgressDisplay::new(Some(0), template),
        }
    }

    pub(super) fn add_problem(&mut self, problem: String) {
        self.problem_count += 1;
        if self.problems.len() < LISTED_PROBLEMS {
            self.problems.push(problem);
        }
    }

    pub(super) fn add_note(&mut self, note: &str) {
        self.notes.insert(note.to_owned());
    }

    pub(super) fn add_key_problem(&mut self, key: &[u8], problem: &str) {
        let shown = key[..key.len().min(SHOWN_KEY_BYTES)].escape_ascii();
        self.add_problem(format!("database {}, key \"{shown}\": {problem}", self.database));
    }

    pub(super) fn show_progress(&mut self, scanned_keys: usize) -> io::Result<()> {
        self.progress.bar.inc(scanned_keys as u64);
        self.progress.report(|bar| format!("{} of {} keys", bar.position(), bar.length().unwrap_or(0)))
    }

    pub(super) fn print(&self, as_json: bool, out: &mut dyn Write) -> Result<ExitCode, CommandFailure> {
        self.progress.bar.finish_and_clear();
        if as_json {
            writeln!(out, "{}", serde_json::json!(self))?;
        } else {
            self.print_text(out)?;
        }
        Ok(ExitCode::from(u8::from(self.problem_count > 0)))
    }

    fn print_text(&self, out: &mut dyn Write) -> io::Result<()> {
        for problem in &self.problems {
            writeln!(out, "problem: {}", on_one_line(problem))?;
        }
        for note in &self.notes {
            writeln!(out, "note: {note}")?;
        }
        if let Some(check) = &self.check {
            writeln!(out, "memory: about {} on each site", bytes_for_people(check.memory_bytes))?;
            match (check.needs_home, check.home_commands.join(", ").as_str()) {
                (false, _) if !check.has_statistics => writeln!(out, "home: unknown")?,
                (false, _) => {
                    writeln!(out, "home: not needed, unless the application uses options such as SET NX")?
                }
                (true, "") => writeln!(out, "home: needed on several sites, because there are streams")?,
                (true, used) => writeln!(
                    out,
                    "home: needed on several sites (a cache may use local_conditions), because Redis has run {used}"
                )?,
            }
        }
        let (keys, problems) = (counted(self.keys, "key"), counted(self.problem_count as u64, "problem"));
        let verb = if self.check.is_some() { "checked" } else { "copied" };
        writeln!(out, "{keys} {verb} in {:.1} s, {problems}", self.progress.bar.elapsed().as_secs_f64())
    }
}
