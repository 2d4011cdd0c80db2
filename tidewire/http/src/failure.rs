//! [`RequestFailure`]: the error of a request, and its conversion to an HTTP response.

use axum::http::header::{ALLOW, ETAG, HeaderName, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use tidewire_core::cross_tree::FailedPart;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::FailedStep;

use super::json::json_answer;

/// Seconds after which it is worth asking again.
const RETRY_SECONDS: &str = "1";

/// The error of a request.
#[derive(Debug)]
pub(super) enum RequestFailure {
    /// An error with its kind.
    Error(Error),
    /// An error with a status of its own, and a header that goes with it.
    Status(StatusCode, Error, Option<(HeaderName, &'static str)>),
    /// A condition does not hold; the key has a value with this tag.
    Condition(Error, Option<HeaderValue>),
    /// The path does not support the method. Contains the allowed methods.
    Method(&'static str),
    /// A prepared error response in the format of another protocol.
    Answer(Box<Response>),
}

impl From<Error> for RequestFailure {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

/// The request is wrong.
pub(super) fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Invalid, message)
}

/// Builds the `Allow` header. Every resource also supports `OPTIONS`.
pub(super) fn allowed(methods: &str) -> HeaderValue {
    HeaderValue::from_str(&format!("{methods}, OPTIONS")).expect("methods are plain ASCII")
}

/// The cause of an error that concerns one place in a request.
#[derive(Clone, Debug, Default, thiserror::Error)]
#[error("{message}")]
struct FailedPlace {
    tree: Option<String>,
    step: Option<String>,
    operation: Option<usize>,
    condition: Option<usize>,
    message: String,
}

impl FailedPlace {
    /// Returns the place that an error names so far, with the error's whole message.
    fn of(error: &Error) -> Self {
        Self { message: error.to_string(), ..cause::<Self>(error).cloned().unwrap_or_default() }
    }
}

/// Attributes an error to the operation with this index in the request's `ops`.
pub(super) fn in_operation(index: usize, error: &Error) -> Error {
    let place = FailedPlace { operation: Some(index), ..FailedPlace::of(error) };
    error.reworded(format!("ops[{index}]")).with_source(place)
}

/// Attributes an error to the condition on `key` with this index in the request's `if`.
pub(super) fn in_condition(index: usize, key: &[u8], error: &Error) -> Error {
    let place = FailedPlace { condition: Some(index), ..FailedPlace::of(error) };
    error.reworded(format!("if[{index}] on {:?}", String::from_utf8_lossy(key))).with_source(place)
}

/// Attributes an error to one of the request's `trees`.
pub(super) fn in_tree(tree: &str, error: &Error) -> Error {
    let place = FailedPlace { tree: Some(tree.to_owned()), ..FailedPlace::of(error) };
    error.reworded(format!("tree {tree}")).with_source(place)
}

/// Attributes an error of a saga to the tree, step and condition that caused it, as far as they are known.
pub(super) fn in_saga(error: Error) -> Error {
    // A saga within one tree is written without a batch across trees, so its errors have no part.
    let part = cause::<FailedPart>(&error);
    let own = part.map_or(&error, |part| &part.error);
    let failed = cause::<FailedStep>(own);
    let Some(tree) = part.map(|part| &part.tree).or(failed.map(|failed| &failed.tree)) else { return error };
    let place = FailedPlace {
        tree: Some(tree.to_string()),
        step: failed.map(|failed| failed.step.clone()),
        condition: failed.and_then(|failed| failed.condition),
        ..FailedPlace::of(own)
    };
    error.reworded(format!("tree {tree}")).with_source(place)
}

/// Returns the source of an error if it has this type.
pub(super) fn cause<T: std::error::Error + 'static>(error: &Error) -> Option<&T> {
    std::error::Error::source(error)?.downcast_ref()
}

/// An error as it appears in JSON.
pub(super) fn error_json(error: &Error) -> serde_json::Value {
    let FailedPlace { tree, step, operation, condition, message } = FailedPlace::of(error);
    let mut json = json!({"error": {"kind": error.name(), "message": message}});
    for (name, value) in [
        ("tree", json!(tree)),
        ("step", json!(step)),
        ("operation", json!(operation)),
        ("condition", json!(condition)),
    ] {
        if !value.is_null() {
            json["error"][name] = value;
        }
    }
    json
}

impl IntoResponse for RequestFailure {
    fn into_response(self) -> Response {
        if let Self::Condition(error, tag) = self {
            let mut response = Self::Error(error).into_response();
            response.headers_mut().extend(tag.map(|tag| (ETAG, tag)));
            return response;
        }
        let (error, status, extra): (Error, u16, Option<(HeaderName, &'static str)>) = match self {
            Self::Method(allow) => {
                let error = invalid(format!("this path supports only {allow}"));
                let mut response = Self::Status(StatusCode::METHOD_NOT_ALLOWED, error, None).into_response();
                response.headers_mut().insert(ALLOW, allowed(allow));
                return response;
            }
            Self::Status(status, error, extra) => (error, status.as_u16(), extra),
            Self::Answer(response) => return *response,
            Self::Error(error) | Self::Condition(error, _) => {
                let extra = match error.kind() {
                    ErrorKind::Busy => Some((RETRY_AFTER, RETRY_SECONDS)),
                    ErrorKind::Unauthorized => Some((WWW_AUTHENTICATE, "Bearer")),
                    _ => None,
                };
                let status = error.http_status();
                (error, status, extra)
            }
        };
        let status = StatusCode::from_u16(status).expect("every kind has a valid status");
        (status, extra.map(|extra| [extra]), json_answer(&error_json(&error))).into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_in_doubt_is_answered_otherwise_than_one_that_did_not_happen() {
        let failed = Error::new(ErrorKind::Unavailable, "did not happen");
        let in_doubt = Error::outcome_unknown("may have happened").reworded("3 of 4 are done");
        for (error, status, kind) in [(failed, 503, "unavailable"), (in_doubt, 504, "outcome_unknown")] {
            assert_eq!(error_json(&error)["error"]["kind"], kind);
            assert_eq!(RequestFailure::from(error).into_response().status().as_u16(), status);
        }
    }
}
