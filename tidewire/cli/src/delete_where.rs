//! The `delete-where` command.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgGroup, Args};
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::bytes_on_one_line;

use super::client::{Client, Connection, tree_path};
use super::data::decoded;
use super::replicas::ReplicaArgs;

// No option takes a value that starts with a hyphen, so that one without its value cannot swallow `--dry-run`.
#[derive(Debug, Args)]
#[command(
    group(ArgGroup::new("keys").required(true).args(["prefix", "from"])),
    group(ArgGroup::new("condition").required(true).args(["value", "field"]))
)]
pub struct DeleteWhereArgs {
    /// The tree
    tree: String,
    /// Look at the keys with this prefix, which must not be empty
    #[arg(long)]
    prefix: Option<OsString>,
    /// Look at the keys from this one (inclusive)
    #[arg(long, value_name = "KEY", requires = "to")]
    from: Option<OsString>,
    /// The end of that range (exclusive)
    #[arg(long, value_name = "KEY", conflicts_with = "prefix")]
    to: Option<OsString>,
    /// Delete the keys whose value is exactly these bytes
    #[arg(long, allow_negative_numbers = true)]
    value: Option<OsString>,
    /// Delete the keys whose value is JSON in which this field, such as customer.country, has the value of --equals
    #[arg(long, value_name = "PATH", requires = "equals")]
    field: Option<String>,
    /// The value of the field in JSON, such as 17, true or '"paid"'
    #[arg(long, value_name = "JSON", allow_negative_numbers = true, conflicts_with = "value")]
    equals: Option<String>,
    /// List and count the matching keys, and delete nothing
    #[arg(long, conflicts_with = "replicas")]
    dry_run: bool,
    #[command(flatten)]
    replicas: ReplicaArgs,
    #[command(flatten)]
    connection: Connection,
}

/// The parts of a response that the text shows.
#[derive(Deserialize)]
struct Matches {
    count: u64,
    #[serde(default)]
    keys: Vec<MatchingKey>,
}

#[derive(Deserialize)]
struct MatchingKey {
    key: Option<String>,
    key_base64: Option<String>,
}

impl DeleteWhereArgs {
    /// Builds the request. `--equals` is passed on as it was typed, so that numbers are not rounded.
    fn body(&self) -> Result<Vec<u8>, serde_json::Error> {
        let mut body = BTreeMap::from([("dry_run", to_raw_value(&self.dry_run)?)]);
        for (name, bytes) in [
            ("prefix_base64", &self.prefix),
            ("from_base64", &self.from),
            ("to_base64", &self.to),
            ("value_base64", &self.value),
        ] {
            if let Some(bytes) = bytes {
                body.insert(name, to_raw_value(&STANDARD.encode(bytes.as_bytes()))?);
            }
        }
        if let (Some(field), Some(equals)) = (&self.field, &self.equals) {
            body.insert("field", to_raw_value(field)?);
            body.insert("equals", RawValue::from_string(equals.clone())?);
        }
        serde_json::to_vec(&body)
    }
}

pub fn delete_where(args: &DeleteWhereArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let body = args.body().map_err(|error| {
        CommandFailure::usage(format!(
            "--equals is not valid JSON ({error}); put text in double quotes, as in --equals '\"paid\"'"
        ))
    })?;
    let (client, path) =
        (Client::writer(&args.connection, args.replicas)?, tree_path(&args.tree, "delete-where"));
    let (response, confirmed) = if args.dry_run {
        (client.post_json(&path, &body)?, Ok(()))
    } else {
        client.post_write(&path, &body)?
    };
    if args.connection.json {
        writeln!(out, "{response}")?;
        return confirmed;
    }
    let Matches { count, keys } =
        Matches::deserialize(response).map_err(|error| client.not_understood(&error))?;
    for entry in keys {
        out.write_all(&bytes_on_one_line(&decoded(&client, entry.key, entry.key_base64)?))?;
        writeln!(out)?;
    }
    let verb = if args.dry_run { "would delete" } else { "deleted" };
    writeln!(out, "{verb} {count} {}", if count == 1 { "key" } else { "keys" })?;
    confirmed
}
