//! Follows the replication stream. Three loops run concurrently: one applies changes, one tells the server what it may
//! discard, and one watches the publication.

use std::convert::Infallible;
use std::time::Duration;

use parking_lot::Mutex;
use postgres_protocol::message::frontend::CopyData;
use tidewire_source::{SourceContext, SourceError, SourceLag, SourcePhase, SourceReporter};
use tokio::time::Instant;

use super::drift::CatalogLook;
use super::ledger::Ledger;
use super::pgoutput::{self, StreamMessage};
use super::position::{Lsn, Position};
use super::snapshot_wait::SNAPSHOT_PROBLEM;
use super::standbys::{StandbyMode, Standbys};
use super::tables::Table;
use super::transaction::TransactionWriter;
use super::wire::{self, MessageReader, MessageWriter, ReplicationConnection};
use super::{Session, timed_out};
use crate::names::quote_identifier;

/// How often the source reports to the server and measures its lag.
pub(super) const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// How often the publication is checked for changes.
pub(super) const CATALOG_INTERVAL: Duration = Duration::from_secs(5);
/// How often the position is stored while only unpublished tables change. Each time is a write to the tree.
const IDLE_POSITION_INTERVAL: Duration = Duration::from_secs(5);

pub(super) const ENDED: &str = "PostgreSQL ended the replication stream, probably to shut down";

/// How far the stream has been read.
#[derive(Clone, Copy)]
struct Progress {
    lsn: Lsn,
    /// The age of the last transaction when it was sent, or zero if the stream is idle.
    age: Duration,
    /// When the transaction arrived, until all of it is queued. It keeps aging while the tree takes no writes.
    open_since: Option<Instant>,
    /// Where to stop, so that tables can be copied or compared. The changes before that point arrive as usual.
    stop_at: Option<Lsn>,
    /// Whether the stream or the catalog has made a table due for a comparison.
    has_due_tables: bool,
    /// Whether those comparisons are only precautions.
    is_settled: bool,
}

/// The last look at the catalog, until the stream reaches its end.
type PendingLook = Mutex<Option<CatalogLook>>;

/// Applies the transactions after the position that have committed before `stop_at`. Without such a point, it continues
/// until the published tables change or one of them needs a comparison, for which a new run starts.
pub(super) async fn follow(
    session: Session<'_>,
    ctx: &mut SourceContext,
    ledger: &mut Ledger,
    stop_at: Option<Lsn>,
) -> Result<(), SourceError> {
    // An earlier connection of this run may still hold the slot.
    session.catalog.wait_for_slot(Some(&ledger.position)).await?;
    let mut connection = session.open_replication(ctx, ledger).await?;
    let position = &ledger.position;
    start_replication(session, &mut connection, position.lsn, true).await?;
    // Now that this run holds the slot, nothing else can move it after the check.
    session.catalog.check_slot(position).await?;

    let (reporter, confirmed) = (ctx.reporter(), ctx.confirmed());
    let confirmed = move || {
        confirmed.get().map(|bytes| Position::decode(&bytes).map(|position| position.lsn)).transpose()
    };
    reporter.set_phase(SourcePhase::Streaming);
    let progress = Mutex::new(Progress {
        lsn: position.lsn,
        age: Duration::ZERO,
        open_since: None,
        stop_at,
        has_due_tables: false,
        is_settled: true,
    });
    let look = PendingLook::default();
    let writer = TransactionWriter::new(session, ctx, ledger);
    let result = tokio::select! {
        // The changes come last, so that a long backlog cannot starve the other two.
        biased;
        Err(error) = send_status(&mut connection.writer, confirmed, session.standbys) => Err(error),
        Err(error) = watch_publication(session, &reporter, &progress, &look) => Err(error),
        result = apply_changes(&mut connection.reader, writer, session.standbys, &progress, &look) => result,
    };
    if connection.reader.has_undecodable_change {
        session.impasse.note(ledger.position.lsn);
    }
    result
}

/// Starts the stream at `lsn`, with or without logical messages.
pub(super) async fn start_replication(
    session: Session<'_>,
    connection: &mut ReplicationConnection,
    lsn: Lsn,
    has_messages: bool,
) -> Result<(), SourceError> {
    let (config, timeout) = (session.config, session.config.timeout.get());
    // Replication commands know no escapes other than a doubled quote.
    let publication = quote_identifier(&config.publication).replace('\'', "''");
    let sql = format!(
        "START_REPLICATION SLOT {} LOGICAL {} (proto_version '1', messages '{has_messages}', publication_names '{publication}')",
        quote_identifier(&config.slot),
        lsn
    );
    let start = connection.start_copy(&sql, wire::COPY_BOTH_RESPONSE);
    tokio::time::timeout(timeout, start).await.map_err(|_| timed_out(timeout))??;
    connection.reader.timeout = Some(timeout);
    Ok(())
}

async fn apply_changes(
    reader: &mut MessageReader,
    mut writer: TransactionWriter<'_>,
    standbys: &Standbys<'_>,
    progress: &Mutex<Progress>,
    look: &PendingLook,
) -> Result<(), SourceError> {
    let (mut next_idle_position, mut is_idle) = (Instant::now(), true);
    loop {
        let body = match reader.buffered_data() {
            Some(body) => body,
            None => match reader.next().await? {
                (wire::COPY_DATA, body) => body,
                _ => return Err(SourceError::retry(ENDED)),
            },
        };
        match pgoutput::parse(&body)? {
            StreamMessage::Begin { commit, xid, age, .. } => {
                if reach(&mut writer, standbys, progress, look, commit).await? {
                    return Ok(());
                }
                writer.begin(commit, xid);
                {
                    let mut progress = progress.lock();
                    (progress.lsn, progress.age, progress.open_since) =
                        (writer.lsn(), age, Some(Instant::now()));
                }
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
                if writer.store_position(is_due).await? {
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
            let lsn = progress.lock().lsn;
            if reach(&mut writer, standbys, progress, look, lsn).await? {
                return Ok(());
            }
        }
    }
}

/// Does what has waited for all transactions before `lsn`. Returns whether the stream stops here.
async fn reach(
    writer: &mut TransactionWriter<'_>,
    standbys: &Standbys<'_>,
    progress: &Mutex<Progress>,
    pending: &PendingLook,
    lsn: Lsn,
) -> Result<bool, SourceError> {
    let look = pending.lock().take_if(|look| look.ended <= lsn);
    if let Some(look) = look {
        Box::pin(writer.check_catalog(&look)).await?;
    }
    let stop_at = {
        let mut progress = progress.lock();
        (progress.has_due_tables, progress.is_settled) = (writer.has_due_tables(), writer.is_settled());
        progress.stop_at
    };
    if stop_at.is_none_or(|stop_at| lsn < stop_at) {
        return Ok(false);
    }
    writer.advance(standbys.limit(lsn));
    Box::pin(writer.store_position(false)).await?;
    Ok(true)
}

/// Reports the confirmed position and nothing newer. It also keeps the connection alive while the tree takes no writes.
pub(super) async fn send_status(
    writer: &mut MessageWriter,
    confirmed: impl Fn() -> Result<Option<Lsn>, SourceError>,
    standbys: &Standbys<'_>,
) -> Result<Infallible, SourceError> {
    let mut reported = Lsn::default();
    loop {
        // The server ignores a position of zero.
        let lsn = confirmed()?.unwrap_or_default();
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

/// Reports the lag, and stops the stream once the published tables, their keys or their partitions differ from those of
/// this run, or a table needs a comparison that can start.
async fn watch_publication(
    session: Session<'_>,
    reporter: &SourceReporter,
    progress: &Mutex<Progress>,
    look: &PendingLook,
) -> Result<Infallible, SourceError> {
    let entry = |table: &Table| (table.copied_at(Lsn::default()), table.problem, table.denial);
    let (mut next_check, mut was_waiting) = (Instant::now(), false);
    loop {
        session.standbys.refresh().await?;
        let end = session.catalog.log_end().await?;
        let Progress { lsn, age, open_since, stop_at, has_due_tables, is_settled } = *progress.lock();
        reporter.set_lag(SourceLag {
            entries: None,
            bytes: Some(end.0.saturating_sub(lsn.0)),
            age: Some(age + open_since.map_or(Duration::ZERO, |since| since.elapsed())),
        });
        reporter.set_position_text(lsn.to_string());
        let can_compare = has_due_tables && !session.snapshot_wait.is_blocked(session.catalog).await?;
        let is_waiting = has_due_tables && !can_compare && !is_settled;
        if std::mem::replace(&mut was_waiting, is_waiting) || is_waiting {
            reporter.set_warning(is_waiting.then(|| SNAPSHOT_PROBLEM.to_owned()));
        }
        let is_due = stop_at.is_none() && (can_compare || Instant::now() >= next_check);
        // One locked table must not stop the changes of the others.
        if is_due && !session.catalog.is_any_locked(session.published).await? {
            let tables = session.catalog.tables().await?;
            if can_compare
                || !tables.iter().map(entry).eq(session.published.iter().map(entry))
                || session.catalog.revisions(&tables).await? != *session.revisions
            {
                progress.lock().stop_at = Some(end);
            } else if look.lock().is_none() {
                let shapes = session.catalog.shapes(&tables).await?;
                let ended = session.catalog.log_end().await?;
                *look.lock() = Some(CatalogLook { began: end, ended, tables, shapes });
            }
            next_check = Instant::now() + CATALOG_INTERVAL;
        }
        tokio::time::sleep(STATUS_INTERVAL).await;
    }
}
