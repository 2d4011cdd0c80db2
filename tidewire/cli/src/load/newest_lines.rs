//! [`NewestLines`]: reduces the input of `load --if-newer` to the newest line of each key.
//!
//! A loaded value gets a new version, which is higher than any in the input. If an older line of a key were written
//! first, the newer one would lose to it. So the whole input is read before anything is written.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};

use serde::Serialize;
use serde_json::value::RawValue;
use tidewire_core::id::Version;

use super::entry::{Line, LineKind};

/// The number of a line, its key, and the operation to send for it.
type NumberedOperation = (u64, Vec<u8>, Box<RawValue>);

#[derive(Serialize)]
struct VersionedLine<'a> {
    #[serde(flatten)]
    line: &'a Line,
    version: Version,
}

/// Holds the keys in memory, and the operations in a temporary file.
pub(super) struct NewestLines {
    newest: HashMap<Vec<u8>, StoredLine>,
    file: BufWriter<File>,
    stored: usize,
}

struct StoredLine {
    version: Version,
    /// The number of the line in the input.
    number: u64,
    /// The index of its operation in the temporary file.
    index: usize,
}

impl NewestLines {
    pub(super) fn new() -> Result<Self, String> {
        let file = BufWriter::new(tempfile::tempfile().map_err(file_problem)?);
        Ok(Self { newest: HashMap::new(), file, stored: 0 })
    }

    /// Adds a line, or says why it cannot be merged. Of two lines with the same key and version, the later one counts.
    pub(super) fn add(&mut self, number: u64, line: &Line) -> Result<(), String> {
        if line.is_counter || line.value_type.is_some() {
            return Err(
                "--if-newer merges only plain values, so remove the lines of counters and collections"
                    .to_owned(),
            );
        }
        if line.op == LineKind::DeleteRange {
            return Err(
                "--if-newer cannot merge a range delete, so use a dump that was taken after it".to_owned()
            );
        }
        let version =
            line.version().ok_or("--if-newer needs a valid version in each line, as dump writes it")?;
        let key = line.key_bytes();
        if self.newest.get(&key).is_none_or(|known| known.version <= version) {
            serde_json::to_writer(&mut self.file, &VersionedLine { line, version }).map_err(file_problem)?;
            self.file.write_all(b"\n").map_err(file_problem)?;
            self.newest.insert(key, StoredLine { version, number, index: self.stored });
            self.stored += 1;
        }
        Ok(())
    }

    /// Returns the newest operation of each key, in the order of the input.
    pub(super) fn into_operations(
        self,
    ) -> Result<impl Iterator<Item = Result<NumberedOperation, String>>, String> {
        let mut file = self.file.into_inner().map_err(file_problem)?;
        file.rewind().map_err(file_problem)?;
        let mut stored = BufReader::new(file).lines();
        let mut newest: Vec<_> = self.newest.into_iter().collect();
        newest.sort_unstable_by_key(|(_, line)| line.index);
        let mut next = 0;
        Ok(newest.into_iter().map(move |(key, line)| {
            let mut text = String::new();
            while next <= line.index {
                text = stored
                    .next()
                    .unwrap_or(Err(io::ErrorKind::UnexpectedEof.into()))
                    .map_err(file_problem)?;
                next += 1;
            }
            Ok((line.number, key, RawValue::from_string(text).map_err(file_problem)?))
        }))
    }
}

fn file_problem(error: impl std::fmt::Display) -> String {
    format!("cannot keep the input in a temporary file: {error}; set TMPDIR to a directory with room for it")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::entry::parse;
    use super::*;

    fn merged(lines: &[&str]) -> Result<Vec<(u64, Value)>, String> {
        let mut newest = NewestLines::new()?;
        for (number, line) in (1..).zip(lines) {
            newest.add(number, &parse(line.as_bytes())?)?;
        }
        let parsed =
            |(number, _, op): NumberedOperation| (number, serde_json::from_str(op.get()).expect("JSON"));
        newest.into_operations()?.map(|operation| operation.map(parsed)).collect()
    }

    #[test]
    fn the_newest_line_of_a_key_wins_in_any_order() {
        let mut lines = [
            r#"{"key":"k","value":"old","version":"9@a"}"#,
            r#"{"key_base64":"aw==","value":"two\nlines","version":"11@origin 1f","deadline_ms":"5"}"#,
            r#"{"key":"k","op":"delete","version":"10@a"}"#,
        ];
        let version = "v1-000000000000000b-000000000000001f";
        let newest = json!({"op": "set", "key_base64": "aw==", "value": "two\nlines", "deadline_ms": "5", "version": version});
        for number in [2, 1, 3] {
            assert_eq!(merged(&lines), Ok(vec![(number, newest.clone())]));
            lines.rotate_left(1);
        }
    }

    #[test]
    fn lines_that_cannot_be_merged_are_refused() {
        for (line, reason) in [
            (r#"{"key":"k","value":"v"}"#, "valid version"),
            (r#"{"key":"k","value":"v","version":7}"#, "valid version"),
            (r#"{"key":"k","value":"7","type":"counter","version":"1@a"}"#, "only plain values"),
            (r#"{"key":"k","type":"set","element":"red"}"#, "only plain values"),
            (r#"{"key":"k","end_key":"l","op":"delete_range","version":"1@a"}"#, "range delete"),
        ] {
            assert!(merged(&[line]).expect_err(line).contains(reason), "{line}");
        }
    }
}
