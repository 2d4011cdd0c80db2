//! [`Loading`]: collects the lines of a load into batches, and writes them in order.

use std::collections::{BTreeSet, HashSet};

use serde::de::IgnoredAny;
use serde_json::value::{RawValue, to_raw_value};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::clock::{SystemClock, WallClock};

use super::LoadArgs;
use super::csv::CsvEntry;
use super::deadlines::FinalDeadlines;
use super::entry::{Line, StreamLine, StreamLineKind, parse, parse_stream_line};
use super::losses::LossCheck;
use super::newest_lines::NewestLines;
use super::replay::{FeedReplay, Writes};
use crate::client::{Client, tree_path, wait};
use crate::dump_marks::DumpMarks;
use crate::encoding::encoding_problem;
use crate::file_form::{CSV_ADVICE, form_of};
use crate::table::counted;
use crate::warning::warn;

/// The maximum number of lines in a batch.
const BATCH_LINES: usize = 1_000;
/// The approximate maximum size of a batch. It stays below the server's request limit, whatever the lines contain.
const BATCH_BYTES: usize = 1024 * 1024;
/// The delays, in milliseconds, between retries of a batch. They add up to about 30 seconds.
const WAITS: [u64; 7] = [100, 300, 1_000, 3_000, 6_000, 9_000, 12_000];
/// The memory for the versions of recent writes, which holds about a million. Collections may take as much again.
const REPLAY_BYTES: usize = 128 * 1024 * 1024;
/// The maximum length of the description of a wrong line, which may quote the line.
const PROBLEM_CHARS: usize = 1_000;

/// Lines that are written together. All are about keys, all about collections, or all about streams and consumers. No
/// key occurs twice, so that the keys can share a version.
#[derive(Debug, Default)]
struct LoadBatch {
    ops: Vec<Box<RawValue>>,
    /// The number of each operation's line.
    numbers: Vec<u64>,
    keys: HashSet<Vec<u8>>,
    /// Whether the lines are about collections. Their keys may repeat, and are not in `keys`.
    has_elements: bool,
    bytes: usize,
}

impl LoadBatch {
    /// Returns whether a line can be added. `key` is `None` for a line about a collection, a stream or a consumer.
    fn takes(&self, key: Option<&[u8]>, bytes: usize) -> bool {
        let fits = key.map_or(self.keys.is_empty(), |key| !self.keys.is_empty() && !self.keys.contains(key));
        self.ops.is_empty() || (fits && self.ops.len() < BATCH_LINES && self.bytes + bytes <= BATCH_BYTES)
    }

    fn add(&mut self, number: u64, key: Option<Vec<u8>>, op: Box<RawValue>) {
        self.bytes += op.get().len();
        self.keys.extend(key);
        self.numbers.push(number);
        self.ops.push(op);
    }
}

/// A load in progress.
pub(super) struct Loading<'a> {
    client: Client,
    args: &'a LoadArgs,
    /// `None` if losses are allowed, or the file was checked in advance.
    losses: Option<LossCheck<'a>>,
    replay: FeedReplay,
    /// With `--if-newer`, holds the lines until the input has ended.
    newest: Option<NewestLines>,
    has_warned: bool,
    batch: LoadBatch,
    deadlines: FinalDeadlines<'a>,
    /// The streams whose first line was read, but not their last.
    open_streams: BTreeSet<String>,
    pub(super) marks: DumpMarks,
    /// The number of the last line that was read.
    pub(super) last_line: u64,
    /// The number of lines that are durable.
    pub(super) written: u64,
    /// The number of keys that `--if-newer` has left as they were.
    pub(super) skipped: u64,
}

impl<'a> Loading<'a> {
    pub(super) fn new(
        client: Client,
        args: &'a LoadArgs,
        losses: Option<LossCheck<'a>>,
    ) -> Result<Self, CommandFailure> {
        Ok(Self {
            client,
            args,
            losses,
            replay: FeedReplay::new(REPLAY_BYTES),
            newest: args.if_newer.then(NewestLines::new).transpose().map_err(CommandFailure::usage)?,
            has_warned: false,
            batch: LoadBatch::default(),
            deadlines: FinalDeadlines::new(&args.file),
            open_streams: BTreeSet::new(),
            marks: DumpMarks::default(),
            last_line: 0,
            written: 0,
            skipped: 0,
        })
    }

    /// Returns the number of the first line that was taken but not written.
    pub(super) fn first_unwritten(&self) -> Option<u64> {
        self.batch.numbers.first().copied()
    }

    /// Adds a line to the batch. Writes the batch first if the line does not fit into it.
    pub(super) fn take(&mut self, number: u64, text: &[u8]) -> Result<(), CommandFailure> {
        self.marks.note(text);
        self.last_line = number;
        if number < self.args.from_line {
            // An earlier load has written the line, but it still decides what later ones do.
            if let Some(line) = parse(text).ok().filter(|line| line.resolved.is_none()) {
                let _written_earlier = self.writes_for(number, line);
            }
            return Ok(());
        }
        if text.trim_ascii().is_empty() {
            return Ok(());
        }
        let line = match parse(text) {
            Ok(line) if line.resolved.is_some() => return Ok(()),
            Ok(line) => line,
            Err(problem) => {
                if let Some((line, op)) = parse_stream_line(text) {
                    return self.take_stream_line(number, line, op);
                }
                let form = if number == 1 { form_of(text) } else { None };
                if form.is_none() && is_cut(text) {
                    self.send()?;
                    return Err(CommandFailure::usage(format!(
                        "line {number}: the input ends in the middle of this line, so it was cut; {}; get the \
                         complete file and {}",
                        self.outcome(),
                        self.how_to_resume(number)
                    )));
                }
                let is_text = number == 1 && !text.trim_ascii().starts_with(b"{");
                let problem = match encoding_problem(text) {
                    Some(cause) => cause.to_owned(),
                    None if is_text => format!("{problem} (if the file is CSV, {CSV_ADVICE})"),
                    None => problem,
                };
                return Err(form.map_or_else(|| self.stop_at(number, &problem), CommandFailure::usage));
            }
        };
        if line.redacted && !self.args.allow_redacted {
            let problem =
                "a sink has excluded or masked fields of it; add --allow-redacted to load such lines";
            return Err(self.stop_at(number, problem));
        }
        self.check_losses(number, |losses| losses.check_line(&line))?;
        if let Some(newest) = &mut self.newest {
            if number == 1 && line.is_change() && self.args.file.as_os_str() == "-" {
                warn("--if-newer writes nothing until its input ends, so it cannot follow a running watch");
            }
            return newest.add(number, &line).map_err(|problem| self.stop_at(number, &problem));
        }
        let writes = self.writes_for(number, line);
        let Writes { deleted_ranges, lines } = writes.map_err(|problem| self.stop_at(number, &problem))?;
        for (from, to) in &deleted_ranges {
            self.send()?;
            patiently(|| self.client.delete_range(&self.args.tree, from, to).map(drop)).map_err(
                |failure| {
                    failure
                        .with(&format!("line {number} was not completed; resume with --from-line {number}"))
                },
            )?;
        }
        self.written += u64::from(lines.is_empty());
        for line in lines {
            let is_element = line.value_type.is_some();
            let key = (!is_element).then(|| line.key_bytes());
            self.add(number, (key, is_element), to_raw_value(&line).expect("a line is plain data"))?;
        }
        Ok(())
    }

    /// Adds a row of a CSV file to the batch.
    pub(super) fn take_row(&mut self, CsvEntry { line, key, value }: CsvEntry) -> Result<(), CommandFailure> {
        self.check_losses(line, |losses| losses.check_row(&key, &value))?;
        let write = Line::set(key, value);
        self.add(line, (Some(write.key_bytes()), false), to_raw_value(&write).expect("a line is plain data"))
    }

    /// Stops at line `number` if `check` finds a loss.
    fn check_losses(
        &mut self,
        number: u64,
        check: impl FnOnce(&mut LossCheck<'a>) -> Result<(), String>,
    ) -> Result<(), CommandFailure> {
        self.losses.as_mut().map_or(Ok(()), check).map_err(|loss| self.stop_at(number, &loss))
    }

    fn writes_for(&mut self, number: u64, mut line: Line) -> Result<Writes, String> {
        if line.value_type.is_some() {
            self.deadlines.apply_to(number, &mut line);
            if self.replay.has_overflowed
                && line.is_change()
                && !std::mem::replace(&mut self.has_warned, true)
            {
                let warning = "the input has too many elements to notice every key to which sites wrote different \
                               types, so such keys may differ from the source; use dump to copy them";
                CommandFailure::usage(warning).report();
            }
        }
        let writes = self.replay.apply(number, line, SystemClock.now_millis());
        if self.replay.first_of_other_log == Some(number) && !self.args.allow_loss {
            warn(&format!(
                "line {number} comes from another log than the lines before it, such as that of another site, so their \
                 order cannot be checked and keys may get old values; put the oldest file first, or copy the tree with dump"
            ));
        }
        writes
    }

    /// Fails if the lines so far leave a key incomplete. An input that never ends is checked when it pauses.
    pub(super) fn check_pause(&self) -> Result<(), CommandFailure> {
        self.replay.incomplete_keys().map_or(Ok(()), |problem| Err(CommandFailure::usage(problem)))
    }

    fn take_stream_line(
        &mut self,
        number: u64,
        line: StreamLine,
        op: Box<RawValue>,
    ) -> Result<(), CommandFailure> {
        if self.args.keys_only {
            return Ok(());
        }
        if self.args.if_newer {
            return Err(
                self.stop_at(number, "--if-newer cannot merge streams and consumers, so add --keys-only")
            );
        }
        if line.op == StreamLineKind::StreamEnd {
            self.open_streams.remove(&line.stream);
        } else if line.op != StreamLineKind::Consumer {
            self.open_streams.insert(line.stream);
        }
        self.add(number, (None, false), op)
    }

    fn add(
        &mut self,
        number: u64,
        (key, is_element): (Option<Vec<u8>>, bool),
        op: Box<RawValue>,
    ) -> Result<(), CommandFailure> {
        if self.batch.has_elements != is_element || !self.batch.takes(key.as_deref(), op.get().len()) {
            self.send()?;
        }
        self.batch.has_elements = is_element;
        self.batch.add(number, key, op);
        Ok(())
    }

    /// Writes the earlier lines, so that the load can resume at line `number`, and returns the failure to report.
    pub(super) fn stop_at(&mut self, number: u64, problem: &str) -> CommandFailure {
        self.send().err().unwrap_or_else(|| {
            let problem: String = problem.chars().take(PROBLEM_CHARS).collect();
            CommandFailure::usage(format!(
                "line {number}: {problem}; {}; fix it and {}",
                self.outcome(),
                self.how_to_resume(number)
            ))
        })
    }

    /// Writes the lines that were taken, unless they wait for the end of the input, and says what has become of them.
    pub(super) fn stop(&mut self) -> Result<&'static str, CommandFailure> {
        self.send().map(|()| self.outcome())
    }

    /// Says what has become of the lines before a wrong one.
    fn outcome(&self) -> &'static str {
        if self.args.if_newer { "nothing was written" } else { "all earlier lines were written" }
    }

    fn how_to_resume(&self, number: u64) -> String {
        if self.args.if_newer {
            "repeat the load".to_owned()
        } else {
            format!("resume with --from-line {number}")
        }
    }

    /// Writes the last batch, and checks that the input has left nothing incomplete.
    pub(super) fn finish(&mut self) -> Result<(), CommandFailure> {
        if let Some(newest) = self.newest.take() {
            for operation in newest.into_operations().map_err(CommandFailure::usage)? {
                let (number, key, op) = operation.map_err(CommandFailure::usage)?;
                self.add(number, (Some(key), false), op)?;
            }
        }
        self.send()?;
        if self.args.from_line > self.last_line + 1 {
            return Err(CommandFailure::usage(format!(
                "nothing was written, because --from-line {} is past the end of the input, which has {}; check the \
                 number, and that the file is complete",
                self.args.from_line,
                counted(self.last_line, "line")
            )));
        }
        if let Some(problem) = self.replay.final_problem() {
            return Err(CommandFailure::usage(problem));
        }
        let Some(stream) = self.open_streams.first() else { return Ok(()) };
        Err(CommandFailure::usage(format!(
            "the input ends before the last line of the stream {stream:?}, so items may be missing; load the complete \
             dump, or delete the stream"
        )))
    }

    /// Writes the lines that were taken so far.
    pub(super) fn send(&mut self) -> Result<(), CommandFailure> {
        let batch = std::mem::take(&mut self.batch);
        self.write(&batch.ops, &batch.numbers, !batch.keys.is_empty())
    }

    /// Writes `ops` in one request, splitting it if the server finds it too large.
    fn write(
        &mut self,
        ops: &[Box<RawValue>],
        numbers: &[u64],
        has_keys: bool,
    ) -> Result<(), CommandFailure> {
        let Some(first) = numbers.first() else { return Ok(()) };
        let (resource, options) = match (self.args.if_newer, has_keys) {
            (true, _) => ("import?if_newer=true", ""),
            (false, true) => ("batch", r#""atomic":true,"#),
            (false, false) => ("import", ""),
        };
        let (path, body) = (tree_path(&self.args.tree, resource), request_body(options, ops));
        let failure = match patiently(|| self.client.post_json(&path, body.as_bytes())) {
            Ok(response) => {
                let skipped = response["skipped"].as_u64().unwrap_or(0);
                self.skipped += skipped;
                self.written += (ops.len() as u64).saturating_sub(skipped);
                return Ok(());
            }
            Err(failure) => failure,
        };
        if failure.is_too_large() && ops.len() > 1 {
            let half = ops.len() / 2;
            self.write(&ops[..half], &numbers[..half], has_keys)?;
            return self.write(&ops[half..], &numbers[half..], has_keys);
        }
        let refused = failure.operation().or(failure.is_too_large().then_some(0));
        let advice = match refused.and_then(|at| numbers.get(at)) {
            Some(line) if has_keys => {
                format!("line {line} was rejected, so its batch was not written; fix it and ")
            }
            Some(line) => format!("line {line} was rejected; "),
            None => String::new(),
        };
        Err(failure.with(&format!("{advice}{}", self.how_to_resume(*first))))
    }
}

fn request_body(options: &str, ops: &[Box<RawValue>]) -> String {
    let list = ops.iter().flat_map(|op| [",", op.get()]).skip(1);
    ["{", options, r#""ops":["#].into_iter().chain(list).chain(["]}"]).collect::<Vec<_>>().concat()
}

/// Returns whether a line is the last of the input, and only the start of a JSON value.
fn is_cut(text: &[u8]) -> bool {
    !text.ends_with(b"\n") && serde_json::from_slice::<IgnoredAny>(text).is_err_and(|error| error.is_eof())
}

/// Retries `write` while the server is busy, full or unreachable. Reports the first failure.
fn patiently<T>(mut write: impl FnMut() -> Result<T, CommandFailure>) -> Result<T, CommandFailure> {
    for (tries, millis) in WAITS.iter().enumerate() {
        match write() {
            Err(failure) if failure.is_servers() => {
                if tries == 0 {
                    failure.with("retrying for about 30 seconds").report();
                }
            }
            done => return done,
        }
        wait(*millis);
    }
    write()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_comes_again_starts_a_batch() {
        let op = || to_raw_value("an operation").expect("text");
        let mut batch = LoadBatch::default();
        assert!(batch.takes(Some(b"a"), BATCH_BYTES + 1), "a large line has a batch of its own");
        batch.add(1, Some(b"a".to_vec()), op());
        assert!(batch.takes(Some(b"b"), 10));
        assert!(!batch.takes(Some(b"a"), 10));
        assert!(!batch.takes(Some(b"b"), BATCH_BYTES + 1));
        assert!(!batch.takes(None, 10), "streams go to another endpoint");
        let mut streams = LoadBatch::default();
        streams.add(1, None, op());
        assert!(streams.takes(None, 10) && !streams.takes(Some(b"a"), 10));
    }
}
