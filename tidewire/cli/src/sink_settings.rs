//! The `sinks add` and `sinks change` commands, which configure sinks on a running server.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Value, json};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection, segment};
use super::sinks::SinkArgs;
use super::trees::parse_setting;

/// The arguments of `sinks add`.
#[derive(Debug, Args)]
pub struct AddSinkArgs {
    /// A TOML file with the settings of one [[sinks]] section
    file: PathBuf,
    #[command(flatten)]
    connection: Connection,
}

/// A sink and its new settings.
#[derive(Debug, Args)]
pub struct ChangeSinkArgs {
    #[command(flatten)]
    sink: SinkArgs,
    /// A [[sinks]] setting, such as topic=orders2. An empty value (KEY=) restores the default
    #[arg(value_name = "KEY=VALUE", required = true, value_parser = parse_setting)]
    settings: Vec<(String, String)>,
}

pub(super) fn add(args: &AddSinkArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let settings = read(&args.file)
        .map_err(|why| CommandFailure::usage(format!("{}: {}", args.file.display(), on_one_line(&why))))?;
    let answer =
        Client::new(&args.connection)?.post_json("/v1/admin/sinks", settings.to_string().as_bytes())?;
    if args.connection.json {
        writeln!(out, "{answer}")?;
    } else {
        let name = answer.get("sink").and_then(Value::as_str).unwrap_or_default();
        writeln!(out, "added {} (kept across restarts)", on_one_line(name))?;
    }
    Ok(())
}

pub(super) fn change(args: &ChangeSinkArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let given = args.settings.iter().map(|(key, value)| (key.clone(), Value::from(value.clone())));
    let settings = Value::Object(given.collect());
    let path = format!("/v1/admin/sinks/{}/change", segment(&args.sink.name));
    let client = Client::new(&args.sink.connection)?;
    let answer = client.order("POST", &path, &args.sink.query(), Some(settings.to_string().into_bytes()))?;
    if args.sink.connection.json {
        writeln!(out, "{answer}")?;
    } else {
        writeln!(out, "changed {}", on_one_line(&args.sink.name))?;
    }
    Ok(())
}

/// Reads the settings of one sink from a file, with or without the `[[sinks]]` header.
fn read(file: &Path) -> Result<Value, String> {
    let text =
        tidewire_connectors::text_file::read(file).map_err(|error| format!("cannot be read: {error}"))?;
    let whole: toml::Table = text.parse().map_err(|error: toml::de::Error| error.to_string())?;
    let whole = json!(whole);
    match whole.get("sinks").and_then(Value::as_array).map(Vec::as_slice) {
        None => Ok(whole),
        Some([sink]) => Ok(sink.clone()),
        Some(sinks) => Err(format!("has {} sinks; put each in a separate file", sinks.len())),
    }
}
