//! Copies the exports of a tree's collections, streams and consumers into a dump.

use std::io::{BufRead, Write};

use serde::Deserialize;
use serde_json::Value;
use tidewire_cluster::terminal::CommandFailure;

use super::Unfit;
use crate::client::{Client, tree_path};
use crate::warning::warn;

/// The fields of an exported line that the command acts on.
#[derive(Deserialize)]
struct ExportedLine {
    cursor: Option<String>,
    #[serde(default)]
    done: bool,
    error: Option<Value>,
    trimmed_to: Option<u64>,
}

/// Writes the streams and consumers of a tree. Returns the number of lines, and the cursor at which they were exported.
pub(super) fn write_streams(
    client: &Client,
    tree: &str,
    out: &mut dyn Write,
    unfit: Unfit<'_>,
) -> Result<(u64, Option<String>), CommandFailure> {
    let export = client.stream(&tree_path(tree, "export"), &[])?;
    copy_export(client, (export, "streams"), out, unfit)
}

/// Writes the elements of all collections. Returns the number of lines, and the cursor at which the last one was read.
pub(super) fn write_collections(
    client: &Client,
    tree: &str,
    out: &mut dyn Write,
    unfit: Unfit<'_>,
) -> Result<(u64, Option<String>), CommandFailure> {
    let export = client.stream(&tree_path(tree, "export"), &[("collections", b"true".as_slice())])?;
    copy_export(client, (export, "collections"), out, unfit)
}

fn copy_export(
    client: &Client,
    (mut export, what): (impl BufRead, &str),
    out: &mut dyn Write,
    unfit: Unfit<'_>,
) -> Result<(u64, Option<String>), CommandFailure> {
    let (mut text, mut count, mut cursor, mut trimmed) = (Vec::new(), 0, None, 0);
    loop {
        text.clear();
        export.read_until(b'\n', &mut text).map_err(|error| client.lost(&error))?;
        if !text.ends_with(b"\n") {
            return Err(client.lost(&format!("the export of the {what} ended early")));
        }
        match serde_json::from_slice(&text).map_err(|error| client.not_understood(&error))? {
            ExportedLine { error: Some(error), .. } => {
                let message = error["message"].as_str().unwrap_or_default();
                return Err(CommandFailure::server(format!("cannot export the {what}: {message}")));
            }
            ExportedLine { done: true, .. } => break,
            ExportedLine { cursor: Some(position), .. } => cursor = Some(position),
            ExportedLine { trimmed_to, .. } => {
                out.write_all(&text).map_err(unfit)?;
                count += 1;
                trimmed += u64::from(trimmed_to.is_some());
            }
        }
    }
    if trimmed > 0 {
        warn(&format!(
            "{trimmed} streams were trimmed or deleted during the dump, so it may lack their removed items"
        ));
    }
    Ok((count, cursor))
}
