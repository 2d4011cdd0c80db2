//! [`FeedReplay`]: turns the lines of a change feed into the writes that give the copy what the source has. Does no I/O.
//!
//! Most lines are written as they are. The exceptions come from concurrent writes on several sites, and are described
//! in [`RecentWrites`] and [`MergedKey`].

use std::collections::{BTreeMap, BTreeSet};

use tidewire_core::id::Version;
use tidewire_core::limits::MAX_KEY_BYTES;
use tidewire_core::tree::ReadPosition;
use xxhash_rust::xxh3::xxh3_64;

use super::entry::{Line, LineKind, ValueShape};
use super::merged_key::{MergedKey, OWN_ROW};
use super::recent_writes::{RecentWrite, RecentWrites};

/// The writes for one line. The ranges are deleted first.
#[derive(Default)]
pub(super) struct Writes {
    pub(super) deleted_ranges: Vec<(Vec<u8>, Vec<u8>)>,
    pub(super) lines: Vec<Line>,
}

pub(super) struct FeedReplay {
    recent: RecentWrites,
    merged: BTreeMap<Vec<u8>, MergedKey>,
    merged_bytes: usize,
    /// The limit of `merged_bytes`. `recent` has the same.
    max_bytes: usize,
    /// Whether a collection was forgotten to stay within `max_bytes`.
    pub(super) has_overflowed: bool,
    /// The keys of which the copy lacks a part.
    incomplete: BTreeSet<Vec<u8>>,
    /// The key of the previous line, if that line said that the key holds a collection.
    previous_collection: Option<Vec<u8>>,
    /// The furthest position in the source's log, with the version and the number of its line.
    furthest: Option<(ReadPosition, Option<Version>, u64)>,
    /// Whether the last change was from before that position.
    is_behind: bool,
    /// The first line that comes from another log than the changes before it.
    pub(super) first_of_other_log: Option<u64>,
}

impl FeedReplay {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            recent: RecentWrites::new(max_bytes),
            merged: BTreeMap::new(),
            merged_bytes: 0,
            max_bytes,
            has_overflowed: false,
            incomplete: BTreeSet::new(),
            previous_collection: None,
            furthest: None,
            is_behind: false,
            first_of_other_log: None,
        }
    }

    /// Returns the writes for line `number`, or the reason why it cannot be loaded.
    pub(super) fn apply(&mut self, number: u64, line: Line, now_ms: u64) -> Result<Writes, String> {
        self.follow_position(number, &line);
        let (key, previous_collection) = (line.key_bytes(), self.previous_collection.take());
        if line.op == LineKind::DeleteRange {
            return self.delete_range(&line, previous_collection.as_deref(), now_ms);
        }
        let (mut state, mut lines) = (self.take(&key), Vec::new());
        if let Some(element) = line.element_bytes() {
            let plain = self.recent.get(&key).map(|write| MergedKey::plain(write.deadline_ms));
            let mut known = state.or(plain).unwrap_or_else(MergedKey::empty);
            let row = xxh3_64(&element) | 1;
            if line.op == LineKind::Delete {
                let shape = if known.remove(row) { known.shown() } else { line.shape() };
                lines.push(line.as_delete(shape));
            } else {
                if !line.is_change() && known.shown() != line.shape() {
                    // Outside a feed, a line replaces a value of another type.
                    known = MergedKey::empty();
                    self.recent.set(&key, None);
                }
                known.set_deadline(&line, now_ms);
                known.set(row, line, &mut lines);
            }
            state = Some(known);
        } else if line.shape() != ValueShape::Plain {
            // The line is about a collection's deadline, so the key has no plain value.
            self.recent.set(&key, None);
            if let Some(known) = &mut state {
                known.remove(OWN_ROW);
                known.set_deadline(&line, now_ms);
            }
            self.previous_collection = Some(key.clone());
            lines.push(line);
        } else {
            let version = line.version().filter(|_| line.op == LineKind::Set);
            let is_duplicate = self.recent.get(&key).is_some_and(|write| Some(write.version) == version);
            self.recent
                .set(&key, version.map(|version| RecentWrite { version, deadline_ms: line.deadline() }));
            // A feed gives a delete the type of the collection if the key still has elements.
            state = state.filter(|_| line.op == LineKind::Set && line.is_change());
            match &mut state {
                Some(known) => {
                    if line.is_counter && known.shown() != ValueShape::Plain {
                        // A counter shares its deadline with the collection that hides it.
                        known.set_deadline(&line, now_ms);
                        lines.push(line.as_deadline(known.shown()));
                    } else if !is_duplicate {
                        known.note_plain_line();
                    }
                    known.set(OWN_ROW, line, &mut lines);
                }
                None => lines.push(line),
            }
        }
        if let Some(known) = state {
            self.put_back(key, known, now_ms, &mut lines);
        }
        Ok(Writes { deleted_ranges: Vec::new(), lines })
    }

    fn take(&mut self, key: &[u8]) -> Option<MergedKey> {
        let known = self.merged.remove(key)?;
        self.merged_bytes -= key.len() + known.bytes();
        self.incomplete.remove(key);
        Some(known)
    }

    fn put_back(&mut self, key: Vec<u8>, mut known: MergedKey, now_ms: u64, lines: &mut Vec<Line>) {
        known.reveal(now_ms, lines);
        let bytes = key.len() + known.bytes();
        if known.is_incomplete() {
            self.incomplete.insert(key.clone());
        } else if known.is_settled() {
            return;
        } else if self.merged_bytes + bytes > self.max_bytes {
            self.has_overflowed = true;
            return;
        }
        self.merged_bytes += bytes;
        self.merged.insert(key, known);
    }

    fn delete_range(
        &mut self,
        line: &Line,
        previous_collection: Option<&[u8]>,
        now_ms: u64,
    ) -> Result<Writes, String> {
        let (mut from, to) = line.range()?;
        let mut writes = Writes::default();
        if from >= to {
            // The server decides what such a range means.
            writes.deleted_ranges.push((from, to));
            return Ok(writes);
        }
        // Between snapshot rows, a range stands for keys that the source does not have, whatever their version.
        let version = line.version().filter(|_| line.has_dot());
        let spared = self.recent.delete_range(&from, &to, version).ok_or(
            "this range delete spares newer writes, and too many of them precede it to tell which; copy the tree \
             with dump instead, or remove the line's version to delete the whole range",
        )?;
        let within = self.merged.range(from.clone()..to.clone()).map(|(key, _)| key);
        let removed: Vec<_> = within.filter(|key| spared.binary_search(key).is_err()).cloned().collect();
        for key in removed {
            self.take(&key);
        }
        // Such a range can also start between a key and its elements. Those that remain follow as rows.
        if let Some(key) = from.strip_suffix(&[0]).filter(|_| line.is_change() && !line.has_dot()) {
            let known = self.take(key);
            if known.is_some() || previous_collection == Some(key) {
                writes.lines.push(Line::delete(key));
            }
            if let Some(mut known) = known {
                known.remove_elements();
                self.put_back(key.to_vec(), known, now_ms, &mut writes.lines);
            }
        }
        for key in spared {
            let next = key_after(&key).unwrap_or_else(|| to.clone());
            writes.deleted_ranges.push((std::mem::replace(&mut from, next), key));
        }
        writes.deleted_ranges.push((from, to));
        writes.deleted_ranges.retain(|(from, to)| from < to);
        Ok(writes)
    }

    fn follow_position(&mut self, number: u64, line: &Line) {
        let Some(position) = line.position().filter(|_| line.has_dot()) else { return };
        let is_other_log = self.furthest.as_ref().is_some_and(|(furthest, ..)| {
            // A position within snapshot rows reaches no other, even in the same log.
            let has_rows = furthest.is_within_rows() || position.is_within_rows();
            !(has_rows || furthest.reaches(&position) || position.reaches(furthest))
        });
        self.first_of_other_log = self.first_of_other_log.or(is_other_log.then_some(number));
        // After a restore, the log continues at earlier positions, but with newer writes.
        let is_before = |(furthest, version, _): &(ReadPosition, Option<Version>, u64)| {
            furthest.reaches(&position) && !position.reaches(furthest) && line.version() <= *version
        };
        self.is_behind = self.furthest.as_ref().is_some_and(is_before);
        if !self.is_behind {
            self.furthest = Some((position, line.version(), number));
        }
    }

    /// Describes the keys of which the copy lacks a part, if there are any.
    pub(super) fn incomplete_keys(&self) -> Option<String> {
        let (first, others) = (self.incomplete.first()?.escape_ascii(), self.incomplete.len() - 1);
        let others = if others > 0 { format!(" and {others} more") } else { String::new() };
        Some(format!(
            "the copy lacks a part of the key \"{first}\"{others}, or may lack its deadline, because a deadline was \
             extended after it had passed here, or sites wrote different types to the key; copy the tree with dump. \
             For extended deadlines, it also helps to load all of the input from one file"
        ))
    }

    /// Describes why the copy may differ from the source if the input ends here.
    pub(super) fn final_problem(&self) -> Option<String> {
        if let Some((.., number)) = self.furthest.as_ref().filter(|_| self.is_behind) {
            return Some(format!(
                "the input ends with changes that are older than line {number}, so keys may have old values; put the \
                 oldest file first, or wait until the sink has caught up, and load it again"
            ));
        }
        self.incomplete_keys().or_else(|| {
            let (key, _) = self.merged.iter().find(|(_, known)| known.hides_snapshot_row())?;
            Some(format!(
                "the input has several types for the key \"{}\" and does not show which is current; copy the tree \
                 with dump",
                key.escape_ascii()
            ))
        })
    }
}

/// Returns the smallest valid key above `key`, if there is one.
fn key_after(key: &[u8]) -> Option<Vec<u8>> {
    if key.len() < MAX_KEY_BYTES {
        return Some([key, &[0]].concat());
    }
    let last = key.iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&key[..last], &[key[last] + 1]].concat())
}
