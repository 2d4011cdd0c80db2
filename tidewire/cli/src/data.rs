//! The `put`, `get`, `delete` and `delete-range` commands.

use std::ffi::OsString;
use std::io::{IsTerminal, Read, Write};
use std::os::unix::ffi::OsStringExt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde_json::json;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::Printable;
use tidewire_core::limits::MAX_RECORD_BYTES_CEILING;
use tidewire_core::units::HumanDuration;

use super::client::{Client, Connection, Written};
use super::hyphens::{any_bytes, check_key_to_delete, check_key_to_write, check_value};
use super::replicas::ReplicaArgs;

#[derive(Debug, Args)]
pub struct PutArgs {
    /// The tree
    tree: String,
    /// The key: any bytes
    #[arg(allow_hyphen_values = true, value_parser = any_bytes())]
    key: OsString,
    /// The value: any bytes, or - to read it from standard input
    #[arg(allow_hyphen_values = true, value_parser = any_bytes())]
    value: OsString,
    /// The value's time to live, in whole seconds, such as 30s, 5m or 12h
    #[arg(long, value_name = "DURATION")]
    ttl: Option<HumanDuration>,
    /// Write only if the key has no value; otherwise exit with code 1
    #[arg(long, conflicts_with = "if_match")]
    if_absent: bool,
    /// Write only if the key has this version, as printed by `get --json` and by every write; otherwise exit with code
    /// 1
    #[arg(long, value_name = "VERSION")]
    if_match: Option<String>,
    #[command(flatten)]
    replicas: ReplicaArgs,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub struct RangeArgs {
    /// The tree
    tree: String,
    /// The start of the range (inclusive)
    #[arg(allow_hyphen_values = true, value_parser = any_bytes())]
    from: OsString,
    /// The end of the range (exclusive)
    #[arg(allow_hyphen_values = true, value_parser = any_bytes())]
    to: OsString,
    #[command(flatten)]
    replicas: ReplicaArgs,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub struct KeyArgs {
    /// The tree
    pub(super) tree: String,
    /// The key: any bytes
    #[arg(allow_hyphen_values = true, value_parser = any_bytes())]
    pub(super) key: OsString,
    #[command(flatten)]
    pub(super) connection: Connection,
}

#[derive(Debug, Args)]
pub struct DeleteArgs {
    #[command(flatten)]
    key: KeyArgs,
    /// Delete only if the key has this version; otherwise exit with code 1
    #[arg(long, value_name = "VERSION")]
    if_match: Option<String>,
    #[command(flatten)]
    replicas: ReplicaArgs,
}

pub fn put(args: PutArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    check_key_to_write(&args.key)?;
    check_value(&args.value)?;
    let client = Client::writer(&args.connection, args.replicas)?;
    let mut value = args.value.into_vec();
    if value == b"-" {
        value.clear();
        // Read one byte more than any server accepts, so that an oversized value is rejected rather than truncated.
        std::io::stdin().lock().take(MAX_RECORD_BYTES_CEILING as u64 + 1).read_to_end(&mut value)?;
    }
    let ttl = args.ttl.map(whole_seconds).transpose()?;
    let tag = args.if_match.as_deref().map(tag_of);
    let condition = match &tag {
        Some(tag) => Some(("If-Match", tag.as_str())),
        None => args.if_absent.then_some(("If-None-Match", "*")),
    };
    let written = client.put(&args.tree, &args.key.into_vec(), &value, ttl, condition)?;
    print_written(&args.connection, &written, out)
}

/// Converts a version to an entity tag. `*` matches any version.
fn tag_of(version: &str) -> String {
    if version == "*" { version.to_owned() } else { format!("\"{}\"", version.trim_matches('"')) }
}

pub fn delete(args: DeleteArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (KeyArgs { tree, key, connection }, tag) = (args.key, args.if_match.as_deref().map(tag_of));
    check_key_to_delete(&key)?;
    let written =
        Client::writer(&connection, args.replicas)?.delete(&tree, &key.into_vec(), tag.as_deref())?;
    print_written(&connection, &written, out)
}

pub fn delete_range(args: RangeArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    check_key_to_delete(&args.from)?;
    check_key_to_delete(&args.to)?;
    let client = Client::writer(&args.connection, args.replicas)?;
    let written = client.delete_range(&args.tree, &args.from.into_vec(), &args.to.into_vec())?;
    print_written(&args.connection, &written, out)
}

pub(super) fn whole_seconds(ttl: HumanDuration) -> Result<u64, CommandFailure> {
    let duration = ttl.get();
    if duration.as_secs() == 0 || duration.subsec_nanos() > 0 {
        return Err(CommandFailure::usage(format!(
            "--ttl {ttl}: must be a whole number of seconds, at least 1s"
        )));
    }
    Ok(duration.as_secs())
}

fn print_written(
    connection: &Connection,
    written: &Written,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    if connection.json {
        let mut result = json!({"version": written.version, "token": written.token});
        if let Some(replicas) = written.replicas {
            result["replicas"] = replicas.into();
        }
        writeln!(out, "{result}")?;
    } else {
        writeln!(out, "{}", written.version)?;
    }
    Ok(())
}

pub fn get(args: KeyArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let key = args.key.into_vec();
    let (value, headers) = Client::new(&args.connection)?.get(&args.tree, &key)?;
    if args.connection.json {
        let mut entry = serde_json::Map::new();
        insert_bytes(&mut entry, "key", &key);
        insert_bytes(&mut entry, "value", &value);
        for (field, header) in [
            ("version", "Tidewire-Version"),
            ("deadline_ms", "Tidewire-Deadline-Ms"),
            ("type", "Tidewire-Type"),
        ] {
            let text = headers.get(header).and_then(|value| value.to_str().ok());
            entry.extend(text.map(|text| (field.to_owned(), text.into())));
        }
        writeln!(out, "{}", serde_json::Value::Object(entry))?;
        return Ok(());
    }
    if std::io::stdout().is_terminal() {
        let mut out = Printable(out);
        out.write_all(&value)?;
        writeln!(out)?;
    } else {
        // Bytes as they are, so that they can be piped.
        out.write_all(&value)?;
    }
    Ok(())
}

fn insert_bytes(entry: &mut serde_json::Map<String, serde_json::Value>, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => entry.insert(name.to_owned(), text.into()),
        Err(_) => entry.insert(format!("{name}_base64"), STANDARD.encode(bytes).into()),
    };
}

/// Returns the bytes of a field that is given either as text or in base64.
pub(super) fn decoded(
    client: &Client,
    text: Option<String>,
    base64: Option<String>,
) -> Result<Vec<u8>, CommandFailure> {
    match (text, base64) {
        (_, Some(base64)) => STANDARD.decode(base64).map_err(|error| client.not_understood(&error)),
        (Some(text), None) => Ok(text.into_bytes()),
        (None, None) => Err(client.not_understood(&"an entry without key or value")),
    }
}
