//! The rules that all log lines follow: a retry warns only once it has lasted, and no line quotes keys or values.

use std::fmt::Display;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::Level;

/// How long a retry may fail before it warns. Health reports stuck work after the same time.
pub const WARN_AFTER: Duration = Duration::from_secs(30);

/// Logs a line at `info`, at `warn` or not at all, as in `log_at!(retries.failed(), %error, "cannot sync; retrying")`.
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

/// The words after which a quoted identifier is a name in a database or the value of a setting, and so holds no data.
const NAME_INTRODUCTIONS: [&str; 13] = [
    "table ",
    "column ",
    "relation ",
    "constraint ",
    "schema ",
    "mode = ",
    "format = ",
    "deletes = ",
    "credentials = ",
    "on_poison = ",
    "on_invalid = ",
    "on_large_row = ",
    "on_missing_key = ",
];

/// Returns a message with `...` in place of everything that it quotes, except the names of tables, columns and the like.
///
/// Errors put keys and values in quotes, and the status shows them in full. Pass every error that can concern a single
/// record, or that comes from a plugin, through this function before logging it.
pub fn redacted(message: impl Display) -> String {
    let (message, mut kept) = (message.to_string(), String::new());
    let mut rest = message.chars();
    while let Some(next) = rest.next() {
        if next == '"'
            && is_name_next(&kept)
            && let Some((name, after)) = split_identifier(rest.as_str())
        {
            kept.extend(["\"", name, "\""]);
            rest = after.chars();
            continue;
        }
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

/// Returns whether `kept` ends with one of the [`NAME_INTRODUCTIONS`] as whole words.
fn is_name_next(kept: &str) -> bool {
    let mut starts = NAME_INTRODUCTIONS.iter().filter_map(|words| kept.strip_suffix(words));
    starts.any(|start| !start.ends_with(is_in_identifier))
}

fn is_in_identifier(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

/// Splits `orders" has` or `public"."orders" has` at the last quote of the name, which is left out.
fn split_identifier(text: &str) -> Option<(&str, &str)> {
    let mut end = 0;
    loop {
        let (name, after) = text[end..].split_once('"')?;
        if !name.starts_with(|first: char| first.is_ascii_alphabetic()) || !name.chars().all(is_in_identifier)
        {
            return None;
        }
        end += name.len();
        if !after.starts_with(".\"") {
            return is_between_words(after).then(|| (&text[..end], after));
        }
        end += r#"".""#.len();
    }
}

/// Returns whether `after` can follow a quotation in a sentence.
fn is_between_words(after: &str) -> bool {
    let after = after.trim_start_matches(['.', ')', '`']);
    after.is_empty() || after.starts_with([' ', ':', ';', ','])
}

/// Returns what follows the quotation that `text` starts in.
fn after_quotation(text: &str, closing: char) -> &str {
    let Some((quoted, after)) = text.split_once(closing) else { return "" };
    if !quoted.ends_with('\\') && !quoted.contains('(') && after.starts_with([' ', ':', ';', ',']) {
        return after;
    }
    // The data may contain quotes itself, as in `"{"id": 17}"`. Unless the next quote that is not escaped ends a word and
    // leaves all others in pairs, only the last quote is sure to be past the data.
    let quotes = unescaped(text, closing);
    // In `"my schema"."orders"`, the quotes around the dot end nothing.
    let is_at_dot = |at: usize| {
        text[at..].starts_with("\".\"") || text[..at].ends_with('.') && quotes.iter().any(|it| it + 2 == at)
    };
    let end = quotes.iter().find(|at| !is_at_dot(**at));
    let after = end.filter(|_| closing == '"' && quotes.len() % 2 == 1).and_then(|&at| {
        let (quoted, after) = (&text[..at], &text[at + 1..]);
        (quoted.matches('(').count() == quoted.matches(')').count() && is_between_words(after))
            .then_some(after)
    });
    after.unwrap_or_else(|| text.rsplit(closing).next().unwrap_or_default())
}

/// Returns the places of `quote` in `text` that no backslash escapes.
fn unescaped(text: &str, quote: char) -> Vec<usize> {
    let mut is_escaped = false;
    let found = text.char_indices().filter(|&(_, letter)| {
        let was_escaped = is_escaped;
        is_escaped = letter == '\\' && !was_escaped;
        letter == quote && !was_escaped
    });
    found.map(|(at, _)| at).collect()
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
    fn a_key_of_any_shape_is_hidden_without_the_sentence_between_two_of_them() {
        const PIECES: [&str; 9] = ["hush", "\"", "\\", " ", ".", ")", "`", ",", "table "];
        for number in 0..PIECES.len().pow(4) {
            let key: String =
                (0..4).map(|place| PIECES[number / PIECES.len().pow(place) % PIECES.len()]).collect();
            let key = format!("{key}hush{key}");
            for after in [" is", ". It is", "` is", ") is"] {
                let line = redacted(format!("key {key:?}{after} before {key:?} now"));
                assert!(!line.contains("hush") && line.ends_with(" now"), "{key:?}: {line}");
                assert!(line.contains("is before") || key.contains(')'), "{key:?}: {line}");
            }
        }
    }

    #[test]
    fn names_and_settings_are_kept_but_nothing_that_only_resembles_them() {
        for message in [
            r#"table "public"."orders" has columns that the source no longer has; drop column "status"."#,
            r#"skip it (on_poison = "dead_letter" does this), or set mode = "changes""#,
        ] {
            assert_eq!(redacted(message), message);
        }
        for (message, expected) in [
            (r#"table "my shop"."orders" is gone; see "x""#, r#"table "..." is gone; see "...""#),
            (
                r#"run `ALTER TABLE "a"."b" DROP "c"`, then "d""#,
                r#"run `ALTER TABLE "..." DROP "..."`, then "...""#,
            ),
            (
                r#"timetable "hush" and table "a/hush" or table "17""#,
                r#"timetable "..." and table "..." or table "...""#,
            ),
            (r#"pay_mode = "hush" in column "a"hush" of it"#, r#"pay_mode = "..." in column "..." of it"#),
            (r#"bad input: "5". hush" at 3"#, r#"bad input: "..." at 3"#),
            (r#"bad record: "(1," hush")" at 3"#, r#"bad record: "..." at 3"#),
        ] {
            assert_eq!(redacted(message), expected);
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
