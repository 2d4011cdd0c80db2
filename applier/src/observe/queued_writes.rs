//! [`QueuedWrite`]: finds the writes of one key that have been received but not applied.

use std::time::Duration;

use tidewire_core::id::{Hlc, OriginTag, Version};
use tidewire_core::record::{Kind, RecordView};
use tidewire_core::tree::{ReadyGroup, visible_kind};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::apply::applier::{Applier, Message};

/// How long a caller waits for the applier, which does not answer while it imports a seed or backs off.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// A group that waits in the gate. Cloning its blocks does not copy them.
#[derive(Debug)]
pub(crate) struct QueuedGroup {
    pub(crate) group: ReadyGroup,
    pub(crate) since: Instant,
    pub(crate) waits_for: Option<(OriginTag, Hlc)>,
}

/// A write from another site that has been received but not applied.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueuedWrite {
    /// The version of the write.
    pub version: Version,
    /// The effect on the key.
    pub kind: Kind,
    /// How long the write has been waiting.
    pub waited: Duration,
    /// The origin whose writes must arrive first, and the HLC up to which they are needed. `None` if the write waits
    /// only for the local log.
    pub waits_for: Option<(OriginTag, Hlc)>,
}

impl Applier {
    /// Returns the waiting writes and range deletes of `key`, or `None` if the applier is too busy to answer.
    pub async fn queued_writes(&self, key: &[u8]) -> Option<Vec<QueuedWrite>> {
        if self.buffered().0 == 0 {
            return Some(Vec::new());
        }
        let (answer, reply) = oneshot::channel();
        let asking = async {
            self.0.inbox.send(Message::ListQueued(answer)).await.ok()?;
            reply.await.ok()
        };
        let groups = timeout(ANSWER_WITHIN, asking).await.ok().flatten()?;
        // The search runs in the caller's task, so that it does not delay replication.
        let affects = |record: &RecordView<'_>| record.kind != Kind::Mark && record.affects(key);
        let mut writes = Vec::new();
        for QueuedGroup { group, since, waits_for } in groups {
            let records = group
                .blocks
                .iter()
                .flat_map(|(block, skip)| block.records().flatten().skip(usize::from(*skip)));
            writes.extend(records.filter(affects).map(|record| QueuedWrite {
                version: Version { hlc: record.hlc, origin: group.origin },
                kind: visible_kind(&record),
                waited: since.elapsed(),
                waits_for,
            }));
        }
        Some(writes)
    }
}
