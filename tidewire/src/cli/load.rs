//! The `load` command: imports a JSON lines file into a tree. Each batch is durable before the next one is sent.
//!
//! If a line fails, the command prints its number, and `--from-line` resumes from there. Loading a line twice has the
//! same result as loading it once. The output of `dump`, `scan --json` and `watch`, and the files of a JSON lines sink,
//! can be loaded: deletes keep their order among the writes, and values keep their expiry times.

use std::collections::HashSet;
use std::io::{BufRead, IsTerminal, Read, Write};
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::CommandFailure;
use super::client::{Client, Connection, tree_path, wait};
use super::data::decoded;
use super::file_form::{BYTE_ORDER_MARK, form_of};
use super::input::open;
use super::printable::on_one_line;

/// The maximum number of lines in a batch.
const BATCH_LINES: usize = 1_000;
/// The approximate maximum size of a batch. It stays below the server's request limit, whatever the lines contain.
const BATCH_BYTES: usize = 1024 * 1024;
/// The maximum length of a line: enough for a 16 MiB record in which every byte is escaped as six.
const LINE_BYTES: u64 = 100 * 1024 * 1024;
/// The delays, in milliseconds, between retries of a batch. They add up to about 30 seconds.
const WAITS: [u64; 7] = [100, 300, 1_000, 3_000, 6_000, 9_000, 12_000];
/// The interval between progress lines when stderr is not a terminal.
const REPORT: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct LoadArgs {
    /// The tree
    tree: String,
    /// The input file, or - for standard input, optionally compressed with gzip or zstd. It has lines like
    /// {"key":"k","value":"v"}, or the output of dump, scan --json or watch. Use key_base64 and value_base64 for binary
    /// data
    file: PathBuf,
    /// Start at this line, counting from 1; an interrupted load prints the number to use
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    from_line: u64,
    #[command(flatten)]
    connection: Connection,
}

/// The operation of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum LineKind {
    #[default]
    Set,
    Delete,
    DeleteRange,
}

/// One input line, which serializes as one operation of a batch. Fields that describe the source tree are ignored.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
struct Line {
    op: LineKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    /// A string, or the source text of any other JSON value.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "text_of")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    /// Passed on unchanged. The server validates it.
    #[serde(skip_serializing_if = "Option::is_none")]
    deadline_ms: Option<Value>,
    #[serde(skip_serializing)]
    end_key: Option<String>,
    #[serde(skip_serializing)]
    end_key_base64: Option<String>,
    /// Present if the line is a resolved marker rather than a change.
    #[serde(skip_serializing)]
    resolved: Option<IgnoredAny>,
    #[serde(rename = "tree", skip_serializing)]
    _tree: IgnoredAny,
    #[serde(rename = "version", skip_serializing)]
    _version: IgnoredAny,
    #[serde(rename = "hlc_ms", skip_serializing)]
    _hlc_ms: IgnoredAny,
    #[serde(rename = "origin", skip_serializing)]
    _origin: IgnoredAny,
    #[serde(rename = "dot", skip_serializing)]
    _dot: IgnoredAny,
    #[serde(rename = "cursor", skip_serializing)]
    _cursor: IgnoredAny,
    #[serde(rename = "tx", skip_serializing)]
    _tx: IgnoredAny,
}

fn text_of<'de, D: Deserializer<'de>>(field: D) -> Result<Option<String>, D::Error> {
    let json = Option::<Box<RawValue>>::deserialize(field)?;
    let text = |json: Box<RawValue>| match json.get() {
        text if text.starts_with('"') => serde_json::from_str(text).map_err(D::Error::custom),
        other => Ok(other.to_owned()),
    };
    json.map(text).transpose()
}

/// Lines that are written together. No key occurs twice, so that they can share a version.
#[derive(Debug, Default)]
struct LoadBatch {
    ops: Vec<Line>,
    /// The number of each operation's line.
    numbers: Vec<u64>,
    keys: HashSet<Vec<u8>>,
    bytes: usize,
}

impl LoadBatch {
    fn takes(&self, key: &[u8], bytes: usize) -> bool {
        self.ops.is_empty()
            || (self.ops.len() < BATCH_LINES && self.bytes + bytes <= BATCH_BYTES && !self.keys.contains(key))
    }

    fn add(&mut self, number: u64, key: Vec<u8>, line: Line, bytes: usize) {
        self.bytes += bytes;
        self.keys.insert(key);
        self.numbers.push(number);
        self.ops.push(line);
    }
}

/// The progress display of a load.
struct Progress {
    bar: ProgressBar,
    terminal: bool,
    reported: Duration,
}

impl Progress {
    fn new(bytes: Option<u64>) -> Self {
        let terminal = std::io::stderr().is_terminal();
        let bar = match bytes {
            Some(bytes) => ProgressBar::new(bytes),
            None => ProgressBar::no_length(),
        };
        let shape = if bytes.is_some() {
            "{bar:32} {percent:>3}%  {binary_bytes}/{binary_total_bytes}  {msg}  {eta} left"
        } else {
            "{spinner} {binary_bytes}  {msg}  {elapsed}"
        };
        bar.set_style(ProgressStyle::with_template(shape).expect("the template is one of two above"));
        if !terminal {
            bar.set_draw_target(ProgressDrawTarget::hidden());
        }
        Self { bar, terminal, reported: Duration::ZERO }
    }

    fn show(&mut self, bytes: u64, lines: u64, next: u64) -> Result<(), CommandFailure> {
        self.bar.set_position(bytes);
        let seconds = self.bar.elapsed().as_secs_f64().max(0.001);
        self.bar.set_message(format!("{lines} lines, {:.0}/s", lines as f64 / seconds));
        if !self.terminal && self.bar.elapsed() >= self.reported + REPORT {
            self.reported = self.bar.elapsed();
            let share = self.bar.length().filter(|length| *length > 0).map(|length| bytes * 100 / length);
            let share = share.map_or_else(String::new, |share| format!("{share} %, "));
            writeln!(std::io::stderr(), "tidewire: {share}{lines} lines written, next is line {next}")?;
        }
        Ok(())
    }
}

pub(crate) fn load(args: &LoadArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (mut input, length) = open(&args.file).map_err(|error| unreadable(&args.file, &error))?;
    let mut progress = Progress::new(length);
    let mut loading = Loading {
        client: Client::new(&args.connection)?,
        tree: &args.tree,
        batch: LoadBatch::default(),
        written: 0,
    };
    let (mut text, mut number, mut read) = (Vec::new(), 0_u64, 0_u64);
    loop {
        text.clear();
        let mut line = (&mut input).take(LINE_BYTES);
        number += 1;
        let bytes = match line.read_until(b'\n', &mut text) {
            Ok(bytes) => bytes,
            Err(error) => {
                loading.send()?;
                return Err(stopped(number, &format!("it cannot be read: {error}")));
            }
        };
        if bytes as u64 == LINE_BYTES {
            loading.send()?;
            return Err(stopped(number, &"it is longer than the maximum record size"));
        }
        read += bytes as u64;
        if bytes == 0 {
            break;
        }
        let mut line = &text[..];
        if number == 1 {
            line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
        }
        if number >= args.from_line && !line.trim_ascii().is_empty() && loading.take(number, line)? {
            progress.show(read, loading.written, number)?;
        }
    }
    loading.send()?;
    progress.bar.finish_and_clear();
    let (written, seconds) = (loading.written, progress.bar.elapsed().as_secs_f64());
    if args.connection.json {
        writeln!(out, "{}", json!({"lines": written, "seconds": seconds}))?;
    } else {
        writeln!(out, "{written} lines written to {} in {seconds:.1} s", on_one_line(&args.tree))?;
    }
    Ok(())
}

/// A load in progress.
struct Loading<'a> {
    client: Client,
    tree: &'a str,
    batch: LoadBatch,
    /// The number of lines that are durable.
    written: u64,
}

impl Loading<'_> {
    /// Adds a line to the batch. Returns whether that caused a write.
    fn take(&mut self, number: u64, text: &[u8]) -> Result<bool, CommandFailure> {
        let line = match parse(text) {
            Ok(line) if line.resolved.is_some() => return Ok(false),
            Ok(line) => line,
            Err(what) => {
                // Write the earlier lines, so that the load can resume at this one.
                self.send()?;
                let form = if number == 1 { form_of(text) } else { None };
                return Err(form.map_or_else(|| stopped(number, &what), CommandFailure::usage));
            }
        };
        if line.op == LineKind::DeleteRange {
            self.send()?;
            self.delete_range(&line).map_err(|failure| {
                failure.with(&format!("line {number} was not completed; resume with --from-line {number}"))
            })?;
            self.written += 1;
            return Ok(true);
        }
        // Invalid base64 is passed on. The server rejects it and names the operation.
        let encoded = |text: &String| STANDARD.decode(text).unwrap_or_else(|_| text.clone().into_bytes());
        let plain = line.key.clone().map(String::into_bytes);
        let key = plain.or_else(|| line.key_base64.as_ref().map(encoded)).unwrap_or_default();
        let full = !self.batch.takes(&key, text.len());
        if full {
            self.send()?;
        }
        self.batch.add(number, key, line, text.len());
        Ok(full)
    }

    fn delete_range(&self, line: &Line) -> Result<(), CommandFailure> {
        let from = decoded(&self.client, line.key.clone(), line.key_base64.clone())?;
        let to = decoded(&self.client, line.end_key.clone(), line.end_key_base64.clone())?;
        patiently(|| self.client.delete_range(self.tree, &from, &to).map(drop))
    }

    fn send(&mut self) -> Result<(), CommandFailure> {
        let batch = std::mem::take(&mut self.batch);
        self.write(&batch.ops, &batch.numbers)
    }

    /// Writes `lines` as one batch, splitting it if the server finds it too large.
    fn write(&mut self, lines: &[Line], numbers: &[u64]) -> Result<(), CommandFailure> {
        let Some(first) = numbers.first() else { return Ok(()) };
        let body = json!({"atomic": true, "ops": lines}).to_string();
        let path = tree_path(self.tree, "batch");
        let Err(failure) = patiently(|| self.client.post_json(&path, body.as_bytes()).map(drop)) else {
            self.written += lines.len() as u64;
            return Ok(());
        };
        if failure.is_too_large() && lines.len() > 1 {
            let half = lines.len() / 2;
            self.write(&lines[..half], &numbers[..half])?;
            return self.write(&lines[half..], &numbers[half..]);
        }
        let refused = refused_operation(&failure.to_string()).or(failure.is_too_large().then_some(0));
        Err(match refused.and_then(|at| numbers.get(at)) {
            Some(line) => failure.with(&format!(
                "line {line} was rejected, so its batch was not written; fix it and resume with --from-line {first}"
            )),
            None => failure.with(&format!("resume with --from-line {first}")),
        })
    }
}

fn unreadable(file: &std::path::Path, error: &std::io::Error) -> CommandFailure {
    CommandFailure::usage(format!("{}: cannot be read: {error}", file.display()))
}

fn parse(text: &[u8]) -> Result<Line, String> {
    // Serde would read an array as the fields in order, which is never intended.
    if text.trim_ascii_start().starts_with(b"[") {
        return Err("each line must be an object, such as {\"key\":\"k\",\"value\":\"v\"}".to_owned());
    }
    let mut line: Line = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    if line.value_base64.is_some() {
        // A scan returns a text value in both forms.
        line.value = None;
    }
    let values = usize::from(line.value.is_some()) + usize::from(line.value_base64.is_some());
    let ends = usize::from(line.end_key.is_some()) + usize::from(line.end_key_base64.is_some());
    let wrong = match line.op {
        _ if line.resolved.is_some() => return Ok(line),
        _ if line.key.is_some() == line.key_base64.is_some() => "it needs exactly one of key and key_base64",
        LineKind::Set if values != 1 => "it needs exactly one of value and value_base64",
        LineKind::Delete | LineKind::DeleteRange if values > 0 => "a delete must not have a value",
        LineKind::DeleteRange if ends != 1 => "it needs exactly one of end_key and end_key_base64",
        LineKind::Set | LineKind::Delete if ends > 0 => "only a delete_range can have an end_key",
        _ => return Ok(line),
    };
    Err(wrong.to_owned())
}

fn stopped(line: u64, what: &dyn std::fmt::Display) -> CommandFailure {
    CommandFailure::usage(format!(
        "line {line}: {what}; all earlier lines were written; fix it and resume with --from-line {line}"
    ))
}

/// Retries `write` while the server is busy, full or unreachable. Reports the first failure.
fn patiently(mut write: impl FnMut() -> Result<(), CommandFailure>) -> Result<(), CommandFailure> {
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

/// Returns the index of the operation that an error message names as `ops[N]`.
fn refused_operation(message: &str) -> Option<usize> {
    let (_, rest) = message.split_once("ops[")?;
    rest.split_once(']')?.0.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_one_key_and_one_value() {
        for good in [
            r#"{"key":"k","value":""}"#,
            r#"{"key_base64":"/w==","value_base64":"/w=="} "#,
            r#"{"key":"k","value":"v","value_base64":"dg=="}"#,
            r#"{"key":"k","value_base64":"","version":"1@a","deadline_ms":"5"}"#,
            r#"{"tree":"t","key":"k","op":"delete","version":"1@a","hlc_ms":1,"origin":"a","dot":"a/0/0","tx":{"id":"1@a","total":2,"index":1},"cursor":"c"}"#,
            r#"{"key":"k","end_key_base64":"/w==","op":"delete_range"}"#,
            r#"{"cursor":"c","resolved":{"a":"1"}}"#,
        ] {
            parse(good.as_bytes()).expect(good);
        }
        for bad in [
            "",
            "{}",
            r#"{"key":"k"}"#,
            r#"{"value":"v"}"#,
            r#"{"key":"k","key_base64":"aw==","value":"v"}"#,
            r#"{"key":"k","value":"v","vlaue":"v"}"#,
            r#"{"key":"k","op":"delete","value":""}"#,
            r#"{"key":"k","op":"delete_range"}"#,
            r#"{"key":"k","value":"v","end_key":"l"}"#,
            r#"{"key":"k","op":"rename"}"#,
            r#"{"error":{"kind":"conflict","message":"gone"}}"#,
            r#"["k","v"]"#,
            r#"["set","k",null,"v"]"#,
        ] {
            parse(bad.as_bytes()).expect_err(bad);
        }
    }

    #[test]
    fn a_value_that_is_no_text_stays_json_as_it_is_written() {
        for (written, value) in [
            (r#""a\"b""#, "a\"b"),
            (r#"{ "b":1.50, "a":[null] }"#, r#"{ "b":1.50, "a":[null] }"#),
            ("12345678901234567890123", "12345678901234567890123"),
            ("true", "true"),
        ] {
            let line = parse(format!("{{\"key\":\"k\",\"value\":{written}}}").as_bytes()).expect(written);
            assert_eq!(line.value.as_deref(), Some(value));
        }
        parse(br#"{"key":"k","value":null}"#).expect_err("it may mean a delete");
    }

    #[test]
    fn a_key_that_comes_again_starts_a_batch() {
        let key = |text: &str| text.as_bytes().to_vec();
        let mut batch = LoadBatch::default();
        assert!(batch.takes(&key("a"), BATCH_BYTES + 1), "a large line has a batch of its own");
        batch.add(1, key("a"), parse(br#"{"key":"a","value":""}"#).expect("fine"), 22);
        assert!(batch.takes(&key("b"), 10));
        assert!(!batch.takes(&key("a"), 10));
        assert!(!batch.takes(&key("b"), BATCH_BYTES + 1));
    }

    #[test]
    fn the_refused_operation_is_found_in_the_answer() {
        assert_eq!(refused_operation("http://h: ops[17]: a key has at least one byte"), Some(17));
        assert_eq!(refused_operation("the disk is full"), None);
    }
}
