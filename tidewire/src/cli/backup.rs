//! The `backup` and `restore` commands: back up a running server, and create a data directory from a backup.

use std::io::Write;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::json;
use tidewire_core::disk::RealDisk;

use super::CommandFailure;
use super::client::{Client, Connection};
use super::symlinks::link_target;
use super::table::{bytes_for_people, counted};
use crate::cluster::{BackupList, check, restore as restore_backup};

/// The arguments of `backup`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    command: Option<BackupCommand>,
    /// The name of the backup, which the server writes under its backup.dir
    #[arg(default_value = "backup")]
    name: String,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Read a backup and verify all its checksums
    Check {
        /// The directory of the backup
        path: PathBuf,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
}

/// The arguments of `restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The directory of the backup
    path: PathBuf,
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

#[derive(Deserialize)]
struct Answer {
    done: bool,
    /// Whether the server treated the request as a repetition of an earlier one.
    #[serde(default)]
    resumed: bool,
    #[serde(default)]
    path: String,
    #[serde(default)]
    bytes: u64,
    #[serde(default)]
    copied_bytes: u64,
}

pub(crate) fn backup(args: &BackupArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    if let Some(BackupCommand::Check { path, json }) = &args.command {
        let list = BackupList::read(&RealDisk, path)?;
        check(&RealDisk, path, &list)?;
        return told(out, &list, path.display().to_string(), *json, "is intact");
    }
    let client = Client::new(&args.connection)?;
    // Whether the awaited backup was requested by this command, and therefore has all writes made before it.
    let mut is_own = false;
    loop {
        // The server responds within a minute, finished or not. Repeating the request waits for the same backup.
        let query = [("name", args.name.as_bytes())];
        let raw = client.order("POST", "/v1/admin/backup", &query, None)?;
        let answer = Answer::deserialize(&raw).map_err(|error| client.not_understood(&error))?;
        is_own |= !answer.resumed;
        if !answer.done || !is_own {
            continue;
        }
        if args.connection.json {
            writeln!(out, "{raw}")?;
        } else {
            let (all, copied) = (bytes_for_people(answer.bytes), bytes_for_people(answer.copied_bytes));
            writeln!(out, "backed up to {}: {all} in total, {copied} newly copied", answer.path)?;
        }
        return Ok(());
    }
}

pub(crate) fn restore(args: &RestoreArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let data_dir = link_target(&args.data_dir)
        .map_err(|error| CommandFailure::usage(format!("--data-dir {}: {error}", args.data_dir.display())))?;
    let restored = runtime.block_on(restore_backup(&RealDisk, &args.path, &data_dir, args.alone));
    let said = if args.alone {
        "was restored; never run it at the same time as the original"
    } else {
        "was restored; it accepts no writes until it has heard from its peers. \
         Never run it at the same time as the original"
    };
    told(out, &restored?, args.data_dir.display().to_string(), args.json, said)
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
