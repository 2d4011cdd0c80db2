//! Remembers the partition count with which a sink has last used a topic.
//!
//! `sinks accept` discards the sink's state, and there is no new one until the next message. So the count is also kept
//! among the sink's risks, as a record without a report. The greater revision of a record wins, but a recreated topic
//! can have fewer partitions. So the upper half of the revision counts the changes, and the lower half is the count.

use tidewire_core::sink::Findings;

use crate::partitioner::murmur2;

/// A hash keeps the records of a thousand tables small enough for the site's reports.
fn kind(topic: &str) -> String {
    format!("partitions:{:08x}", murmur2(topic.as_bytes()))
}

fn revision(findings: &Findings, topic: &str) -> Option<u64> {
    let (line, kind) = (findings.risk_line()?, kind(topic));
    let fields: Vec<&str> = line.split('\t').collect();
    let record = fields.as_chunks::<4>().0.iter().find(|record| record[0] == kind)?;
    record[3].parse().ok()
}

pub(super) fn get(findings: &Findings, topic: &str) -> Option<u32> {
    u32::try_from(revision(findings, topic)? & u64::from(u32::MAX)).ok()
}

pub(super) fn set(findings: &Findings, topic: &str, partitions: u32) {
    let changes = revision(findings, topic).map_or(0, |known| (known >> 32) + 1);
    let next = (changes << 32) | u64::from(partitions);
    findings.merge_risks(&format!("{}\t\t\t{next}", kind(topic)));
}
