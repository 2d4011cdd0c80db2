//! Reads and prints the elements of a collection.

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;

use clap::Args;
use serde_json::Value;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::bytes_on_one_line;

use super::plain;
use crate::client::{Client, encode, tree_path};
use crate::data::{KeyArgs, decoded};
use crate::hyphens::any_bytes;

/// The number of elements to request per page.
const PAGE: u64 = 1_000;

#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    key: KeyArgs,
    /// Print at most N elements
    #[arg(long, value_name = "N")]
    limit: Option<u64>,
    /// Print a sorted set from its highest score, or a list from its back
    #[arg(long)]
    reverse: bool,
}

#[derive(Debug, Args)]
pub struct ElementArgs {
    #[command(flatten)]
    key: KeyArgs,
    /// The member or field: any bytes
    #[arg(allow_hyphen_values = true, value_parser = any_bytes())]
    element: OsString,
}

/// Prints a collection, page by page. With `wanted`, the key must have that type.
pub(super) fn list(args: &ListArgs, wanted: Option<&str>, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.key.connection)?;
    let (mut left, mut after) = (args.limit.unwrap_or(u64::MAX), None::<String>);
    while left > 0 {
        let limit = left.min(PAGE).to_string();
        let mut query: Vec<(&str, &[u8])> = vec![("limit", limit.as_bytes())];
        query.extend(args.reverse.then_some(("reverse", &b"true"[..])));
        query.extend(after.as_deref().map(|after| ("after", after.as_bytes())));
        let page = match read(&client, &args.key, &query, wanted) {
            // The remaining elements were removed after the previous page.
            Err(failure) if failure.is_missing() && after.is_some() => break,
            page => page?,
        };
        let is_counter = page["type"] == "counter";
        for row in page[if is_counter { "totals" } else { "elements" }].as_array().into_iter().flatten() {
            if left == 0 {
                break;
            }
            left -= 1;
            if args.key.connection.json {
                writeln!(out, "{row}")?;
            } else if is_counter {
                writeln!(out, "{}\t{}", plain(&row["site"]), plain(&row["total"]))?;
            } else {
                print_element(&client, row, page["type"] != "list", out)?;
            }
        }
        let Some(next) = page["next"].as_str() else { break };
        after = Some(next.to_owned());
    }
    Ok(())
}

/// Prints one element. With `wanted`, the key must have that type.
pub(super) fn get(
    args: &ElementArgs,
    wanted: Option<&str>,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let client = Client::new(&args.key.connection)?;
    let page = read(&client, &args.key, &[("element", args.element.as_bytes())], wanted)?;
    let element = &page["elements"][0];
    if args.key.connection.json {
        return Ok(writeln!(out, "{element}")?);
    }
    print_element(&client, element, page["type"] == "set", out)
}

fn read(
    client: &Client,
    key: &KeyArgs,
    query: &[(&str, &[u8])],
    wanted: Option<&str>,
) -> Result<Value, CommandFailure> {
    let page =
        client.json(&tree_path(&key.tree, &format!("elements/{}", encode(key.key.as_bytes()))), query)?;
    match wanted {
        Some(wanted) if page["type"] != wanted => Err(CommandFailure::negative(format!(
            "the key has the type {}, not {wanted}; `tidewire elements list` prints every type",
            plain(&page["type"])
        ))),
        _ => Ok(page),
    }
}

/// Prints the name, value and score of an element, as far as it has them, separated by tabs.
pub(super) fn print_element(
    client: &Client,
    element: &Value,
    with_name: bool,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let text = |field: &str| element[field].as_str().map(str::to_owned);
    let mut columns = Vec::new();
    for (field, base64_field) in [("element", "element_base64"), ("value", "value_base64")] {
        let (text, base64) = (text(field), text(base64_field));
        if (text.is_some() || base64.is_some()) && (with_name || field != "element") {
            columns.push(bytes_on_one_line(&decoded(client, text, base64)?));
        }
    }
    columns.extend(text("score").map(String::into_bytes));
    out.write_all(&columns.join(&b'\t'))?;
    Ok(writeln!(out)?)
}
