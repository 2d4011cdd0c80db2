//! The `verify` command: compares a tree with a peer's copy and lists the keys that differ.

mod repair;

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use tidewire_cluster::admin::maintenance::{DifferingKey, LastWrite, TreeComparison, VerifyTree};
use tidewire_cluster::status::TreeStatus;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection};
use super::closed_pipe::IgnoreClosedPipe;
use super::table::{Table, counted, seconds_for_people};

/// The arguments of `verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// The tree
    tree: String,
    /// The id of the peer to compare with
    #[arg(long)]
    peer: String,
    /// Repair the keys that are wrong on this site, using the peer's data
    #[arg(long)]
    repair: bool,
    /// Show what the repair would do, without changing anything
    #[arg(long, requires = "repair")]
    dry_run: bool,
    /// The site that is right about keys that are corrupt, or either deleted or lost
    #[arg(long, requires = "repair", value_name = "SITE", value_parser = ["here", "there"])]
    prefer: Option<String>,
    /// Allow the repair to change more than 1,000 keys
    #[arg(long, requires = "repair")]
    force: bool,
    #[command(flatten)]
    connection: Connection,
}

/// The exit code of an incomplete comparison that found no difference.
const UNKNOWN: u8 = 3;
/// What to do about a key whose write one site refuses.
const REFUSED_ADVICE: &str = "the write will not arrive, because one site has sealed its origin or accepts no writes from \
    it; write or delete the key again on a site that both accept";

/// Runs `verify`. The exit code is 1 if a key differs, and 3 if none differs but the comparison was incomplete.
pub fn verify(args: &VerifyArgs, out: &mut dyn Write) -> Result<ExitCode, CommandFailure> {
    let mut out = IgnoreClosedPipe(out);
    if args.repair {
        return repair::repair(args, &mut out);
    }
    let client = Client::new(&args.connection)?;
    let reply = client.call(&VerifyTree { tree: args.tree.clone(), peer: args.peer.clone() })?;
    let answer = reply.parse()?;
    if args.connection.json {
        writeln!(out, "{}", reply.json)?;
    } else {
        write!(out, "{}", text(&args.tree, &args.peer, &answer))?;
    }
    out.flush()?;
    Ok(ExitCode::from(code(&answer)))
}

/// Returns the key, the reason, and the last write on each site, as cells of a table.
fn cells(found: &DifferingKey) -> [String; 4] {
    let encoded = || format!("base64:{}", found.key_base64.as_deref().unwrap_or_default());
    let key = found.description.clone().or_else(|| found.key.clone()).unwrap_or_else(encoded);
    let reason = found.reason.as_deref().unwrap_or("in flight").replace('_', " ");
    [on_one_line(&key), reason, side(found.here.as_ref()), side(found.there.as_ref())]
}

/// Returns whether every key was compared.
fn is_complete(answer: &TreeComparison) -> bool {
    answer.left_out == 0 && answer.on_their_way.is_empty()
}

fn code(answer: &TreeComparison) -> u8 {
    match answer.differences.len() {
        0 if is_complete(answer) => 0,
        0 => UNKNOWN,
        _ => 1,
    }
}

fn text(tree: &str, peer: &str, answer: &TreeComparison) -> String {
    let keys = counted(answer.keys, "key");
    let mut text = match answer.differences.len() {
        0 if !is_complete(answer) => {
            format!("not everything was compared: {tree} matches {peer} in the compared part of {keys}\n")
        }
        0 => format!("{tree}: no difference from {peer} in {keys}, counting internal ones\n"),
        1 => format!("{tree}: 1 of {keys} differs from {peer}\n"),
        found => format!("{tree}: {found} of {keys} differ from {peer}\n"),
    };
    let rows = answer.differences.iter().chain(&answer.on_their_way);
    let mut table = Table::new(["KEY", "REASON", "HERE", "THERE"]);
    let mut has_rows = false;
    for found in rows {
        has_rows = true;
        table.row(cells(found));
    }
    if has_rows {
        text += &table.to_string();
    }
    let refused =
        answer.differences.iter().filter(|found| found.reason.as_deref() == Some("refused")).count();
    if refused > 0 {
        text += &format!("{}: {REFUSED_ADVICE}\n", counted(refused as u64, "key"));
    }
    if answer.differences.len() > refused {
        text += &format!(
            "to see what a repair would do, run `tidewire verify {tree} --peer {peer} --repair --dry-run`\n"
        );
    }
    if !answer.on_their_way.is_empty() {
        let writes = counted(answer.on_their_way.len() as u64, "write");
        text += &format!(
            "{writes} still in flight could not be compared; check the links with `tidewire status`\n"
        );
    }
    if answer.left_out > 0 {
        text +=
            &format!("about {} more keys could not be compared; run the command again\n", answer.left_out);
    }
    text + &scope(answer.prefixes.as_deref())
}

/// Returns a line that names the compared prefixes, unless both sites store all keys.
fn scope(prefixes: Option<&[String]>) -> String {
    prefixes.map_or_else(String::new, |prefixes| {
        format!("only the keys that both sites store were compared: {}\n", on_one_line(&prefixes.join(", ")))
    })
}

/// Lists the last results of the scheduled comparisons, for `status`.
pub(super) fn comparisons_table(trees: &[TreeStatus]) -> Table {
    let mut table =
        Table::new(["VERIFIED TREE", "PEER", "EVERY", "LAST RESULT", "DIFFERENCES", "LAST ERROR"]);
    for tree in trees {
        for comparison in tree.comparisons.iter().filter(|comparison| comparison.was_attempted()) {
            let age = comparison.age_seconds.map(|age| format!("{} ago", seconds_for_people(age)));
            table.row([
                tree.name.clone(),
                on_one_line(&comparison.peer),
                seconds_for_people(comparison.every_seconds),
                age.unwrap_or_else(|| "none yet".to_owned()),
                comparison.age_seconds.map_or_else(|| "-".to_owned(), |_| comparison.differences.to_string()),
                on_one_line(comparison.error.as_deref().unwrap_or("-")),
            ]);
        }
    }
    table
}

fn side(side: Option<&LastWrite>) -> String {
    match side {
        None => "nothing".to_owned(),
        Some(LastWrite { version, has_value: true }) => on_one_line(version),
        Some(LastWrite { version, .. }) => format!("no value, {}", on_one_line(version)),
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[test]
    fn the_keys_that_differ_are_named_with_both_versions() {
        let answer = serde_json::json!({
            "keys": 9, "left_out": 0,
            "differences": [{"key": "k", "reason": "deleted_or_lost", "here": {"version": "7@a", "has_value": true}, "there": null}],
            "on_their_way": [{"key_base64": "/w==", "here": null, "there": {"version": "8@b", "has_value": false}}],
        });
        let answer = TreeComparison::deserialize(&answer).expect("an answer");
        let said = text("orders", "b", &answer);
        for part in [
            "1 of 9 keys differs from b",
            "deleted or lost",
            "7@a",
            "nothing",
            "base64:/w==",
            "no value, 8@b",
            "1 write still in flight",
        ] {
            assert!(said.contains(part), "{part} in\n{said}");
        }
        assert_eq!(code(&answer), 1);
    }

    #[test]
    fn no_difference_is_said_only_of_keys_that_were_compared() {
        let answer = |left_out: u64| {
            let answer =
                serde_json::json!({"keys": 9, "left_out": left_out, "differences": [], "on_their_way": []});
            TreeComparison::deserialize(&answer).expect("an answer")
        };
        assert_eq!((code(&answer(0)), code(&answer(4))), (0, 3));
        let same = text("orders", "b", &answer(0));
        assert!(same.starts_with("orders: no difference from b in 9 keys, counting internal ones"), "{same}");
        assert!(text("orders", "b", &answer(4)).starts_with("not everything was compared"));
        let in_flight = DifferingKey {
            key: Some("k".into()),
            key_base64: None,
            description: None,
            reason: None,
            here: None,
            there: None,
        };
        let behind = TreeComparison { on_their_way: vec![in_flight], ..answer(0) };
        assert_eq!(code(&behind), 3);
        assert!(text("orders", "b", &behind).starts_with("not everything was compared"));
    }
}
