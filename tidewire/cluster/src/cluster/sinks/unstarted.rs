//! [`UnstartedSink`]: a sink that could not be started or has left the configuration, but still has a position and dead
//! letters.

use std::sync::Arc;

use tidewire_core::cursors::{Registry, SINK, consumer_of};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::sink::{Backlog, DeadLetters, SinkSeries, SinkState};
use tidewire_core::tree::{LogView, Tree};

use super::status::sink_letters_reason;
use super::{SinkKey, Sinks};
use crate::status::{Lag, REMOVED, SinkStatus};

#[derive(Clone)]
pub(super) struct UnstartedSink {
    kind: String,
    pub(super) reason: String,
    /// Whether it has no settings, as opposed to settings that do not work.
    pub(super) is_removed: bool,
    /// The tree and the positions in its log, if the tree is open.
    source: Option<(Tree, Arc<Registry>)>,
    /// `None` if they cannot be read.
    letters: Option<Arc<DeadLetters>>,
    series: SinkSeries,
}

impl UnstartedSink {
    /// Returns the status, and updates the gauges.
    pub(super) fn status(&self, (tree, name): &SinkKey, now_ms: u64) -> SinkStatus {
        let (source, consumer) = (self.source.as_ref(), consumer_of(name));
        let positions = source.map(|(_, cursors)| cursors.stored()).unwrap_or_default();
        let position = positions.into_iter().find(|(of, _)| *of == consumer).and_then(|(_, cursor)| cursor);
        let backlog = source.map(|(log, _)| Backlog::after(log, position)).unwrap_or_default();
        let oldest_ms =
            source.filter(|_| backlog.entries > 0).and_then(|(log, _)| log.written_ms(backlog.from));
        let seconds = oldest_ms.map_or(0, |oldest_ms| now_ms.saturating_sub(oldest_ms)) as f64 / 1_000.0;
        let dead_letters = self.letters.as_ref().map_or(0, |letters| letters.count());
        self.series.show(backlog, seconds, dead_letters);
        SinkStatus {
            name: name.to_string(),
            tree: tree.to_string(),
            kind: self.kind.clone(),
            destination: None,
            state: if self.is_removed { REMOVED } else { SinkState::Halted.name() }.to_owned(),
            reason: Some(self.reason.clone()),
            lag: Lag { entries: backlog.entries, bytes: backlog.bytes, seconds },
            checkpoint: position.map(|position| position.to_string()),
            owner: None,
            owner_epoch: None,
            standbys: Vec::new(),
            min_replicas: 1,
            delivered: 0,
            failures: 0,
            unresponsive: false,
            next_try_ms: None,
            dead_letters,
            dead_letters_reason: sink_letters_reason(tree.as_str(), name.as_str(), dead_letters, false),
        }
    }
}

impl Sinks {
    /// Returns whether a sink was started, and delivers stream items.
    pub(in crate::cluster) fn delivers_items(&self, sink: &SinkStatus) -> bool {
        self.running.lock().iter().any(|((tree, name), handle)| {
            tree.as_str() == sink.tree && name.as_str() == sink.name && handle.stream_items().is_some()
        })
    }

    /// Returns the dead letters of a sink, whether or not it could be started.
    pub(super) fn letters_of(&self, tree: &TreeName, name: &SinkName) -> Result<Arc<DeadLetters>, Error> {
        let key = (tree.clone(), name.clone());
        let letters = self.unstarted.lock().get(&key).and_then(|sink| sink.letters.clone());
        match letters {
            Some(letters) => Ok(letters),
            None => Ok(self.handle(tree, name)?.dead_letters().clone()),
        }
    }

    /// Forgets the sinks that could not be started and that `is_removed` selects, together with their metrics.
    pub(super) fn forget_unstarted(&self, is_removed: impl Fn(&SinkKey) -> bool) {
        let mut unstarted = self.unstarted.lock();
        unstarted.iter().filter(|(key, _)| is_removed(key)).for_each(|(_, sink)| sink.series.remove());
        unstarted.retain(|key, _| !is_removed(key));
    }

    /// Returns the error for a command that needs a running sink, if this one could not be started.
    pub(super) fn not_started(&self, tree: &TreeName, name: &SinkName) -> Option<Error> {
        let reason = self.unstarted.lock().get(&(tree.clone(), name.clone()))?.reason.clone();
        Some(Error::new(ErrorKind::NotFound, format!("sink {name} of tree {tree} is not running: {reason}")))
    }

    /// Lists the sinks that have a position in the log of a tree, and are not listed yet.
    pub(in crate::cluster) async fn list_removed_sinks(&self, tree: &TreeName) {
        let Ok(cursors) = self.trees.cursors(tree) else { return };
        for (consumer, _) in cursors.stored() {
            let Some(Ok(name)) = consumer.strip_prefix(SINK).map(SinkName::new) else { continue };
            let place = (tree.clone(), name);
            let is_running = self.running.lock().contains_key(&place);
            if !is_running && !self.unstarted.lock().contains_key(&place) {
                self.show_unstarted(place.0, place.1, "unknown", None).await;
            }
        }
    }

    /// Lists a sink that does not run. Without an `error`, that is because it has no settings.
    pub(super) async fn show_unstarted(
        &self,
        tree: TreeName,
        name: SinkName,
        kind: &str,
        error: Option<&Error>,
    ) {
        // No dead letters are added, so they need no room.
        let letters = DeadLetters::open(self.context.meta.clone(), &tree, &name, 0).await;
        let reason = match error {
            None => format!(
                "it is no longer configured, but holds the log; put it back, or run `tidewire sinks remove {name} --tree \
                 {tree}`"
            ),
            Some(_) if self.trees.is_damaged(tree.as_str()) => {
                format!("cannot start until the damaged tree {tree} is repaired")
            }
            Some(error) => format!("cannot start: {error}; change or remove it"),
        };
        let sink = UnstartedSink {
            kind: kind.to_owned(),
            reason,
            is_removed: error.is_none(),
            source: self.tree_and_cursors(&tree).ok(),
            letters: letters.ok().map(Arc::new),
            series: self.metrics.sink(&tree, &name),
        };
        // A program may have added the sink in the meantime.
        let (running, place) = (self.running.lock(), (tree, name));
        if !running.contains_key(&place) {
            self.unstarted.lock().insert(place, sink);
        }
    }
}
