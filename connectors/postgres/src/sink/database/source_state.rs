//! [`SourceState`]: the site records of a source as far as a sink has followed them. Does no I/O.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use tidewire_connectors_base::internal::is_consistent;
use tidewire_core::error::SinkError;
use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::SourceRecord;
use tidewire_source::SourceObserver;

use super::stored::{StoredSite, StoredVersion, stored_version};
use crate::sink::errors::misconfigured;

#[derive(Clone, Default)]
struct SiteState {
    record: Option<Bytes>,
    version: StoredVersion,
    /// The last batch whose changes the sink has. It is behind `version` if the record was read from the tree.
    applied: StoredVersion,
}

#[derive(Clone)]
pub(super) struct SourceState {
    sites: SmallMap<ClusterId, SiteState>,
    pub(super) observer: SourceObserver,
}

pub(super) fn unreadable_record() -> SinkError {
    misconfigured("a record of the source is damaged or was written by a newer version; upgrade this site")
}

fn site_of(name: &[u8]) -> Result<ClusterId, SinkError> {
    str::from_utf8(name).ok().and_then(|name| ClusterId::new(name).ok()).ok_or_else(unreadable_record)
}

impl SourceState {
    pub(super) fn new(here: &ClusterId, stored: &BTreeMap<String, StoredSite>) -> Result<Self, SinkError> {
        let mut state = Self { sites: SmallMap::new(), observer: SourceObserver::new(here.clone()) };
        for (name, StoredSite { record_base64, version, applied }) in stored {
            let record =
                record_base64.as_ref().map(|text| Bytes::from(STANDARD.decode(text).unwrap_or_default()));
            let site = site_of(name.as_bytes())?;
            if !state.observer.set(&site, record.clone()) {
                return Err(unreadable_record());
            }
            state.sites.insert(site, SiteState { record, version: *version, applied: *applied });
        }
        Ok(state)
    }

    pub(super) fn to_stored(&self) -> BTreeMap<String, StoredSite> {
        let stored = |SiteState { record, version, applied }: &SiteState| StoredSite {
            record_base64: record.as_ref().map(|record| STANDARD.encode(record)),
            version: *version,
            applied: *applied,
        };
        self.sites.iter().map(|(site, state)| (site.to_string(), stored(state))).collect()
    }

    pub(super) fn sites(&self) -> impl Iterator<Item = &ClusterId> {
        self.sites.keys()
    }

    /// Adopts a record unless a newer one is known. Returns by how many batches the site has advanced.
    pub(super) fn observe(&mut self, record: &SourceRecord) -> Result<u64, SinkError> {
        let (site, version) = (site_of(&record.name)?, stored_version(record.version));
        let (before, state) = (self.observer.batches(&site), self.sites.entry(site.clone()).or_default());
        if version > state.version {
            if !self.observer.set(&site, record.value.clone()) {
                return Err(unreadable_record());
            }
            (state.record, state.version) = (record.value.clone(), version);
        }
        Ok(self.observer.batches(&site).saturating_sub(before))
    }

    /// Notes that the sink applies the batch of a record. Returns false if it has done so before.
    pub(super) fn apply(&mut self, record: &SourceRecord) -> Result<bool, SinkError> {
        let (state, version) =
            (self.sites.entry(site_of(&record.name)?).or_default(), stored_version(record.version));
        let is_new = version > state.applied;
        state.applied = version.max(state.applied);
        Ok(is_new)
    }

    /// Notes that the sink has the changes of all known records, whether from the log or as snapshot rows.
    pub(super) fn apply_all(&mut self) {
        self.sites.values_mut().for_each(|state| state.applied = state.version);
    }

    /// Returns `None` if there is no position, or if it does not tell.
    pub(super) fn consistency(&self) -> Option<bool> {
        is_consistent(self.observer.position()?)
    }
}
