//! `verify --repair`: repairs the keys that are wrong on this site, and says what to do about the others.

use std::io::Write;
use std::process::ExitCode;

use tidewire_cluster::admin::maintenance::{KeyOutcome, RepairTree, TreeRepair};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::{REFUSED_ADVICE, UNKNOWN, VerifyArgs, cells, scope};
use crate::client::Client;
use crate::table::{Table, counted};

/// Runs a repair. The exit code is 1 if a key still differs, and 3 if none does but not all keys were compared.
pub(super) fn repair(args: &VerifyArgs, out: &mut dyn Write) -> Result<ExitCode, CommandFailure> {
    let client = Client::new(&args.connection)?;
    let reply = client.call(&RepairTree {
        tree: args.tree.clone(),
        peer: args.peer.clone(),
        dry_run: args.dry_run,
        prefer: args.prefer.clone(),
        force: args.force,
    })?;
    let report = reply.parse()?;
    if args.connection.json {
        writeln!(out, "{}", reply.json)?;
    } else {
        write!(out, "{}", text(&report, &args.tree, &args.peer))?;
    }
    out.flush()?;
    Ok(ExitCode::from(exit_code(&report)))
}

fn count(report: &TreeRepair, outcome: &str) -> u64 {
    report.keys.iter().filter(|key| key.outcome == outcome).count() as u64
}

fn exit_code(report: &TreeRepair) -> u8 {
    match report.remaining {
        0 if report.left_out == 0 && count(report, "in_flight") == 0 => 0,
        0 => UNKNOWN,
        _ => 1,
    }
}

fn text(report: &TreeRepair, tree: &str, peer: &str) -> String {
    let verb = if report.dry_run { "would repair" } else { "repaired" };
    let (repaired, compared) = (counted(report.repaired, "key"), report.compared);
    let mut text = format!("{tree}: {verb} {repaired} from {peer} ({compared} compared)\n");
    if !report.keys.is_empty() {
        let mut table = Table::new(["KEY", "REASON", "HERE", "THERE", "OUTCOME"]);
        for KeyOutcome { found, outcome } in &report.keys {
            let [key, reason, here, there] = cells(found);
            let outcome = if outcome == "repaired" { verb.to_owned() } else { outcome.replace('_', " ") };
            table.row([key, reason, here, there, on_one_line(&outcome)]);
        }
        text += &table.to_string();
    }
    let on_peer =
        format!("on {peer}, run `tidewire verify {tree} --peer {} --repair", on_one_line(&report.site));
    for (outcome, advice) in [
        ("repair_peer", format!("wrong on {peer}; {on_peer}`")),
        (
            "needs_preference",
            format!("either site may be right; add --prefer there if {peer} is, or --prefer here"),
        ),
        ("kept", format!("kept as on this site; {on_peer} --prefer there`")),
        (
            "dead_letter",
            "waiting for a dead letter; replay or drop it with `tidewire dead-letters`".to_owned(),
        ),
        ("not_permitted", "written by a site that may not write to this tree; check its rights".to_owned()),
        ("refused", REFUSED_ADVICE.to_owned()),
        ("in_flight", "still being replicated; check the links with `tidewire status`".to_owned()),
    ] {
        let count = count(report, outcome);
        if count > 0 {
            text += &format!("{}: {advice}\n", counted(count, "key"));
        }
    }
    if report.left_out > 0 {
        text += &format!(
            "about {} more keys did not fit into this run; run the command again\n",
            report.left_out
        );
    }
    text + &scope(report.prefixes.as_deref())
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    fn report(outcomes: &[&str], remaining: u64, left_out: u64) -> TreeRepair {
        let key = |outcome| {
            json!({"key_base64": "/w==", "description": "item 3 of stream \"s\"", "reason": "different",
                   "here": null, "there": {"version": "8@b", "has_value": true}, "outcome": outcome})
        };
        let report = json!({"site": "a", "dry_run": false, "compared": 9, "repaired": 1, "remaining": remaining,
                            "left_out": left_out, "keys": outcomes.iter().map(key).collect::<Vec<_>>()});
        TreeRepair::deserialize(&report).expect("a report")
    }

    #[test]
    fn keys_that_still_differ_come_with_the_next_command() {
        let text = text(&report(&["repaired", "repair_peer", "kept", "kept"], 3, 5), "orders", "b");
        for part in [
            "orders: repaired 1 key from b (9 compared)",
            "item 3 of stream \"s\"",
            "1 key: wrong on b; on b, run `tidewire verify orders --peer a --repair`",
            "2 keys: kept as on this site; on b, run `tidewire verify orders --peer a --repair --prefer there`",
            "about 5 more keys",
        ] {
            assert!(text.contains(part), "{part} in\n{text}");
        }
        let dry_run =
            super::text(&TreeRepair { dry_run: true, ..report(&["repaired"], 1, 0) }, "orders", "b");
        assert!(dry_run.contains("would repair") && !dry_run.contains("repaired"), "{dry_run}");
    }

    #[test]
    fn the_exit_code_is_zero_only_if_the_sites_now_agree() {
        let reports = [
            report(&["repaired"], 0, 0),
            report(&["needs_preference"], 1, 0),
            report(&["in_flight"], 0, 0),
            report(&["repaired"], 0, 4),
        ];
        assert_eq!(reports.map(|report| exit_code(&report)), [0, 1, 3, 3]);
    }
}
