//! The `gc` command: runs one garbage collection pass and prints its report.

use std::io::Write;
use std::time::Duration;

use clap::Args;
use tidewire_cluster::admin::maintenance::Collect;
use tidewire_cluster::collected::{Collected, Reaped};
use tidewire_cluster::config::HumanDuration;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection};
use super::table::{Table, bytes_for_people, counted, seconds_for_people};

/// The arguments of `gc`.
#[derive(Debug, Args)]
pub struct GcArgs {
    /// The tree
    tree: String,
    /// Report what would be removed, without removing it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connection: Connection,
}

pub fn gc(args: &GcArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.connection)?;
    let reply = client.call(&Collect { tree: args.tree.clone(), dry_run: args.dry_run })?;
    if args.connection.json {
        writeln!(out, "{}", reply.json)?;
        return Ok(());
    }
    let report = reply.parse()?;
    write!(out, "{}", text(&report))?;
    Ok(())
}

fn text(report: &Collected) -> String {
    let (went, snapshots) = match (report.dry_run, report.snapshots) {
        (false, 0) => ("trimmed", String::new()),
        (false, taken) => ("trimmed", format!(" after {}", counted(u64::from(taken), "snapshot"))),
        (true, 0) => ("would trim", String::new()),
        (true, _) => ("would trim", " after a snapshot".to_owned()),
    };
    let mut lines = vec![format!(
        "{} {went} {}, {}{snapshots}",
        report.tree,
        counted(report.trimmed_records, "record"),
        bytes_for_people(report.trimmed_bytes)
    )];
    for (label, held) in [("before", &report.before), ("after ", &report.after)] {
        lines.push(format!(
            "{label}  {}..{}  {}  {} retained  {} on disk",
            held.first,
            held.next,
            counted(held.records, "record"),
            bytes_for_people(held.retained_bytes),
            bytes_for_people(held.physical_bytes)
        ));
    }
    lines.push(match &report.held_by {
        None => "nothing holds the log: all records are acknowledged and covered by snapshots".to_owned(),
        Some(holder) => format!(
            "held by {} from position {}, {}",
            match holder.consumer.as_str() {
                "checkpoint" => "the tree's own checkpoint",
                "age" => "wal_retention (older records are trimmed)",
                "dead_letters" => "the tree's dead letters (see `tidewire dead-letters list`)",
                consumer => consumer,
            },
            holder.position,
            bytes_for_people(holder.bytes)
        ),
    });
    lines.extend(input_lines(report));
    lines.extend(report.stable.iter().map(|(origin, stable)| match &stable.held_by {
        None => format!("writes of {origin} are on every site"),
        Some(site) => {
            format!(
                "writes of {origin} have waited {} for site {site}",
                seconds_for_people(stable.age_seconds)
            )
        }
    }));
    lines.push(dead(&report.reaped, report.dry_run));
    let mut text: String = lines.iter().map(|line| on_one_line(line) + "\n").collect();
    if !report.consumers.is_empty() {
        let mut table = Table::new(["CONSUMER", "STATE", "FROM", "HOLDS"]);
        for consumer in &report.consumers {
            let state = match consumer.state.as_str() {
                "silent" => "has reported nothing",
                "fell_off" => "position was trimmed: needs a seed",
                state => state,
            };
            table.row([
                consumer.name.clone(),
                state.to_owned(),
                consumer.position.clone().unwrap_or_else(|| "-".to_owned()),
                bytes_for_people(consumer.bytes),
            ]);
        }
        text += &table.to_string();
    }
    text
}

/// Describes what the tree itself needs, and the limits.
fn input_lines(report: &Collected) -> Vec<String> {
    let mut lines = vec![format!("recovery needs the log from position {}", report.checkpoint)];
    lines.extend(
        report.dead_letters_from.iter().map(|from| format!("dead letters need it from position {from}")),
    );
    let limits = &report.limits;
    lines.push(match (limits.wal_retention_seconds, &limits.aged_before) {
        (Some(seconds), Some(position)) => {
            let age = HumanDuration::from(Duration::from_secs(seconds));
            format!("wal_retention is {age}: the records before position {position} are older")
        }
        _ => "wal_retention is off".to_owned(),
    });
    lines.push(limits.wal_max_bytes.map_or_else(
        || "wal_max_bytes is off".to_owned(),
        |limit| {
            let retained = report.after.retained_bytes;
            let side = if retained > limit { "above" } else { "below" };
            let distance = bytes_for_people(retained.abs_diff(limit));
            format!("wal_max_bytes is {}: the log is {distance} {side} it", bytes_for_people(limit))
        },
    ));
    lines.extend(limits.collector_off.then(|| "automatic collection is off (gc_interval = 0s)".to_owned()));
    lines
}

/// Describes the tombstones that were removed, and why the rest are kept.
fn dead(reaped: &Reaped, dry_run: bool) -> String {
    let count = |tombstones, expired, ranges| {
        format!("{tombstones} tombstones, {expired} expired keys, {ranges} deleted ranges")
    };
    let left = &reaped.left;
    let kept = left.held_by.as_ref().map_or_else(String::new, |held_by| format!(", kept by {held_by}"));
    format!(
        "{} {}; remaining: {}{kept}",
        if dry_run { "would remove" } else { "removed" },
        count(reaped.tombstones, reaped.expired, reaped.ranges),
        count(left.tombstones, left.expired, left.ranges)
    )
}

#[cfg(test)]
mod tests {
    use tidewire_cluster::collected::{CollectedConsumer, CollectedLimits, Held, HeldBy};
    use tidewire_cluster::status::{DeadStatus, StableStatus};

    use super::*;

    #[test]
    fn the_report_names_who_holds_the_log_and_who_fell_off() {
        let held = |first: &str, bytes| Held {
            first: first.into(),
            next: "900".into(),
            records: 10,
            retained_bytes: bytes,
            physical_bytes: 2 * bytes,
        };
        let consumer = |name: &str, state: &str, position: Option<&str>, bytes| CollectedConsumer {
            name: name.into(),
            state: state.into(),
            position: position.map(str::to_owned),
            bytes,
        };
        let left = DeadStatus {
            tombstones: 3,
            held_by: Some("writes from d that may still arrive".into()),
            ..DeadStatus::default()
        };
        let report = Collected {
            tree: "orders".into(),
            dry_run: false,
            before: held("0", 3 << 20),
            after: held("500", 1 << 20),
            trimmed_records: 500,
            trimmed_bytes: 2 << 20,
            held_by: Some(HeldBy { consumer: "peer b".into(), position: "510".into(), bytes: 1 << 20 }),
            checkpoint: "890".into(),
            snapshots: 0,
            consumers: vec![
                consumer("peer b", "holds", Some("510"), 1 << 20),
                consumer("peer c", "fell_off", None, 0),
            ],
            stable: [("e".into(), StableStatus { held_by: Some("c".into()), ..StableStatus::default() })]
                .into(),
            limits: CollectedLimits {
                wal_retention_seconds: Some(3_600),
                aged_before: Some("400".into()),
                wal_max_bytes: Some(1 << 19),
                collector_off: true,
            },
            dead_letters_from: Some("700".into()),
            reaped: Reaped { tombstones: 7, expired: 1, left, ..Reaped::default() },
        };
        let said = text(&report);
        for part in [
            "orders trimmed 500 records, 2.0 MiB",
            "after   500..900",
            "held by peer b from position 510, 1.0 MiB",
            "peer c    position was trimmed: needs a seed",
            "writes of e have waited 0",
            "recovery needs the log from position 890",
            "dead letters need it from position 700",
            "wal_retention is 1h: the records before position 400 are older",
            "above it",
            "automatic collection is off",
            "removed 7 tombstones, 1 expired keys",
            "remaining: 3 tombstones, 0 expired keys, 0 deleted ranges, kept by writes from d",
        ] {
            assert!(said.contains(part), "{part} in\n{said}");
        }
        let held_by = Some(HeldBy { consumer: "dead_letters".into(), position: "510".into(), bytes: 1 });
        let said = text(&Collected { held_by, ..report });
        assert!(said.contains("held by the tree's dead letters"), "{said}");
    }
}
