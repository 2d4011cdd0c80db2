//! The `scan` command, and `Pages`, which reads a tree page by page.

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStringExt;

use clap::Args;
use serde::Deserialize;
use serde_json::Value;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::bytes_on_one_line;

use super::client::{Client, Connection, tree_path};
use super::data::decoded;
use super::hyphens::any_bytes;

/// The number of entries to request per page.
const PAGE: u64 = 1_000;

#[derive(Debug, Args)]
pub struct ScanArgs {
    /// The tree
    tree: String,
    /// Print only keys with this prefix
    #[arg(long, default_value = "", allow_hyphen_values = true, value_parser = any_bytes())]
    prefix: OsString,
    /// Print at most N keys
    #[arg(long, value_name = "N")]
    limit: Option<u64>,
    #[command(flatten)]
    connection: Connection,
}

/// The parts of an entry that a line of text shows.
#[derive(Deserialize)]
struct ScannedEntry {
    key: Option<String>,
    key_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
}

pub fn scan(args: ScanArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.connection)?;
    let prefix = args.prefix.into_vec();
    let (mut pages, mut left) = (Pages::new(&client, &args.tree, &prefix), args.limit.unwrap_or(u64::MAX));
    while let Some(page) = pages.next(left)? {
        left -= page.entries.len() as u64;
        for value in page.entries {
            if args.connection.json {
                writeln!(out, "{value}")?;
                continue;
            }
            let entry = ScannedEntry::deserialize(value).map_err(|error| client.not_understood(&error))?;
            out.write_all(&bytes_on_one_line(&decoded(&client, entry.key, entry.key_base64)?))?;
            out.write_all(b"\t")?;
            out.write_all(&bytes_on_one_line(&decoded(&client, entry.value, entry.value_base64)?))?;
            out.write_all(b"\n")?;
        }
    }
    Ok(())
}

/// Reads a tree page by page.
pub(super) struct Pages<'a> {
    client: &'a Client,
    path: String,
    prefix: &'a [u8],
    after: Option<Vec<u8>>,
    ended: bool,
}

/// Some keys and values, in key order.
#[derive(Deserialize)]
pub(super) struct ScannedPage {
    /// Objects with key, value and version.
    pub(super) entries: Vec<Value>,
    /// The cursor from which to read the changes made after this page.
    #[serde(default)]
    pub(super) cursor: String,
    next: Option<String>,
    next_base64: Option<String>,
}

impl<'a> Pages<'a> {
    pub(super) fn new(client: &'a Client, tree: &str, prefix: &'a [u8]) -> Self {
        Self { client, path: tree_path(tree, "keys"), prefix, after: None, ended: false }
    }

    /// Returns the next page, with at most `most` entries, or `None` at the end.
    pub(super) fn next(&mut self, most: u64) -> Result<Option<ScannedPage>, CommandFailure> {
        if self.ended || most == 0 {
            return Ok(None);
        }
        let limit = most.min(PAGE).to_string();
        let mut query: Vec<(&str, &[u8])> = vec![("prefix", self.prefix), ("limit", limit.as_bytes())];
        query.extend(self.after.as_deref().map(|after| ("after", after)));
        let page = self.client.json(&self.path, &query)?;
        let mut page = ScannedPage::deserialize(page).map_err(|error| self.client.not_understood(&error))?;
        let next = (page.next.take(), page.next_base64.take());
        self.ended = page.entries.is_empty() || next == (None, None);
        if !self.ended {
            self.after = Some(decoded(self.client, next.0, next.1)?);
        }
        Ok(Some(page))
    }
}
