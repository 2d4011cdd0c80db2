//! Creates forks, which are streams that continue another stream.

use axum::http::{HeaderMap, StatusCode};
use tidewire_core::error::{Error, ErrorDetail, ErrorKind};
use tidewire_core::tree::{Fork, ForkPart, Stream, StreamInfo, StreamStart, Tree};

use super::super::api::Api;
use super::super::failure::{RequestFailure, invalid};
use super::read::start_of;
use super::urls::{stream_of, stream_path};
use super::write::{Wanted, whole_number};
use super::{FORK_OFFSET, FORK_PART, FORKED_FROM, essence, is_json};
use crate::keys::text_of;

/// Which stream a new one continues, and from where on.
pub(super) struct Forking {
    source: Stream,
    /// The fork point, or `None` to fork after the last item.
    offset: Option<StreamStart>,
    part: u64,
}

impl Api {
    /// Parses the fork headers. Returns `None` if the new stream is not a fork.
    pub(super) fn forking(&self, tree: &Tree, headers: &HeaderMap) -> Result<Option<Forking>, Error> {
        let offset = text_of(headers, &FORK_OFFSET)?.map(start_of).transpose()?;
        let part = text_of(headers, &FORK_PART)?;
        let Some(source) = text_of(headers, &FORKED_FROM)? else {
            let is_whole = offset.is_none() && part.is_none();
            return is_whole.then_some(None).ok_or_else(|| {
                invalid("Stream-Forked-From is missing; set it to the path of the stream to fork")
            });
        };
        let Some((name, path)) = stream_of(source) else {
            return Err(invalid(
                "Stream-Forked-From must be the path of a stream, such as /v1/stream/mail/eu",
            ));
        };
        let name = if name.is_empty() { self.streams_tree()? } else { name };
        if name != tree.identity().tree.as_str() {
            return Err(invalid(format!("a fork must be in the same tree as its source, which is {name}")));
        }
        let part = part.map_or(Some(0), whole_number);
        let part = part.ok_or_else(|| invalid("Stream-Fork-Sub-Offset must be a whole number"))?;
        Ok(Some(Forking { source: tree.stream(stream_path(tree, &path)?), offset, part }))
    }
}

impl Forking {
    /// The content type of the new stream.
    pub(super) fn content_type(&self, wanted: &Wanted) -> Result<String, RequestFailure> {
        let source = self.source.existing().map_err(taken)?.options.content_type;
        match &wanted.content_type {
            Some(kind) if essence(kind) != essence(&source) => {
                let said = format!(
                    "{:?} has the content type {source}, and its forks must have the same type",
                    self.source.path()
                );
                Err(Error::new(ErrorKind::Conflict, said).into())
            }
            _ => Ok(source),
        }
    }

    /// How the fork is made, without its own items.
    pub(super) fn fork(&self, wanted: &Wanted, content_type: &str) -> Fork {
        let part =
            if is_json(content_type) { ForkPart::Items(self.part) } else { ForkPart::Bytes(self.part) };
        let from = self.offset.unwrap_or(StreamStart::Now);
        let mut fork = Fork { from, part, closes: wanted.closes, ..Fork::default() };
        (fork.options.ttl_seconds, fork.options.expires_at_ms) = (wanted.ttl_seconds, wanted.expires_at_ms);
        fork
    }

    pub(super) fn source(&self) -> &Stream {
        &self.source
    }

    /// Returns whether an identical fork request created this stream.
    pub(super) fn has_made(&self, there: &StreamInfo) -> bool {
        let behind = match self.offset {
            None | Some(StreamStart::Now) => None,
            Some(StreamStart::Behind(position)) => Some(position.number),
            Some(_) => Some(0),
        };
        there.forked_from.as_ref().is_some_and(|from| {
            from.path == self.source.path()
                && from.part == self.part
                && behind.is_none_or(|behind| behind == from.behind)
        })
    }
}

/// Returns 409 if the path still belongs to a deleted stream that its forks depend on.
pub(super) fn taken(error: Error) -> RequestFailure {
    match error.detail() {
        Some(ErrorDetail::FellOff) => {
            let said = Error::new(ErrorKind::Conflict, error.to_string());
            RequestFailure::Status(StatusCode::CONFLICT, said, None)
        }
        _ => error.into(),
    }
}
