//! A `jsonl` sink of change events. Unlike Kafka, a file holds no progress, so the site stores it.
#![expect(clippy::disallowed_methods, reason = "reads the file of a real sink")]

use serde_json::Value;

use super::{Phase, database};
use crate::processes::postgres_chain::database::Database;
use crate::processes::released::features::site::Site;

/// Returns the sections of the sink, its source and their tree.
pub(super) fn sections(database: &Database) -> String {
    database::source(database, "lines", "lines", database::ORDERS_ONLY)
        + "mode = 'changes'\n[[trees]]\nname = 'lines'\n\
           [[sinks]]\nname = 'lines'\ntree = 'lines'\ntype = 'jsonl'\npath = 'events.jsonl'\n\
           mode = 'changes'\nsource = 'lines'\nowner = 'eu'\nformat = 'debezium'\nschemas_enable = false\n"
}

/// The number of the write in each complete line.
fn numbers(site: &Site) -> Vec<u32> {
    let text = std::fs::read_to_string(site.folder.join("events.jsonl")).unwrap_or_default();
    let events = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let number = |mut event: Value| serde_json::from_value(event["value"]["after"]["id"].take());
    events.map(|event| number(event).expect("the number of a write")).collect()
}

/// Whether the file has the last write of a phase.
pub(super) fn has_reached(site: &Site, phase: Phase) -> bool {
    numbers(site).contains(&(phase.numbers().end - 1))
}

/// Checks that the file has every write in order. Only those after the clean stop may be repeated.
pub(super) fn assert_complete(site: &Site) {
    let (numbers, mut next) = (numbers(site), 0);
    for &number in &numbers {
        let is_allowed_repeat = (Phase::Settled.numbers().end..next).contains(&number);
        assert!(number == next || is_allowed_repeat, "{number} is out of place in the file: {numbers:?}");
        next = next.max(number + 1);
    }
    assert_eq!(next, Phase::New.numbers().end, "the file has {numbers:?}");
}
