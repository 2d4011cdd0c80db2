//! The `sinks add` and `sinks change` commands, which configure sinks on a running server.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Value, json};
use tidewire_cluster::admin::Settings;
use tidewire_cluster::admin::sinks::{AddSink, ChangeSink};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::Connection;
use super::setup::recording::SinkChange;
use super::sinks::SinkArgs;
use super::trees::{parse_setting, text_settings};
use super::warning::warn;

/// The arguments of `sinks add`.
#[derive(Debug, Args)]
pub struct AddSinkArgs {
    /// A TOML file with the settings of one [[sinks]] section
    file: PathBuf,
    /// Take this sink from a file that has several, such as members.toml
    #[arg(long, value_name = "TREE/NAME")]
    only: Option<String>,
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
    let settings = read(&args.file, args.only.as_deref())
        .map_err(|why| CommandFailure::usage(format!("{}: {}", args.file.display(), on_one_line(&why))))?;
    let [name, tree] = ["name", "tree"].map(|key| settings.get(key).and_then(Value::as_str));
    SinkChange::Add.record((name.unwrap_or_default(), tree), &args.connection, out, |out| {
        args.connection.run(&AddSink { settings: settings.clone() }, out, |added| {
            added.warnings.iter().for_each(|warning| warn(warning));
            format!("added {} (kept across restarts)", added.sink)
        })
    })
}

pub(super) fn change(args: &ChangeSinkArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let settings = text_settings(&args.settings)?;
    args.sink.run_recorded(
        SinkChange::Change,
        |name, tree| ChangeSink { name, tree, settings },
        "changed",
        out,
    )
}

/// Reads the settings of one sink from a file, with or without the `[[sinks]]` header.
fn read(file: &Path, only: Option<&str>) -> Result<Settings, String> {
    let text = tidewire_connectors::text_file::read_toml(file)
        .map_err(|error| format!("cannot be read: {error}"))?;
    let whole: toml::Table = super::whole_file::parse_toml(&text)?;
    if let Some(only) = only {
        let whole = json!(whole);
        let sinks = whole["sinks"].as_array().map_or(std::slice::from_ref(&whole), Vec::as_slice);
        let is_wanted =
            |sink: &&Value| sink["tree"].as_str().zip(sink["name"].as_str()) == only.split_once('/');
        let sink = sinks.iter().filter(|_| only.contains('/')).find(is_wanted).and_then(Value::as_object);
        let sink = sink.ok_or_else(|| format!("has no sink {only}; give it as TREE/NAME"))?;
        return Ok(sink.clone().into_iter().collect());
    }
    if whole.get("sinks").is_some_and(toml::Value::is_table) {
        return Err("has a table that starts with [sinks., so its first line must be [[sinks]]".to_owned());
    }
    // A whole configuration file has other sections. In any other file, they were meant for the sink.
    if whole.contains_key("sinks")
        && !whole.contains_key("cluster")
        && let Some(key) = whole.keys().find(|key| *key != "sinks")
    {
        return Err(format!(
            "{key} is outside [[sinks]]; move it below that line, and write a table as [sinks.{key}]"
        ));
    }
    let whole = json!(whole);
    let sink = match whole.get("sinks").and_then(Value::as_array).map(Vec::as_slice) {
        None => &whole,
        Some([sink]) => sink,
        Some(sinks) => {
            return Err(format!(
                "has {} sinks; put each in a separate file, or choose one with --only",
                sinks.len()
            ));
        }
    };
    let settings = sink.as_object().ok_or("sinks must contain a table of settings; write it as [[sinks]]")?;
    Ok(settings.clone().into_iter().collect())
}
