//! [`Progress`]: a sink's position as it is stored in the progress table. It does no I/O.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use tidewire_connectors_base::internal::NewestWrite;
use tidewire_core::feed::{Cursor, SnapshotPosition};
use tidewire_core::id::{ClusterId, Epoch, SeedNumber, SinkInstance};
use tidewire_core::sink::{KeptPosition, OwnerRecord, SinkContext, SinkOwner};

use super::database::SourceProgress;

/// The column `progress` of the progress table. It is empty until the sink's first transaction.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Progress {
    position: Option<String>,
    instance: u64,
    /// The epoch of the newest lease under which the sink has run.
    pub(super) lease: u64,
    snapshot: Option<StoredSnapshot>,
    pub(super) newest_write: Option<NewestWrite>,
    owner: Option<String>,
    owner_epoch: u64,
    /// The `SinkProgress` from which another site can resume.
    watermarks: Option<String>,
    /// Set by a sink for a whole database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) source: Option<SourceProgress>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct StoredSnapshot {
    seed: u64,
    after_base64: Option<String>,
    complete: bool,
}

impl Progress {
    /// Creates the progress to commit in the transaction that ends at `position`.
    pub(super) fn to_commit(
        ctx: &SinkContext,
        position: Cursor,
        snapshot: Option<&SnapshotPosition>,
        newest_write: Option<NewestWrite>,
    ) -> Self {
        let snapshot = snapshot.map(|snapshot| StoredSnapshot {
            seed: snapshot.seed.get(),
            after_base64: snapshot.after.as_ref().map(|key| STANDARD.encode(key)),
            complete: snapshot.complete,
        });
        let mut progress = Self {
            position: Some(position.to_string()),
            instance: ctx.instance.get(),
            lease: ctx.epoch.get(),
            snapshot,
            newest_write,
            ..Self::default()
        };
        if let Some(tenure) = &ctx.tenure {
            progress.set_owner(&tenure.ownership().owner);
            progress.watermarks = Some(tenure.progress_to_commit(position).to_string());
        }
        progress
    }

    /// Returns a record that has the same owner, but says nothing about the table's contents.
    pub(super) fn without_position(self) -> Self {
        Self { owner: self.owner, owner_epoch: self.owner_epoch, ..Self::default() }
    }

    pub(super) fn set_owner(&mut self, owner: &SinkOwner) {
        (self.owner, self.owner_epoch) = (Some(owner.site.to_string()), owner.epoch);
    }

    pub(super) fn owner_record(&self) -> OwnerRecord {
        let site = self.owner.as_ref().and_then(|site| ClusterId::new(site).ok());
        OwnerRecord {
            owner: site.map(|site| SinkOwner { epoch: self.owner_epoch, site }),
            progress: self.watermarks.as_ref().and_then(|text| text.parse().ok()),
        }
    }

    /// Returns the position, if this instance of the sink has committed it.
    pub(super) fn position_of(&self, instance: SinkInstance) -> Option<KeptPosition> {
        let position = self.position.as_ref().filter(|_| self.instance == instance.get())?.parse().ok()?;
        Some(KeptPosition { position, instance, epoch: Epoch::new(self.lease) })
    }

    pub(super) fn snapshot(&self) -> Option<SnapshotPosition> {
        let StoredSnapshot { seed, after_base64, complete } = self.snapshot.as_ref()?;
        let after = after_base64.as_ref().and_then(|key| STANDARD.decode(key).ok()).map(Into::into);
        Some(SnapshotPosition { seed: SeedNumber::new(*seed), after, complete: *complete })
    }
}

/// Serializes a value for a `jsonb` column.
pub(super) fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("strings and numbers can be written as JSON")
}
