//! [`ReplicationSlot`]: the part of a source that makes the other system retain its changes.

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::id::ClusterId;

use crate::error::SourceError;

/// The stored state of a source, as one site sees it.
#[derive(Clone, Debug, Default)]
pub struct StoredSource {
    /// The position from which the owner would resume.
    pub position: Option<Bytes>,
    /// The timeline of that position. It is empty if there is none.
    pub timeline: Bytes,
    /// The owner, if this site is a standby.
    pub other_owner: Option<ClusterId>,
    /// Whether that site has neither removed the source nor reports having it, so that it may never drop the slot.
    pub is_owner_missing: bool,
}

/// A slot outlives its source, so a site stores the settings of a source that has one. They must contain no secret.
#[async_trait]
pub trait ReplicationSlot: Send + Sync {
    /// Returns the name of the slot.
    fn name(&self) -> &str;

    /// Returns the server and the database as the settings spell them.
    fn location(&self) -> &str;

    /// Returns whether the source may have created or adopted a slot.
    fn is_claimed(&self, stored: &StoredSource) -> bool;

    /// Returns whether the settings lead to the database in which the source has claimed its slot.
    ///
    /// # Errors
    /// Fails if the database cannot be reached.
    async fn is_in_this_database(&self, stored: &StoredSource) -> Result<bool, SourceError>;

    /// Takes the place of [`Source::reset`](crate::Source::reset), which cannot tell whose slot it finds.
    ///
    /// # Errors
    /// Any error fails the reset, and the position is kept.
    async fn prepare_reset(&self, stored: &StoredSource) -> Result<(), SourceError>;

    /// Drops the slot, if it exists.
    ///
    /// # Errors
    /// Fails if the database cannot be reached, the slot is in use, or another program has read from it.
    async fn release(&self, stored: &StoredSource) -> Result<(), SourceError>;
}
