//! The `site` commands, which put a site into a store and take it out again, and the commands that move it between
//! stores.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidewire_cluster::admin::AdminRequest;
use tidewire_cluster::admin::nodes::{MoveToStore, ReclaimProgress, ReclaimStore};
use tidewire_cluster::cluster::{Cluster, ClusterBuilder};
use tidewire_cluster::internal::{Types, load_with};
use tidewire_cluster::site::{InitOptions, RecoveryOptions, RecoverySource, SiteTransfer};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::error::Error;

use super::client::{Client, Connection};
use super::file_owners::OwnerHandover;
use super::symlinks::link_target;
use super::table::{bytes_for_people, counted};

/// The commands that create and dissolve a site in a store.
#[derive(Debug, Subcommand)]
pub enum SiteCommand {
    /// Create the site in its store, either empty or from the data directory of a stopped server
    Init(InitArgs),
    /// Take the site out of its store, and write an ordinary data directory; stop all nodes first
    Export(ExportArgs),
}

/// The arguments of `site init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// The node's configuration file
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// Only upload the files of a server that is still running, so that a later `site init` is quick
    #[arg(long, conflicts_with = "recovery")]
    prepare: bool,
    /// Adopt a site that was copied from another bucket or prefix, or reset to an earlier state. This counts as a restore
    #[arg(long, group = "recovery")]
    from_copy: bool,
    /// Create the site again in an empty prefix, from the data directory of its last owner. This counts as a restore
    #[arg(long, group = "recovery")]
    from_node: bool,
    /// Continue although acknowledged writes are lost: cut the journal of a copy at its first gap, or use a directory that
    /// is damaged or belongs to an earlier owner
    #[arg(long, requires = "recovery")]
    accept_loss: bool,
    /// Accept writes immediately after a restore. Use this only if no other site could have newer writes
    #[arg(long, requires = "recovery")]
    alone: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// The arguments of `site export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// The configuration file of one of the nodes
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// The new data directory, which must be empty or not exist
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// The arguments of `stores move`.
#[derive(Debug, Args)]
pub struct MoveArgs {
    /// The new store, which must be in the configuration of every node
    #[arg(long, value_name = "NAME")]
    to: String,
    /// The new store for the checkpoints; without it, they stay in site.files if that is set
    #[arg(long, value_name = "NAME")]
    files: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

/// The arguments of `stores reclaim`.
#[derive(Debug, Args)]
pub struct ReclaimArgs {
    /// The store that the site has moved away from, or was exported from
    name: String,
    /// Work on the store directly, with the settings in this file, instead of asking a server
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// Runs a command that works on the stores of a configuration file, without a server.
pub(super) fn with_builder<T>(
    file: &Path,
    types: &Types,
    command: impl AsyncFnOnce(ClusterBuilder) -> Result<T, Error>,
) -> Result<T, CommandFailure> {
    let builder = Cluster::builder(load_with(file, types)?).types(types.clone());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Ok(runtime.block_on(command(builder))?)
}

pub fn run(command: &SiteCommand, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        SiteCommand::Init(args) => init(args, types, out),
        SiteCommand::Export(args) => export(args, types, out),
    }
}

fn init(args: &InitArgs, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let _handover = OwnerHandover::begin(&load_with(&args.config, types)?.cluster.data_dir);
    if args.from_copy || args.from_node {
        return recover(args, types, out);
    }
    let options = InitOptions { prepare: args.prepare, ..InitOptions::default() };
    let transfer = with_builder(&args.config, types, async |builder| builder.init_site(options).await)?;
    let (location, contents) = (&transfer.location, contents(&transfer));
    let uploaded = bytes_for_people(transfer.transferred_bytes);
    if args.json {
        writeln!(out, "{}", json!(transfer))?;
    } else if args.prepare {
        writeln!(
            out,
            "uploaded {uploaded} to {location}; now stop the server, and run `tidewire site init`"
        )?;
    } else {
        if transfer.trees.is_empty() {
            writeln!(out, "created the site in {location}; the first node will create the configured trees")?;
        } else {
            writeln!(out, "created the site in {location}: {contents}, {uploaded} uploaded")?;
        }
        writeln!(out, "start its nodes with `tidewire serve`")?;
    }
    Ok(())
}

fn recover(args: &InitArgs, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let mut options =
        RecoveryOptions::new(if args.from_node { RecoverySource::Node } else { RecoverySource::Copy });
    (options.alone, options.accept_loss) = (args.alone, args.accept_loss);
    let recovery = with_builder(&args.config, types, async |builder| builder.recover_site(options).await)?;
    if args.json {
        return Ok(writeln!(out, "{}", json!(recovery))?);
    }
    let (location, contents) = (&recovery.transfer.location, contents(&recovery.transfer));
    let waits = if args.alone { "" } else { "; it accepts no writes until it has heard from its peers" };
    if args.from_node {
        writeln!(out, "created the site in {location} from this node's files: {contents}{waits}")?;
        writeln!(
            out,
            "on the other nodes, set the same site.store and empty data_dir. Never run the former site again"
        )?;
    } else {
        writeln!(
            out,
            "adopted the copy in {location}{waits}. Never run it at the same time as the original"
        )?;
    }
    if let Some(discarded) = &recovery.discarded {
        let (slots, first) = (counted(discarded.slots, "slot"), &discarded.first_object);
        writeln!(
            out,
            "warning: discarded {slots} of the journal, from {first} on. Their writes are lost, unless a peer has them"
        )?;
    }
    if recovery.after_crash {
        writeln!(
            out,
            "warning: this node did not stop cleanly. Changes to trees, peers and sinks in its last second may be \
             missing, and an unacknowledged batch across trees may be incomplete. If its machine crashed, recent \
             writes that no peer has may be missing too"
        )?;
    }
    Ok(())
}

fn export(args: &ExportArgs, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let shown = args.data_dir.display();
    let data_dir = link_target(&args.data_dir)
        .map_err(|error| CommandFailure::usage(format!("--data-dir {shown}: {error}")))?;
    let handover = OwnerHandover::begin(&data_dir);
    let transfer = with_builder(&args.config, types, async |builder| builder.export_site(&data_dir).await)?;
    if args.json {
        writeln!(out, "{}", json!(transfer))?;
    } else {
        writeln!(out, "exported the site from {} to {shown}: {}", transfer.location, contents(&transfer))?;
        writeln!(
            out,
            "to serve it, remove [site] from the configuration, and set cluster.data_dir to {shown}"
        )?;
        writeln!(
            out,
            "`tidewire stores reclaim NAME -c FILE`, with the present file, deletes the data in the store"
        )?;
        if let Some(advice) = handover.advice() {
            writeln!(out, "{advice}")?;
        }
    }
    Ok(())
}

fn contents(transfer: &SiteTransfer) -> String {
    format!("{}, {}", counted(transfer.trees.len() as u64, "tree"), bytes_for_people(transfer.total_bytes))
}

pub(super) fn move_store(args: &MoveArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let request = MoveToStore { name: args.to.clone(), files: args.files.clone() };
    let (answer, _) = repeat_until_done(&args.connection, &request, |progress| progress.done)?;
    if args.connection.json {
        writeln!(out, "{answer}")?;
        return Ok(());
    }
    let files = args.files.as_ref().map(|files| format!(" and site.files = {files:?}")).unwrap_or_default();
    writeln!(out, "moved the site to store {}", args.to)?;
    writeln!(out, "on every node, set site.store = {:?}{files}", args.to)?;
    writeln!(out, "`tidewire stores reclaim NAME` deletes the site's data from the old store")?;
    Ok(())
}

pub(super) fn reclaim(args: &ReclaimArgs, types: &Types, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let name = args.name.clone();
    let (answer, progress) = match &args.config {
        Some(file) => {
            let deleted_objects =
                with_builder(file, types, async |builder| builder.reclaim_store(&name).await)?;
            let progress = ReclaimProgress { store: name, done: true, deleted_objects };
            (json!(progress), progress)
        }
        None => repeat_until_done(&args.connection, &ReclaimStore { name }, |progress| progress.done)?,
    };
    if args.connection.json {
        writeln!(out, "{answer}")?;
    } else {
        let deleted = counted(progress.deleted_objects, "object");
        writeln!(out, "deleted {deleted} from store {}", args.name)?;
    }
    Ok(())
}

/// Sends a command that the server answers after at most 20 s, finished or not, until it has finished.
fn repeat_until_done<R: AdminRequest>(
    connection: &Connection,
    request: &R,
    is_done: fn(&R::Response) -> bool,
) -> Result<(Value, R::Response), CommandFailure> {
    let client = Client::new(connection)?;
    loop {
        let reply = client.call(request)?;
        let progress = reply.parse()?;
        if is_done(&progress) {
            return Ok((reply.json, progress));
        }
    }
}
