//! Determines which items of a stream its consumers still need, for trimming and expiry.

use super::catalog::ConsumerCatalog;
use super::checkpoints::start;
use super::handle::Consumer;
use super::keys::{self, Part};
use super::records::{Checkpoint, ConsumerRecord, read};
use super::transfer::INCOMPLETE;
use crate::causal::VersionVector;
use crate::error::Error;
use crate::tree::handle::Tree;
use crate::tree::streams::{Stream, StreamInfo, StreamPosition, StreamStart};

/// Returns the position of each consumer of `path`, and when it was written, in milliseconds since 1970. It must not query
/// the stream, which calls this to decide whether it has expired.
pub(super) fn stored_progress(tree: &Tree, path: &str) -> Result<Vec<(StreamPosition, u64)>, Error> {
    let names = tree.0.consumers.stored_sources.lock().candidates(ConsumerCatalog::of(tree), path);
    let mut all = Vec::new();
    for name in names {
        if let Some(stored) = tree.get(ConsumerCatalog::of(tree).keys_of(&name).checkpoint(path)) {
            let position = read::<Checkpoint>(&name, &stored.value)?.position();
            all.extend(position.map(|position| (position, stored.version.hlc.millis())));
        }
    }
    Ok(all)
}

/// Returns the number of the first item that some consumer needs, and the writes that record this progress. A
/// stream without consumers keeps all its items, because its first consumer may be yet to come.
pub(super) fn first_needed_item(
    consumers: impl Iterator<Item = Consumer>,
    stream: &Stream,
    info: &StreamInfo,
) -> Result<(u64, VersionVector), Error> {
    let (mut first, mut writes) = (None::<u64>, VersionVector::default());
    for consumer in consumers {
        let Some((record, _)) = consumer.stored_record()? else { continue };
        if !record.options().source.has(stream.path()) {
            continue;
        }
        let needed = consumer.first_needed(&record, stream, info)?;
        if needed <= info.first {
            return Ok((info.first, writes));
        }
        first = Some(first.map_or(needed, |first| first.min(needed)));
        // This is read after the progress, so it covers it.
        if let Some(found) = consumer.tree.get(consumer.keys.checkpoint(stream.path())) {
            writes.raise(found.version.origin, found.version.hlc);
        }
    }
    Ok((first.unwrap_or(info.first), writes))
}

impl Consumer {
    /// Returns the number of the first item that the consumer has skipped or not finished. An item that is leased or
    /// waits for a retry comes after the checkpoint, so it needs no special case.
    fn first_needed(
        &self,
        record: &ConsumerRecord,
        stream: &Stream,
        info: &StreamInfo,
    ) -> Result<u64, Error> {
        if !record.is_anchored || record.paused == INCOMPLETE {
            return Ok(info.first);
        }
        let mut first = match start(record, stream, &self.checkpoint(stream.path())?.0)? {
            StreamStart::Behind(position) if stream.has_position(position)? => position.number + 1,
            // It has not started, or its position was rolled back or has not arrived.
            _ => return Ok(info.first),
        };
        for row in self.rows([&self.keys.checkpoint(stream.path())[..], &[0]].concat()) {
            if let Some((.., Part::Skipped(_, skipped))) = keys::parse(&row.key)
                && (info.first..first).contains(&skipped.number)
                && stream.has_position(skipped)?
            {
                first = skipped.number;
            }
        }
        Ok(first)
    }
}
