//! [`MergedKey`]: what the input has said so far about a key that holds a collection. Does no I/O.
//!
//! If two sites concurrently write different types to one key, the source keeps both and shows one. Its feed has the
//! lines of both, but a write to the copy replaces any other type. So the lines of a hidden type are held back until
//! they are deleted or become visible. For example, with a map and a set:
//!
//! | Line | Written to the copy |
//! |---|---|
//! | Set the field `a` | The field |
//! | Add the member `x` | Nothing, because the map hides the set |
//! | Delete the field `a` | The delete, and then the member `x` |

use std::collections::{BTreeMap, HashSet};

use serde_json::value::to_raw_value;

use super::entry::{Line, ValueShape};

/// Identifies an element by a hash of its name, so that the memory does not depend on the name.
pub(super) type RowId = u64;
/// The row of the key's own plain value or counter.
pub(super) const OWN_ROW: RowId = 0;

pub(super) struct MergedKey {
    shown: ValueShape,
    /// The rows of the type that is shown.
    visible: HashSet<RowId>,
    /// Those of them that the copy lacks, because they were replaced or expired there.
    missing: HashSet<RowId>,
    /// The rows of other types, with their line unless it was written already.
    hidden: BTreeMap<(ValueShape, RowId), Option<Box<Line>>>,
    collection_deadline_ms: Option<u64>,
    plain_deadline_ms: Option<u64>,
    /// Whether the collection's deadline may have changed without a line that says so.
    is_deadline_unknown: bool,
}

impl MergedKey {
    pub(super) fn empty() -> Self {
        Self {
            shown: ValueShape::Plain,
            visible: HashSet::new(),
            missing: HashSet::new(),
            hidden: BTreeMap::new(),
            collection_deadline_ms: None,
            plain_deadline_ms: None,
            is_deadline_unknown: false,
        }
    }

    /// Returns a key that holds a plain value in the copy.
    pub(super) fn plain(deadline_ms: Option<u64>) -> Self {
        Self { visible: [OWN_ROW].into(), plain_deadline_ms: deadline_ms, ..Self::empty() }
    }

    pub(super) fn shown(&self) -> ValueShape {
        self.shown
    }

    /// Returns whether the copy is right about this key, whatever follows.
    pub(super) fn is_settled(&self) -> bool {
        self.hidden.is_empty()
            && self.missing.is_empty()
            && (self.shown == ValueShape::Plain || self.visible.is_empty())
    }

    /// Returns whether the copy lacks rows, or may have the wrong deadline.
    pub(super) fn is_incomplete(&self) -> bool {
        !self.missing.is_empty() || self.is_deadline_unknown && self.shown != ValueShape::Plain
    }

    /// Notes a line with a plain value, before it is [`set`](Self::set). While a collection hides such a value, a feed
    /// shows a change of the collection's deadline only by repeating that value, which looks like another put.
    pub(super) fn note_plain_line(&mut self) {
        self.is_deadline_unknown |= self.hidden.contains_key(&(ValueShape::Plain, OWN_ROW));
    }

    /// Returns whether a snapshot row is held back. It is not certain that the source still has what hides it, because a
    /// sink that starts over leaves out the deletes that it has missed.
    pub(super) fn hides_snapshot_row(&self) -> bool {
        self.hidden.values().flatten().any(|line| !line.has_dot())
    }

    /// Returns the approximate memory that it takes.
    pub(super) fn bytes(&self) -> usize {
        256 + 20 * (self.visible.len() + self.missing.len()) + 512 * self.hidden.len()
    }

    /// Records the deadline of the collection. Elements that have expired in the copy do not return with a later one.
    pub(super) fn set_deadline(&mut self, line: &Line, now_ms: u64) {
        // The line of a hidden element is held back, so its deadline does not reach the copy.
        self.is_deadline_unknown &= line.has_element() && line.shape() > self.shown;
        let has_passed = |deadline: Option<u64>| deadline.is_some_and(|at| at <= now_ms);
        let before = std::mem::replace(&mut self.collection_deadline_ms, line.deadline());
        if has_passed(before)
            && !has_passed(line.deadline())
            && line.is_change()
            && self.shown != ValueShape::Plain
        {
            self.missing.clone_from(&self.visible);
        }
    }

    /// Gives a row the value of `line`. Call [`reveal`](Self::reveal) afterwards.
    pub(super) fn set(&mut self, row: RowId, line: Line, writes: &mut Vec<Line>) {
        let shape = line.shape();
        if shape == ValueShape::Plain {
            self.plain_deadline_ms = line.deadline();
        }
        // An element has one row, whichever types have an element of that name.
        if self.remove(row) && shape != self.shown {
            writes.push(line.as_delete(self.shown));
        }
        if shape == self.shown {
            self.visible.insert(row);
            writes.push(line);
        } else {
            self.hidden.insert((shape, row), Some(Box::new(line)));
        }
    }

    /// Removes a row, and returns whether it was visible. Call [`reveal`](Self::reveal) afterwards.
    pub(super) fn remove(&mut self, row: RowId) -> bool {
        for shape in ValueShape::ALL {
            self.hidden.remove(&(shape, row));
        }
        self.missing.remove(&row);
        self.visible.remove(&row)
    }

    /// Removes all elements. Call [`reveal`](Self::reveal) afterwards.
    pub(super) fn remove_elements(&mut self) {
        self.hidden.retain(|(_, row), _| *row == OWN_ROW);
        self.visible.retain(|row| *row == OWN_ROW);
        self.missing.retain(|row| *row == OWN_ROW);
    }

    /// Writes the lines of a hidden type if the source now shows that type.
    pub(super) fn reveal(&mut self, now_ms: u64, writes: &mut Vec<Line>) {
        let first = self.hidden.keys().next().map(|(shape, _)| *shape);
        let Some(first) = first.filter(|first| self.visible.is_empty() || *first < self.shown) else {
            return;
        };
        let replaced = std::mem::replace(&mut self.shown, first);
        self.hidden.extend(self.visible.drain().map(|row| ((replaced, row), None)));
        self.missing.clear();
        while let Some(entry) = self.hidden.first_entry().filter(|entry| entry.key().0 == first) {
            let ((_, row), line) = entry.remove_entry();
            match line {
                Some(mut line) => {
                    // All collections of a key share one deadline, which may have changed since this line.
                    if row != OWN_ROW && line.deadline() != self.collection_deadline_ms {
                        line.collection_deadline_ms = self
                            .collection_deadline_ms
                            .map(|at| to_raw_value(&at).expect("a number is plain data"));
                    }
                    writes.push(*line);
                }
                None if row == OWN_ROW && self.plain_deadline_ms.is_some_and(|at| at <= now_ms) => continue,
                None => _ = self.missing.insert(row),
            }
            self.visible.insert(row);
        }
    }
}
