//! `stores`: commands for the buckets and databases that hold backups or a site's data.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde_json::json;
use tidewire_cluster::internal::{Types, load_with};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::error::Error;
use tidewire_core::random::Random;
use tidewire_site::store::{CheckDepth, check};

use super::site::{MoveArgs, ReclaimArgs, move_store, reclaim};

#[derive(Debug, Subcommand)]
pub enum StoresCommand {
    /// Test that a store is safe to use, and measure its latency; needs no running server
    ///
    /// Exits with 1 if the store is unsafe or denies access, and with 3 if it is unreachable.
    Check(CheckArgs),
    /// Move a running site to another store; writes wait for a few seconds at the end
    Move(MoveArgs),
    /// Delete a site's data from a store that it has moved away from
    Reclaim(ReclaimArgs),
}

/// The arguments of `stores check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// The name of the store in the configuration file
    name: String,
    /// The configuration file
    #[arg(short, long, value_name = "FILE", default_value = "tidewire.toml")]
    config: PathBuf,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

pub fn run(command: &StoresCommand, types: &Types, out: &mut dyn Write) -> Result<ExitCode, CommandFailure> {
    match command {
        StoresCommand::Check(args) => check_store(args, types, out),
        StoresCommand::Move(args) => move_store(args, out).map(|()| ExitCode::SUCCESS),
        StoresCommand::Reclaim(args) => reclaim(args, types, out).map(|()| ExitCode::SUCCESS),
    }
}

/// Exits with 0 if the store passes, 1 if it is unsafe or denies access, 2 for wrong settings, and 3 if it is down.
fn check_store(args: &CheckArgs, types: &Types, out: &mut dyn Write) -> Result<ExitCode, CommandFailure> {
    let config = load_with(&args.config, types)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (report, standbys) = runtime.block_on(async {
        let store = types.open_store(&config, &args.name)?.store;
        let report = check(store.as_ref(), CheckDepth::Full, &Random::from_os()).await?;
        Ok::<_, Error>((report, store.synchronous_standbys().await?))
    })?;
    let note = config.site.as_ref().and_then(|site| {
        let (journal, files) = (&site.store, site.files.as_ref()?);
        (journal != files && [journal, files].contains(&&args.name)).then(|| {
            format!(
                "site.files keeps the checkpoints in store {files}, apart from the journal in store {journal}. Nodes \
                 need both to start, so the site survives the loss of a region only if both stores do"
            )
        })
    });
    if args.json {
        let mut shown = json!(report);
        (shown["store"], shown["passed"]) = (json!(args.name), json!(report.passed()));
        (shown["synchronous_standbys"], shown["note"]) = (json!(standbys), json!(note));
        writeln!(out, "{shown}")?;
    } else if report.passed() {
        writeln!(out, "{report}\n")?;
        if let Some(standbys) = standbys.as_deref() {
            writeln!(out, "synchronous standbys: {}", if standbys.is_empty() { "none" } else { standbys })?;
        }
        if let Some(note) = note {
            writeln!(out, "note: {note}")?;
        }
        writeln!(out, "store {} passed", args.name)?;
    } else {
        writeln!(
            out,
            "{report}\n\nstore {} is not safe: sites and backups refuse it; use another one",
            args.name
        )?;
    }
    Ok(if report.passed() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
