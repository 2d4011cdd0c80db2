//! [`LineEncoder`]: encodes batches as lines.

use tidewire_core::error::SinkError;
use tidewire_core::feed::Batch;
use tidewire_core::record::Kind;
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::Change;

use crate::format::{Encoder, FormatSettings, Message};

/// The target size of a chunk of lines. A range delete may produce a line for each key, so the lines of a whole batch
/// are unbounded in size.
const PIECE: usize = 1 << 20;

/// Encodes each change as one or more lines.
pub(super) struct LineEncoder {
    encoder: Encoder,
    message: Message,
    /// The changes of the batch that are not encoded yet.
    changes: std::vec::IntoIter<Change>,
    /// Checks ahead that the rest of a batch can be encoded. `None` if encoding cannot fail.
    scout: Option<Encoder>,
    /// The rest of the batch has been checked.
    is_scouted: bool,
}

impl LineEncoder {
    pub(super) fn new(settings: &FormatSettings, ctx: &SinkContext) -> Self {
        let encoder = || Encoder::new(settings, &ctx.log.identity(), ctx.changes.clone());
        Self {
            encoder: encoder(),
            message: Message::default(),
            changes: Vec::new().into_iter(),
            // Only columns and redaction can refuse a value.
            scout: (!settings.columns.is_empty() || settings.hides_fields()).then(encoder),
            is_scouted: false,
        }
    }

    /// Starts the next batch. The previous one is finished when [`lines`](Self::lines) has returned `None`.
    pub(super) fn begin(&mut self, ctx: &SinkContext, batch: &Batch) -> Result<(), SinkError> {
        let changes =
            ctx.changes.try_decode(batch, batch.start().lsn).map_err(SinkError::unreadable_value)?;
        (self.changes, self.is_scouted) = (changes.into_iter(), false);
        Ok(())
    }

    /// Returns about 1 MiB of complete lines from the batch, or `None` if there are no more.
    ///
    /// # Errors
    /// Returns an error of the kind `Record` if a change cannot be encoded. This happens before any lines of the batch
    /// are returned, because the whole batch is then delivered again.
    pub(super) fn lines(&mut self) -> Result<Option<Vec<u8>>, SinkError> {
        let mut lines = Vec::new();
        while lines.len() < PIECE {
            if self.encoder.next(&mut self.message)? {
                lines.extend_from_slice(self.message.value().unwrap_or_default());
                lines.push(b'\n');
            } else if let Some(change) = self.changes.next() {
                self.encoder.begin(&change);
            } else {
                break;
            }
        }
        self.scout()?;
        Ok(Some(lines).filter(|lines| !lines.is_empty()))
    }

    /// Checks that every change after the first chunk of the batch can be encoded.
    fn scout(&mut self) -> Result<(), SinkError> {
        let Some(scout) = self.scout.as_mut().filter(|_| !self.is_scouted) else { return Ok(()) };
        let mut message = Message::default();
        for change in self.changes.as_slice().iter().filter(|change| change.kind == Kind::Set) {
            scout.begin(change);
            while scout.next(&mut message)? {}
        }
        self.is_scouted = true;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::record::Mutation;
    use tidewire_core::sink::MemFeed;
    use tidewire_core::tree::LogView as _;

    use super::*;
    use crate::format::FormatName;
    use crate::jsonl::tests::context;

    #[test]
    fn a_range_delete_with_a_line_for_each_key_comes_in_pieces_of_whole_lines() {
        let (log, long) = (MemFeed::sample(), "x".repeat(1_000));
        log.push(&(0..2_500).map(|n| Mutation::set(format!("{n:04}{long}"), "")).collect::<Vec<_>>());
        let start = log.end().lsn;
        log.push(&[Mutation::delete_range("0", "9")]);
        let ctx = context(&log);
        let mut encoder = LineEncoder::new(&FormatSettings::new(FormatName::Flat), &ctx);
        encoder.begin(&ctx, &log.whole().slice(start, log.end().lsn)).expect("readable");
        let (mut pieces, mut keys) = (0, 0);
        while let Some(lines) = encoder.lines().expect("each key has a form") {
            assert!(lines.len() < PIECE + 2_000 && lines.ends_with(b"\n"), "{}", lines.len());
            for line in lines.split_inclusive(|byte| *byte == b'\n') {
                let line: serde_json::Value = serde_json::from_slice(line).expect("a whole line");
                assert!(line["key"].as_str().expect("a key").starts_with(&format!("{keys:04}")));
                keys += 1;
            }
            pieces += 1;
        }
        assert!(pieces > 1 && keys == 2_500, "{pieces} pieces, {keys} keys");
        assert_eq!(encoder.lines().expect("nothing is left"), None);
    }
}
