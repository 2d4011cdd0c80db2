//! [`RestoredLog`]: the end of a log at the time of a restore, stored for each sink that has not run since.
//!
//! A destination may store a position from the history that the restore discarded. Once the restored log has grown past
//! that position, only this end can distinguish the two histories.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::contract::RestoredTree;
use crate::cursors::SINK;
use crate::error::{MetaError, MetaErrorKind};
use crate::id::{Lsn, SinkName, TreeName};
use crate::meta::{MetaChange, MetaStore, keys};

/// A marker that is stored for a sink from a restore until its next run.
pub(crate) struct RestoredLog {
    meta: Arc<dyn MetaStore>,
    key: String,
    /// The position after the last record that was restored.
    pub(crate) end: Lsn,
}

fn decode(key: &str, value: &[u8]) -> Result<u64, MetaError> {
    let number = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    number.ok_or_else(|| MetaError::new(MetaErrorKind::Corrupt, format!("{key} is not a number")))
}

impl RestoredLog {
    /// None: the log was not restored, or the sink has run since.
    pub(super) async fn find(
        meta: &Arc<dyn MetaStore>,
        tree: &TreeName,
        sink: &SinkName,
    ) -> Result<Option<Self>, MetaError> {
        let key = keys::SINK_RESTORED.of_pair(tree, sink.as_str());
        let Some(value) = meta.get(&key).await? else { return Ok(None) };
        let end = Lsn::new(decode(&key, &value)?);
        Ok(Some(Self { meta: meta.clone(), key, end }))
    }

    /// Removes the marker. Any later position in the destination belongs to the restored log.
    pub(crate) async fn forget(&self, fence: MetaChange) -> Result<(), MetaError> {
        self.meta.commit(vec![fence, MetaChange::delete(self.key.clone())]).await
    }
}

/// Returns the metadata changes for the sinks of a tree that is restored from a backup with the metadata `stored`.
///
/// The changes record the end of the restored log, and that a sink that had delivered all seeds is still up to date.
///
/// # Errors
/// Returns `Corrupt` if a numeric entry of the metadata cannot be parsed.
pub fn restored_sinks(
    stored: &[(String, Bytes)],
    tree: &TreeName,
    restored: &RestoredTree,
) -> Result<Vec<MetaChange>, MetaError> {
    let known: BTreeMap<&str, &Bytes> = stored.iter().map(|(key, value)| (key.as_str(), value)).collect();
    let number = |key: &str| known.get(key).map(|value| decode(key, value)).transpose();
    let (before, now) = restored.seeds;
    let mut changes = Vec::new();
    for sink in known.keys().filter_map(|key| key.strip_prefix(&keys::CURSOR.of_pair(tree, SINK))) {
        let (ended, filled) =
            (keys::SINK_RESTORED.of_pair(tree, sink), keys::SEEDED.of_pair(tree, SINK) + sink);
        // It may not have run since an earlier restore either.
        let end = number(&ended)?.map_or(restored.end.get(), |earlier| earlier.min(restored.end.get()));
        changes.push(MetaChange::put(ended, end.to_string()));
        if number(&filled)?.unwrap_or_default() == before.get() && now > before {
            changes.push(MetaChange::put(filled, now.get().to_string()));
        }
    }
    Ok(changes)
}
