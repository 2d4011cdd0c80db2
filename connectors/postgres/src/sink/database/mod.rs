//! The sink with the setting `source`: it keeps all tables of a PostgreSQL source equal to the originals, and shows
//! only states that the source database has had.
//!
//! The `assembler` follows the log and finds the last point at which the source was consistent. The `writer` then
//! *publishes* the changes up to that point in the tables, and *stages* the rest in a table of its own, all in one
//! transaction with the sink's progress.

mod assembler;
mod attempts;
mod bounds;
mod columns;
mod definitions;
mod hierarchy;
mod migration;
mod planner;
mod replica_role;
mod run;
mod schema;
mod source_state;
mod stage;
mod startup;
mod statements;
mod stored;
mod target;
#[cfg(test)]
mod tests;
mod writer;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::SourceView;

pub(super) use self::attempts::Attempts;
pub(super) use self::run::DatabaseRun;
pub(super) use self::stage::{stage_loss, stage_name};
pub(super) use self::startup::resume;
pub(super) use self::stored::{Catalog, SourceProgress};
use super::errors::misconfigured;

fn sources(ctx: &SinkContext) -> Result<&dyn SourceView, SinkError> {
    ctx.changes.sources().ok_or_else(|| misconfigured("this feed has no sources; replace source with table"))
}

/// Returns the error that makes the sink start over from a snapshot. Readers see the old rows until it is complete.
fn start_over(ctx: &SinkContext, reason: &str) -> SinkError {
    ctx.publication.request_snapshot(reason);
    SinkError::new(SinkErrorKind::Transient, reason)
}

/// Returns an admin command for this sink, such as `restart`, for use in a message.
fn command(ctx: &SinkContext, verb: &str) -> String {
    let target = if verb == "reset" { " --to beginning" } else { "" };
    format!("`tidewire sinks {verb} {} --tree {}{target}`", ctx.sink, ctx.tree)
}
