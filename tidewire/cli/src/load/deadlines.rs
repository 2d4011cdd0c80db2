//! [`FinalDeadlines`]: looks ahead in the input file for the deadline that each collection ends up with.
//!
//! A change feed may add an element under a deadline that has passed by now, and extend that deadline many lines later
//! without repeating the element. Applying the first deadline would drop the element, so the earlier lines get the last
//! deadline instead. This cannot revive an expired element, because the feed has a delete for it.

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use serde_json::value::to_raw_value;
use tidewire_cluster::terminal::CommandFailure;

use super::LINE_BYTES;
use super::entry::{Line, millis, parse};
use crate::encoding::open_text;
use crate::input::can_be_read_twice;
use crate::lines::{Lines, NextLine};

/// The maximum number of collections whose last deadline is kept in memory.
const MAX_COLLECTIONS: usize = 1_000_000;

/// The last line that changes the deadline of a collection.
struct DeadlineChange {
    number: u64,
    deadline_ms: Option<u64>,
}

/// The last deadline of each collection in a file. The file is read a second time only once a collection has a deadline.
pub(super) struct FinalDeadlines<'a> {
    /// The input file, until it has been searched.
    file: Option<&'a Path>,
    changes: HashMap<Vec<u8>, DeadlineChange>,
}

impl<'a> FinalDeadlines<'a> {
    pub(super) fn new(file: &'a Path) -> Self {
        Self { file: Some(file), changes: HashMap::new() }
    }

    /// Replaces the deadline in line `number`, which is about a collection, if a later line changes that deadline.
    pub(super) fn apply_to(&mut self, number: u64, line: &mut Line) {
        let field = if line.has_element() { &line.collection_deadline_ms } else { &line.deadline_ms };
        if field.as_deref().and_then(millis).is_none() {
            return;
        }
        if let Some(file) = self.file.take().filter(|file| can_be_read_twice(file)) {
            self.search(file, number + 1);
        }
        let Some(last) = self.changes.get(&line.key_bytes()).filter(|last| last.number > number) else {
            return;
        };
        let field = if line.has_element() { &mut line.collection_deadline_ms } else { &mut line.deadline_ms };
        *field = last.deadline_ms.map(|at| to_raw_value(&at).expect("a number is plain data"));
    }

    /// Collects the changes of deadlines from `first_line` on. Errors are left to the load, which reads the same lines.
    fn search(&mut self, file: &Path, first_line: u64) {
        let Ok((input, _)) = open_text(file, None) else { return };
        let (mut lines, mut is_complete) = (Lines::new(input, first_line, LINE_BYTES), true);
        loop {
            let (number, parsed) = match lines.next(Duration::MAX) {
                Ok((number, NextLine::Line(text))) => (number, parse(text)),
                Ok((_, NextLine::Pending)) => continue,
                Ok((_, NextLine::End | NextLine::TooLong(_))) | Err(_) => break,
            };
            let Some(line) = parsed.ok().filter(|line| line.value_type.is_some() && !line.has_element())
            else {
                continue;
            };
            let field = line.deadline_ms.as_deref().or(line.collection_deadline_ms.as_deref());
            let (key, deadline_ms) = (line.key_bytes(), field.and_then(millis));
            if self.changes.len() >= MAX_COLLECTIONS && !self.changes.contains_key(&key) {
                is_complete = false;
            } else if field.is_none() || deadline_ms.is_some() {
                self.changes.insert(key, DeadlineChange { number, deadline_ms });
            }
        }
        if !is_complete {
            let warning = format!(
                "the input changes the deadlines of more than {MAX_COLLECTIONS} collections, so some may be dropped \
                 although a later line extends their deadline; use dump to copy them"
            );
            CommandFailure::usage(warning).report();
        }
    }
}
