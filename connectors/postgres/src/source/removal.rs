//! Finds and drops the replication slot of a source that is being removed.

use async_trait::async_trait;
use tidewire_source::{ReplicationSlot, SourceError, StoredSource};

use super::PostgresSource;
use super::catalog::Catalog;
use super::changes::{CopyRequests, EventPosition};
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
        let is_announced = || CopyRequests::decode(&stored.timeline).is_ok_and(|it| it.claims(&self.config));
        stored.position.is_some() || is_announced()
    }

    async fn is_in_this_database(&self, stored: &StoredSource) -> Result<bool, SourceError> {
        let catalog = Catalog::connect(&self.connector()?, &self.config).await?;
        let system = catalog.check_server(None).await?;
        // All databases of a server share the names of slots.
        let is_elsewhere = catalog.slot().await?.is_some_and(|slot| !slot.is_suitable);
        Ok(!is_elsewhere && system_of(stored).is_none_or(|own| own == system))
    }

    async fn release(&self) -> Result<(), SourceError> {
        Catalog::connect(&self.connector()?, &self.config).await?.drop_slot().await
    }
}

/// Returns the system identifier of the server that the position belongs to.
fn system_of(stored: &StoredSource) -> Option<u64> {
    let bytes = stored.position.as_ref()?;
    let of_events = EventPosition::decode(bytes).map(|position| position.in_stream());
    of_events.or_else(|_| Position::decode(bytes)).ok().map(|position| position.system)
}
