//! The start of a run and of a takeover: compares the destination with what the sink knows, and fences other processes.

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::Cursor;
use tidewire_core::sink::{OwnerRecord, PositionCheck, SinkContext, StoredPosition};

use super::config::PostgresSinkConfig;
use super::database::stage_loss;
use super::errors::misconfigured;
use super::mapping::identity_of;
use super::progress::Progress;
use super::run::PostgresRun;
use super::session::{ProgressRow, Session};
use super::table::{Table, TableIdentity};
use super::writer::TableWriter;
use crate::causes;

/// The state of the destination when a run starts.
pub(super) struct Destination {
    pub(super) table: Option<Table>,
    /// The table as the sink last saw it.
    pub(super) identity: TableIdentity,
    pub(super) progress: Progress,
    /// The error for a table that may have lost rows or columns since then.
    pub(super) loss: Option<SinkError>,
}

/// Encodes the sink's state: the last committed position, and the table that has it.
pub(super) fn encode_state(table: &str, committed: Cursor) -> Bytes {
    format!("{committed} {table}").into()
}

pub(super) fn full_name(session: &Session) -> String {
    format!("{} in database {}", session.table, session.database)
}

/// Returns the last committed position according to the sink's state.
fn decode_state(session: &Session, state: &[u8]) -> Result<Cursor, SinkError> {
    let parse = || {
        let (position, table) = std::str::from_utf8(state).ok()?.split_once(' ')?;
        Some((position.parse().ok()?, table))
    };
    match parse() {
        Some((position, table)) if table == full_name(session) => Ok(position),
        Some((_, table)) => Err(SinkError::destination_changed(format!("it has written to table {table}"))),
        None => Err(SinkError::destination_changed("it was a sink of another type")),
    }
}

/// Begins a transaction that excludes all other processes. Returns the destination and the position to resume from.
pub(super) async fn open_exclusively(
    config: &PostgresSinkConfig,
    ctx: &SinkContext,
) -> Result<(Session, Destination, Cursor), SinkError> {
    let session = Session::open(config, ctx).await?;
    // A process that may not deliver must not disturb the one that does, so check before ending its transaction.
    Destination::read(&session, config, ctx).await?.position(&session, ctx).await?;
    session.begin_exclusively().await?;
    let destination = Destination::read(&session, config, ctx).await?;
    let from = destination.position(&session, ctx).await?;
    Ok((session, destination, from))
}

/// Starts a run. Returns it with the position to resume from, if the destination has one.
pub(super) async fn resume(
    config: &PostgresSinkConfig,
    ctx: &SinkContext,
) -> Result<(PostgresRun, Option<Cursor>), SinkError> {
    let (session, destination, from) = open_exclusively(config, ctx).await?;
    let Destination { table, identity, mut progress, loss } = destination;
    let table = match table {
        Some(table) => table,
        None => Table::create(&session.client, &session.table, config).await?,
    };
    // Starting over is no permission, because a takeover does that without being told to.
    if identity.oid == 0 && !is_accepted_by_command(ctx) && !table.is_empty(&session.client).await? {
        return Err(foreign_rows(&session, ctx));
    }
    if loss.is_some() {
        // The sink is starting over. The old watermarks must not tell a successor that the table is complete.
        progress = progress.without_position();
    }
    let committed = progress.position_of(ctx.instance).map(|kept| kept.position);
    if committed.is_some() {
        progress.lease = ctx.epoch.get();
    }
    let keeps_rows = committed.is_some() || !(ctx.restart.is_from_snapshot || ctx.restart.is_accepted);
    if keeps_rows && loss.is_none() {
        report_partitions(&session, ctx, &table, &identity).await?;
    }
    let epoch = session.raise_epoch(ctx, &identity_of(config, &table), &progress).await?;
    session.mark_table(table.oid).await?;
    let writer = TableWriter::prepare(session, config, &table, epoch, &progress).await?;
    writer.session.commit().await?;

    let mut run = PostgresRun::new(ctx.clone(), &config.format(), writer, from);
    if let Some(committed) = committed {
        run.continue_after(committed, &progress);
        if let Some((tenure, watermarks)) = ctx.tenure.as_ref().zip(progress.owner_record().progress) {
            tenure.resume_from(&watermarks);
        }
    }
    Ok((run, committed.and(Some(from))))
}

/// Returns whether `sinks accept` has created this instance. `sinks reset` sets the same flag, but notes its instance.
fn is_accepted_by_command(ctx: &SinkContext) -> bool {
    ctx.restart.is_accepted && ctx.findings.note("reset") != Some(ctx.instance.get().to_string())
}

/// The halt of a sink that has never run on its table, and finds rows in it.
fn foreign_rows(session: &Session, ctx: &SinkContext) -> SinkError {
    let sink = format!("{} --tree {}", ctx.sink, ctx.tree);
    misconfigured(format!(
        "table {} has rows that this sink has not written; choose another table, or empty it and run `tidewire sinks \
         restart {sink}`; if the sink may overwrite and delete those rows, run `tidewire sinks accept {sink}`",
        session.table
    ))
}

/// Reports the partitions whose rows may have left the table since `known`.
async fn report_partitions(
    session: &Session,
    ctx: &SinkContext,
    table: &Table,
    known: &TableIdentity,
) -> Result<(), SinkError> {
    let is_removed = !table.has_partitions_of(known);
    if is_removed {
        // This is only a notice, because dropping old partitions is a usual way to expire rows.
        ctx.findings.raise(&causes::REMOVED_PARTITION, &[]);
    }
    let is_emptied = table.has_emptied_partitions(&session.client, known).await?;
    if is_emptied {
        ctx.findings.raise(&causes::EMPTIED_PARTITION, &[]);
    }
    if is_removed || is_emptied {
        // The run's first commit records the current partitions, so a later run would not notice the change.
        let stored = ctx.findings.store_now().await;
        stored.map_err(|error| SinkError::new(SinkErrorKind::Transient, error.to_string()))?;
    }
    Ok(())
}

/// Makes this site the owner in the progress table, unless a greater owner is there. Returns the previous record.
pub(super) async fn claim(config: &PostgresSinkConfig, ctx: &SinkContext) -> Result<OwnerRecord, SinkError> {
    let Some(tenure) = &ctx.tenure else { return Ok(OwnerRecord::default()) };
    let owner = &tenure.ownership().owner;
    let is_taken = |record: &OwnerRecord| record.owner.as_ref().is_some_and(|stored| stored >= owner);
    let session = Session::open(config, ctx).await?;
    let record = read_for_successor(&session, config, ctx).await?.1.owner_record();
    if is_taken(&record) {
        session.confirm_progress().await?;
        return Ok(record);
    }
    // The former owner may commit until this transaction has the lock.
    session.begin_exclusively().await?;
    let (identity, mut progress) = read_for_successor(&session, config, ctx).await?;
    let record = progress.owner_record();
    if is_taken(&record) {
        session.confirm_progress().await?;
    } else {
        progress.set_owner(owner);
        session.raise_epoch(ctx, &identity, &progress).await?;
        session.commit().await?;
    }
    Ok(record)
}

/// Returns the record in the progress table. It takes no lock, so the owner's transaction continues.
pub(super) async fn read_owner(
    config: &PostgresSinkConfig,
    ctx: &SinkContext,
) -> Result<OwnerRecord, SinkError> {
    let session = Session::open(config, ctx).await?;
    Ok(read_for_successor(&session, config, ctx).await?.1.owner_record())
}

/// Reads the progress. It has no watermarks if the table may have lost rows, so that a successor delivers every key.
async fn read_for_successor(
    session: &Session,
    config: &PostgresSinkConfig,
    ctx: &SinkContext,
) -> Result<(TableIdentity, Progress), SinkError> {
    let Destination { identity, progress, loss, .. } = Destination::read(session, config, ctx).await?;
    Ok((identity, if loss.is_some() { progress.without_position() } else { progress }))
}

impl Destination {
    /// Fails if the table belongs to another sink.
    async fn read(
        session: &Session,
        config: &PostgresSinkConfig,
        ctx: &SinkContext,
    ) -> Result<Self, SinkError> {
        let row = session.read_progress().await?;
        let table = Table::inspect(&session.client, &session.table).await?;
        let (identity, progress) = match row {
            Some(row) if belongs_to(&row, ctx) => (row.identity, row.progress),
            Some(ProgressRow { site, tree, sink, .. }) if table.is_some() => {
                return Err(misconfigured(format!(
                    "table {} is written by sink {sink} of tree {tree} on site {site}; choose another table, or \
                     remove that sink and delete its row from {}",
                    session.table, session.progress_table
                )));
            }
            _ => Default::default(),
        };
        let name = &session.table;
        let loss = match &table {
            None => Some(SinkError::destination_gone(format!("table {name} does not exist"))),
            Some(stage) if config.source.is_some() => {
                stage_loss(&session.client, stage, progress.source.as_ref()).await?
            }
            Some(table) => {
                let now = identity_of(config, table);
                if (now.oid, now.file) != (identity.oid, identity.file)
                    && table.is_empty(&session.client).await?
                {
                    Some(SinkError::destination_gone(format!("table {name} is empty")))
                } else if now.oid != identity.oid {
                    Some(SinkError::destination_changed(format!("table {name} was replaced")))
                } else if table.has_truncated_partitions(&session.client, &identity).await? {
                    Some(SinkError::destination_gone(format!("a partition of table {name} was truncated")))
                } else {
                    let found = format!("the columns that it writes in table {name} have changed");
                    (now.columns != identity.columns).then(|| SinkError::destination_changed(found))
                }
            }
        };
        Ok(Self { table, identity, progress, loss })
    }

    /// Returns the position to resume from, or the reason why this process must not deliver.
    async fn position(&self, session: &Session, ctx: &SinkContext) -> Result<Cursor, SinkError> {
        if let Some((tenure, owner)) = ctx.tenure.as_ref().zip(self.progress.owner_record().owner) {
            tenure.check(&owner)?;
        }
        let committed = ctx.state.as_deref().map(|state| decode_state(session, state)).transpose()?;
        let kept = self.progress.position_of(ctx.instance);
        // A restored log has lower leases too, so this comes before they are compared.
        if let Some((kept, newest)) = kept.zip(self.progress.newest_write)
            && kept.position.incarnation == ctx.checkpoint.incarnation
            && newest.is_lost(ctx).await.map_err(|error| {
                SinkError::new(SinkErrorKind::Transient, "the log cannot be read").with_source(error)
            })?
        {
            return Err(SinkError::log_went_back());
        }
        let Session { table, progress_table, .. } = session;
        let changed = |found: String| Err(SinkError::destination_changed(found));
        match (PositionCheck::new(StoredPosition::of(ctx, committed), kept), self.loss.clone()) {
            (PositionCheck::Fenced(epoch), _) => Err(SinkError::new(
                SinkErrorKind::Transient,
                format!(
                    "table {table} is written under lease {epoch}, but this sink holds lease {}",
                    ctx.epoch
                ),
            )),
            (PositionCheck::LogWentBack, _) => Err(SinkError::log_went_back()),
            (PositionCheck::OtherLog, _) => {
                changed(format!("table {table} was filled from another log of this tree"))
            }
            (PositionCheck::Behind(position), _) => changed(format!(
                "table {table} is behind the committed position {position}, so it has lost data"
            )),
            (PositionCheck::Missing(_), Some(loss)) if loss.is_destination_gone() => Err(loss),
            (PositionCheck::Missing(position), _) => {
                changed(format!("{progress_table} no longer has the position {position} for table {table}"))
            }
            (PositionCheck::Continue(_), Some(loss)) if kept.is_some() => Err(loss),
            (PositionCheck::Continue(position), _) => Ok(position),
        }
    }
}

/// The sites of a sink with an owner count as one sink.
fn belongs_to(row: &ProgressRow, ctx: &SinkContext) -> bool {
    let is_shared = ctx.tenure.as_ref().is_some_and(|tenure| {
        row.progress.owner_record().owner.is_some() || row.site == tenure.ownership().first_owner.as_str()
    });
    (is_shared || row.site == ctx.cluster.as_str()) && row.tree == ctx.tree.as_str() && row.sink == ctx.sink
}
