//! Makes a sink start over if it is added again after its removal, and the log no longer has all deletes since.
//!
//! Other new sinks delete nothing from their destination, because its keys may belong to others.

use tidewire_core::cursors::{Registry, StoredSink, consumer_of};
use tidewire_core::error::Error;
use tidewire_core::id::{Lsn, SeedNumber};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::sink::SinkRunner;
use tidewire_core::tree::Start;

use super::{SinkKey, Sinks};

/// Returns the change that records the removal of a sink, unless it has never reached its destination.
pub(super) fn mark_removal((tree, sink): &SinkKey, cursors: &Registry) -> Option<MetaChange> {
    cursors
        .sink(&consumer_of(sink))
        .filter(|known| !known.state.is_empty())
        .map(|_| MetaChange::put(keys::SINK_REMOVED.of_pair(tree, sink), Vec::new()))
}

impl Sinks {
    /// Must be called after the sink is registered, and before it runs.
    pub(super) async fn start_over_if_returned(&self, runner: &SinkRunner) -> Result<(), Error> {
        let SinkRunner { name, cursors, settings, random, .. } = runner;
        let (key, consumer) = (keys::SINK_REMOVED.of_pair(&runner.tree, name), consumer_of(name));
        if self.context.meta.get(&key).await?.is_none() {
            return Ok(());
        }
        let has_lost_deletes = runner.log.first().lsn > Lsn::ZERO || runner.log.seeded() > SeedNumber::ZERO;
        // A sink with an owner continues from the progress that its sites share. One without `expiry_deletes` is an
        // archive, which keeps keys that the tree has forgotten, or delivers something other than single keys.
        let copies_keys = settings.owner.is_none() && settings.expiry_deletes;
        if has_lost_deletes
            && copies_keys
            && settings.start == Start::Beginning
            && cursors.sink(&consumer).is_none()
        {
            cursors.begin_anew(&consumer, None, StoredSink::anew(random), None).await?;
        }
        Ok(self.context.meta.commit(vec![MetaChange::delete(key)]).await?)
    }
}
