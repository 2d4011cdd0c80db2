//! Determines whether each sink of a tree has delivered a write, for the trace of a key.

use tidewire_core::cursors::consumer_of;
use tidewire_core::error::Error;
use tidewire_core::id::SinkName;
use tidewire_core::sink::{SinkHandle, SinkRole};
use tidewire_core::tree::{LastWrite, Tree};

use super::Sinks;
use crate::status::SinkStatus;
use crate::trace::{DeliveryState, DeliveryTrace};

const MAY_BE_STAGED: &str =
    "the destination has the write, but it may still be staged; trace the key where the sink is running";

impl Sinks {
    /// Returns the state of `write`, the last write of `key`, in each sink of the tree. With `is_item`, the key is the
    /// `PATH/POSITION` of a stream item.
    pub(in crate::cluster) async fn trace_sinks(
        &self,
        tree: &Tree,
        (key, is_item): (&[u8], bool),
        write: &LastWrite,
    ) -> Result<Vec<DeliveryTrace>, Error> {
        let (tree_name, mut traces) = (&tree.identity().tree, Vec::new());
        let mut sinks = self.status();
        sinks.retain(|sink| sink.tree == tree_name.as_str());
        for sink in sinks {
            let name = SinkName::new(&sink.name)?;
            // A stored sink that could not be started has no handle, but still has a position and dead letters.
            let handle = self.handle(tree_name, &name).ok();
            let dead_letter = match self.letters_of(tree_name, &name) {
                Ok(letters) => letters.find(key, write.version).await?,
                Err(_) => None,
            };
            let ownership = handle.as_ref().and_then(SinkHandle::ownership);
            let delivers_here = ownership.as_ref().is_none_or(|ownership| ownership.role == SinkRole::Owner);
            // After a takeover, the progress also covers the writes that the former owner delivered.
            let progress = handle.as_ref().and_then(SinkHandle::owner_progress);
            // A restored site reuses offsets, so only its version shows that an item was delivered.
            let dot = write.dot.filter(|_| !is_item);
            let owner_has_passed = progress.and_then(|progress| progress.has_passed(write.version, dot));
            // The progress covers staged changes too, which readers of the destination cannot see yet.
            let has_unknown_stage = handle.as_ref().is_some_and(SinkHandle::has_unknown_stage);
            let is_staging = handle.as_ref().and_then(SinkHandle::unpublished_from).is_some();
            let wants = |handle: &SinkHandle| match handle.stream_items() {
                Some(items) => is_item && items.includes(key),
                None => !is_item && handle.wants(key),
            };
            let (state, reason) = if handle.as_ref().is_some_and(|handle| !wants(handle)) {
                (DeliveryState::LeftOut, None)
            } else if let Some(letter) = dead_letter {
                (DeliveryState::SetAside, Some(letter.error))
            } else if owner_has_passed == Some(true) && !is_staging
                // During a scan, the position is past items that are still pending.
                || delivers_here && !is_item && self.sink_has_passed(tree, &name, handle.as_ref(), write)?
            {
                if has_unknown_stage {
                    (DeliveryState::Unknown, Some(MAY_BE_STAGED.to_owned()))
                } else {
                    (DeliveryState::Passed, None)
                }
            } else if delivers_here || owner_has_passed.is_some() || is_item {
                (DeliveryState::Pending, why_pending(&sink, handle.as_ref()))
            } else {
                (DeliveryState::Unknown, sink.reason.clone())
            };
            let standby_of = ownership.filter(|ownership| ownership.role == SinkRole::Standby);
            let owner = standby_of.map(|ownership| ownership.owner.site.to_string());
            traces.push(DeliveryTrace { name: sink.name, state, reason, owner });
        }
        Ok(traces)
    }

    fn sink_has_passed(
        &self,
        tree: &Tree,
        name: &SinkName,
        handle: Option<&SinkHandle>,
        write: &LastWrite,
    ) -> Result<bool, Error> {
        let (cursors, consumer) = (self.trees.cursors(&tree.identity().tree)?, consumer_of(name));
        let stored =
            || cursors.stored().into_iter().find(|(of, _)| *of == consumer).and_then(|(_, cursor)| cursor);
        // A sink that is starting or paused knows only its stored position.
        let mut position = handle.and_then(SinkHandle::delivered_until).or_else(stored);
        if let Some(staged) = handle.and_then(SinkHandle::unpublished_from) {
            position = position.filter(|_| staged.get() > 0);
            position.iter_mut().for_each(|position| position.lsn = position.lsn.min(staged));
        }
        Ok(position
            .is_some_and(|position| tree.tracer().has_passed(position, cursors.filled(&consumer), write)))
    }
}

fn why_pending(sink: &SinkStatus, handle: Option<&SinkHandle>) -> Option<String> {
    if sink.reason.is_some() {
        return sink.reason.clone();
    }
    if let Some(handle) = handle.filter(|handle| handle.replica_wait().is_some()) {
        return Some(format!(
            "the sink is waiting until {} sites have its next write",
            handle.min_replicas()
        ));
    }
    let is_working = matches!(sink.state.as_str(), "running" | "caught_up" | "standby");
    (!is_working).then(|| format!("the sink is {}", sink.state.replace('_', " ")))
}
