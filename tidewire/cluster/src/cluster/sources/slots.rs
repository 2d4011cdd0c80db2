//! Keeps track of replication slots, so that none is left behind unlisted.
//!
//! Before a source with a slot starts, its section is stored, because dropping the slot needs those settings when the
//! file no longer has them. A new `url` may lead to the same server or to another one, and only the servers can tell.
//! So the former sections stay too, until a reset or the removal has found the slot.

use serde::{Deserialize, Serialize};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_source::{ReplicationSlot, Source, SourceHandle, SourceHost, StoredSource};

use super::{SourceKey, Sources, key_of};
use crate::config::SourceConfig;
use crate::status::{REMOVED, SourceStatus};

/// The value of [`keys::SOURCE_SETTINGS`].
#[derive(Default, Deserialize, Serialize)]
struct StoredSections {
    sources: Vec<SourceConfig>,
}

impl Sources {
    /// Loads the stored sections. A source whose sections cannot be read is listed without them.
    pub(in crate::cluster) async fn recall_sources(&self) -> Result<(), Error> {
        let prefix = keys::SOURCE_SETTINGS.prefix();
        for (key, value) in self.context.meta.list(prefix).await? {
            let Some((tree, name)) = key[prefix.len()..].split_once('/') else { continue };
            let stored: StoredSections = toml::from_str(&String::from_utf8_lossy(&value)).unwrap_or_default();
            self.sections.lock().insert((tree.to_owned(), name.to_owned()), stored.sources);
        }
        Ok(())
    }

    /// Stores the section of a source that is about to start, if it has a slot.
    pub(super) async fn store_section(&self, section: &SourceConfig) -> Result<(), Error> {
        let (key, mut sections) = (key_of(section), Vec::new());
        if let Some((_, location)) = self.slot_address(section) {
            if self.may_have_slot(&key) {
                sections = self.sections(&key);
                sections
                    .retain(|former| self.slot_address(former).is_some_and(|(_, other)| other != location));
            }
            sections.insert(0, section.clone());
        }
        if sections == self.sections(&key) { Ok(()) } else { self.replace_sections(&key, sections).await }
    }

    /// Replaces the stored sections of a source. Without any, the source is no longer listed once it has stopped.
    pub(super) async fn replace_sections(
        &self,
        key: &SourceKey,
        sources: Vec<SourceConfig>,
    ) -> Result<(), Error> {
        let (meta, meta_key) = (self.context.meta.clone(), keys::SOURCE_SETTINGS.of_pair(&key.0, &key.1));
        if sources.is_empty() {
            meta.commit(vec![MetaChange::delete(meta_key)]).await?;
            self.sections.lock().remove(key);
            return Ok(());
        }
        let stored = StoredSections { sources };
        let text = toml::to_string(&stored).map_err(|error| {
            Error::new(ErrorKind::Invalid, format!("cannot store the settings of source {}", key.1))
                .with_source(error)
        })?;
        meta.commit(vec![MetaChange::put(meta_key, text.into_bytes())]).await?;
        self.sections.lock().insert(key.clone(), stored.sources);
        Ok(())
    }

    /// Forgets the stopped sources that never got a slot, and lists those of which only a PostgreSQL position is left.
    pub(in crate::cluster) async fn list_removed_sources(&self) -> Result<(), Error> {
        for key in self.removed() {
            if !self.may_have_slot(&key) {
                self.replace_sections(&key, Vec::new()).await?;
            }
        }
        for tree in self.trees.all() {
            for (name, position) in SourceHost::new(tree.clone(), self.context.limits.clone()).own_positions()
            {
                let key = (tree.identity().tree.to_string(), name);
                // Each format of such a position starts with "pg" and its version.
                if matches!(position[..], [b'p', b'g', 1..32, ..]) && self.handle(&key).is_err() {
                    self.sections.lock().entry(key).or_default();
                }
            }
        }
        Ok(())
    }

    /// Refuses a configuration with which a running source would leave its slot behind.
    pub(in crate::cluster) fn check_no_slot_is_abandoned(
        &self,
        wanted: &[SourceConfig],
    ) -> Result<(), Error> {
        for source in self.running_listed_sources() {
            let key = key_of(&source);
            if self.abandons_slot(&key, wanted.iter().find(|new| new.is_same_source(&source))) {
                let message = format!(
                    "source {} of tree {} would leave its replication slot behind, so nothing was changed; first {}",
                    key.1,
                    key.0,
                    removal_advice(&key)
                );
                return Err(Error::new(ErrorKind::Conflict, message));
            }
        }
        Ok(())
    }

    /// Refuses to delete a tree that has a source with a slot.
    pub(in crate::cluster) fn check_tree_has_no_slot(&self, tree: &str) -> Result<(), Error> {
        let mut sources = self.keys().into_iter();
        let Some(key) = sources.find(|key| key.0 == tree && self.may_have_slot(key)) else { return Ok(()) };
        let message =
            format!("source {} of tree {tree} has a replication slot; {}", key.1, removal_advice(&key));
        Err(Error::new(ErrorKind::Conflict, message))
    }

    /// Returns whether the site would lose track of a slot if a source had the section `wanted`, or none.
    pub(super) fn abandons_slot(&self, key: &SourceKey, wanted: Option<&SourceConfig>) -> bool {
        let Some(former) = self.sections(key).first().and_then(|it| self.slot_address(it)) else {
            return false;
        };
        let is_same_slot = wanted.and_then(|it| self.slot_address(it)).is_some_and(|(name, location)| {
            // With a position, a source halts in another database. Without one, it would create a second slot there.
            let could_start_elsewhere =
                || self.stored_source(key).is_ok_and(|stored| stored.position.is_none());
            name == former.0 && (location == former.1 || !could_start_elsewhere())
        });
        !is_same_slot && self.may_have_slot(key)
    }

    /// Drops the slot of a source that does not run, unless it is a standby or never had one.
    pub(super) async fn drop_slot(&self, key: &SourceKey) -> Result<(), Error> {
        let conflict = |message: String| Err(Error::new(ErrorKind::Conflict, message));
        let (host, owner) = self.host_and_owner(key)?;
        host.hear_of_takeovers(&key.1, owner.as_ref()).await;
        if !self.may_have_slot(key) {
            return Ok(());
        }
        let stored = self.stored_source(key)?;
        match &stored.other_owner {
            Some(owner) if stored.is_owner_missing => {
                return conflict(format!(
                    "only its owner {owner} can drop the slot, and does not run the source; remove the source there \
                     first, or take it over here"
                ));
            }
            Some(_) => return Ok(()),
            None => {}
        }
        let (handle, built) = (self.handle(key).ok(), self.build_sections(key));
        // A source that a program has added has no section.
        let added = handle.as_ref().map(SourceHandle::source).filter(|_| built.is_empty());
        let slots: Vec<_> =
            built.iter().map(|source| &**source).chain(added).filter_map(Source::slot).collect();
        if slots.is_empty() {
            return conflict(
                "its settings are not known; put its section back and send SIGHUP first".to_owned(),
            );
        }
        let Some(index) = find_slot(&slots, &stored).await? else {
            return conflict(
                "its `url` does not lead to the database that has its slot; restore it first".to_owned(),
            );
        };
        self.release_slot(key, slots[index], &stored).await
    }

    /// Before a reset, drops the slot that a source has in a former database.
    pub(super) async fn drop_former_slot(&self, key: &SourceKey) -> Result<(), Error> {
        let built = self.build_sections(key);
        if built.len() < 2 {
            return Ok(());
        }
        let stored = self.stored_source(key)?;
        if stored.other_owner.is_some() {
            return Ok(());
        }
        let slots: Vec<_> = built.iter().filter_map(|source| source.slot()).collect();
        let found = find_slot(&slots, &stored).await.map_err(|error| {
            error.reworded(format!(
                "{error}; its `url` has changed, so if the former server is gone, run `tidewire sources remove {} --tree {} \
                 --keep-slot` and send SIGHUP",
                key.1, key.0
            ))
        })?;
        if let Some(former @ 1..) = found {
            self.release_slot(key, slots[former], &stored).await.map_err(|error| {
                error.reworded(format!(
                    "in the former database, {error}; to leave the slot as it is, run `tidewire sources remove {} --tree {} \
                     --keep-slot` and send SIGHUP",
                    key.1, key.0
                ))
            })?;
        }
        self.replace_sections(key, self.sections(key).into_iter().take(1).collect()).await
    }

    /// Drops a slot, unless another source has adopted it, as after a rename.
    async fn release_slot(
        &self,
        key: &SourceKey,
        slot: &dyn ReplicationSlot,
        stored: &StoredSource,
    ) -> Result<(), Error> {
        let running = self.running.lock().clone();
        for (other, handle) in running.iter().filter(|(other, _)| *other != key) {
            let address = handle.source().slot().map(|slot| (slot.name(), slot.location()));
            if address == Some((slot.name(), slot.location())) && self.may_have_slot(other) {
                let message = format!("source {} now uses replication slot {}", other.1, slot.name());
                return Err(Error::new(ErrorKind::Conflict, message));
            }
        }
        slot.release(stored).await?;
        tracing::info!(tree = key.0, source = key.1, slot = slot.name(), "dropped a replication slot");
        Ok(())
    }

    /// Returns the status of a source that does not run, but may have a slot.
    pub(super) fn removed_status(&self, key: SourceKey) -> SourceStatus {
        let (built, advice) = (self.build_sections(&key), removal_advice(&key));
        let is_listed = self.context.config().sources.iter().any(|source| key_of(source) == key);
        let reason = match built.first().and_then(|source| source.slot()).map(ReplicationSlot::name) {
            None => format!(
                "it is no longer configured, and may have left a replication slot; put it back to resume or remove it, \
                 or run `tidewire sources remove {} --tree {} --keep-slot`, and drop the slot yourself unless another \
                 source uses it",
                key.1, key.0
            ),
            Some(slot) if self.trees.find(&key.0).is_none() => {
                format!(
                    "its tree is not open, but it has replication slot {slot}; bring the tree back, and {advice}"
                )
            }
            Some(slot) if is_listed => format!(
                "its new settings would leave replication slot {slot} behind; restore them, or {advice}, and send SIGHUP"
            ),
            Some(slot) => {
                format!(
                    "it is no longer configured, but has replication slot {slot}; put it back, or {advice}"
                )
            }
        };
        SourceStatus {
            kind: built.first().map_or("postgres", |source| source.kind()).to_owned(),
            upstream: built.first().and_then(Source::upstream),
            state: REMOVED.to_owned(),
            problem: Some(reason.clone()),
            reason: Some(reason),
            tree: key.0,
            name: key.1,
            ..SourceStatus::default()
        }
    }

    /// Returns whether a source has created or adopted a slot, or that cannot be ruled out.
    fn may_have_slot(&self, key: &SourceKey) -> bool {
        let is_claimed = |source: &dyn Source| {
            source
                .slot()
                .is_some_and(|slot| self.stored_source(key).map_or(true, |stored| slot.is_claimed(&stored)))
        };
        match (self.build_sections(key).first(), self.handle(key)) {
            (Some(source), _) => is_claimed(source),
            (None, Ok(handle)) => is_claimed(handle.source()),
            (None, Err(_)) => self.sections.lock().contains_key(key),
        }
    }

    fn stored_source(&self, key: &SourceKey) -> Result<StoredSource, Error> {
        let (host, owner) = self.host_and_owner(key)?;
        host.stored(&key.1, owner.as_ref())
    }

    /// Returns the host of a source's tree, and the `owner` in its stored section.
    pub(super) fn host_and_owner(&self, key: &SourceKey) -> Result<(SourceHost, Option<ClusterId>), Error> {
        let site_tree = self.trees.get(&key.0).ok_or_else(|| {
            let message = format!(
                "tree {} is not open; put it back into the configuration and send SIGHUP first",
                key.0
            );
            Error::new(ErrorKind::Conflict, message)
        })?;
        let owner =
            self.sections(key).first().and_then(|section| ClusterId::new(section.owner.as_ref()?).ok());
        Ok((site_tree.source_host.clone(), owner))
    }

    fn sections(&self, key: &SourceKey) -> Vec<SourceConfig> {
        self.sections.lock().get(key).cloned().unwrap_or_default()
    }

    fn build_sections(&self, key: &SourceKey) -> Vec<Box<dyn Source>> {
        self.sections(key).iter().filter_map(|section| self.context.types.source(section).ok()).collect()
    }

    /// Returns the name and the location of a section's slot.
    fn slot_address(&self, section: &SourceConfig) -> Option<(String, String)> {
        let source = self.context.types.source(section).ok()?;
        source.slot().map(|slot| (slot.name().to_owned(), slot.location().to_owned()))
    }
}

/// Returns the index of the settings that lead to the slot's database. The first ones are current, and must work. Former
/// servers may be gone, which is an error only if no other one has the slot.
async fn find_slot(slots: &[&dyn ReplicationSlot], stored: &StoredSource) -> Result<Option<usize>, Error> {
    let mut not_found = Ok(None);
    for (index, slot) in slots.iter().enumerate() {
        match slot.is_in_this_database(stored).await {
            Ok(true) => return Ok(Some(index)),
            Ok(false) => {}
            Err(error) if index == 0 => return Err(error.into()),
            Err(error) => not_found = Err(error.into()),
        }
    }
    not_found
}

fn removal_advice((tree, name): &SourceKey) -> String {
    format!(
        "run `tidewire sources remove {name} --tree {tree}`, with --keep-slot if the slot is still needed"
    )
}
