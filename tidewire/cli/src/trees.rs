//! The `trees` commands: list, create, change, move and delete the trees of a running server.

use std::collections::BTreeSet;
use std::io::Write;

use clap::{Args, Subcommand};
use serde_json::Value;
use tidewire_cluster::admin::Settings;
use tidewire_cluster::admin::trees::{
    AcceptAllLosses, AcceptLoss, AcceptedLosses, CreateTree, DeleteTree, ListTrees, MoveTree, MovedTree,
    SetTree,
};
use tidewire_cluster::status::{TreeMember, TreeSource};
use tidewire_cluster::terminal::{CommandFailure, on_one_line};
use tidewire_core::error::{Error, ErrorKind};

use super::client::{Client, Connection};
use super::setup::all_trees;
use super::setup::recording::MemberChange;
use super::table::{Table, bytes_for_people};

/// The commands about trees.
#[derive(Debug, Subcommand)]
pub enum TreesCommand {
    /// List the trees with their settings and where they come from
    List(Connection),
    /// Create a tree; it is kept across restarts
    #[command(alias = "add")]
    Create(CreateArgs),
    /// Change the settings of a tree created with `trees create`
    Set(SetArgs),
    /// Make another site the home of a tree; run it on the current home
    Move(MoveTreeArgs),
    /// Continue without the data that health reports as lost; backups can then replace those that still have it
    AcceptLoss(AcceptLossArgs),
    /// Delete a tree and its files
    Delete(DeleteTreeArgs),
}

/// A tree and its settings.
#[derive(Debug, Args)]
pub struct SettingsArgs {
    /// The tree
    name: String,
    /// A [[trees]] setting, such as wal_retention=7d. Separate list items with commas. An empty value (KEY=) restores
    /// the default
    #[arg(value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<(String, String)>,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `trees create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    #[command(flatten)]
    tree: SettingsArgs,
    /// Create the tree on every site of the profile that lacks it
    #[arg(long, conflicts_with_all = ["at", "url"])]
    all: bool,
}

/// The arguments of `trees set`.
#[derive(Debug, Args)]
pub struct SetArgs {
    #[command(flatten)]
    changed: SettingsArgs,
    /// Allow a change of `interest` that removes keys from this site
    #[arg(long)]
    force: bool,
    /// Change the tree on every site of the profile
    #[arg(long, conflicts_with_all = ["at", "url"])]
    all: bool,
}

/// The arguments of `trees move`.
#[derive(Debug, Args)]
pub struct MoveTreeArgs {
    /// The tree
    name: String,
    /// The cluster.id of the new home
    #[arg(long, value_name = "SITE")]
    to: String,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `trees accept-loss`.
#[derive(Debug, Args)]
pub struct AcceptLossArgs {
    /// The tree
    #[arg(required_unless_present = "all")]
    name: Option<String>,
    /// Accept the losses of all trees, and that of the site's metadata
    #[arg(long, conflicts_with = "name")]
    all: bool,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `trees delete`.
#[derive(Debug, Args)]
pub struct DeleteTreeArgs {
    /// The tree
    name: String,
    /// Delete the tree even if a sink or a peer still needs it
    #[arg(long)]
    force: bool,
    /// Delete the tree on every site of the profile; all of them must answer
    #[arg(long, conflicts_with_all = ["at", "url"])]
    all: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn parse_setting(given: &str) -> Result<(String, String), String> {
    let pair = given.split_once('=').filter(|(key, _)| !key.is_empty());
    let (key, value) = pair.ok_or("expected KEY=VALUE, such as wal_retention=7d")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Converts `KEY=VALUE` arguments to settings. Every value is sent as text.
pub(super) fn text_settings(given: &[(String, String)]) -> Result<Settings, CommandFailure> {
    check_unique(given)?;
    Ok(given.iter().map(|(key, value)| (key.clone(), Value::from(value.clone()))).collect())
}

/// Refuses a setting that is given twice. Otherwise `interest=a/ interest=b/` would drop the keys under `a/`.
pub(super) fn check_unique(given: &[(String, String)]) -> Result<(), CommandFailure> {
    let mut seen = BTreeSet::new();
    match given.iter().find(|(key, _)| !seen.insert(key)) {
        Some((key, _)) => Err(CommandFailure::usage(format!(
            "nothing was changed, because {key} is given more than once; separate the items of a list with commas"
        ))),
        None => Ok(()),
    }
}

pub fn run(command: &TreesCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        TreesCommand::List(connection) => list(connection, out),
        TreesCommand::Create(CreateArgs { tree: args, all }) => {
            let mut settings = text_settings(&args.settings)?;
            let named = settings.insert("name".to_owned(), args.name.clone().into());
            if named.is_some_and(|named| named != args.name.as_str()) {
                return Err(CommandFailure::usage("name= contradicts the name of the tree; remove it"));
            }
            if *all {
                return all_trees::create(&CreateTree { settings }, &args.connection, out);
            }
            MemberChange::Tree(&args.name).record(&args.connection, out, |out| {
                args.connection.run(&CreateTree { settings }, out, |created| match created.entries {
                    0 => format!("created {} (kept across restarts)", args.name),
                    1 => format!("adopted {} with its existing entry", args.name),
                    entries => format!("adopted {} with its {entries} existing entries", args.name),
                })
            })
        }
        TreesCommand::Set(SetArgs { changed: args, force, all }) => {
            if args.settings.is_empty() {
                return Err(CommandFailure::usage("specify at least one setting: KEY=VALUE"));
            }
            let request =
                SetTree { tree: args.name.clone(), force: *force, settings: text_settings(&args.settings)? };
            if *all {
                return all_trees::set(&request, &args.connection, out);
            }
            MemberChange::Tree(&args.name).record(&args.connection, out, |out| {
                args.connection.run(&request, out, |changed| {
                    format!("changed {}{}", args.name, all_trees::describe_restart(&changed.needs_restart))
                })
            })
        }
        TreesCommand::Move(args) => move_tree(args, out),
        TreesCommand::AcceptLoss(AcceptLossArgs { name, connection, .. }) => match name.clone() {
            Some(tree) => connection.run(&AcceptLoss { tree }, out, |losses| describe_losses(&losses)),
            None => connection.run(&AcceptAllLosses {}, out, |losses| describe_losses(&losses)),
        },
        TreesCommand::Delete(args) => {
            let request = DeleteTree { tree: args.name.clone(), force: args.force };
            if args.all {
                return all_trees::delete(&request, &args.connection, out);
            }
            MemberChange::DeletedTree(&args.name).record(&args.connection, out, |out| {
                args.connection.run(&request, out, |deleted| {
                    format!("deleted {}; freed {} of log", args.name, bytes_for_people(deleted.freed_bytes))
                })
            })
        }
    }
}

fn move_tree(args: &MoveTreeArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&args.connection)?;
    let reply = client.call(&MoveTree { tree: args.name.clone(), to: args.to.clone() })?;
    if args.connection.json {
        writeln!(out, "{}", reply.json)?;
    }
    let MovedTree { tree, home, changed, waiting, warnings, .. } = reply.parse()?;
    if !args.connection.json {
        let summary = if changed {
            format!("moved {tree} to {home}")
        } else {
            format!("{home} already is the home of {tree}")
        };
        writeln!(out, "{}", on_one_line(&summary))?;
        for warning in warnings {
            writeln!(out, "warning: {}", on_one_line(&warning))?;
        }
    }
    // A script must not go on to stop the former home, which the new one may be waiting for.
    waiting.map_or(Ok(()), |reason| {
        let message = format!("{home} accepts no writes yet, because {reason}; it then starts by itself");
        Err(Error::new(ErrorKind::Unavailable, message).into())
    })
}

fn describe_losses(losses: &AcceptedLosses) -> String {
    if losses.accepted.is_empty() {
        return "there is no loss to accept".to_owned();
    }
    format!("accepted: {}", losses.accepted.join("\naccepted: "))
}

fn list(connection: &Connection, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let reply = client.call(&ListTrees {})?;
    if connection.json {
        writeln!(out, "{}", reply.json_list())?;
        return Ok(());
    }
    let trees = reply.parse()?.trees;
    if trees.is_empty() {
        writeln!(out, "no trees: create one with `tidewire trees create NAME`, or list it under [[trees]]")?;
        return Ok(());
    }
    write!(out, "{}", table(&trees))?;
    for settings in trees.iter().filter_map(|tree| tree.settings.as_ref()) {
        if let Some(provider) = &settings.log_provider {
            writeln!(out, "tree {:?} has log_provider = {provider:?}", settings.name)?;
        }
    }
    Ok(())
}

fn table(trees: &[TreeMember]) -> Table {
    let mut table = Table::new([
        "TREE",
        "FROM",
        "PARTITIONS",
        "CONSISTENCY",
        "INTEREST",
        "WAL_RETENTION",
        "WAL_MAX_BYTES",
    ]);
    for tree in trees {
        let source = match (tree.source, tree.open) {
            (TreeSource::Listed, true) => "configuration",
            (TreeSource::Listed, false) => "configuration (not served)",
            (TreeSource::Kept, true) => "trees create",
            (TreeSource::Kept, false) => "trees create (not served)",
            (TreeSource::None, true) => "- (until the next start)",
            (TreeSource::None, false) => "- (files only)",
        };
        let text = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        let settings = tree.settings.as_ref();
        table.row([
            tree.name.clone(),
            source.to_owned(),
            text(settings.map(|settings| settings.partitions.to_string())),
            text(settings.map(|settings| format!("{:?}", settings.consistency).to_lowercase())),
            text(
                settings
                    .filter(|settings| !settings.interest.is_empty())
                    .map(|settings| settings.interest.join(", ")),
            ),
            text(settings.and_then(|settings| Some(settings.wal_retention?.to_string()))),
            text(settings.and_then(|settings| Some(settings.wal_max_bytes?.to_string()))),
        ]);
    }
    table
}
