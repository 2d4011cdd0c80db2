//! Serves a stream as server-sent events. Each data event is followed by a control event with the reader's position.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderValue;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::json;
use tidewire_cluster::stream_content::MAX_UNFINISHED_BYTES;
use tidewire_core::error::{Error, ErrorKind};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::super::api::Api;
use super::super::failure::error_json;
use super::read::{Asked, Chunk, Reading, joined};
use super::text::EventText;
use super::{ENCODING, essence};

/// The response ends after this long and the reader reconnects, which lets caches combine readers.
const LIFETIME: Duration = Duration::from_secs(60);
/// After this long without an event a comment is sent.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// How the items of a stream become text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Json,
    Text,
    Base64,
}

impl Api {
    pub(super) fn events(
        &self,
        reading: Reading,
        asked: &Asked,
        content_type: &str,
        max_wait: Duration,
    ) -> Result<Response, Error> {
        let busy = "too many live readers are open; close one or retry later";
        let place =
            self.streams.clone().try_acquire_owned().map_err(|_| Error::new(ErrorKind::Busy, busy))?;
        let form = match essence(content_type).as_str() {
            "application/json" => Form::Json,
            text if text.starts_with("text/") && is_utf8(content_type) => Form::Text,
            _ => Form::Base64,
        };
        let events = Events {
            reading,
            form,
            text: None,
            cursor: self.next_cursor(asked.cursor),
            end: Instant::now() + LIFETIME.min(max_wait),
            is_first: true,
            is_over: false,
            stop: self.site.stop_token(),
            _place: place,
        };
        let body = Body::from_stream(futures::stream::unfold(events, Events::next));
        let headers = [(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-cache, no-store")];
        let mut response = (headers, body).into_response();
        let encoding = (form == Form::Base64).then_some((ENCODING, HeaderValue::from_static("base64")));
        response.headers_mut().extend(encoding);
        Ok(response)
    }
}

struct Events {
    reading: Reading,
    form: Form,
    /// The state of a text stream, from the first item on.
    text: Option<EventText>,
    cursor: u64,
    end: Instant,
    is_first: bool,
    is_over: bool,
    stop: CancellationToken,
    _place: OwnedSemaphorePermit,
}

impl Events {
    async fn next(mut self) -> Option<(Result<Bytes, Infallible>, Self)> {
        let quiet_until = Instant::now() + KEEP_ALIVE;
        loop {
            if self.is_over || self.stop.is_cancelled() || Instant::now() >= self.end {
                return None;
            }
            let text = match self.take().await {
                Ok(chunk) if chunk.items.is_empty() && !chunk.is_closed && !self.is_first => None,
                Ok(chunk) => {
                    self.is_over = chunk.is_closed;
                    Some(self.text_of(&chunk))
                }
                Err(error) => {
                    self.is_over = true;
                    Some(event("error", error_json(&error).to_string().as_bytes()))
                }
            };
            self.is_first = false;
            if let Some(text) = text {
                return Some((Ok(text.into()), self));
            }
            tokio::select! {
                biased;
                () = self.stop.cancelled() => {}
                () = self.reading.changed() => {}
                () = tokio::time::sleep_until(self.end) => {}
                () = tokio::time::sleep_until(quiet_until) => return Some((Ok(":\n\n".into()), self)),
            }
        }
    }

    async fn take(&mut self) -> Result<Chunk, Error> {
        let chunk = self.reading.take().await?;
        if self.form == Form::Text && self.text.is_none() && !chunk.items.is_empty() {
            // The reader's offset can be inside a character, whose first bytes its last response held back.
            let before = self.reading.bytes_before(&chunk, MAX_UNFINISHED_BYTES).await?;
            self.text = Some(EventText::after(&before));
        }
        Ok(chunk)
    }

    /// Returns the data of the event for a chunk, which is empty if there is nothing to send yet.
    fn data_of(&mut self, chunk: &Chunk) -> Vec<u8> {
        if chunk.items.is_empty() && self.text.is_none() {
            return Vec::new();
        }
        let data = joined(&chunk.items, self.form == Form::Json);
        match self.form {
            Form::Json => data,
            Form::Base64 => STANDARD.encode(data).into_bytes(),
            Form::Text => self.text.get_or_insert_with(|| EventText::after(&[])).push(&data, chunk.is_closed),
        }
    }

    fn text_of(&mut self, chunk: &Chunk) -> Vec<u8> {
        let data = self.data_of(chunk);
        let mut text = if data.is_empty() { Vec::new() } else { event("data", &data) };
        let mut control = json!({"streamNextOffset": chunk.next.to_string()});
        if chunk.is_closed {
            control["streamClosed"] = true.into();
        } else {
            control["streamCursor"] = self.cursor.to_string().into();
        }
        if chunk.is_up_to_date {
            control["upToDate"] = true.into();
        }
        text.extend(event("control", control.to_string().as_bytes()));
        text
    }
}

/// Returns whether a text type is encoded in UTF-8, which is the only encoding that an event can carry as text.
fn is_utf8(content_type: &str) -> bool {
    let mut parameters = content_type.split(';').filter_map(|parameter| parameter.split_once('='));
    let charset = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"));
    charset.is_none_or(|(_, charset)| {
        let charset = charset.trim().trim_matches('"');
        ["utf-8", "utf8", "us-ascii", "ascii"].iter().any(|name| charset.eq_ignore_ascii_case(name))
    })
}

/// Formats an event. Each line of the data gets its own `data:` field, so the data cannot end the event early.
fn event(name: &str, data: &[u8]) -> Vec<u8> {
    let text = String::from_utf8_lossy(data).replace("\r\n", "\n").replace('\r', "\n");
    let mut event = format!("event: {name}\n");
    for line in text.split('\n') {
        // The client strips one space after the colon.
        event += if line.starts_with(' ') { "data: " } else { "data:" };
        event += line;
        event.push('\n');
    }
    event.push('\n');
    event.into_bytes()
}
