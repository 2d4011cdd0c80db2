//! Streams the writes that lost a conflict as JSON lines, for `changes?conflicts=true`.

use std::convert::Infallible;
use std::pin::Pin;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt};
use serde::Serialize;
use tidewire_cluster::record_text::version_text;
use tidewire_connectors::format::json::{text_or_base64, write_change};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::{Conflict, ConflictEvent, Conflicts, NamedStart, ResolvedMark, Start, Tree};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::prefix::PrefixFilter;
use super::{CHUNK_BYTES, KEEP_ALIVE, TYPE};
use crate::api::Api;
use crate::failure::error_json;
use crate::json::{write_line, write_resolved};

/// An event, and its timestamps by site if it is a mark.
type MarkedEvent = (ConflictEvent, Option<ResolvedMark>);
type Events = Pin<Box<dyn Stream<Item = Result<MarkedEvent, Error>> + Send>>;

impl Api {
    /// Responds with the conflicts of a tree. `stream_permit` is the request's share of the open streams.
    pub(super) fn conflicts(
        &self,
        tree: &Tree,
        start: NamedStart,
        resolved: bool,
        (prefix, checked): (PrefixFilter, Bytes),
        stream_permit: OwnedSemaphorePermit,
    ) -> Result<Response, Error> {
        let reader_permit = self.conflict_readers.clone().try_acquire_owned().map_err(|_| {
            Error::new(ErrorKind::Busy, "too many clients are reading conflicts; close one or retry later")
        })?;
        let reader = match start {
            NamedStart::Behind(position) => tree.conflicts_from(&position),
            NamedStart::Anew(start) => tree.conflicts(start),
            NamedStart::Acknowledged => tree.conflicts(Start::Beginning),
        };
        let mut events: Events = Box::pin(events_of(if resolved {
            reader.with_periodic_marks().with_checked_prefix(checked)
        } else {
            reader
        }));
        // Poll once, so that a cursor from another log is reported with an HTTP error status.
        let first = events.next().now_or_never().flatten().transpose()?;
        let lines = ConflictLines {
            tree: tree.clone(),
            events: Box::pin(futures::stream::iter(first.map(Ok)).chain(events).fuse()),
            resolved,
            prefix,
            stop: self.site.stop_token(),
            _permits: [stream_permit, reader_permit],
        };
        let body = Body::from_stream(futures::stream::unfold(lines, ConflictLines::next));
        Ok(([(CONTENT_TYPE, TYPE)], body).into_response())
    }
}

/// Converts a reader into a stream that ends after the first error.
fn events_of(reader: Conflicts) -> impl Stream<Item = Result<MarkedEvent, Error>> + Send {
    futures::stream::unfold(Some(reader), |reader| async {
        let mut reader = reader?;
        let event = reader.next().await.map(|event| {
            let mark = matches!(event, ConflictEvent::Resolved { .. }).then(|| reader.last_mark());
            (event, mark)
        });
        let rest = event.is_ok().then_some(reader);
        Some((event, rest))
    })
}

struct ConflictLines {
    tree: Tree,
    events: Events,
    resolved: bool,
    prefix: PrefixFilter,
    stop: CancellationToken,
    _permits: [OwnedSemaphorePermit; 2],
}

impl ConflictLines {
    /// Waits for a line, and returns it with the further lines that are ready.
    async fn next(mut self) -> Option<(Result<Bytes, Infallible>, Self)> {
        let (mut chunk, keep_alive_at) = (Vec::new(), Instant::now() + KEEP_ALIVE);
        while chunk.is_empty() {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return None,
                event = self.events.next() => self.write(&mut chunk, event?),
                () = sleep_until(keep_alive_at) => chunk.push(b'\n'),
            }
        }
        while chunk.len() < CHUNK_BYTES
            && let Some(event) = self.events.next().now_or_never().flatten()
        {
            self.write(&mut chunk, event);
        }
        Some((Ok(chunk.into()), self))
    }

    fn write(&self, chunk: &mut Vec<u8>, event: Result<MarkedEvent, Error>) {
        match event {
            Ok((ConflictEvent::Conflict(mut conflict), _)) => {
                if self.prefix.matches(&conflict.key) && self.prefix.narrow(&mut conflict.lost) {
                    write_conflict(chunk, &self.tree, &conflict);
                }
            }
            Ok((ConflictEvent::Resolved { cursor, .. }, Some(mark))) if self.resolved => {
                write_resolved(chunk, &mark, &cursor.into());
            }
            Ok((ConflictEvent::Resolved { .. }, _)) => {}
            // The HTTP status has already been sent, so report the error in the last line.
            Err(error) => write_line(chunk, &error_json(&error)),
        }
    }
}

/// The fields that a conflict has in addition to those of the change that lost.
#[derive(Serialize)]
struct WinnerJson<'a> {
    winner: String,
    /// Present if a range delete lost: the key that survived it.
    #[serde(skip_serializing_if = "Option::is_none")]
    winner_key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    winner_key_base64: Option<String>,
}

fn write_conflict(chunk: &mut Vec<u8>, tree: &Tree, conflict: &Conflict) {
    let is_range = conflict.lost.end_key.is_some();
    let (winner_key, winner_key_base64) = if is_range { text_or_base64(&conflict.key) } else { (None, None) };
    let winner = WinnerJson { winner: version_text(tree, conflict.winner), winner_key, winner_key_base64 };
    // Join the two objects by replacing the `}{` between them with a comma.
    write_change(chunk, &tree.identity().tree, tree, &conflict.lost);
    chunk.pop();
    let joint = chunk.len();
    write_line(chunk, &winner);
    chunk[joint] = b',';
}
