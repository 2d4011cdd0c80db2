//! Finds and drops the replication slot of a source that is being removed or reset.

use async_trait::async_trait;
use tidewire_source::{ReplicationSlot, SourceError, StoredSource};

use super::PostgresSource;
use super::catalog::Catalog;
use super::changes::{CopyRequests, EventPosition};
use super::claims::slot::{SlotIdentity, position_in_stream, prepare_reset};
use super::position::Position;

#[async_trait]
impl ReplicationSlot for PostgresSource {
    fn name(&self) -> &str {
        &self.config.slot
    }

    fn location(&self) -> &str {
        let url = self.config.url.split('?').next().unwrap_or_default();
        url.rsplit_once('@').map_or(url, |(_user, location)| location)
    }

    fn is_claimed(&self, stored: &StoredSource) -> bool {
        stored.position.is_some()
            || requests_of(stored).slot.is_some_and(|slot| slot.has_configured_name(&self.config))
    }

    async fn is_in_this_database(&self, stored: &StoredSource) -> Result<bool, SourceError> {
        let catalog = Catalog::connect(&self.connector()?, &self.config).await?;
        let system = catalog.check_server(None).await?;
        // All databases of a server share the names of slots.
        let is_elsewhere = catalog.slot().await?.is_some_and(|slot| !slot.is_suitable);
        let own = SlotIdentity::own(&self.config, stored.position.as_deref(), &requests_of(stored));
        Ok(!is_elsewhere && own.is_none_or(|own| own == SlotIdentity::new(&self.config, system)))
    }

    async fn prepare_reset(&self, stored: &StoredSource) -> Result<(), SourceError> {
        prepare_reset(&self.config, &self.connector()?, &self.impasse, stored).await
    }

    async fn release(&self, stored: &StoredSource) -> Result<(), SourceError> {
        let catalog = Catalog::connect(&self.connector()?, &self.config).await?;
        // Both modes store a position before they confirm it.
        if let Some((slot, position)) = catalog.released_slot().await?.zip(current_position(stored))
            && !slot.is_lost
            && slot.confirmed > position.lsn
        {
            let name = &self.config.slot;
            return Err(SourceError::halt(format!(
                "replication slot {name} is at {}, ahead of the stored position {}, so another program may be using \
                 it; if none is, run SELECT pg_drop_replication_slot('{name}') and repeat the command",
                slot.confirmed, position.lsn
            )));
        }
        catalog.drop_slot().await
    }
}

fn requests_of(stored: &StoredSource) -> CopyRequests {
    CopyRequests::decode(&stored.timeline).unwrap_or_default()
}

/// Returns the stored position, unless it is one that the sink of events still reports from before a reset.
fn current_position(stored: &StoredSource) -> Option<Position> {
    let bytes = stored.position.as_ref()?;
    let is_outdated = EventPosition::decode(bytes).is_ok_and(|it| it.begun() < requests_of(stored).reset);
    position_in_stream(bytes).filter(|_| !is_outdated)
}
