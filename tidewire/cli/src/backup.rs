//! The `backup` and `restore` commands: back up a running server, and create a data directory from a backup.

use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidewire_cluster::admin::maintenance::WriteBackup;
use tidewire_cluster::internal::restore as restore_backup;
use tidewire_cluster::internal::{BackupList, BackupSource, DirectoryBackup, StoreBackup, check};
use tidewire_cluster::internal::{Types, load_with, stored_contacts};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::disk::RealDisk;
use tidewire_core::id::TreeName;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tokio_util::sync::CancellationToken;

use super::client::{Client, Connection};
use super::file_owners::OwnerHandover;
use super::hyphens::is_before_marker;
use super::setup::all_backups;
use super::symlinks::link_target;
use super::table::{bytes_for_people, counted};

/// Words that people try as subcommands when they do not want a new backup. They are names only after `--`.
const COMMAND_WORDS: [&str; 15] = [
    "check", "delete", "describe", "help", "info", "inspect", "list", "ls", "prune", "remove", "restore",
    "rm", "show", "status", "verify",
];

/// The arguments of `backup`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BackupArgs {
    #[command(subcommand)]
    command: Option<BackupCommand>,
    /// The name of the backup, which the server writes under its backup.dir or to its backup.store. By default,
    /// it gets a name with the date and time, and the last seven such backups are kept. A name that looks like a
    /// command, such as list, must follow --
    name: Option<String>,
    /// Back up every active site of the profile
    #[arg(long, conflicts_with_all = ["at", "url"])]
    all: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Read a backup and verify all its checksums
    Check {
        #[command(flatten)]
        source: SourceArgs,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
}

/// The arguments that say where a backup is.
#[derive(Debug, Args)]
pub(crate) struct SourceArgs {
    /// The directory of the backup, or its name if --store is given
    pub(crate) path: PathBuf,
    /// Read the backup from this store of the configuration file
    #[arg(long, value_name = "NAME")]
    pub(crate) store: Option<String>,
    /// With --store: the configuration file of the site that was backed up (default: tidewire.toml)
    #[arg(short, long, value_name = "FILE", requires = "store")]
    pub(crate) config: Option<PathBuf>,
}

impl SourceArgs {
    /// Must be called within a runtime.
    pub(crate) fn open(&self, types: &Types) -> Result<Box<dyn BackupSource>, CommandFailure> {
        let Some(store) = &self.store else {
            let tasks = Tasks::new(Threads::Inline);
            return Ok(Box::new(DirectoryBackup::new(Arc::new(RealDisk), tasks, self.path.clone())));
        };
        let name = TreeName::new(self.path.to_string_lossy()).map_err(|_| {
            let given = self.path.display();
            CommandFailure::usage(format!(
                "{given} is not the name of a backup; with --store, give a name, not a path"
            ))
        })?;
        let config = load_with(self.config.as_deref().unwrap_or("tidewire.toml".as_ref()), types)?;
        let (store, never) = (types.open_store(&config, store)?.store, CancellationToken::new());
        Ok(Box::new(StoreBackup::new(store, &config.cluster.id, name.as_str(), Random::from_os(), never)))
    }
}

/// The arguments of `restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// The new data directory, which must be empty or not exist; it may be a mount point or a symbolic link
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Accept writes immediately. Use this only if no other site could have writes newer than the backup
    #[arg(long)]
    alone: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

pub fn backup(args: &BackupArgs, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    if let Some(BackupCommand::Check { source, json }) = &args.command {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        return runtime.block_on(async {
            let source = source.open(types)?;
            told(out, &check(source.as_ref()).await?, source.location(), *json, "is intact")
        });
    }
    let name = args.name.as_deref();
    if let Some(name) = name.filter(|name| COMMAND_WORDS.contains(name) && is_before_marker(name.as_ref())) {
        return Err(CommandFailure::usage(format!(
            "no backup was made, because {name:?} looks like a command; backups are the folders in backup.dir or \
             backup.store, `tidewire status` shows the age of the last one, and `tidewire backup check PATH` verifies \
             one; to make a backup with this name, put any options first and run `tidewire backup -- {name}`"
        )));
    }
    if args.all {
        return all_backups::back_up(name, &args.connection, out);
    }
    let (json, text) = write_backup(&Client::new(&args.connection)?, name, "this site")?;
    Ok(writeln!(out, "{}", if args.connection.json { json.to_string() } else { text })?)
}

/// Backs up one server, which warnings call `site`. Returns the result as JSON and as text.
pub(crate) fn write_backup(
    client: &Client,
    name: Option<&str>,
    site: &str,
) -> Result<(Value, String), CommandFailure> {
    // Whether the awaited backup was requested by this command, and therefore has all writes made before it.
    let mut is_own = false;
    loop {
        // The server responds within a minute, finished or not. Repeating the request waits for the same backup.
        let reply = client.call(&WriteBackup { name: name.map(str::to_owned) })?;
        let answer = reply.parse()?;
        is_own |= !answer.resumed;
        if !answer.done || !is_own {
            continue;
        }
        for tree in &answer.omitted_trees {
            let warning = format!(
                "tree {tree} has files on {site}, but is not in the backup because it is not served; \
                 list it in the configuration, or remove it with `tidewire trees delete {tree}`"
            );
            CommandFailure::usage(warning).report();
        }
        let [all, copied] =
            [answer.bytes, answer.copied_bytes].map(|bytes| bytes_for_people(bytes.unwrap_or(0)));
        let path = answer.path.unwrap_or_default();
        return Ok((reply.json, format!("backed up to {path}: {all} in total, {copied} newly copied")));
    }
}

pub fn restore(args: &RestoreArgs, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let data_dir = link_target(&args.data_dir)
        .map_err(|error| CommandFailure::usage(format!("--data-dir {}: {error}", args.data_dir.display())))?;
    let handover = OwnerHandover::begin(&data_dir);
    let restored = runtime.block_on(async {
        let source = args.source.open(types)?;
        let list = restore_backup(&RealDisk, source.as_ref(), &data_dir, args.alone).await?;
        // The restore has succeeded, even if a newer backup has replaced this one by now.
        let contacts = stored_contacts(source.as_ref(), &list).await.unwrap_or_default();
        Ok::<_, CommandFailure>((list, contacts))
    });
    let (list, contacts) = restored?;
    let said = if args.alone {
        "was restored; never run it at the same time as the original"
    } else {
        "was restored; it accepts no writes until it has heard from its peers. \
         Never run it at the same time as the original"
    };
    told(out, &list, args.data_dir.display().to_string(), args.json, said)?;
    if args.alone && !args.json {
        if !contacts.is_empty() {
            writeln!(out, "It remembers {}.", Vec::from_iter(contacts).join(", "))?;
        }
        writeln!(
            out,
            "A normal start contacts the stored and configured peers, sinks, sources and webhooks. For a drill, use \
             `tidewire serve --isolated`."
        )?;
    }
    if let Some(advice) = handover.advice().filter(|_| !args.json) {
        writeln!(out, "{advice}")?;
    }
    Ok(())
}

fn told(
    out: &mut dyn Write,
    list: &BackupList,
    path: String,
    as_json: bool,
    said: &str,
) -> Result<(), CommandFailure> {
    let BackupList { cluster, written_ms, files } = list;
    let bytes: u64 = files.iter().map(|file| file.bytes).sum();
    if as_json {
        let files = files.len();
        let shown = json!({"path": path, "cluster": cluster, "written_ms": written_ms, "files": files, "bytes": bytes});
        writeln!(out, "{shown}")?;
    } else {
        let files = counted(files.len() as u64, "file");
        writeln!(out, "{path} {said}: {cluster}, {files}, {}", bytes_for_people(bytes))?;
    }
    Ok(())
}
