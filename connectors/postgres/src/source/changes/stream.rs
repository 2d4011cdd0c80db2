//! Turns the replication stream into events: every change, unmerged and in commit order.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tidewire_connectors_base::internal::{EventTable, EventTransaction, RowEvent, RowOperation};
use tidewire_source::{SourceError, SourcePhase};
use tokio::time::Instant;

use super::large_values::{fill_from_old_row, fill_from_table};
use super::position::EventPosition;
use super::sender::{EventSender, allow_nulls, into_datums, row_bytes};
use crate::source::pgoutput::{self, Relation, RowChange, StreamMessage};
use crate::source::position::{Lsn, PartialTransaction};
use crate::source::rows::Field;
use crate::source::stream::{CATALOG_INTERVAL, ENDED, send_status, start_replication};
use crate::source::wire::{self, MessageReader, malformed};
use crate::source::{RESET_ADVICE, is_undecodable, server_error};

/// The time for which a block waits for more events, and the pause before another look at an empty socket. The server
/// sends each message separately, and being woken for each would cost more than handling it.
const LINGER: Duration = Duration::from_millis(5);
const SOCKET_PAUSE: Duration = Duration::from_millis(1);
/// The age from which transactions count as a backlog, and the factor by which both times grow then. The delay is small
/// compared with that age, and fuller blocks need fewer writes and requests.
const BACKLOG_AGE: Duration = Duration::from_secs(1);
const BACKLOG_FACTOR: u32 = 10;
/// The time between two positions while only unpublished tables change. Each is a transaction in Kafka.
const IDLE_POSITION_INTERVAL: Duration = Duration::from_secs(10);

/// The transaction that is being received.
struct Transaction {
    commit: Lsn,
    xid: u32,
    time_us: i64,
    /// The number of its changes that have arrived, and that an earlier run has sent.
    received: u64,
    sent_earlier: u64,
}

struct EventStream<'s, 'a> {
    sender: &'s mut EventSender<'a>,
    /// The newest message about each relation, and its description once a change has needed it.
    relations: BTreeMap<u32, (Relation, Option<EventTable>)>,
    /// The relation of the last such message, until the next change. If that is of another table, this is its partition.
    last_relation: Option<u32>,
    transaction: Option<Transaction>,
    /// The time at which the collected events are written.
    due_at: Option<Instant>,
    /// The current factor for [`LINGER`] and [`SOCKET_PAUSE`].
    wait_factor: u32,
    /// The position of the last block that was not full, and its time.
    written: (Lsn, Instant),
}

/// Sends the transactions after the position that have committed before `stop_at`. Without such a point, it continues
/// until a pending copy can take its snapshot.
pub(super) async fn follow(sender: &mut EventSender<'_>, stop_at: Option<Lsn>) -> Result<(), SourceError> {
    let (session, lsn, reporter) = (sender.session, sender.position.lsn, sender.ctx.reporter());
    // An earlier connection of this run may still hold the slot.
    session.catalog.released_slot().await?;
    let mut connection = sender.connect().await?;
    start_replication(session, &mut connection, lsn, false).await?;
    // Now that this run holds the slot, nothing else can move it. The next run finds out what has.
    if session.catalog.slot().await?.is_none_or(|slot| slot.confirmed > lsn) {
        return Err(SourceError::retry(format!(
            "something else has used replication slot {}",
            session.config.slot
        )));
    }
    reporter.set_phase(SourcePhase::Streaming);
    reporter.set_position_text(lsn.to_string());
    let (delivered, outdated) = (sender.writer.delivered(), sender.outdated.clone());
    let confirmed = move || {
        let bytes = delivered.get().filter(|bytes| !outdated.contains(bytes));
        bytes.map(|bytes| EventPosition::decode(&bytes).map(|position| position.lsn)).transpose()
    };
    // An adopted slot gets no position at first, so Debezium can still continue if the stream fails at once.
    let written = (Lsn::default(), Instant::now());
    let mut stream = EventStream {
        sender,
        relations: BTreeMap::new(),
        last_relation: None,
        transaction: None,
        due_at: None,
        wait_factor: 1,
        written,
    };
    tokio::select! {
        biased;
        Err(error) = send_status(&mut connection.writer, confirmed, session.standbys) => return Err(error),
        result = stream.read(&mut connection.reader, stop_at) => result?,
    }
    stream.flush().await
}

impl EventStream<'_, '_> {
    async fn read(&mut self, reader: &mut MessageReader, stop_at: Option<Lsn>) -> Result<(), SourceError> {
        let (session, mut listed_at, mut is_idle) = (self.sender.session, Instant::now(), true);
        let is_at_stop = |lsn: Lsn| stop_at.is_some_and(|stop_at| lsn >= stop_at);
        loop {
            let body = match reader.buffered_data() {
                Some(body) => body,
                None => {
                    if listed_at.elapsed() >= CATALOG_INTERVAL {
                        // The sink looks for removed tables when it gets a block.
                        if Box::pin(self.sender.list_tables()).await? {
                            self.flush().await?;
                        }
                        listed_at = Instant::now();
                        if stop_at.is_none() && super::copy::can_continue(self.sender).await? {
                            return Ok(());
                        }
                    }
                    self.receive(reader).await?
                }
            };
            match pgoutput::parse(&body)? {
                StreamMessage::Begin { commit, .. } if is_at_stop(commit) => return Ok(()),
                StreamMessage::Begin { commit, xid, age, time_us } => {
                    self.reach(commit).await?;
                    let partial = self.sender.position.partial.filter(|partial| partial.commit == commit);
                    let sent_earlier = partial.map_or(0, |partial| partial.changes);
                    self.transaction = Some(Transaction { commit, xid, time_us, received: 0, sent_earlier });
                    (*self.sender.age.lock(), is_idle) = (Some(age), false);
                    self.wait_factor = if age >= BACKLOG_AGE { BACKLOG_FACTOR } else { 1 };
                    session.standbys.wait_for(commit).await?;
                }
                StreamMessage::Relation(relation) => {
                    self.last_relation = Some(relation.oid);
                    self.relations.insert(relation.oid, (relation, None));
                }
                StreamMessage::Change(change) => self.send(change, pgoutput::lsn_of(&body)?).await?,
                StreamMessage::Truncate { tables } => {
                    self.last_relation = None;
                    for table in tables {
                        let change = RowChange { table, is_insert: false, old: None, new: None };
                        self.send(change, pgoutput::lsn_of(&body)?).await?;
                    }
                }
                StreamMessage::Commit { end } => {
                    (self.transaction, self.sender.position.last_commit) = (None, end);
                    self.sender.position.advance(end);
                    self.due_at.get_or_insert_with(|| Instant::now() + LINGER * self.wait_factor);
                }
                StreamMessage::Keepalive { sent, wants_reply } if self.transaction.is_none() => {
                    if is_at_stop(sent) {
                        return Ok(());
                    }
                    self.reach(sent).await?;
                    if std::mem::replace(&mut is_idle, true) {
                        *self.sender.age.lock() = Some(Duration::ZERO);
                    }
                    // A server that is shutting down asks for replies until everything is confirmed.
                    if wants_reply || self.written.1.elapsed() >= IDLE_POSITION_INTERVAL {
                        session.standbys.catch_up(sent).await?;
                        self.sender.position.advance(session.standbys.limit(sent));
                        if self.sender.position.lsn > self.written.0 {
                            self.flush().await?;
                        }
                    }
                }
                StreamMessage::Keepalive { .. } | StreamMessage::Mark(_) | StreamMessage::Other => {}
            }
        }
    }

    /// Applies a look at the catalog that has waited for all transactions before `lsn`.
    async fn reach(&mut self, lsn: Lsn) -> Result<(), SourceError> {
        match self.sender.watch().filter(|watch| watch.memory.look.is_some()) {
            Some(mut watch) => Box::pin(watch.check_catalog(lsn)).await,
            None => Ok(()),
        }
    }

    /// Waits for the next message, and writes the collected events when they are due.
    async fn receive(&mut self, reader: &mut MessageReader) -> Result<Bytes, SourceError> {
        loop {
            while let Some(due_at) = self.due_at {
                if Instant::now() >= due_at {
                    self.flush().await?;
                } else if reader.has_input()? {
                    break;
                } else {
                    tokio::time::sleep(SOCKET_PAUSE * self.wait_factor).await;
                }
            }
            match reader.next_raw().await? {
                (wire::COPY_DATA, body) => return Ok(body),
                (tag @ (wire::ERROR_RESPONSE | wire::NOTICE_RESPONSE), body) => {
                    self.check_report(tag, &body)?
                }
                (wire::PARAMETER_STATUS, _) => {}
                _ => return Err(SourceError::retry(ENDED)),
            }
        }
    }

    /// Fails at an error, and at the warning with which PostgreSQL 18 skips changes from before the publication.
    fn check_report(&self, tag: u8, body: &[u8]) -> Result<(), SourceError> {
        let ((code, message), config) = (wire::parse_error(body), self.sender.session.config);
        let is_error = tag == wire::ERROR_RESPONSE;
        let lacks_publication =
            code == (if is_error { "42704" } else { "55000" }) && message.contains(&config.publication);
        if lacks_publication || is_error && is_undecodable(&code) {
            self.sender.session.impasse.note(self.sender.position.lsn);
        }
        if lacks_publication {
            return Err(SourceError::halt(format!(
                "publication {:?} did not exist when the next changes of replication slot {} were made, so they cannot \
                 be read; use the publication that the slot was read with, or let Debezium read past this one's \
                 creation, or {RESET_ADVICE}",
                config.publication, config.slot
            )));
        }
        if is_error { Err(server_error(&code, &message)) } else { Ok(()) }
    }

    async fn flush(&mut self) -> Result<(), SourceError> {
        self.sender.flush().await?;
        self.sender.ctx.reporter().set_position_text(self.sender.position.lsn.to_string());
        (self.due_at, self.written) = (None, (self.sender.position.lsn, Instant::now()));
        Ok(())
    }

    /// Sends a change. One without rows is a truncation.
    async fn send(&mut self, mut change: RowChange<'_>, lsn: Lsn) -> Result<(), SourceError> {
        let (sender, transaction) = (&mut *self.sender, self.transaction.as_mut().ok_or_else(malformed)?);
        transaction.received += 1;
        let Transaction { commit, xid, time_us, received, sent_earlier } = *transaction;
        let (table, partition) = (change.table, self.last_relation.take());
        if received <= sent_earlier {
            return Ok(());
        }
        let (relation, described) = self.relations.get_mut(&table).ok_or_else(malformed)?;
        let mut has_changed = described.is_none();
        let described = match described {
            Some(described) => described,
            None => described.insert(sender.describe(relation, Some((xid, commit))).await?),
        };
        if let Some(mut watch) = sender.watch() {
            if has_changed {
                Box::pin(watch.check_relation(relation, &described.description.key, (xid, commit))).await?;
            }
            if let Some(partition) = partition.filter(|oid| *oid != table) {
                watch.change_shape(table, |shape| shape.note_rows(partition));
            }
            if change.old.is_none() && change.new.is_none() {
                watch.change_shape(table, |shape| std::mem::replace(&mut shape.truncated_by, xid) != xid);
            } else if !names_its_row(&change, described) {
                watch.request_copy(table, &relation.name);
                watch.position.plan_copy(watch.requests, false);
            }
        }
        if sender.needs.is_exact
            && fill_from_old_row(&mut change, &described.description)
            && let Some(new) = &mut change.new
        {
            let catalog = (sender.session.catalog, &mut sender.listing);
            Box::pin(fill_from_table(catalog, new, (relation, &described.description), xid)).await?;
        }
        let RowChange { is_insert, old, new, .. } = change;
        // The nulls of an old row are real only under REPLICA IDENTITY FULL.
        for row in new.iter().chain(old.iter().filter(|_| relation.identity.is_none())) {
            has_changed |= allow_nulls(described, row);
        }
        if has_changed {
            Box::pin(sender.push_table(described)).await?;
        }
        if received == sent_earlier + 1 {
            let previous_commit = sender.position.last_commit.0;
            let transaction = EventTransaction { id: xid.into(), time_us, previous_commit };
            sender.push_transaction(transaction, commit, sent_earlier).await?;
        }
        let operation = match (&old, &new) {
            (_, Some(_)) if is_insert => RowOperation::Insert,
            (_, Some(_)) => RowOperation::Update,
            (Some(_), None) => RowOperation::Delete,
            (None, None) => RowOperation::Truncate,
        };
        let bytes = old.iter().chain(&new).map(|row| row_bytes(row)).sum();
        if sender.is_full(bytes) {
            sender.flush().await?;
        }
        let (old, new) = (old.map(into_datums), new.map(into_datums));
        sender.push_change(RowEvent { table, operation, lsn: lsn.0, old, new });
        sender.position.partial = Some(PartialTransaction { commit, changes: received });
        Ok(())
    }
}

/// Returns whether a receiver can find the row of a change. The replica identity of a partition can prevent that.
fn names_its_row(change: &RowChange<'_>, EventTable { description: table, exact, .. }: &EventTable) -> bool {
    match &change.old {
        _ if change.is_insert => true,
        old if table.key.is_empty() => {
            old.is_some() && exact.as_ref().is_some_and(|it| it.has_whole_old_rows)
        }
        old => {
            let mut fields = old.iter().flatten().zip(&table.columns);
            !fields.any(|(field, column)| *field == Field::Null && table.key.contains(&column.name))
        }
    }
}
