//! Conditional requests: entity tags, `If-Match` and `If-None-Match` for one key, and `if` in a batch.

use axum::http::header::{ETAG, HeaderName, IF_MATCH, IF_NONE_MATCH};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, Hlc, Version};
use tidewire_core::tree::{Condition, Page, Tree, ValueFilter, ValueType};
use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_128};

use super::failure::invalid;
use super::json::{any_json, bytes_of, tag_text};
use super::keys::text_of;

/// The entity tag of a value: its version.
pub(super) fn tag_of(tree: &Tree, version: Version) -> HeaderValue {
    marks_of(tree, version).1
}

/// Returns a version as a header value, and as a quoted entity tag.
pub(super) fn marks_of(tree: &Tree, version: Version) -> (HeaderValue, HeaderValue) {
    let tag = tag_text(tree, version);
    let header = |text| HeaderValue::from_str(text).expect("names of clusters and numbers are plain ASCII");
    (header(&tag[1..tag.len() - 1]), header(&tag))
}

/// The version that a tag names, with its quotes or without.
pub(super) fn version_of(tag: &str) -> Option<Version> {
    let tag = tag.trim();
    let bare = tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"')).unwrap_or(tag);
    let (hlc, origin) = bare.split_once('@')?;
    Some(Version { hlc: Hlc::new(hlc.parse().ok()?), origin: ClusterId::new(origin).ok()?.tag() })
}

/// Returns the condition for a tag. A tag that is not a version can never match.
fn matching(tag: &str) -> Result<Condition, Error> {
    let unknown = || Error::condition_failed("no value has ever had this tag; nothing was written");
    version_of(tag).map(Condition::Version).ok_or_else(unknown)
}

/// Returns the condition of a single-key write. `found` yields the key's current version and tag.
///
/// # Errors
/// Returns `Invalid` for unsupported headers, and a failed condition if the key has none of the given tags.
pub(super) async fn condition_of(
    headers: &HeaderMap,
    found: impl Future<Output = Result<Option<(Version, HeaderValue)>, Error>>,
) -> Result<Option<Condition>, Error> {
    match (the_one(headers, &IF_MATCH)?, the_one(headers, &IF_NONE_MATCH)?) {
        (None, None) => Ok(None),
        (Some("*"), None) => Ok(Some(Condition::Present)),
        (Some(tags), None) => {
            let found = found
                .await?
                .ok_or_else(|| Error::condition_failed("the key has no value; nothing was written"))?;
            let is_named = tags.split(',').any(|tag| tag.trim().as_bytes() == found.1.as_bytes());
            let other = || Error::condition_failed("the key has a different tag; nothing was written");
            is_named.then_some(Some(Condition::Version(found.0))).ok_or_else(other)
        }
        (None, Some("*")) => Ok(Some(Condition::Absent)),
        (None, Some(_)) => {
            Err(invalid("a write supports only If-None-Match: *, which writes if the key is absent"))
        }
        (Some(_), Some(_)) => Err(invalid("If-Match and If-None-Match cannot be used together")),
    }
}

/// Returns whether `If-None-Match` matches `tag`.
pub(super) fn is_known(headers: &HeaderMap, tag: &HeaderValue) -> bool {
    let known = headers.get_all(IF_NONE_MATCH).iter().filter_map(|value| value.to_str().ok());
    let mut tags = known.flat_map(|value| value.split(',')).map(str::trim);
    let tag = tag.as_bytes().strip_prefix(b"W/").unwrap_or(tag.as_bytes());
    tags.any(|known| known == "*" || known.strip_prefix("W/").unwrap_or(known).as_bytes() == tag)
}

/// Builds a 304 response.
pub(super) fn not_modified(tag: HeaderValue) -> Response {
    (StatusCode::NOT_MODIFIED, [(ETAG, tag)]).into_response()
}

/// Returns the response with its tag, or 304 if the client already has that tag.
pub(super) fn unless_known(
    headers: &HeaderMap,
    tag: HeaderValue,
    answer: impl FnOnce() -> Response,
) -> Response {
    if is_known(headers, &tag) {
        return not_modified(tag);
    }
    let mut response = answer();
    response.headers_mut().insert(ETAG, tag);
    response
}

/// Builds a weak tag, for a response whose content has several encodings.
pub(super) fn weak_tag(text: &str) -> HeaderValue {
    HeaderValue::from_str(&format!("W/\"{text}\"")).expect("digits are plain ASCII")
}

/// The tag of a text that never changes.
pub(super) fn tag_of_text(text: &str) -> HeaderValue {
    weak_tag(&format!("{:032x}", xxh3_128(text.as_bytes())))
}

/// The tag of a page of keys: the same as long as its rows are, though its cursor moves on with every write of the tree.
pub(super) fn tag_of_page(page: &Page, types: &[ValueType]) -> HeaderValue {
    let mut hash = Xxh3::new();
    let mut add = |number: u64| hash.update(&number.to_le_bytes());
    add(u64::from(page.more));
    for (at, row) in page.rows.iter().enumerate() {
        // A version identifies a plain value. A merged value can change without getting a newer one.
        let [first, second] = match types.get(at) {
            None | Some(ValueType::Plain) => [row.version.hlc.get(), row.version.origin.get()],
            Some(_) => [0, xxh3_64(&row.value)],
        };
        let numbers = [first, second, row.deadline_ms.unwrap_or_default(), row.key.len() as u64];
        numbers.into_iter().for_each(&mut add);
    }
    page.rows.iter().for_each(|row| hash.update(&row.key));
    weak_tag(&format!("{:032x}", hash.digest128()))
}

fn the_one<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Result<Option<&'h str>, Error> {
    Ok(text_of(headers, name)?.map(str::trim))
}

/// One of a batch's `if`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ConditionJson {
    key: Option<String>,
    key_base64: Option<String>,
    absent: Option<bool>,
    etag: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    field: Option<String>,
    #[serde(default, deserialize_with = "any_json")]
    equals: Option<Box<RawValue>>,
}

impl ConditionJson {
    /// Validates the JSON and returns the key and its condition.
    pub(super) fn check(self) -> Result<(Bytes, Condition), Error> {
        let key = bytes_of("key", self.key, self.key_base64)?;
        let key: Bytes = key.ok_or_else(|| invalid("the key is missing; set key or key_base64"))?.into();
        Tree::check_key(&key)?;
        let value = bytes_of("value", self.value, self.value_base64)?;
        let filter = match (self.field, self.equals) {
            (Some(field), Some(equals)) => Some(ValueFilter::json_field(&field, equals.get())?),
            (None, None) => None,
            _ => return Err(invalid("field and equals must be used together")),
        };
        let condition = match (self.absent, self.etag, value, filter) {
            (Some(true), None, None, None) => Condition::Absent,
            (Some(false), None, None, None) => Condition::Present,
            (None, Some(tag), None, None) => matching(&tag)?,
            (None, None, Some(value), None) => Condition::Value(value.into()),
            (None, None, None, Some(filter)) => Condition::Matches(filter),
            _ => return Err(invalid("a condition needs exactly one of absent, etag, value and field")),
        };
        Ok((key, condition))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version() -> Version {
        Version { hlc: Hlc::new(7), origin: ClusterId::new("eu-west").expect("a name").tag() }
    }

    fn asked(headers: &[(&'static str, &'static str)]) -> Result<Option<Condition>, Error> {
        let headers = headers
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        let found = async { Ok(Some((version(), HeaderValue::from_static("\"7@eu-west\"")))) };
        futures::executor::block_on(condition_of(&headers.collect(), found))
    }

    #[test]
    fn headers_name_one_condition_or_are_refused() {
        assert_eq!(version_of("\"7@eu-west\""), Some(version()));
        assert_eq!(asked(&[]).expect("none"), None);
        assert_eq!(asked(&[("if-match", "*")]).expect("fine"), Some(Condition::Present));
        assert_eq!(asked(&[("if-none-match", "*")]).expect("fine"), Some(Condition::Absent));
        for tags in ["\"7@eu-west\"", "\"5@a\", \"7@eu-west\""] {
            let tagged = Some(Condition::Version(version()));
            assert_eq!(asked(&[("if-match", tags)]).expect("fine"), tagged);
        }
        for tag in ["\"x\"", "W/\"7@eu-west\"", "\"7@EU\""] {
            assert_eq!(asked(&[("if-match", tag)]).expect_err(tag).http_status(), 412);
        }
        for wrong in [
            &[("if-none-match", "\"7@a\"")][..],
            &[("if-match", "*"), ("if-none-match", "*")],
            &[("if-match", "*"), ("if-match", "*")],
        ] {
            assert_eq!(asked(wrong).expect_err("wrong").http_status(), 400, "{wrong:?}");
        }
    }
}
