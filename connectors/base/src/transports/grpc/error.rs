//! Maps a gRPC status to the error of a link.

use tidewire_core::error::{LinkError, LinkErrorKind};
use tonic::{Code, Status};

/// The far side's status as an error of the link.
pub(super) fn from_status(remote: &str, status: &Status) -> LinkError {
    let kind = match status.code() {
        Code::OutOfRange
        | Code::InvalidArgument
        | Code::Unimplemented
        | Code::FailedPrecondition
        | Code::PermissionDenied
        | Code::Unauthenticated => LinkErrorKind::Protocol,
        _ => LinkErrorKind::Unreachable,
    };
    // An error of the dialer keeps its kind.
    let mut causes = std::iter::successors(std::error::Error::source(status), |error| error.source());
    let kind = causes.find_map(|error| error.downcast_ref::<LinkError>()).map_or(kind, LinkError::kind);
    LinkError::new(kind, format!("{remote}: {}", describe(status)))
}

/// Returns the status message with its root cause, because "transport error" alone is not useful.
fn describe(status: &Status) -> String {
    let mut deepest = std::error::Error::source(status);
    while let Some(cause) = deepest.and_then(|error| error.source()) {
        deepest = Some(cause);
    }
    match deepest.filter(|cause| !status.message().contains(&cause.to_string())) {
        Some(cause) => format!("{} ({cause})", status.message()),
        None => status.message().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_that_the_message_names_is_not_repeated() {
        let status = Status::from_error(Box::new(std::io::Error::other("connection refused")));
        assert_eq!(describe(&status), "connection refused");
    }
}
