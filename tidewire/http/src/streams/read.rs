//! Reads streams, optionally waiting for new items.

use std::time::Duration;

use axum::http::header::{CONTENT_TYPE, ETAG};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde_json::value::RawValue;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::{Stream, StreamPosition, StreamReader, StreamStart};
use tokio::time::Instant;

use super::super::api::Api;
use super::super::conditions::is_known;
use super::super::failure::{RequestFailure, invalid};
use super::super::path::percent_decode;
use super::{CLOSED, CURSOR, NEXT_OFFSET, TRUE, UP_TO_DATE, content_type_header, is_json};

/// A response ends with the item that brings it to this size.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The overhead counted for each item, in addition to its bytes.
const AROUND_AN_ITEM: usize = 100;
/// The maximum number of earlier items that are searched for the start of a character. Items can be empty.
const LOOK_BACK_ITEMS: usize = 64;
/// A cursor counts intervals of this length since `CURSOR_START`, which is in milliseconds since 1970.
const CURSOR_MILLIS: u64 = 20_000;
const CURSOR_START: u64 = 1_728_432_000_000;

/// How a reader waits for more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Live {
    No,
    LongPoll,
    Events,
}

/// The parameters of a read.
#[derive(Debug)]
pub(super) struct Asked {
    from: StreamStart,
    live: Live,
    /// The cursor of the answer before.
    pub(super) cursor: Option<u64>,
}

impl Asked {
    /// Parameters that are not known have no meaning here.
    fn parse(query: Option<&str>) -> Result<Self, Error> {
        let value = |wanted: &str| -> Result<Option<String>, Error> {
            let pairs =
                query.unwrap_or_default().split('&').map(|part| part.split_once('=').unwrap_or((part, "")));
            let mut values = pairs.filter(|(name, _)| *name == wanted).map(|(_, value)| value);
            let first = values.next();
            if values.next().is_some() {
                return Err(invalid(format!("the parameter {wanted} appears more than once")));
            }
            let text = first.map(|value| percent_decode(&value.replace('+', " "))).transpose()?;
            text.map(String::from_utf8)
                .transpose()
                .map_err(|_| invalid(format!("the parameter {wanted} is not valid UTF-8")))
        };
        let offset = value("offset")?;
        let live = match value("live")?.as_deref() {
            None => Live::No,
            Some("long-poll") => Live::LongPoll,
            Some("sse") => Live::Events,
            Some(_) => return Err(invalid("live must be long-poll or sse")),
        };
        if live != Live::No && offset.is_none() {
            return Err(invalid("a live read requires an offset; use -1 for the beginning"));
        }
        let from = offset.as_deref().map_or(Ok(StreamStart::Beginning), start_of)?;
        Ok(Self { from, live, cursor: value("cursor")?.and_then(|text| text.parse().ok()) })
    }
}

/// Parses an offset.
pub(super) fn start_of(offset: &str) -> Result<StreamStart, Error> {
    match offset {
        "-1" | "0000000000000000_0000000000000000" => Ok(StreamStart::Beginning),
        "now" => Ok(StreamStart::Now),
        position => position.parse().map(StreamStart::Behind),
    }
}

/// The items of one response or event.
pub(super) struct Chunk {
    pub(super) items: Vec<Bytes>,
    pub(super) next: StreamPosition,
    /// There was nothing more.
    pub(super) is_up_to_date: bool,
    /// Whether the stream is closed and has been read to its end.
    pub(super) is_closed: bool,
}

/// Reads one stream for one request.
pub(super) struct Reading {
    pub(super) stream: Stream,
    reader: StreamReader,
    next: StreamPosition,
}

impl Reading {
    fn new(stream: Stream, from: StreamStart) -> Result<Self, Error> {
        let info = stream.existing()?;
        let next = match from {
            StreamStart::Behind(position) => position,
            StreamStart::Now => info.last,
            _ => info.start,
        };
        let from = if from == StreamStart::Now { StreamStart::Behind(info.last) } else { from };
        Ok(Self { reader: stream.read(from)?, stream, next })
    }

    /// Returns the available items, up to about `CHUNK_BYTES`.
    pub(super) async fn take(&mut self) -> Result<Chunk, Error> {
        // Read before the items, so that one appended with the end is not left out.
        let info = self.stream.existing()?;
        let (mut items, mut bytes, mut is_up_to_date) = (Vec::new(), 0, false);
        while bytes < CHUNK_BYTES && !is_up_to_date {
            match self.reader.fetch().await {
                // The items before a deleted key or a damaged item are still delivered. The next read reports the error.
                Err(_) if !items.is_empty() => break,
                Err(error) => return Err(error),
                Ok(Some(item)) => {
                    bytes += item.value.len() + AROUND_AN_ITEM;
                    self.next = item.position;
                    items.push(item.value);
                }
                Ok(None) => is_up_to_date = true,
            }
        }
        // An item that has not arrived here is waited for.
        is_up_to_date &= self.next.number >= info.last.number;
        Ok(Chunk { items, next: self.next, is_up_to_date, is_closed: is_up_to_date && info.is_closed })
    }

    /// Returns the last `count` bytes of the stream before the items of `chunk`, or as many of them as are retained.
    pub(super) async fn bytes_before(&self, chunk: &Chunk, count: usize) -> Result<Vec<u8>, Error> {
        let (last, mut bytes) = (chunk.next.number.saturating_sub(chunk.items.len() as u64), Vec::new());
        for number in (1..=last).rev().take(LOOK_BACK_ITEMS) {
            match self.stream.read(StreamStart::After(number - 1))?.fetch().await {
                Ok(Some(item)) => bytes.extend(item.value.iter().rev().take(count - bytes.len())),
                Err(error) if matches!(error.kind(), ErrorKind::Corrupt | ErrorKind::Unavailable) => {
                    return Err(error);
                }
                Ok(None) | Err(_) => break,
            }
            if bytes.len() == count {
                break;
            }
        }
        bytes.reverse();
        Ok(bytes)
    }

    /// Fails if the next item exists but has not reached this site. A reader that does not wait would otherwise poll
    /// for it forever.
    fn check_next(&self) -> Result<(), Error> {
        let (info, next) = (self.stream.existing()?, self.next.number + 1);
        if !(info.first..=info.last.number).contains(&next) {
            return Ok(());
        }
        let said = format!(
            "item {next} of the stream {:?} has not arrived at this site; retry later, read from {}, or look \
             for it among the dead letters",
            self.stream.path(),
            info.home
        );
        Err(Error::new(ErrorKind::Unavailable, said))
    }

    /// Waits until there may be more.
    pub(super) async fn changed(&self) {
        self.reader.changed().await;
    }
}

impl Api {
    pub(super) async fn read_stream(
        &self,
        stream: Stream,
        parts: &Parts,
    ) -> Result<Response, RequestFailure> {
        let asked = Asked::parse(parts.uri.query())?;
        if let Err(error) = stream.visit().await {
            // Reads go on while the log fails.
            tracing::debug!(%error, "cannot record an access to a stream");
        }
        let info = stream.existing()?;
        let (is_json, kind) =
            (is_json(&info.options.content_type), content_type_header(&info.options.content_type));
        let mut reading = Reading::new(stream, asked.from)?;
        // A read renews the time to live only when it starts, so a live read ends in time for the next one to do so.
        let max_wait =
            info.options.ttl_seconds.map_or(Duration::MAX, |ttl| Duration::from_secs(ttl.max(1)) / 2);
        if asked.live == Live::Events {
            return Ok(self.events(reading, &asked, &info.options.content_type, max_wait)?);
        }
        let start = reading.next;
        let (mut chunk, mut is_late) = (None, false);
        if asked.live == Live::No && asked.from == StreamStart::Now {
            chunk = Some(Chunk {
                items: Vec::new(),
                next: start,
                is_up_to_date: true,
                is_closed: info.is_closed,
            });
        }
        let busy = "too many readers are waiting; retry in a moment";
        let _place = match asked.live {
            Live::No => None,
            _ => Some(self.waits.try_acquire().map_err(|_| Error::new(ErrorKind::Busy, busy))?),
        };
        let (end, stop) = (Instant::now() + self.config.long_poll.min(max_wait), self.site.stop_token());
        let chunk = loop {
            let taken = match chunk.take() {
                Some(chunk) => chunk,
                None => reading.take().await?,
            };
            let is_over = !taken.items.is_empty() || taken.is_closed || asked.live == Live::No || is_late;
            if is_over || stop.is_cancelled() {
                break taken;
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = reading.changed() => {}
                () = tokio::time::sleep_until(end) => is_late = true,
            }
        };
        if asked.live == Live::No && chunk.items.is_empty() && !chunk.is_up_to_date {
            reading.check_next()?;
        }
        let start = if asked.from == StreamStart::Beginning { "-1".to_owned() } else { start.to_string() };
        let tag = format!("\"{start}:{}{}\"", chunk.next, if chunk.is_closed { ":closed" } else { "" });
        let tag = HeaderValue::from_str(&tag).expect("positions are plain ASCII");
        let is_now = asked.from == StreamStart::Now;
        let mut response = if !is_now && asked.live == Live::No && is_known(&parts.headers, &tag) {
            StatusCode::NOT_MODIFIED.into_response()
        } else if chunk.items.is_empty() && asked.live == Live::LongPoll {
            StatusCode::NO_CONTENT.into_response()
        } else {
            ([(CONTENT_TYPE, kind)], joined(&chunk.items, is_json)).into_response()
        };
        let headers = response.headers_mut();
        headers.extend((!is_now).then_some((ETAG, tag)));
        headers.insert(NEXT_OFFSET, HeaderValue::from_str(&chunk.next.to_string()).expect("plain ASCII"));
        headers.extend(chunk.is_up_to_date.then_some((UP_TO_DATE, TRUE)));
        headers.extend(chunk.is_closed.then_some((CLOSED, TRUE)));
        headers.insert(CURSOR, self.next_cursor(asked.cursor).into());
        Ok(response)
    }

    /// Returns the cursor for a response. It always increases, so that a cache cannot serve the same response forever.
    pub(super) fn next_cursor(&self, last: Option<u64>) -> u64 {
        let now = self.site.wall_millis().saturating_sub(CURSOR_START);
        match last {
            Some(last) if last >= now / CURSOR_MILLIS => last.saturating_add(1 + now % 180),
            _ => now / CURSOR_MILLIS,
        }
    }
}

/// Joins items into one body. Those of a JSON stream become the elements of an array.
pub(super) fn joined(items: &[Bytes], is_json: bool) -> Vec<u8> {
    if !is_json {
        return items.concat();
    }
    let mut body = vec![b'['];
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            body.push(b',');
        }
        if serde_json::from_slice::<&RawValue>(item).is_ok() {
            body.extend_from_slice(item);
        } else {
            // Version 0.2 lets a batch append text to a JSON stream. Send it as a string, so that the array is valid.
            body.extend(serde_json::Value::from(String::from_utf8_lossy(item)).to_string().bytes());
        }
    }
    body.push(b']');
    body
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_an_old_version_stored_in_a_json_stream_is_sent_as_a_string() {
        let items = ["1.10", "not \"JSON\"", "", "{ }"].map(Bytes::from);
        assert_eq!(joined(&items, true), br#"[1.10,"not \"JSON\"","",{ }]"#);
    }
}
