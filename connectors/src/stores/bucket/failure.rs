//! [`Failure`]: why a request to a bucket failed.
//!
//! `object_store` looks only at the status, so it would report a missing bucket as a missing object, and a temporary
//! conflict as a failed condition. The transport therefore turns each unsuccessful response into a `Failure`, which
//! passes through `object_store` as the source of an error.

use std::fmt;

use hyper::StatusCode;
use object_store::client::{HttpError, HttpErrorKind};
use tidewire_connectors_base::internal::causes;
use tidewire_site::store::StoreErrorKind;

#[derive(Clone, Debug)]
pub(super) enum Failure {
    /// The store responded with an error.
    Response { status: StatusCode, code: String, message: String },
    /// The request was not sent, or got no usable response.
    Other(StoreErrorKind, String),
}

impl Failure {
    /// Reads an error response. All three clouds describe errors in XML, with a `Code` and a `Message`.
    pub(super) fn from_response(status: StatusCode, body: &[u8]) -> Self {
        let body = String::from_utf8_lossy(&body[..body.len().min(4096)]);
        let element = |name: &str| {
            let text = body.split_once(&format!("<{name}>")).map_or("", |(_, rest)| rest);
            let line = text.split(['<', '\n']).next().unwrap_or_default();
            line.trim_end().trim_end_matches('.').chars().filter(|c| !c.is_control()).take(300).collect()
        };
        Self::Response { status, code: element("Code"), message: element("Message") }
    }

    /// Finds the failure in an error from `object_store`.
    pub(super) fn of(error: &object_store::Error) -> Self {
        let failure = causes(error).find_map(|cause| cause.downcast_ref::<Self>());
        failure.cloned().unwrap_or_else(|| {
            let text = error.to_string();
            // Azure reports the status of a deletion inside a successful response, and the library keeps only its text.
            let is_denied = text.contains("(code: 403)");
            Self::Other(if is_denied { StoreErrorKind::Denied } else { StoreErrorKind::Unavailable }, text)
        })
    }

    /// A bare 404 does not count, because it may come from a proxy or from the wrong server.
    pub(super) fn is_missing_object(&self) -> bool {
        matches!(self, Self::Response { code, .. } if code == "NoSuchKey" || code == "BlobNotFound")
    }

    pub(super) fn is_failed_condition(&self) -> bool {
        let Self::Response { status, code, .. } = self else { return false };
        // Azure also uses 412 for a blob that another client has leased.
        matches!(status.as_u16(), 304 | 412) && !code.starts_with("Lease")
            || code == "BlobAlreadyExists"
            || self.is_missing_object()
    }

    pub(super) fn is_rate_limit(&self) -> bool {
        matches!(self, Self::Response { status: StatusCode::TOO_MANY_REQUESTS, .. })
    }

    /// Whether S3 may have rejected a write for its lack of a checksum. Servers use different codes and words for that.
    pub(super) fn may_need_checksum(&self) -> bool {
        matches!(self, Self::Response { status: StatusCode::BAD_REQUEST, .. })
            && self.kind() == StoreErrorKind::Invalid
    }

    pub(super) fn kind(&self) -> StoreErrorKind {
        match self {
            Self::Other(kind, _) => *kind,
            Self::Response { status, code, .. } => match (status.as_u16(), code.as_str()) {
                (507, _) => StoreErrorKind::Full,
                (_, code) if code.contains("QuotaExceeded") || code.contains("StorageFull") => {
                    StoreErrorKind::Full
                }
                (_, code) if is_retention(code) => StoreErrorKind::Denied,
                (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken" | "TokenRefreshRequired") => {
                    StoreErrorKind::Denied
                }
                // A store names its errors. These come from a proxy that has no route yet, or shows a maintenance page.
                (302 | 303 | 307 | 404 | 405 | 410 | 421 | 423..=425, "") => StoreErrorKind::Unavailable,
                (501, _) => StoreErrorKind::Invalid,
                (408 | 409 | 429 | 499.., _) | (_, "RequestTimeout" | "IncompleteBody") => {
                    StoreErrorKind::Unavailable
                }
                _ => StoreErrorKind::Invalid,
            },
        }
    }
}

/// Whether an error code says that a retention rule of Azure, Google or R2 protects the current version of an object.
fn is_retention(code: &str) -> bool {
    code.starts_with("BlobImmutableDueTo")
        || matches!(code, "RetentionPolicyNotMet" | "ObjectLockedByBucketPolicy")
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (status, code, message) = match self {
            Self::Other(_, message) => return f.write_str(message),
            Self::Response { status, code, message } => (status.as_u16(), code.as_str(), message),
        };
        write!(f, "the store responded with status {status}")?;
        if !code.is_empty() {
            write!(f, " ({code}: {message})")?;
        }
        f.write_str(match (status, code, self.kind()) {
            (_, "NoSuchBucket" | "ContainerNotFound", _) => {
                "; create the bucket or container, or correct url"
            }
            (_, "RequestTimeTooSkewed", _) => "; correct this machine's clock",
            (_, code, _) if is_retention(code) => {
                "; Tidewire must replace and delete objects, so use a bucket that protects old versions instead"
            }
            (300..400, ..) => "; redirects are not followed, so check region and endpoint",
            (.., StoreErrorKind::Denied) => "; check the credentials and their permissions",
            (.., StoreErrorKind::Full) => "; free some space or raise the quota",
            (.., StoreErrorKind::Invalid) => "; check url, region and endpoint",
            (404 | 405 | 410 | 421, "", _) => {
                ", probably from a proxy or another server; if this persists, check url, region and endpoint"
            }
            _ => "",
        })
    }
}

impl std::error::Error for Failure {}

impl From<Failure> for HttpError {
    fn from(failure: Failure) -> Self {
        Self::new(HttpErrorKind::Unknown, failure)
    }
}
