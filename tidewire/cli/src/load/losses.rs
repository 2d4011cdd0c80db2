//! [`LossCheck`]: finds the input that `load` accepts only with `--allow-loss`.
//!
//! A file is checked before anything is written. A pipe can be checked only while it is loaded.

use std::collections::HashMap;
use std::io::Read;
use std::time::Duration;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::csv::CsvEntries;
use super::entry::{Line, LineKind, parse};
use super::{LINE_BYTES, LoadArgs};
use crate::dump_marks::DumpMarks;
use crate::encoding::open_text;
use crate::lines::{Lines, NextLine};

pub(super) const NO_END: &str = "the input has the first line of a dump but not its last, so the dump lacks its end; \
                                 load a complete dump, or add --allow-loss if you have filtered or split it on purpose";

pub(super) struct LossCheck<'a> {
    args: &'a LoadArgs,
    /// The tree that the lines come from, once one of them has named it.
    source_tree: Option<String>,
    /// The hash of the value that each key or element has got, by the hash of its name.
    values: HashMap<u64, u64>,
}

impl<'a> LossCheck<'a> {
    pub(super) fn new(args: &'a LoadArgs) -> Self {
        Self { args, source_tree: None, values: HashMap::new() }
    }

    /// Describes the loss that a line would cause after the earlier ones.
    pub(super) fn check_line(&mut self, line: &Line) -> Result<(), String> {
        // That option exists to merge trees, and chooses among the lines of a key by their versions.
        if self.args.if_newer {
            return Ok(());
        }
        if let Some(tree) = line.tree.as_deref() {
            let first = self.source_tree.get_or_insert_with(|| tree.to_owned());
            if first != tree {
                return Err(format!(
                    "it belongs to the tree {tree:?}, and earlier lines to {first:?}; load each tree by itself, or add \
                     --allow-loss to merge them"
                ));
            }
        }
        // The lines of a feed are meant to replace each other, and a collection's own line only sets its deadline.
        if line.is_change() || line.tree.is_some() || (line.value_type.is_some() && !line.has_element()) {
            return Ok(());
        }
        let key = line.key_bytes();
        let name = line
            .element_bytes()
            .map_or_else(|| xxh3_64(&key), |element| xxh3_64_with_seed(&element, xxh3_64(&key)));
        match line.op {
            LineKind::Set => return self.check_write(&key, name, &line.value_bytes()),
            LineKind::Delete => _ = self.values.remove(&name),
            // Hashes cannot tell which keys were in the range.
            LineKind::DeleteRange => self.values.clear(),
        }
        Ok(())
    }

    /// Like [`check_line`](Self::check_line), for a row of a CSV file.
    pub(super) fn check_row(&mut self, key: &str, value: &str) -> Result<(), String> {
        self.check_write(key.as_bytes(), xxh3_64(key.as_bytes()), value.as_bytes())
    }

    fn check_write(&mut self, key: &[u8], name: u64, value: &[u8]) -> Result<(), String> {
        let value = xxh3_64(value);
        if self.values.insert(name, value).is_none_or(|earlier| earlier == value) {
            return Ok(());
        }
        Err(format!(
            "it repeats the key {:?} with another value; make the keys unique, or add --allow-loss to keep the last \
             value of each",
            String::from_utf8_lossy(key)
        ))
    }

    /// Checks the whole input file. Lines that cannot be read or parsed are left to the load, which reports them.
    pub(super) fn read_file(self) -> Result<(), String> {
        let Ok((input, _)) = open_text(&self.args.file, self.args.csv.encoding) else { return Ok(()) };
        if self.args.csv.key_column.is_empty() { self.read_json_lines(input) } else { self.read_csv(input) }
    }

    fn read_json_lines(mut self, input: impl Read + Send + 'static) -> Result<(), String> {
        let (mut lines, mut marks) = (Lines::new(input, 1, LINE_BYTES), DumpMarks::default());
        loop {
            match lines.next(Duration::MAX) {
                Ok((number, NextLine::Line(text))) => {
                    marks.note(text);
                    let line = parse(text).ok();
                    if let Some(line) =
                        line.filter(|line| number >= self.args.from_line && line.resolved.is_none())
                    {
                        self.check_line(&line).map_err(|loss| format!("line {number}: {loss}"))?;
                    }
                }
                Ok((_, NextLine::Pending)) => {}
                Ok((_, NextLine::TooLong(_))) => return Ok(()),
                Ok((_, NextLine::End)) | Err(_) => {
                    return if marks.lacks_end() { Err(NO_END.to_owned()) } else { Ok(()) };
                }
            }
        }
    }

    fn read_csv(mut self, input: impl Read) -> Result<(), String> {
        let Ok(mut entries) = CsvEntries::open(input, &self.args.csv) else { return Ok(()) };
        while let Ok(Some(entry)) = entries.next(self.args.from_line) {
            self.check_row(&entry.key, &entry.value)
                .map_err(|loss| format!("line {}: {loss}", entry.line))?;
        }
        Ok(())
    }
}
