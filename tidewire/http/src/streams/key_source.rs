//! The headers with which a request creates a key stream, and with which responses describe one.

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use tidewire_core::error::Error;
use tidewire_core::tree::KeySource;

use super::write::whole_number;
use crate::failure::invalid;
use crate::keys::text_of;
use crate::path::percent_decode;

pub(crate) const KEY_PREFIX: HeaderName = HeaderName::from_static("tidewire-key-prefix");
pub(crate) const FIRST_KEY: HeaderName = HeaderName::from_static("tidewire-first-key");

/// Returns the keys that a new stream is to consist of, if the request names any.
pub(super) fn parse(headers: &HeaderMap) -> Result<Option<KeySource>, Error> {
    let first_key = text_of(headers, &FIRST_KEY)?
        .map(|text| whole_number(text).ok_or_else(|| invalid("Tidewire-First-Key must be a whole number")))
        .transpose()?;
    let Some(prefix) = text_of(headers, &KEY_PREFIX)? else {
        return match first_key {
            Some(_) => Err(invalid("Tidewire-First-Key requires Tidewire-Key-Prefix")),
            None => Ok(None),
        };
    };
    let prefix = String::from_utf8(percent_decode(prefix)?);
    let mut source = KeySource::new(prefix.map_err(|_| invalid("Tidewire-Key-Prefix is not valid UTF-8"))?);
    source.first_key = first_key;
    Ok(Some(source))
}

/// Returns whether a stream with the keys `found` satisfies a request for `wanted`.
pub(super) fn matches(wanted: Option<&KeySource>, found: Option<&KeySource>) -> bool {
    match (wanted, found) {
        (Some(wanted), Some(found)) => {
            wanted.prefix == found.prefix
                && (wanted.first_key.is_none() || wanted.first_key == found.first_key)
        }
        (wanted, found) => wanted == found,
    }
}

/// Adds the headers that describe a key stream to a response.
pub(super) fn describe(source: Option<&KeySource>, headers: &mut HeaderMap) {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%');
    let Some(source) = source else { return };
    let prefix = utf8_percent_encode(&source.prefix, ESCAPED).to_string();
    headers.extend(HeaderValue::from_str(&prefix).ok().map(|prefix| (KEY_PREFIX, prefix)));
    headers.extend(source.first_key.map(|first| (FIRST_KEY, HeaderValue::from(first))));
}
