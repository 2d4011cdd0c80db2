//! [`Answer`]: classifies the receiver's HTTP response. Does no I/O.

use std::time::{Duration, SystemTime};

use tidewire_core::error::{SinkError, SinkErrorKind};

/// The longest pause that a receiver can request.
const LONGEST_PAUSE: Duration = Duration::from_hours(1);

/// The meaning of the receiver's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// The receiver accepted the changes.
    Taken,
    /// The receiver rejected one of the changes, or the size of the request.
    Refused { is_too_large: bool },
    /// A retry cannot succeed until the settings change.
    Forbidden,
    /// The receiver redirects to another URL.
    Redirected,
    /// The receiver asks for a pause before the next request.
    Pause(Duration),
    /// Any other failure. The request is retried.
    Failed,
}

impl Answer {
    /// Classifies a response by its status and its `Retry-After` header, which holds seconds or a date.
    pub(super) fn of(status: u16, retry_after: Option<&str>, now: SystemTime) -> Self {
        match status {
            200..=299 => Self::Taken,
            300..=399 => Self::Redirected,
            413 => Self::Refused { is_too_large: true },
            400 | 422 => Self::Refused { is_too_large: false },
            401 | 403 | 410 => Self::Forbidden,
            429 | 503 => retry_after.and_then(|text| pause(text, now)).map_or(Self::Failed, Self::Pause),
            _ => Self::Failed,
        }
    }

    /// Returns the error for this response, or `None` if the changes were accepted. `receiver` is the host and port.
    pub(super) fn error(self, status: u16, receiver: &str) -> Option<SinkError> {
        let said = format!("{receiver} responded with status {status}");
        let (kind, advice) = match self {
            Self::Taken => return None,
            Self::Refused { .. } => (SinkErrorKind::Record, String::new()),
            Self::Forbidden => (
                SinkErrorKind::Config,
                ": it refuses this sink's requests; check url, headers_file and secret_file, and then restart the sink"
                    .to_owned(),
            ),
            Self::Redirected => (
                SinkErrorKind::Config,
                ": redirects are not followed; set url to the final address. If the sink then reports \
                 that its destination has changed, run `tidewire sinks accept` to resume there."
                    .to_owned(),
            ),
            Self::Pause(pause) => {
                (SinkErrorKind::Destination, format!(" and asked for a pause of {} s", pause.as_secs()))
            }
            Self::Failed => (SinkErrorKind::Destination, "; retrying".to_owned()),
        };
        Some(SinkError::new(kind, said + &advice))
    }
}

fn pause(text: &str, now: SystemTime) -> Option<Duration> {
    let pause = match text.trim().parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => httpdate::parse_http_date(text.trim()).ok()?.duration_since(now).unwrap_or_default(),
    };
    Some(pause.min(LONGEST_PAUSE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_status_says_whose_fault_it_is() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_777);
        let of = |status, retry_after| Answer::of(status, retry_after, now);
        for status in [200, 202, 204] {
            assert!(of(status, None).error(status, "x").is_none());
        }
        let kind = |status| of(status, None).error(status, "x").expect("an error").kind();
        for (kind_of, all) in [
            (SinkErrorKind::Record, &[400, 413, 422][..]),
            (SinkErrorKind::Config, &[301, 302, 307, 308, 401, 403, 410]),
            (SinkErrorKind::Destination, &[404, 408, 409, 418, 429, 500, 502, 503, 504]),
        ] {
            assert!(all.iter().all(|status| kind(*status) == kind_of), "{kind_of:?}");
        }
    }

    #[test]
    fn a_pause_is_given_in_seconds_or_as_a_date_and_is_an_hour_at_most() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_777); // Sun, 06 Nov 1994 08:49:37 GMT
        let pause = |text| match Answer::of(429, Some(text), now) {
            Answer::Pause(pause) => Some(pause.as_secs()),
            _ => None,
        };
        assert_eq!(pause(" 7 "), Some(7));
        assert_eq!(pause("99999999"), Some(3_600));
        assert_eq!(pause("Sun, 06 Nov 1994 08:50:07 GMT"), Some(30));
        assert_eq!(pause("Sun, 06 Nov 1994 08:00:00 GMT"), Some(0));
        assert_eq!(pause("soon"), None);
        assert_eq!(pause("-1"), None);
        assert_eq!(Answer::of(500, Some("7"), now), Answer::Failed);
    }
}
