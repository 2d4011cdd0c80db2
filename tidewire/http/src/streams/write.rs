//! Creates streams and appends to them.

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, HeaderName, LOCATION};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde_json::value::RawValue;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::{
    Append, Appended, Fork, KeySource, Stream, StreamInfo, StreamOptions, StreamPosition, StreamProducer,
    Tree,
};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::super::api::Api;
use super::super::body::ReceivedBody;
use super::super::failure::{RequestFailure, invalid};
use super::fork::{Forking, taken};
use super::key_source;
use super::urls::location;
use super::{
    CLOSED, EXPIRES_AT, OCTETS, PRODUCER_EPOCH, PRODUCER_EXPECTED, PRODUCER_ID, PRODUCER_RECEIVED,
    PRODUCER_SEQ, SEQUENCE, TTL, content_type_header, essence, is_json, missing, with_offset,
};
use crate::keys::text_of;

/// The greatest number that every client can hold exactly.
const MOST: u64 = (1 << 53) - 1;
/// The maximum overhead of a record, excluding the stream's path and the item. Used when splitting a body.
const AROUND_AN_ITEM: usize = 256;

impl Api {
    pub(super) async fn create_stream(
        &self,
        (tree, stream): (&Tree, &Stream),
        parts: &Parts,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        let headers = &parts.headers;
        let wanted = Wanted::parse(headers, self.site.wall_millis())?;
        let forking = self.forking(tree, headers)?;
        if forking.is_some() && wanted.keys.is_some() {
            return Err(invalid("Stream-Forked-From and Tidewire-Key-Prefix cannot be used together").into());
        }
        let there = match (stream.info()?, &forking) {
            (Some(there), Some(_)) => Some(there),
            _ => None,
        };
        let content_type = match (&there, &forking) {
            (Some(there), _) => there.options.content_type.clone(),
            (None, Some(forking)) => forking.content_type(&wanted)?,
            (None, None) => wanted.content_type.clone().unwrap_or_else(|| OCTETS.to_owned()),
        };
        let body = self.receive_items(body).await?;
        let items = self.items(stream, &content_type, &body.bytes)?;
        let created = match &forking {
            Some(_) if there.is_some() => Appended::Exists,
            Some(forking) => {
                let fork = Fork { items, ..forking.fork(&wanted, &content_type) };
                forking.source().fork(stream.path(), fork).await?
            }
            None => {
                let Wanted { ttl_seconds, expires_at_ms, closes, .. } = wanted;
                let (content_type, keys) = (content_type.clone(), wanted.keys.clone());
                let options = StreamOptions { content_type, ttl_seconds, expires_at_ms, keys };
                let append = Append { items, closes, ..Append::default() };
                stream.create(options, append).await.map_err(taken)?
            }
        };
        if created == Appended::Missing {
            return Err(missing(forking.as_ref().map_or("", |forking| forking.source().path())).into());
        }
        // Do not look the new stream up: with a time to live of 0, it has already expired.
        if let Appended::Done(last) = created {
            let mut response = with_offset(StatusCode::CREATED, last, wanted.closes);
            response.headers_mut().insert(CONTENT_TYPE, content_type_header(&content_type));
            response.headers_mut().extend(location(parts, &self.config).map(|location| (LOCATION, location)));
            key_source::describe(wanted.keys.as_ref(), response.headers_mut());
            return Ok(response);
        }
        let info = stream.existing()?;
        if !wanted.has_made(&info, forking.as_ref()) {
            let said = format!("the stream {:?} already exists with different settings", stream.path());
            return Err(Error::new(ErrorKind::Conflict, said).into());
        }
        let mut response = with_offset(StatusCode::OK, info.last, info.is_closed);
        response.headers_mut().insert(CONTENT_TYPE, content_type_header(&info.options.content_type));
        key_source::describe(info.options.keys.as_ref(), response.headers_mut());
        Ok(response)
    }

    pub(super) async fn append_to_stream(
        &self,
        stream: &Stream,
        parts: &Parts,
        body: &mut Body,
    ) -> Result<Response, RequestFailure> {
        // The stream counts the appends that it refuses. Those that never reach it are counted here.
        let count = |error: &Error| stream.count_if_refused(Err(error));
        let content_type = stream.content_type().inspect_err(count)?;
        stream.check_appendable().inspect_err(count)?;
        let body = self.receive_items(body).await.inspect_err(|failure| {
            if let RequestFailure::Error(error) = failure {
                count(error);
            }
        })?;
        let items = self.items(stream, &content_type, &body.bytes);
        let is_data = !items.as_ref().is_ok_and(Vec::is_empty);
        // Compare the types first, because a body of another type need not be valid for this one.
        if is_data {
            let sent = sent_type(&parts.headers).inspect_err(count)?;
            if sent != content_type && essence(sent) != essence(&content_type) {
                return refuse_type(stream, sent);
            }
        }
        let append =
            items.and_then(|items| append_of(&parts.headers, items, content_type)).inspect_err(count)?;
        let (producer, closes) = (append.producer.clone(), append.closes);
        let appended = stream.write(append).await?;
        Ok(answer(&appended, producer.as_ref(), is_data, closes).ok_or_else(|| missing(stream.path()))?)
    }

    /// Reads the body of an append. It counts against the budget for bodies until the result is dropped.
    async fn receive_items(&self, body: &mut Body) -> Result<ReceivedBody, RequestFailure> {
        self.receive(body, self.config.max_batch_bytes / 2, "the limit for an append").await
    }

    /// Splits a body into items. JSON yields the elements of an array, or the single value. Other types are split by
    /// size.
    fn items(&self, stream: &Stream, content_type: &str, body: &Bytes) -> Result<Vec<Bytes>, Error> {
        if is_json(content_type) && !body.is_empty() {
            let text = std::str::from_utf8(body)
                .map_err(|_| invalid("the body is not valid JSON: it is not UTF-8"))?;
            return values(text);
        }
        let piece = self.config.max_record_bytes.saturating_sub(AROUND_AN_ITEM + stream.path().len()).max(1);
        Ok(pieces(body, piece))
    }
}

fn sent_type(headers: &HeaderMap) -> Result<&str, Error> {
    text_of(headers, &CONTENT_TYPE)?.ok_or_else(|| invalid("an append requires a Content-Type header"))
}

/// Builds an append to a stream of the given content type.
fn append_of(headers: &HeaderMap, items: Vec<Bytes>, content_type: String) -> Result<Append, Error> {
    let (producer, closes) = (producer_of(headers)?, closes(headers)?);
    if items.is_empty() && !closes {
        return Err(invalid("an append must contain at least one byte, or one value for a JSON stream"));
    }
    let sequence = text_of(headers, &SEQUENCE)?.map(str::to_owned);
    let content_type = (!items.is_empty()).then_some(content_type);
    Ok(Append { items, producer, sequence, closes, content_type })
}

/// Refuses an append of another content type. If the stream is also closed, the protocol requires that reason instead.
fn refuse_type(stream: &Stream, sent: &str) -> Result<Response, RequestFailure> {
    let info = stream.existing()?;
    if info.is_closed {
        stream.count_if_refused(Ok(&Appended::Closed(info.last)));
        return Ok(closed(info.last));
    }
    stream.count_if_refused(Ok(&Appended::OtherType));
    let own = essence(&info.options.content_type);
    let message = format!("the stream has the content type {own}, but the request has {sent}");
    Err(Error::new(ErrorKind::Conflict, message).into())
}

/// How a stream is to be created.
pub(super) struct Wanted {
    pub(super) content_type: Option<String>,
    pub(super) ttl_seconds: Option<u64>,
    pub(super) expires_at_ms: Option<u64>,
    pub(super) closes: bool,
    keys: Option<KeySource>,
}

impl Wanted {
    fn parse(headers: &HeaderMap, now: u64) -> Result<Self, Error> {
        let keys = key_source::parse(headers)?;
        // Values have no separators, and only JSON keeps them apart in a response.
        let default_type = keys.as_ref().map(|_| "application/json");
        let wanted = Self {
            keys,
            content_type: text_of(headers, &CONTENT_TYPE)?.or(default_type).map(str::to_owned),
            ttl_seconds: text_of(headers, &TTL)?.map(ttl_of).transpose()?,
            expires_at_ms: text_of(headers, &EXPIRES_AT)?.map(moment_of).transpose()?,
            closes: closes(headers)?,
        };
        if wanted.ttl_seconds.is_some() && wanted.expires_at_ms.is_some() {
            return Err(invalid("Stream-TTL and Stream-Expires-At cannot be used together"));
        }
        if wanted.expires_at_ms.is_some_and(|end| end <= now) {
            return Err(invalid("Stream-Expires-At is in the past"));
        }
        Ok(wanted)
    }

    /// Returns whether an identical request created this stream. A fork inherits unspecified options from its source.
    fn has_made(&self, there: &StreamInfo, forking: Option<&Forking>) -> bool {
        let StreamOptions { content_type, ttl_seconds, expires_at_ms, keys } = &there.options;
        let inherits = forking.is_some();
        let has_type = match &self.content_type {
            None if inherits => true,
            kind => essence(kind.as_deref().unwrap_or(OCTETS)) == essence(content_type),
        };
        let has_end = (self.ttl_seconds, self.expires_at_ms) == (*ttl_seconds, *expires_at_ms)
            || inherits && self.ttl_seconds.is_none() && self.expires_at_ms.is_none();
        let is_fork = forking.is_none_or(|forking| forking.has_made(there));
        let has_keys = key_source::matches(self.keys.as_ref(), keys.as_ref());
        has_type && has_end && is_fork && has_keys && self.closes == there.is_closed
    }
}

/// Splits a body into pieces of at most `most` bytes. UTF-8 text is split at character boundaries.
fn pieces(body: &Bytes, most: usize) -> Vec<Bytes> {
    let text = std::str::from_utf8(body).ok();
    let (mut pieces, mut start) = (Vec::new(), 0);
    while start < body.len() {
        let end = body.len().min(start + most);
        let end = text.map_or(end, |text| text.floor_char_boundary(end)).max(start + 1);
        pieces.push(body.slice(start..end));
        start = end;
    }
    pieces
}

fn values(text: &str) -> Result<Vec<Bytes>, Error> {
    let broken = |error: serde_json::Error| invalid(format!("the body is not valid JSON: {error}"));
    let value: &RawValue = serde_json::from_str(text).map_err(broken)?;
    let elements: Vec<&RawValue> =
        if value.get().starts_with('[') { serde_json::from_str(text).map_err(broken)? } else { vec![value] };
    Ok(elements.into_iter().map(|element| Bytes::copy_from_slice(element.get().as_bytes())).collect())
}

/// The answer to an append; None: there is no such stream.
fn answer(
    appended: &Appended,
    producer: Option<&StreamProducer>,
    is_data: bool,
    closes: bool,
) -> Option<Response> {
    let refused = |kind, said: &str| RequestFailure::from(Error::new(kind, said)).into_response();
    let number = |name: HeaderName, number: u64| (name, HeaderValue::from(number));
    let (mut response, headers) = match *appended {
        Appended::Done(last) => {
            let status = if producer.is_some() && is_data { StatusCode::OK } else { StatusCode::NO_CONTENT };
            let sent =
                producer.map(|by| [number(PRODUCER_EPOCH, by.epoch), number(PRODUCER_SEQ, by.sequence)]);
            (with_offset(status, last, closes), sent.into_iter().flatten().collect())
        }
        Appended::Repeated { last, sequence, is_closed } => {
            let epoch = producer.map_or(0, |by| by.epoch);
            let sent = vec![number(PRODUCER_EPOCH, epoch), number(PRODUCER_SEQ, sequence)];
            (with_offset(StatusCode::NO_CONTENT, last, is_closed), sent)
        }
        Appended::Closed(last) => (closed(last), Vec::new()),
        Appended::Fenced(epoch) => (
            refused(
                ErrorKind::Refused,
                "the producer is fenced, because a later epoch has written to the stream",
            ),
            vec![number(PRODUCER_EPOCH, epoch)],
        ),
        Appended::Gap { begins: true, .. } => {
            (refused(ErrorKind::Invalid, "a new producer epoch must start with Producer-Seq 0"), Vec::new())
        }
        Appended::Gap { expected, .. } => {
            let received = producer.map_or(0, |by| by.sequence);
            let sent = vec![number(PRODUCER_EXPECTED, expected), number(PRODUCER_RECEIVED, received)];
            (refused(ErrorKind::Conflict, "earlier appends from this producer are missing"), sent)
        }
        Appended::OtherType => (
            refused(ErrorKind::Conflict, "the stream was deleted and recreated with another content type"),
            Vec::new(),
        ),
        Appended::Behind => (
            refused(ErrorKind::Conflict, "Stream-Seq must be greater than that of the last append"),
            Vec::new(),
        ),
        _ => return None,
    };
    response.headers_mut().extend(headers);
    Some(response)
}

/// The response to an append to a closed stream whose last item is at `last`.
fn closed(last: StreamPosition) -> Response {
    let mut response =
        RequestFailure::from(Error::new(ErrorKind::Conflict, "the stream is closed")).into_response();
    response.headers_mut().extend(with_offset(StatusCode::OK, last, true).headers().clone());
    response
}

fn closes(headers: &HeaderMap) -> Result<bool, Error> {
    Ok(text_of(headers, &CLOSED)?.is_some_and(|text| text.eq_ignore_ascii_case("true")))
}

fn producer_of(headers: &HeaderMap) -> Result<Option<StreamProducer>, Error> {
    let text = |name: &HeaderName| text_of(headers, name);
    let (id, epoch, sequence) = (text(&PRODUCER_ID)?, text(&PRODUCER_EPOCH)?, text(&PRODUCER_SEQ)?);
    match (id, epoch, sequence) {
        (None, None, None) => Ok(None),
        (Some(id), Some(epoch), Some(sequence)) => {
            let number = |text: &str| whole_number(text).filter(|number| *number <= MOST);
            let numbers = number(epoch).zip(number(sequence));
            let (epoch, sequence) = numbers
                .ok_or_else(|| invalid("Producer-Epoch and Producer-Seq must be whole numbers below 2^53"))?;
            Ok(Some(StreamProducer { id: id.to_owned(), epoch, sequence }))
        }
        _ => Err(invalid("Producer-Id, Producer-Epoch and Producer-Seq must be sent together")),
    }
}

/// Digits without a sign, a point or a zero in front.
pub(super) fn whole_number(text: &str) -> Option<u64> {
    let plain = text == "0" || !text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| plain)
}

fn ttl_of(text: &str) -> Result<u64, Error> {
    whole_number(text).ok_or_else(|| invalid("Stream-TTL must be a whole number of seconds, such as 3600"))
}

fn moment_of(text: &str) -> Result<u64, Error> {
    let moment = OffsetDateTime::parse(text, &Rfc3339).ok();
    let millis = moment.and_then(|moment| u64::try_from(moment.unix_timestamp_nanos() / 1_000_000).ok());
    millis.ok_or_else(|| invalid("Stream-Expires-At must be an RFC 3339 time, such as 2030-01-31T12:00:00Z"))
}

/// A moment as a header.
pub(super) fn moment_text(millis: u64) -> HeaderValue {
    let moment = OffsetDateTime::from_unix_timestamp_nanos(i128::from(millis) * 1_000_000).ok();
    let text = moment.and_then(|moment| moment.format(&Rfc3339).ok()).unwrap_or_default();
    HeaderValue::from_str(&text).unwrap_or(HeaderValue::from_static(""))
}
