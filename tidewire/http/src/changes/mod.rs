//! The endpoint that streams the changes of a tree as JSON lines.
//!
//! The connection pulls data on demand, so even a slow client holds only one log read and one chunk of lines
//! in memory.

mod conflicts;
mod prefix;
mod rows;

use std::convert::Infallible;
use std::pin::Pin;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt};
use serde_json::json;
use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::Caller;
use tidewire_connectors::format::FormatName;
use tidewire_core::causal::VersionVector;
use tidewire_core::cursors::{OpenReader, ReaderUser};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ReaderName;
use tidewire_core::tree::{Changes, Event, NamedStart, ReadPosition, ResolvedMark, Start, Tree};
use tidewire_core::units::HumanDuration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::prefix::PrefixFilter;
use self::rows::RowWriter;
use super::api::Api;
use super::failure::{error_json, invalid};
use super::json::{json_answer, write_change, write_line, write_resolved};
use super::query::Query;

/// The query parameters of a request for changes.
const PARAMETERS: &[&str] = &[
    "cursor",
    "from",
    "format",
    "resolved",
    "conflicts",
    "dependencies",
    "as",
    "ttl",
    "prefix",
    "prefix_base64",
];
/// One JSON object a line.
const TYPE: &str = "application/x-ndjson";
/// After this long without a line an empty one is sent.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// Lines are handed to the connection in pieces of about this many bytes.
const CHUNK_BYTES: usize = 64 * 1024;

/// How long a client waits for a cursor while changes outside its prefix are skipped.
const SKIPPED_CURSOR_DELAY: Duration = Duration::from_secs(1);
/// The number of events that are handled before other tasks get a turn. Skipped changes never fill a chunk.
const EVENTS_PER_TURN: usize = 1_024;

/// An event, the position after it, its timestamps by site if it is a mark, and its dependencies if they were requested.
type PositionedEvent = (Event, ReadPosition, Option<ResolvedMark>, Option<VersionVector>);
type Events = Pin<Box<dyn Stream<Item = Result<PositionedEvent, Error>> + Send>>;

impl Api {
    pub(super) fn reader_user(&self, caller: Caller<'_>) -> ReaderUser {
        match caller {
            Caller::Token(token) => {
                ReaderUser::Token { name: token.name.clone(), is_admin: token.role == Role::Admin }
            }
            Caller::Unrestricted if self.config.asks_for_token() => ReaderUser::Unrestricted,
            Caller::Unrestricted => ReaderUser::Anonymous,
        }
    }

    pub(super) async fn changes(
        &self,
        tree: &Tree,
        caller: Caller<'_>,
        raw: Option<&str>,
    ) -> Result<Response, Error> {
        let mut query = Query::parse(raw, PARAMETERS)?;
        let rows = match query.take_text("format")?.as_deref() {
            None | Some("json") => None,
            Some("flat") => Some(RowWriter::new(tree, FormatName::Flat)),
            Some("debezium") => Some(RowWriter::new(tree, FormatName::Debezium)),
            Some(other) => {
                return Err(invalid(format!("unknown format {other:?}; use json, flat or debezium")));
            }
        };
        let (resolved, conflicts) = (query.take_flag("resolved")?, query.take_flag("conflicts")?);
        if conflicts && (rows.is_some() || query.take("as").is_some() || query.take("ttl").is_some()) {
            return Err(invalid("conflicts are available only in the json format, and not to named readers"));
        }
        let with_dependencies = query.take_flag("dependencies")?;
        if with_dependencies && (rows.is_some() || conflicts) {
            return Err(invalid("dependencies are available only in the json format, and not for conflicts"));
        }
        let start = match (query.take_text("cursor")?, query.take_text("from")?.as_deref()) {
            (Some(_), Some(_)) => return Err(invalid("cursor and from cannot be used together")),
            (Some(cursor), None) => NamedStart::Behind(cursor.parse()?),
            (None, None) => NamedStart::Acknowledged,
            (None, Some("now")) => NamedStart::Anew(Start::Now),
            (None, Some("beginning")) => NamedStart::Anew(Start::Beginning),
            (None, Some(_)) => {
                return Err(invalid("from must be now or beginning; to resume from a cursor, use cursor="));
            }
        };
        let key_prefix = query.take_bytes("prefix", "prefix_base64")?.unwrap_or_default();
        let prefix = PrefixFilter::new(key_prefix.clone());
        let checked = Bytes::from(key_prefix.clone());
        let place = self.streams.clone().try_acquire_owned().map_err(|_| {
            Error::new(ErrorKind::Busy, "too many change streams are open; close one or retry later")
        })?;
        if conflicts {
            return self.conflicts(tree, start, resolved, (prefix, checked), place);
        }
        let (reading, reader) =
            reading(tree, start, key_prefix, self.reader_user(caller), &mut query).await?;
        let reading = if rows.is_some() { reading.without_ranges() } else { reading };
        let reading =
            if resolved { reading.with_periodic_marks().with_checked_prefix(checked) } else { reading };
        let mut events: Events = Box::pin(told(reading, with_dependencies));
        // Poll once, so that a cursor from another log is reported with an HTTP error status.
        let first = tokio::task::unconstrained(events.next()).now_or_never().flatten().transpose()?;
        let lines = ChangeLines {
            tree: tree.clone(),
            events,
            first,
            resolved,
            rows,
            prefix,
            skipped: None,
            quiet_since: Instant::now(),
            ended: false,
            stop: self.site.stop_token(),
            _place: place,
            _reader: reader,
        };
        let body = Body::from_stream(futures::stream::unfold(lines, ChangeLines::next));
        Ok(([(CONTENT_TYPE, TYPE)], body).into_response())
    }
}

/// Handles HEAD without opening the stream, so that a named reader does not move.
pub(super) fn changes_head(raw: Option<&str>) -> Result<Response, Error> {
    Query::parse(raw, PARAMETERS)?;
    Ok([(CONTENT_TYPE, TYPE)].into_response())
}

/// Begins a reading, under a name if the request has one.
async fn reading(
    tree: &Tree,
    start: NamedStart,
    key_prefix: Vec<u8>,
    user: ReaderUser,
    query: &mut Query,
) -> Result<(Changes, Option<OpenReader>), Error> {
    let ttl = query.take_text("ttl")?.map(|ttl| ttl.parse::<HumanDuration>());
    let ttl = ttl.transpose().map_err(|error| invalid(format!("ttl: {error}")))?.map(HumanDuration::get);
    if let Some(name) = query.take_text("as")? {
        let (changes, reader) =
            tree.changes_as_with_prefix(&name, ttl, start, key_prefix, user).await?.into_parts();
        return Ok((changes, Some(reader)));
    }
    if ttl.is_some() {
        return Err(invalid("ttl sets the time to live of a named reader; name the reader with as="));
    }
    let changes = match start {
        NamedStart::Behind(position) => tree.changes_from(position),
        NamedStart::Anew(start) => tree.changes(start),
        NamedStart::Acknowledged => tree.changes(Start::Now),
    };
    Ok((changes, None))
}

/// Acknowledges all changes before a cursor for a named reader.
pub(super) async fn acknowledge(
    tree: &Tree,
    name: &str,
    user: ReaderUser,
    raw: Option<&str>,
) -> Result<Response, Error> {
    let cursor = Query::parse(raw, &["cursor"])?.take_text("cursor")?;
    let cursor = cursor
        .ok_or_else(|| invalid("cursor is missing; set it to the cursor of the last processed change"))?;
    tree.readers()?.check_user(&ReaderName::new(name)?, &user)?;
    tree.acknowledge_as(name, &cursor.parse()?).await?;
    Ok(json_answer(&json!({"reader": name, "cursor": cursor})))
}

/// The events of a reading; they end after an error.
fn told(
    reading: Changes,
    with_dependencies: bool,
) -> impl Stream<Item = Result<PositionedEvent, Error>> + Send {
    futures::stream::unfold(Some(reading), move |reading| async move {
        let mut reading = reading?;
        match reading.next().await {
            Ok(event) => {
                let mark = matches!(event, Event::Resolved { .. }).then(|| reading.last_mark());
                let dependencies = with_dependencies.then(|| reading.dependencies()).flatten();
                Some((Ok((event, reading.position().clone(), mark, dependencies)), Some(reading)))
            }
            Err(error) => Some((Err(error), None)),
        }
    })
}

struct ChangeLines {
    tree: Tree,
    events: Events,
    first: Option<PositionedEvent>,
    resolved: bool,
    /// For other formats than `json`.
    rows: Option<RowWriter>,
    prefix: PrefixFilter,
    /// The position after the changes that were skipped since the last line.
    skipped: Option<ReadPosition>,
    quiet_since: Instant,
    ended: bool,
    stop: CancellationToken,
    _place: OwnedSemaphorePermit,
    /// Retains the log for the named reader while the stream is open.
    _reader: Option<OpenReader>,
}

impl ChangeLines {
    /// The next piece: everything that is there already, up to a size.
    async fn next(mut self) -> Option<(Result<Bytes, Infallible>, Self)> {
        let mut chunk = Vec::new();
        if let Some(first) = self.first.take() {
            self.write(&mut chunk, Ok(first));
            self.take_ready(&mut chunk);
        }
        while chunk.is_empty() {
            if self.ended {
                return None;
            }
            let patience = if self.skipped.is_some() { SKIPPED_CURSOR_DELAY } else { KEEP_ALIVE };
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return None,
                () = tokio::time::sleep_until(self.quiet_since + patience) => match self.skipped.take() {
                    Some(position) => write_line(&mut chunk, &json!({"cursor": position.to_string()})),
                    None => chunk.push(b'\n'),
                },
                event = self.events.next() => self.take(&mut chunk, event),
            }
            self.take_ready(&mut chunk);
            if chunk.is_empty() {
                tokio::task::yield_now().await;
            }
        }
        if let Some(position) =
            self.rows.as_mut().and_then(|rows| rows.passed.take()).filter(|_| self.resolved)
        {
            write_line(&mut chunk, &json!({"cursor": position.to_string()}));
        }
        self.quiet_since = Instant::now();
        Some((Ok(chunk.into()), self))
    }

    fn take_ready(&mut self, chunk: &mut Vec<u8>) {
        for _ in 0..EVENTS_PER_TURN {
            if chunk.len() >= CHUNK_BYTES || self.ended {
                return;
            }
            let Some(event) = tokio::task::unconstrained(self.events.next()).now_or_never() else { return };
            self.take(chunk, event);
        }
    }

    fn take(&mut self, chunk: &mut Vec<u8>, event: Option<Result<PositionedEvent, Error>>) {
        match event {
            Some(event) => self.write(chunk, event),
            None => self.ended = true,
        }
    }

    fn write(&mut self, chunk: &mut Vec<u8>, event: Result<PositionedEvent, Error>) {
        match event {
            Ok((Event::Change(mut change), position, _, dependencies)) => {
                self.skipped = None;
                match (self.prefix.narrow(&mut change), &mut self.rows) {
                    (true, Some(rows)) => rows.write(chunk, &change, position),
                    (true, None) => {
                        write_change(chunk, &self.tree, &change, &position, dependencies.as_ref())
                    }
                    // The formats with rows have cursor lines only on request.
                    (false, Some(_)) if !self.resolved => {}
                    (false, _) => self.skipped = Some(position),
                }
            }
            Ok((Event::Resolved { .. }, position, Some(mark), _)) if self.resolved => {
                write_resolved(chunk, &mark, &position);
                self.skipped = None;
                self.rows.iter_mut().for_each(|rows| rows.passed = None); // the mark says it
            }
            Ok((Event::Resolved { .. }, ..)) => {}
            Err(error) => {
                // The HTTP status has already been sent, so report the error in the last line.
                write_line(chunk, &error_json(&error));
                self.rows = None;
                self.ended = true;
            }
        }
    }
}
