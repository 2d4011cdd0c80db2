//! The commands for merged values. This file has `increment`, `expire` and `persist`, and the submodules add
//! collections.

mod collections;
mod listing;

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde_json::{Value, json};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::units::HumanDuration;

pub use self::collections::{
    ElementsCommand, FieldsCommand, ListsCommand, ScoresCommand, elements, fields, lists, scores,
};
use super::client::Client;
use super::data::KeyArgs;
use super::hyphens::check_key_to_write;
use super::replicas::ReplicaArgs;

/// The key that a command writes.
#[derive(Debug, Args)]
pub struct WriteArgs {
    #[command(flatten)]
    key: KeyArgs,
    #[command(flatten)]
    replicas: ReplicaArgs,
}

#[derive(Debug, Args)]
pub struct IncrementArgs {
    #[command(flatten)]
    target: WriteArgs,
    /// The amount to add, which may be negative or have a fraction
    #[arg(default_value = "1", allow_negative_numbers = true)]
    by: String,
}

#[derive(Debug, Args)]
pub struct ExpireArgs {
    #[command(flatten)]
    target: WriteArgs,
    /// The new time to live, in whole seconds, such as 30s, 5m or 12h
    #[arg(value_name = "DURATION")]
    ttl: HumanDuration,
}

impl WriteArgs {
    /// Sends an operation and returns the response, after printing it as JSON or with `print`.
    ///
    /// The response is printed even if too few replicas confirm the write, because popped items exist nowhere else.
    fn send(
        &self,
        operation: &Value,
        out: &mut dyn Write,
        print: impl FnOnce(&Client, &Value, &mut dyn Write) -> Result<(), CommandFailure>,
    ) -> Result<Value, CommandFailure> {
        let KeyArgs { tree, key, connection } = &self.key;
        check_key_to_write(key)?;
        let client = Client::writer(connection, self.replicas)?;
        let (response, confirmed) = client.update(tree, key.as_bytes(), operation)?;
        if connection.json {
            writeln!(out, "{response}")?;
        } else {
            print(&client, &response, out)?;
        }
        confirmed.map(|()| response)
    }

    /// Sends an operation and prints one field of its result.
    fn print(&self, operation: &Value, field: &str, out: &mut dyn Write) -> Result<(), CommandFailure> {
        self.send(operation, out, |_, response, out| Ok(writeln!(out, "{}", plain(&response[field]))?))
            .map(drop)
    }

    /// Changes the deadline of the key, which must exist.
    fn set_deadline(&self, operation: &Value, out: &mut dyn Write) -> Result<(), CommandFailure> {
        let response = self.send(operation, out, |_, _, _| Ok(()))?;
        if response["found"] == false {
            return Err(CommandFailure::negative(format!("no such key in {}", self.key.tree)));
        }
        Ok(())
    }
}

pub fn increment(args: &IncrementArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    args.target.print(&json!({"op": "increment", "by": args.by}), "value", out)
}

pub fn expire(args: &ExpireArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let ttl = args.ttl.get();
    if ttl.as_secs() == 0 || ttl.subsec_nanos() > 0 {
        let message =
            format!("{}: the time to live must be a whole number of seconds, at least 1s", args.ttl);
        return Err(CommandFailure::usage(message));
    }
    args.target.set_deadline(&json!({"op": "expire", "ttl_seconds": ttl.as_secs()}), out)
}

pub fn persist(args: &WriteArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    args.set_deadline(&json!({"op": "persist"}), out)
}

/// Returns a string without its quotes, and any other value as JSON.
fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn base64(bytes: &OsString) -> String {
    STANDARD.encode(bytes.as_bytes())
}
