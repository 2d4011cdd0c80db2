//! Remembers since when each log has been retained for another site. A site that is stopped between deliveries of its
//! mail may never run long enough to report that otherwise.

use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{Tree, UnstableWrites};

use crate::cluster::peers::links::Links;

/// Shorter waits are not stored, so that ordinary lag causes no writes.
const STORED_AFTER_MS: u64 = 20_000;

/// A site's wait for the writes of one origin.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Wait {
    /// The timestamp up to which that site had them.
    held_until: u64,
    since_ms: u64,
}

impl Wait {
    fn decode(value: &[u8]) -> Option<Self> {
        let (held_until, since_ms) = std::str::from_utf8(value).ok()?.split_once(' ')?;
        Some(Self { held_until: held_until.parse().ok()?, since_ms: since_ms.parse().ok()? })
    }

    /// Returns whether the wait continues. The position can fall, because a restart forgets what other sites have reported.
    fn continues(self, writes: &UnstableWrites) -> bool {
        writes.held_until.get() <= self.held_until
    }
}

/// The waits, by their metadata keys.
#[derive(Clone, Default)]
pub(super) struct HeldLogs {
    current: SmallMap<String, Wait>,
    /// Those in the metadata store, once it has been read.
    stored: Option<SmallMap<String, Wait>>,
}

fn key_of(tree: &Tree, writes: &UnstableWrites) -> String {
    keys::HELD_LOG.of_pair(&tree.identity().tree, &writes.origin)
}

impl Links {
    /// Returns how long these writes have been retained without progress, including the time before a restart.
    pub(in crate::cluster) fn held_for(&self, tree: &Tree, writes: &UnstableWrites) -> Duration {
        let wait = self.mailboxes.state.lock().held_logs.current.get(&key_of(tree, writes)).copied();
        wait.filter(|wait| wait.continues(writes)).map_or(Duration::ZERO, |wait| {
            Duration::from_millis(self.context.wall.now_millis().saturating_sub(wait.since_ms))
        })
    }

    /// Takes a sample of all retained writes, and stores the lasting waits. Calls must not overlap.
    pub(in crate::cluster) async fn note_held_logs(
        &self,
        held: &[(Tree, UnstableWrites)],
    ) -> Result<(), Error> {
        let known = self.mailboxes.state.lock().held_logs.clone();
        let (earlier, stored) = if let Some(stored) = known.stored {
            (known.current, stored)
        } else {
            let entries = self.context.meta.list(keys::HELD_LOG.prefix()).await?.into_iter();
            let stored: SmallMap<String, Wait> =
                entries.filter_map(|(key, value)| Some((key, Wait::decode(&value)?))).collect();
            (stored.clone(), stored)
        };
        let (now_ms, mut current) = (self.context.wall.now_millis(), SmallMap::new());
        for (tree, writes) in held {
            let key = key_of(tree, writes);
            let continued = earlier.get(&key).copied().filter(|wait| wait.continues(writes));
            let new = Wait { held_until: writes.held_until.get(), since_ms: now_ms };
            current.insert(key, continued.unwrap_or(new));
        }
        let mut lasting = current.clone();
        lasting.retain(|_, wait| now_ms.saturating_sub(wait.since_ms) >= STORED_AFTER_MS);
        let ended = stored.keys().filter(|key| !lasting.contains_key(*key));
        let mut changes: Vec<MetaChange> = ended.cloned().map(MetaChange::delete).collect();
        for (key, wait) in &lasting {
            if stored.get(key) != Some(wait) {
                changes.push(MetaChange::put(key.clone(), format!("{} {}", wait.held_until, wait.since_ms)));
            }
        }
        self.mailboxes.state.lock().held_logs = HeldLogs { current, stored: Some(stored) };
        if !changes.is_empty() {
            self.context.meta.commit(changes).await?;
            self.mailboxes.state.lock().held_logs.stored = Some(lasting);
        }
        Ok(())
    }
}
