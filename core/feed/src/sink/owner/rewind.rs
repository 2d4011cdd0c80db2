//! Computes the watermarks of a sink that has a position but no progress, such as one that has just gained an owner.

use super::progress::SinkProgress;
use crate::feed::{Cursor, FeedError};
use crate::sink::pump::PumpLog;

/// The largest backlog that is read before delivery starts. With more, the watermarks stay incomplete until the sink
/// has caught up.
const MAX_BACKLOG_BYTES: u64 = 256 << 20;

/// Gives `progress` the watermarks at `position`: those at the end of the log, less the writes in between. Returns
/// `None` if the backlog is too large.
pub(super) async fn rewind_to(
    log: &dyn PumpLog,
    position: Cursor,
    mut progress: SinkProgress,
) -> Result<Option<SinkProgress>, FeedError> {
    if log.bytes_after(position.lsn) > MAX_BACKLOG_BYTES {
        return Ok(None);
    }
    let (mut reader, standing) = (log.feed(position), log.standing());
    progress.pass_all(&standing.progress.watermarks);
    while reader.cursor().lsn < standing.end.lsn {
        let batch = reader.next().await?;
        batch.groups().iter().for_each(|group| progress.rewind(group));
        tokio::task::yield_now().await;
    }
    progress.is_incomplete = false;
    Ok(Some(progress))
}
