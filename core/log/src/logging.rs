//! The rules that all log lines follow: a retry warns only once it has lasted, and no line quotes keys or values.

use std::fmt::Display;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::Level;

/// How long a retry may fail before it warns. Health reports stuck work after the same time.
pub const WARN_AFTER: Duration = Duration::from_secs(30);

/// Logs a line at `info`, at `warn` or not at all, as in `log_at!(retries.failed(), %error, "cannot sync; retrying")`.
#[doc(hidden)]
#[macro_export]
macro_rules! log_at {
    ($level:expr, $($line:tt)+) => {{
        let level: Option<::tracing::Level> = $level;
        if level == Some(::tracing::Level::WARN) {
            ::tracing::warn!($($line)+);
        } else if level.is_some() {
            ::tracing::info!($($line)+);
        }
    }};
}
pub use log_at;

/// Returns the level for [`log_at`] of an event that may be either ordinary or a fault.
pub fn warn_if(is_fault: bool) -> Option<Level> {
    Some(if is_fault { Level::WARN } else { Level::INFO })
}

/// Decides how consecutive failures are logged: the first at `info`, and one more at `warn` when they have lasted.
#[derive(Debug, Default)]
pub struct RetryLog(Mutex<Option<FailureSeries>>);

#[derive(Debug)]
struct FailureSeries {
    since: Instant,
    has_warned: bool,
}

impl RetryLog {
    /// Notes a failure, and returns its level for [`log_at`].
    pub fn failed(&self) -> Option<Level> {
        self.failed_with_grace(WARN_AFTER)
    }

    /// Like [`failed`](Self::failed), but warns after `grace`. Zero warns at once, and `Duration::MAX` never does.
    pub fn failed_with_grace(&self, grace: Duration) -> Option<Level> {
        let mut series = self.0.lock();
        let is_first = series.is_none();
        let series = series.get_or_insert_with(|| FailureSeries { since: Instant::now(), has_warned: false });
        if series.since.elapsed() >= grace && !std::mem::replace(&mut series.has_warned, true) {
            return Some(Level::WARN);
        }
        is_first.then_some(Level::INFO)
    }

    /// Ends the series of failures.
    pub fn succeeded(&self) {
        *self.0.lock() = None;
    }

    /// Returns the error of `outcome`, or ends the series of failures if it has none.
    pub fn error_of<T, E>(&self, outcome: Result<T, E>) -> Option<E> {
        outcome.inspect(|_| self.succeeded()).err()
    }
}

/// The words after which serde quotes its input in backticks. Elsewhere, backticks enclose commands.
const SERDE_INPUTS: [&str; 6] =
    ["integer ", "point ", "boolean ", "character ", "variant ", "unknown field "];

/// Returns a message with `...` in place of everything that it quotes.
///
/// Errors put keys and values in quotes, and the status shows them in full. Pass every error that can concern a single
/// record, or that comes from a plugin, through this function before logging it.
pub fn redacted(message: impl Display) -> String {
    let (message, mut kept) = (message.to_string(), String::new());
    let mut rest = message.chars();
    while let Some(next) = rest.next() {
        let closing = match next {
            '"' => Some('"'),
            '«' => Some('»'),
            '»' => Some('«'),
            '\'' if !kept.ends_with(char::is_alphanumeric) => Some('\''),
            '`' if SERDE_INPUTS.iter().any(|word| kept.ends_with(word)) => Some('`'),
            // PostgreSQL shows rows as in `Key (id)=(17)` and `Failing row contains (17, paid)`.
            '(' if kept.ends_with(")=") || kept.ends_with("contains ") => Some(')'),
            _ => None,
        };
        kept.push(next);
        if let Some(closing) = closing {
            kept.extend(['.', '.', '.', closing]);
            rest = after_quotation(rest.as_str(), closing).chars();
        }
    }
    kept
}

/// Returns what follows the quotation that `text` starts in.
fn after_quotation(text: &str, closing: char) -> &str {
    let Some((quoted, after)) = text.split_once(closing) else { return "" };
    // The data may contain quotes itself, as in `"{"id": 17}"`. Then only the last quote is sure to be past it.
    let is_end = !quoted.ends_with('\\') && !quoted.contains('(') && after.starts_with([' ', ':', ';', ',']);
    if is_end { after } else { text.rsplit(closing).next().unwrap_or_default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_series_of_failures_warns_once_and_only_if_it_lasts() {
        let (retries, mut lines) = (RetryLog::default(), Vec::new());
        for second in 0..600 {
            if [20, 500].contains(&second) {
                retries.succeeded();
            } else {
                lines.extend(retries.failed().map(|level| (second, level)));
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        let (info, warn) = (Level::INFO, Level::WARN);
        assert_eq!(lines, [(0, info), (21, info), (51, warn), (501, info), (531, warn)]);
    }

    #[test]
    fn no_key_can_escape_from_its_quotes() {
        for key in ["secret", "a\" secret", "\": secret\\", "\\\" secret \"", "it's `secret`", "»secret"] {
            for quoted in [format!("{key:?}"), format!("\"{}\"", key.as_bytes().escape_ascii())] {
                assert_eq!(redacted(format!("the key {quoted} is long")), "the key \"...\" is long");
            }
        }
    }

    #[test]
    fn foreign_messages_lose_their_data_and_keep_their_cause() {
        for (message, expected) in [
            (r#"bad input: "{"pin": 17}" at 3"#, r#"bad input: "..." at 3"#),
            (r#"row "a" is late, and "b" too"#, r#"row "..." is late, and "..." too"#),
            ("invalid type: integer `17`, expected text", "invalid type: integer `...`, expected text"),
            ("Key (id)=(17) already exists", "Key (id)=(...) already exists"),
            (
                "the sink's item: `tidewire streams trim 'a' 3`",
                "the sink's item: `tidewire streams trim '...' 3`",
            ),
            ("cut off at \"secr", "cut off at \"...\""),
        ] {
            assert_eq!(redacted(message), expected);
        }
    }
}
