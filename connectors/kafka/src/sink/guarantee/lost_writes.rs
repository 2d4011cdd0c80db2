//! Finds out whether the topics of an at-least-once sink have a write that its site has lost.
//!
//! Such a sink stores no position in Kafka. But a backup, or an older copy of the data directory, has the marks of its
//! time, and the messages after them name their writes. The log must have the newest one that this site has made.

use std::collections::BTreeMap;

use tidewire_connectors_base::format::TREE;
use tidewire_connectors_base::internal::NewestWrite;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::id::Hlc;
use tidewire_core::sink::{SinkContext, causes};

use crate::client::reader::{PartitionRead, ReadFailure, TopicReader};
use crate::client::sharing::caller::{CallerHandle, READER_LOOKUPS};
use crate::sink::output::Output;
use crate::sink::progress::newest_write::from_headers;

/// The note with the sink's instance and the time of its last check. Earlier writes are in the log, or were lost before
/// an operator reset or accepted the sink.
const NOTE: &str = "writes_checked";
/// How many messages of a partition an ordinary start reads at most, because other producers may share the topic.
const MOST_MESSAGES: i64 = 10_000;

/// The newest writes of this site among some messages.
#[derive(Default)]
struct OwnWrites {
    newest: Hlc,
    /// Snapshot rows have no dot, and `message_headers` can leave it out.
    newest_with_dot: Option<NewestWrite>,
}

/// Fails if a message that was sent after the stored marks has a write of this site that the log lacks.
pub(crate) async fn check(out: &Output) -> Result<(), SinkError> {
    let ctx = &out.run.ctx;
    let (instance, is_restored) = (format!("{:x}:", ctx.instance.get()), ctx.restored_end.is_some());
    let noted = ctx.findings.note(NOTE).and_then(|note| note.strip_prefix(&instance)?.parse().ok());
    // The backup of an earlier release has no note.
    let is_unnoted = is_restored && !ctx.restart.is_accepted && !ctx.restart.is_from_snapshot;
    if let Some(since_ms) = noted.or(is_unnoted.then_some(0)).filter(|_| ctx.restart.was_known) {
        match read(out, since_ms).await {
            Ok(writes) if writes.is_any_lost(ctx).await? => return Err(SinkError::log_went_back()),
            Err(error) if error.kind() != SinkErrorKind::Config => return Err(error),
            Err(_) if is_restored => ctx.findings.raise(&causes::RESTORED, &[]),
            _ => {}
        }
    }
    ctx.findings.set_note(NOTE, Some(&format!("{instance}{}", ctx.log.expiry_clock())));
    Ok(())
}

/// Reads the messages after the marks. A `Config` error means that the user may not read a topic.
async fn read(Output { run, topics, .. }: &Output, since_ms: u64) -> Result<OwnWrites, SinkError> {
    let present = topics.iter().filter(|topic| !topic.tracker.is_removed()).map(|topic| {
        let marks = topic.tracker.with_marks(|marks| marks.all());
        let starts: BTreeMap<i32, i64> = marks.iter().map(|mark| (mark.partition, mark.offset + 1)).collect();
        (topic.name(), starts)
    });
    let (present, config, ctx) = (Vec::from_iter(present), run.config.clone(), run.ctx.clone());
    let (topic, most) =
        (run.topic.clone(), if ctx.restored_end.is_some() { i64::MAX } else { MOST_MESSAGES });
    let read = move |caller: &CallerHandle| {
        let client = TopicReader::uncommitted(&config, &topic, caller)?;
        let offsets = caller.together(READER_LOOKUPS, &present, |(name, starts)| {
            let reader = client.of_topic(name);
            match reader.has(0, false) {
                Ok(true) => reader.available_offsets(),
                // The user needs no access to the topics of tables that `key_prefixes` leaves out.
                Err(error) if error.kind() != SinkErrorKind::Config || !starts.is_empty() => Err(error),
                _ => Ok(Vec::new()),
            }
        })?;
        let mut writes = OwnWrites::default();
        for ((name, starts), offsets) in present.iter().zip(offsets) {
            let reader = client.of_topic(name);
            for (partition, held) in offsets {
                let from = held.start.max(held.end - most).max(starts.get(&partition).copied().unwrap_or(0));
                if from < held.end {
                    reader.alone(|| {
                        reader.start(partition, from)?;
                        writes.read(&reader, held.end, (&ctx, since_ms))
                    })?;
                }
            }
        }
        Ok(writes)
    };
    run.clients.run(read).await
}

impl OwnWrites {
    /// Reads a partition up to `end`, and notes this site's writes to the tree from `since_ms` on.
    fn read(
        &mut self,
        reader: &TopicReader<'_>,
        end: i64,
        (ctx, since_ms): (&SinkContext, u64),
    ) -> Result<(), SinkError> {
        let own = ctx.cluster.tag();
        loop {
            let message = match reader.next() {
                Ok(PartitionRead::Message(message)) => message,
                Ok(PartitionRead::End) => return Ok(()),
                Err(ReadFailure::Failed(error)) => return Err(error),
                Err(ReadFailure::Forbidden) => {
                    return Err(SinkError::new(SinkErrorKind::Config, "the user may not read the topic"));
                }
            };
            if let Some(version) = message.version()
                && version.origin == own
                && version.hlc.millis() >= since_ms
                && message.header(TREE).is_none_or(|tree| tree == ctx.tree.as_str())
            {
                self.newest = self.newest.max(version.hlc);
                let candidates = self.newest_with_dot.into_iter().chain(from_headers(&message));
                self.newest_with_dot = candidates.max_by_key(|write| write.hlc);
            }
            if message.offset() + 1 >= end {
                return Ok(());
            }
        }
    }

    async fn is_any_lost(&self, ctx: &SinkContext) -> Result<bool, SinkError> {
        let last = ctx.log.tails().iter().map(|(_, mark)| mark.hlc).max().unwrap_or_default();
        Ok(match self.newest_with_dot {
            _ if self.newest > last => true,
            Some(write) => write.is_lost(ctx).await?,
            None => false,
        })
    }
}
