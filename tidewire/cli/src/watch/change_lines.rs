//! [`ChangeLines`]: reads the change feed of a tree, line by line.

use std::time::Duration;

use serde::Deserialize;
use serde::de::IgnoredAny;
use tidewire_cluster::terminal::CommandFailure;

use super::WatchFormat;
use crate::client::{Client, tree_path};
use crate::lines::{Lines, NextLine};

/// The fields of a line other than the change itself.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Told {
    /// The cursor from which to resume after this line.
    pub(crate) cursor: String,
    /// Present if the line is a change in the JSON format.
    pub(super) op: Option<IgnoredAny>,
    /// Present if the line is a resolved marker rather than a change.
    pub(crate) resolved: Option<IgnoredAny>,
    /// Present if the line reports the error that ended the stream.
    pub(crate) error: Option<IgnoredAny>,
}

/// The lines of an open stream of changes.
pub(crate) struct ChangeLines<'a> {
    client: &'a Client,
    lines: Lines,
}

impl<'a> ChangeLines<'a> {
    /// Opens a stream at `from`, which is a cursor, `now` or `beginning`.
    pub(crate) fn open(client: &'a Client, tree: &str, from: &str) -> Result<Self, CommandFailure> {
        Self::open_as(client, tree, Some(from), WatchFormat::Json, &[])
    }

    /// Opens a stream with additional query parameters. If `from` is `None`, the server chooses the start.
    pub(super) fn open_as(
        client: &'a Client,
        tree: &str,
        from: Option<&str>,
        format: WatchFormat,
        more: &[(&str, &[u8])],
    ) -> Result<Self, CommandFailure> {
        let start = |from| if matches!(from, "now" | "beginning") { "from" } else { "cursor" };
        let start = from.map(|from| (start(from), from.as_bytes()));
        let form = [("format", format.name().as_bytes()), ("resolved", b"true")];
        let query: Vec<(&str, &[u8])> = start.into_iter().chain(form).chain(more.iter().copied()).collect();
        let stream = client.stream(&tree_path(tree, "changes"), &query)?;
        Ok(Self { client, lines: Lines::new(stream, 1, usize::MAX) })
    }

    /// Waits for the next line.
    pub(crate) fn next(&mut self) -> Result<Told, CommandFailure> {
        loop {
            if let Some(told) = self.next_within(Duration::MAX)? {
                return Ok(told);
            }
        }
    }

    /// Returns the next line if it is complete after one wait of at most `timeout`. Skips empty keep-alive lines.
    pub(super) fn next_within(&mut self, timeout: Duration) -> Result<Option<Told>, CommandFailure> {
        match self.lines.next(timeout).map_err(|error| self.client.lost(&error))?.1 {
            NextLine::Pending => Ok(None),
            NextLine::Line(text) if text.ends_with(b"\n") => {
                Ok((!text.trim_ascii().is_empty()).then(|| serde_json::from_slice(text).unwrap_or_default()))
            }
            _ => Err(self.client.lost(&"the server ended the stream")),
        }
    }

    /// The line itself.
    pub(crate) fn text(&self) -> &[u8] {
        self.lines.last()
    }
}
