//! Compresses responses with gzip for clients that accept it.
//!
//! A response is compressed as it is sent, and each chunk, such as the lines of a change stream, is flushed
//! separately. Values and stream items are never compressed, because their strong `ETag` identifies the exact
//! bytes.

use std::io::Write;

use axum::body::{Body, BodyDataStream, HttpBody};
use axum::http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, ETAG, VARY};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::StreamExt;
use tokio::sync::OwnedSemaphorePermit;

use super::api::Api;

/// The maximum number of responses compressed concurrently, each using a few hundred KiB. Additional responses are sent
/// uncompressed.
pub(super) const PACKED_AT_ONCE: usize = 128;
/// The size below which a response is not compressed.
const LEAST: u64 = 1024;
/// The number of bytes to compress before yielding to other tasks.
const PIECE: usize = 64 * 1024;
/// The prefixes of the content types that are compressed.
const PACKED: [&str; 3] = ["application/json", "application/x-ndjson", "application/openmetrics-text"];

impl Api {
    /// Compresses the response if that is worthwhile and the client accepts gzip.
    pub(super) fn packed(&self, asked: &HeaderMap, mut response: Response) -> Response {
        if !can_be_packed(response.headers()) {
            return response;
        }
        response.headers_mut().append(VARY, HeaderValue::from_static("accept-encoding"));
        let is_small = response.body().size_hint().exact().is_some_and(|bytes| bytes < LEAST);
        if is_small || !takes_gzip(asked) {
            return response;
        }
        let Ok(place) = self.packers.clone().try_acquire_owned() else { return response };
        let headers = response.headers_mut();
        headers.remove(CONTENT_LENGTH);
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        response.map(|body| {
            let packing = GzipBody {
                plain: body.into_data_stream(),
                rest: Bytes::new(),
                encoder: GzEncoder::new(Vec::new(), Compression::fast()),
                is_over: false,
                _place: place,
            };
            Body::from_stream(futures::stream::unfold(packing, GzipBody::next))
        })
    }
}

fn can_be_packed(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let is_text = PACKED.iter().any(|packed| kind.starts_with(packed))
        || kind.starts_with("text/") && !kind.starts_with("text/event-stream");
    let names_bytes = headers.get(ETAG).is_some_and(|tag| !tag.as_bytes().starts_with(b"W/"));
    is_text && !names_bytes && !headers.contains_key(CONTENT_ENCODING)
}

/// Whether `Accept-Encoding` names gzip, and not with a weight of zero.
fn takes_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|coding| {
        let mut parts = coding.split(';').map(str::trim);
        let is_gzip = parts.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip"));
        let weight = parts.find_map(|part| part.strip_prefix("q=").or_else(|| part.strip_prefix("Q=")));
        is_gzip && weight.is_none_or(|weight| weight.parse::<f32>().is_ok_and(|weight| weight > 0.0))
    })
}

/// A body that is being compressed.
struct GzipBody {
    plain: BodyDataStream,
    /// The part of the last chunk that has not been compressed yet.
    rest: Bytes,
    encoder: GzEncoder<Vec<u8>>,
    is_over: bool,
    _place: OwnedSemaphorePermit,
}

impl GzipBody {
    async fn next(mut self) -> Option<(Result<Bytes, axum::Error>, Self)> {
        const TAKES_ALL: &str = "memory takes every byte";
        loop {
            if self.is_over {
                return None;
            }
            if self.rest.is_empty() {
                match self.plain.next().await {
                    Some(Ok(piece)) => self.rest = piece,
                    Some(Err(error)) => {
                        self.is_over = true;
                        return Some((Err(error), self));
                    }
                    None => {
                        self.is_over = true;
                        self.encoder.try_finish().expect(TAKES_ALL);
                    }
                }
            }
            if !self.is_over {
                let piece = self.rest.split_to(self.rest.len().min(PIECE));
                self.encoder.write_all(&piece).expect(TAKES_ALL);
                if self.rest.is_empty() {
                    self.encoder.flush().expect(TAKES_ALL);
                } else {
                    tokio::task::yield_now().await;
                }
            }
            let packed = std::mem::take(self.encoder.get_mut());
            if !packed.is_empty() {
                return Some((Ok(packed.into()), self));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_is_for_those_who_name_it() {
        let takes = |accept: &str| {
            takes_gzip(&HeaderMap::from_iter([(ACCEPT_ENCODING, accept.parse().expect("a value"))]))
        };
        assert!(!takes_gzip(&HeaderMap::new()));
        for plain in ["", "br", "identity", "gzip;q=0", "deflate, GZIP; q=0.0", "*"] {
            assert!(!takes(plain), "{plain}");
        }
        for packed in ["gzip", "deflate, gzip, br", "br;q=1.0, GZip;q=0.5", "gzip ; q=1"] {
            assert!(takes(packed), "{packed}");
        }
    }
}
