//! Follows the replication stream. Three loops run concurrently: one applies changes, one tells the server what it may
//! discard, and one watches the publication.

use std::convert::Infallible;
use std::time::Duration;

use parking_lot::Mutex;
use postgres_protocol::message::frontend::CopyData;
use tidewire_source::{Confirmed, SourceContext, SourceError, SourceLag, SourcePhase, SourceReporter};
use tokio::time::Instant;

use super::catalog::Table;
use super::pgoutput::{self, StreamMessage};
use super::position::{Lsn, Position};
use super::shapes::TableShape;
use super::standbys::{StandbyMode, Standbys};
use super::transaction::TransactionWriter;
use super::wire::{self, MessageReader, MessageWriter};
use super::{Session, timed_out};
use crate::names::quote_identifier;

/// How often the source reports to the server and measures its lag.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// How often the publication is checked for changes.
const CATALOG_INTERVAL: Duration = Duration::from_secs(5);
/// How often the position is stored while only unpublished tables change. Each time is a write to the tree.
const IDLE_POSITION_INTERVAL: Duration = Duration::from_secs(5);

/// How far the stream has been read.
#[derive(Clone, Copy)]
struct Progress {
    lsn: Lsn,
    /// The age of the last transaction when it was sent, or zero if the stream is idle.
    age: Duration,
    /// When the transaction arrived, until all of it is queued. It keeps aging while the tree takes no writes.
    open_since: Option<Instant>,
    /// Where to stop, so that tables can be compared with the tree. The changes before that point arrive as usual.
    stop_at: Option<Lsn>,
}

/// The shapes of the published tables and the end of the log when they were read, until the stream reaches that point.
type PendingShapes = Mutex<Option<(Lsn, Vec<TableShape>)>>;

/// Applies changes after `position`. Returns `Ok` when the published tables have changed, so that a new run starts.
/// The result has the position if some tables must be compared first.
pub(super) async fn follow(
    session: Session<'_>,
    ctx: &mut SourceContext,
    position: Position,
) -> Result<Option<Position>, SourceError> {
    let (config, timeout) = (session.config, session.config.timeout.get());
    let mut connection = session.open_replication(ctx, Some(&position)).await?;
    // Replication commands know no escapes other than a doubled quote.
    let publication = quote_identifier(&config.publication).replace('\'', "''");
    let sql = format!(
        "START_REPLICATION SLOT {} LOGICAL {} (proto_version '1', messages 'true', publication_names '{publication}')",
        quote_identifier(&config.slot),
        position.lsn
    );
    let start = connection.start_copy(&sql, wire::COPY_BOTH_RESPONSE);
    tokio::time::timeout(timeout, start).await.map_err(|_| timed_out(timeout))??;
    // Now that this run holds the slot, nothing else can move it after the check.
    session.catalog.check_slot(&position).await?;
    connection.reader.timeout = Some(timeout);

    let (reporter, confirmed) = (ctx.reporter(), ctx.confirmed());
    reporter.set_phase(SourcePhase::Streaming);
    let progress =
        Mutex::new(Progress { lsn: position.lsn, age: Duration::ZERO, open_since: None, stop_at: None });
    let shapes = PendingShapes::default();
    let writer = TransactionWriter::new(session, ctx, position);
    tokio::select! {
        // The changes come last, so that a long backlog cannot starve the other two.
        biased;
        Err(error) = send_status(&mut connection.writer, confirmed, session.standbys) => Err(error),
        result = watch_publication(session, &reporter, &progress, &shapes) => result.map(|()| None),
        result = apply_changes(&mut connection.reader, writer, session.standbys, &progress, &shapes) => result.map(Some),
    }
}

async fn apply_changes(
    reader: &mut MessageReader,
    mut writer: TransactionWriter<'_>,
    standbys: &Standbys<'_>,
    progress: &Mutex<Progress>,
    shapes: &PendingShapes,
) -> Result<Position, SourceError> {
    let (mut next_idle_position, mut is_idle) = (Instant::now(), true);
    loop {
        let (wire::COPY_DATA, body) = reader.next().await? else {
            return Err(SourceError::retry("PostgreSQL ended the replication stream, probably to shut down"));
        };
        match pgoutput::parse(&body)? {
            StreamMessage::Begin { commit, xid, age } => {
                check_shapes(&mut writer, shapes, commit).await?;
                writer.begin(commit, xid);
                let stop_at = progress.lock().stop_at;
                *progress.lock() =
                    Progress { lsn: writer.lsn(), age, open_since: Some(Instant::now()), stop_at };
                standbys.wait_for(commit).await?;
            }
            StreamMessage::Mark(mark) => writer.mark(mark)?,
            StreamMessage::Relation(relation) => writer.describe(relation),
            StreamMessage::Change(change) => writer.change(change).await?,
            StreamMessage::Truncate { tables } => writer.truncate(&tables).await?,
            StreamMessage::Commit { end } => {
                writer.commit(end).await?;
                let mut progress = progress.lock();
                (progress.lsn, progress.open_since) = (writer.lsn(), None);
                is_idle = false;
            }
            StreamMessage::Keepalive { sent, wants_reply } if !writer.is_in_transaction() => {
                // A server that is shutting down asks for replies until everything is confirmed.
                let is_due = wants_reply || Instant::now() >= next_idle_position;
                if is_due {
                    standbys.catch_up(sent).await?;
                }
                writer.advance(standbys.limit(sent));
                if is_due && writer.store_position().await? {
                    next_idle_position = Instant::now() + IDLE_POSITION_INTERVAL;
                }
                let mut progress = progress.lock();
                progress.lsn = writer.lsn().max(sent);
                if std::mem::replace(&mut is_idle, true) {
                    progress.age = Duration::ZERO;
                }
            }
            StreamMessage::Keepalive { .. } | StreamMessage::Other => {}
        }
        if !writer.is_in_transaction() {
            let Progress { lsn, stop_at, .. } = *progress.lock();
            check_shapes(&mut writer, shapes, lsn).await?;
            if stop_at.is_some_and(|stop_at| lsn >= stop_at) {
                return Ok(writer.into_position());
            }
        }
    }
}

async fn check_shapes(
    writer: &mut TransactionWriter<'_>,
    pending: &PendingShapes,
    reached: Lsn,
) -> Result<(), SourceError> {
    let Some((_, shapes)) = pending.lock().take_if(|(read_at, _)| *read_at <= reached) else { return Ok(()) };
    writer.check_shapes(&shapes).await
}

/// Reports the confirmed position and nothing newer. It also keeps the connection alive while the tree takes no writes.
async fn send_status(
    writer: &mut MessageWriter,
    confirmed: Confirmed,
    standbys: &Standbys<'_>,
) -> Result<Infallible, SourceError> {
    let mut reported = Lsn::default();
    loop {
        // The server ignores a position of zero.
        let position = confirmed.get().map(|bytes| Position::decode(&bytes)).transpose()?;
        let lsn = position.map(|position| position.lsn).unwrap_or_default();
        // A client counts as a synchronous standby only while its last report has a flushed position. So a source that
        // abstains reports a new position once, which moves the slot, and withdraws it in the same packet.
        let abstains = standbys.mode() == StandbyMode::WaitAndAbstain;
        let reports = [(!abstains || lsn != reported).then_some(lsn), abstains.then_some(Lsn::default())];
        let encode = |buffer: &mut _| {
            for flushed in reports.into_iter().flatten() {
                CopyData::new(&pgoutput::status_update(lsn, flushed)[..])?.write(buffer);
            }
            Ok(())
        };
        writer.send(encode).await?;
        reported = lsn;
        tokio::time::sleep(STATUS_INTERVAL).await;
    }
}

/// Reports the lag, and returns once the published tables, their keys or their partitions differ from those of this run.
async fn watch_publication(
    session: Session<'_>,
    reporter: &SourceReporter,
    progress: &Mutex<Progress>,
    shapes: &PendingShapes,
) -> Result<(), SourceError> {
    let entry = |table: &Table| table.copied_at(Lsn::default());
    let mut next_check = Instant::now();
    loop {
        session.standbys.refresh().await?;
        let end = session.catalog.log_end().await?;
        let Progress { lsn, age, open_since, .. } = *progress.lock();
        reporter.set_lag(SourceLag {
            entries: None,
            bytes: Some(end.0.saturating_sub(lsn.0)),
            age: Some(age + open_since.map_or(Duration::ZERO, |since| since.elapsed())),
        });
        reporter.set_position_text(lsn.to_string());
        // One locked table must not stop the changes of the others.
        if Instant::now() >= next_check && !session.catalog.is_any_locked(session.tables).await? {
            let tables = session.catalog.tables().await?;
            if !tables.iter().map(entry).eq(session.tables.iter().map(entry)) {
                return Ok(());
            }
            let revisions = session.catalog.revisions(session.tables).await?;
            if !session.revisions.changed_in(&revisions).is_empty() {
                progress.lock().stop_at.get_or_insert(end);
            } else if !session.revisions.has_same_tables(&revisions) {
                return Ok(());
            } else if shapes.lock().is_none() {
                let current = session.catalog.shapes(&tables).await?;
                let read_at = session.catalog.log_end().await?;
                *shapes.lock() = Some((read_at, current));
            }
            next_check = Instant::now() + CATALOG_INTERVAL;
        }
        tokio::time::sleep(STATUS_INTERVAL).await;
    }
}
