//! [`RestoredLog`]: where a log ended that was restored from a backup, for a sink that has not run since.
//!
//! A destination that keeps the position of its sink may keep one of the history that was lost. Once the restored log has grown
//! past it, nothing but this end tells the two histories apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::contract::RestoredTree;
use crate::cursors::SINK;
use crate::error::{MetaError, MetaErrorKind};
use crate::id::{Lsn, SinkName, TreeName};
use crate::meta::{MetaChange, MetaStore};

/// What is stored of a sink from a restore until its first run.
pub(crate) struct RestoredLog {
    meta: Arc<dyn MetaStore>,
    key: String,
    /// The position after the last record that was restored.
    pub(crate) end: Lsn,
}

fn key_of(tree: &TreeName, sink: &str) -> String {
    format!("restored/{tree}/{sink}")
}

fn decode(key: &str, value: &[u8]) -> Result<u64, MetaError> {
    let number = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    number.ok_or_else(|| MetaError::new(MetaErrorKind::Corrupt, format!("{key} holds no number")))
}

impl RestoredLog {
    /// None: the log was not restored, or the sink has run since.
    pub(super) async fn find(
        meta: &Arc<dyn MetaStore>,
        tree: &TreeName,
        sink: &SinkName,
    ) -> Result<Option<Self>, MetaError> {
        let key = key_of(tree, sink.as_str());
        let Some(value) = meta.get(&key).await? else { return Ok(None) };
        let end = Lsn::new(decode(&key, &value)?);
        Ok(Some(Self { meta: meta.clone(), key, end }))
    }

    /// The sink runs. From now on every position that its destination keeps is one of this log.
    pub(crate) async fn forget(&self, fence: MetaChange) -> Result<(), MetaError> {
        self.meta.commit(vec![fence, MetaChange::delete(self.key.clone())]).await
    }
}

/// What is to be stored for the sinks of a tree with the metadata of a backup, when the tree is restored from it: where its log
/// ends, and that a sink which had everything has it still. `stored` is that metadata.
///
/// # Errors
/// `Corrupt` when the metadata has no number where one belongs.
#[doc(hidden)]
pub fn restored_sinks(
    stored: &[(String, Bytes)],
    tree: &TreeName,
    restored: &RestoredTree,
) -> Result<Vec<MetaChange>, MetaError> {
    let known: BTreeMap<&str, &Bytes> = stored.iter().map(|(key, value)| (key.as_str(), value)).collect();
    let number = |key: &str| known.get(key).map(|value| decode(key, value)).transpose();
    let (before, now) = restored.seeds;
    let mut changes = Vec::new();
    for sink in known.keys().filter_map(|key| key.strip_prefix(&format!("cursor/{tree}/{SINK}"))) {
        let (ended, filled) = (key_of(tree, sink), format!("seeded/{tree}/{SINK}{sink}"));
        // It may not have run since an earlier restore either.
        let end = number(&ended)?.map_or(restored.end.get(), |earlier| earlier.min(restored.end.get()));
        changes.push(MetaChange::put(ended, end.to_string()));
        if number(&filled)?.unwrap_or_default() == before.get() && now > before {
            changes.push(MetaChange::put(filled, now.get().to_string()));
        }
    }
    Ok(changes)
}

/// The key of what a restore has stored of a sink, for those who remove the sink.
#[doc(hidden)]
pub fn restored_key(tree: &TreeName, sink: &SinkName) -> String {
    key_of(tree, sink.as_str())
}
