//! [`SinkNotes`]: what a sink remembers about its destination in addition to its state. Does no I/O.

use std::collections::BTreeMap;

/// What the owner of a sink passes to the standbys in addition to its progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Shared {
    #[default]
    Nothing,
    Notes,
    NotesAndState,
}

/// Named values that outlast `sinks accept`, which discards the state, and that earlier releases never read.
#[derive(Debug, Default)]
pub(super) struct SinkNotes {
    values: BTreeMap<String, String>,
    /// The state that another owner has reported, in the form of its report, or an empty text.
    handover: String,
    /// Counts the changes in this process that the next checkpoint must store. New risks are among them.
    pub(super) changes: u64,
}

impl SinkNotes {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn has_values(&self) -> bool {
        !self.values.is_empty()
    }

    pub(super) fn set(&mut self, name: &str, value: Option<&str>) {
        self.changes += u64::from(self.get(name) != value);
        match value {
            Some(value) => self.values.insert(name.to_owned(), value.to_owned()),
            None => self.values.remove(name),
        };
    }

    pub(super) fn handover(&self) -> &str {
        &self.handover
    }

    pub(super) fn set_handover(&mut self, handover: &str) {
        self.changes += u64::from(self.handover != handover);
        handover.clone_into(&mut self.handover);
    }

    /// Returns the values and a handover as one line.
    pub(super) fn encode(&self, handover: &str) -> String {
        let values: Vec<String> = self.values.iter().map(|(name, value)| format!("{name}={value}")).collect();
        format!("{}\t{handover}", values.join(" "))
    }

    /// Returns whether [`adopt`](Self::adopt) understands all of a line.
    pub(super) fn is_intact(line: &str) -> bool {
        line.split('\t').take(1).flat_map(str::split_whitespace).all(|pair| pair.contains('='))
    }

    /// Adopts the values and the handover of such a line.
    pub(super) fn adopt(&mut self, line: &str) {
        let (values, handover) = line.split_once('\t').unwrap_or((line, ""));
        for (name, value) in values.split(' ').filter_map(|pair| pair.split_once('=')) {
            self.set(name, Some(value));
        }
        self.set_handover(handover);
    }
}
