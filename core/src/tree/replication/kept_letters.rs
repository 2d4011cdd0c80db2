//! [`KeptLetters`]: the dead letters that a seed for a restored site covers, because that site has their writes.
//!
//! A seed normally ends before the first dead letter of each origin, and the receiver gets the rest from the log. But no
//! log sends a site its own writes, so a restored site would never recover those after a dead letter. If its backup
//! contains the write of a dead letter, the seed therefore covers that write and lists it as dropped, which makes the
//! receiver keep its copy. The dead letter itself stays on the sender.
//!
//! A dead letter of a write that the backup lacks still ends the seed. Otherwise the restored site would never get that
//! write, even if an operator replays it.

use super::dead_letters::check_letter;
use crate::causal::OriginMarks;
use crate::dead_letters::{DroppedWrites, Letter};
use crate::id::{Hlc, OriginTag, Version};
use crate::record::{Interest, Kind};
use crate::tree::Tree;

/// The dead letters whose writes the receiver of a seed has made and still has.
#[derive(Default)]
pub(super) struct KeptLetters {
    pub(super) letters: Vec<Letter>,
    /// The values in them, which the seed must not delete.
    writes: DroppedWrites,
}

impl KeptLetters {
    /// Returns the dead letters of `origin` that are below `marks`, its watermarks for its own writes. The result is empty
    /// unless that site has lost writes that this one has.
    pub(super) fn of(tree: &Tree, origin: OriginTag, marks: &OriginMarks, interest: &Interest) -> Self {
        let is_restored = {
            let state = tree.0.applied.read();
            state.progress().watermarks.origin(origin).is_some_and(|here| is_proper_prefix(marks, here))
        };
        if !is_restored {
            return Self::default();
        }
        let mut letters = tree.dead_letters();
        letters.retain(|letter| {
            letter.origin == origin
                && letter.stretches.iter().all(|stretch| stretch.end() <= marks.get(stretch.partition).next)
        });
        let mut writes = DroppedWrites::default();
        for letter in &letters {
            if check_letter(letter, usize::MAX, tree.0.identity.partitions).is_err() {
                // The keys of unreadable records are unknown, but none is newer than the receiver's last write.
                let newest = marks.iter().map(|(_, mark)| mark.hlc).max().unwrap_or_default();
                writes.insert_span(origin, letter.hlc, newest);
                continue;
            }
            for record in
                letter.parsed().filter(|record| record.kind == Kind::Set && interest.contains(record.key))
            {
                writes.insert(Version { hlc: record.hlc, origin }, record.key);
            }
        }
        Self { letters, writes }
    }

    /// Adds the writes of these dead letters to the dropped writes of a seed.
    pub(super) fn added_to(&self, mut dropped: DroppedWrites) -> DroppedWrites {
        if !self.writes.is_empty() {
            dropped.join(&self.writes, |_| true);
            dropped.shrink();
        }
        dropped
    }
}

/// Returns whether `theirs` describes an earlier state of the log that `here` describes. It does not if the site has
/// written again since it went back, because it then has other writes at the same offsets.
fn is_proper_prefix(theirs: &OriginMarks, here: &OriginMarks) -> bool {
    let is_within = here.iter().all(|(partition, ours)| {
        let mark = theirs.get(partition);
        // An HLC of zero means unknown.
        mark.next <= ours.next && (mark.hlc <= ours.hlc || ours.hlc == Hlc::ZERO)
    });
    theirs.incarnation() == here.incarnation() && is_within && theirs.covered() < here.covered()
}
